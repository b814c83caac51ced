import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.TreeMap;

/** A broker or a controller: its folder, its settings and its process. */
class Node {
    /** Ports from 32768 on could go to a client while their node is down. */
    private static int nextPort = new Random().nextInt(100, 250) * 100;

    final int id;
    final Path home;
    final Map<String, Object> settings = new TreeMap<>();
    final List<Path> dirs = new ArrayList<>();
    int port = freePort();
    /** "loglane" or "java". */
    String kind;
    /** These let a JVM start quickly. A measurement needs others. */
    List<String> jvm = List.of("-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx512m");
    /** Further arguments of `loglane serve`. */
    List<String> arguments = List.of();
    Process process;

    Node(Path work, int id, String kind) throws IOException {
        this.id = id;
        this.kind = kind;
        home = Files.createDirectories(work.resolve("" + id));
        dirs.add(home.resolve("disk/data"));
    }

    static synchronized int freePort() {
        while (true) {
            try (var socket = new ServerSocket(nextPort++, 1, InetAddress.getLoopbackAddress())) {
                return socket.getLocalPort();
            } catch (IOException _) {
                // Another program has this one.
            }
        }
    }

    String address() {
        return "127.0.0.1:" + port;
    }

    /** The command that runs a class of Kafka or of this folder. */
    String[] java(String... arguments) {
        var command = new ArrayList<>(List.of(System.getProperty("java.home") + "/bin/java", "-cp", System.getProperty("java.class.path")));
        command.add("--enable-native-access=ALL-UNNAMED");
        command.addAll(jvm);
        command.addAll(List.of(arguments));
        return command.toArray(String[]::new);
    }

    /** Writes the settings, and returns their file. */
    String config() throws IOException {
        settings.put("node.id", id);
        settings.put("log.dirs", String.join(",", dirs.stream().map(Path::toString).toList()));
        return Files.write(home.resolve("server.properties"), settings.entrySet().stream().map(Object::toString).toList()).toString();
    }

    void format(String... more) throws IOException {
        var arguments = new ArrayList<>(List.of("format", "--cluster-id", "LoglaneTestsAAAAAAAAAA", "--config", config()));
        arguments.addAll(List.of(more));
        if (System.getenv("FEATURE") != null) arguments.addAll(List.of("--feature", System.getenv("FEATURE")));
        Main.check(kafka.tools.StorageTool.execute(arguments.toArray(String[]::new), System.out) == 0, "cannot format " + home);
    }

    void start() throws IOException {
        process = launch("log", kind.equals("java") ? java("-Dlog4j2.level=WARN", "kafka.Kafka", config()) : serve());
    }

    /** The command that runs Loglane on the node's file. */
    String[] serve(String... more) throws IOException {
        var command = new ArrayList<>(List.of(System.getenv("PROGRAM"), "serve", "--config", config()));
        command.addAll(arguments);
        command.addAll(List.of(more));
        return command.toArray(String[]::new);
    }

    /** Starts a process that writes to a file of the node's folder. */
    Process launch(String log, String... command) throws IOException {
        return new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(ProcessBuilder.Redirect.appendTo(home.resolve(log).toFile())).start();
    }

    void signal(String name) throws Exception {
        Main.check(process.isAlive(), "node " + id + " has ended by itself");
        Main.run("sh", "-c", "kill -" + name + " " + process.pid());
    }

    /** Ends the process by TERM or KILL. */
    void end(String signal) throws Exception {
        signal(signal);
        int code = process.waitFor();
        Main.check(code == 0 || kind.equals("java") || signal.equals("KILL"), "node " + id + " has stopped with code " + code);
        process = null;
    }

    /** Whether the process answers a request, which a broker does when it has registered and has the metadata. */
    boolean isListening() {
        Main.check(process.isAlive(), "node " + id + " has ended by itself");
        try (var socket = new Socket(InetAddress.getLoopbackAddress(), port)) {
            socket.setSoTimeout(1_000);
            // ApiVersions 0, without a client id.
            socket.getOutputStream().write(new byte[] {0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, -1, -1});
            return socket.getInputStream().read() >= 0;
        } catch (IOException _) {
            return false;
        }
    }

    /** The segment files of a replica, in order. */
    List<Path> segments(String partition) throws IOException {
        var segments = new ArrayList<Path>();
        for (Path folder : dirs.stream().map(dir -> dir.resolve(partition)).filter(Files::exists).toList()) {
            try (var files = Files.list(folder)) {
                files.filter(file -> file.toString().endsWith(".log")).sorted().forEach(segments::add);
            }
        }
        return segments;
    }

    /** The bytes of a segment without the zeros behind its last batch, which are reserved space. */
    static ByteBuffer batches(Path segment) throws IOException {
        var bytes = ByteBuffer.wrap(Files.readAllBytes(segment));
        int end = 0;
        while (end + 12 <= bytes.limit() && bytes.getInt(end + 8) > 0) end = (int) Math.min(bytes.limit(), end + 12L + bytes.getInt(end + 8));
        for (int at = end; at < bytes.limit(); at++) if (bytes.get(at) != 0) return bytes;
        return bytes.limit(end);
    }

    double cpuSeconds() {
        return process.info().totalCpuDuration().orElseThrow().toMillis() / 1e3;
    }

    double memoryMiB() throws IOException {
        return Double.parseDouble(Files.readString(Path.of("/proc/" + process.pid() + "/status")).split("VmRSS:|kB\nRssAnon")[1]) / 1024;
    }
}
