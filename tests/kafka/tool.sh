#!/usr/bin/env bash
# Kafka's own command-line tools, by the names of their scripts, against the brokers of cluster.sh.
# usage: tool.sh topics --list; tool.sh console-producer --topic t; tool.sh kafka-consumer-groups.sh --describe --all-groups ...
# They reach 127.0.0.1:9092, or what --bootstrap-server or BOOTSTRAP says (host:port,...).
# Tools: TOOLS
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
skip() { echo "loglane-kafka: $1" >&2; exit 3; }
root=$(cd "$here/../.." && pwd)

# Name and class; `-` for those that reach no broker, `+` for those that take its address behind their own command.
tools='
acls                    org.apache.kafka.tools.AclCommand
broker-api-versions     org.apache.kafka.tools.BrokerApiVersionsCommand
client-metrics          org.apache.kafka.tools.ClientMetricsCommand
cluster                 org.apache.kafka.tools.ClusterTool +
configs                 kafka.admin.ConfigCommand
console-consumer        org.apache.kafka.tools.consumer.ConsoleConsumer
console-producer        org.apache.kafka.tools.ConsoleProducer
console-share-consumer  org.apache.kafka.tools.consumer.ConsoleShareConsumer
consumer-groups         org.apache.kafka.tools.consumer.group.ConsumerGroupCommand
consumer-perf-test      org.apache.kafka.tools.ConsumerPerformance
delegation-tokens       org.apache.kafka.tools.DelegationTokenCommand
delete-records          org.apache.kafka.tools.DeleteRecordsCommand
dump-log                org.apache.kafka.tools.DumpLogSegments -
e2e-latency             org.apache.kafka.tools.EndToEndLatency
features                org.apache.kafka.tools.FeatureCommand
get-offsets             org.apache.kafka.tools.GetOffsetShell
groups                  org.apache.kafka.tools.GroupsCommand
jmx                     org.apache.kafka.tools.JmxTool -
leader-election         org.apache.kafka.tools.LeaderElectionCommand
log-dirs                org.apache.kafka.tools.LogDirsCommand
metadata-quorum         org.apache.kafka.tools.MetadataQuorumCommand
producer-perf-test      org.apache.kafka.tools.ProducerPerformance
reassign-partitions     org.apache.kafka.tools.reassign.ReassignPartitionsCommand
share-consumer-perf-test org.apache.kafka.tools.ShareConsumerPerformance
share-groups            org.apache.kafka.tools.consumer.group.ShareGroupCommand
storage                 kafka.tools.StorageTool -
streams-groups          org.apache.kafka.tools.streams.StreamsGroupCommand
topics                  org.apache.kafka.tools.TopicCommand
transactions            org.apache.kafka.tools.TransactionsCommand
verifiable-consumer     org.apache.kafka.tools.VerifiableConsumer
verifiable-producer     org.apache.kafka.tools.VerifiableProducer
'

usage() {
    local names
    names=$(awk 'NF { printf "%s%s", separator, $1; separator = ", " }' <<<"$tools")
    sed -n "2,5s/^# //p" "$0" | sed "s/TOOLS/$names/" | fold -s -w 120 >&2
    exit 2
}

tool=${1:-}
[ $# -gt 0 ] && shift
# As every guide has it: kafka-topics.sh.
tool=${tool#kafka-}
tool=${tool%.sh}
read -r _ class address < <(awk -v tool="$tool" 'NF && $1 == tool' <<<"$tools") || usage

for argument in "$@"; do
    case $argument in --bootstrap-server | --bootstrap-server=* | --bootstrap-controller | --bootstrap-controller=*) address=- ;; esac
done
bootstrap=(--bootstrap-server "${BOOTSTRAP:-127.0.0.1:9092}")
case $address in
    -) ;;
    +) set -- "$@" "${bootstrap[@]}" ;;
    *) set -- "${bootstrap[@]}" "$@" ;;
esac

"$root/tests/kafka/setup.sh"
. "$root/bindings/java/jdk.sh"
# Most end before it pays to compile them well.
jit=(-XX:TieredStopAtLevel=1)
case $tool in *-perf-test) jit=() ;; esac
exec "$JAVA_HOME/bin/java" -cp "$root/.cache/kafka/lib/*" -Xmx512m "${jit[@]}" -XX:+UseSerialGC \
    --enable-native-access=ALL-UNNAMED "-Dlog4j2.configurationFile=$root/tests/kafka/log4j2-tools.xml" \
    "$class" "$@"
