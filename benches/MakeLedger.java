// Creates the topics that defaults.py needs: broker.sh java MakeLedger.java ADDRESS
//
// Each topic has 100,000 records of 1,000 bytes, 60 ms apart. In the topics ledger-N, they are in transactions of 5,000 records, and
// every tenth of these is aborted. N is the number of partitions.

import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class MakeLedger {
    // 2025-01-01T00:00:00Z
    static final long START = 1_735_689_600_000L;
    static final int GROUPS = 20, GROUP_SIZE = 5000;

    public static void main(String[] arguments) throws Exception {
        try (var admin = Admin.create(Map.of("bootstrap.servers", arguments[0]))) {
            for (int partitions : List.of(24, 1000)) {
                for (String kind : List.of("plain", "ledger")) {
                    String topic = kind + "-" + partitions;
                    admin.createTopics(List.of(new NewTopic(topic, partitions, (short) 1))).all().get();
                    fill(arguments[0], topic, partitions, kind.equals("ledger"));
                }
            }
            var topics = new ResourcePattern(ResourceType.TOPIC, "*", PatternType.LITERAL);
            var read = new AccessControlEntry("User:reader", "*", AclOperation.READ, AclPermissionType.ALLOW);
            admin.createAcls(List.of(new AclBinding(topics, read))).all().get();
        }
    }

    static void fill(String address, String topic, int partitions, boolean isTransactional) {
        var config = new HashMap<String, Object>(Map.of("bootstrap.servers", address, "linger.ms", "200", "max.in.flight.requests.per.connection", "1"));
        if (isTransactional) config.put("transactional.id", topic);
        var value = "v".repeat(1000).getBytes();
        try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            if (isTransactional) producer.initTransactions();
            for (int group = 0; group < GROUPS; group++) {
                if (isTransactional) producer.beginTransaction();
                for (int n = group * GROUP_SIZE; n < (group + 1) * GROUP_SIZE; n++) {
                    producer.send(new ProducerRecord<>(topic, n % partitions, START + n * 60L, null, value));
                }
                // An abort would drop the records that are not sent yet.
                producer.flush();
                if (isTransactional && group % 10 == 4) producer.abortTransaction();
                else if (isTransactional) producer.commitTransaction();
            }
        }
    }
}
