#!/usr/bin/env bash
# One of a broker's two disks stops taking writes while a producer runs, and says so only when it is synced: the broker
# takes it offline, serves the other, and after a restart has every record that was acknowledged. The disk is a loop
# device over a file system that fills up below it.
# usage: faildisk.sh [SECONDS]       needs root; STOCK=1: Kafka without Loglane, which goes on acknowledging; ACKS=1 (default all)
# stdout: the line of `load` (tests/kafka/README.md). Exit 1 if something that was acknowledged is missing.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
kafka=$here/../../../tests/kafka
skip() { echo "faildisk: skipped: $1" >&2; exit 3; }
fail() { echo "faildisk: $1" >&2; exit 1; }
[ "$(id -u)" = 0 ] || skip 'it mounts file systems, so it needs root'
[ -e /dev/loop-control ] || skip 'there is no /dev/loop-control (modprobe loop)'
command -v mkfs.ext4 >/dev/null || skip 'mkfs.ext4 is missing (Debian: e2fsprogs)'
# Mounts of our own, which go when we end, however we end.
[ -n "${LOGLANE_OWN_MOUNTS:-}" ] || LOGLANE_OWN_MOUNTS=1 exec unshare --mount "$0" "$@"

seconds=${1:-20}
dir=$(mktemp -d)
below=$dir/below disk=$dir/1/disk log=$dir/1/broker.log
cleanup() {
    "$kafka/cluster.sh" kill "$dir" 1 2>/dev/null || true
    umount -l "$disk" 2>/dev/null || true
    umount -l "$below" 2>/dev/null || true
    rm -rf "$dir"
}
trap cleanup EXIT
mkdir -p "$below" "$disk"
mount -t tmpfs -o size=96m tmpfs "$below"
truncate -s 1G "$below/disk.img"
mkfs.ext4 -q -F -E lazy_itable_init=1 -J size=8 "$below/disk.img"
mount -o loop "$below/disk.img" "$disk"
# Kafka's own checkpoints would meet the fault too: the journal is to be the first.
PORT=$((20000 + RANDOM % 8000)) "$kafka/cluster.sh" format "$dir" 1 "log.dirs=$dir/1/data,$disk/data" \
    loglane.journal.bytes=1048576 replica.high.watermark.checkpoint.interval.ms=3600000 \
    log.flush.offset.checkpoint.interval.ms=3600000 log.flush.start.offset.checkpoint.interval.ms=3600000 >&2
"$kafka/cluster.sh" start "$dir" 1 >&2
"$kafka/run.sh" load "$(cat "$dir/bootstrap")" load 6 "$seconds" "${ACKS:-all}" >"$dir/load.txt" 2>"$dir/load.err" &
load=$!
sleep $((seconds / 2))
[ -n "$(ls -d "$disk"/data/load-* 2>/dev/null)" ] || fail 'no partition of the topic is on the disk that is to fail'
dd if=/dev/zero of="$below/filler" bs=1M status=none 2>/dev/null || true
if [ -z "${STOCK:-}" ]; then
    for ((try = 0; ; try++)); do
        grep -q "The journal of $disk/data failed: nothing is durable" "$log" && break
        [ $try -lt 300 ] || { tail -n 20 "$log" >&2; fail 'nobody noticed that the disk takes no writes'; }
        sleep 0.1
    done
    # The other disk is served.
    export BOOTSTRAP
    BOOTSTRAP=$(cat "$dir/bootstrap")
    for ((try = 0; ; try++)); do
        "$kafka/tool.sh" topics --describe --topic load 2>/dev/null | grep -q 'Leader: none' && break
        [ $try -lt 10 ] || fail 'partitions on the failed disk still have a leader'
    done
    "$kafka/tool.sh" topics --create --topic after --partitions 1 >/dev/null 2>&1
    echo served | "$kafka/tool.sh" console-producer --topic after --command-property acks=all
    [ "$("$kafka/tool.sh" console-consumer --topic after --from-beginning --max-messages 1 2>/dev/null)" = served ] ||
        fail 'the disk that works is not served'
else
    sleep $((seconds / 2 + 2))
fi
"$kafka/cluster.sh" kill "$dir" 1
for ((try = 0; try < 100; try++)); do umount "$disk" 2>/dev/null && break; sleep 0.1; done
rm "$below/filler"
mount -o remount,size=1g "$below"
e2fsck -fy "$below/disk.img" >"$dir/fsck" 2>&1 || [ $? -le 2 ] || { cat "$dir/fsck" >&2; fail 'the disk is beyond repair'; }
mount -o loop "$below/disk.img" "$disk"
"$kafka/cluster.sh" start "$dir" 1 >&2
code=0
wait "$load" || code=$?
grep -h '(loglane)' "$log" | grep recovered >&2 || true
tail -n 3 "$dir/load.err" | cut -c1-300 >&2
cat "$dir/load.txt"
exit $code
