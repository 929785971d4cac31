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
    /// The progress in every partition of the topics that the group has committed offsets for or is assigned,
    /// sorted. `None` until the coordinator has returned the offsets.
    pub(crate) progress: Option<Vec<Progress>>,
    /// Whether `progress` is known to include all partitions without a commit.
    pub(crate) is_complete: bool,
}

#[derive(Clone)]
pub(crate) struct Member {
    pub(crate) id: String,
    pub(crate) client: String,
    pub(crate) host: String,
    /// The assigned partitions, by topic name.
    pub(crate) assignment: Vec<(String, Vec<i32>)>,
}

/// A group's committed offset and lag in one partition. For a share group, `committed` is the start offset.
#[derive(Clone)]
pub(crate) struct Progress {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) committed: Option<i64>,
    /// The high watermark, or `None` if no leader reported it.
    pub(crate) end: Option<i64>,
    /// As in Kafka's tools, it is negative if the committed offset is beyond the end.
    pub(crate) lag: Option<i64>,
}

impl Group {
    pub(crate) fn lag(&self) -> Option<i64> {
        self.lag_in(self.progress.as_deref()?)
    }

    /// Returns how many offsets the group has yet to read in some of its partitions. Returns `None` if there are
    /// none or any lag is unknown, because a partial sum would understate the lag.
    pub(crate) fn lag_in(&self, partitions: &[Progress]) -> Option<i64> {
        let lags = partitions.iter().map(|progress| Some(progress.lag?.max(0)));
        if self.is_complete && !partitions.is_empty() { lags.sum() } else { None }
    }
}
