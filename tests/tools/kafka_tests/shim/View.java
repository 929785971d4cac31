package shim;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.ParameterizedType;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import javassist.util.proxy.Proxy;
import javassist.util.proxy.ProxyFactory;
import org.objenesis.ObjenesisHelper;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * A stand-in for components of Kafka's servers, which gets its results from chronik through the Kafka protocol.
 *
 * <p>A call on the component runs the view's public method with the same name and parameters, or throws
 * {@link NeedsInternals}. The view may omit trailing parameters. Matching by name lets one shim serve several releases,
 * between which Kafka moves these classes from Scala to Java.
 */
abstract class View {
    private static final Map<Class<?>, Class<?>> PROXY_CLASSES = new ConcurrentHashMap<>();

    final Object as(Class<?> component) {
        Proxy proxy = (Proxy) ObjenesisHelper.newInstance(PROXY_CLASSES.computeIfAbsent(component, View::proxyClass));
        proxy.setHandler((self, called, original, arguments) -> invoke(called, arguments));
        return proxy;
    }

    private static Class<?> proxyClass(Class<?> component) {
        if (Modifier.isFinal(component.getModifiers())) {
            throw new NeedsInternals(component.getSimpleName());
        }
        ProxyFactory factory = new ProxyFactory();
        if (component.isInterface()) {
            factory.setInterfaces(new Class<?>[] {component});
        } else {
            factory.setSuperclass(component);
        }
        // Scala compiles default arguments into methods.
        factory.setFilter(method ->
                method.getDeclaringClass() != Object.class && !method.getName().contains("$default$"));
        return factory.createClass();
    }

    private Object invoke(Method called, Object[] arguments) throws Throwable {
        for (Method own : getClass().getMethods()) {
            int count = own.getParameterCount();
            if (own.getName().equals(called.getName())
                    && Arrays.equals(own.getParameterTypes(), Arrays.copyOf(called.getParameterTypes(), count))) {
                try {
                    return convert(own.invoke(this, Arrays.copyOf(arguments, count)), called);
                } catch (InvocationTargetException wrapper) {
                    throw wrapper.getCause();
                }
            }
        }
        throw new NeedsInternals(called.getDeclaringClass().getSimpleName() + "." + called.getName());
    }

    private static Object convert(Object result, Method called) {
        Class<?> type = called.getReturnType();
        if (result instanceof Optional<?> optional) {
            Object value = optional.orElse(null);
            if (value instanceof View view) {
                var container = (ParameterizedType) called.getGenericReturnType();
                value = view.as((Class<?>) container.getActualTypeArguments()[0]);
            }
            return type == Option.class ? Option.apply(value) : Optional.ofNullable(value);
        }
        if (result instanceof List<?> list && !type.isInstance(list)) {
            return CollectionConverters.asScala(list).toList();
        }
        return result instanceof View view ? view.as(type) : result;
    }
}
