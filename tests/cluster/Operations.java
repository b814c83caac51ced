import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.AuthorizationException;

/** Scenarios in which operators change the cluster. */
class Operations {
    /** Java brokers with PKCS12 stores, passwords, ACLs and two directories each are replaced one by one, and then put back. */
    static void replace(Cluster cluster) throws Exception {
        cluster.secure();
        for (Node broker : cluster.brokers) {
            broker.kind = "java";
            broker.dirs.add(broker.home.resolve("disk/more"));
        }
        var traffic = new Traffic(cluster.start());
        for (String kind : List.of("loglane", "java")) {
            for (Node broker : cluster.brokers) {
                if (kind.equals("loglane")) Main.say(Main.run(broker.serve("--check")));
                cluster.restart(broker, "TERM", kind);
                cluster.electPreferred();
                traffic.awaitProgress();
            }
            try (var guest = new KafkaProducer<String, String>(cluster.client("sasl.jaas.config", Cluster.login("guest"), "enable.idempotence", false))) {
                throw new AssertionError("a user without rights has written " + guest.send(new ProducerRecord<>("numbers", "x")).get());
            } catch (ExecutionException refused) {
                Main.check(refused.getCause() instanceof AuthorizationException, "" + refused);
            }
        }
        traffic.verify();
    }

    /** Three nodes that are broker and controller get Loglane as their broker one by one, and then Kafka again, as docs/CLUSTER.md says. */
    static void combined(Cluster cluster) throws Exception {
        cluster.secure();
        cluster.brokers.forEach(node -> node.kind = "java");
        var traffic = new Traffic(cluster.startCombined(Main.env("QUORUM", "dynamic").equals("static")));
        var controllers = new ArrayList<Process>();
        for (Node node : cluster.brokers) {
            node.arguments = List.of("--set", "process.roles=broker");
            Main.run(node.serve("--check"));
            node.end("TERM");
            Main.run(System.getenv("PROGRAM"), "kafka", "split", "--config", node.config());
            String settings = node.dirs.getFirst().resolve("controller/controller.properties").toString();
            controllers.add(node.launch("controller.log", node.java("-Dlog4j2.level=WARN", "kafka.Kafka", settings)));
            startAs("loglane", node, cluster, traffic);
        }
        // The brokers with the ids of two voters that stand still must not make a majority.
        int leader = cluster.admin.describeMetadataQuorum().quorumInfo().get().leaderId();
        var others = controllers.stream().filter(one -> one != controllers.get(leader - 1)).map(one -> " " + one.pid()).toList();
        Main.run("sh", "-c", "kill -STOP" + String.join("", others));
        var created = cluster.admin.createTopics(List.of(new NewTopic("without-majority", 1, (short) 1))).all();
        Thread.sleep(4_000);
        Main.check(!created.isDone() || created.isCompletedExceptionally(), "one voter of three has committed a record");
        Main.run("sh", "-c", "kill -CONT" + String.join("", others));
        cluster.awaitHealth();
        for (Node node : cluster.brokers) {
            node.end("TERM");
            controllers.getFirst().destroy();
            controllers.removeFirst().waitFor();
            Main.run(System.getenv("PROGRAM"), "kafka", "merge", "--config", node.config());
            startAs("java", node, cluster, traffic);
        }
        traffic.verify();
    }

    private static void startAs(String kind, Node node, Cluster cluster, Traffic traffic) throws Exception {
        cluster.awaitBrokers(cluster.brokers.size() - 1);
        node.kind = kind;
        node.start();
        cluster.awaitHealth();
        Main.until("all voters have caught up", () -> {
            var quorum = cluster.admin.describeMetadataQuorum().quorumInfo().get();
            return quorum.voters().stream().allMatch(voter -> voter.logEndOffset() >= quorum.highWatermark());
        });
        cluster.electPreferred();
        traffic.awaitProgress();
        Main.say("the broker of node " + node.id + " is " + kind);
    }

    /** Each broker is in a rack of its own, and leads one partition. A consumer in a rack gets the records of all partitions from the broker there. */
    static void racks(Cluster cluster) throws Exception {
        cluster.settings.put("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector");
        for (Node broker : cluster.brokers) broker.settings.put("broker.rack", "rack" + broker.id);
        cluster.start().create("t", 3);
        try (var producer = new KafkaProducer<String, String>(cluster.client())) {
            for (int count = 0; count < 300; count++) producer.send(new ProducerRecord<>("t", count % 3, null, "x".repeat(10_000)));
        }
        var partitions = IntStream.range(0, 3).mapToObj(number -> new TopicPartition("t", number)).toList();
        for (Node near : cluster.brokers) {
            try (var consumer = new KafkaConsumer<String, String>(cluster.client("client.rack", "rack" + near.id, "auto.offset.reset", "none"))) {
                consumer.assign(partitions);
                partitions.forEach(partition -> consumer.seek(partition, 0));
                var count = new AtomicInteger();
                Main.until("the consumer in rack " + near.id + " has all records", () -> count.addAndGet(consumer.poll(Duration.ofSeconds(1)).count()) == 300);
                var senders = consumer.metrics().entrySet().stream()
                    .filter(metric -> metric.getKey().name().equals("incoming-byte-total") && (double) metric.getValue().metricValue() > 100_000)
                    .flatMap(metric -> Stream.ofNullable(metric.getKey().tags().get("node-id"))).toList();
                Main.check(senders.equals(List.of("node-" + near.id)), "the consumer in rack " + near.id + " has read from " + senders);
            }
        }
    }

