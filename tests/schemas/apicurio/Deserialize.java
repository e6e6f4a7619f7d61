// Reads segments with the deserializers of Kafka, Avro and Apicurio: java -cp 'JARS/*' Deserialize.java URL DATA_DIRECTORY TOPIC..
// A topic's name chooses the deserializer. Each line has the topic and the value of its last record, as Java prints it.

import com.google.protobuf.Message;
import com.google.protobuf.TextFormat;
import io.apicurio.registry.serde.avro.AvroKafkaDeserializer;
import io.apicurio.registry.serde.protobuf.ProtobufKafkaDeserializer;
import java.nio.file.Path;
import java.util.*;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.kafka.common.record.FileRecords;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.Utils;

public class Deserialize {
    public static void main(String[] args) throws Exception {
        for (String topic : Arrays.asList(args).subList(2, args.length)) {
            Deserializer<?> deserializer = deserializer(topic);
            deserializer.configure(options(topic, args[0]), false);
            // Apicurio can't read its own record of a DynamicMessage with headers, so earlier records are skipped.
            Object last = null;
            var batches = FileRecords.open(Path.of(args[1], topic + "-0", "00000000000000000000.log").toFile(), false).batches();
            for (var record : Utils.toList(batches.iterator()).stream().reduce((one, next) -> next).orElseThrow()) {
                byte[] value = Utils.toArray(record.value());
                var headers = new RecordHeaders(record.headers());
                last = topic.contains("header") ? deserializer.deserialize(topic, headers, value) : deserializer.deserialize(topic, value);
            }
            if (last instanceof Message message) last = message.getDescriptorForType().getFullName() + " " + TextFormat.shortDebugString(message);
            System.out.println("topic " + topic + ": " + last);
        }
        System.exit(0);
    }

    static Deserializer<?> deserializer(String topic) {
        return switch (topic) {
            case "long" -> new LongDeserializer();
            case "int" -> new IntegerDeserializer();
            case "double" -> new DoubleDeserializer();
            case "uuid" -> new UUIDDeserializer();
            default -> topic.startsWith("avro") ? new AvroKafkaDeserializer<>() : new ProtobufKafkaDeserializer<>();
        };
    }

    static Map<String, String> options(String topic, String url) {
        var options = new HashMap<>(Map.of("apicurio.registry.url", url));
        options.put("apicurio.registry.headers.enabled", String.valueOf(topic.contains("header")));
        if (topic.contains("content")) options.put("apicurio.registry.use-id", "contentId");
        if (topic.contains("short")) options.put("apicurio.registry.id-handler", "io.apicurio.registry.serde.Legacy4ByteIdHandler");
        return options;
    }
}
