package shim;

import java.util.List;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.network.ListenerName;
import scala.Option;

/** Stands in for a broker's socket server, replica manager, log manager and coordinators. */
final class BrokerView extends View {
    private final Node node;

    BrokerView(Node node) {
        this.node = node;
    }

    public int boundPort(ListenerName listener) throws Exception {
        node.cluster.launch();
        return node.port(listener.value());
    }

    public int brokerId() {
        return node.id;
    }

    public KafkaConfig config() {
        return node.config;
    }

    public CompletableFuture<Void> initialUnfenceFuture() throws Exception {
        node.cluster.launch();
        return CompletableFuture.completedFuture(null);
    }

    public boolean isConsumerGroupProtocolEnabled() {
        return node.config.getList("group.coordinator.rebalance.protocols").contains("consumer");
    }

    public Option<?> authorizerPlugin() {
        return Hooks.authorizer(node);
    }

    public View metadataCache() {
        return new MetadataView(node);
    }

    public View replicaManager() {
        return this;
    }

    public View logManager() {
        return this;
    }

    /** The harnesses search these directories for Kafka's checkpoint files. */
    public List<?> liveLogDirs() {
        return List.of();
    }

    public Optional<View> onlinePartition(TopicPartition id) throws Exception {
        return node.client.partition(id)
                .filter(partition -> node.started && partition.replicaNodes().contains(node.id))
                .map(partition -> new ReplicaView(node, id));
    }

    public Optional<View> getLog(TopicPartition id) throws Exception {
        return onlinePartition(id);
    }

    public Optional<View> localLog(TopicPartition id) throws Exception {
        return onlinePartition(id);
    }

    public View getPartitionOrException(TopicPartition id) throws Exception {
        return onlinePartition(id).orElseThrow();
    }

    public View localLogOrException(TopicPartition id) throws Exception {
        return onlinePartition(id).orElseThrow();
    }

    public Properties groupMetadataTopicConfigs() {
        Properties settings = new Properties();
        settings.put("cleanup.policy", "compact");
        return settings;
    }

    public Properties transactionTopicConfigs() {
        return groupMetadataTopicConfigs();
    }
}
