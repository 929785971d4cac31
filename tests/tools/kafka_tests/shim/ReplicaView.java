package shim;

import java.util.Optional;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.requests.ListOffsetsRequest;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Stands in for a broker's replica of a partition, and for its log. */
final class ReplicaView extends View {
    private final Node node;
    private final TopicPartition id;

    ReplicaView(Node node, TopicPartition id) {
        this.node = node;
        this.id = id;
    }

    public Optional<Integer> leaderReplicaIdOpt() throws Exception {
        return node.client.partition(id).map(partition -> partition.leaderId()).filter(leader -> leader >= 0);
    }

    public Optional<Integer> leaderIdIfLocal() throws Exception {
        return leaderReplicaIdOpt().filter(leader -> leader == node.id);
    }

    public boolean isLeader() throws Exception {
        return leaderIdIfLocal().isPresent();
    }

    public int getLeaderEpoch() throws Exception {
        return node.client.partition(id).orElseThrow().leaderEpoch();
    }

    public Optional<View> leaderLogIfLocal() throws Exception {
        return leaderIdIfLocal().map(leader -> this);
    }

    public Optional<View> log() {
        return Optional.of(this);
    }

    public View localLogOrException() {
        return this;
    }

    public LogConfig config() throws Exception {
        return new LogConfig(node.client.settings(ConfigResource.Type.TOPIC, id.topic()));
    }

    public long logStartOffset() throws Exception {
        return node.client.offset(id, ListOffsetsRequest.EARLIEST_TIMESTAMP, IsolationLevel.READ_UNCOMMITTED);
    }

    public long highWatermark() throws Exception {
        return node.client.offset(id, ListOffsetsRequest.LATEST_TIMESTAMP, IsolationLevel.READ_UNCOMMITTED);
    }

    public long logEndOffset() throws Exception {
        return highWatermark();
    }

    public long lastStableOffset() throws Exception {
        return node.client.offset(id, ListOffsetsRequest.LATEST_TIMESTAMP, IsolationLevel.READ_COMMITTED);
    }
}
