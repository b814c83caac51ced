import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.security.Signature;
import java.security.interfaces.RSAPublicKey;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.errors.SaslAuthenticationException;

/** Kafka's Java client and librdkafka (by confluent-kafka) get tokens from an issuer on this machine. The id of a client says what is wrong with its token. */
class Tokens {
    private static final String PACKAGE = "org.apache.kafka.common.security.oauthbearer.";
    private static final String LIBRDKAFKA = """
        import sys, confluent_kafka
        _, broker, client, url, seconds = sys.argv
        confluent_kafka.Producer({
            "bootstrap.servers": broker, "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER", "sasl.oauthbearer.method": "oidc",
            "sasl.oauthbearer.client.id": client, "sasl.oauthbearer.client.secret": "secret", "sasl.oauthbearer.token.endpoint.url": url,
        }).list_topics(timeout=int(seconds))
        """;

    private final List<KeyPair> keys = List.of(newKey(), newKey());
    private volatile int published;
    private final String url;
    private final Node broker;

    Tokens(Path work) throws Exception {
        var issuer = HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0), 0);
        issuer.createContext("/keys", exchange -> answer(exchange, keySet()));
        issuer.createContext("/token", exchange -> {
            String client = new String(Base64.getDecoder().decode(exchange.getRequestHeaders().getFirst("Authorization").split(" ")[1]));
            answer(exchange, "{\"access_token\":\"%s\",\"token_type\":\"bearer\"}".formatted(token(client.split(":")[0])));
        });
        issuer.start();
        url = "http://127.0.0.1:" + issuer.getAddress().getPort();
        System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", url + "/token");
        broker = new Node(work, 1, "loglane");
        broker.settings.putAll(Map.of(
            "listeners", "SASL_PLAINTEXT://" + broker.address(),
            "sasl.enabled.mechanisms", "OAUTHBEARER",
            "listener.name.sasl_plaintext.oauthbearer.sasl.server.callback.handler.class", PACKAGE + "OAuthBearerValidatorCallbackHandler",
            "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config", PACKAGE + "OAuthBearerLoginModule required;",
            "sasl.oauthbearer.jwks.endpoint.url", url + "/keys",
            "sasl.oauthbearer.expected.audience", "kafka",
            "sasl.oauthbearer.expected.issuer", "here"));
        broker.start();
        Main.until("the broker listens", broker::isListening);
    }

    void tryAll() throws Exception {
        for (String client : List.of("valid", "expired", "audience", "issuer", "unsigned", "rotated")) expect(client, client.equals("valid"));
        published = 1;
        Main.until("the broker has the new key", () -> javaGetsIn("rotated"));
        expect("rotated", true);
        expect("valid", false);
    }

    private void expect(String client, boolean getsIn) throws Exception {
        Main.check(javaGetsIn(client) == getsIn, "Java's client with the token " + client);
        Process python = broker.launch("librdkafka.log", "python3", "-c", LIBRDKAFKA, broker.address(), client, url + "/token", getsIn ? "60" : "2");
        Main.check((python.waitFor() == 0) == getsIn, "librdkafka with the token " + client);
        Main.say("the token " + client + (getsIn ? " gets in" : " is refused"));
    }

    private boolean javaGetsIn(String client) throws Exception {
        try (var admin = Admin.create(Map.of(
            "bootstrap.servers", broker.address(),
            "security.protocol", "SASL_PLAINTEXT",
            "sasl.mechanism", "OAUTHBEARER",
            "sasl.login.callback.handler.class", PACKAGE + "OAuthBearerLoginCallbackHandler",
            "sasl.oauthbearer.token.endpoint.url", url + "/token",
            "sasl.jaas.config", PACKAGE + "OAuthBearerLoginModule required clientId=\"" + client + "\" clientSecret=\"secret\";"))) {
            return admin.describeCluster().nodes().get().size() == 1;
        } catch (ExecutionException refused) {
            if (refused.getCause() instanceof SaslAuthenticationException) return false;
            throw refused;
        }
    }

    private String token(String client) {
        int key = client.equals("rotated") ? 1 : 0;
        long expires = System.currentTimeMillis() / 1000 + (client.equals("expired") ? -60 : 600);
        String header = "{\"alg\":\"%s\",\"kid\":\"%d\"}".formatted(client.equals("unsigned") ? "none" : "RS256", key);
        String claims = "{\"sub\":\"alice\",\"scope\":\"all\",\"iss\":\"%s\",\"aud\":\"%s\",\"iat\":%d,\"exp\":%d}"
            .formatted(client.equals("issuer") ? "elsewhere" : "here", client.equals("audience") ? "other" : "kafka", expires - 600, expires);
        String signed = encoded(header.getBytes()) + "." + encoded(claims.getBytes());
        try {
            // The token with alg=none has a signature too, since clients do not send one without.
            var signature = Signature.getInstance("SHA256withRSA");
            signature.initSign(keys.get(key).getPrivate());
            signature.update(signed.getBytes());
            return signed + "." + encoded(signature.sign());
        } catch (GeneralSecurityException fault) {
            throw new AssertionError(fault);
        }
    }

    private String keySet() {
        var key = (RSAPublicKey) keys.get(published).getPublic();
        return "{\"keys\":[{\"kty\":\"RSA\",\"use\":\"sig\",\"kid\":\"%d\",\"n\":\"%s\",\"e\":\"%s\"}]}"
            .formatted(published, encoded(key.getModulus().toByteArray()), encoded(key.getPublicExponent().toByteArray()));
    }

    private static KeyPair newKey() throws GeneralSecurityException {
        return KeyPairGenerator.getInstance("RSA").generateKeyPair();
    }

    private static String encoded(byte[] bytes) {
        return Base64.getUrlEncoder().withoutPadding().encodeToString(bytes);
    }

    private static void answer(HttpExchange exchange, String body) throws IOException {
        exchange.getResponseHeaders().add("Content-Type", "application/json");
        exchange.sendResponseHeaders(200, body.length());
        exchange.getResponseBody().write(body.getBytes());
        exchange.close();
    }
}
