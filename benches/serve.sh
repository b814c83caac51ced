#!/usr/bin/env bash
# `loglane serve` beside Apache Kafka 4.3.1, in turns, under a client that is no bottleneck (tests/src/bin/load): idempotent producers, consumers,
# 300 clients that each wait for their last record, and TLS; with the CPU and the memory of the broker's process.
# usage: serve.sh [PROGRAM]       Environment: ROUNDS=3, SECONDS_EACH=5, WARM=30, PARTITIONS="1 16 100", PORT=29092 (for TLS: 100 more)
# Both brokers serve WARM seconds of the same load first, since Java compiles what runs often. Kafka acknowledges from memory, as it does by default;
# Loglane when a record is on disk. KINDS="loglane kafka kafka-flushed" has Kafka with flush.messages=1 as well. The kind `tansu` is Tansu with
# its records in memory: cargo install tansu --version 0.6.0 --locked --features dynostore. An absolute path is another build of Loglane.
set -euo pipefail
cd "$(dirname "$0")/.."
program=$(realpath "${1:-${CARGO_TARGET_DIR:-target}/release/loglane}")
rounds=${ROUNDS:-3} time=${SECONDS_EACH:-5} warm=${WARM:-30} first_port=${PORT:-29092}
read -ra partitions <<<"${PARTITIONS:-1 16 100}"
read -ra kinds <<<"${KINDS:-loglane kafka}"
load=${LOAD:-$(dirname "$program")/load}
for file in "$program" "$load"; do
    [ -x "$file" ] || { echo "no $file: cargo build --release -p loglane-cli -p loglane-tests" >&2; exit 2; }
done
work=$(mktemp -d -p "${TMPDIR:-/tmp}")
brokers=()
trap 'kill "${brokers[@]}" 2>/dev/null || true; wait; rm -rf "$work"' EXIT
tests/kafka/setup.sh
tls=(ssl.keystore.type=PEM "ssl.keystore.location=$PWD/broker/tests/certificates/server.pem")

# Milliseconds until the broker answers the first request: ApiVersions 0, whose response begins with its size.
first_answer() {
    local began now
    began=$(date +%s%N)
    until { exec 3<>"/dev/tcp/127.0.0.1/$port"; } 2>/dev/null; do
        kill -0 "$broker" 2>/dev/null || { echo 'the broker has ended' >&2; exit 1; }
        sleep 0.002
    done
    printf '\0\0\0\x0a\0\x12\0\0\0\0\0\1\xff\xff' >&3
    head -c 4 <&3 >/dev/null
    now=$(date +%s%N)
    exec 3>&-
    echo $(((now - began) / 1000000))
}

