#!/usr/bin/env bash
# Tests that run in a JVM.
# usage: run.sh agent                 what the agent changes in Kafka's classes that needs no broker
#        run.sh kafka [CLASS ...]     Kafka's own test classes (Maven Central, classifier `test`), first with Kafka as it is, then with
#                                     the agent and every append durable before it returns; exit 1 if a test passes only without it
# CLASS_SECONDS=300: a JVM that takes longer is ended.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../../../.." && pwd)
out=$root/target/kafka/tests
skip() { echo "loglane-kafka: $1" >&2; exit 3; }
. "$here/../../jdk.sh"
storage=org.apache.kafka.storage.internals.log
agent=("-javaagent:$root/target/kafka/loglane-kafka.jar" "-Dloglane.library.path=${LOGLANE_LIBRARY_PATH:-${CARGO_TARGET_DIR:-$root/target}/release}")
# Not LogConcurrencyTest: it hung with Kafka as it is, too.
kafkas=("$storage".{LogSegment,LogSegments,LocalLog,UnifiedLog,ProducerStateManager,LogManager,LogCleanerManager,LogCleanerLagIntegration}Test
    kafka.log.{UnifiedLog,LogLoader,LogManager,LogCleaner,LogCleanerParameterizedIntegration}Test
    kafka.cluster.{Partition,PartitionLock}Test kafka.network.SocketServerTest
    kafka.server.{ReplicaManager,ReplicaManagerConcurrency,ReplicaFetcherThread,RemoteLeaderEndPoint,HighwatermarkPersistence,DelayedFetch}Test)

build() {
    "$here/../build.sh"
    if [ -f "$out/built" ] && [ -z "$(find "$here" "$root/target/kafka/loglane-kafka.jar" -newer "$out/built" -print -quit)" ]; then
        return
    fi
    rm -rf "$out"
    mkdir -p "$out"
    if ! mvn -q -B -f "$here/pom.xml" process-classes >"$out/build.log" 2>&1; then cat "$out/build.log" >&2; exit 1; fi
    touch "$out/built"
}

launch() { # options of the JVM, --, options of the launcher
    local options=()
    while [ "$1" != -- ]; do options+=("$1"); shift; done
    shift
    timeout -k 5 "${CLASS_SECONDS:-300}" "$JAVA_HOME/bin/java" -cp "$out/classes:$out/lib/*" -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:+EnableDynamicAgentLoading \
        --enable-native-access=ALL-UNNAMED "${options[@]}" \
        org.junit.platform.console.ConsoleLauncher execute --disable-banner --disable-ansi-colors "$@"
}

# One line for each test: what became of it, its class, its name.
results() { # directory of reports
    awk '
        function attribute(name) { return match($0, " " name "=\"[^\"]*") ? substr($0, RSTART + length(name) + 3, RLENGTH - length(name) - 3) : "" }
        function row() { if (test != "") print state "\t" test }
        /<testcase / { row(); test = attribute("classname") "\t" attribute("name"); state = "passed" }
        /<failure|<error/ { state = "failed" }
        /<skipped/ { state = "skipped" }
        END { row() }' "$1/TEST-junit-jupiter.xml"
}

# Kafka's own classes, each in a JVM of its own: one that hangs is ended and takes no other with it.
kafka() {
    local classes=("$@") each kind options code
    [ $# -gt 0 ] || classes=("${kafkas[@]}")
    temporary=$(mktemp -d)
    trap 'rm -rf "$temporary"' EXIT
    rm -rf "$out/stock" "$out/loglane"
    mkdir -p "$out/stock" "$out/loglane"
    for each in "${classes[@]}"; do
        for kind in stock loglane; do
            options=()
            [ $kind = stock ] || options=("${agent[@]}")
            mkdir "$temporary/data"
            code=0
            launch -Xmx768m "-Djava.io.tmpdir=$temporary/data" "-Dlog4j2.configurationFile=$here/log4j2-off.xml" "${options[@]}" -- \
                --details=none --reports-dir "$out/$kind/$each" -c "$each" >"$out/$kind/$each.log" 2>&1 || code=$?
            rm -rf "$temporary/data"
            if [ -f "$out/$kind/$each/TEST-junit-jupiter.xml" ]; then
                results "$out/$kind/$each" >"$out/$kind/$each.txt"
            else
                # 124: it took longer than CLASS_SECONDS.
                echo "$each: no result ($kind), exit code $code"
                : >"$out/$kind/$each.txt"
            fi
        done
        if [ -s "$out/stock/$each.txt" ] && [ -s "$out/loglane/$each.txt" ]; then
            compare "$out/stock/$each.txt" "$out/loglane/$each.txt" "$(grep -s '^journals' "$out/loglane/$each.log")" || failed=1
        else
            failed=1
        fi
    done
    # Without this a run in which the agent did nothing would look like a good one.
    [ $# -gt 0 ] || grep -qs '^journals [1-9]' "$out"/loglane/*.log || { echo 'nothing was journalled'; failed=1; }
    exit "${failed:-0}"
}

# One line for a class, and one for each test that went another way with the agent; fails if one passes only without it.
compare() { # results without the agent, with it, what the journals did
    awk -F '\t' -v journals="$3" '
        FNR == 1 { file++ }
        { found[file]++; passed[file] += $1 == "passed"; class = $2; state[$3, file] = $1; tests[$3] = 1 }
        END {
            printf "%-84s stock %d/%d  loglane %d/%d  %s\n", class, passed[1], found[1], passed[2], found[2], journals
            for (t in tests) if (state[t, 1] != state[t, 2]) {
                printf "    differs: %s: %s, with the agent %s\n", t, state[t, 1], state[t, 2]
                worse += state[t, 1] == "passed"
            }
            exit worse > 0
        }' "$1" "$2"
}

command=${1:-}
[ $# -gt 0 ] && shift
command -v mvn >/dev/null || skip 'Maven is needed (Debian: apt install maven)'
case $command in
    agent) build; launch "${agent[@]}" -- --details=tree -c loglane.kafka.tests.SnapshotsTest ;;
    kafka) build; kafka "$@" ;;
    *) sed -n '2,6s/^# //p' "$0" >&2; exit 2 ;;
esac
