package shim;

import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import kafka.server.BrokerServer;
import kafka.server.ControllerServer;
import kafka.server.SharedServer;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.MetadataCache;
import org.apache.kafka.server.authorizer.Authorizer;
import scala.Option;
import scala.collection.Seq;
import scala.jdk.javaapi.CollectionConverters;

/** The methods that Kafka's classes call after {@link Patcher} has rewritten them. */
public final class Hooks {
    private static final Map<String, KeyPair> KEY_PAIRS = new HashMap<>();

    public static void created(BrokerServer broker) {
        node(broker).config = broker.config();
    }

    public static void created(ControllerServer controller) {
        cluster(controller.sharedServer()).controller = controller;
    }

    public static void startup(BrokerServer broker) throws Exception {
        cluster(broker.sharedServer()).start(node(broker));
    }

    public static void startup(ControllerServer controller) {
        // The Scala harness waits for this port. Nothing listens on it, because chronik has no separate controllers.
        controller.socketServerFirstBoundPortFuture().complete(Node.unusedPort());
    }

    public static void shutdown(BrokerServer broker) throws Exception {
        cluster(broker.sharedServer()).stop(node(broker));
    }

    public static void shutdown(ControllerServer controller) throws Exception {
        cluster(controller.sharedServer()).close();
    }

    public static void close(String clusterId) throws Exception {
        Cluster.withId(clusterId).close();
    }

    /** Ends a test's brokers without the handover of leaderships that a graceful shutdown would attempt. */
    public static void kill(Seq<BrokerServer> brokers) {
        CollectionConverters.asJava(brokers).forEach(broker -> node(broker).kill());
    }

    public static void addScramUsers(String clusterId, List<String> arguments) {
        Cluster.withId(clusterId).scramUsers = arguments;
    }

    /** chronik generates its own cluster id. */
    public static String clusterId(SharedServer server) throws Exception {
        return cluster(server).anyNode().client.metadata().clusterId();
    }

    public static boolean isShutdown(BrokerServer broker) {
        return !node(broker).started;
    }

    public static BrokerState state(BrokerServer broker) {
        return isShutdown(broker) ? BrokerState.SHUTTING_DOWN : BrokerState.RUNNING;
    }

    public static int boundPort(BrokerServer broker, ListenerName listener) throws Exception {
        return new BrokerView(node(broker)).boundPort(listener);
    }

    public static Option<?> authorizer(BrokerServer broker) {
        return authorizer(node(broker));
    }

    public static Option<?> authorizer(ControllerServer controller) throws Exception {
        return authorizer(cluster(controller.sharedServer()).anyNode());
    }

    static Option<?> authorizer(Node node) {
        String setting = "authorizer.class.name";
        if (node.config.getString(setting).isEmpty()) {
            return Option.empty();
        }
        return Option.apply(Plugin.wrapInstance(new AclView(node).as(Authorizer.class), null, setting));
    }

    public static Object component(BrokerServer broker, Class<?> type) {
        Node node = node(broker);
        return (MetadataCache.class.isAssignableFrom(type) ? new MetadataView(node) : new BrokerView(node)).as(type);
    }

    public static Object component(ControllerServer controller, Class<?> type) {
        return component(controller.sharedServer(), type);
    }

    public static Object component(SharedServer server, Class<?> type) {
        return new ControllerView(cluster(server)).as(type);
    }

    public static synchronized KeyPair keyPair(String algorithm) throws Exception {
        if (!KEY_PAIRS.containsKey(algorithm)) {
            KEY_PAIRS.put(algorithm, KeyPairGenerator.getInstance(algorithm).generateKeyPair());
        }
        return KEY_PAIRS.get(algorithm);
    }

    private static Cluster cluster(SharedServer server) {
        return Cluster.withId(server.clusterId());
    }

    private static Node node(BrokerServer broker) {
        return cluster(broker.sharedServer()).node(broker.config().nodeId());
    }
}
