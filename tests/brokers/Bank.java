// The applications of the lived-in cluster: a producer of transfers, and Kafka Streams, which sums them up.

import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.BuiltInDslStoreSuppliers;

class Bank {
    static KafkaStreams streams;
    static CompletableFuture<Void> teller;
    static volatile boolean isClosing;

    static String open(String boot, String stateDirectory, int purgeMs, boolean hasTeller) {
        var config = new Properties();
        config.putAll(Map.of("bootstrap.servers", boot, "application.id", "bank", "state.dir", stateDirectory));
        config.putAll(Map.of("processing.guarantee", "exactly_once_v2", "commit.interval.ms", 200, "repartition.purge.interval.ms", purgeMs));
        config.putAll(Map.of("default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class));
        config.putAll(Map.of("replication.factor", 2, "topic.segment.ms", 1000, "topic.min.cleanable.dirty.ratio", "0.01"));
        config.put("dsl.store.suppliers.class", BuiltInDslStoreSuppliers.InMemoryDslStoreSuppliers.class);
        config.put("enable.metrics.push", false);
        streams = new KafkaStreams(topology(), config);
        streams.start();
        isClosing = !hasTeller;
        teller = CompletableFuture.runAsync(() -> transfer(boot), task -> new Thread(task).start());
        return "{}";
    }

    static String close() {
        isClosing = true;
        teller.join();
        if (!streams.state().isRunningOrRebalancing()) throw new IllegalStateException("Kafka Streams is in the state " + streams.state());
        streams.close(Duration.ofMillis(Driver.PATIENCE_MS));
        streams = null;
        return "{}";
    }

    /** A value of `transfers` is "ACCOUNT AMOUNT". */
    static Topology topology() {
        var builder = new StreamsBuilder();
        var amounts = builder.<String, String>stream("transfers")
            .map((key, entry) -> KeyValue.pair(entry.split(" ")[0], entry.split(" ")[1]))
            .groupByKey(Grouped.as("accounts"));
        Reducer<String> sum = (one, other) -> String.valueOf(Long.parseLong(one) + Long.parseLong(other));
        amounts.reduce(sum, Materialized.as("sums")).toStream().to("balances");
        amounts.windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofSeconds(5), Duration.ofHours(1))).reduce(sum, Materialized.as("windows"));
        return builder.build();
    }

    /** Each transaction takes an amount from one account and gives it to another. One in five is aborted. */
    static void transfer(String boot) {
        var random = new Random(1);
        Map<String, Object> config = Map.of("bootstrap.servers", boot, "transactional.id", "teller");
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            while (!isClosing) {
                producer.beginTransaction();
                int amount = 1 + random.nextInt(100);
                for (int sign : new int[]{-1, 1}) {
                    producer.send(new ProducerRecord<>("transfers", "t" + random.nextInt(), "a" + random.nextInt(20) + " " + sign * amount));
                }
                producer.flush();
                java.util.concurrent.locks.LockSupport.parkNanos(Duration.ofMillis(50).toNanos());
                if (random.nextInt(5) == 0) producer.abortTransaction();
                else producer.commitTransaction();
            }
        }
    }
}
