import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Producers with each kind of acknowledgement, and transactions. */
class ProducersTest {
    @ParameterizedTest
    @ValueSource(strings = {"0", "1", "all"})
    void whatIsSentIsReadWhateverTheAcknowledgement(String acks) throws Exception {
        String topic = Clients.topic("acks-" + acks, 2);
        // With acks=0 nobody says that a leader is not there yet.
        try (KafkaProducer<String, String> first = Clients.producer(Map.of("acks", "all"))) {
            first.send(new ProducerRecord<>(topic, 0, null, "0")).get();
            first.send(new ProducerRecord<>(topic, 1, null, "1")).get();
        }
        List<ConsumerRecord<String, String>> got = new ArrayList<>();
        try (KafkaProducer<String, String> producer = Clients.producer(Map.of("acks", acks, "enable.idempotence", false));
                KafkaConsumer<String, String> consumer = Clients.consumer(topic, Map.of())) {
            Clients.send(producer, topic, 2, 1000);
            consumer.subscribe(List.of(topic));
            Clients.pollUntil(List.of(consumer), got, () -> got.size() >= 1000);
        }
        assertEquals(Clients.numbers(0, 1000), Clients.values(got));
    }

    /** Reads numbers, writes each plus 1,000 and where it was in one transaction; every other one is aborted first. */
    @Test
    void aTransactionMovesRecordsAndOffsetsTogetherOrNotAtAll() throws Exception {
        String from = Clients.topic("from", 1);
        String to = Clients.topic("to", 2);
        try (KafkaProducer<String, String> producer = Clients.producer(Map.of())) {
            Clients.send(producer, from, 0, 100);
        }
        TopicPartition source = new TopicPartition(from, 0);
        try (KafkaProducer<String, String> producer = Clients.producer(Map.of("transactional.id", to));
                KafkaConsumer<String, String> consumer =
                    Clients.consumer(from, Map.of("isolation.level", "read_committed", "max.poll.records", 10))) {
            producer.initTransactions();
            consumer.subscribe(List.of(from));
            boolean abort = true;
            for (long done = 0; done < 100;) {
                List<ConsumerRecord<String, String>> got = new ArrayList<>();
                Clients.pollUntil(List.of(consumer), got, () -> !got.isEmpty());
                assertEquals(done, got.getFirst().offset(), "the group is where the last committed transaction left it");
                producer.beginTransaction();
                for (ConsumerRecord<String, String> record : got) {
                    producer.send(new ProducerRecord<>(to, record.key(),
                        Integer.toString(Integer.parseInt(record.value()) + 1000)));
                }
                Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
                offsets.put(source, new OffsetAndMetadata(got.getLast().offset() + 1));
                producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
                if (abort) {
                    producer.abortTransaction();
                } else {
                    producer.commitTransaction();
                    done = got.getLast().offset() + 1;
                }
                abort = !abort;
                OffsetAndMetadata committed = consumer.committed(Set.of(source)).get(source);
                assertEquals(done, committed == null ? 0 : committed.offset());
                consumer.seek(source, done);
            }
        }
        assertEquals(Clients.numbers(1000, 1100), Clients.committed(to, 100));
    }
}
