import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Consumer groups by both protocols: the clients' own, and that of the brokers (KIP-848). */
class GroupsTest {
    private static final int PARTITIONS = 4;

    @ParameterizedTest
    @ValueSource(strings = {"classic", "consumer"})
    void membersShareThePartitionsAndWhoStaysGoesOnWhereTheGroupWas(String protocol) throws Exception {
        String topic = Clients.topic("groups-" + protocol, PARTITIONS);
        Map<String, Object> config = Map.of("group.protocol", protocol);
        List<ConsumerRecord<String, String>> got = new ArrayList<>();
        try (KafkaProducer<String, String> producer = Clients.producer(Map.of("acks", "all"));
                KafkaConsumer<String, String> stays = Clients.consumer(topic, config)) {
            try (KafkaConsumer<String, String> leaves = Clients.consumer(topic, config)) {
                List<KafkaConsumer<String, String>> both = List.of(stays, leaves);
                both.forEach(member -> member.subscribe(List.of(topic)));
                Clients.pollUntil(both, got,
                    () -> both.stream().allMatch(member -> member.assignment().size() == PARTITIONS / 2));
                Clients.send(producer, topic, 0, 400);
                Clients.pollUntil(both, got, () -> got.size() >= 400);
                assertEquals(Clients.numbers(0, 400), Clients.values(got), "each record once");
                both.forEach(KafkaConsumer::commitSync);
            }
            got.clear();
            // First the rebalance: what is read before it and not committed is read again.
            Clients.pollUntil(List.of(stays), got, () -> stays.assignment().size() == PARTITIONS);
            Clients.send(producer, topic, 400, 500);
            Clients.pollUntil(List.of(stays), got, () -> got.size() >= 100);
            assertEquals(Clients.numbers(400, 500), Clients.values(got), "only what came after the commit");
        }
    }
}
