//! What the program prints. `println!` panics when nobody reads any more, as in `chronik-server --check | head -1`.

use std::fmt::Display;
use std::io::{self, ErrorKind, Write};

/// Writes to standard output. A reader that has gone away has read enough; any other failure is an error, or a full
/// disk would leave half a table that looks whole.
pub(crate) fn write_stdout(text: &str) -> io::Result<()> {
    let mut output = io::stdout().lock();
    match output.write_all(text.as_bytes()).and_then(|()| output.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error),
        _ => Ok(()),
    }
}

/// Writes a line to standard error. Where that fails there is nobody left to tell; the exit code says it all the same.
pub(crate) fn write_stderr_line(line: impl Display) {
    let _ = writeln!(io::stderr(), "{line}");
}
