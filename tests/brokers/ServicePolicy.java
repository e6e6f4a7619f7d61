// Gives a broker the rules of managed services. Words in a topic's name choose them.

import java.util.*;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.server.policy.*;

public class ServicePolicy implements CreateTopicPolicy, AlterConfigPolicy {
    static final String POLICY = "cleanup.policy";
    /** A policy learns neither a topic's present settings, nor whether a request only validates. */
    static final Map<String, String> lastPolicies = new ConcurrentHashMap<>();
    static final Map<String, Integer> timestampChanges = new ConcurrentHashMap<>();

    public void validate(CreateTopicPolicy.RequestMetadata request) {
        checkValues(request.topic(), request.configs());
        refuseIf(request.topic().contains("doubled") && !Objects.equals(request.replicationFactor(), (short) 2));
        lastPolicies.put(request.topic(), request.configs().getOrDefault(POLICY, "delete"));
    }

    public void validate(AlterConfigPolicy.RequestMetadata request) {
        // A controller also passes the settings of a new topic through here.
        if (StackWalker.getInstance().walk(frames -> frames.anyMatch(frame -> frame.getMethodName().equals("createTopics")))) return;
        String topic = request.resource().name();
        checkValues(topic, request.configs());
        boolean changesTimestamps = request.configs().containsKey("message.timestamp.type");
        refuseIf(topic.contains("fickle") && changesTimestamps && timestampChanges.merge(topic, 1, Integer::sum) == 2);
        if (!request.configs().containsKey(POLICY)) return;
        String next = String.valueOf(request.configs().get(POLICY));
        refuseIf(topic.contains("fixed"));
        refuseIf(topic.contains("stepwise") && next.contains(",") && "delete".equals(lastPolicies.get(topic)));
        lastPolicies.put(topic, next);
    }

    static void checkValues(String topic, Map<String, String> configs) {
        configs.forEach((name, value) -> refuseIf(value != null && switch (name) {
            case "max.message.bytes" -> topic.contains("small") && Long.parseLong(value) > 1_500_000;
            case "retention.ms" -> topic.contains("monthly") && Long.compareUnsigned(Long.parseLong(value), 31 * 86_400_000L) > 0;
            case "retention.bytes", "segment.ms", "message.timestamp.after.max.ms" -> topic.contains("plain");
            case "min.insync.replicas" -> topic.contains("safe") && value.equals("1");
            case POLICY -> topic.contains("basic") && value.contains("compact");
            default -> false;
        }));
    }

    static void refuseIf(boolean isForbidden) {
        if (isForbidden) throw new PolicyViolationException("not in your plan");
    }

    public void configure(Map<String, ?> settings) {}

    public void close() {}
}
