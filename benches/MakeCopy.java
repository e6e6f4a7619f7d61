// Creates the topics that copying.py copies, with the defaults of Java's producer, and an empty topic `NAME-copy` for each.
//
//   MakeCopy.java BOOT RECORDS CODEC-PARTITIONS..

import java.nio.charset.StandardCharsets;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class MakeCopy {
    static final String[] STATES = {"created", "paid", "packed", "shipped", "delivered", "returned"};

    public static void main(String[] words) throws Exception {
        try (var admin = Admin.create(Map.of("bootstrap.servers", words[0]))) {
            var read = new AccessControlEntry("User:reader", "*", AclOperation.READ, AclPermissionType.ALLOW);
            admin.createAcls(List.of(new AclBinding(new ResourcePattern(ResourceType.TOPIC, "*", PatternType.LITERAL), read))).all().get();
            for (String name : Arrays.copyOfRange(words, 2, words.length)) {
                int partitions = Integer.parseInt(name.split("-")[1]);
                admin.createTopics(List.of(new NewTopic(name, partitions, (short) 1), new NewTopic(name + "-copy", partitions, (short) 1))).all().get();
                // A broker may take a later batch of a new partition before the first one, and the producer then never recovers.
                var ends = new HashMap<TopicPartition, OffsetSpec>();
                for (int n = 0; n < partitions; n++) ends.put(new TopicPartition(name + "-copy", n), OffsetSpec.latest());
                for (int n = 0; n < partitions; n++) ends.put(new TopicPartition(name, n), OffsetSpec.latest());
                Thread.sleep(500);
                admin.listOffsets(ends).all().get();
                fill(words[0], name, Integer.parseInt(words[1]));
            }
        }
    }

    static void fill(String boot, String topic, int count) {
        var random = new SplittableRandom(1);
        Map<String, Object> config = Map.of("bootstrap.servers", boot, "compression.type", topic.split("-")[0]);
        try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            for (int i = 0; i < count; i++) {
                String key = "order-" + random.nextInt(1_000_000);
                String value = "{\"order\":\"" + key + "\",\"status\":\"" + STATES[random.nextInt(STATES.length)] + "\",\"customer\":\"customer-"
                    + random.nextInt(50_000) + "\",\"trace\":\"" + Long.toHexString(random.nextLong()) + "\",\"items\":[{\"article\":"
                    + random.nextInt(9000) + ",\"count\":" + random.nextInt(9) + ",\"cents\":" + random.nextInt(99_999)
                    + "}],\"currency\":\"EUR\",\"channel\":\"web\",\"warehouse\":\"north-" + random.nextInt(20) + "\"}";
                producer.send(new ProducerRecord<>(topic, key.getBytes(StandardCharsets.UTF_8), value.getBytes(StandardCharsets.UTF_8)));
            }
        }
    }
}
