// The commands of Driver that need classes of Kafka's coordinators, of its transaction tool, or of Kafka Streams.

import java.io.*;
import java.nio.charset.StandardCharsets;
import java.util.*;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.MessageFormatter;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.record.internal.FileRecords;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.common.utils.internals.Exit;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;

class Coordinators {
    /** Runs one of Kafka's tools that would end the JVM. */
    static String withoutExit(Driver.Command tool) throws Exception {
        Exit.setExitProcedure((status, message) -> {
            if (status != 0) throw new IllegalStateException("exit status " + status + ": " + message);
        });
        try {
            return Driver.printed(tool);
        } finally {
            Exit.resetExitProcedure();
        }
    }

    /** Creates the groups at-0, at-1 and so on. Each stands at its number in three partitions, or at their end. */
    static String spreadGroups(String boot, String topic, int count) throws Exception {
        try (var admin = Driver.admin(boot)) {
            var wanted = new HashMap<TopicPartition, OffsetSpec>();
            for (int partition = 0; partition < 3; partition++) wanted.put(new TopicPartition(topic, partition), OffsetSpec.latest());
            var ends = admin.listOffsets(wanted).all().get();
            var commits = new ArrayList<java.util.concurrent.Future<Void>>();
            for (int number = 0; number < count; number++) {
                var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
                for (var end : ends.entrySet()) offsets.put(end.getKey(), new OffsetAndMetadata(Math.min(number, end.getValue().offset())));
                commits.add(admin.alterConsumerGroupOffsets("at-" + number, offsets).all());
            }
            for (var commit : commits) commit.get();
        }
        return "{}";
    }

    /** Leaves a transaction open, with a commit for partition 0 and with more records in it than `info` reads. */
    static String commitInTransaction(String boot, String group, String topic, long offset) {
        Map<String, Object> config = Map.of("bootstrap.servers", boot, "transactional.id", "open-" + group, "transaction.timeout.ms", 600_000);
        var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
        producer.initTransactions();
        producer.beginTransaction();
        for (int i = 0; i < 30; i++) producer.send(new ProducerRecord<>(topic, 0, null, new byte[100_000]));
        producer.sendOffsetsToTransaction(Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(offset)), new ConsumerGroupMetadata(group));
        producer.flush();
        // An orderly close would abort the transaction.
        producer.close(java.time.Duration.ZERO);
        return "{}";
    }

    /** Adds a rule for all users, and waits until the broker knows it. */
    static String addAcl(String boot, String permission, String operation, String type, String name) throws Exception {
        try (var admin = Driver.admin(boot)) {
            var entry = new AccessControlEntry("User:*", "*", AclOperation.valueOf(operation), AclPermissionType.valueOf(permission));
            var binding = new AclBinding(new ResourcePattern(ResourceType.valueOf(type), name, PatternType.LITERAL), entry);
            admin.createAcls(List.of(binding)).all().get();
            while (admin.describeAcls(binding.toFilter()).values().get().isEmpty()) Thread.sleep(20);
        }
        return "{}";
    }

    /** What a formatter of kafka-console-consumer prints for each record of a segment. Formatters skip types of records that they don't know. */
    static String format(String formatter, String file) throws Exception {
        var answer = new StringJoiner(",", "{", "}");
        try (var to = (MessageFormatter) Class.forName("org.apache.kafka.tools.consumer." + formatter).getConstructor().newInstance();
             var records = FileRecords.open(new File(file), false)) {
            for (var batch : records.batches()) {
                if (batch.isControlBatch()) continue;
                for (var r : batch) {
                    var text = new ByteArrayOutputStream();
                    byte[] key = Utils.toNullableArray(r.key()), value = Utils.toNullableArray(r.value());
                    to.writeTo(new ConsumerRecord<>("topic", 0, r.offset(), key, value), new PrintStream(text, true, StandardCharsets.UTF_8));
                    if (text.size() > 0) answer.add("\"" + r.offset() + "\":" + text.toString(StandardCharsets.UTF_8));
                }
            }
        }
        return answer.toString();
    }

    /** Starts a Kafka Streams application of two parts with a topic between them. The first part gives `seen` each record. */
    static KafkaStreams stream(Map<String, Object> member, String topic, Runnable seen) {
        var config = new Properties();
        config.putAll(member);
        config.put("application.id", config.remove("group.id"));
        config.putAll(Map.of("commit.interval.ms", "100", "state.dir", System.getProperty("java.io.tmpdir") + "/streams-" + UUID.randomUUID()));
        var builder = new StreamsBuilder();
        builder.stream(topic, Consumed.with(Serdes.ByteArray(), Serdes.ByteArray())).peek((key, value) -> seen.run())
            .repartition(Repartitioned.<byte[], byte[]>as("inner").withKeySerde(Serdes.ByteArray()).withValueSerde(Serdes.ByteArray()).withNumberOfPartitions(2))
            .foreach((key, value) -> { });
        var streams = new KafkaStreams(builder.build(), config);
        streams.start();
        return streams;
    }
}
