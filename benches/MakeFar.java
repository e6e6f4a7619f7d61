// Creates the topics, groups and rights that far.py needs: broker.sh java MakeFar.java ADDRESS PARTITIONS...
//
// Each PARTITIONS makes a topic wide-PARTITIONS. Topics that exist are left as they are. No value contains a newline.

import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.IntFunction;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class MakeFar {
    // 2025-01-01T00:00:00Z
    static final long START = 1_735_689_600_000L;
    static final int GROUPS = 1000, SMALL_TOPICS = 200;
    /** A controller creates fewer than 10,000 partitions in one request. */
    static final int PARTITIONS_AT_ONCE = 2500;
    static final SplittableRandom random = new SplittableRandom(1);
    static Admin admin;
    static KafkaProducer<byte[], byte[]> producer;
    static Set<String> existing;

    public static void main(String[] arguments) throws Exception {
        admin = Admin.create(Map.of("bootstrap.servers", arguments[0], "default.api.timeout.ms", "600000", "request.timeout.ms", "600000"));
        Map<String, Object> config = Map.of("bootstrap.servers", arguments[0], "linger.ms", "200", "buffer.memory", "268435456",
            "enable.idempotence", "false", "max.in.flight.requests.per.connection", "1", "delivery.timeout.ms", "600000");
        producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
        existing = admin.listTopics().names().get();

        // Of 2 million records, every thousandth has a key of its own. The last one is so late that the segment before it is closed.
        var compacted = Map.of("cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0", "segment.ms", "3600000");
        topic("sparse", 1, compacted, 2_000_001, n -> new ProducerRecord<>("sparse", 0, n < 2_000_000 ? START : START + 7_200_000,
            (n % 1000 == 0 ? "k" + n : "k").getBytes(StandardCharsets.UTF_8), value(6)));
        plain("orders", 24, 200_000, 1000, 72);
        plain("large", 1, 2000, 100_000, 1000);
        plain("gigabyte", 1, 1 << 20, 1024, 1);
        for (int n = 0; n < SMALL_TOPICS; n++) plain("small-" + n, 1, 10, 100, 1000);
        for (String word : Arrays.copyOfRange(arguments, 1, arguments.length)) {
            // Each partition gets one record in each of 12 minutes.
            int partitions = Integer.parseInt(word);
            plain("wide-" + partitions, partitions, 12 * partitions, 1000, 60_000 / partitions);
        }
        commitOffsets();
        var topics = new ResourcePattern(ResourceType.TOPIC, "*", PatternType.LITERAL);
        var read = new AccessControlEntry("User:reader", "*", AclOperation.READ, AclPermissionType.ALLOW);
        admin.createAcls(List.of(new AclBinding(topics, read))).all().get();
        producer.close();
        admin.close();
    }

    /** Makes a topic whose partitions get records in turns, one every `stepMs`. */
    static void plain(String name, int partitions, int count, int valueBytes, long stepMs) throws Exception {
        topic(name, partitions, Map.of(), count, n -> new ProducerRecord<>(name, n % partitions, START + n * stepMs, null, value(valueBytes)));
    }

    static void topic(String name, int partitions, Map<String, String> configs, int count, IntFunction<ProducerRecord<byte[], byte[]>> record)
            throws Exception {
        if (existing.contains(name)) return;
        int made = Math.min(partitions, PARTITIONS_AT_ONCE);
        admin.createTopics(List.of(new NewTopic(name, made, (short) 1).configs(configs))).all().get();
        while (made < partitions) {
            made = Math.min(partitions, made + PARTITIONS_AT_ONCE);
            admin.createPartitions(Map.of(name, NewPartitions.increaseTo(made))).all().get();
        }
        awaitLeaders(name, partitions);
        var failure = new AtomicReference<Exception>();
        for (int n = 0; n < count; n++) producer.send(record.apply(n), (metadata, e) -> failure.compareAndSet(null, e));
        producer.flush();
        if (failure.get() != null) throw failure.get();
    }

    /** A producer warns of each partition that the broker doesn't lead yet. */
    static void awaitLeaders(String name, int partitions) throws Exception {
        // The controller confirms a topic before the broker knows it, and listOffsets fails for an unknown one.
        while (!admin.listTopics().names().get().contains(name)) Thread.sleep(10);
        var ends = new HashMap<TopicPartition, OffsetSpec>();
        for (int partition = 0; partition < partitions; partition++) ends.put(new TopicPartition(name, partition), OffsetSpec.latest());
        admin.listOffsets(ends).all().get();
    }

    static byte[] value(int length) {
        var value = new byte[length];
        random.nextBytes(value);
        for (int i = 0; i < length; i++) value[i] = (byte) ('a' + (value[i] & 15));
        return value;
    }

    /** Each group has an offset in each partition of `orders`. */
    static void commitOffsets() throws Exception {
        var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
        for (int partition = 0; partition < 24; partition++) offsets.put(new TopicPartition("orders", partition), new OffsetAndMetadata(100));
        var commits = IntStream.range(0, GROUPS).mapToObj(n -> admin.alterConsumerGroupOffsets("group-" + n, offsets).all()).toList();
        for (var commit : commits) commit.get();
    }
}
