#!/usr/bin/env bash
# Runs brokers of Loglane and of Apache Kafka with Kafka's controllers on 127.0.0.1, and troubles them. README.md lists the scenarios.
# usage: run.sh SCENARIO...      or run.sh --jars, which prints the folder with the jars of Kafka
# Environment: PROGRAM=target/debug/loglane, KAFKA=4.4.0, KINDS="loglane loglane loglane" (or java), MINUTES=1, ROUNDS=20, WORK=target/cluster,
#              FEATURE=share.version=0 (a level that new clusters do not have)
set -euo pipefail
cd "$(dirname "$0")/../.."
[ $# -gt 0 ] || { sed -n '2,5s/^# //p' tests/cluster/run.sh >&2; exit 2; }
skip() { echo "cluster: SKIPPED: $1" >&2; exit 0; }
. bindings/java/jdk.sh
command -v mvn >/dev/null || skip 'Maven is missing'
export PROGRAM=${PROGRAM:-${CARGO_TARGET_DIR:-target}/debug/loglane}
[ -x "$PROGRAM" ] || { echo "cluster: there is no $PROGRAM: cargo build -p loglane-cli" >&2; exit 2; }

version=${KAFKA:-4.4.0}
lib=$PWD/.cache/cluster/$version-$(cksum <tests/cluster/pom.xml | cut -d ' ' -f 1)
classes=$lib-$(cat tests/cluster/*.java | cksum | cut -d ' ' -f 1)
mkdir -p .cache/cluster
(
    flock 9
    if [ ! -d "$lib" ]; then
        mvn -B -q -f tests/cluster/pom.xml "-Dkafka.version=$version" -DincludeScope=runtime "-DoutputDirectory=$lib.new" \
            org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies
        mv "$lib.new" "$lib"
    fi
    if [ ! -d "$classes" ]; then
        "$JAVA_HOME/bin/javac" -J-XX:TieredStopAtLevel=1 -proc:none -Xlint:all,-path,-try,-classfile -Werror -cp "$lib/*" -d "$classes.new" tests/cluster/*.java
        mv "$classes.new" "$classes"
    fi
) 9>.cache/cluster/lock >&2
[ "$1" != --jars ] || { echo "$lib"; exit 0; }

for scenario in "$@"; do
    alone=()
    [ "$scenario" != alerts ] || command -v prometheus >/dev/null || skip 'alerts needs prometheus'
    [ "$scenario" != tokens ] || python3 -c 'import confluent_kafka' 2>/dev/null || skip 'tokens needs confluent-kafka from pip'
    if [ "$scenario" = power-cut ] || [ "$scenario" = bad-disks ] || [ "$scenario" = alerts ]; then
        { [ "$(id -u)" = 0 ] && command -v xfs_io >/dev/null; } || skip "$scenario needs root and xfs_io (Debian: xfsprogs)"
        alone=(unshare --mount)
    fi
    work=${WORK:-target/cluster}/$scenario
    rm -rf "$work"
    mkdir -p "$work"
    "${alone[@]}" "$JAVA_HOME/bin/java" -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "$classes:$lib/*" -Dlog4j2.level=WARN \
        Main "$scenario" "$(realpath "$work")"
done
