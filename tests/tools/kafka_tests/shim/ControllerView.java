package shim;

import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.raft.LogOffsetMetadata;

/** Stands in for the controller, its metadata log, and the loaders that apply that log on brokers. */
final class ControllerView extends View {
    private final Cluster cluster;

    ControllerView(Cluster cluster) {
        this.cluster = cluster;
    }

    public boolean isActive() {
        return true;
    }

    public CompletableFuture<Void> waitForReadyBrokers() throws Exception {
        cluster.launch();
        return CompletableFuture.completedFuture(null);
    }

    public CompletableFuture<?> findAllTopicIds() throws Exception {
        return CompletableFuture.completedFuture(topicIds(cluster.anyNode()));
    }

    public CompletableFuture<?> findTopicIds() throws Exception {
        Map<String, ResultOrError<Uuid>> results = new HashMap<>();
        topicIds(cluster.anyNode()).forEach((name, id) -> results.put(name, new ResultOrError<>(id)));
        return CompletableFuture.completedFuture(results);
    }

    public int boundPort() {
        throw new NeedsInternals("the controller's listener");
    }

    public View raftLog() {
        return this;
    }

    public LogOffsetMetadata endOffset() {
        return new LogOffsetMetadata(1);
    }

    /** The harnesses wait for this offset to reach the end of the log. It does when all nodes have the same topics. */
    public long lastAppliedOffset() throws Exception {
        Set<Map<String, Uuid>> states = new HashSet<>();
        for (Node node : cluster.startedNodes()) {
            states.add(topicIds(node));
        }
        return states.size() <= 1 ? endOffset().offset() : -1;
    }

    private static Map<String, Uuid> topicIds(Node node) throws Exception {
        Map<String, Uuid> ids = new HashMap<>();
        node.client.metadata().topics().forEach(topic -> ids.put(topic.name(), topic.topicId()));
        return ids;
    }
}
