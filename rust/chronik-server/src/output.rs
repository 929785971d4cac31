//! Writes to standard output and standard error without panicking. `println!` panics on a closed pipe, as in
//! `chronik-server --check | head -1`.

use std::fmt::Display;
use std::io::{self, ErrorKind, Write};

/// Writes to standard output. A closed pipe is ignored, because the reader needs no more output. Any other
/// failure is returned, so that a full disk cannot leave a truncated table that looks complete.
pub(crate) fn write_stdout(text: &str) -> io::Result<()> {
    let mut output = io::stdout().lock();
    match output.write_all(text.as_bytes()).and_then(|()| output.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error),
        _ => Ok(()),
    }
}

/// Writes a line to standard error. A failure is ignored, because there is nowhere to report it and the exit
/// code still carries the result.
pub(crate) fn write_stderr_line(line: impl Display) {
    let _ = writeln!(io::stderr(), "{line}");
}
