// Runs the real Kafka 4.4 for tests: its log loader, its cleaner, its dump tool, and brokers. All of them share this JVM.
// Each line of standard input is one command, with tabs between the words. The answer is one line of JSON: the result, or {"thrown": ...}.
//
// Partition directories. The commands of this group open a directory as a broker does at its start, and close it again.
//
//   load DIR LOG_START CLEAN INTERVAL [POINT]
//       Loads a log. CLEAN says whether the broker had stopped in order. If not, POINT is the recovery point (default 0).
//   compact DIR LOG_START NOW CHECKPOINT SLOTS KEY=VALUE..
//       Runs the log cleaner once on a log that was closed in order; afterwards DIR holds the compacted log. CHECKPOINT is the offset in
//       cleaner-offset-checkpoint, -1 for none. SLOTS is the number of keys that fit into the offset map at a load factor of 0.9. The
//       high watermark is the log end offset. The log is cleaned even if the cleaner would still wait (see isCleanable).
//   retain DIR LOG_START NOW KEY=VALUE..
//       Applies retention (deleteOldSegments) to a log that was closed in order.
//   rebuild DIR LOG_START NOW POINT KEY=VALUE..
//       Recovers a log as after a crash with the recovery point POINT. This creates missing indexes and snapshots.
//   truncate DIR LOG_START INTERVAL OFFSET
//       Truncates a log that was closed in order, as a follower does.
//   dump FILE,FILE..
//       Returns the output of kafka-dump-log.
//
// In compact, retain and rebuild, KEY=VALUE is the topic's configuration. KEY may also be producer.id.expiration.ms (default
// Integer.MAX_VALUE). NOW is the current time in milliseconds.
//
// Brokers:
//
//   format PROPERTIES CLUSTER_ID        formats a broker's directories
//   start NAME PROPERTIES               starts a broker: one that is its own controller, or a member of a cluster
//   stop NAME                           stops it in order
//   idle                                returns true if no broker and no background client runs, so that another test can use this JVM
//
// Clients. BOOT is the value of bootstrap.servers. Commands without a PARTITION use partition 0.
//
//   create BOOT TOPIC REPLICAS KEY=VALUE..  creates a topic. REPLICAS are broker ids such as 1 or 1:2:3, with commas between partitions
//   records BOOT TOPIC ISOLATION        returns all records: [offset, timestamp, key, value], with base64 or null
//   produce BOOT TOPIC COUNT            appends records
//   transact BOOT TOPIC COUNT [KEYS]    runs three transactions of COUNT records each: committed, aborted, committed
//   fill BOOT TOPIC COUNT WORD KEYS     appends the records "WORD 0", "WORD 1" .. in batches of one, with KEYS different keys
//   scatter BOOT TOPIC COUNT SEED CODEC IN_TRANSACTIONS  appends random records to all partitions
//   consume BOOT TOPIC [GROUP]          returns the committed records of all partitions, or those that a group has not read yet
//   table BOOT TOPIC                    returns the offsets of the latest committed values
//   acl BOOT PERMISSION OPERATION TYPE NAME  adds a rule for all users, such as ALLOW READ TOPIC orders
//   offsets BOOT TOPIC                  returns the earliest and the latest offset, the leader, the in-sync replicas and their sizes
//   abort BOOT TOPIC                    aborts open transactions like kafka-transactions.sh, and returns their number
//   reassign BOOT TOPIC REPLICAS        moves the partition to other replicas and waits until they are in sync
//   elect BOOT TOPIC REPLICAS           reorders the replicas of all partitions, and waits until the first of them leads
//   configure BOOT TOPIC KEY=VALUE..    changes a topic's configuration; KEY= removes a value
//   configure-broker BOOT ID KEY=VALUE..  does the same for a broker, or for all brokers if ID is "all"
//   configs BOOT TOPIC                  returns the topic's configuration as the broker reports it: [value, source]
//   delete-records BOOT TOPIC OFFSET    moves the log start offset
//   delete-topic BOOT TOPIC             deletes a topic
//   partitions BOOT TOPIC COUNT         increases the number of partitions to COUNT
//   leader BOOT TOPIC BROKER ISR        waits until BROKER leads the partition and the in-sync replicas are ISR, such as 1:2
//
// Background clients. They run until the command that ends them.
//
//   witness BOOT TOPIC PARTITION ISOLATION FILE  starts a consumer that writes each record to FILE at once, as a line of `.jsonl`
//   witnessed                           waits until all these consumers have reached the log end; returns the number of records in each FILE
//   load-topic BOOT TOPIC HOW RATE SECONDS  starts two producers with RATE records per second in total. HOW is a codec, `keyed` or `txn`
//   loaded                              waits for these producers; returns the number of acknowledged records of each topic
//   join BOOT GROUP PROTOCOL TOPIC COUNT  starts a member of a group (PROTOCOL: classic, consumer, share or streams). It reads at least COUNT
//                                       records, commits, and stays in the group
//   leave                               stops all members
//   open-bank BOOT STATE_DIRECTORY      starts the applications of Bank.java
//   close-bank                          stops them
//   describe BOOT TYPE GROUP OPTION..   returns the output of kafka-TYPE-groups --describe (TYPE: consumer, share or streams)
//
// Logins. FILE is a client's file with its bootstrap.servers.
//
//   connect FILE                        connects with Java's admin client, and returns the cluster's id
//   delegation-token FILE               creates a delegation token, and returns [id, HMAC]
//   last-login                          returns the key id, the region and the signed host of the last login with AWS IAM
//
// Tools:
//
//   transactions WORD..                 returns the output of kafka-transactions
//   console FORMATTER FILE              returns what a formatter of kafka-console-consumer prints for the records of a segment, by offset

