//! What a node reports about itself: log lines, counters and the progress of background tasks.

pub(crate) mod log_output;
mod log_rates;
pub(crate) mod logs;
pub(crate) mod progress;
pub(crate) mod stats;
pub(crate) mod turns;
