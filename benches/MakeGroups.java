// Commits the offsets that lagging.py needs: broker.sh java MakeGroups.java ADDRESS TOPIC GROUPS LAGGING
// Each group has all partitions of the topic. The first LAGGING groups stand at random offsets, and the others at the end.

import java.util.*;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.resource.*;

public class MakeGroups {
    public static void main(String[] words) throws Exception {
        try (var admin = Admin.create(Map.of("bootstrap.servers", words[0]))) {
            var read = new AccessControlEntry("User:reader", "*", AclOperation.READ, AclPermissionType.ALLOW);
            admin.createAcls(List.of(new AclBinding(new ResourcePattern(ResourceType.GROUP, "*", PatternType.LITERAL), read))).all().get();
            // The tombstones of a request must fit into one batch, so each group gets its own request.
            var deletions = admin.listGroups().all().get().stream().map(old -> admin.deleteConsumerGroups(List.of(old.groupId())).all()).toList();
            for (var deletion : deletions) deletion.get();
            var wanted = new HashMap<TopicPartition, OffsetSpec>();
            for (int n = 0; n < Integer.parseInt(words[1].split("-")[1]); n++) wanted.put(new TopicPartition(words[1], n), OffsetSpec.latest());
            var ends = admin.listOffsets(wanted).all().get();
            var random = new SplittableRandom(1);
            var commits = new ArrayList<Future<Void>>();
            for (int group = 0; group < Integer.parseInt(words[2]); group++) {
                boolean lags = group < Integer.parseInt(words[3]);
                var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
                ends.forEach((partition, end) -> offsets.put(partition, new OffsetAndMetadata(lags ? random.nextLong(end.offset()) : end.offset())));
                commits.add(admin.alterConsumerGroupOffsets("group-" + group, offsets).all());
            }
            for (var commit : commits) commit.get();
        }
    }
}
