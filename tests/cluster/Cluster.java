import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.TopicPartitionInfo;
import org.apache.kafka.common.Uuid;

/** Brokers with their controllers. A single broker is its own controller. Scenarios change the settings before they call {@link #start}. */
class Cluster implements AutoCloseable {
    final Path work;
    final List<Node> controllers = new ArrayList<>();
    final List<Node> brokers = new ArrayList<>();
    /** The settings of all nodes, unless a node has its own. */
    final Map<String, Object> settings = new HashMap<>(Map.of(
        "controller.listener.names", "CONTROLLER",
        "group.initial.rebalance.delay.ms", 0,
        // On a busy machine a controller takes more than Kafka's minute to start.
        "initial.broker.registration.timeout.ms", 240_000,
        "log.cleaner.dedupe.buffer.size", 8 << 20,
        "offsets.topic.num.partitions", 3,
        "share.coordinator.state.topic.num.partitions", 3,
        "transaction.state.log.num.partitions", 3));
    private final Map<String, Object> ofClients = new HashMap<>();
    private String protocol = "PLAINTEXT";
    Admin admin;

    Cluster(Path work) throws IOException {
        this(work, Main.env("KINDS", "loglane loglane loglane").split(" "));
    }

    Cluster(Path work, String... kinds) throws IOException {
        this.work = work;
        for (String kind : kinds) brokers.add(new Node(work, brokers.size() + 1, kind));
        if (kinds.length > 1) controllers.add(new Node(work, 100, "java"));
        for (String of : List.of("default", "offsets.topic", "transaction.state.log", "share.coordinator.state.topic")) {
            settings.put(of + ".replication.factor", kinds.length);
        }
        for (String name : List.of("min.insync.replicas", "transaction.state.log.min.isr", "share.coordinator.state.topic.min.isr")) {
            settings.put(name, Math.min(2, kinds.length));
        }
    }

