package shim;

import java.io.File;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListMap;
import kafka.server.ControllerServer;
import org.apache.kafka.common.utils.Utils;

/**
 * The chronik nodes that replace the brokers of one Kafka cluster.
 *
 * <p>The harnesses create and start brokers one by one, but a new chronik cluster needs the list of its voters. The
 * processes therefore start when a test first uses a broker. Brokers that start after that join the running cluster.
 */
final class Cluster {
    private static final Map<String, Cluster> BY_ID = new ConcurrentHashMap<>();

    final Path folder;
    volatile ControllerServer controller;
    volatile List<String> scramUsers = List.of();
    volatile List<Node> founders = List.of();
    private final Map<Integer, Node> nodes = new ConcurrentSkipListMap<>();

    private Cluster(String id) {
        folder = Path.of(System.getProperty("java.io.tmpdir"), "cluster-" + id);
    }

    static Cluster withId(String id) {
        return BY_ID.computeIfAbsent(id, Cluster::new);
    }

    /** Ends the clusters that failed tests have left running. */
    static void closeAll() throws IOException {
        for (Cluster cluster : BY_ID.values()) {
            cluster.close();
        }
        BY_ID.clear();
    }

    Node node(int nodeId) {
        return nodes.computeIfAbsent(nodeId, key -> new Node(this, nodeId));
    }

    List<Node> startedNodes() {
        return nodes.values().stream().filter(node -> node.started).toList();
    }

    Node anyNode() {
        return startedNodes().stream().findFirst()
                .orElseThrow(() -> new NeedsInternals("a controller without brokers"));
    }

    synchronized void start(Node node) throws Exception {
        // The harnesses list these directories after they delete a topic.
        node.config.logDirs().forEach(directory -> new File(directory).mkdirs());
        node.started = true;
        if (!founders.isEmpty()) {
            node.spawn();
            // Without a majority, a node becomes ready only after the test has started the next one.
            if (2 * startedNodes().size() > nodes.size()) {
                awaitReady();
            }
        }
    }

    synchronized void stop(Node node) throws Exception {
        if (node.started) {
            launch();
            node.terminate();
        }
    }

    /** Starts the processes of a new cluster. Later calls do nothing. */
    synchronized void launch() throws Exception {
        if (!founders.isEmpty()) {
            return;
        }
        founders = startedNodes();
        for (Node node : founders) {
            node.spawn();
        }
        awaitReady();
        for (String user : scramUsers) {
            anyNode().client.addScramUser(user);
        }
    }

    private void awaitReady() throws Exception {
        for (Node node : startedNodes()) {
            node.awaitPeers(startedNodes());
        }
    }

    synchronized void close() throws IOException {
        nodes.values().forEach(Node::kill);
        // Some tests use the same id for their next cluster.
        founders = List.of();
        Utils.delete(folder.toFile());
    }
}
