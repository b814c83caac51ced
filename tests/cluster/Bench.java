import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.NewTopic;

/** Measures brokers of Loglane and of Apache Kafka in turns. Both run from the start to the end, and get half a minute of load first. */
class Bench {
    interface Round {
        /** Runs a load on topics with this name, and returns its figures. */
        Map<String, Double> run(Cluster cluster, String name, int seconds) throws Exception;
    }

    static void inTurns(Path work, int brokers, Round round) throws Exception {
        var clusters = new LinkedHashMap<String, Cluster>();
        for (String kind : List.of("loglane", "java")) {
            var cluster = new Cluster(work.resolve(kind), (kind + " ").repeat(brokers).split(" "));
            cluster.settings.put("log.segment.delete.delay.ms", 0);
            // The workers of the load send no heartbeats.
            cluster.settings.putAll(Map.of("group.share.session.timeout.ms", 600_000, "group.share.max.session.timeout.ms", 600_000));
            // These are the options of kafka-server-start.sh.
            cluster.brokers.forEach(node -> node.jvm = List.of("-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"));
            clusters.put(kind, cluster.start());
        }
        var figures = new java.util.TreeMap<String, List<Double>>();
        for (int number = 0; number <= Integer.parseInt(Main.env("ROUNDS", "3")); number++) {
            for (String kind : clusters.keySet()) {
                Cluster cluster = clusters.get(kind);
                var found = new HashMap<>(round.run(cluster, "round" + number, number == 0 ? 30 : 5));
                found.put("MiB of memory of a broker", cluster.brokers.getFirst().memoryMiB());
                if (number > 0) found.forEach((name, value) -> figures.computeIfAbsent(name + ", " + kind, _ -> new ArrayList<>()).add(value));
                // The next round must not wait for the pages of this one.
                cluster.admin.deleteTopics(cluster.admin.listTopics().names().get()).all().get();
                Thread.sleep(2_000);
                Main.run("sync", "-f", work.toString());
            }
        }
        print(figures);
    }

    /** Prints the median of each figure, and its range. */
    static void print(Map<String, List<Double>> figures) {
        figures.forEach((name, values) -> {
            values.sort(null);
            Main.say("%s: %.2f (%.2f to %.2f)".formatted(name, values.get(values.size() / 2), values.getFirst(), values.getLast()));
        });
    }

    static double cpuSeconds(Cluster cluster) {
        return cluster.brokers.stream().mapToDouble(Node::cpuSeconds).sum();
    }

    /** Starts tests/src/bin/load, which lies beside the program. */
    static Process load(String arguments) throws Exception {
        var command = new ArrayList<>(List.of(arguments.split(" ")));
        command.addFirst(Path.of(System.getenv("PROGRAM")).resolveSibling("load").toString());
        return new ProcessBuilder(command).redirectError(ProcessBuilder.Redirect.INHERIT).start();
    }

    static double[] figuresOf(Process load) throws Exception {
        Main.check(load.waitFor() == 0, "the load has failed");
        return java.util.Arrays.stream(load.inputReader().readLine().split(" ")).mapToDouble(Double::parseDouble).toArray();
    }

    /** Workers of a share group, and the limits of their fetches. */
    record Workers(int count, int fetchRecords, int fetchMiB) {
        @Override
        public String toString() {
            return "%d workers, fetches of at most %d records and %d MiB".formatted(count, fetchRecords, fetchMiB);
        }
    }

    /** Workers of a single broker take records of 1 KiB from one partition, and accept them with their next fetch. */
    static void queue(Path work) throws Exception {
        inTurns(work, 1, (cluster, name, seconds) -> {
            cluster.create(name, 1);
            String target = cluster.brokers.getFirst().address() + " " + name + " 1 ";
            long records = 1_000_000;
            for (double stored = 0; stored < records; ) stored += figuresOf(load("produce " + target + "4 16 5 1"))[0];
            Main.run("sync", "-f", work.toString());
            var figures = new HashMap<String, Double>();
            // 50 MiB is the default of Java's fetch.max.bytes.
            for (var workers : List.of(new Workers(100, 16, 50), new Workers(100, 16, 1), new Workers(4, 1000, 1))) {
                double done = 0, took = 0, cpu = 0;
                // A group that has taken all records before the time is over is followed by a new one.
                while (took < seconds - 0.5) {
                    String group = name + "-" + System.nanoTime();
                    Queues.configure(cluster, group);
                    Process load = load("work %s%d %s %d %d %d %d".formatted(target, workers.count, group, workers.fetchRecords,
                            workers.fetchMiB << 20, records, (int) Math.ceil(seconds - took)));
                    Main.check("joined".equals(load.inputReader().readLine()), "the workers have not joined");
                    cpu -= cpuSeconds(cluster);
                    double[] found = figuresOf(load);
                    cpu += cpuSeconds(cluster);
                    done += found[0];
                    took += found[1];
                }
                figures.put(workers + ": records/s", done / took);
                figures.put(workers + ": CPU s/GB", cpu / (done * 1024 / 1e9));
            }
            return figures;
        });
    }

