package shim;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.LeaderRecoveryState;

/** Stands in for a broker's metadata cache. */
final class MetadataView extends View {
    private final Node node;

    MetadataView(Node node) {
        this.node = node;
    }

    public boolean hasAliveBroker(int id) throws Exception {
        return node.client.metadata().brokers().find(id) != null;
    }

    public List<?> getAliveBrokerNodes(ListenerName listener) throws Exception {
        return node.client.metadata().brokers().stream().map(broker -> endpoint(broker.nodeId(), listener)).toList();
    }

    public Set<String> getAllTopics() throws Exception {
        return node.client.metadata().topics().stream().map(topic -> topic.name()).collect(Collectors.toSet());
    }

    public boolean contains(String topic) throws Exception {
        return node.client.topic(topic).isPresent();
    }

    public boolean contains(TopicPartition id) throws Exception {
        return node.client.partition(id).isPresent();
    }

    public Optional<Integer> numPartitions(String name) throws Exception {
        return node.client.topic(name).map(topic -> topic.partitions().size());
    }

    public Uuid getTopicId(String name) throws Exception {
        return node.client.topic(name).map(topic -> topic.topicId()).orElse(Uuid.ZERO_UUID);
    }

    public Optional<String> getTopicName(Uuid id) throws Exception {
        var topics = node.client.metadata().topics().stream();
        return topics.filter(topic -> topic.topicId().equals(id)).map(topic -> topic.name()).findFirst();
    }

    public Properties topicConfig(String topic) throws Exception {
        return node.client.settings(ConfigResource.Type.TOPIC, topic);
    }

    public Optional<LeaderAndIsr> getLeaderAndIsr(String topic, int index) throws Exception {
        return node.client.partition(new TopicPartition(topic, index)).map(partition -> new LeaderAndIsr(
                partition.leaderId(), partition.leaderEpoch(), partition.isrNodes(), LeaderRecoveryState.RECOVERED, 0));
    }

    public Optional<?> getPartitionLeaderEndpoint(String topic, int index, ListenerName listener) throws Exception {
        return getLeaderAndIsr(topic, index).map(state -> endpoint(state.leader(), listener));
    }

    public Map<Integer, ?> getPartitionReplicaEndpoints(TopicPartition id, ListenerName listener) throws Exception {
        var replicas = node.client.partition(id).orElseThrow().replicaNodes().stream();
        return replicas.collect(Collectors.toMap(replica -> replica, replica -> endpoint(replica, listener)));
    }

    private org.apache.kafka.common.Node endpoint(int id, ListenerName listener) {
        if (id < 0) {
            return org.apache.kafka.common.Node.noNode();
        }
        return new org.apache.kafka.common.Node(id, "localhost", node.cluster.node(id).port(listener.value()));
    }
}