    /** Of three controllers the active one is killed, and the others write snapshots while a broker is away. */
    static void controllers(Cluster cluster) throws Exception {
        for (int id : List.of(101, 102)) cluster.controllers.add(new Node(cluster.work, id, "java"));
        cluster.controllers.forEach(node -> node.settings.put("metadata.log.max.snapshot.interval.ms", 2_000));
        var traffic = new Traffic(cluster.start());
        cluster.create("gone", 2);
        Node away = cluster.brokers.getFirst();
        away.end("TERM");
        cluster.controllers.remove(cluster.admin.describeMetadataQuorum().quorumInfo().get().leaderId() - 100).end("KILL");
        Main.until("another controller is active", () -> cluster.admin.describeMetadataQuorum().quorumInfo().get() != null);
        cluster.admin.deleteTopics(List.of("gone")).all().get();
        cluster.create("new", 1);
        cluster.admin.createPartitions(Map.of("new", NewPartitions.increaseTo(2, List.of(List.of(3, 1, 2))))).all().get();
        nextSnapshot(cluster);
        away.start();
        cluster.awaitHealth();
        traffic.awaitProgress();
        traffic.verify();

        // From here on only the broker that was away answers.
        for (Node other : cluster.brokers.subList(1, 3)) other.end("TERM");
        cluster.awaitBrokers(1);
        String snapshot = Files.copy(nextSnapshot(cluster), Files.createDirectories(cluster.work.resolve("copy/log")).resolve("0-0.checkpoint")).toString();
        var topics = Main.run(away.java("org.apache.kafka.shell.MetadataShell", "--snapshot", snapshot, "ls", "/image/topics/byName"))
            .lines().filter(line -> line.matches("\\w+")).toList();
        int count = 0;
        for (String topic : topics) {
            String shown = Main.run(away.java("org.apache.kafka.shell.MetadataShell", "--snapshot", snapshot, "cat", "/image/topics/byName/" + topic + "/?"));
            var lines = shown.lines().filter(line -> line.startsWith("PartitionRegistration")).toList();
            count += lines.size();
            for (var one : cluster.partitions(topic)) {
                for (String part : List.of("(replicas=" + ids(one.replicas()), " isr=" + ids(one.isr()), " elr=" + ids(one.elr()), " leader=" + one.leader().id() + ",")) {
                    Main.check(lines.get(one.partition()).contains(part), topic + ": the broker has " + one + ", and the shell " + lines);
                }
            }
        }
        Main.check(count == cluster.partitions().size(), "the shell shows " + count + " partitions");
        Main.say("the broker and Kafka's metadata shell agree on " + count + " partitions of " + topics);
    }

    private static List<Integer> ids(List<org.apache.kafka.common.Node> nodes) {
        return nodes.stream().map(node -> node.id()).toList();
    }

    /** Waits for a snapshot that has all changes so far. */
    private static Path nextSnapshot(Cluster cluster) throws Exception {
        String least = "%020d".formatted(cluster.admin.describeMetadataQuorum().quorumInfo().get().highWatermark());
        var dir = cluster.controllers.getFirst().dirs.getFirst().resolve("__cluster_metadata-0").toFile();
        java.io.FilenameFilter isNew = (_, name) -> name.endsWith(".checkpoint") && name.compareTo(least) > 0;
        Main.until("there is a new snapshot", () -> dir.list(isNew).length > 0);
        return dir.listFiles(isNew)[0].toPath();
    }

    static void tools(Cluster cluster, Transcript said) throws Exception {
        String topics = "TopicCommand", reassign = "reassign.ReassignPartitionsCommand", configs = "kafka.admin.ConfigCommand";
        said.tool(topics, "--create --topic t --replica-assignment 1:2 --config retention.ms=86400000");
        try (var producer = new KafkaProducer<String, String>(cluster.client())) {
            for (int count = 0; count < 3_000; count++) producer.send(new ProducerRecord<>("t", "x".repeat(10_000)));
        }
        String move = "{\"version\":1,\"partitions\":[{\"topic\":\"t\",\"partition\":0,\"replicas\":[3,1]}]}";
        String plan = " --reassignment-json-file " + Files.writeString(cluster.work.resolve("plan.json"), move);
        said.tool(reassign, "--execute --throttle 100000" + plan);
        said.tool(reassign, "--list");
        said.tool(configs, "--describe --entity-type brokers --entity-name 3");
        said.tool(reassign, "--cancel" + plan);
        said.tool(topics, "--describe --topic t");
        said.tool(reassign, "--execute --throttle 20000000" + plan);
        Main.until("the partition has moved", () -> cluster.admin.listPartitionReassignments().reassignments().get().isEmpty());
        said.tool(reassign, "--verify" + plan);
        cluster.compareReplicas("t");
        said.tool("LeaderElectionCommand", "--election-type preferred --topic t --partition 0");
        said.tool(topics, "--alter --topic t --partitions 2 --replica-assignment 3:1,2:3");
        said.tool(configs, "--alter --entity-type topics --entity-name t --add-config max.message.bytes=2000000");
        said.tool(configs, "--describe --entity-type topics --entity-name t");
        said.tool(topics, "--describe --topic t");
        said.tool("GetOffsetShell", "--topic t");
        String before = "{\"version\":1,\"partitions\":[{\"topic\":\"t\",\"partition\":0,\"offset\":1000}]}";
        said.tool("DeleteRecordsCommand", "--offset-json-file " + Files.writeString(cluster.work.resolve("before.json"), before));
        said.tool("GetOffsetShell", "--topic t --time earliest");
        said.tool(topics, "--delete --topic t");
        said.tool(topics, "--create --topic t --replica-assignment 3:1");
        said.tool("GetOffsetShell", "--topic t");
        said.tool("FeatureCommand", "describe");
        said.tool("MetadataQuorumCommand", "describe --status");
    }
}
