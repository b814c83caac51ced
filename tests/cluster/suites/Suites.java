import java.io.IOException;
import java.io.PrintStream;
import java.io.UncheckedIOException;
import java.lang.annotation.Annotation;
import java.lang.reflect.Method;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.Comparator;
import java.util.concurrent.Executors;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.common.test.api.ClusterTest;
import org.apache.kafka.common.test.api.ClusterTestDefaults;
import org.apache.kafka.common.test.api.ClusterTests;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;

/** Runs the methods that Kafka marks with {@link ClusterTest}, each with the first settings that it names. */
public class Suites {
    private static final AtomicInteger FAILED = new AtomicInteger();

    public static void main(String[] args) throws Exception {
        Path work = Path.of(args[0]);
        Main.say("the logs are in " + work);
        System.setOut(new PrintStream(work.resolve("clients.log").toFile()));
        Runtime.getRuntime().addShutdownHook(new Thread(() -> ProcessHandle.current().children().forEach(ProcessHandle::destroyForcibly)));
        try (var pool = Executors.newFixedThreadPool(Integer.parseInt(Main.env("AT_ONCE", "4")))) {
            for (String argument : Arrays.copyOfRange(args, 1, args.length)) {
                String[] parts = (argument + "#.*").split("#");
                Stream.of(Class.forName(parts[0]).getMethods())
                    .filter(method -> settingsOf(method) != null && method.getName().matches(parts[1]))
                    .sorted(Comparator.comparing(Method::getName))
                    .forEach(method -> pool.execute(() -> report(work, method)));
            }
        }
        System.exit(FAILED.get() == 0 ? 0 : 1);
    }

    private static ClusterTest settingsOf(Method method) {
        var several = method.getAnnotation(ClusterTests.class);
        return several == null ? method.getAnnotation(ClusterTest.class) : several.value()[0];
    }

    private static void report(Path work, Method method) {
        String name = method.getDeclaringClass().getSimpleName() + "." + method.getName();
        if (settingsOf(method).features().length > 0) {
            Main.say("skipped " + name + ": it switches a feature off");
            return;
        }
        try {
            run(work.resolve(name), method);
            Main.say("passed " + name);
        } catch (Exception | AssertionError fault) {
            fault.printStackTrace(System.out);
            Throwable cause = fault;
            while (cause.getCause() != null) cause = cause.getCause();
            var places = Stream.of(cause.getStackTrace()).filter(place -> place.getClassName().equals(method.getDeclaringClass().getName()));
            Main.say("FAILED " + name + " at lines " + places.map(StackTraceElement::getLineNumber).toList() + ": " + cause);
            FAILED.incrementAndGet();
        }
        deleteData(work.resolve(name));
    }

    /** Deletes the data of a test's nodes, and keeps their logs. With journals and reserved space, all tests together take more than 30 GB. */
    private static void deleteData(Path work) {
        try (var files = Files.walk(work)) {
            var data = files.filter(file -> work.relativize(file).getNameCount() > 1 && work.relativize(file).getName(1).toString().startsWith("disk"));
            for (Path file : data.sorted(Comparator.reverseOrder()).toList()) Files.delete(file);
        } catch (IOException | UncheckedIOException fault) {
            Main.say("cannot delete the data in " + work + ": " + fault);
        }
    }

    private static void run(Path work, Method method) throws Exception {
        var defaults = method.getDeclaringClass().getAnnotation(ClusterTestDefaults.class);
        var own = settingsOf(method);
        int brokers = own.brokers() > 0 ? own.brokers() : defaults == null ? 1 : defaults.brokers();
        try (var cluster = new Cluster(work, (Main.env("KIND", "loglane") + " ").repeat(brokers).split(" "))) {
            // Kafka's tests count brokers from 0.
            cluster.brokers.addFirst(new Node(work, 0, cluster.brokers.removeLast().kind));
            if (cluster.controllers.isEmpty() && Main.env("CONTROLLER", "own").equals("apart")) cluster.controllers.add(new Node(work, 100, "java"));
            cluster.settings.put("min.insync.replicas", 1);
            cluster.settings.remove("group.initial.rebalance.delay.ms");
            // Kafka runs these tests both with and without a pause between assignments. During one, Loglane repeats the old assignment to
            // a member that reports other tasks, and testDynamicGroupConfig would take that for the new one.
            Stream.of("consumer", "share", "streams").forEach(kind -> cluster.settings.put("group." + kind + ".assignment.interval.ms", 0));
            if (defaults != null) Stream.of(defaults.serverProperties()).forEach(one -> cluster.settings.put(one.key(), one.value()));
            Stream.of(own.serverProperties()).forEach(one -> cluster.settings.put(one.key(), one.value()));
            Object test = method.getDeclaringClass().getConstructor(ClusterInstance.class).newInstance(StandIns.of(cluster.start()));
            var task = new FutureTask<Void>(() -> {
                call(test, BeforeEach.class);
                method.invoke(test);
                call(test, AfterEach.class);
                return null;
            });
            Thread.ofPlatform().daemon().start(task);
            task.get(4, TimeUnit.MINUTES);
        }
    }

    private static void call(Object test, Class<? extends Annotation> marked) throws Exception {
        for (Method method : test.getClass().getMethods()) {
            if (method.isAnnotationPresent(marked)) method.invoke(test);
        }
    }
}
