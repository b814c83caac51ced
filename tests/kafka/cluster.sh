#!/usr/bin/env bash
# Apache Kafka 4.3.1 on this machine, storing through Loglane: one broker or three, on loopback, in the foreground.
# usage: cluster.sh run [BROKERS]          until Ctrl-C; data stays in DIR (default target/kafka/data-BROKERS)
#        cluster.sh format DIR BROKERS [property=value ...]
#        cluster.sh start|stop|kill DIR NODE ...       nodes are 1, 2, 3; each has a folder in DIR, with broker.log
#        cluster.sh bootstrap DIR
# Environment: DIR, PORT (the first client port, default 9092), CONTROLLER_PORT (the first one, default PORT + 1000),
#        SET="property=value ..." for the brokers, STOCK=1 for Kafka without the agent, KAFKA_OPTS.
# Ports and properties stay in DIR until others are given.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
skip() { echo "loglane-kafka: $1" >&2; exit 3; }
root=$(cd "$here/../.." && pwd)
harness=$root/tests/kafka
fail() { printf 'kafka: %s\n' "$*" >&2; exit 2; }

java() { # class, arguments...
    . "$root/bindings/java/jdk.sh"
    "$JAVA_HOME/bin/java" -cp "$root/.cache/kafka/lib/*" -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC \
        "-Dlog4j2.configurationFile=$harness/log4j2-tools.xml" "$@"
}