    /** One client sends records of 1 KiB with acks=all, one after the other. Rounds with and without idle replicated partitions take turns. */
    static void idle(Cluster cluster) throws Exception {
        cluster.start().create("busy", 1);
        int partitions = Integer.parseInt(Main.env("IDLE", "10000"));
        String load = "produce " + cluster.brokers.getFirst().address() + " busy 1 1 1 1 ";
        figuresOf(load(load + 2));
        var figures = new java.util.TreeMap<String, List<Double>>();
        java.util.function.BiConsumer<String, Double> note = (name, value) -> figures.computeIfAbsent(name, _ -> new ArrayList<>()).add(value);
        for (int round = 0, rounds = Integer.parseInt(Main.env("ROUNDS", "3")); round < rounds; round++) {
            var topics = new ArrayList<String>();
            for (String beside : List.of("alone", "beside idle partitions")) {
                // A controller takes at most 10,000 records for one request.
                for (int made = 0; !beside.equals("alone") && made < partitions; made += 2_500) {
                    topics.add("idle-" + round + "-" + made);
                    cluster.create(topics.getLast(), Math.min(2_500, partitions - made));
                }
                awaitQuiet(cluster);
                double cpu = cpuSeconds(cluster);
                Thread.sleep(10_000);
                note.accept("per cent of a core for a broker without clients, " + beside, (cpuSeconds(cluster) - cpu) * 10 / cluster.brokers.size());
                cpu = cpuSeconds(cluster);
                double rate = figuresOf(load(load + 5))[0];
                note.accept("records/s, " + beside, rate);
                note.accept("CPU us of all brokers for a record, " + beside, (cpuSeconds(cluster) - cpu) * 1e6 / (rate * 5));
            }
            if (round + 1 < rounds) cluster.admin.deleteTopics(topics).all().get();
        }
        print(figures);
    }

    /** Waits until the brokers have made or deleted their replicas: until their CPU time no longer falls from one period to the next. */
    static void awaitQuiet(Cluster cluster) throws Exception {
        Main.until("the brokers have their replicas", () -> {
            int count = cluster.partitions().size();
            var ids = cluster.brokers.stream().map(node -> node.id).toList();
            var dirs = cluster.admin.describeLogDirs(ids).allDescriptions().get().values().stream().flatMap(all -> all.values().stream());
            return dirs.allMatch(dir -> dir.replicaInfos().size() == count);
        });
        Main.run("sync", "-f", cluster.work.toString());
        for (double used = Double.MAX_VALUE, before; ; ) {
            double cpu = cpuSeconds(cluster);
            Thread.sleep(5_000);
            before = used;
            used = cpuSeconds(cluster) - cpu;
            if (used >= 0.8 * before) return;
        }
    }

    /** Each broker leads four partitions with three replicas. Each partition gets batches of 16 records of 1 KiB with acks=all, five at a time. */
    static void replication(Path work) throws Exception {
        inTurns(work, 3, (cluster, name, seconds) -> {
            for (Node broker : cluster.brokers) {
                var replicas = cluster.replicasFrom(broker.id - 1);
                cluster.admin.createTopics(List.of(new NewTopic(name + "-" + broker.id, Map.of(0, replicas, 1, replicas, 2, replicas, 3, replicas)))).all().get();
            }
            Thread.sleep(2_000);
            double cpu = cpuSeconds(cluster), rate = 0, p99 = 0;
            var loads = new ArrayList<Process>();
            for (Node broker : cluster.brokers) loads.add(load("produce " + broker.address() + " " + name + "-" + broker.id + " 4 4 16 5 " + seconds));
            for (Process load : loads) {
                double[] figures = figuresOf(load);
                rate += figures[0];
                p99 = Math.max(p99, figures[2]);
            }
            return Map.of("records/s", rate, "p99 in ms", p99, "CPU s/GB of all brokers", (cpuSeconds(cluster) - cpu) / (rate * seconds * 1024 / 1e9));
        });
    }
}
