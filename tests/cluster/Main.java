import java.io.PrintStream;
import java.nio.file.Path;
import java.time.LocalTime;
import java.util.concurrent.Callable;

/** Runs one scenario. The logs of its nodes and clients stay in its folder. */
public class Main {
    /** The log of Kafka's clients takes the place of System.out. */
    private static final PrintStream OUT = System.out;

    public static void main(String[] args) throws Exception {
        Path work = Path.of(args[1]);
        System.setOut(new PrintStream(work.resolve("clients.log").toFile()));
        Runtime.getRuntime().addShutdownHook(new Thread(() -> ProcessHandle.current().children().forEach(ProcessHandle::destroyForcibly)));
        Thread.setDefaultUncaughtExceptionHandler((_, fault) -> {
            fault.printStackTrace();
            say(args[0] + " failed; the logs are in " + work);
            System.exit(1);
        });
        switch (args[0]) {
            case "try" -> new Cluster(work).serveUntilInterrupted();
            case "handover" -> Faults.handover(new Cluster(work));
            case "kill" -> Faults.kill(new Cluster(work));
            case "stand-still" -> Faults.standStill(new Cluster(work));
            case "cut-off" -> Faults.cutOff(new Cluster(work));
            case "power-cut" -> Faults.powerCut(new Cluster(work));
            case "bad-disks" -> {
                var disks = new Disks(new Cluster(work));
                disks.full();
                disks.powerCuts();
            }
            case "replace" -> Operations.replace(new Cluster(work));
            case "combined" -> Operations.combined(new Cluster(work));
            case "alerts" -> Alerts.fireAndEnd(new Cluster(work));
            case "tokens" -> new Tokens(work).tryAll();
            case "controllers" -> Operations.controllers(new Cluster(work));
            case "racks" -> Operations.racks(new Cluster(work));
            case "tools" -> Transcript.compare(work, Operations::tools);
            case "bench" -> Bench.replication(work);
            case "idle-bench" -> Bench.idle(new Cluster(work));
            case "workers" -> Queues.workers(new Cluster(work));
            case "queue-takeover" -> Queues.takeover(new Cluster(work));
            case "queue-tools" -> Transcript.compare(work, Queues::tools);
            case "queue-bench" -> Bench.queue(work);
            case "streams" -> Counting.killed(new Cluster(work));
            default -> throw new IllegalArgumentException("no scenario is called " + args[0]);
        }
        say(args[0] + " passed");
        System.exit(0);
    }

    static void say(String text) {
        OUT.println(LocalTime.now().withNano(0) + " " + text);
    }

    static String env(String name, String otherwise) {
        return System.getenv().getOrDefault(name, otherwise);
    }

    static void check(boolean holds, String otherwise) {
        if (!holds) throw new AssertionError(otherwise);
    }

    /** Waits until something holds. An exception counts as "not yet". */
    static void until(String what, Callable<Boolean> holds) throws InterruptedException {
        Exception last = null;
        for (long end = System.nanoTime() + 240_000_000_000L; System.nanoTime() < end; Thread.sleep(200)) {
            try {
                if (holds.call()) return;
            } catch (Exception fault) {
                last = fault;
            }
        }
        throw new AssertionError("waited in vain until " + what, last);
    }

    interface Task {
        void run() throws Exception;
    }

    /** Starts a thread. If it throws, the scenario fails. */
    static Thread beside(Task task) {
        return Thread.ofPlatform().daemon().start(() -> {
            try {
                task.run();
            } catch (Exception fault) {
                throw new AssertionError(fault);
            }
        });
    }

    /** Runs a program to its end, and returns what it has printed. */
    static String run(String... command) throws Exception {
        Process process = new ProcessBuilder(command).redirectErrorStream(true).start();
        String said = new String(process.getInputStream().readAllBytes());
        check(process.waitFor() == 0, command[0] + " failed: " + said);
        return said;
    }
}
