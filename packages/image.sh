#!/usr/bin/env bash
# Packs a static program as a container image that `docker load` and `podman load` take. It needs no container engine.
#   image.sh PROGRAM ARCH VERSION TO.tar       ARCH: x86_64 or aarch64
set -euo pipefail
program=$1 version=$3 to=$(realpath -m "$4")
case $2 in
    x86_64) arch=amd64 ;;
    aarch64) arch=arm64 ;;
    *) echo "image.sh: no name for $2 is known" >&2; exit 2 ;;
esac
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# The same program makes the same image, whoever packs it and when.
pack() { tar --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner -cf "$@"; }
digest() { sha256sum "$1" | cut -d ' ' -f 1; }

mkdir -p "$work/root/data" "$work/root/tmp" "$work/image"
install -m 755 "$program" "$work/root/loglane"
# `--user` may be anybody.
chmod 1777 "$work/root/data" "$work/root/tmp"
pack "$work/image/layer.tar" -C "$work/root" loglane data tmp

cat >"$work/image/config" <<END
{"architecture":"$arch","os":"linux","created":"1970-01-01T00:00:00Z",
 "config":{"Entrypoint":["/loglane","--dir","/data","serve","--container"],"Env":["PATH=/"],"ExposedPorts":{"9092/tcp":{}},"Volumes":{"/data":{}}},
 "rootfs":{"type":"layers","diff_ids":["sha256:$(digest "$work/image/layer.tar")"]},
 "history":[{"created":"1970-01-01T00:00:00Z","created_by":"packages/image.sh"}]}
END
config=$(digest "$work/image/config").json
mv "$work/image/config" "$work/image/$config"
echo "[{\"Config\":\"$config\",\"RepoTags\":[\"loglane:$version\",\"loglane:latest\"],\"Layers\":[\"layer.tar\"]}]" >"$work/image/manifest.json"
pack "$to" -C "$work/image" manifest.json "$config" layer.tar
echo "$to"
