//! Forwards Raft's `slog` output to `tracing`, with the target `chronik_raft`.
//!
//! Raft logs an ordinary election at INFO and a lost quorum at WARN. Both are routine in a cluster with many
//! groups, so they are logged at DEBUG. The exception is a broken invariant, which Raft logs as CRITICAL
//! before it panics and which is logged at ERROR.

use slog::{Drain, Level, Logger, Never, OwnedKVList, Record};

const TARGET: &str = "chronik_raft";

/// Returns the logger to pass to Raft.
pub(crate) fn raft_logger() -> Logger {
    Logger::root(TracingDrain, slog::o!())
}

struct TracingDrain;

impl Drain for TracingDrain {
    type Ok = ();
    type Err = Never;

    fn log(&self, record: &Record<'_>, values: &OwnedKVList) -> Result<(), Never> {
        match record.level() {
            Level::Critical => {
                tracing::error!(target: TARGET, values = %LazyValues(record, values), "{}", record.msg());
            }
            Level::Error | Level::Warning | Level::Info => {
                tracing::debug!(target: TARGET, values = %LazyValues(record, values), "{}", record.msg());
            }
            Level::Debug | Level::Trace => {
                tracing::trace!(target: TARGET, values = %LazyValues(record, values), "{}", record.msg());
            }
        }
        Ok(())
    }
}

/// Formats a record's key-value pairs lazily, so that the work is skipped if no subscriber has enabled the
/// event.
struct LazyValues<'a>(&'a Record<'a>, &'a OwnedKVList);

impl std::fmt::Display for LazyValues<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut line = KeyValueWriter { out: f, first: true };
        slog::KV::serialize(&self.0.kv(), self.0, &mut line).map_err(|_| std::fmt::Error)?;
        slog::KV::serialize(self.1, self.0, &mut line).map_err(|_| std::fmt::Error)
    }
}

struct KeyValueWriter<'a, 'b> {
    out: &'a mut std::fmt::Formatter<'b>,
    first: bool,
}

impl slog::Serializer for KeyValueWriter<'_, '_> {
    fn emit_arguments(&mut self, key: slog::Key, value: &std::fmt::Arguments<'_>) -> slog::Result {
        let space = if self.first { "" } else { " " };
        self.first = false;
        write!(self.out, "{space}{key}={value}").map_err(|_| slog::Error::Fmt(std::fmt::Error))
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::{Debug, Write};
    use std::sync::{Arc, Mutex};

    use tracing::field::Field;
    use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

    use super::*;

    /// Collects each event as one line: level, target and fields.
    struct Capture(Arc<Mutex<Vec<String>>>);

    impl<S: tracing::Subscriber> Layer<S> for Capture {
        fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
            let mut line = format!("{} {}", event.metadata().level(), event.metadata().target());
            event.record(&mut |field: &Field, value: &dyn Debug| write!(line, " {field}={value:?}").unwrap());
            self.0.lock().unwrap().push(line);
        }
    }

    #[test]
    fn only_critical_raft_lines_are_logged_above_debug() {
        let lines = Arc::default();
        let subscriber = tracing_subscriber::registry().with(Capture(Arc::clone(&lines)));
        // With a single subscriber, `tracing` caches whether a call site is enabled for the first thread that
        // reaches it. Other tests reach these call sites without a subscriber. With a second subscriber
        // registered, the cache takes all subscribers into account.
        let _second = tracing::Dispatch::new(tracing_subscriber::registry());
        tracing::subscriber::with_default(subscriber, || {
            let logger = raft_logger().new(slog::o!("raft_id" => 1));
            slog::warn!(logger, "lost quorum at term {}", 3; "peer" => 2);
            slog::info!(logger, "became leader");
            slog::crit!(logger, "broken invariant");
        });
        let expected = [
            "DEBUG chronik_raft message=lost quorum at term 3 values=peer=2 raft_id=1",
            "DEBUG chronik_raft message=became leader values=raft_id=1",
            "ERROR chronik_raft message=broken invariant values=raft_id=1",
        ];
        assert_eq!(*lines.lock().unwrap(), expected);
    }
}
