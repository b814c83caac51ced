import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.List;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Kafka Connect, standalone, as its script starts it: a file goes to a topic, the topic to another file. */
class ConnectTest {
    @Test
    void aFileGoesThroughATopicLineByLineAndAlsoAfterARestart(@TempDir Path dir) throws Exception {
        String topic = Clients.topic("connect", 1);
        Path source = Files.writeString(dir.resolve("source.txt"), "one\ntwo\n");
        Path sink = dir.resolve("sink.txt");
        Path worker = Files.writeString(dir.resolve("worker.properties"), """
            bootstrap.servers=%s
            listeners=http://127.0.0.1:0
            key.converter=org.apache.kafka.connect.storage.StringConverter
            value.converter=org.apache.kafka.connect.storage.StringConverter
            offset.storage.file.filename=%s
            offset.flush.interval.ms=500
            plugin.discovery=service_load
            """.formatted(Clients.BOOTSTRAP, dir.resolve("offsets")));
        Path from = Files.writeString(dir.resolve("source.properties"), """
            name=source
            connector.class=org.apache.kafka.connect.file.FileStreamSourceConnector
            file=%s
            topic=%s
            """.formatted(source, topic));
        Path to = Files.writeString(dir.resolve("sink.properties"), """
            name=sink-%s
            connector.class=org.apache.kafka.connect.file.FileStreamSinkConnector
            file=%s
            topics=%s
            """.formatted(topic, sink, topic));
        run(dir, List.of(worker, from, to), sink, "one\ntwo\n");
        Files.writeString(source, "three\n", StandardOpenOption.APPEND);
        run(dir, List.of(worker, from, to), sink, "one\ntwo\nthree\n");
    }

    private static void run(Path dir, List<Path> files, Path sink, String expected)
            throws IOException, InterruptedException {
        Path log = dir.resolve("connect.log");
        ProcessBuilder builder = new ProcessBuilder(Path.of(System.getProperty("java.home"), "bin/java").toString(),
            "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", System.getProperty("java.class.path"),
            "-Dlog4j2.configurationFile=" + System.getProperty("log4j2.configurationFile"),
            "org.apache.kafka.connect.cli.ConnectStandalone");
        files.forEach(file -> builder.command().add(file.toString()));
        Process connect = builder.redirectErrorStream(true)
            .redirectOutput(ProcessBuilder.Redirect.appendTo(log.toFile())).start();
        try {
            long until = System.nanoTime() + Clients.PATIENCE.toNanos();
            while (!Files.exists(sink) || !Files.readString(sink).equals(expected)) {
                assertTrue(connect.isAlive() && System.nanoTime() < until,
                    () -> "the sink has " + read(sink) + "\n" + read(log));
                Thread.sleep(50);
            }
            // A clean stop writes down how far source and sink are.
            connect.destroy();
            assertTrue(connect.waitFor(Clients.PATIENCE.toSeconds(), TimeUnit.SECONDS), () -> read(log));
        } finally {
            connect.destroyForcibly();
        }
    }

    private static String read(Path file) {
        try {
            return Files.exists(file) ? Files.readString(file) : "nothing";
        } catch (IOException e) {
            return e.toString();
        }
    }
}
