#!/usr/bin/env bash
# What people do to a cluster, done to three brokers with the agent: tools, other clients, killed leaders, power cuts.
# Says what it does; skips, by name, what this machine lacks. Exit 1 if anything fails.
set -uo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
kafka=$here/../../../tests/kafka
harness=$kafka/run.sh
dir=$(mktemp -d)
failed=0
trap '"$kafka/cluster.sh" kill "$dir" 1 2 3 2>/dev/null; rm -rf "$dir"' EXIT

step() { # name, command...
    local name=$1 from=$EPOCHSECONDS code
    shift
    # Not in a condition: the shell would pass over errors in the middle of a step, whatever the step sets.
    ("$@") >"$dir/step.out" 2>&1
    code=$?
    case $code in
        0) printf 'ok      %4d s  %s\n' $((EPOCHSECONDS - from)) "$name" ;;
        3) printf 'SKIPPED: %s: %s\n' "$name" "$(tail -n 1 "$dir/step.out")" ;;
        *) printf 'FAILED  %4d s  %s\n' $((EPOCHSECONDS - from)) "$name"; tail -n 30 "$dir/step.out" | cut -c1-300; failed=1 ;;
    esac
    grep -h '^sent ' "$dir/step.out" | sed 's/^/                /' || true
}

tool() { "$kafka/tool.sh" "$@"; }

tools() {
    set -e
    tool topics --create --topic tools --partitions 2
    tool topics --list | grep -x tools
    seq 100 | tool console-producer --topic tools
    [ "$(tool console-consumer --topic tools --group g --from-beginning --max-messages 100 2>/dev/null | sort -n | md5sum)" = "$(seq 100 | md5sum)" ]
    # A partition from which nothing came may have no offset yet.
    tool consumer-groups --describe --group g | awk '$2 == "tools" { lag += $6; rows++ } END { exit !(rows && lag == 0) }'
    tool consumer-groups --reset-offsets --group g --topic tools --to-earliest --execute
    tool consumer-groups --describe --group g | awk '$2 == "tools" { lag += $6 } END { exit lag != 100 }'
    [ "$(tool get-offsets --topic tools | awk -F: '{ n += $3 } END { print n }')" = 100 ]
    # Which partition the records are in is the producer's choice.
    tool dump-log --files "$(ls -S "$dir"/*/data/tools-?/00000000000000000000.log | head -n 1)" | grep 'isvalid: true' >/dev/null
    local end
    end=$(tool get-offsets --topic-partitions tools:0 | cut -d: -f3)
    printf '{"partitions":[{"topic":"tools","partition":0,"offset":%d}],"version":1}' "$end" >"$dir/delete.json"
    tool delete-records --offset-json-file "$dir/delete.json" | grep "low_watermark: $end"
    tool producer-perf-test --topic tools --num-records 20000 --record-size 100 --throughput -1 | grep '^20000 records sent'
    tool consumer-perf-test --topic tools --num-records 20000 --timeout 60000 | tail -n 1 | awk -F', ' '{ exit $5 < 20000 }'
    tool topics --delete --topic tools
    ! tool topics --list | grep -qx tools
}

go_clients() {
    command -v go >/dev/null || { echo 'Go is not installed'; return 3; }
    (cd "$here/../../../tests/clients/go" && go test -count=1 -parallel 64 ./...)
}

kcat_client() {
    command -v kcat >/dev/null || { echo 'kcat is not installed (Debian: apt install kcat)'; return 3; }
    seq 1000 | kcat -b "$BOOTSTRAP" -P -t kcat -X acks=all -z lz4 &&
        [ "$(kcat -b "$BOOTSTRAP" -C -t kcat -o beginning -e -q | sort -n | md5sum)" = "$(seq 1000 | md5sum)" ]
}

# The leader of partition 0 is killed, then the next; each comes back.
killed_leaders() {
    "$harness" load "$BOOTSTRAP" killed 6 60 &
    local load=$! leader code=0
    for _ in 1 2; do
        sleep 10
        leader=$(tool topics --describe --topic killed 2>/dev/null | sed -n 's/.*Partition: 0.*Leader: \([0-9]\).*/\1/p')
        echo "killing $leader"
        "$kafka/cluster.sh" kill "$dir" "$leader" || code=1
        sleep 5
        "$kafka/cluster.sh" start "$dir" "$leader" || code=1
    done
    wait $load && return $code
}

