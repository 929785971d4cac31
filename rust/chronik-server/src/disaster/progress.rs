//! Prints the progress of a command to standard error: as one changing line on a terminal, and otherwise as lines at
//! growing intervals.

use std::io::{self, Write};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

use chronik_admin::format;
use chronik_recovery::Progress;

use crate::platform::stderr_supports_escape_codes;

const INTERVAL_MIN: Duration = Duration::from_millis(250);
const INTERVAL_MAX: Duration = Duration::from_secs(10);
const CLEAR_LINE: &str = "\r\x1b[K";

/// Runs `work`, and prints its progress meanwhile.
pub(super) fn with_progress<T>(work: impl FnOnce(&Progress) -> T) -> T {
    let progress = &Progress::default();
    std::thread::scope(|threads| {
        let (_running, finished) = mpsc::channel();
        // Without the thread, the command only lacks its progress output.
        let _ = std::thread::Builder::new().spawn_scoped(threads, move || print_until(&finished, progress));
        work(progress)
    })
}

fn print_until(finished: &Receiver<()>, progress: &Progress) -> io::Result<()> {
    let (mut out, mut interval) = (io::stderr(), INTERVAL_MIN);
    let is_terminal = stderr_supports_escape_codes();
    while finished.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
        let Some((phase, done, total)) = progress.current() else { continue };
        let percent = done.saturating_mul(100).checked_div(total).unwrap_or(100);
        let line = match total {
            0 => phase.to_owned(),
            _ => format!("{phase}: {} of {} ({percent}%)", format::size(done), format::size(total)),
        };
        if is_terminal {
            write!(out, "{CLEAR_LINE}{line}")?;
        } else {
            writeln!(out, "{line}")?;
            interval = INTERVAL_MAX.min(2 * interval);
        }
    }
    if is_terminal { write!(out, "{CLEAR_LINE}") } else { Ok(()) }
}
