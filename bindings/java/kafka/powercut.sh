#!/usr/bin/env bash
# Three brokers on three disks lose power at once while a producer runs; then they start again, and every
# record that was acknowledged is looked for. The disks are loop devices whose ext4 is shut down without a flush of its log.
# usage: powercut.sh [SECONDS]       needs root; STOCK=1: Kafka without Loglane; BROKERS=1; ACKS=1 (default all)
# stdout: the line of `load` (tests/kafka/README.md). Exit 1 if something that was acknowledged is missing.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
kafka=$here/../../../tests/kafka
skip() { echo "powercut: skipped: $1" >&2; exit 3; }
[ "$(id -u)" = 0 ] || skip 'it mounts file systems, so it needs root'
[ -e /dev/loop-control ] || skip 'there is no /dev/loop-control (modprobe loop)'
for program in xfs_io mkfs.ext4; do command -v $program >/dev/null || skip "$program is missing (Debian: xfsprogs, e2fsprogs)"; done
# Mounts of our own, which go when we end, however we end.
[ -n "${LOGLANE_OWN_MOUNTS:-}" ] || LOGLANE_OWN_MOUNTS=1 exec unshare --mount "$0" "$@"

seconds=${1:-40}
dir=$(mktemp -d)
mapfile -t nodes < <(seq "${BROKERS:-3}")
cleanup() {
    for node in "${nodes[@]}"; do "$kafka/cluster.sh" kill "$dir" "$node" 2>/dev/null || true; done
    for node in "${nodes[@]}"; do umount -l "$dir/$node/disk" 2>/dev/null || true; done
    rm -rf "$dir"
}
trap cleanup EXIT
mount_disks() { for node in "${nodes[@]}"; do mount -o loop "$dir/$node.img" "$dir/$node/disk"; done; }

for node in "${nodes[@]}"; do
    mkdir -p "$dir/$node/disk"
    truncate -s 2G "$dir/$node.img"
    mkfs.ext4 -q -F "$dir/$node.img"
done
mount_disks
port=$((20000 + RANDOM % 8000))
PORT=$port "$kafka/cluster.sh" format "$dir" "${#nodes[@]}" >&2
for node in "${nodes[@]}"; do
    # Apart, so that the metadata log of the controllers is the same in both runs: Kafka syncs that one itself.
    sed -i "s|^log.dirs=.*|log.dirs=$dir/$node/disk/data\nmetadata.log.dir=$dir/$node/data|" "$dir/$node/server.properties"
done
. "$here/../jdk.sh"
id=$(sed -n 's/^cluster.id=//p' "$dir/1/data/meta.properties")
for node in "${nodes[@]}"; do
    rm -rf "$dir/$node/data"
    "$JAVA_HOME/bin/java" -cp "$here/../../../.cache/kafka/lib/*" kafka.tools.StorageTool format --cluster-id "$id" \
        --config "$dir/$node/server.properties" >/dev/null 2>&1
done
"$kafka/cluster.sh" start "$dir" "${nodes[@]}" >&2

"$kafka/run.sh" load "$(cat "$dir/bootstrap")" load 6 "$seconds" "${ACKS:-all}" >"$dir/load.txt" 2>"$dir/load.err" &
load=$!
sleep $((seconds / 2))
for node in "${nodes[@]}"; do xfs_io -x -c shutdown "$dir/$node/disk" & done
wait $(jobs -p | grep -v "^$load$")
for node in "${nodes[@]}"; do "$kafka/cluster.sh" kill "$dir" "$node" 2>/dev/null || true; done
for node in "${nodes[@]}"; do
    # The kernel lets go of a dead process's ring, and of the files in it, a moment later.
    for ((try = 0; try < 100; try++)); do umount "$dir/$node/disk" 2>/dev/null && break; sleep 0.1; done
done
mount_disks
"$kafka/cluster.sh" start "$dir" "${nodes[@]}" >&2
code=0
wait "$load" || code=$?
grep -h '(loglane)' "$dir"/*/broker.log | grep recovered >&2 || true
tail -n 3 "$dir/load.err" | cut -c1-300 >&2
cat "$dir/load.txt"
exit $code
