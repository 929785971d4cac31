package shim;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.net.NetworkInterface;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import org.apache.kafka.test.MockConsumerInterceptor;
import org.apache.kafka.test.MockProducerInterceptor;
import org.junit.platform.commons.annotation.Testable;
import org.junit.platform.commons.support.AnnotationSupport;
import org.junit.platform.commons.support.HierarchyTraversalMode;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * Executes one JSON command per line of its input. For each, it prints events as JSON lines, and then an empty object.
 * Tests change global state such as System.out and the JAAS configuration, so a JVM runs one test at a time.
 */
public final class Runner implements TestExecutionListener {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final PrintStream EVENTS = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    private static final PrintStream ERRORS = System.err;

    /** Runs the methods of a class. Without methods, it lists them. */
    public record Command(String testClass, List<String> methods, String logPrefix) {}

    public static void main(String[] arguments) throws Exception {
        for (NetworkInterface device : Collections.list(NetworkInterface.getNetworkInterfaces())) {
            if (!device.isLoopback()) {
                throw new IllegalStateException("expected a network namespace with only loopback, found " + device);
            }
        }
        try (var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))) {
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                Command command = JSON.readValue(line, Command.class);
                Class<?> type = Class.forName(command.testClass, false, Runner.class.getClassLoader());
                if (command.methods == null) {
                    list(type);
                } else {
                    run(type, command);
                }
                emit(Map.of());
            }
        } catch (Throwable error) {
            error.printStackTrace(ERRORS);
        }
        // Threads that tests have left would keep the JVM alive.
        Runtime.getRuntime().halt(0);
    }

    private static void list(Class<?> type) {
        boolean sharesCluster = Arrays.stream(type.getDeclaredFields())
                .filter(field -> Modifier.isStatic(field.getModifiers()))
                .anyMatch(field -> field.getType().getSimpleName().equals("EmbeddedKafkaCluster"));
        List<String> names = tests(type).stream().map(Method::getName).distinct().sorted().toList();
        emit(Map.of("methods", names, "sharesCluster", sharesCluster));
    }

    /** In a class that uses @ClusterTest or its variants, the other tests have no broker and are left out. */
    private static List<Method> tests(Class<?> type) {
        List<Method> all =
                AnnotationSupport.findAnnotatedMethods(type, Testable.class, HierarchyTraversalMode.TOP_DOWN);
        List<Method> withCluster = all.stream().filter(method -> Arrays.stream(method.getAnnotations())
                .anyMatch(annotation -> annotation.annotationType().getSimpleName().startsWith("Cluster"))).toList();
        return withCluster.isEmpty() ? all : withCluster;
    }

    private static void run(Class<?> type, Command command) throws Exception {
        var selectors = tests(type).stream()
                .filter(method -> command.methods.contains(method.getName()))
                .map(method -> DiscoverySelectors.selectMethod(type, method));
        var request = LauncherDiscoveryRequestBuilder.request()
                .selectors(selectors.toList())
                .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
                // The Scala tests read their parameters from the display name.
                .configurationParameter("junit.jupiter.params.displayname.default",
                        "{displayName}.{argumentsWithNames}")
                // The driver enforces one timeout for all tests.
                .configurationParameter("junit.jupiter.execution.timeout.mode", "disabled");
        // Some tests expect to be the first in their JVM that uses these static counters.
        MockConsumerInterceptor.resetCounters();
        MockProducerInterceptor.resetCounters();
        Log.CURRENT.switchTo(command.logPrefix);
        LauncherFactory.create().execute(request.build(), new Runner());
        Cluster.closeAll();
    }

    @Override
    public void executionStarted(TestIdentifier test) {
        if (test.isTest()) {
            report(test, "started", test.getDisplayName());
        }
    }

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        report(test, "skipped", reason);
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        result.getThrowable().ifPresent(error -> error.printStackTrace(Log.CURRENT));
        List<String> causes = new ArrayList<>();
        for (Throwable cause = result.getThrowable().orElse(null); cause != null; cause = cause.getCause()) {
            causes.add(cause.getClass().getSimpleName() + ": " + cause.getMessage());
        }
        String status = switch (result.getStatus()) {
            case SUCCESSFUL -> "passed";
            case ABORTED -> "skipped";
            case FAILED -> "failed";
        };
        if (test.isTest() || !causes.isEmpty()) {
            report(test, status, String.join("; caused by ", causes));
        }
    }

    /** The method is empty for the setup and teardown of a class. The variant counts parameter sets from 1. */
    private void report(TestIdentifier test, String status, String message) {
        String method = test.getSource().orElse(null) instanceof MethodSource source ? source.getMethodName() : "";
        String segment = test.getUniqueIdObject().getLastSegment().getValue();
        int variant = segment.startsWith("#") ? Integer.parseInt(segment.substring(1)) : 1;
        Log.CURRENT.printf("=== %s[%d] %s: %s%n", method, variant, status, message);
        emit(Map.of("method", method, "variant", variant, "status", status, "message", message));
    }

    private static void emit(Map<String, ?> event) {
        EVENTS.println(JSON.valueToTree(event).toString());
    }
}
