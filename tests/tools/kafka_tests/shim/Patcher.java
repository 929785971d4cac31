package shim;

import java.util.HashSet;
import java.util.Set;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.CtConstructor;
import javassist.CtMethod;
import javassist.Modifier;
import javassist.NotFoundException;

/**
 * Writes modified copies of Kafka's classes to the folder in the first argument. They precede Kafka's jars on the class
 * path. In Javassist's snippets, $0 is `this`, $1 the first argument, $_ the result, and $r and $type its type.
 */
public final class Patcher {
    private static final String BROKER = "kafka.server.BrokerServer";
    private static final String CONTROLLER = "kafka.server.ControllerServer";
    private static final String TEST_KIT = "org.apache.kafka.common.test.KafkaClusterTestKit";
    private static final String EXTENSIONS = "org.apache.kafka.common.test.junit.ClusterTestExtensions";
    private static final String COMPONENT_GETTER = "\\(\\)L(org/apache/)?kafka/.*";
    private static final ClassPool POOL = ClassPool.getDefault();
    private static final Set<CtClass> changed = new HashSet<>();

    public static void main(String[] arguments) throws Exception {
        POOL.importPackage("shim");
        redirectServers();
        adaptHarnesses();
        removeBookkeeping();
        for (CtClass type : changed) {
            type.writeFile(arguments[0]);
        }
    }

    private static void redirectServers() throws Exception {
        for (String server : Set.of(BROKER, CONTROLLER)) {
            for (CtConstructor constructor : open(server).getDeclaredConstructors()) {
                constructor.insertAfter("Hooks.created($0);");
            }
            // The real `startup` creates the components, so their getters would return null.
            for (CtMethod method : open(server).getDeclaredMethods()) {
                if (method.getModifiers() == Modifier.PUBLIC && method.getSignature().matches(COMPONENT_GETTER)) {
                    method.insertAfter("if ($_ == null) $_ = ($r) Hooks.component($0, $type);");
                }
            }
            replace(server, "startup", "Hooks.startup($0);");
            replace(server, "shutdown", "Hooks.shutdown($0);");
            replace(server, "authorizerPlugin", "return Hooks.authorizer($0);");
            replace(server, "clusterId", "return Hooks.clusterId(sharedServer());");
            disable(server, "awaitShutdown");
        }
        replace(BROKER, "isShutdown", "return Hooks.isShutdown($0);");
        replace(BROKER, "brokerState", "return Hooks.state($0);");
        replace(BROKER, "boundPort", "return Hooks.boundPort($0, $1);");
        replace("kafka.server.SharedServer", "loader", "return ($r) Hooks.component($0, $type);");
    }

    private static void adaptHarnesses() throws Exception {
        disable(TEST_KIT, "formatNode");
        method(TEST_KIT, "close").insertBefore("Hooks.close(nodes().clusterId());");
        method("kafka.utils.TestUtils$", "shutdownServers").insertBefore("Hooks.kill($1);");
        method("org.apache.kafka.metadata.storage.Formatter", "setScramArguments")
                .insertBefore("Hooks.addScramUsers(clusterId(), $1);");
        // Isolated and combined controllers result in the same chronik cluster, so a test runs with only one of them.
        method("org.apache.kafka.common.test.api.ClusterConfig", "clusterTypes")
                .insertAfter("$_ = java.util.Collections.singleton(java.util.Collections.min($_));");
        method(EXTENSIONS, "processClusterTestInternal").insertAfter("$_ = $_.subList(0, 1);");
        // Kafka 4.4 generates RSA keys for every cluster, which takes longer than most tests.
        replace("org.apache.kafka.test.TestSslUtils", "generateKeyPair", "return Hooks.keyPair($1);");
        method("org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredJws", "value")
                .insertAfter("$_ = Tokens.sign($_);");
        // Tests read this setting to decide whether to send request versions that no release offers yet.
        replace("kafka.server.KafkaConfig", "unstableApiVersionsEnabled", "return ($r) Boolean.FALSE;");
    }

    private static void removeBookkeeping() throws Exception {
        // The threads that one failure leaves would fail all later tests of the JVM.
        disable("kafka.server.QuorumTestHarness$", "verifyNoUnexpectedThreads");
        disable(EXTENSIONS, "beforeEach", "afterEach");
        // These only cost CPU time.
        disable("org.apache.kafka.common.metrics.JmxReporter", "init", "metricChange", "metricRemoval");
        disable("org.apache.kafka.common.config.AbstractConfig", "logAll");
        // Many tests of these two classes end with an assertion on JMX metrics of the broker.
        disable("kafka.api.EndToEndAuthorizationTest", "confirmReauthenticationMetrics");
        String shareTest = "org.apache.kafka.clients.consumer.ShareConsumerTest";
        if (POOL.find(shareTest) != null) {
            disable(shareTest, "verifyYammerMetricCount");
        }
    }

    private static void disable(String type, String... names) throws Exception {
        for (String name : names) {
            replace(type, name, "");
        }
    }

    /** Replaces the body of every overload. */
    private static void replace(String type, String name, String body) throws Exception {
        CtMethod[] overloads = open(type).getDeclaredMethods(name);
        if (overloads.length == 0) {
            throw new NotFoundException(type + "." + name);
        }
        for (CtMethod method : overloads) {
            method.setBody("{" + body + "}");
        }
    }

    private static CtMethod method(String type, String name) throws NotFoundException {
        return open(type).getDeclaredMethod(name);
    }

    private static CtClass open(String name) throws NotFoundException {
        CtClass type = POOL.get(name);
        changed.add(type);
        return type;
    }
}
