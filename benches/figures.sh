#!/usr/bin/env bash
# Runs the main benchmarks of docs/PERFORMANCE.md one after the other, and prints each command before its output. It needs a quiet machine.
# It leaves out compaction, dormant partitions, XFS, Raft stores and the bindings.
# usage: figures.sh [SECTION...]      engine, durable, paced, serve, cluster, peers; all of them by default. `peers` writes benches/results.
set -euo pipefail
cd "$(dirname "$0")/.."
export PROGRAM=${CARGO_TARGET_DIR:-target}/release/loglane
[ -x "$PROGRAM" ] || { echo "no $PROGRAM: cargo build --release -p loglane-cli -p loglane-tests" >&2; exit 2; }
[ $# -gt 0 ] || set -- engine durable paced serve cluster peers

run() {
    echo "\$ $*"
    "$@"
}
bench() { run "$PROGRAM" bench --quiet "$@"; }

for section in "$@"; do
    case $section in
        engine)
            bench append --seconds 3
            bench append --seconds 3 --partitions 1000
            bench append --seconds 3 --class durable
            bench append --seconds 3 --class durable --in-flight 16
            bench durable-fanout --partitions 1000
            bench fetch --seconds 3
            bench restart --bytes 2G
            ;;
        durable)
            for in_flight in 64 256; do
                bench append --seconds 3 --class durable --batch-bytes 1094 --in-flight "$in_flight"
                bench append --seconds 3 --class durable --batch-bytes 1094 --in-flight "$in_flight" --retention-bytes 64M
            done
            ;;
        paced) bench paced --rates 16000,40000 --seconds 3 ;;
        serve) run env SECONDS_EACH=2 PARTITIONS='1 16' benches/serve.sh ;;
        cluster) run tests/cluster/run.sh bench queue-bench idle-bench ;;
        peers) run make bench-peers ;;
        *) echo "figures.sh: there is no section $section" >&2; exit 2 ;;
    esac
done
