import java.net.Socket;
import java.nio.file.Files;
import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.message.ProduceRequestData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.SimpleRecord;
import org.apache.kafka.common.requests.ProduceRequest;

/** Scenarios in which brokers fail. */
class Faults {
    /** Each broker hands its partitions and coordinators over once: it is killed, stopped, or loses its disks. Each has two directories. */
    static void handover(Cluster cluster) throws Exception {
        for (Node broker : cluster.brokers) broker.dirs.add(broker.home.resolve("disk/more"));
        var traffic = new Traffic(cluster.start());
        for (Node broker : cluster.brokers.subList(0, 2)) {
            cluster.restart(broker, broker.id == 1 ? "KILL" : "TERM", broker.kind);
            traffic.awaitProgress();
        }
        Node last = cluster.brokers.getLast();
        last.end("KILL");
        Files.move(last.home.resolve("disk"), last.home.resolve("lost"));
        last.format("--no-initial-controllers");
        cluster.awaitBrokers(2);
        last.start();
        cluster.awaitHealth();
        Main.until("the broker with new disks leads again", () -> {
            cluster.electPreferred();
            return cluster.partitions("numbers").getLast().leader().id() == last.id;
        });
        var dirs = cluster.admin.describeLogDirs(List.of(last.id)).allDescriptions().get().get(last.id);
        Main.check(dirs.values().stream().filter(dir -> !dir.replicaInfos().isEmpty()).count() == 2, "not both directories are used: " + dirs);
        traffic.awaitProgress();
        traffic.verify();
    }

    /** Kills each broker in turn for MINUTES. The one that leads most partitions comes first. */
    static void kill(Cluster cluster) throws Exception {
        var traffic = new Traffic(cluster.start());
        long end = System.nanoTime() + Duration.ofMinutes(Long.parseLong(Main.env("MINUTES", "1"))).toNanos();
        while (System.nanoTime() < end) {
            var partitions = cluster.partitions();
            var byLeading = Comparator.comparing((Node node) -> -partitions.stream().filter(one -> one.leader() != null && one.leader().id() == node.id).count());
            for (Node broker : cluster.brokers.stream().sorted(byLeading).toList()) {
                cluster.restart(broker, "KILL", broker.kind);
                traffic.awaitProgress();
            }
        }
        traffic.verify();
    }

    static void standStill(Cluster cluster) throws Exception {
        var traffic = new Traffic(cluster.start());
        Node leader = cluster.brokers.getFirst();
        try (var socket = new Socket("127.0.0.1", leader.port)) {
            leader.signal("STOP");
            Thread.sleep(40_000);
            traffic.awaitProgress();
            expectRefusal(socket, () -> leader.signal("CONT"));
        }
        cluster.awaitHealth();
        traffic.verify();
    }

    /** The first broker reaches its controller through a listener of its own, whose relay is cut. Clients and other brokers still reach it. */
    static void cutOff(Cluster cluster) throws Exception {
        Node controller = cluster.controllers.getFirst(), leader = cluster.brokers.getFirst();
        int side = Node.freePort();
        var relay = new Relay(side);
        String both = "CONTROLLER://" + controller.address() + ",SIDE://127.0.0.1:";
        controller.settings.putAll(Map.of("controller.listener.names", "CONTROLLER,SIDE", "listeners", both + side, "advertised.listeners", both + relay.port));
        leader.settings.putAll(Map.of("controller.listener.names", "SIDE", "controller.quorum.bootstrap.servers", "127.0.0.1:" + relay.port));
        var traffic = new Traffic(cluster.start());
        relay.isCut = true;
        // This is longer than a leader waits for followers before it wants to go on without them.
        Thread.sleep(45_000);
        try (var socket = new Socket("127.0.0.1", leader.port)) {
            expectRefusal(socket, () -> {});
        }
        relay.isCut = false;
        cluster.awaitHealth();
        traffic.awaitProgress();
        traffic.verify();
    }

    /** Sends a record with acks=all to the old leader of numbers-0, and fails if it is acknowledged. */
    private static void expectRefusal(Socket socket, Main.Task whenSent) throws Exception {
        var records = MemoryRecords.withRecords(Compression.NONE, new SimpleRecord(System.currentTimeMillis(), "stale".getBytes()));
        var data = new ProduceRequestData().setAcks((short) -1).setTimeoutMs(3_000);
        var partition = new ProduceRequestData.PartitionProduceData().setRecords(records);
        data.topicData().add(new ProduceRequestData.TopicProduceData().setName("numbers").setPartitionData(List.of(partition)));
        var errors = Wire.call(socket, new ProduceRequest(data, (short) 9), whenSent).errorCounts().keySet();
        Main.check(!errors.contains(Errors.NONE), "the old leader has acknowledged a record");
        Main.say("the old leader answers " + errors);
    }

    /** Each broker has a file system of its own. All of them stop writing while a producer is at work, and forget what is in memory. */
    static void powerCut(Cluster cluster) throws Exception {
        for (Node broker : cluster.brokers) {
            Files.createDirectories(broker.home.resolve("disk"));
            Main.run("mkfs.ext4", "-q", broker.home + "/image", "2G");
            Main.run("mount", "-o", "loop", broker.home + "/image", broker.home + "/disk");
            // A Java broker may not start after its copy of the metadata log has lost power, and then nobody can count its records.
            if (broker.kind.equals("java")) broker.settings.put("metadata.log.dir", broker.home + "/metadata");
        }
        cluster.start().create("numbers", 3);
        var acknowledged = ConcurrentHashMap.<String>newKeySet();
        var producer = new KafkaProducer<String, String>(cluster.client());
        for (int number = 0; acknowledged.size() < 10_000; number++) {
            String value = "" + number;
            producer.send(new ProducerRecord<>("numbers", value, value), (_, error) -> {
                if (error == null) acknowledged.add(value);
            });
            if (number % 20 == 0) Thread.sleep(10);
        }
        for (Node broker : cluster.brokers) broker.process.destroyForcibly();
        for (Node broker : cluster.brokers) Main.run("xfs_io", "-x", "-c", "shutdown", broker.home + "/disk");
        producer.close(Duration.ZERO);
        for (Node broker : cluster.brokers) {
            Main.until("the disk is free", () -> new ProcessBuilder("umount", broker.home + "/disk").start().waitFor() == 0);
            Main.run("mount", "-o", "loop", broker.home + "/image", broker.home + "/disk");
            broker.start();
        }
        cluster.awaitHealth();
        int count = acknowledged.size();
        for (int number = 0; number < 3; number++) Traffic.read(cluster, new TopicPartition("numbers", number)).forEach(acknowledged::remove);
        Main.say(acknowledged.size() + " of " + count + " acknowledged records are lost");
        if (cluster.brokers.stream().allMatch(broker -> broker.kind.equals("java"))) return;
        Main.check(acknowledged.isEmpty(), "the power cut has taken records");
        cluster.compareReplicas("numbers");
    }
}
