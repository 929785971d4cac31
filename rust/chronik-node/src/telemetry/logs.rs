//! Captures `tracing` events into a bounded ring buffer per node, and copies them to an optional process-wide
//! queue, the **feed**.
//!
//! A `LogScope` marks the node for which a thread is currently working. This costs two thread-local writes
//! per poll, which is cheaper than a span. The capturing layer is installed once per process, when the first
//! cluster starts. If the process already has a subscriber, that subscriber stays and nothing is captured.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fmt::{self, Write};
use std::mem::DropGuard;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, MutexGuard, Once, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use chronik_wire::types::NodeId;
use parking_lot::Mutex;
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use super::log_rates::LogRates;
use crate::limits;

/// One captured log line.
#[derive(Debug, Clone)]
pub struct LogLine {
    /// The real time, not the broker time, in milliseconds since the Unix epoch.
    pub at_ms: i64,
    /// The name of the cluster; empty for a line that belongs to no cluster.
    pub cluster: Arc<str>,
    /// The node, if the line belongs to one.
    pub node: Option<NodeId>,
    pub level: Level,
    /// The `tracing` target, which is usually the module path.
    pub target: &'static str,
    /// The message, followed by the event's fields.
    pub message: String,
}

impl fmt::Display for LogLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}: {}", self.level, self.target, self.message)
    }
}

/// The most recent log lines of one node, or of the cluster itself if `node` is `None`.
#[derive(Debug)]
pub(crate) struct NodeLog {
    cluster: Arc<str>,
    node: Option<NodeId>,
    lines: Mutex<VecDeque<LogLine>>,
    rates: LogRates,
}

impl NodeLog {
    pub(crate) fn new(cluster: &str, node: Option<NodeId>) -> Arc<NodeLog> {
        Arc::new(NodeLog {
            cluster: Arc::from(cluster),
            node,
            lines: Mutex::default(),
            rates: LogRates::default(),
        })
    }

    /// Returns the most recent lines that were logged at or after `since_ms`, oldest first.
    pub(crate) fn lines_since(&self, since_ms: i64) -> Vec<LogLine> {
        self.lines.lock().iter().filter(|line| line.at_ms >= since_ms).cloned().collect()
    }

    pub(crate) fn clear(&self) {
        self.lines.lock().clear();
        self.rates.clear();
    }

    fn push(&self, line: LogLine) {
        let mut lines = self.lines.lock();
        if lines.len() == limits::LOG_LINES_PER_NODE {
            lines.pop_front();
        }
        lines.push_back(line);
    }
}

thread_local! {
    static CURRENT_LOG: RefCell<Option<Arc<NodeLog>>> = const { RefCell::new(None) };
}

/// A guard that attributes this thread's log lines to a [`NodeLog`]. Dropping it restores the previous scope.
pub(crate) struct LogScope {
    previous: Option<Arc<NodeLog>>,
}

impl LogScope {
    /// Returns the log to which this thread's lines are attributed.
    pub(crate) fn current() -> Option<Arc<NodeLog>> {
        CURRENT_LOG.try_with(|current| current.borrow().clone()).ok().flatten()
    }

    /// Attributes this thread's log lines to `log` until the guard is dropped.
    pub(crate) fn enter(log: &Arc<NodeLog>) -> LogScope {
        let previous = CURRENT_LOG.with(|current| current.borrow_mut().replace(Arc::clone(log)));
        LogScope { previous }
    }
}

impl Drop for LogScope {
    fn drop(&mut self) {
        let previous = self.previous.take();
        // During thread exit the thread-local may already be destroyed, and then there is nothing to restore.
        let _ = CURRENT_LOG.try_with(|current| *current.borrow_mut() = previous);
    }
}

/// The lines are boxed, because the channel initializes all its slots whenever a first cluster starts.
type Feed = Option<SyncSender<Box<LogLine>>>;

/// This is a `std::sync::Mutex`, so that the child of a `fork` can unlock it (see `system::fork`).
static FEED: std::sync::Mutex<Feed> = std::sync::Mutex::new(None);
static FEED_DROPPED: AtomicU64 = AtomicU64::new(0);

/// Returns a queue that receives a copy of every later log line. It holds `limits::LOG_FEED_LINES_MAX` lines;
/// further lines are dropped and counted. A later call replaces the earlier queue.
pub fn subscribe_logs() -> Receiver<Box<LogLine>> {
    let (sender, receiver) = sync_channel(limits::LOG_FEED_LINES_MAX);
    *lock_feed() = Some(sender);
    receiver
}

/// Closes the feed. The receiver from `subscribe_logs` is disconnected after it has taken the queued lines.
pub fn unsubscribe_logs() {
    *lock_feed() = None;
}

pub(crate) type FeedGuard = MutexGuard<'static, Feed>;

