import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.net.Socket;
import java.nio.ByteBuffer;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.RequestHeader;

/** Sends a request to a broker that Kafka's clients would not choose. */
class Wire {
    static AbstractResponse call(Socket socket, AbstractRequest request, Main.Task whenSent) throws Exception {
        var header = new RequestHeader(request.apiKey(), request.version(), "test", 0);
        ByteBuffer bytes = request.serializeWithHeader(header);
        var out = new DataOutputStream(socket.getOutputStream());
        out.writeInt(bytes.limit());
        out.write(bytes.array(), 0, bytes.limit());
        whenSent.run();
        var in = new DataInputStream(socket.getInputStream());
        return AbstractResponse.parseResponse(ByteBuffer.wrap(in.readNBytes(in.readInt())), header);
    }
}