start() { # kind, directory
    case $1 in
        loglane) start "$program" "$2" ;;
        /*) printf '%s\n' "listeners=$listeners" "${tls[@]}" >"$2.properties"
            "$1" --quiet --dir "$2" serve --config "$2.properties" & broker=$! ;;
        tansu) tansu broker --listener-url "tcp://$BOOTSTRAP" --advertised-listener-url "tcp://$BOOTSTRAP" >"$work/tansu.log" 2>&1 & broker=$! ;;
        kafka | kafka-flushed)
            # One process: no script between it and its signals.
            . bindings/java/jdk.sh
            "$JAVA_HOME/bin/java" -cp ".cache/kafka/lib/*" -Xmx1g -Xms1g -XX:+UseG1GC "-Dlog4j2.configurationFile=tests/kafka/log4j2-tools.xml" \
                kafka.Kafka "$2/1/server.properties" >"$work/kafka.log" 2>&1 & broker=$! ;;
    esac
}

skip() { echo "bench: $1" >&2; exit 3; }
cpu_s() { awk -v hz="$(getconf CLK_TCK)" '{ sub(/.*\) /, ""); print ($12 + $13) / hz }' "/proc/$broker/stat"; }
figure() { printf '%s|%s|%s\n' "$kind" "$1" "$2" >>"$work/figures"; }
gb() { awk -v a="$1" -v b="$2" -v count="$3" 'BEGIN { printf "%.2f", (b - a) / (count * 1024 / 1e9) }'; }

measure() { # partitions, clients, records of a batch, requests under way, and perhaps `TLS` or `tailing`: consumers read while it is written
    local topic=t$round-$1-$3${5:-} work_name="$1 partitions, batches of $3${5:+, $5}" address=$BOOTSTRAP before rate p50 p99 client count consumers
    [ "${5:-}" != TLS ] || address=$encrypted
    "$load" create "$BOOTSTRAP" "$topic" "$1"
    before=$(cpu_s)
    [ "${5:-}" != tailing ] || exec {consumers}< <("$load" follow "$address" "$topic" "$1" "$2" "$time")
    read -r rate p50 p99 client < <("$load" produce "$address" "$topic" "$1" "$2" "$3" "$4" "$time")
    count=$((rate * time))
    figure "produce, $work_name: records/s" "$rate"
    figure "… p50, ms" "$p50"
    figure "… p99, ms" "$p99"
    figure "… CPU s/GB" "$(gb "$before" "$(cpu_s)" "$count")"
    figure "… CPU s/GB of the client" "$client"
    if [ "${5:-}" = tailing ]; then
        read -r rate client <&"$consumers"
        exec {consumers}<&-
        figure "… records/s that the consumers got" "$rate"
    else
        before=$(cpu_s)
        read -r rate client < <("$load" consume "$address" "$topic" "$1" "$2")
        figure "consume, $work_name: records/s" "$rate"
        # Consumers that share a partition each read all of it.
        figure "… CPU s/GB " "$(gb "$before" "$(cpu_s)" $(($2 > $1 ? count * $2 / $1 : count)))"
    fi
    "$load" delete "$BOOTSTRAP" "$topic"
    # The next load must not wait for the deletion.
    sleep 1
}

# Has the functions above work with one of the brokers, each of which has its own port.
choose() {
    kind=${kinds[$1]} port=$((first_port + $1)) broker=${brokers[$1]:-}
    export BOOTSTRAP=127.0.0.1:$port
    encrypted=tls://127.0.0.1:$((port + 100)) listeners=PLAINTEXT://$BOOTSTRAP,SSL://127.0.0.1:$((port + 100))
}

for number in "${!kinds[@]}"; do
    choose "$number"
    if (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; then echo "port $port is in use; set PORT" >&2; exit 2; fi
    dir=$work/$number
    mkdir "$dir"
    if [[ $kind == kafka* ]]; then
        properties=(log.segment.delete.delay.ms=0 "listeners=$listeners,CONTROLLER://127.0.0.1:$((port + 1000))" "advertised.listeners=$listeners"
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT" "${tls[@]}")
        [ "$kind" = kafka ] || properties+=(log.flush.interval.messages=1)
        PORT=$port tests/kafka/cluster.sh format "$dir" 1 "${properties[@]}"
    fi
    start "$kind" "$dir"
    brokers+=("$broker")
    figure 'first answer, ms' "$(first_answer)"
    "$load" create "$BOOTSTRAP" warm 4
    "$load" produce "$BOOTSTRAP" warm 4 4 8 5 "$warm" >/dev/null
    "$load" consume "$BOOTSTRAP" warm 4 4 >/dev/null
    if [ "$kind" != tansu ]; then
        "$load" produce "$encrypted" warm 4 4 8 5 $((warm / 2 + 1)) >/dev/null
        "$load" follow "$encrypted" warm 4 4 $((warm / 6 + 1)) >/dev/null
    fi
    "$load" delete "$BOOTSTRAP" warm
done

for ((round = 1; round <= rounds; round++)); do
    for number in "${!kinds[@]}"; do
        choose "$number"
        sync -f "$work"
        for count in "${partitions[@]}"; do measure "$count" 4 16 5; done
        # librdkafka fills batches of a megabyte when the broker is its limit.
        measure 4 4 900 5
        measure 4 4 900 5 tailing
        [ "$kind" = tansu ] || measure 1 4 16 5 TLS
        # Each client waits for the answer to its last record.
        measure 1 300 1 1
        figure 'memory, MiB' "$(awk '/VmRSS/ { print int($2 / 1024) }' "/proc/$broker/status")"
    done
done

# Medians, in the order of the first round. A line that begins with … belongs to the one above it.
awk -F '|' -v kinds="${kinds[*]}" '
    { if ($2 !~ /^…/) above = $2; key = $2 ~ /^…/ ? above " " $2 : $2
      if (!(key in seen)) { seen[key] = $2; order[++keys] = key }
      values[$1, key, ++count[$1, key]] = $3 }
    function median(kind, key,   n, i, j, t, sorted) {
        n = count[kind, key]
        for (i = 1; i <= n; i++) sorted[i] = values[kind, key, i] + 0
        for (i = 2; i <= n; i++) for (j = i; j > 1 && sorted[j - 1] > sorted[j]; j--) { t = sorted[j]; sorted[j] = sorted[j - 1]; sorted[j - 1] = t }
        return sorted[int((n + 1) / 2)]
    }
    END {
        all = split(kinds, kind, " ")
        line = "| |"; rule = "|---|"
        for (k = 1; k <= all; k++) { line = line " " kind[k] " |"; rule = rule "---|" }
        print line; print rule
        for (i = 1; i <= keys; i++) {
            line = "| " seen[order[i]] " |"
            for (k = 1; k <= all; k++) line = line " " median(kind[k], order[i]) " |"
            print line
        }
    }' "$work/figures"
