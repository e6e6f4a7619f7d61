// The commands of Driver.java that write and read all partitions of a topic.

import java.time.Duration;
import java.util.*;
import java.util.stream.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

class Topics {
    /** Sends records with random keys, headers, tombstones and old timestamps. With transactions, the second of four is aborted. */
    static String scatter(String boot, String topic, int count, long seed, String codec, boolean inTransactions) throws Exception {
        var config = new HashMap<String, Object>(Map.of("bootstrap.servers", boot, "compression.type", codec));
        if (inTransactions) config.put("transactional.id", "scatter-" + topic);
        var random = new Random(seed);
        try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            if (inTransactions) producer.initTransactions();
            for (int part = 0; part < 4; part++) {
                if (inTransactions) producer.beginTransaction();
                for (int i = 0; i < count / 4; i++) {
                    byte[] value = random.nextInt(20) == 0 ? null : bytes(random, 100);
                    var record = new ProducerRecord<>(topic, null, 1_700_000_000_000L + random.nextInt(1_000_000), bytes(random, 24), value);
                    for (int header = random.nextInt(3); header > 0; header--) record.headers().add("h", header == 2 ? null : bytes(random, 8));
                    producer.send(record);
                }
                producer.flush();
                if (inTransactions && part == 1) producer.abortTransaction();
                else if (inTransactions) producer.commitTransaction();
            }
        }
        // A producer's last commit returns before its markers are written.
        while (inTransactions && hasOpenTransaction(boot, topic)) Thread.sleep(20);
        return "{}";
    }

    static byte[] bytes(Random random, int most) {
        var bytes = new byte[random.nextInt(most + 1)];
        random.nextBytes(bytes);
        return bytes;
    }

    /** Returns the committed records of each partition: [key, value, timestamp, [[name, value], ..]]. */
    static String consume(String boot, String topic, String group) {
        return read(boot, topic, group).stream().map(records -> records.stream().map(Topics::shown).toList()).toList().toString();
    }

    /** Returns the offsets of the records that a store has after it is restored, by partition. */
    static String table(String boot, String topic) {
        var offsets = new ArrayList<Long>();
        for (var records : read(boot, topic, null)) {
            var store = new HashMap<java.nio.ByteBuffer, Long>();
            for (var record : records) store.compute(java.nio.ByteBuffer.wrap(record.key()), (key, old) -> record.value() == null ? null : record.offset());
            store.values().stream().sorted().forEach(offsets::add);
        }
        return offsets.toString();
    }

    static boolean hasOpenTransaction(String boot, String topic) throws Exception {
        try (var admin = Admin.create(Map.<String, Object>of("bootstrap.servers", boot))) {
            var id = "scatter-" + topic;
            return admin.describeTransactions(List.of(id)).description(id).get().state() == TransactionState.PREPARE_COMMIT;
        }
    }

    static List<ArrayList<ConsumerRecord<byte[], byte[]>>> read(String boot, String topic, String group) {
        var config = new HashMap<String, Object>(Map.of("bootstrap.servers", boot, "isolation.level", "read_committed", "max.poll.records", 100_000));
        // A consumer waits for its last fetch when it is closed.
        config.put("fetch.max.wait.ms", 10);
        if (group != null) config.putAll(Map.of("group.id", group, "enable.auto.commit", false, "auto.offset.reset", "earliest"));
        try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            var partitions = IntStream.range(0, consumer.partitionsFor(topic).size()).mapToObj(n -> new TopicPartition(topic, n)).toList();
            var got = partitions.stream().map(partition -> new ArrayList<ConsumerRecord<byte[], byte[]>>()).toList();
            consumer.assign(partitions);
            if (group == null) consumer.seekToBeginning(partitions);
            var ends = consumer.endOffsets(partitions);
            long until = System.currentTimeMillis() + Driver.PATIENCE_MS;
            while (partitions.stream().anyMatch(partition -> consumer.position(partition) < ends.get(partition))) {
                if (System.currentTimeMillis() > until) throw new IllegalStateException("the consumer doesn't reach " + ends);
                for (var record : consumer.poll(Duration.ofMillis(100))) got.get(record.partition()).add(record);
            }
            return got;
        }
    }

    static String shown(ConsumerRecord<byte[], byte[]> record) {
        var headers = Arrays.stream(record.headers().toArray()).map(header -> "[" + Driver.q(header.key()) + "," + Driver.base64(header.value()) + "]");
        return "[" + Driver.base64(record.key()) + "," + Driver.base64(record.value()) + "," + record.timestamp() + "," + headers.toList() + "]";
    }
}
