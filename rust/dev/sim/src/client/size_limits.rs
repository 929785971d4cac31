//! Decides whether the size limits of a fetch explain that a partition got no records.

use chronik_broker::limits::FETCH_RESPONSE_BYTES_MIN;

use crate::plan::Plan;

/// An upper bound of the size of a batch from a simulated producer, without its padding, in bytes.
const BATCH_BYTES_MAX: usize = 4 << 10;

/// The sizes that a plan imposes on all fetches.
#[derive(Clone, Copy)]
pub(super) struct SizeLimits {
    /// The size from which a broker may end a response, because of `fetch.max.bytes` or its memory limit.
    response_bytes: usize,
    batch_bytes: usize,
}

impl SizeLimits {
    pub(super) fn of(plan: &Plan) -> SizeLimits {
        let by_memory = plan.cluster.memory_limit_mib.map_or(usize::MAX, |_| FETCH_RESPONSE_BYTES_MIN);
        SizeLimits {
            response_bytes: plan.cluster.setting("fetch.max.bytes").unwrap_or(usize::MAX).min(by_memory),
            batch_bytes: BATCH_BYTES_MAX + plan.workload.padding_bytes as usize,
        }
    }

    /// Whether a further batch may not have fitted in a response with `record_bytes`. Only the first batch of a response
    /// is returned regardless of its size.
    pub(super) fn may_exclude_batch(
        self,
        record_bytes: usize,
        max_bytes: usize,
        partition_max_bytes: usize,
    ) -> bool {
        let available_bytes =
            max_bytes.min(self.response_bytes).saturating_sub(record_bytes).min(partition_max_bytes);
        record_bytes > 0 && available_bytes < self.batch_bytes
    }
}
