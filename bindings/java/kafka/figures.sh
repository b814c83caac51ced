#!/usr/bin/env bash
# Stock Kafka 4.3.1, the same with flush.messages=1, and Kafka on Loglane, in turn in one run: what a producer with acks=all
# gets from one broker, a consumer after it, and what the broker pays. A quiet machine, please.
# usage: figures.sh [ROUNDS [RECORDS]]       PARTITIONS="1 16 200", SIZE=1000 (bytes of a record), BATCH=16384, ACKS=all
# stdout: kind, partitions; of the producer records/s, MB/s, p50 and p99 in ms, CPU seconds of the broker for a GB; of the
#         consumer MB/s and the same CPU: medians
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
kafka=$here/../../../tests/kafka
rounds=${1:-3} records=${2:-200000}
dir=$(mktemp -d)
kinds=(stock flushed loglane)
cleanup() {
    for kind in stock loglane; do "$kafka/cluster.sh" kill "$dir/$kind" 1 2>/dev/null || true; done
    rm -rf "$dir"
}
trap cleanup EXIT
port=$((20000 + RANDOM % 8000))
# As Kafka's own script starts a broker; in tests it is compiled less, and ready sooner.
export KAFKA_OPTS='-Xmx1g -XX:TieredStopAtLevel=4 -XX:-UseSerialGC -XX:+UseG1GC -XX:MaxGCPauseMillis=20'
for kind in stock loglane; do
    PORT=$port "$kafka/cluster.sh" format "$dir/$kind" 1 log.retention.ms=-1 >&2
    if [ $kind = stock ]; then STOCK=1 "$kafka/cluster.sh" start "$dir/$kind" 1; else "$kafka/cluster.sh" start "$dir/$kind" 1; fi
    port=$((port + 1))
done
ticks=$(getconf CLK_TCK)
cpu() { # broker directory: its CPU time in ticks
    local fields
    read -ra fields < <(sed 's/.*) //' "/proc/$(cat "$1/1/pid")/stat")
    echo $((fields[11] + fields[12]))
}
run() { # kind, partitions
    local at=$1 topic=$1-$2 size=${SIZE:-1000} start between end sent seen
    [ "$at" = flushed ] && at=stock
    export BOOTSTRAP
    BOOTSTRAP=$(cat "$dir/$at/bootstrap")
    start=$(cpu "$dir/$at")
    sent=$("$kafka/tool.sh" producer-perf-test --topic "$topic" --num-records "$records" --record-size "$size" \
        --throughput -1 --command-property acks="${ACKS:-all}" batch.size="${BATCH:-16384}" 2>/dev/null | tail -n 1)
    between=$(cpu "$dir/$at")
    seen=$("$kafka/tool.sh" consumer-perf-test --topic "$topic" --num-records "$records" --hide-header 2>/dev/null | tail -n 1)
    end=$(cpu "$dir/$at")
    # Of a consumer's time, what it fetched in: joining its group is no reading.
    sed -E 's/.* ([0-9.]+) records\/sec \(([0-9.]+) MB.* ([0-9]+) ms 50th.* ([0-9]+) ms 99th.*/\1 \2 \3 \4/' <<<"$sent" |
        awk -v kind="$1" -v partitions="$2" -v sent=$((between - start)) -v seen=$((end - between)) \
            -v rate="$(awk -F', *' '{ print $9 }' <<<"$seen")" -v per="$(awk "BEGIN { print $ticks * $records * $size / 1e9 }")" \
            '{ printf "%s %s %s %s %s %s %.1f %s %.1f\n", kind, partitions, $1, $2, $3, $4, sent / per, rate, seen / per }'
}
for partitions in ${PARTITIONS:-1 16 200}; do
    for kind in "${kinds[@]}"; do
        at=$kind more=()
        [ "$kind" = flushed ] && at=stock more=(--config flush.messages=1)
        BOOTSTRAP=$(cat "$dir/$at/bootstrap") "$kafka/tool.sh" topics --create --topic "$kind-$partitions" \
            --partitions "$partitions" "${more[@]}" >/dev/null 2>&1
    done
done
for ((round = 0; round <= rounds; round++)); do
    for partitions in ${PARTITIONS:-1 16 200}; do
        for kind in "${kinds[@]}"; do run "$kind" "$partitions" >>"$dir/round-$round"; done
    done
done
# The first round warms the brokers up.
rm "$dir/round-0"
sort -k1,2 "$dir"/round-* | awk '
    function median(column,    i, j, n, v, t) {
        n = rows
        for (i = 1; i <= n; i++) v[i] = value[i, column]
        for (i = 1; i <= n; i++) for (j = i + 1; j <= n; j++) if (v[j] < v[i]) { t = v[i]; v[i] = v[j]; v[j] = t }
        return v[int((n + 1) / 2)]
    }
    function row() { if (rows) print key, median(3), median(4), median(5), median(6), median(7), median(8), median(9) }
    key != $1 " " $2 { row(); rows = 0; key = $1 " " $2 }
    { rows++; for (i = 3; i <= 9; i++) value[rows, i] = $i + 0 }
    END { row() }' | sort -k2,2n -k1,1 | column -t
