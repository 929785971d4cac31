package shim;

import java.io.FileOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.io.PrintStream;
import java.nio.file.Path;
import org.slf4j.LoggerFactory;

/** Sends all output to the files of the running test. */
final class Log extends PrintStream {
    static final Log CURRENT = new Log();

    private volatile String prefix;

    private Log() {
        super(OutputStream.nullOutputStream());
    }

    synchronized void switchTo(String prefix) throws IOException {
        this.prefix = prefix;
        out.close();
        out = new FileOutputStream(file("test").toFile());
        System.setOut(this);
        System.setErr(this);
        // Binds Log4j to this stream now, so that its lines stay out of the output that the tests of tools capture.
        LoggerFactory.getLogger(Log.class);
    }

    Path file(String part) {
        return Path.of(prefix + "." + part + ".log");
    }

    /** Later tests need the stream even if a test closes System.out. */
    @Override
    public void close() {}
}
