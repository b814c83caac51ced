import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Produced;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * The word count of Kafka Streams, exactly once: repartition and changelog topics, and transactions, are on the brokers. By the streams protocol
 * (KIP-1071) the brokers make these topics, and share out the tasks.
 */
class StreamsTest {
    private static final List<String> LINES = List.of("the log is the truth", "the table is a cache", "of the log");

    @ParameterizedTest
    @ValueSource(strings = {"classic", "streams"})
    void wordsAreCountedOnceAlsoAcrossARestart(String protocol, @TempDir Path state) throws Exception {
        String lines = Clients.topic("lines-" + protocol, 2);
        String counts = Clients.topic("counts-" + protocol, 1);
        Map<String, Long> expected = new HashMap<>();
        for (int run = 0; run < 2; run++) {
            try (KafkaStreams streams = wordCount(protocol, lines, counts, state);
                    KafkaProducer<String, String> producer = Clients.producer(Map.of())) {
                streams.start();
                for (String line : LINES) {
                    producer.send(new ProducerRecord<>(lines, line, line));
                    Arrays.stream(line.split(" ")).forEach(word -> expected.merge(word, 1L, Long::sum));
                }
                producer.flush();
                expect(counts, expected);
            }
        }
    }

    private static KafkaStreams wordCount(String protocol, String lines, String counts, Path state) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream(lines)
            .flatMapValues(line -> Arrays.asList(line.split(" ")))
            .groupBy((key, word) -> word)
            .count()
            .toStream()
            .mapValues(count -> Long.toString(count))
            .to(counts, Produced.with(Serdes.String(), Serdes.String()));
        Properties config = new Properties();
        config.putAll(Map.of("application.id", counts, "bootstrap.servers", Clients.BOOTSTRAP,
            "state.dir", state.toString(), "processing.guarantee", StreamsConfig.EXACTLY_ONCE_V2,
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class,
            "commit.interval.ms", 100));
        config.put("group.protocol", protocol);
        return new KafkaStreams(builder.build(), config);
    }

    /** The last count of each word, as a reader of committed records sees it. */
    private static void expect(String topic, Map<String, Long> expected) {
        Map<String, Long> last = new HashMap<>();
        List<ConsumerRecord<String, String>> got = new ArrayList<>();
        try (KafkaConsumer<String, String> consumer =
                Clients.consumer(topic + "-reader", Map.of("isolation.level", "read_committed"))) {
            consumer.subscribe(List.of(topic));
            Clients.pollUntil(List.of(consumer), got, () -> {
                got.forEach(record -> last.put(record.key(), Long.valueOf(record.value())));
                return last.equals(expected);
            });
        }
    }
}