import java.io.*;
import java.nio.charset.StandardCharsets;
import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import java.util.stream.*;
import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.server.storage.log.FetchIsolation;
import org.apache.kafka.server.util.KafkaScheduler;
import org.apache.kafka.storage.internals.log.*;
import org.apache.kafka.storage.log.metrics.BrokerTopicStats;
import org.apache.kafka.tools.DumpLogSegments;

public class Driver {
    /** Only guards against hanging. */
    static final long PATIENCE_MS = 120_000;
    static final PrintStream out = System.out;
    static final Map<String, KafkaRaftServer> servers = new HashMap<>();
    static KafkaScheduler scheduler;

    public static void main(String[] a) throws Exception {
        System.setOut(System.err);
        var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = in.readLine()) != null; ) {
            String answer;
            try {
                answer = run(line.split("\t"));
            } catch (Throwable t) {
                t.printStackTrace();
                answer = "{\"thrown\":" + q(t + (t.getCause() == null ? "" : ", caused by " + t.getCause())) + "}";
            }
            out.println(answer);
            out.flush();
        }
        for (var server : servers.values()) server.shutdown();
        Runtime.getRuntime().halt(0);
    }

    static String run(String[] w) throws Exception {
        return switch (w[0]) {
            case "load" -> load(new File(w[1]), Long.parseLong(w[2]), Boolean.parseBoolean(w[3]), w[4], w.length > 5 ? Long.parseLong(w[5]) : 0);
            case "compact" -> Upkeep.compact(w);
            case "retain" -> Upkeep.retain(w);
            case "rebuild" -> Upkeep.rebuild(w);
            case "truncate" -> truncate(new File(w[1]), Long.parseLong(w[2]), w[3], Long.parseLong(w[4]));
            case "dump" -> dump(w[1], Arrays.copyOfRange(w, 2, w.length));
            case "format" -> format(w[1], w[2]);
            case "start" -> start(w[1], w[2]);
            case "stop" -> stop(w[1]);
            case "idle" -> String.valueOf(servers.isEmpty() && Member.all.isEmpty() && Witness.all.isEmpty() && Load.all.isEmpty() && Bank.streams == null);
            case "open-bank" -> Bank.open(w[1], w[2], Integer.parseInt(w[3]), Boolean.parseBoolean(w[4]));
            case "close-bank" -> Bank.close();
            case "create" -> create(w[1], w[2], w[3], Arrays.copyOfRange(w, 4, w.length));
            case "records" -> records(w[1], w[2], w[3]);
            case "produce" -> produce(w[1], w[2], Integer.parseInt(w[3]));
            case "transact" -> transact(w[1], w[2], Integer.parseInt(w[3]), w.length > 4 ? Integer.parseInt(w[4]) : 0);
            case "scatter" -> Topics.scatter(w[1], w[2], Integer.parseInt(w[3]), Long.parseLong(w[4]), w[5], Boolean.parseBoolean(w[6]));
            case "consume" -> Topics.consume(w[1], w[2], w.length > 3 ? w[3] : null);
            case "table" -> Topics.table(w[1], w[2]);
            case "offsets" -> offsets(w[1], w[2]);
            case "abort" -> abort(w[1], w[2]);
            case "reassign" -> reassign(w[1], w[2], w[3]);
            case "elect" -> elect(w[1], w[2], w[3]);
            case "witness" -> Witness.start(w[1], w[2], Integer.parseInt(w[3]), w[4], w[5]);
            case "load-topic" -> Load.start(w[1], w[2], w[3], Integer.parseInt(w[4]), Integer.parseInt(w[5]));
            case "loaded" -> Load.end();
            case "witnessed" -> Witness.end();
            case "fill" -> fill(w[1], w[2], Integer.parseInt(w[3]), w[4], Integer.parseInt(w[5]));
            case "configure" -> configure(w[1], ConfigResource.Type.TOPIC, w[2], Arrays.copyOfRange(w, 3, w.length));
            case "configure-broker" -> configure(w[1], ConfigResource.Type.BROKER, w[2].equals("all") ? "" : w[2], Arrays.copyOfRange(w, 3, w.length));
            case "configs" -> configs(w[1], w[2]);
            case "delete-records" -> deleteRecords(w[1], w[2], Long.parseLong(w[3]));
            case "delete-topic" -> deleteTopic(w[1], w[2]);
            case "partitions" -> partitions(w[1], w[2], Integer.parseInt(w[3]));
            case "join" -> Member.join(w[1], w[2], w[3], w[4], Integer.parseInt(w[5]));
            case "leave" -> Member.leave();
            case "describe" -> describe(w[1], w[2], w[3], Arrays.copyOfRange(w, 4, w.length));
            case "transactions" -> Coordinators.withoutExit(() -> org.apache.kafka.tools.TransactionsCommand.main(Arrays.copyOfRange(w, 1, w.length)));
            case "election-tool" -> Coordinators.withoutExit(() -> org.apache.kafka.tools.LeaderElectionCommand.main(Arrays.copyOfRange(w, 1, w.length)));
            case "groups-tool" -> printed(() -> org.apache.kafka.tools.consumer.group.ConsumerGroupCommand.main(Arrays.copyOfRange(w, 1, w.length)));
            case "spread-groups" -> Coordinators.spreadGroups(w[1], w[2], Integer.parseInt(w[3]));
            case "commit-in-transaction" -> Coordinators.commitInTransaction(w[1], w[2], w[3], Long.parseLong(w[4]));
            case "acl" -> Coordinators.addAcl(w[1], w[2], w[3], w[4], w[5]);
            case "acls-tool" -> printed(() -> org.apache.kafka.tools.AclCommand.main(Arrays.copyOfRange(w, 1, w.length)));
            case "console" -> Coordinators.format(w[1], w[2]);
            case "connect" -> Logins.connect(w[1]);
            case "delegation-token" -> Logins.delegationToken(w[1]);
            case "property" -> q(String.valueOf(System.setProperty(w[1], w[2])));
            case "last-login" -> q(Logins.last);
            case "leader" -> awaitLeader(w[1], w[2], Integer.parseInt(w[3]), w[4]);
            default -> throw new IllegalArgumentException(w[0]);
        };
    }

    static String q(Object o) {
        var s = new StringBuilder("\"");
        for (char c : String.valueOf(o).toCharArray()) {
            if (c == '"' || c == '\\') s.append('\\').append(c);
            else if (c < ' ') s.append(String.format("\\u%04x", (int) c));
            else s.append(c);
        }
        return s.append('"').toString();
    }

    static UnifiedLog open(File dir, long logStart, boolean clean, String interval, long point) throws Exception {
        if (scheduler == null) {
            scheduler = new KafkaScheduler(1);
            scheduler.startup();
        }
        var config = new LogConfig(Map.of("segment.index.bytes", "65536", "index.interval.bytes", interval));
        // Kafka forgets a producer after 25 days at most. So the clock stands at the day on which the fixtures were made.
        var time = new Upkeep.FixedTime(1_796_000_000_000L);
        return UnifiedLog.create(dir, config, logStart, clean ? Long.MAX_VALUE : point, scheduler, new BrokerTopicStats(), time,
            900_000, new ProducerStateManagerConfig(Integer.MAX_VALUE, false), 600_000, new LogDirFailureChannel(10), clean, Optional.empty());
    }

    static String truncate(File dir, long logStart, String interval, long offset) throws Exception {
        UnifiedLog log = open(dir, logStart, true, interval, 0);
        long before = log.logEndOffset();
        boolean done = log.truncateTo(offset);
        String answer = "{\"before\":" + before + ",\"done\":" + done + ",\"logStart\":" + log.logStartOffset() + ",\"logEnd\":" + log.logEndOffset() + "}";
        log.close();
        settle();
        return answer;
    }

    /** Waits until Kafka's background task has written the leader epoch checkpoint. */
    static void settle() throws Exception {
        var done = new java.util.concurrent.CountDownLatch(1);
        scheduler.scheduleOnce("settle", done::countDown);
        done.await();
    }

    static String load(File dir, long logStart, boolean clean, String interval, long point) throws Exception {
        UnifiedLog log = open(dir, logStart, clean, interval, point);
        var segments = log.logSegments().stream().map(s -> "[" + s.baseOffset() + "," + s.size() + "]").collect(Collectors.joining(","));
        String answer = "{\"logStart\":" + log.logStartOffset() + ",\"logEnd\":" + log.logEndOffset() 
            + ",\"firstUnstable\":" + log.producerStateManager().firstUnstableOffset().map(o -> o.messageOffset).orElse(-1L) + ",\"segments\":[" + segments + "],\"batches\":[" + batches(log) + "]}";
        log.close();
        settle();
        return answer;
    }

    /** The batches that a consumer would receive: [base offset, last offset, number of records]. At the first error, its text ends the list. */
    static String batches(UnifiedLog log) throws Exception {
        var got = new ArrayList<String>();
        for (long next = log.logStartOffset(); next < log.logEndOffset(); ) {
            long before = next;
            try {
                for (var b : log.read(next, 1 << 24, FetchIsolation.LOG_END, true).records.batches()) {
                    if (b.lastOffset() < next) continue;
                    b.ensureValid();
                    int n = 0;
                    for (var r : b) {
                        r.ensureValid();
                        n++;
                    }
                    got.add("[" + b.baseOffset() + "," + b.lastOffset() + "," + n + "]");
                    next = b.lastOffset() + 1;
                }
            } catch (RuntimeException e) {
                got.add(q(e));
                break;
            }
            if (next == before) break;
        }
        return String.join(",", got);
    }

    /** Retention and compaction with a fixed clock. */
    static class Upkeep {
        /** Background tasks in the order of their scheduling. `close` runs them. */
        static final List<Runnable> later = new ArrayList<>();

        /** Kafka has a MockTime, but no published jar contains it. */
        static class FixedTime implements Time {
            final long now;

            FixedTime(long now) {
                this.now = now;
            }

            @Override public long milliseconds() {
                return now;
            }

            @Override public long nanoseconds() {
                return now * 1_000_000;
            }

            @Override public void sleep(long ms) {
                throw new IllegalStateException("nothing has to wait");
            }
        }

        static class Deferred implements org.apache.kafka.server.util.Scheduler {
            @Override public void startup() {}

            @Override public void shutdown() {}

            @Override public void resizeThreadPool(int size) {}

            @Override public java.util.concurrent.ScheduledFuture<?> schedule(String name, Runnable task, long delay, long period) {
                if (period <= 0) later.add(task);
                // The log only ever cancels this future, when it is closed. So a stub is enough.
                Class<?>[] future = {java.util.concurrent.ScheduledFuture.class};
                return (java.util.concurrent.ScheduledFuture<?>) java.lang.reflect.Proxy.newProxyInstance(Driver.class.getClassLoader(), future,
                    (proxy, method, args) -> method.getReturnType() == boolean.class ? false : null);
            }
        }

        /** `point` is the recovery point after an unclean stop; Long.MAX_VALUE stands for a clean one. */
        static UnifiedLog open(File dir, long logStart, Time time, long point, String[] configs) throws Exception {
            var map = new HashMap<String, String>();
            for (String config : configs) map.put(config.substring(0, config.indexOf('=')), config.substring(config.indexOf('=') + 1));
            String expiry = map.remove("producer.id.expiration.ms");
            int expires = expiry == null ? Integer.MAX_VALUE : Integer.parseInt(expiry);
            later.clear();
            UnifiedLog log = UnifiedLog.create(dir, new LogConfig(map), logStart, point, new Deferred(), new BrokerTopicStats(), time, 900_000,
                new ProducerStateManagerConfig(expires, false), 600_000, new LogDirFailureChannel(10), point == Long.MAX_VALUE, Optional.empty());
            log.updateHighWatermark(log.logEndOffset());
            return log;
        }

        /** Closes a log as a stopping broker does. Returns the rest of the JSON answer. */
        static String close(UnifiedLog log) throws Exception {
            var segments = log.logSegments().stream().map(s -> "[" + s.baseOffset() + "," + s.size() + "]").collect(Collectors.joining(","));
            String answer = ",\"segments\":[" + segments + "],\"logStart\":" + log.logStartOffset() + ",\"logEnd\":" + log.logEndOffset() + "}";
            for (int i = 0; i < later.size(); i++) later.get(i).run();
            log.prepareActiveSegmentForClose();
            log.flush(true);
            log.close();
            return answer;
        }

        static Object call(Object of, Class<?> in, String name, Object... args) throws Exception {
            for (var method : in.getDeclaredMethods()) {
                if (!method.getName().equals(name) || method.getParameterCount() != args.length) continue;
                method.setAccessible(true);
                return method.invoke(of, args);
            }
            throw new NoSuchMethodException(name);
        }

        static String compact(String[] w) throws Exception {
            long now = Long.parseLong(w[3]), checkpoint = Long.parseLong(w[4]);
            Time time = new FixedTime(now);
            UnifiedLog log = open(new File(w[1]), Long.parseLong(w[2]), time, Long.MAX_VALUE, Arrays.copyOfRange(w, 6, w.length));
            try {
                // The same steps as in LogCleanerManager.grabFilthiestCompactedLog.
                Object known = checkpoint < 0 ? Optional.empty() : Optional.of(checkpoint);
                Object offsets = call(null, LogCleanerManager.class, "cleanableOffsets", log, known, now);
                long dirty = (long) call(offsets, offsets.getClass(), "firstDirtyOffset");
                long uncleanable = (long) call(offsets, offsets.getClass(), "firstUncleanableDirtyOffset");
                boolean isDue = (long) call(null, LogCleanerManager.class, "maxCompactionDelay", log, dirty, now) > 0;
                var toClean = new LogToClean(log, dirty, uncleanable, isDue);
                boolean isCleanable = toClean.totalBytes() > 0
                    && (isDue && toClean.cleanableBytes() > 0 || toClean.cleanableRatio() > log.config().minCleanableRatio);
                // Kafka computes 0/0 for an empty log, and JSON has no NaN.
                double ratio = toClean.totalBytes() > 0 ? toClean.cleanableRatio() : 0;
                boolean isDirty = toClean.cleanableBytes() > 0;
                long begun = System.nanoTime();
                long end = isDirty ? cleaner(Integer.parseInt(w[5]), time).doClean(toClean, now).getKey() : dirty;
                long millis = (System.nanoTime() - begun) / 1_000_000;
                return "{\"firstDirty\":" + dirty + ",\"firstUncleanable\":" + uncleanable + ",\"upTo\":"
                    + toClean.firstUncleanableOffset() + ",\"isReset\":"
                    + call(offsets, offsets.getClass(), "forceUpdateCheckpoint") + ",\"isDue\":" + isDue + ",\"cleanBytes\":" + toClean.cleanBytes()
                    + ",\"cleanableBytes\":" + toClean.cleanableBytes() + ",\"cleanableRatio\":" + ratio + ",\"isCleanable\":"
                    + isCleanable + ",\"millis\":" + millis + ",\"end\":" + end + close(log);
            } catch (Exception e) {
                log.closeQuietly();
                throw e;
            }
        }

        static String rebuild(String[] w) throws Exception {
            Time time = new FixedTime(Long.parseLong(w[3]));
            UnifiedLog log = open(new File(w[1]), Long.parseLong(w[2]), time, Long.parseLong(w[4]), Arrays.copyOfRange(w, 5, w.length));
            return "{\"firstUnstable\":" + log.producerStateManager().firstUnstableOffset().map(o -> o.messageOffset).orElse(-1L) + close(log);
        }

        static Cleaner cleaner(int slots, Time time) throws Exception {
            var throttler = new org.apache.kafka.storage.internals.utils.Throttler(Double.MAX_VALUE, Long.MAX_VALUE, "cleaner-io", "bytes", time);
            return new Cleaner(0, new SkimpyOffsetMap(slots * 24), 1 << 20, 1 << 20, 0.9, throttler, time, partition -> {});
        }

        static String retain(String[] w) throws Exception {
            Time time = new FixedTime(Long.parseLong(w[3]));
            UnifiedLog log = open(new File(w[1]), Long.parseLong(w[2]), time, Long.MAX_VALUE, Arrays.copyOfRange(w, 4, w.length));
            try {
                return "{\"deleted\":" + log.deleteOldSegments() + close(log);
            } catch (Exception e) {
                log.closeQuietly();
                throw e;
            }
        }
    }

    static String dump(String files, String[] more) {
        var text = new ByteArrayOutputStream();
        var to = new PrintStream(text, true, StandardCharsets.UTF_8);
        PrintStream err = System.err, before = System.out;
        System.setOut(to);
        System.setErr(to);
        try {
            var words = new ArrayList<>(List.of("--files", files, "--deep-iteration"));
            words.addAll(List.of(more));
            DumpLogSegments.main(words.toArray(new String[0]));
        } catch (Throwable t) {
            to.println("thrown " + t);
        } finally {
            System.setOut(before);
            System.setErr(err);
        }
        return "{\"text\":" + q(text.toString(StandardCharsets.UTF_8)) + "}";
    }

    static String describe(String boot, String type, String group, String[] more) throws Exception {
        var words = new ArrayList<>(List.of("--bootstrap-server", boot, "--describe", "--group", group));
        words.addAll(List.of(more));
        String[] all = words.toArray(new String[0]);
        return printed(() -> {
            switch (type) {
                case "share" -> org.apache.kafka.tools.consumer.group.ShareGroupCommand.main(all);
                case "streams" -> org.apache.kafka.tools.streams.StreamsGroupCommand.execute(all);
                default -> org.apache.kafka.tools.consumer.group.ConsumerGroupCommand.main(all);
            }
        });
    }

    interface Command {
        void run() throws Exception;
    }

    /** Returns what a command of Kafka prints. */
    static String printed(Command command) throws Exception {
        var text = new ByteArrayOutputStream();
        var before = System.out;
        System.setOut(new PrintStream(text, true, StandardCharsets.UTF_8));
        try {
            command.run();
        } finally {
            System.setOut(before);
        }
        return "{\"text\":" + q(text.toString(StandardCharsets.UTF_8)) + "}";
    }

    /** A member of a group, which commits once and then only keeps its place. */
    static class Member extends Thread {
        static final List<Member> all = new ArrayList<>();
        final Map<String, Object> config;
        final String protocol, topic;
        final int count;
        final java.util.concurrent.CountDownLatch committed = new java.util.concurrent.CountDownLatch(1);
        volatile boolean isLeaving;
        volatile Throwable failure;

        Member(String boot, String group, String protocol, String topic, int count) {
            this.protocol = protocol;
            this.topic = topic;
            this.count = count;
            config = new HashMap<>(Map.of("bootstrap.servers", boot, "group.id", group, "client.id", "client-" + all.size(), "max.poll.records", "7"));
            if (!protocol.equals("share")) {
                config.putAll(Map.of("group.protocol", protocol, "auto.offset.reset", "earliest", "enable.auto.commit", "false"));
            }
        }

        static String join(String boot, String group, String protocol, String topic, int count) throws Exception {
            if (protocol.equals("share")) {
                configure(boot, ConfigResource.Type.GROUP, group, new String[]{"share.auto.offset.reset=earliest"});
            }
            var member = new Member(boot, group, protocol, topic, count);
            all.add(member);
            member.start();
            if (!member.committed.await(180, java.util.concurrent.TimeUnit.SECONDS)) throw new IllegalStateException("nothing was committed");
            if (member.failure != null) throw new IllegalStateException(member.failure);
            return "{}";
        }

        static String leave() throws Exception {
            for (var member : all) member.isLeaving = true;
            for (var member : all) member.join();
            all.clear();
            return "{}";
        }

        @Override public void run() {
            try {
                if (protocol.equals("share")) share();
                else if (protocol.equals("streams")) stream();
                else consume();
            } catch (Throwable t) {
                failure = t;
                committed.countDown();
            }
        }

        void consume() {
            try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
                consumer.subscribe(List.of(topic));
                for (int got = 0; !isLeaving; ) {
                    got += consumer.poll(Duration.ofMillis(100)).count();
                    if (got >= count && committed.getCount() > 0) {
                        consumer.commitSync();
                        committed.countDown();
                    }
                    // Another member's partitions are new here.
                    if (committed.getCount() == 0) consumer.pause(consumer.assignment());
                }
            }
        }

        void stream() throws InterruptedException {
            var got = new java.util.concurrent.atomic.AtomicInteger();
            config.remove("enable.auto.commit");
            try (var streams = Coordinators.stream(config, topic, () -> {
                if (got.incrementAndGet() >= count) committed.countDown();
            })) {
                while (!isLeaving) Thread.sleep(50);
            }
        }

        void share() throws InterruptedException {
            try (var consumer = new org.apache.kafka.clients.consumer.KafkaShareConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
                consumer.subscribe(List.of(topic));
                for (int got = 0; !isLeaving; ) {
                    if (got >= count) {
                        committed.countDown();
                        Thread.sleep(50);
                        continue;
                    }
                    got += consumer.poll(Duration.ofMillis(100)).count();
                    consumer.commitSync();
                }
            }
        }
    }

    static String format(String properties, String cluster) {
        var text = new ByteArrayOutputStream();
        int code = kafka.tools.StorageTool$.MODULE$.execute(new String[]{"format", "-t", cluster, "-c", properties}, new PrintStream(text, true));
        return "{\"code\":" + code + ",\"text\":" + q(text) + "}";
    }

    static String start(String name, String properties) throws Exception {
        var p = new Properties();
        try (var r = new FileReader(properties)) { p.load(r); }
        var server = new KafkaRaftServer(KafkaConfig.fromProps(p), Time.SYSTEM);
        server.startup();
        servers.put(name, server);
        return "{}";
    }

    static String stop(String name) {
        var server = servers.remove(name);
        server.shutdown();
        server.awaitShutdown();
        return "{}";
    }

    static Admin admin(String boot) {
        return Admin.create(Map.of("bootstrap.servers", boot));
    }

    static List<Integer> ids(String replicas) {
        return Arrays.stream(replicas.split(":")).map(Integer::valueOf).toList();
    }

    static String create(String boot, String topic, String replicas, String[] configs) throws Exception {
        try (var admin = admin(boot)) {
            var map = Arrays.stream(configs).collect(Collectors.toMap(c -> c.split("=")[0], c -> c.split("=")[1]));
            var assigned = new TreeMap<Integer, List<Integer>>();
            for (String one : replicas.split(",")) assigned.put(assigned.size(), ids(one));
            var result = admin.createTopics(List.of(new NewTopic(topic, assigned).configs(map)));
            result.all().get();
            String id = result.topicId(topic).get().toString();
            while (leader(admin, topic) == null) Thread.sleep(50);
            return "{\"id\":" + q(id) + "}";
        }
    }

    static org.apache.kafka.common.Node leader(Admin admin, String topic) throws Exception {
        try {
            return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().get(0).leader();
        } catch (java.util.concurrent.ExecutionException e) {
            return null;
        }
    }

    static String records(String boot, String topic, String isolation) throws Exception {
        var tp = new TopicPartition(topic, 0);
        var got = new ArrayList<String>();
        Map<String, Object> config = Map.of("bootstrap.servers", boot, "isolation.level", isolation, "check.crcs", "true");
        try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(List.of(tp));
            consumer.seekToBeginning(List.of(tp));
            long end = consumer.endOffsets(List.of(tp)).get(tp), until = System.currentTimeMillis() + PATIENCE_MS;
            while (consumer.position(tp) < end) {
                if (System.currentTimeMillis() > until) throw new IllegalStateException("at " + consumer.position(tp) + " of " + end);
                for (var r : consumer.poll(Duration.ofMillis(100)))
                    got.add("[" + r.offset() + "," + r.timestamp() + "," + base64(r.key()) + "," + base64(r.value()) + "]");
            }
        }
        return "{\"records\":[" + String.join(",", got) + "]}";
    }

    static String base64(byte[] b) {
        return b == null ? "null" : q(Base64.getEncoder().encodeToString(b));
    }

    static String produce(String boot, String topic, int count) throws Exception {
        try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", boot, "acks", "all"), new ByteArraySerializer(), new ByteArraySerializer())) {
            long last = -1;
            for (int i = 0; i < count; i++) {
                byte[] value = ("more " + i).getBytes(StandardCharsets.UTF_8);
                last = producer.send(new ProducerRecord<>(topic, 0, 1_700_000_000_000L + i, ("key " + i).getBytes(StandardCharsets.UTF_8), value)).get().offset();
            }
            return "{\"last\":" + last + "}";
        }
    }

    /** Runs a committed, an aborted and another committed transaction, each with `count` records. */
    static String transact(String boot, String topic, int count, int keys) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", boot, "transactional.id", "of-" + topic);
        try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.initTransactions();
            for (String what : List.of("committed", "aborted", "committed again")) {
                producer.beginTransaction();
                for (int i = 0; i < count; i++) {
                    byte[] value = (what + " " + i).getBytes(StandardCharsets.UTF_8);
                    byte[] key = keys == 0 ? null : ("key " + i % keys).getBytes(StandardCharsets.UTF_8);
                    producer.send(new ProducerRecord<>(topic, 0, 1_700_000_000_000L, key, value)).get();
                }
                if (what.equals("aborted")) producer.abortTransaction();
                else producer.commitTransaction();
            }
        }
        return "{}";
    }

    static String offsets(String boot, String topic) throws Exception {
        var tp = new TopicPartition(topic, 0);
        try (var admin = admin(boot)) {
            long earliest = admin.listOffsets(Map.of(tp, OffsetSpec.earliest())).all().get().get(tp).offset();
            long latest = admin.listOffsets(Map.of(tp, OffsetSpec.latest())).all().get().get(tp).offset();
            var partition = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().get(0);
            var nodes = admin.describeCluster().nodes().get().stream().map(n -> n.id()).sorted().toList();
            var sizes = admin.describeLogDirs(nodes).allDescriptions().get().entrySet().stream()
                .map(e -> q(e.getKey()) + ":" + e.getValue().values().stream().map(d -> d.replicaInfos().get(tp)).filter(Objects::nonNull)
                    .map(r -> String.valueOf(r.size())).findFirst().orElse("null")).collect(Collectors.joining(","));
            return "{\"earliest\":" + earliest + ",\"latest\":" + latest + ",\"leader\":" + (partition.leader() == null ? -1 : partition.leader().id())
                + ",\"isr\":" + partition.isr().stream().map(n -> n.id()).sorted().toList() + ",\"bytes\":{" + sizes + "}}";
        }
    }

    static String abort(String boot, String topic) throws Exception {
        var tp = new TopicPartition(topic, 0);
        int count = 0;
        try (var admin = admin(boot)) {
            for (var p : admin.describeProducers(List.of(tp)).partitionResult(tp).get().activeProducers()) {
                if (p.currentTransactionStartOffset().isEmpty()) continue;
                // Like kafka-transactions.sh: use 0 if the coordinator epoch is unknown.
                int coordinator = Math.max(0, p.coordinatorEpoch().orElse(0));
                admin.abortTransaction(new AbortTransactionSpec(tp, p.producerId(), (short) p.producerEpoch(), coordinator)).all().get();
                count++;
            }
        }
        return "{\"aborted\":" + count + "}";
    }

    static String reassign(String boot, String topic, String replicas) throws Exception {
        var tp = new TopicPartition(topic, 0);
        try (var admin = admin(boot)) {
            admin.alterPartitionReassignments(Map.of(tp, Optional.of(new NewPartitionReassignment(ids(replicas))))).all().get();
            long until = System.currentTimeMillis() + PATIENCE_MS;
            while (!admin.listPartitionReassignments(Set.of(tp)).reassignments().get().isEmpty()) {
                if (System.currentTimeMillis() > until) throw new IllegalStateException("the replicas don't get in sync");
                Thread.sleep(100);
            }
        }
        return "{}";
    }

    static String elect(String boot, String topic, String replicas) throws Exception {
        try (var admin = admin(boot)) {
            for (long until = System.currentTimeMillis() + PATIENCE_MS; System.currentTimeMillis() < until; Thread.sleep(50)) {
                var moves = new HashMap<TopicPartition, Optional<NewPartitionReassignment>>();
                for (var p : admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions()) {
                    if (p.leader() != null && p.leader().id() == ids(replicas).get(0)) continue;
                    moves.put(new TopicPartition(topic, p.partition()), Optional.of(new NewPartitionReassignment(ids(replicas))));
                }
                if (moves.isEmpty()) return "{}";
                admin.alterPartitionReassignments(moves).all().get();
                // An election fails while the replica is not in sync. The next round tries again.
                admin.electLeaders(org.apache.kafka.common.ElectionType.PREFERRED, moves.keySet()).partitions().get();
            }
        }
        throw new IllegalStateException("the replica doesn't become leader");
    }

    /** A consumer in the background that writes each record to a file. */
    static class Witness extends Thread {
        static final List<Witness> all = new ArrayList<>();
        final TopicPartition tp;
        final String file;
        final String boot;
        final Map<String, Object> config;
        /** The consumer stops at this offset. It is set when the producers have finished. */
        volatile long end = Long.MAX_VALUE;
        long count;
        Throwable failure;

        Witness(String boot, TopicPartition tp, String isolation, String file) {
            this.boot = boot;
            this.tp = tp;
            this.file = file;
            // "none" makes the consumer fail if its next record has been deleted, instead of skipping records silently.
            config = Map.of("bootstrap.servers", boot, "isolation.level", isolation, "check.crcs", "true", "auto.offset.reset", "none");
        }

        static String start(String boot, String topic, int partition, String isolation, String file) {
            var witness = new Witness(boot, new TopicPartition(topic, partition), isolation, file);
            all.add(witness);
            witness.start();
            return "{}";
        }

        static String end() throws Exception {
            var counts = new ArrayList<String>();
            // With read_committed too, this is the log end offset. A consumer only reaches it after all transactions have ended.
            for (var witness : all)
                try (var admin = admin(witness.boot)) {
                    witness.end = admin.listOffsets(Map.of(witness.tp, OffsetSpec.latest())).all().get().get(witness.tp).offset();
                }
            for (var witness : all) {
                witness.join();
                if (witness.failure != null) throw new IllegalStateException(witness.tp + ": " + witness.failure, witness.failure);
                counts.add(q(witness.file) + ":" + witness.count);
            }
            all.clear();
            return "{" + String.join(",", counts) + "}";
        }

        @Override public void run() {
            try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
                 var to = new BufferedOutputStream(new FileOutputStream(file), 1 << 16)) {
                consumer.assign(List.of(tp));
                consumer.seek(tp, 0);
                while (consumer.position(tp) < end) {
                    for (var r : consumer.poll(Duration.ofMillis(100))) {
                        to.write(jsonl(r).getBytes(StandardCharsets.UTF_8));
                        count++;
                    }
                    to.flush();
                }
            } catch (Throwable t) {
                t.printStackTrace();
                failure = t;
            }
        }
    }

    /** A record as a line of `.jsonl`, as the documentation of topicfs describes it. */
    static String jsonl(org.apache.kafka.clients.consumer.ConsumerRecord<byte[], byte[]> r) {
        var s = new StringBuilder("{\"topic\":").append(q(r.topic())).append(",\"partition\":").append(r.partition());
        s.append(",\"offset\":").append(r.offset()).append(",\"timestamp\":").append(r.timestamp());
        s.append(",\"key\":").append(json(r.key())).append(",\"value\":").append(json(r.value())).append(",\"headers\":[");
        String comma = "";
        for (var h : r.headers()) {
            s.append(comma).append('[').append(json(h.key().getBytes(StandardCharsets.UTF_8))).append(',').append(json(h.value())).append(']');
            comma = ",";
        }
        return s.append("]}\n").toString();
    }

    /** UTF-8 becomes a JSON string with escaped control characters, and other bytes become base64. */
    static String json(byte[] b) {
        if (b == null) return "null";
        String text;
        try {
            text = StandardCharsets.UTF_8.newDecoder().decode(java.nio.ByteBuffer.wrap(b)).toString();
        } catch (java.nio.charset.CharacterCodingException e) {
            return "{\"base64\":" + base64(b) + "}";
        }
        var s = new StringBuilder(text.length() + 16).append('"');
        for (int i = 0; i < text.length(); i++) {
            char c = text.charAt(i);
            switch (c) {
                case '"' -> s.append("\\\"");
                case '\\' -> s.append("\\\\");
                case '\n' -> s.append("\\n");
                case '\r' -> s.append("\\r");
                case '\t' -> s.append("\\t");
                default -> {
                    if (c < ' ' || c >= 0x7f && c < 0xa0) s.append(String.format("\\u%04x", (int) c));
                    else s.append(c);
                }
            }
        }
        return s.append('"').toString();
    }

    /** A producer in the background that sends records at a steady rate for some time. */
    static class Load extends Thread {
        static final List<Load> all = new ArrayList<>();
        static final int STEPS = 20;
        final String boot, topic, how, name;
        final int rate, partitions;
        final long until;
        final Random random;
        final java.util.concurrent.atomic.AtomicLong acknowledged = new java.util.concurrent.atomic.AtomicLong();
        volatile Throwable failure;
        long number;

        Load(String boot, String topic, String how, int rate, int seconds, int partitions, int which) {
            this.boot = boot;
            this.topic = topic;
            this.how = how;
            this.rate = rate;
            this.partitions = partitions;
            name = topic + "-" + which;
            until = System.nanoTime() + seconds * 1_000_000_000L;
            random = new Random(name.hashCode());
        }

        static String start(String boot, String topic, String how, int rate, int seconds) throws Exception {
            int partitions;
            try (var admin = admin(boot)) {
                partitions = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().size();
            }
            for (int which = 0; which < 2; which++) {
                var load = new Load(boot, topic, how, rate / 2, seconds, partitions, which);
                all.add(load);
                load.start();
            }
            return "{}";
        }

        static String end() throws Exception {
            var counts = new TreeMap<String, Long>();
            for (var load : all) {
                load.join();
                if (load.failure != null) throw new IllegalStateException(load.name + ": " + load.failure, load.failure);
                counts.merge(load.topic, load.acknowledged.get(), Long::sum);
            }
            all.clear();
            return "{" + counts.entrySet().stream().map(e -> q(e.getKey()) + ":" + e.getValue()).collect(Collectors.joining(",")) + "}";
        }

        @Override public void run() {
            var config = new HashMap<String, Object>(Map.of("bootstrap.servers", boot, "acks", "all", "linger.ms", "5"));
            boolean transactions = how.equals("txn");
            if (transactions) config.put("transactional.id", name);
            else if (!how.equals("keyed")) config.put("compression.type", how);
            try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
                if (transactions) producer.initTransactions();
                long due = System.nanoTime();
                while (System.nanoTime() < until) {
                    if (transactions) producer.beginTransaction();
                    for (int i = 0; i < Math.max(1, rate / STEPS); i++) send(producer);
                    if (transactions) {
                        // The random delay makes the transactions of the two producers overlap.
                        Thread.sleep(random.nextInt(200));
                        if (random.nextInt(4) == 0) {
                            producer.flush();
                            producer.abortTransaction();
                        } else producer.commitTransaction();
                    }
                    due += 1_000_000_000L / STEPS;
                    long wait = due - System.nanoTime();
                    // A producer that is too slow doesn't try to catch up.
                    if (wait > 0) Thread.sleep(wait / 1_000_000, (int) (wait % 1_000_000));
                    else due = System.nanoTime();
                }
            } catch (Throwable t) {
                t.printStackTrace();
                failure = t;
            }
        }

        void send(KafkaProducer<byte[], byte[]> producer) {
            long n = number++;
            long timestamp = System.currentTimeMillis() - (n % 5 == 0 ? random.nextInt(2000) : 0);
            byte[] key = n % 10 == 3 && !how.equals("keyed") ? null : bytes("key-" + random.nextInt(50));
            var record = new ProducerRecord<>(topic, (int) (n % partitions), timestamp, key, value(n));
            record.headers().add("id", bytes(name + " " + n));
            if (n % 3 == 0) record.headers().add("id", null).add("h\u00e9", bytes("\"\t\u001b" + n));
            producer.send(record, (metadata, e) -> {
                if (e == null) acknowledged.incrementAndGet();
                else failure = e;
            });
        }

        /** Values of different kinds: short, long, null, and bytes that are not UTF-8. */
        byte[] value(long n) {
            if (n % 97 == 50) return null;
            if (n % 61 == 7) return new byte[]{(byte) 0xff, (byte) (n >> 24), (byte) (n >> 16), (byte) (n >> 8), (byte) n};
            int length = n % 500 == 499 ? 100_000 : random.nextInt(n % 20 == 0 ? 3000 : 300);
            String filler = "a \"b\" \\ c\n\td \u00e9 \ud83c\udf75 \u0085 " + n + " ";
            return bytes(name + " " + n + " " + filler.repeat(length / filler.length()));
        }

        static byte[] bytes(String text) {
            return text.getBytes(StandardCharsets.UTF_8);
        }
    }

    // The commands below are for tests/brokers/events.rs, which makes a broker change its files.

    static String fill(String boot, String topic, int count, String word, int keys) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", boot, "acks", "1", "enable.idempotence", "false");
        try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            long last = -1;
            for (int i = 0; i < count; i++) {
                byte[] key = ("key " + i % keys).getBytes(StandardCharsets.UTF_8), value = (word + " " + i).getBytes(StandardCharsets.UTF_8);
                last = producer.send(new ProducerRecord<>(topic, 0, key, value)).get().offset();
            }
            return "{\"last\":" + last + "}";
        }
    }

    static String configure(String boot, ConfigResource.Type type, String name, String[] configs) throws Exception {
        try (var admin = admin(boot)) {
            Collection<AlterConfigOp> ops = Arrays.stream(configs).map(c -> c.split("=", 2))
                .map(c -> new AlterConfigOp(new ConfigEntry(c[0], c[1]), c[1].isEmpty() ? AlterConfigOp.OpType.DELETE : AlterConfigOp.OpType.SET)).toList();
            admin.incrementalAlterConfigs(Map.of(new ConfigResource(type, name), ops)).all().get();
        }
        return "{}";
    }

    static String configs(String boot, String topic) throws Exception {
        try (var admin = admin(boot)) {
            var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
            return admin.describeConfigs(List.of(resource)).all().get().get(resource).entries().stream()
                .map(e -> q(e.name()) + ":[" + (e.value() == null ? "null" : q(e.value())) + "," + q(e.source()) + "]").collect(Collectors.joining(",", "{", "}"));
        }
    }

    static String deleteRecords(String boot, String topic, long offset) throws Exception {
        try (var admin = admin(boot)) {
            admin.deleteRecords(Map.of(new TopicPartition(topic, 0), RecordsToDelete.beforeOffset(offset))).all().get();
        }
        return "{}";
    }

    static String deleteTopic(String boot, String topic) throws Exception {
        try (var admin = admin(boot)) {
            admin.deleteTopics(List.of(topic)).all().get();
        }
        return "{}";
    }

    static String partitions(String boot, String topic, int count) throws Exception {
        try (var admin = admin(boot)) {
            admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(count))).all().get();
        }
        return "{}";
    }

    static String awaitLeader(String boot, String topic, int leader, String isr) throws Exception {
        Object seen = null;
        for (long until = System.currentTimeMillis() + PATIENCE_MS; System.currentTimeMillis() < until; Thread.sleep(50)) {
            try (var admin = admin(boot)) {
                var partition = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().get(0);
                seen = partition;
                boolean leads = partition.leader() != null && partition.leader().id() == leader;
                if (leads && partition.isr().stream().map(n -> n.id()).sorted().toList().equals(ids(isr))) return "{}";
            } catch (java.util.concurrent.ExecutionException e) {
                seen = e;
            }
        }
        throw new IllegalStateException(String.valueOf(seen));
    }
}
