package shim;

import java.io.Closeable;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;

/**
 * Accepts unauthenticated clients and forwards them over connections on which it has authenticated as one user. This
 * replaces the Java principal builders with which the authorization tests assign a user to a PLAINTEXT listener.
 */
final class Relay implements Closeable {
    private final ServerSocket listener;

    private interface Task {
        void run() throws IOException;
    }

    Relay(int port, int serverPort, String user) throws IOException {
        listener = new ServerSocket(port, 0, InetAddress.getByName(Node.HOST));
        inBackground(() -> {
            while (true) {
                Socket client = listener.accept();
                inBackground(() -> forward(client, serverPort, user));
            }
        });
    }

    private static void forward(Socket client, int serverPort, String user) throws IOException {
        try (client; Socket server = new Connection(serverPort, user).socket) {
            client.setTcpNoDelay(true);
            server.setSoTimeout(0);
            inBackground(() -> copy(client, server));
            copy(server, client);
        }
    }

    private static void copy(Socket from, Socket to) throws IOException {
        try (from; to) {
            from.getInputStream().transferTo(to.getOutputStream());
        }
    }

    private static void inBackground(Task task) {
        Thread thread = new Thread(() -> {
            try {
                task.run();
            } catch (IOException closed) {
                // Every task ends when one of its sockets is closed.
            }
        }, "relay");
        thread.setDaemon(true);
        thread.start();
    }

    @Override
    public void close() throws IOException {
        listener.close();
    }
}
