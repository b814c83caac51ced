import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Pattern;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;

/** A real Prometheus scrapes three brokers, with the rules of packages/monitoring. One broker is killed, and the disk of another one fills. */
class Alerts {
    static void fireAndEnd(Cluster cluster) throws Exception {
        for (Node broker : cluster.brokers) broker.arguments = List.of("--monitor", "127.0.0.1:" + Node.freePort());
        var disks = new Disks(cluster);
        var targets = cluster.brokers.stream().map(broker -> "'" + broker.arguments.getLast() + "'").toList();
        Path settings = Files.writeString(cluster.work.resolve("prometheus.yml"), """
            global: {scrape_interval: 5s, evaluation_interval: 5s}
            rule_files: ['%s']
            scrape_configs: [{job_name: loglane, static_configs: [{targets: %s}]}]
            """.formatted(Path.of("packages/monitoring/alerts.yml").toAbsolutePath(), targets));
        String address = "127.0.0.1:" + Node.freePort();
        Node leader = cluster.brokers.get(0), full = cluster.brokers.get(1), killed = cluster.brokers.get(2);
        leader.launch("prometheus.log", "prometheus", "--config.file=" + settings, "--web.listen-address=" + address,
            "--storage.tsdb.path=" + cluster.work.resolve("prometheus"));
        Main.until("all brokers are scraped and ready", () -> query(address, "sum(loglane_ready)").contains("\"3\""));
        Main.check(firing(address).isEmpty(), "a healthy cluster has alerts");
        Main.say("the page of broker 1 is at " + leader.arguments.getLast());

        killed.end("KILL");
        disks.fill(full);
        var expected = Set.of("LoglaneBrokerDown", "LoglaneDiskFull", "LoglaneUnderMinIsr", "LoglaneUnderReplicated");
        try (var producer = new KafkaProducer<String, String>(cluster.client("acks", "1", "enable.idempotence", false))) {
            Main.until(expected + " fire", () -> {
                producer.send(new ProducerRecord<>("numbers", 0, null, "x".repeat(10_000)));
                return firing(address).containsAll(expected);
            });
        }
        Main.say("these alerts fire: " + firing(address));
        Main.check(!isReady(full), "the broker with the full disk is ready");

        disks.free(full);
        killed.start();
        Main.until("all brokers are ready", () -> cluster.brokers.stream().allMatch(Alerts::isReady));
        Main.until("all alerts have ended", () -> firing(address).isEmpty());
    }

    private static boolean isReady(Node broker) {
        try (var answer = URI.create("http://" + broker.arguments.getLast() + "/readyz").toURL().openStream()) {
            return answer.read() >= 0;
        } catch (java.io.IOException _) {
            return false;
        }
    }

    private static Set<String> firing(String address) throws Exception {
        var names = Pattern.compile("\"alertname\":\"(\\w+)\"").matcher(query(address, "ALERTS%7Balertstate=%22firing%22%7D"));
        return new TreeSet<>(names.results().map(name -> name.group(1)).toList());
    }

    private static String query(String address, String expression) throws Exception {
        try (var answer = URI.create("http://" + address + "/api/v1/query?query=" + expression).toURL().openStream()) {
            return new String(answer.readAllBytes());
        }
    }
}
