#!/usr/bin/env bash
# Runs test classes of Apache Kafka 4.3.1 against brokers in processes of their own. Each test gets a new cluster.
# usage: run.sh CLASS[#PATTERN]...        such as org.apache.kafka.clients.consumer.ShareConsumerTest or kafka.server.JoinGroupRequestTest
#        run.sh --compile                 only compiles this harness, with javac's lints
# Environment: PROGRAM=target/debug/loglane, KIND=loglane (or java), AT_ONCE=4, WORK=target/cluster/suites,
#              CONTROLLER=own (with `apart` a single broker is a member of a cluster, too)
set -euo pipefail
cd "$(dirname "$0")/../../.."
[ $# -gt 0 ] || { sed -n '2,6s/^# //p' tests/cluster/suites/run.sh >&2; exit 2; }
skip() { echo "suites: $1" >&2; exit 3; }
. bindings/java/jdk.sh
command -v mvn >/dev/null || skip 'Maven is missing'
export PROGRAM=${PROGRAM:-${CARGO_TARGET_DIR:-target}/debug/loglane}
lib=$PWD/.cache/cluster/suites-$(cat tests/cluster/{,suites/}pom.xml | cksum | cut -d ' ' -f 1)
if [ ! -d "$lib" ]; then
    mvn -B -q -f tests/cluster/suites/pom.xml -Dkafka.version=4.3.1 "-DoutputDirectory=$lib.new" \
        org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies
    mv "$lib.new" "$lib"
fi
work=$(realpath -m "${WORK:-target/cluster/suites}")
rm -rf "$work/tests"
mkdir -p "$work/tests"
"$JAVA_HOME/bin/javac" -J-XX:TieredStopAtLevel=1 -proc:none -Xlint:all,-path,-try,-classfile -Werror -cp "$lib/*" -d "$work/classes" \
    tests/cluster/{,suites/}*.java
[ "$1" != --compile ] || exit 0
exec "$JAVA_HOME/bin/java" -XX:+UseSerialGC -XX:TieredStopAtLevel=1 "-javaagent:$(echo "$lib"/mockito-core-*.jar)" -cp "$work/classes:$lib/*" \
    Suites "$work/tests" "$@"
