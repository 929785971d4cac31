//! The description of a group, its members and its offsets, for the JSON API and the metrics.

use chronik_wire::types::NodeId;

#[derive(Clone)]
pub(crate) struct Group {
    pub(crate) name: String,
    /// The group type in lower case: `classic`, `consumer`, `share` or `streams`.
    pub(crate) kind: String,
    pub(crate) state: String,
    pub(crate) coordinator: NodeId,
    /// `None` until the coordinator has described the group.
    pub(crate) members: Option<Vec<Member>>,
    /// The offsets, grouped by topic. `None` until the coordinator has returned them.
    pub(crate) offsets: Option<Vec<CommittedOffset>>,
}

#[derive(Clone)]
pub(crate) struct Member {
    pub(crate) id: String,
    pub(crate) client: String,
    pub(crate) host: String,
    /// The assigned partitions, by topic name.
    pub(crate) assignment: Vec<(String, Vec<i32>)>,
}

/// A group's committed offset and lag in one partition. For a share group, `offset` is the start offset.
#[derive(Clone)]
pub(crate) struct CommittedOffset {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    /// The high watermark, or `None` if no leader reported it.
    pub(crate) end: Option<i64>,
    pub(crate) lag: Option<i64>,
}

impl Group {
    pub(crate) fn lag(&self) -> Option<i64> {
        total_lag(self.offsets.as_deref()?)
    }
}

/// Returns the sum of all lags, or `None` if there are no offsets or any lag is unknown. A partial sum would
/// understate the lag, and so would the negative lag of an offset beyond the end of its partition.
pub(crate) fn total_lag(offsets: &[CommittedOffset]) -> Option<i64> {
    let lags = offsets.iter().map(|committed| committed.lag.filter(|lag| *lag >= 0));
    if offsets.is_empty() { None } else { lags.sum() }
}
