import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ExecutionException;
import java.util.function.BooleanSupplier;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** What the tests of clients share. The brokers are those of the variable BOOTSTRAP. */
final class Clients {
    static final String BOOTSTRAP = System.getenv().getOrDefault("BOOTSTRAP", "127.0.0.1:9092");
    /** Longer than a busy machine takes; nothing waits for it to pass. */
    static final Duration PATIENCE = Duration.ofSeconds(120);
    private static final Duration POLL = Duration.ofMillis(100);

    private Clients() { }

    /** A topic that no other run has. */
    static String topic(String name, int partitions) throws ExecutionException, InterruptedException {
        String topic = name + "-" + UUID.randomUUID();
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", BOOTSTRAP))) {
            admin.createTopics(List.of(new NewTopic(topic, Optional.of(partitions), Optional.empty()))).all().get();
        }
        return topic;
    }

    static KafkaProducer<String, String> producer(Map<String, Object> more) {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", BOOTSTRAP));
        config.putAll(more);
        return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    }

    static KafkaConsumer<String, String> consumer(String group, Map<String, Object> more) {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", BOOTSTRAP, "group.id", group,
            "auto.offset.reset", "earliest", "enable.auto.commit", false));
        config.putAll(more);
        return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }

    /** Sends "from" to "to - 1" as values, spread over the partitions by their keys, and waits for the answers. */
    static void send(KafkaProducer<String, String> producer, String topic, int from, int to) {
        for (int number = from; number < to; number++) {
            producer.send(new ProducerRecord<>(topic, Integer.toString(number), Integer.toString(number)));
        }
        producer.flush();
    }

    static List<String> numbers(int from, int to) {
        List<String> numbers = new ArrayList<>();
        for (int number = from; number < to; number++) {
            numbers.add(Integer.toString(number));
        }
        return numbers;
    }

    /** Polls all consumers in turn until a condition holds, and fails if it never does. */
    static void pollUntil(List<KafkaConsumer<String, String>> consumers, List<ConsumerRecord<String, String>> got,
            BooleanSupplier condition) {
        long until = System.nanoTime() + PATIENCE.toNanos();
        while (!condition.getAsBoolean()) {
            if (System.nanoTime() > until) {
                throw new AssertionError("waited in vain; " + got.size() + " records, assigned "
                    + consumers.stream().map(KafkaConsumer::assignment).toList());
            }
            for (KafkaConsumer<String, String> consumer : consumers) {
                consumer.poll(POLL).forEach(got::add);
            }
        }
    }

    /**
     * What a topic gives to a reader of committed records until there are so many, sorted as numbers. Not up to its end: a
     * commit returns before the partitions have its marker.
     */
    static List<String> committed(String topic, int count) {
        List<ConsumerRecord<String, String>> got = new ArrayList<>();
        try (KafkaConsumer<String, String> consumer =
                consumer(topic + "-reader", Map.of("isolation.level", "read_committed"))) {
            consumer.subscribe(List.of(topic));
            pollUntil(List.of(consumer), got, () -> got.size() >= count);
        }
        return values(got);
    }

    static List<String> values(List<ConsumerRecord<String, String>> records) {
        return records.stream().map(ConsumerRecord::value)
            .sorted(Comparator.comparingInt(Integer::parseInt)).toList();
    }
}
