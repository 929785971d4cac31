//! The requests that a share-partition leader accepts, and the result of a fetch.

use std::sync::Arc;

use bytes::Bytes;
use chronik_coordinator::share::{Acknowledgement, AcquireRequest, AcquiredRange};
use chronik_replica::Charge;
use chronik_wire::error_code::ErrorCode;
use tokio::sync::oneshot;

/// A request in the inbox of a share-partition leader.
pub(crate) enum ShareLeaderRequest {
    /// Acquires records for a member. The result is empty if no records are available.
    Fetch {
        request: AcquireRequest,
        bytes_max: usize,
        /// Whether to only report the ranges that the request could acquire, and leave them available.
        is_probe: bool,
        /// The session epoch of a forwarded request whose records count as delivered only with its `Receipt`.
        awaited_receipt: Option<i32>,
        reply: oneshot::Sender<Result<AcquiredBatches, ErrorCode>>,
    },
    /// Reports that the records of a forwarded fetch have reached the client's node, which passes them on.
    Receipt { member: Arc<str>, epoch: i32 },
    /// Applies a member's acknowledgements.
    Acknowledge {
        member: Arc<str>,
        acknowledgements: Vec<Acknowledgement>,
        reply: oneshot::Sender<ErrorCode>,
    },
    /// Releases all records of a member whose session has ended.
    Release { member: Arc<str> },
}

/// The records that a member has just acquired.
#[derive(Debug, Default)]
pub(crate) struct AcquiredBatches {
    /// The record batches that contain the acquired records.
    pub(crate) batches: Vec<Bytes>,
    /// The offset ranges of the acquired records.
    pub(crate) ranges: Vec<AcquiredRange>,
    /// The memory of the batches, which counts from the moment of their read.
    pub(crate) _memory: Option<Charge>,
}