    /** Has brokers and clients use TLS and passwords. The user "admin" may do everything, and "guest" nothing. */
    void secure() {
        protocol = "SASL_SSL";
        Path certificates = Path.of("broker/tests/certificates").toAbsolutePath();
        ofClients.putAll(Map.of("ssl.truststore.type", "PKCS12", "ssl.truststore.location", certificates + "/ca.p12", "ssl.truststore.password", "store-secret"));
        settings.put("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
        settings.put("super.users", "User:admin;User:ANONYMOUS");
        for (Node broker : brokers) {
            broker.settings.putAll(ofClients);
            broker.settings.putAll(Map.of(
                "ssl.keystore.type", "PKCS12",
                "ssl.keystore.location", certificates + "/server.p12",
                "ssl.keystore.password", "store-secret",
                "inter.broker.listener.name", protocol,
                "listener.security.protocol.map", "CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL",
                "sasl.enabled.mechanisms", "PLAIN",
                "sasl.mechanism.inter.broker.protocol", "PLAIN",
                "listener.name.sasl_ssl.plain.sasl.jaas.config", login("admin").replace(";", " user_admin=\"secret\" user_guest=\"secret\";")));
        }
        ofClients.putAll(Map.of("security.protocol", protocol, "sasl.mechanism", "PLAIN", "sasl.jaas.config", login("admin")));
    }

    static String login(String user) {
        return "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"" + user + "\" password=\"secret\";";
    }

    Cluster start() throws Exception {
        String own = "127.0.0.1:" + Node.freePort();
        settings.put("controller.quorum.bootstrap.servers", controllers.isEmpty() ? own : addresses(controllers));
        String voters = String.join(",", controllers.stream().map(node -> node.id + "@" + node.address() + ":" + Uuid.randomUuid()).toList());
        for (Node node : controllers) {
            String quorum = controllers.size() == 1 ? "--standalone" : "--initial-controllers=" + voters;
            start(node, "controller", "CONTROLLER://" + node.address(), quorum);
        }
        for (Node node : brokers) {
            String listener = protocol + "://" + node.address();
            if (controllers.isEmpty()) start(node, "broker,controller", listener + ",CONTROLLER://" + own, "--standalone");
            else start(node, "broker", listener, "--no-initial-controllers");
        }
        admin = Admin.create(client("request.timeout.ms", 5_000));
        awaitBrokers(brokers.size());
        return this;
    }

    /** Starts each broker as a voter too. A static quorum has its voters in the settings, and a dynamic one in its log. */
    Cluster startCombined(boolean isStatic) throws Exception {
        controllers.clear();
        var ports = brokers.stream().map(_ -> Node.freePort()).toList();
        var voters = brokers.stream().map(node -> node.id + "@127.0.0.1:" + ports.get(node.id - 1)).toList();
        if (isStatic) settings.put("controller.quorum.voters", String.join(",", voters));
        else settings.put("controller.quorum.bootstrap.servers", String.join(",", voters).replaceAll("\\d+@", ""));
        String initial = "--initial-controllers=" + String.join(",", voters.stream().map(voter -> voter + ":" + Uuid.randomUuid()).toList());
        for (Node node : brokers) {
            String listeners = protocol + "://" + node.address() + ",CONTROLLER://127.0.0.1:" + ports.get(node.id - 1);
            start(node, "broker,controller", listeners, isStatic ? "--ignore-formatted" : initial);
        }
        admin = Admin.create(client("request.timeout.ms", 5_000));
        awaitBrokers(brokers.size());
        return this;
    }

    private void start(Node node, String roles, String listeners, String quorum) throws IOException {
        settings.forEach(node.settings::putIfAbsent);
        node.settings.put("process.roles", roles);
        node.settings.putIfAbsent("listeners", listeners);
        node.format(quorum);
        node.start();
    }

    static String addresses(List<Node> nodes) {
        return String.join(",", nodes.stream().map(Node::address).toList());
    }

    /** The settings of a client with texts for keys and values. The arguments are further names and values. */
    Map<String, Object> client(Object... more) {
        var all = new HashMap<>(ofClients);
        all.put("bootstrap.servers", addresses(brokers));
        for (String part : List.of("key", "value")) {
            all.put(part + ".serializer", "org.apache.kafka.common.serialization.StringSerializer");
            all.put(part + ".deserializer", "org.apache.kafka.common.serialization.StringDeserializer");
        }
        for (int at = 0; at < more.length; at += 2) all.put((String) more[at], more[at + 1]);
        return all;
    }

    /** Makes a topic on all brokers. The first broker leads its first partition, the second one the next, and so on. */
    void create(String topic, int partitions) throws Exception {
        var replicas = new HashMap<Integer, List<Integer>>();
        for (int number = 0; number < partitions; number++) replicas.put(number, replicasFrom(number));
        admin.createTopics(List.of(new NewTopic(topic, replicas))).all().get();
        Main.until(topic + " is there", () -> partitions(topic).size() == partitions);
    }

    List<Integer> replicasFrom(int first) {
        return brokers.stream().map(node -> (node.id - 1 + first) % brokers.size() + 1).toList();
    }

    List<TopicPartitionInfo> partitions(String topic) throws Exception {
        return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions();
    }

    List<TopicPartitionInfo> partitions() throws Exception {
        var names = admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get();
        return admin.describeTopics(names).allTopicNames().get().values().stream().flatMap(topic -> topic.partitions().stream()).toList();
    }

    void awaitBrokers(int count) throws Exception {
        Main.until(count + " brokers are at work", () -> {
            nodes().forEach(node -> Main.check(node.process.isAlive(), "node " + node.id + " has ended by itself"));
            return admin.describeCluster().nodes().get().size() == count;
        });
    }

    /** Waits until all brokers are at work and all replicas are in sync. */
    void awaitHealth() throws Exception {
        awaitBrokers(brokers.size());
        Main.until("all replicas are in sync", () -> partitions().stream().allMatch(one -> one.isr().size() == one.replicas().size()));
    }

    /** Ends a broker by a signal, and starts one of a kind in its place. */
    void restart(Node broker, String signal, String kind) throws Exception {
        broker.end(signal);
        if (brokers.size() > 1) awaitBrokers(brokers.size() - 1);
        broker.kind = kind;
        broker.start();
        awaitHealth();
        Main.say("broker " + broker.id + " is back as " + kind + " after " + signal);
    }

    void electPreferred() throws Exception {
        admin.electLeaders(ElectionType.PREFERRED, null).partitions().get();
    }

    /** Waits until all replicas of a topic have the same bytes. Each may have rolled its segments at other offsets. */
    void compareReplicas(String topic) throws Exception {
        for (var partition : partitions(topic)) {
            String name = topic + "-" + partition.partition();
            Main.until("all replicas of " + name + " have the same bytes", () -> {
                var logs = new ArrayList<ByteBuffer>();
                for (Node broker : brokers) {
                    var log = new ByteArrayOutputStream();
                    var segments = broker.segments(name);
                    for (Path segment : segments) Channels.newChannel(log).write(Node.batches(segment));
                    if (!segments.isEmpty()) logs.add(ByteBuffer.wrap(log.toByteArray()));
                }
                return logs.size() == partition.replicas().size() && logs.stream().distinct().count() == 1;
            });
        }
    }

    void serveUntilInterrupted() throws Exception {
        for (Node broker : brokers) broker.port = Integer.parseInt(Main.env("PORT", "9092")) + broker.id - 1;
        start();
        for (Node broker : brokers) {
            Main.say("broker " + broker.id + " listens on " + broker.address() + ": process " + broker.process.pid() + ", " + broker.config());
        }
        Main.say("Ctrl-C ends the cluster. The next one begins without records.");
        controllers.getFirst().process.waitFor();
    }

    private Stream<Node> nodes() {
        return Stream.concat(brokers.stream(), controllers.stream()).filter(node -> node.process != null);
    }

    @Override
    public void close() throws Exception {
        admin.close(Duration.ZERO);
        for (Node node : nodes().toList()) node.end("KILL");
    }
}
