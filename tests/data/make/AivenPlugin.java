// Fills the topic `orders` and waits until its closed segments are uploaded. Called by aiven-plugin.sh with the
// broker's log directory.

import java.nio.file.*;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;

public class AivenPlugin extends MakeFixtures {
    static final String TOPIC = "orders";
    static final int SEGMENT_BYTES = 21_000;
    static Path data;
    static Random random;
    static long timestamp;
    static int id;

    public static void main(String[] a) throws Throwable {
        init();
        admin();
        data = Path.of(a[0]);
        random = rnd(TOPIC);
        timestamp = t0;
        // Markers have the time of the clock, years after the records. That must not roll a segment.
        topic(TOPIC, 2, "remote.storage.enable", "true", "internal.segment.bytes", "" + SEGMENT_BYTES,
            "segment.ms", "" + Long.MAX_VALUE, "index.interval.bytes", "64", "segment.index.bytes", "8192");
        try (Producer<byte[], byte[]> plain = producer(); Producer<byte[], byte[]> txn = producer("transactional.id", "orders-txn")) {
            // The first chunk compresses far better than the others, so the chunk index needs two bytes for a size.
            one(plain, TOPIC, 0, ++timestamp, "order-0", "{\"id\":0,\"note\":\"" + "x".repeat(2000) + "\"}");
            while (segments(0).size() < 2) batch(plain, TOPIC, 0, orders());
            // Tiny batches make indexes that are larger than a chunk.
            while (segments(0).size() < 3) one(plain, TOPIC, 0, ++timestamp, "order-" + ++id, "{\"id\":" + id + "}");
            while (segments(0).size() < 4) batch(plain, TOPIC, 0, orders());
            // This record doesn't fit, so the fourth segment is closed with one batch: one chunk, an empty offset index.
            one(plain, TOPIC, 0, ++timestamp, "filler", "x".repeat(SEGMENT_BYTES - 200));

            txn.initTransactions();
            for (int i = 0; segments(1).size() < 4; i++) {
                txn.beginTransaction();
                batch(txn, TOPIC, 1, orders());
                batch(plain, TOPIC, 1, orders());
                batch(txn, TOPIC, 1, orders());
                // One aborted and one committed transaction go on into the next segment.
                while (i == 4 && segments(1).size() < 2 || i == 9 && segments(1).size() < 3) batch(txn, TOPIC, 1, orders());
                long marker = offset(1, OffsetSpec.latest());
                if (i % 3 == 1) txn.abortTransaction(); else txn.commitTransaction();
                until("marker", 30, () -> offset(1, OffsetSpec.latest()) > marker);
            }
        }
        for (int partition : List.of(0, 1)) {
            long active = Collections.max(segments(partition));
            until("upload", 120, () -> offset(partition, OffsetSpec.latestTiered()) == active - 1);
        }
        Runtime.getRuntime().halt(0);
    }

    static List<Rec> orders() {
        List<Rec> records = new ArrayList<>();
        for (int i = 2 + random.nextInt(6); i > 0; i--) {
            timestamp += 1 + random.nextInt(1000);
            id++;
            records.add(Rec.of(timestamp, "order-" + id, json(random, id, 40 + random.nextInt(120))));
        }
        return records;
    }

    /** The base offsets. */
    static List<Long> segments(int partition) throws Exception {
        return ls(data.resolve(TOPIC + "-" + partition)).stream().filter(f -> f.endsWith(".log")).map(f -> Long.parseLong(f.substring(0, 20))).toList();
    }

    static long offset(int partition, OffsetSpec spec) throws Exception {
        TopicPartition tp = new TopicPartition(TOPIC, partition);
        return admin.listOffsets(Map.of(tp, spec)).partitionResult(tp).get().offset();
    }
}
