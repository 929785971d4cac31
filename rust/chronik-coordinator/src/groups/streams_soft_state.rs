//! The state of a streams group that exists only on the leader.

use std::sync::Arc;

/// The state of a non-empty streams group that is not written to the log. A new coordinator starts without
/// it.
#[derive(Debug, Default)]
pub(crate) struct StreamsSoftState {
    /// The first member that requested a shutdown of the whole application.
    pub(crate) shutdown_requested_by: Option<Arc<str>>,
    /// Incremented whenever an assignment is sent to a member that has a user endpoint. Members that report
    /// another epoch receive the endpoint information again.
    pub(crate) endpoint_epoch: i32,
    /// When the target assignment was last computed, on the broker clock.
    pub(crate) assigned_at_ms: Option<i64>,
}
