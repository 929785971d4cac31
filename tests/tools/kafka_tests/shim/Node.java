package shim;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.utils.Utils;

/** One chronik-server process. It keeps its ports and its data when a test restarts the broker. */
final class Node {
    static final String HOST = "127.0.0.1";
    // The JVM has its own network namespace, so all ports below the ephemeral range are free.
    private static final int FIRST_PORT = 20_000;
    private static final int PORT_COUNT = 10_000;
    private static final long TIMEOUT_SECONDS = 60;
    private static final long POLL_MILLIS = 100;
    private static final AtomicInteger usedPorts = new AtomicInteger();

    final Cluster cluster;
    final int id;
    final int raftPort = unusedPort();
    final Client client = new Client(this);
    final List<Relay> relays = new CopyOnWriteArrayList<>();
    volatile KafkaConfig config;
    /** Whether the test has started the broker. The process may start later: see {@link Cluster}. */
    volatile boolean started;
    private final Map<String, Integer> ports = new ConcurrentHashMap<>();
    private volatile Process process;
    private Path log;

    Node(Cluster cluster, int id) {
        this.cluster = cluster;
        this.id = id;
    }

    static int unusedPort() {
        return FIRST_PORT + usedPorts.getAndIncrement() % PORT_COUNT;
    }

    int port(String listener) {
        return ports.computeIfAbsent(listener.toUpperCase(Locale.ROOT), name -> unusedPort());
    }

    void spawn() throws Exception {
        if (process != null && process.isAlive()) {
            return;
        }
        log = Log.CURRENT.file("node" + id);
        process = new Configuration(this).command()
                .redirectErrorStream(true)
                .redirectOutput(ProcessBuilder.Redirect.appendTo(log.toFile()))
                .start();
    }

    void awaitPeers(List<Node> peers) throws Exception {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_SECONDS);
        while (!lists(peers)) {
            if (process.waitFor(POLL_MILLIS, TimeUnit.MILLISECONDS)) {
                kill();
                List<String> lines = Files.readAllLines(log);
                throw failure("exited: " + lines.subList(Math.max(0, lines.size() - 2), lines.size()));
            }
            if (System.nanoTime() > deadline) {
                throw failure("is not ready after " + TIMEOUT_SECONDS + " s");
            }
        }
    }

    private boolean lists(List<Node> peers) throws Exception {
        try {
            var brokers = client.metadata().brokers();
            return peers.stream().allMatch(peer -> brokers.find(peer.id) != null);
        } catch (IOException notListeningYet) {
            return false;
        }
    }

    void terminate() throws InterruptedException {
        process.destroy();
        boolean exited = process.waitFor(TIMEOUT_SECONDS, TimeUnit.SECONDS);
        kill();
        if (!exited) {
            throw failure("still ran " + TIMEOUT_SECONDS + " s after SIGTERM");
        }
    }

    private IllegalStateException failure(String what) {
        return new IllegalStateException("chronik-server " + what + "; see " + log);
    }

    void kill() {
        started = false;
        if (process != null) {
            process.destroyForcibly().onExit().orTimeout(TIMEOUT_SECONDS, TimeUnit.SECONDS).join();
        }
        relays.forEach(relay -> Utils.closeQuietly(relay, "relay"));
        relays.clear();
        client.disconnect();
    }
}