/// Locks the feed against all other threads, for example across a fork.
pub(crate) fn lock_feed() -> FeedGuard {
    FEED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the number of lines that were dropped because the feed was full.
pub fn log_lines_dropped() -> u64 {
    FEED_DROPPED.load(Ordering::Relaxed)
}

/// Reports the suppressed lines of the current node periodically, and once more when the node stops.
pub(crate) async fn report_suppressed_lines() {
    while let Some(log) = LogScope::current() {
        let _report = DropGuard::new(log, |log| {
            let _scope = LogScope::enter(&log);
            log.rates.report_suppressed();
        });
        tokio::time::sleep(limits::LOG_RATE_WINDOW).await;
    }
}

/// The `tracing` layer that limits the rate of the lines that clients cause, separately for each node.
#[derive(Debug, Default)]
pub struct LogRateLayer {
    /// For lines outside of any `LogScope`.
    unscoped: LogRates,
}

impl<S: Subscriber> Layer<S> for LogRateLayer {
    fn event_enabled(&self, event: &Event<'_>, _context: Context<'_, S>) -> bool {
        LogScope::current().as_ref().map_or(&self.unscoped, |log| &log.rates).admit(event)
    }
}

/// The `tracing` layer that captures log lines. It is public for binaries that build their own subscriber.
#[derive(Debug)]
pub struct NodeLogLayer {
    level: LevelFilter,
}

impl NodeLogLayer {
    /// Creates a layer that captures lines of `level` and more severe levels.
    pub fn new(level: LevelFilter) -> NodeLogLayer {
        NodeLogLayer { level }
    }
}

impl<S: Subscriber> Layer<S> for NodeLogLayer {
    fn enabled(&self, metadata: &Metadata<'_>, _context: Context<'_, S>) -> bool {
        metadata.is_event() && *metadata.level() <= self.level
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(self.level)
    }

    fn on_event(&self, event: &Event<'_>, _context: Context<'_, S>) {
        let mut text = LineText::default();
        event.record(&mut text);
        let log = LogScope::current();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let line = LogLine {
            at_ms: i64::try_from(now.as_millis()).unwrap_or(i64::MAX),
            cluster: log.as_ref().map_or_else(|| Arc::from(""), |log| Arc::clone(&log.cluster)),
            node: log.as_ref().and_then(|log| log.node),
            level: *event.metadata().level(),
            target: event.metadata().target(),
            message: text.into_truncated_string(),
        };
        if let Some(feed) = lock_feed().as_ref()
            && let Err(TrySendError::Full(_)) = feed.try_send(Box::new(line.clone()))
        {
            FEED_DROPPED.fetch_add(1, Ordering::Relaxed);
        }
        if let Some(log) = log {
            log.push(line);
        }
    }
}

/// Installs the capturing layer as the global subscriber, once per process. An existing subscriber is not
/// replaced.
pub(crate) fn install_log_capture() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let subscriber = tracing_subscriber::registry().with(NodeLogLayer::new(LevelFilter::INFO));
        // This fails if the process has its own subscriber. The node logs then stay empty, as documented.
        let _ = tracing::subscriber::set_global_default(subscriber.with(LogRateLayer::default()));
    });
}

/// Formats an event as its message, followed by ` name=value` for every field.
#[derive(Default)]
struct LineText {
    message: String,
    fields: String,
}

impl LineText {
    fn into_truncated_string(mut self) -> String {
        self.message.push_str(&self.fields);
        if self.message.len() > limits::LOG_LINE_BYTES_MAX {
            self.message.truncate(self.message.floor_char_boundary(limits::LOG_LINE_BYTES_MAX));
            self.message.push('…');
        }
        self.message
    }
}

impl Visit for LineText {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // Writing to a string cannot fail.
        let _ = if field.name() == "message" {
            write!(self.message, "{value:?}")
        } else {
            write!(self.fields, " {}={value:?}", field.name())
        };
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        let _ = if field.name() == "message" {
            write!(self.message, "{value}")
        } else {
            write!(self.fields, " {}={value}", field.name())
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_capture(work: impl FnOnce()) {
        let subscriber = tracing_subscriber::registry().with(NodeLogLayer::new(LevelFilter::INFO));
        tracing::subscriber::with_default(subscriber, work);
    }

    #[test]
    fn lines_go_to_the_log_of_the_innermost_scope() {
        let (first_log, second_log) =
            (NodeLog::new("c", Some(NodeId(1))), NodeLog::new("c", Some(NodeId(2))));
        with_capture(|| {
            let outer = LogScope::enter(&first_log);
            tracing::info!(topic = "orders", "first");
            {
                let _inner = LogScope::enter(&second_log);
                tracing::warn!("second");
            }
            tracing::info!("third");
            tracing::debug!("below the level");
            drop(outer);
            tracing::info!("outside any scope");
        });
        let texts: Vec<String> = first_log.lines_since(0).into_iter().map(|line| line.message).collect();
        assert_eq!(texts, ["first topic=orders", "third"]);
        assert_eq!(second_log.lines_since(0).len(), 1);
        assert_eq!(second_log.lines_since(0)[0].level, Level::WARN);
    }

    #[test]
    fn log_keeps_the_newest_lines_and_truncates_long_lines() {
        let log = NodeLog::new("c", None);
        with_capture(|| {
            let _scope = LogScope::enter(&log);
            for number in 0..limits::LOG_LINES_PER_NODE + 1 {
                tracing::info!("line {number}");
            }
            tracing::info!("{}", "ü".repeat(limits::LOG_LINE_BYTES_MAX));
        });
        let lines = log.lines_since(0);
        assert_eq!(lines.len(), limits::LOG_LINES_PER_NODE);
        assert_eq!(lines[0].message, "line 2");
        assert!(lines.last().unwrap().message.len() <= limits::LOG_LINE_BYTES_MAX + '…'.len_utf8());
    }
}
