import java.util.*;
import org.apache.kafka.common.config.ConfigDef;

/** Prints the settings and metadata records of the Apache Kafka that is on the class path. `make kafka-names` runs it. */
public class Names {
    public static void main(String[] args) throws Exception {
        Set<?> dynamic = (Set<?>) field("org.apache.kafka.server.config.DynamicBrokerConfig", "ALL_DYNAMIC_CONFIGS");
        Set<?> perBroker = (Set<?>) field("org.apache.kafka.server.config.DynamicBrokerConfig", "PER_BROKER_CONFIGS");
        Map<String, ConfigDef.ConfigKey> ofBrokers = keys("org.apache.kafka.server.config.AbstractKafkaConfig", "CONFIG_DEF");
        Map<String, ConfigDef.ConfigKey> ofClusters = new TreeMap<>(org.apache.kafka.server.config.QuotaConfig.brokerQuotaConfigs().configKeys());
        ofBrokers.putAll(ofClusters);
        ofBrokers.forEach((name, key) -> print("broker", key,
            perBroker.contains(name) ? "per-broker" : dynamic.contains(name) || ofClusters.containsKey(name) ? "cluster-wide" : "read-only"));
        keys("org.apache.kafka.storage.internals.log.LogConfig", "CONFIG").values().forEach(key -> print("topic", key, "-"));
        keys("org.apache.kafka.coordinator.group.GroupConfig", "CONFIG_DEF").values().forEach(key -> print("group", key, "-"));
        for (var type : org.apache.kafka.common.metadata.MetadataRecordType.values()) {
            String name = type.newMetadataRecord().getClass().getSimpleName();
            System.out.println(String.join("\t", "record", name, "" + type.id(), "" + type.highestSupportedVersion()));
        }
    }

    static void print(String of, ConfigDef.ConfigKey key, String mode) {
        String value = key.hasDefault() ? ConfigDef.convertToString(key.defaultValue, key.type) : null;
        String valid = key.validator == null || key.validator.toString().contains("@") ? "" : key.validator.toString();
        System.out.println(String.join("\t", of, key.name, key.type.name().toLowerCase(), mode, value == null ? "null" : value, valid).stripTrailing());
    }

    static Map<String, ConfigDef.ConfigKey> keys(String type, String name) throws Exception {
        return new TreeMap<>(((ConfigDef) field(type, name)).configKeys());
    }

    static Object field(String type, String name) throws Exception {
        var field = Class.forName(type).getDeclaredField(name);
        field.setAccessible(true);
        return field.get(null);
    }
}
