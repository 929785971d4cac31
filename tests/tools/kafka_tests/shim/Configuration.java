package shim;

import static java.util.stream.Collectors.joining;

import java.io.File;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.util.Collection;
import java.util.Collections;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.KafkaPrincipalBuilder;
import org.apache.kafka.common.security.auth.PlaintextAuthenticationContext;
import org.apache.kafka.common.security.plain.PlainLoginModule;

/** Turns the properties that a test gave a Kafka broker into a server.properties file and a command for chronik. */
final class Configuration {
    private static final String JAAS_FILE = "java.security.auth.login.config";
    /** Settings that describe the directories, addresses and controllers of the Kafka cluster. */
    private static final List<String> REPLACED = List.of(
            "advertised.listeners", "broker.id", "controller.listener.names", "controller.quorum.bootstrap.servers",
            "controller.quorum.voters", "inter.broker.listener.name", "listener.security.protocol.map", "listeners",
            "log.dir", "log.dirs", "metadata.log.dir", "process.roles", "security.inter.broker.protocol");
    private static final Map<String, String> DEFAULTS = Map.of(
            // Tests rely on Kafka's defaults.
            "default.replication.factor", "1",
            "min.insync.replicas", "1",
            // 50 partitions would take most of a short test's CPU time.
            "share.coordinator.state.topic.num.partitions", "3",
            // Many clusters share the machine, and a starved node must not count as failed.
            "chronik.node.timeout.ms", "5000",
            "chronik.node.heartbeat.interval.ms", "500",
            "chronik.raft.election.timeout.ms", "1500",
            "chronik.raft.heartbeat.interval.ms", "400",
            "chronik.disk.stall.timeout.ms", "60000",
            "chronik.raft.secret", "secret-of-a-test-cluster");

    private final Node node;
    private final Path folder;
    private final Properties settings = new Properties();

    Configuration(Node node) throws Exception {
        this.node = node;
        folder = Files.createDirectories(node.cluster.folder.resolve("node" + node.id));
    }

    ProcessBuilder command() throws Exception {
        settings.putAll(DEFAULTS);
        node.cluster.controller.config().originals().forEach(this::copy);
        node.config.originals().forEach(this::copy);
        settings.put("node.id", String.valueOf(node.id));
        addClientListeners();
        selectFeatures();
        convertKeyStores();

        Path file = folder.resolve("server.properties");
        ProcessBuilder command = new ProcessBuilder(
                System.getProperty("shim.server"), "--config", file.toString(),
                "--data-dir", folder.resolve("data").toString(), "--durability", "os", "--shards", "1");
        addPeers(command.command());
        command.environment().keySet().removeIf(name -> name.startsWith("KAFKA_") || name.startsWith("CHRONIK_"));
        String jaasFile = System.getProperty(JAAS_FILE);
        if (jaasFile != null && new File(jaasFile).exists()) {
            command.environment().put("KAFKA_OPTS", "-D" + JAAS_FILE + "=" + jaasFile);
        }
        try (var output = Files.newOutputStream(file)) {
            settings.store(output, null);
        }
        return command;
    }

    private void copy(String name, Object value) {
        if (value != null && !REPLACED.contains(name)) {
            settings.put(name, text(value));
        }
    }

    private static String text(Object value) {
        if (value instanceof Password password) {
            return password.value();
        }
        if (value instanceof Collection<?> values) {
            return values.stream().map(Configuration::text).collect(joining(","));
        }
        return value instanceof Class<?> type ? type.getName() : value.toString();
    }

    private void addPeers(List<String> command) {
        List<Node> founders = node.cluster.founders;
        if (founders.contains(node)) {
            append("listeners", "CONTROLLER://" + raftAddress(node));
            append("listener.security.protocol.map", "CONTROLLER:PLAINTEXT");
            settings.put("controller.listener.names", "CONTROLLER");
            settings.put("process.roles", "broker,controller");
            founders.forEach(voter -> append("controller.quorum.voters", voter.id + "@" + raftAddress(voter)));
        } else {
            String peers = founders.stream().map(Configuration::raftAddress).collect(joining(","));
            command.addAll(List.of("--raft-addr", raftAddress(node), "--join", peers));
        }
    }

    private static String raftAddress(Node node) {
        return Node.HOST + ":" + node.raftPort;
    }

