#!/usr/bin/env bash
# Loglane and its peers on the same work; README.md says how.
#   run.sh                            builds, measures and reports, to benches/results
#   run.sh build                      brings the peers and builds them; those that this machine cannot build are left out
#   run.sh measure FOLDER [option..]  adds rounds to FOLDER/rounds.jsonl; options are those of `compare run`
#   run.sh machine FOLDER             adds what no peer takes part in: readers, and appends that come when they are due
#   run.sh report FOLDER              writes the table and the plots beside them
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../.." && pwd)
built=$root/target/compare
cargo=${CARGO:-cargo}

without() { echo "without $*" >&2; }

# Java as for the tests against Kafka: a subshell, since it ends the script where there is none.
java_home() { (source "$root/tests/kafka/env.sh" && find_java && [ -x "$java_home/bin/javac" ] && echo "$java_home"); }

build() {
    (cd "$root" && $cargo build --release --quiet -p loglane-cli -p loglane-tests)
    (cd "$here" && CARGO_TARGET_DIR=$built $cargo build --release --quiet)
    rm -f "$built/peer-go"
    if command -v go >/dev/null; then
        (cd "$here/go" && go build -o "$built/peer-go" .) || without 'the Go peers: they do not build'
    else
        without 'the Go peers: no Go'
    fi
    rm -f "$built/java/ready"
    local home
    if home=$(java_home) && command -v mvn >/dev/null; then
        if (cd "$here/java" && JAVA_HOME=$home mvn -B -q process-classes >"$built/maven.log" 2>&1); then
            echo "$home" >"$built/java/ready"
        else
            without "the JVM's peers: they do not build ($built/maven.log)"
        fi
    else
        without "the JVM's peers: no JDK 17 or Maven"
    fi
}

# Fills `peers` and `versions` with what was built.
find_peers() {
    local rust name package quiet version
    peers=("loglane=$built/release/peer loglane" "loglane-queue=$built/release/peer loglane-queue"
        "loglane-host=$built/release/peer loglane-host" "loglane-appender=$built/release/peer loglane-appender"
        "bare=${CARGO_TARGET_DIR:-$root/target}/release/loglane bench bare" "bare-gathered=${CARGO_TARGET_DIR:-$root/target}/release/loglane bench bare --gathered"
        "bare-mapped=${CARGO_TARGET_DIR:-$root/target}/release/loglane bench bare --mapped"
        "loglane-fetch=$built/release/peer loglane-fetch" "files=$built/release/peer files")
    versions=("loglane=$(git -C "$root" describe --always --dirty)")
    rust=$(cd "$here" && $cargo tree --quiet -p peer --depth 1 --prefix none --format '{p}')
    for name in raft-engine fjall redb lmdb glommio walrus; do
        package=$name
        case $name in lmdb) package=heed ;; walrus) package=walrus-rust ;; esac
        version=$(awk -v name="$package" '$1 == name { print substr($2, 2) }' <<<"$rust")
        quiet=""; [ "$name" != walrus ] || quiet="env WALRUS_QUIET=1 "
        peers+=("$name=$quiet$built/release/peer $name") versions+=("$name=$version")
    done
    if [ -x "$built/peer-go" ]; then
        local module
        while read -r name module; do
            peers+=("$name=$built/peer-go $name")
            versions+=("$name=$(awk -v module="$module" '$1 == module { print substr($2, 2) }' "$here/go/go.mod")")
        done <<'END'
raft-wal github.com/hashicorp/raft-wal
raft-boltdb github.com/hashicorp/raft-boltdb/v2
etcd-wal go.etcd.io/etcd/server/v3
jetstream github.com/nats-io/nats-server/v2
END
    fi
    if [ -f "$built/java/ready" ]; then
        local java unsafe
        java=$(cat "$built/java/ready")
        [ "$(source "$root/tests/kafka/env.sh" && java_major_of "$java")" -lt 24 ] || unsafe=--sun-misc-unsafe-memory-access=allow
        java="$java/bin/java -Xmx2g --enable-native-access=ALL-UNNAMED ${unsafe:-} -cp '$built/java/classes:$built/java/lib/*' $(opened) loglane.compare.Peer"
        # Their log lines are in nobody's way there.
        local log="2>>'$built/jvm.log'"
        for name in kafka aeron chronicle bookkeeper rocksdb; do
            peers+=("$name=$java $name $log")
            versions+=("$name=$(sed -nE "s|.*<$name.version>(.*)</.*|\1|p" "$here/java/pom.xml")")
        done
    fi
}

# What Aeron and Chronicle ask the JVM to open to them.
opened() {
    local package
    for package in java.lang java.lang.reflect java.io java.util java.nio sun.nio.ch jdk.internal.misc jdk.internal.ref; do
        printf -- '--add-opens java.base/%s=ALL-UNNAMED --add-exports java.base/%s=ALL-UNNAMED ' "$package" "$package"
    done
    printf -- '--add-exports jdk.unsupported/sun.misc=ALL-UNNAMED --add-opens jdk.compiler/com.sun.tools.javac=ALL-UNNAMED '
    printf -- '--add-exports jdk.compiler/com.sun.tools.javac.file=ALL-UNNAMED -Dchronicle.analytics.disable=true '
}

measure() {
    local folder=$1 options=() one
    shift
    mkdir -p "$folder"
    find_peers
    # 1,000 logs with two files each.
    ulimit -n "$(ulimit -Hn)"
    for one in "${versions[@]}"; do options+=(--version "$one"); done
    for one in "${peers[@]}"; do
        [[ " ${ONLY:-${one%%=*}} " != *" ${one%%=*} "* ]] || options+=(--peer "$one")
    done
    "$built/release/compare" run --dir "$built/data" "${options[@]}" "$@" >>"$folder/rounds.jsonl"
    rm -rf "$built/data"
}

# What no peer takes part in: many readers, a reader at the end beside one of old data, appends that come when they are due.
machine() {
    local consumers chunk bench=("${CARGO_TARGET_DIR:-$root/target}/release/loglane" bench --quiet)
    mkdir -p "$1"
    {
        "$built/release/compare" copy
        for chunk in 1048576 65536; do
            for consumers in 1 8 64; do "${bench[@]}" fetch --consumers "$consumers" --chunk-bytes "$chunk" --json; done
        done
        "${bench[@]}" tail --json
        "${bench[@]}" paced --json
    } >>"$1/rounds.jsonl"
}

report() {
    "$built/release/compare" report <"$1/rounds.jsonl" >"$1/README.md"
    grep -vE '"work":"durable|"bench":' "$1/rounds.jsonl" | "${CARGO_TARGET_DIR:-$root/target}/release/plot" peers >"$1/written.svg"
    grep -E '"work":"durable|"date"' "$1/rounds.jsonl" | "${CARGO_TARGET_DIR:-$root/target}/release/plot" peers >"$1/durable.svg"
    echo "$1/README.md"
}

case ${1:-all} in
    build) build ;;
    measure) shift; measure "$@" ;;
    machine) machine "$2" ;;
    report) report "$2" ;;
    all | --*)
        [ "${1:-all}" = all ] && shift $#
        folder=$root/benches/results
        build
        rm -f "$folder/rounds.jsonl"
        measure "$folder" "$@"
        machine "$folder"
        report "$folder"
        ;;
    *) sed -n '2,7s/^# //p' "$0" >&2; exit 2 ;;
esac
