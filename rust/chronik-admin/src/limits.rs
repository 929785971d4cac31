//! The bounds and intervals of the commands.

use std::time::Duration;

/// The timeout for information that a command can do without. It is also the margin by which a command waits longer
/// than a request allows the broker to wait.
pub const BEST_EFFORT_TIMEOUT: Duration = Duration::from_secs(2);
/// The first pause before a retry.
pub const BACKOFF_MIN: Duration = Duration::from_millis(20);
/// The longest pause before a retry.
pub const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// The maximum number of partitions in one request of `rebalance` or `repair`.
pub const BATCH_PARTITIONS_MAX: usize = 500;
/// The disk space that a node must have left after it has received its new replicas.
pub const FREE_BYTES_MIN: i64 = 128 << 20;
/// The maximum number of partitions that an error names.
pub const PARTITIONS_NAMED_MAX: usize = 5;
/// The interval at which `rebalance` and `repair` check the partitions that they wait for.
pub const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long `repair` waits for a node to read a whole corrupt replica.
pub const SALVAGE_TIMEOUT: Duration = Duration::from_hours(1);
/// The interval between progress messages if there is no progress bar.
pub const NOTICE_INTERVAL: Duration = Duration::from_secs(5);
/// The maximum number of rows per list that `describe` shows in a terminal.
pub const SHOWN_ROWS_MAX: usize = 10;
