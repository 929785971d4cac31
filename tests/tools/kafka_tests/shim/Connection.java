package shim;

import java.io.Closeable;
import java.io.DataInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.RequestUtils;

/** A blocking connection to one node. Kafka's admin client would choose the node itself. */
final class Connection implements Closeable {
    static final String PASSWORD = "password";
    private static final int RESPONSE_TIMEOUT_MILLIS = 30_000;

    final Socket socket;

    /** Connects, and authenticates with PLAIN unless the user is null. */
    Connection(int port, String user) throws IOException {
        socket = new Socket(Node.HOST, port);
        socket.setSoTimeout(RESPONSE_TIMEOUT_MILLIS);
        socket.setTcpNoDelay(true);
        if (user != null) {
            byte[] token = ("\0" + user + "\0" + PASSWORD).getBytes(StandardCharsets.UTF_8);
            send(new SaslHandshakeRequestData().setMechanism("PLAIN"), 1);
            send(new SaslAuthenticateRequestData().setAuthBytes(token), 2);
        }
    }

    ApiMessage send(ApiMessage request, int version) throws IOException {
        var header = new RequestHeader(ApiKeys.forId(request.apiKey()), (short) version, "shim", 0);
        ByteBuffer body = RequestUtils.serialize(header.data(), header.headerVersion(), request, (short) version);
        ByteBuffer frame = ByteBuffer.allocate(Integer.BYTES + body.remaining()).putInt(body.remaining()).put(body);
        socket.getOutputStream().write(frame.array());

        var input = new DataInputStream(socket.getInputStream());
        byte[] response = new byte[input.readInt()];
        input.readFully(response);
        return AbstractResponse.parseResponse(ByteBuffer.wrap(response), header).data();
    }

    @Override
    public void close() throws IOException {
        socket.close();
    }
}
