import static org.apache.kafka.clients.consumer.AcknowledgeType.ACCEPT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.REJECT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.RELEASE;
import static org.apache.kafka.clients.consumer.AcknowledgeType.RENEW;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.function.Function;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.ShareAcknowledgeRequestData;
import org.apache.kafka.common.message.ShareFetchRequestData;
import org.apache.kafka.common.requests.ShareAcknowledgeRequest;
import org.apache.kafka.common.requests.ShareFetchRequest;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Scenarios of share groups. The group "jobs" reads the topic "jobs". */
public class Queues {
    private static final Duration POLL = Duration.ofMillis(500);

    /** Has a group read from the start. The arguments are further names and values of settings. */
    static void configure(Cluster cluster, String group, String... more) throws Exception {
        var entries = new ArrayList<>(List.of(new ConfigEntry("share.auto.offset.reset", "earliest")));
        for (int at = 0; at < more.length; at += 2) entries.add(new ConfigEntry(more[at], more[at + 1]));
        var changes = entries.stream().map(entry -> new AlterConfigOp(entry, AlterConfigOp.OpType.SET)).toList();
        cluster.admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, group), changes)).all().get();
        // This makes Kafka create the topic of groups.
        cluster.admin.listConsumerGroupOffsets("nobody").all().get();
    }

    static void fill(Cluster cluster, String topic, int partition, int count) {
        try (var producer = new KafkaProducer<String, String>(cluster.client("linger.ms", 1_000))) {
            for (int number = 0; number < count; number++) producer.send(new ProducerRecord<>(topic, partition, null, "job " + number));
        }
    }

    private static KafkaShareConsumer<String, String> worker(String servers) {
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "group.id", "jobs", "share.acknowledgement.mode", "explicit",
            "share.acquire.mode", "record_limit", "max.poll.records", 10);
        var worker = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        worker.subscribe(List.of("jobs"));
        return worker;
    }

    /** A process with two workers. They print which records they take, release, accept, and are told are accepted. */
    public static void main(String[] args) throws Exception {
        Main.Task work = () -> {
            var worker = worker(args[0]);
            while (true) {
                var records = worker.poll(POLL);
                records.forEach(record -> System.out.println("takes " + record.offset()));
                Thread.sleep(300);
                var accepted = new ArrayList<Long>();
                for (var record : records) {
                    boolean releases = record.offset() % 17 == 0 && record.deliveryCount().orElseThrow() == 1;
                    System.out.println((releases ? "releases " : "accepts ") + record.offset());
                    worker.acknowledge(record, releases ? RELEASE : ACCEPT);
                    if (!releases) accepted.add(record.offset());
                }
                var results = worker.commitSync().values();
                if (!results.isEmpty() && results.stream().allMatch(Optional::isEmpty)) accepted.forEach(offset -> System.out.println("stored " + offset));
            }
        };
        Main.beside(work);
        work.run();
    }

    /** Ten workers share one partition. Two of them are killed, then the leader, and so on. All append their lines to one file, which orders them. */
    static void workers(Cluster cluster) throws Exception {
        int count = 8_000;
        cluster.start().create("jobs", 1);
        configure(cluster, "jobs", "share.delivery.count.limit", "10");
        fill(cluster, "jobs", 0, count);
        if (cluster.brokers.size() > 1) askFollower(cluster);
        var events = cluster.work.resolve("events");
        var command = new ProcessBuilder(cluster.brokers.getFirst().java("-Dlog4j2.level=OFF", "Queues", Cluster.addresses(cluster.brokers)));
        command.redirectErrorStream(true).redirectOutput(ProcessBuilder.Redirect.appendTo(events.toFile()));
        var processes = new ArrayList<Process>();
        while (processes.size() < 5) processes.add(command.start());
        try (var notes = new java.io.PrintStream(new java.io.FileOutputStream(events.toFile(), true))) {
            for (int round = 1; round <= 4; round++) {
                long left = count - round * count / 5;
                Main.until(left + " records are left", () -> lag(cluster) <= left);
                Node leader = cluster.brokers.get(cluster.partitions("jobs").getFirst().leader().id() - 1);
                notes.println("kill begins");
                if (round % 2 == 0) {
                    cluster.restart(leader, "KILL", leader.kind);
                } else {
                    processes.removeFirst().destroyForcibly().waitFor();
                    processes.add(command.start());
                }
                notes.println("kill ends");
            }
        }
        Main.until("all records are done", () -> lag(cluster) == 0);
        judge(java.nio.file.Files.readAllLines(events), count);
    }

    /** A broker that does not lead the partition names the leader and its address, in its answers to a fetch and to an acknowledgement. */
    private static void askFollower(Cluster cluster) throws Exception {
        Node leader = cluster.brokers.getFirst();
        var id = cluster.admin.describeTopics(List.of("jobs")).allTopicNames().get().get("jobs").topicId();
        var fetch = new ShareFetchRequestData().setGroupId("jobs").setMemberId(Uuid.randomUuid().toString()).setMaxRecords(1).setBatchSize(1);
        fetch.topics().add(new ShareFetchRequestData.FetchTopic().setTopicId(id));
        fetch.topics().find(id).partitions().add(new ShareFetchRequestData.FetchPartition());
        var accept = new ShareAcknowledgeRequestData.AcknowledgementBatch().setAcknowledgeTypes(List.of(ACCEPT.id));
        var verdicts = new ShareAcknowledgeRequestData().setGroupId("jobs").setMemberId(fetch.memberId()).setShareSessionEpoch(1);
        verdicts.topics().add(new ShareAcknowledgeRequestData.AcknowledgeTopic().setTopicId(id));
        verdicts.topics().find(id).partitions().add(new ShareAcknowledgeRequestData.AcknowledgePartition().setAcknowledgementBatches(List.of(accept)));
        try (var socket = new java.net.Socket("127.0.0.1", cluster.brokers.getLast().port)) {
            for (var request : List.of(new ShareFetchRequest(fetch, (short) 2), new ShareAcknowledgeRequest(verdicts, (short) 2))) {
                String answer = Wire.call(socket, request, () -> {}).data().toString();
                boolean names = answer.contains("leaderId=" + leader.id + ",") && answer.contains("host='127.0.0.1', port=" + leader.port);
                Main.check(names, "a follower does not name the leader: " + answer);
            }
        }
    }

    /** A lock ends with its worker or its broker, so a record may go to a second worker only if a kill lies between. */
    private static void judge(List<String> events, int count) {
        Set<String> held = new HashSet<>(), accepted = new HashSet<>(), stored = new HashSet<>();
        int taken = 0;
        boolean isKilling = false;
        for (String event : events) {
            String offset = event.substring(event.indexOf(' ') + 1);
            switch (event.split(" ")[0]) {
                case "kill" -> {
                    isKilling = offset.equals("begins");
                    held.clear();
                }
                case "takes" -> {
                    taken++;
                    Main.check(held.add(offset) || isKilling, "two workers have record " + offset);
                    Main.check(!stored.contains(offset), "record " + offset + " is given after it was accepted");
                }
                case "releases" -> held.remove(offset);
                case "accepts" -> {
                    held.remove(offset);
                    accepted.add(offset);
                }
                case "stored" -> stored.add(offset);
                default -> throw new AssertionError("a worker says: " + event);
            }
        }
        Main.check(accepted.size() == count, accepted.size() + " of " + count + " records are accepted");
        Main.say(count + " records are accepted after " + taken + " deliveries, and none had two workers");
    }

    private static long lag(Cluster cluster) throws Exception {
        var offsets = cluster.admin.listShareGroupOffsets(Map.of("jobs", new ListShareGroupOffsetsSpec())).all().get().get("jobs");
        return offsets.values().stream().map(offset -> offset.lag().orElseThrow()).reduce(Long::sum).orElseThrow();
    }

    /** Has a new worker take the records of one poll, and judge them by their offsets. Returns how often each was given. */
    private static Map<Long, Short> once(Cluster cluster, Function<Long, AcknowledgeType> verdict) throws Exception {
        var counts = new TreeMap<Long, Short>();
        try (var worker = worker(Cluster.addresses(cluster.brokers))) {
            Main.until("the worker gets records", () -> {
                worker.poll(POLL).forEach(record -> {
                    counts.put(record.offset(), record.deliveryCount().orElseThrow());
                    worker.acknowledge(record, verdict.apply(record.offset()));
                });
                return !counts.isEmpty();
            });
            var results = worker.commitSync();
            Main.check(results.values().stream().allMatch(Optional::isEmpty), "" + results);
        }
        return counts;
    }

    /** Each broker in turn goes over to Apache Kafka, and then back. After each step a worker accepts one record and releases the others. */
    static void takeover(Cluster cluster) throws Exception {
        // Below half of the limit, brokers give all records that a worker asks for.
        cluster.settings.putAll(Map.of("group.share.delivery.count.limit", 10, "group.share.max.delivery.count.limit", 25));
        cluster.start();
        // A single Kafka knows only the topics that it has made itself.
        if (cluster.brokers.size() == 1) cluster.restart(cluster.brokers.getFirst(), "TERM", "java");
        cluster.create("jobs", 1);
        configure(cluster, "jobs", "share.delivery.count.limit", "25");
        fill(cluster, "jobs", 0, 10);
        int steps = Math.max(3, 2 * cluster.brokers.size());
        for (int step = 0; step <= steps; step++) {
            long last = 9 - step;
            var expected = new HashMap<Long, Short>();
            for (long offset = 0; offset <= last; offset++) expected.put(offset, (short) (step + 1));
            var given = once(cluster, offset -> offset == last ? ACCEPT : RELEASE);
            Main.check(given.equals(expected), "step " + step + " gives " + given);
            Main.until("the lag is " + last, () -> lag(cluster) == last);
            if (step == steps) break;
            Node broker = cluster.brokers.get(step % cluster.brokers.size());
            cluster.restart(broker, "TERM", broker.kind.equals("java") ? "loglane" : "java");
            cluster.electPreferred();
        }
    }

    static void tools(Cluster cluster, Transcript said) throws Exception {
        String groups = "consumer.group.ShareGroupCommand";
        boolean hasLetters = !Main.env("KAFKA", "").startsWith("4.3");
        cluster.create("jobs", 1);
        configure(cluster, "jobs");
        if (hasLetters) {
            var topic = new NewTopic("dlq.jobs", Optional.of(1), Optional.empty()).configs(Map.of("errors.deadletterqueue.group.enable", "true"));
            cluster.admin.createTopics(List.of(topic)).all().get();
            configure(cluster, "jobs", "errors.deadletterqueue.topic.name", "dlq.jobs", "errors.deadletterqueue.copy.record.enable", "true");
        }
        fill(cluster, "jobs", 0, 5);
        said.note("" + once(cluster, offset -> List.of(ACCEPT, RELEASE, REJECT, RENEW, ACCEPT).get(offset.intValue())));
        Main.until("two records are left", () -> lag(cluster) == 2);
        said.tool(groups, "--describe --group jobs --verbose");
        said.tool("consumer.ConsoleShareConsumer", "--topic jobs --group jobs --max-messages 2 --formatter-property print.delivery=true");
        try (var worker = worker(Cluster.addresses(cluster.brokers))) {
            worker.poll(Duration.ofSeconds(7));
            for (String arguments : List.of("--list --state", "--describe --group jobs --members", "--delete --group jobs")) said.tool(groups, arguments);
        }
        for (String arguments : List.of("--reset-offsets --group jobs --topic jobs --to-earliest --execute", "--describe --group jobs",
                "--delete-offsets --group jobs --topic jobs", "--describe --group jobs --state", "--delete --group jobs", "--describe --group jobs")) {
            said.tool(groups, arguments);
        }
        if (hasLetters) {
            try (var consumer = new KafkaConsumer<String, String>(cluster.client("auto.offset.reset", "earliest"))) {
                consumer.assign(List.of(new TopicPartition("dlq.jobs", 0)));
                var letter = consumer.poll(Duration.ofMinutes(1)).iterator().next();
                letter.headers().forEach(header -> said.note(letter.value() + " " + header.key() + "=" + new String(header.value())));
            }
        }
        Counting.tools(cluster, said);
    }
}
