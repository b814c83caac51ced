#!/usr/bin/env bash
# What every guide to Kafka begins with, by Kafka's own tools: a topic, a console producer and a console consumer, a log file that grows.
# usage: BOOTSTRAP=host:port first-steps.sh
set -euo pipefail
tools=$(cd "$(dirname "$0")/../.." && pwd)/tests/kafka/tool.sh
work=$(mktemp -d)
tail=''
trap '[ -z "$tail" ] || kill "$tail" 2>/dev/null || true; rm -rf "$work"' EXIT

make_topic() {
    "$tools" topics --create --topic greetings --partitions 3
    "$tools" topics --list | grep -x greetings
    "$tools" topics --describe --topic greetings | tee "$work/described"
    [ "$(grep -c 'Partition: ' "$work/described")" = 3 ]
}

send_and_read() {
    seq 1000 >"$work/sent"
    "$tools" console-producer --topic greetings <"$work/sent"
    read_lines greetings 1000 | sort -n >"$work/read"
    diff "$work/sent" "$work/read"
}

# Producer and consumer run while the file grows. The topic has one partition, which keeps the lines in order.
follow_a_file() {
    "$tools" topics --create --topic app-log --partitions 1
    local log=$work/app.log line producer
    touch "$log"
    exec {lines}< <(exec tail -n +1 -f "$log")
    tail=$!
    "$tools" console-producer --topic app-log <&"$lines" & producer=$!
    for line in {1..100}; do echo "line $line"; sleep 0.05; done >>"$log" &
    read_lines app-log 100 >"$work/read"
    diff "$log" "$work/read"
    kill "$tail"
    wait "$producer"
}

delete_topic() {
    "$tools" topics --delete --topic greetings
    # The tool has to work: its failure would look like an empty list.
    "$tools" topics --list >"$work/topics"
    grep -x app-log "$work/topics"
    ! grep -x greetings "$work/topics"
}

# The consumer ends when it has as many lines as were sent. Were one there twice, the topic would hold more.
read_lines() { # topic, how many
    "$tools" console-consumer --topic "$1" --from-beginning --max-messages "$2" --timeout-ms 60000
    "$tools" get-offsets --topic "$1" | awk -F: -v sent="$2" '{ records += $3 } END { exit records != sent }'
}

for step in make_topic send_and_read follow_a_file delete_topic; do
    echo "first steps: $step"
    "$step"
done