port_is_free() { ! (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# The node's process, if it is a broker of ours.
runs() { # directory, node
    local pid
    pid=$(cat "$1/$2/pid" 2>/dev/null) && [ -n "$pid" ] &&
        tr '\0' '\n' 2>/dev/null <"/proc/$pid/cmdline" | grep -qxF -- "$1/$2/server.properties"
}

# Puts properties into a node's file, in the place of those of the same names.
set_properties() { # directory, node, property=value ...
    local file=$1/$2/server.properties each name
    shift 2
    for each in "$@"; do
        name=${each%%=*}
        [[ $each == *=* && $name =~ ^[A-Za-z0-9._-]+$ ]] || fail "'$each' is no broker property: write name=value, several with spaces between"
    done
    for each in "$@"; do
        name=${each%%=*}
        if [ -f "$file" ]; then
            awk -v name="$name" '{ line = $0; sub(/[ \t]*[=:].*/, "", line); sub(/^[ \t]+/, "", line) } line != name' "$file" >"$file.new"
            mv "$file.new" "$file"
        fi
        # A backslash means something in such a file.
        printf '%s\n' "${each//\\/\\\\}" >>"$file"
    done
}

# A client port and a controller port for each node, one after the other; PORT and CONTROLLER_PORT, if they are set.
set_ports() { # directory, brokers
    local dir=$1 brokers=$2 node voters='' bootstrap='' port controller
    port=${PORT:-$(sed -n 's/^broker=//p' "$dir/1/ports" 2>/dev/null || true)}
    port=${port:-9092}
    controller=${CONTROLLER_PORT:-}
    # Of a directory that has ports the controllers stay where they are.
    [ -n "$controller" ] || [ -n "${PORT:-}" ] || controller=$(sed -n 's/^controller=//p' "$dir/1/ports" 2>/dev/null || true)
    [[ $port =~ ^[0-9]{1,5}$ ]] || fail "PORT is '$port'; it is a number from 1 to 65535"
    controller=${controller:-$((port + 1000 > 65535 - brokers ? port - 1000 : port + 1000))}
    [[ $controller =~ ^[0-9]{1,5}$ ]] || fail "CONTROLLER_PORT is '$controller'; it is a number from 1 to 65535"
    for ((node = 0; node < brokers; node++)); do
        port_is_free $((port + node)) || fail "port $((port + node)) is in use by another program; set PORT to a free one"
        port_is_free $((controller + node)) || fail "port $((controller + node)) is in use by another program; set CONTROLLER_PORT to a free one"
        voters+=${voters:+,}$((node + 1))@127.0.0.1:$((controller + node))
        bootstrap+=${bootstrap:+,}127.0.0.1:$((port + node))
    done
    for ((node = 1; node <= brokers; node++)); do
        printf 'broker=%s\ncontroller=%s\n' $((port + node - 1)) $((controller + node - 1)) >"$dir/$node/ports"
        set_properties "$dir" "$node" \
            "listeners=PLAINTEXT://127.0.0.1:$((port + node - 1)),CONTROLLER://127.0.0.1:$((controller + node - 1))" \
            "advertised.listeners=PLAINTEXT://127.0.0.1:$((port + node - 1))" "controller.quorum.voters=$voters"
    done
    printf '%s\n' "$bootstrap" >"$dir/bootstrap.new"
}

format() { # directory, brokers, properties...
    local dir=$1 brokers=$2 node id
    shift 2
    "$harness/setup.sh"
    mkdir -p "$dir"
    dir=$(cd "$dir" && pwd)
    local copies=$((brokers < 3 ? 1 : 3)) in_sync=$((brokers < 3 ? 1 : 2))
    for ((node = 1; node <= brokers; node++)); do
        mkdir -p "$dir/$node"
        cat >"$dir/$node/server.properties" <<PROPERTIES
node.id=$node
process.roles=broker,controller
controller.listener.names=CONTROLLER
log.dirs=$dir/$node/data
num.partitions=1
default.replication.factor=$copies
min.insync.replicas=$in_sync
offsets.topic.replication.factor=$copies
offsets.topic.num.partitions=3
transaction.state.log.replication.factor=$copies
transaction.state.log.min.isr=$in_sync
transaction.state.log.num.partitions=3
share.coordinator.state.topic.replication.factor=$copies
share.coordinator.state.topic.min.isr=$in_sync
share.coordinator.state.topic.num.partitions=1
group.initial.rebalance.delay.ms=0
log.cleaner.dedupe.buffer.size=8388608
num.io.threads=4
PROPERTIES
    done
    set_ports "$dir" "$brokers"
    id=$(java kafka.tools.StorageTool random-uuid 2>/dev/null | tail -n 1)
    for ((node = 1; node <= brokers; node++)); do
        set_properties "$dir" "$node" "$@"
        java kafka.tools.StorageTool format --cluster-id "$id" --config "$dir/$node/server.properties" \
            >"$dir/$node/format.log" 2>&1 || { cat "$dir/$node/format.log" >&2; fail 'format failed'; }
    done
    mv "$dir/bootstrap.new" "$dir/bootstrap"
}

# Why a node did not start, or ended: what the JVM or the agent said, else the first error in the broker's log with its causes.
reason() { # directory, node
    local log=$1/$2/broker.log
    echo "broker $2 ended. Its log is $log"
    grep -v '^WARNING:\|^\s*at \|^NOTE:' "$1/$2/broker.out" 2>/dev/null | head -n 5
    awk '
        / (ERROR|FATAL) / && !found { found = 1; sub(/^[^ ]+ /, ""); print "  " substr($0, 1, 400); next }
        found && /^[0-9-]+T/ { exit }
        found && !/^[ \t]+(at |\.\.\. )/ { print "  " substr($0, 1, 400) }' "$log" 2>/dev/null | awk '!seen[$0]++' | head -n 8
}

# A node of a cluster is up only when others are: all at once.
start() { # directory, nodes...
    local dir=$1 node waits=() failed=0
    shift
    . "$root/bindings/java/jdk.sh"
    if [ -z "${STOCK:-}" ]; then
        "$root/bindings/java/kafka/build.sh"
        local library=${LOGLANE_LIBRARY_PATH:-${CARGO_TARGET_DIR:-$root/target}/release}
        [ -e "$library/libloglane.so" ] || fail "no $library/libloglane.so: cargo build --release -p loglane-ffi"
        KAFKA_OPTS="-javaagent:$root/target/kafka/loglane-kafka.jar -Dloglane.library.path=$library ${KAFKA_OPTS:-}"
    fi
    export KAFKA_OPTS=${KAFKA_OPTS:-}
    for node in "$@"; do "$harness/run.sh" start "$dir/$node" >/dev/null & waits+=($!); done
    for node in "${waits[@]}"; do wait "$node" || failed=1; done
    return $failed
}

stop() { # directory, nodes...
    local dir=$1 node waits=() failed=0
    shift
    for node in "$@"; do "$harness/run.sh" stop "$dir/$node" >/dev/null & waits+=($!); done
    for node in "${waits[@]}"; do wait "$node" || failed=1; done
    return $failed
}

run() { # brokers
    local brokers=${1:-1} dir=${DIR:-$root/target/kafka/data-${1:-1}} nodes node properties
    mapfile -t nodes < <(seq "$brokers")
    mkdir -p "$dir"
    dir=$(cd "$dir" && pwd)
    for node in "${nodes[@]}"; do
        if runs "$dir" "$node"; then
            fail "$dir is in use: its broker $node runs, at $(cat "$dir/bootstrap"). Use that one, or start another with DIR=/another/folder PORT=9192"
        fi
    done
    read -ra properties <<<"${SET:-}"
    if [ -f "$dir/bootstrap" ]; then
        set_ports "$dir" "$brokers"
        for node in "${nodes[@]}"; do set_properties "$dir" "$node" "${properties[@]}"; done
        mv "$dir/bootstrap.new" "$dir/bootstrap"
    else
        format "$dir" "$brokers" "${properties[@]}"
    fi
    # Also when one of them did not start.
    trap 'trap "" INT TERM; echo; echo "stopping"; stop "$dir" "${nodes[@]}" 2>/dev/null; exit 0' INT TERM
    if ! start "$dir" "${nodes[@]}" 2>"$dir/start.log"; then
        for node in "${nodes[@]}"; do runs "$dir" "$node" || reason "$dir" "$node" >&2; done
        # What the scripts say, such as that a start took too long.
        grep -h '^kafka\|^loglane' "$dir/start.log" | sort -u >&2 || true
        stop "$dir" "${nodes[@]}" 2>/dev/null || true
        fail 'not started, for the reason above'
    fi
    cat <<TEXT
Kafka 4.3.1 on Loglane: $(cat "$dir/bootstrap")
  data and logs   $dir
  try             $here/tool.sh console-producer --bootstrap-server $(cut -d, -f1 "$dir/bootstrap") --topic greetings    (another terminal; Ctrl-D ends it)
                  $here/tool.sh console-consumer --bootstrap-server $(cut -d, -f1 "$dir/bootstrap") --topic greetings --from-beginning
  stop            Ctrl-C
TEXT
    while :; do
        sleep 1 & wait $! || true
        for node in "${nodes[@]}"; do runs "$dir" "$node" && continue 2; done
        for node in "${nodes[@]}"; do reason "$dir" "$node" >&2; done
        fail 'no broker runs any more'
    done
}

command=${1:-}
[ $# -gt 0 ] && shift
case $command in
    run) run "$@" ;;
    format) [ $# -ge 2 ] || fail 'format DIR BROKERS'; format "$@" ;;
    start) start "$@" ;;
    stop) stop "$@" ;;
    kill) dir=$1; shift; for node in "$@"; do "$harness/run.sh" kill "$dir/$node" >/dev/null; done ;;
    bootstrap) cat "$1/bootstrap" ;;
    *) sed -n '2,9s/^# //p' "$0" >&2; exit 2 ;;
esac
