import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;

/** Scenarios in which disks fail. Each broker has an ext4 of its own on a loop device. */
class Disks {
    private static final String TOPIC = "numbers";
    private static final int PARTITIONS = 3;

    private final Cluster cluster;
    private final Random random;
    private final Set<String> acknowledged = ConcurrentHashMap.newKeySet();
    private int sent;

    Disks(Cluster cluster) throws Exception {
        this.cluster = cluster;
        long seed = Long.parseLong(Main.env("SEED", "" + new Random().nextInt(1 << 30)));
        Main.say("SEED=" + seed);
        random = new Random(seed);
        for (Node broker : cluster.brokers) {
            Files.createDirectories(broker.home.resolve("disk"));
            wipe(broker);
            broker.settings.put("log.roll.ms", 500);
        }
        cluster.settings.putAll(Map.of("broker.session.timeout.ms", 6_000, "broker.heartbeat.interval.ms", 500));
        cluster.settings.put("min.insync.replicas", Main.env("MIN_ISR", "2"));
        cluster.start().create(TOPIC, PARTITIONS);
    }

    /** Cuts the power of all brokers ROUNDS times under a producer. Each time one of them loses its disk, or one bit of a segment. */
    void powerCuts() throws Exception {
        for (int round = 1; round <= Integer.parseInt(Main.env("ROUNDS", "20")); round++) {
            var producer = produce(1_000 + random.nextInt(3_000));
            var brokers = new ArrayList<>(cluster.brokers);
            Collections.shuffle(brokers, random);
            for (Node broker : brokers) {
                Main.run("xfs_io", "-x", "-c", "shutdown", broker.home + "/disk");
                broker.process.destroyForcibly().waitFor();
            }
            producer.close(Duration.ZERO);
            Node unlucky = brokers.get(random.nextInt(brokers.size()));
            for (Node broker : brokers) {
                Main.until("the disk is free", () -> new ProcessBuilder("umount", broker.home + "/disk").start().waitFor() == 0);
                if (broker == unlucky && round % 2 == 1) wipe(broker);
                else mount(broker);
            }
            String harm = "has a new disk";
            if (round % 2 == 1) unlucky.format("--no-initial-controllers");
            else harm = flip(unlucky, round % 4 == 2);
            Collections.shuffle(brokers, random);
            for (Node broker : brokers) {
                broker.start();
                Thread.sleep(random.nextInt(2_000));
            }
            // Until the brokers have registered again, the controller still has the ISR from before the cut.
            Main.until("all brokers have registered", () -> brokers.stream().allMatch(Node::isListening));
            verify();
            Main.say("round " + round + ": broker " + unlucky.id + " " + harm + "; all " + acknowledged.size() + " acknowledged records are there");
        }
    }

    /** The disk of a leader fills, and has room again later. */
    void full() throws Exception {
        produce(300).close();
        int id = cluster.partitions(TOPIC).getFirst().leader().id();
        fill(cluster.brokers.get(id - 1));
        Main.until("broker " + id + " has left every ISR",
            () -> cluster.partitions(TOPIC).stream().flatMap(partition -> partition.isr().stream()).noneMatch(node -> node.id() == id));
        produce(300).close();
        free(cluster.brokers.get(id - 1));
        Main.until("broker " + id + " leads again", () -> {
            cluster.electPreferred();
            return cluster.partitions(TOPIC).stream().anyMatch(partition -> partition.leader().id() == id);
        });
        verify();
        Main.say("broker " + id + " has handed its partitions over while its disk was full, and is back");
    }

    void fill(Node broker) throws Exception {
        var command = new ProcessBuilder("dd", "if=/dev/zero", "of=" + broker.home.resolve("disk/filler"), "bs=1M");
        command.redirectError(ProcessBuilder.Redirect.DISCARD).start().waitFor();
    }

    void free(Node broker) throws Exception {
        Files.delete(broker.home.resolve("disk/filler"));
    }

    /** Sends until this many further records are acknowledged. Some are still under way when it returns. */
    private KafkaProducer<String, String> produce(int count) throws Exception {
        var producer = new KafkaProducer<String, String>(cluster.client("linger.ms", 0));
        long deadline = System.nanoTime() + Duration.ofMinutes(4).toNanos();
        for (int goal = acknowledged.size() + count; acknowledged.size() < goal; sent++) {
            String value = "" + sent;
            producer.send(new ProducerRecord<>(TOPIC, value, value), (_, error) -> {
                if (error == null) acknowledged.add(value);
            });
            if (sent % 10 == 0) Thread.sleep(10);
            Main.check(System.nanoTime() < deadline, "records are not acknowledged");
        }
        return producer;
    }

    private void verify() throws Exception {
        cluster.awaitHealth();
        var missing = new HashSet<>(acknowledged);
        var seen = new HashSet<String>();
        for (int number = 0; number < PARTITIONS; number++) {
            for (String value : Traffic.read(cluster, new TopicPartition(TOPIC, number))) {
                Main.check(seen.add(value), "record " + value + " is there twice");
                missing.remove(value);
            }
        }
        Main.check(missing.isEmpty(), missing.size() + " of " + acknowledged.size() + " acknowledged records are lost");
        cluster.compareReplicas(TOPIC);
        cluster.awaitHealth();
    }

    private static void wipe(Node broker) throws Exception {
        Files.deleteIfExists(broker.home.resolve("image"));
        Main.run("mkfs.ext4", "-q", "-m", "0", broker.home + "/image", "1G");
        mount(broker);
    }

    private static void mount(Node broker) throws Exception {
        Main.run("mount", "-o", "loop", broker.home + "/image", broker.home + "/disk");
    }

    /** Flips any bit of a batch that the broker has of the topic. The journal restores recent ones, so it may have to be an old one. */
    private String flip(Node broker, boolean old) throws Exception {
        List<Path> segments = new ArrayList<>();
        for (int number = 0; number < PARTITIONS; number++) {
            var all = broker.segments(TOPIC + "-" + number);
            segments.addAll(old ? all.subList(0, (all.size() + 3) / 4) : all);
        }
        Collections.shuffle(segments, random);
        for (Path segment : segments) {
            ByteBuffer batches = Node.batches(segment);
            if (!batches.hasRemaining()) continue;
            int position = random.nextInt(batches.remaining());
            try (var file = new RandomAccessFile(segment.toFile(), "rw")) {
                file.seek(position);
                file.write(batches.get(position) ^ 1 << random.nextInt(8));
            }
            return "has a flipped bit in byte " + position + " of " + segment.getParent().getFileName() + "/" + segment.getFileName();
        }
        throw new AssertionError("broker " + broker.id + " has no records");
    }
}