# All three at once, and all again.
killed_together() {
    "$harness" load "$BOOTSTRAP" together 6 40 &
    local load=$! code=0
    sleep 15
    "$kafka/cluster.sh" kill "$dir" 1 2 3 || code=1
    "$kafka/cluster.sh" start "$dir" 1 2 3 || code=1
    wait $load && return $code
}

# While a follower does nothing, the leader's disk is enough for acks=1 and not for acks=all.
leader_alone() {
    local leader follower acks waits=()
    tool topics --create --topic alone --partitions 1 || return 1
    leader=$(tool topics --describe --topic alone 2>/dev/null | sed -n 's/.*Partition: 0.*Leader: \([0-9]\).*/\1/p')
    follower=$(cat "$dir/$((leader % 3 + 1))/pid")
    for acks in 1 all; do
        BOOTSTRAP=$(cut -d, -f"$leader" <<<"$BOOTSTRAP") tool producer-perf-test --topic alone --num-records 16 --record-size 10 --throughput 1 \
            --command-property acks=$acks enable.idempotence=false request.timeout.ms=3000 delivery.timeout.ms=4000 >"$dir/acks-$acks" 2>&1 &
        waits+=($!)
    done
    # Until both are at it, which takes a JVM some seconds: they say so after five.
    for _ in {1..120}; do
        [ "$(grep -sl 'records sent' "$dir/acks-1" "$dir/acks-all" | wc -l)" = 2 ] && break
        sleep 0.5
    done
    kill -STOP "$follower"
    # Less than it takes the controller to put it out of the in-sync set.
    sleep 7
    kill -CONT "$follower"
    wait "${waits[@]}"
    grep -c TimeoutException "$dir/acks-1" "$dir/acks-all"
    ! grep -q TimeoutException "$dir/acks-1" && grep -q TimeoutException "$dir/acks-all"
}

# Without the agent on directories that were closed cleanly, and back.
taken_over() {
    set -e
    "$kafka/cluster.sh" stop "$dir" 1 2 3
    [ -z "$(find "$dir" -name 'loglane-*')" ]
    STOCK=1 "$kafka/cluster.sh" start "$dir" 1 2 3
    for node in 1 2 3; do [ "$("$harness" was-recovered "$dir/$node")" = none ]; done
    tool console-consumer --topic killed --from-beginning --max-messages 1000 >/dev/null
    STOCK=1 "$kafka/cluster.sh" stop "$dir" 1 2 3
    "$kafka/cluster.sh" start "$dir" 1 2 3
    for node in 1 2 3; do [ "$("$harness" was-recovered "$dir/$node")" = none ]; done
}

stock_loses() {
    STOCK=1 "$here/powercut.sh" 20
    # What is found out here is that the cut is one.
    case $? in 1) return 0 ;; 3) return 3 ;; *) echo 'nothing was lost: the cut is none, or the run too short'; return 1 ;; esac
}

step 'three brokers start' env PORT=$((20000 + RANDOM % 8000)) "$kafka/cluster.sh" format "$dir" 3
step 'the agent is woven in' "$kafka/cluster.sh" start "$dir" 1 2 3
BOOTSTRAP=$(cat "$dir/bootstrap")
export BOOTSTRAP
step 'topics, console producer and consumer, consumer-groups, get-offsets, delete-records, dump-log, perf-tests' tools
step 'sarama and franz-go: groups, offsets, zstd, a tail of a file, transactions' go_clients
step 'kcat' kcat_client
step 'Java: acks 0, 1, all, transactions, groups of both protocols, a Streams word count, Connect from file to file' \
    "$kafka/../clients/java/run.sh"
step 'all batches that a producer may send again are known after a restart' "$here/tests/run.sh" agent
step 'acks=1 waits for the leader only' leader_alone
step 'the leader is killed under load, then the next' killed_leaders
step 'all three are killed at once under load' killed_together
step 'Kafka without the agent takes the directories over, and the reverse' taken_over
"$kafka/cluster.sh" stop "$dir" 1 2 3 >/dev/null 2>&1
step 'one of two disks takes no writes any more' "$here/faildisk.sh" 20
step 'power cut on all three brokers, acks=all' "$here/powercut.sh" 20
step 'power cut on one broker, acks=1' env BROKERS=1 ACKS=1 "$here/powercut.sh" 20
step 'the same power cut loses records of Kafka without the agent' stock_loses
exit $failed
