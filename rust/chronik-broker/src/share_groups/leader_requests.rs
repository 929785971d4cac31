//! What the leader of a share-partition is asked, and what it gives.

use std::sync::Arc;

use bytes::Bytes;
use chronik_coordinator::share::{Acknowledgement, AcquireRequest, AcquiredRange};
use chronik_wire::error_code::ErrorCode;
use tokio::sync::oneshot;

/// What a leader is asked.
pub(crate) enum ShareLeaderRequest {
    /// Records for a member; none if there are none.
    Fetch {
        request: AcquireRequest,
        bytes_max: usize,
        reply: oneshot::Sender<Result<AcquiredBatches, ErrorCode>>,
    },
    /// A member says what became of records.
    Acknowledge {
        member: Arc<str>,
        acknowledgements: Vec<Acknowledgement>,
        reply: oneshot::Sender<ErrorCode>,
    },
    /// A member has gone.
    Release { member: Arc<str> },
}

/// Records that a member has from now on.
#[derive(Debug, Default)]
pub(crate) struct AcquiredBatches {
    /// The batches that hold them.
    pub(crate) batches: Vec<Bytes>,
    /// Which they are.
    pub(crate) ranges: Vec<AcquiredRange>,
}
