#!/usr/bin/env bash
# Kafka 4.3.1 without the agent and with it: how long a broker takes to start after a kill -9 with GB gigabytes that nobody
# synced, in eight logs of one segment each, so that Kafka has synced none by itself. A quiet machine and 10 GB, please.
# usage: restart.sh [GB]
# stdout: kind, ms until its logs are ready (its own loading, and before it the journal's recovery), seconds of the whole start,
#         those of one without data, records missing
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
kafka=$here/../../../tests/kafka
records=$((${1:-4} * 1000000))
dir=$(mktemp -d)
trap 'for kind in stock loglane; do "$kafka/cluster.sh" kill "$dir/$kind" 1 2>/dev/null || true; done; rm -rf "$dir"' EXIT
seconds() { # command...
    local from=${EPOCHREALTIME/./}
    "$@" >&2
    awk -v us=$((${EPOCHREALTIME/./} - from)) 'BEGIN { printf "%.1f", us / 1e6 }'
}
port=$((20000 + RANDOM % 8000))
for kind in stock loglane; do
    at=$dir/$kind
    # A killed broker's session must end before it may serve again: nine seconds by default, which would hide all else.
    PORT=$port "$kafka/cluster.sh" format "$at" 1 log.retention.ms=-1 broker.session.timeout.ms=1000 \
        broker.heartbeat.interval.ms=200 >&2
    export BOOTSTRAP STOCK=
    [ $kind = stock ] && STOCK=1
    BOOTSTRAP=$(cat "$at/bootstrap")
    empty=$(seconds "$kafka/cluster.sh" start "$at" 1)
    "$kafka/tool.sh" topics --create --topic restart --partitions 8 >&2
    "$kafka/tool.sh" producer-perf-test --topic restart --num-records "$records" --record-size 1000 --throughput -1 \
        --command-property acks=1 batch.size=65536 linger.ms=5 2>/dev/null | tail -n 1 >&2
    "$kafka/cluster.sh" kill "$at" 1
    : >"$at/1/broker.log"
    full=$(seconds "$kafka/cluster.sh" start "$at" 1)
    ready=$(sed -nE 's/.*(Loaded [0-9]+ logs|recovered [0-9]+ partitions) in ([0-9]+) ?ms.*/\2/p' "$at/1/broker.log" |
        awk '{ ms += $1 } END { print ms }')
    there=$("$kafka/tool.sh" get-offsets --topic restart 2>/dev/null | awk -F: '{ n += $3 } END { print n }')
    echo "$kind $ready $full $empty $((records - there))"
    "$kafka/cluster.sh" kill "$at" 1
    rm -rf "$at"
    port=$((port + 1))
done | column -t