    private void addClientListeners() throws Exception {
        String principalBuilder = (String) settings.remove("principal.builder.class");
        Integer plaintextPort = null;
        for (String listener : text(node.config.originals().get("listeners")).split(",")) {
            ListenerName listenerName = ListenerName.normalised(listener.split(":")[0].trim());
            String name = listenerName.value();
            if (node.config.controllerListenerNames().contains(name)) {
                continue;
            }
            String protocol = node.config.effectiveListenerSecurityProtocolMap().get(listenerName).name;
            if (principalBuilder == null) {
                addListener(name, protocol, node.port(name));
                plaintextPort = protocol.equals("PLAINTEXT") ? (Integer) node.port(name) : plaintextPort;
            } else {
                String user = principal(principalBuilder, name, protocol);
                int hiddenPort = node.port(name + " behind its relay");
                addPlainListener(name, hiddenPort, user);
                node.relays.add(new Relay(node.port(name), hiddenPort, user));
            }
        }
        // Tests can see an additional listener, so the shim adds its own only if it cannot use theirs.
        if (plaintextPort != null && settings.getProperty("authorizer.class.name", "").isEmpty()) {
            node.client.use(plaintextPort, null);
        } else {
            addPlainListener("SHIM", node.port("SHIM"), "shim");
            settings.merge("super.users", "User:shim", (users, user) -> users + ";" + user);
            node.client.use(node.port("SHIM"), "shim");
        }
        if (settings.getProperty("sasl.enabled.mechanisms", "").contains("OAUTHBEARER")) {
            Path keySet = Files.writeString(folder.resolve("jwks.json"), Tokens.keySet());
            settings.put("sasl.oauthbearer.jwks.endpoint.url", keySet.toUri().toString());
        }
    }

    /** Returns the user that a test's principal builder assigns to all clients of a listener. */
    private static String principal(String builderClass, String listener, String protocol) throws Exception {
        if (protocol.equals("PLAINTEXT")) {
            var constructor = Class.forName(builderClass).getDeclaredConstructor();
            constructor.setAccessible(true);
            var context = new PlaintextAuthenticationContext(InetAddress.getLoopbackAddress(), listener);
            KafkaPrincipal principal = ((KafkaPrincipalBuilder) constructor.newInstance()).build(context);
            if (principal.getPrincipalType().equals(KafkaPrincipal.USER_TYPE)) {
                return principal.getName();
            }
        }
        throw new NeedsInternals("the principal builder " + builderClass);
    }

    private void addPlainListener(String name, int boundPort, String user) {
        addListener(name, "SASL_PLAINTEXT", boundPort);
        String prefix = "listener.name." + name.toLowerCase(Locale.ROOT);
        settings.put(prefix + ".sasl.enabled.mechanisms", "PLAIN");
        settings.put(prefix + ".plain.sasl.jaas.config",
                "%s required user_%s=\"%s\";".formatted(PlainLoginModule.class.getName(), user, Connection.PASSWORD));
    }

    private void addListener(String name, String protocol, int boundPort) {
        append("listeners", name + "://" + Node.HOST + ":" + boundPort);
        append("advertised.listeners", name + "://localhost:" + node.port(name));
        append("listener.security.protocol.map", name + ":" + protocol);
    }

    private void append(String name, String entry) {
        settings.merge(name, entry, (entries, last) -> entries + "," + last);
    }

    /** chronik has no selectable feature levels, but settings with the same effect on clients. */
    private void selectFeatures() {
        var features = node.cluster.controller.bootstrapMetadata();
        boolean onlyMetadataVersion = features.records().size() == 1;
        if (onlyMetadataVersion) {
            return;
        }
        if (features.featureLevel("transaction.version") < 2) {
            settings.put("chronik.kafka.version", "3.9");
            settings.putIfAbsent("group.coordinator.rebalance.protocols", "classic,consumer");
        }
        if (features.featureLevel("streams.version") == 0) {
            settings.put("group.coordinator.rebalance.protocols", "classic,consumer");
        }
        if (features.featureLevel("group.version") == 0) {
            settings.put("group.coordinator.rebalance.protocols", "classic");
        }
    }

    /** Converts the JKS stores that the tests generate to PKCS #12, as the manual tells operators to. */
    private void convertKeyStores() throws Exception {
        for (String name : settings.stringPropertyNames()) {
            String storePassword = settings.getProperty(name.replace(".location", ".password"));
            if (!name.endsWith("store.location") || storePassword == null) {
                continue;
            }
            char[] password = storePassword.toCharArray();
            KeyStore source = KeyStore.getInstance(new File(settings.getProperty(name)), password);
            KeyStore target = KeyStore.getInstance("PKCS12");
            target.load(null, null);
            for (String alias : Collections.list(source.aliases())) {
                var protection = source.isKeyEntry(alias) ? new KeyStore.PasswordProtection(password) : null;
                target.setEntry(alias, source.getEntry(alias, protection), protection);
            }
            Path file = folder.resolve(name + ".p12");
            try (var output = Files.newOutputStream(file)) {
                target.store(output, password);
            }
            settings.put(name, file.toString());
        }
    }
}
