#!/usr/bin/env bash
# Runs the benchmarks of docs/PERFORMANCE.md one after the other, and prints each command before its output. It needs a quiet machine.
# usage: figures.sh [SECTION...]      engine, durable, paced, xfs, serve, cluster, raft, bindings, peers; all of them by default
# `engine` draws docs/img, and `peers` writes benches/results. `xfs` mounts a loop device, so it needs root and mkfs.xfs.
set -euo pipefail
cd "$(dirname "$0")/.."
export PROGRAM=${CARGO_TARGET_DIR:-target}/release/loglane
[ -x "$PROGRAM" ] || { echo "no $PROGRAM: cargo build --release -p loglane-cli -p loglane-tests" >&2; exit 2; }
[ $# -gt 0 ] || set -- engine durable paced xfs serve cluster raft bindings peers

run() {
    echo "\$ $*"
    "$@"
}
bench() { run "$PROGRAM" bench --quiet "$@"; }

# Appends of single records on XFS, with and without mapped files. It runs in a mount namespace of its own.
on_xfs() {
    truncate -s 8G "$1/image"
    mkfs.xfs -q "$1/image"
    mkdir "$1/mount"
    mount -o loop "$1/image" "$1/mount"
    for _ in 1 2 3; do
        for bytes in 100 1024; do
            for mapped in on off; do
                run env "LOGLANE_MAPPED=$mapped" "$PROGRAM" --dir "$1/mount" bench --quiet append --record-bytes "$bytes" \
                    --batch-bytes $((bytes + 70)) --in-flight 1 --seconds 0.5
            done
        done
    done
}

for section in "$@"; do
    case $section in
        engine)
            run make --no-print-directory plot PLOT_SECONDS=3
            bench append --seconds 3 --class durable
            bench append --seconds 3 --class durable --in-flight 16
            bench restart --bytes 2G
            bench dormant
            run make --no-print-directory bench-compaction
            ;;
        durable)
            for in_flight in 64 256; do
                bench append --seconds 3 --class durable --batch-bytes 1094 --in-flight "$in_flight"
                bench append --seconds 3 --class durable --batch-bytes 1094 --in-flight "$in_flight" --retention-bytes 64M
            done
            ;;
        paced) bench paced --rates 16000,40000 --seconds 3 ;;
        xfs)
            [ "$(id -u)" = 0 ] || { echo 'figures.sh: xfs is left out, since it needs root' >&2; continue; }
            work=$(mktemp -d)
            trap 'rm -rf "$work"' EXIT
            export -f run on_xfs
            unshare --mount bash -ec 'on_xfs "$@"' - "$work"
            rm -r "$work"
            ;;
        serve) run env SECONDS_EACH=2 PARTITIONS='1 16' benches/serve.sh ;;
        cluster) run tests/cluster/run.sh bench queue-bench idle-bench ;;
        raft) run make --no-print-directory raft-bench ;;
        bindings)
            bindings/go/generate.sh
            run env PAIRS=3 SECONDS_EACH=0.5 bindings/go/bench.sh
            run bindings/java/bench/bench.sh 3
            ;;
        peers) run make bench-peers ;;
        *) echo "figures.sh: there is no section $section" >&2; exit 2 ;;
    esac
done
