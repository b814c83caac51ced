#!/usr/bin/env bash
# Runs Apache Kafka's own tests against Loglane, and fails if a result differs from the expected.list of their folder.
# usage: kafka-tests.sh single|member      the classes of suites/classes.list, against a single broker or a member of a cluster
#        kafka-tests.sh system             the tests of system/tests.list; needs root, ducktape, and KAFKA_SOURCE=the source of Kafka 4.4
# Environment: PROGRAM=target/debug/loglane, AT_ONCE, WORK=target/cluster
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
skip() { echo "SKIPPED Kafka's tests ($what): $1" >&2; exit 0; }
what=${1:-}
case $what in single | member | system) ;; *) sed -n '2,5s/^# //p' tests/cluster/kafka-tests.sh >&2; exit 2 ;; esac
source bindings/java/jdk.sh
for tool in mvn python3; do command -v $tool >/dev/null || skip "$tool is missing"; done
export WORK=${WORK:-target/cluster}/kafka-$what
mkdir -p "$WORK"

# The runners exit with 1 if any test fails. A runner that ends early leaves too few results, which the comparison finds.
if [ "$what" = system ]; then
    [ -d "${KAFKA_SOURCE:-}/tests/kafkatest" ] || skip 'KAFKA_SOURCE does not name the source of Kafka 4.4'
    [ "$(id -u)" = 0 ] || skip 'they need root'
    for tool in ducktape ip nc; do command -v $tool >/dev/null || skip "$tool is missing"; done
    jars=$(tests/cluster/run.sh --jars)
    tests/cluster/system/all.sh "$KAFKA_SOURCE" "$jars" | tee "$WORK/results.txt" || true
    exec tests/tools/expected.py tests/cluster/system/expected.list member "$WORK/results.txt"
fi
readarray -t classes < <(grep -v '^#' tests/cluster/suites/classes.list)
controller=own
[ "$what" = single ] || controller=apart
CONTROLLER=$controller tests/cluster/suites/run.sh "${classes[@]}" | tee "$WORK/results.txt" || true
exec tests/tools/expected.py tests/cluster/suites/expected.list "$what" "$WORK/results.txt"
