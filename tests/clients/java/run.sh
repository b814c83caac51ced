#!/usr/bin/env bash
# Runs Kafka's Java clients, Streams and Connect against the brokers of BOOTSTRAP. A JVM that takes more than CLASS_SECONDS=300 is ended.
# usage: run.sh [CLASS...]      such as GroupsTest; all by default
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
# shellcheck disable=SC2317 # jdk.sh calls it too
skip() { echo "clients: $1" >&2; exit 3; }
source bindings/java/jdk.sh
command -v mvn >/dev/null || skip 'Maven is missing (Debian: maven)'

here=tests/clients/java
lib=$PWD/.cache/clients-$(cksum <$here/pom.xml | cut -d ' ' -f 1)
classes=$(mktemp -d)
trap 'rm -rf "$classes" "$lib.$$"' EXIT
if [ ! -d "$lib" ]; then
    mvn -B -q -f $here/pom.xml "-DoutputDirectory=$lib.$$" org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies
    # Another run may have been faster.
    mv -T "$lib.$$" "$lib" || [ -d "$lib" ]
fi
"$JAVA_HOME/bin/javac" -J-XX:TieredStopAtLevel=1 -proc:none -Xlint:all,-path,-classfile -Werror -cp "$lib/*" -d "$classes" $here/*.java

[ $# -gt 0 ] || set -- ProducersTest GroupsTest StreamsTest ConnectTest
timeout -k 5 "${CLASS_SECONDS:-300}" "$JAVA_HOME/bin/java" -cp "$classes:$lib/*" -Xmx384m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 \
    --enable-native-access=ALL-UNNAMED -Dlog4j2.configurationFile=tests/kafka/log4j2-tools.xml \
    org.junit.platform.console.ConsoleLauncher execute --disable-banner --disable-ansi-colors --details=tree --fail-if-no-tests "${@/#/--select-class=}"
