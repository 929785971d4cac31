//! What is known of a group.

use chronik_wire::types::NodeId;

#[derive(Clone)]
pub(crate) struct Group {
    pub(crate) name: String,
    /// Kafka's name of its type.
    pub(crate) kind: String,
    pub(crate) state: String,
    pub(crate) coordinator: NodeId,
    /// `None` where they are not known.
    pub(crate) members: Option<Vec<Member>>,
    /// Topic by topic; `None` where they are not known.
    pub(crate) offsets: Option<Vec<CommittedOffset>>,
}

#[derive(Clone)]
pub(crate) struct Member {
    pub(crate) id: String,
    pub(crate) client: String,
    pub(crate) host: String,
    /// Topics, and the partitions of each.
    pub(crate) assignment: Vec<(String, Vec<i32>)>,
}

/// How far a group is in one partition.
#[derive(Clone)]
pub(crate) struct CommittedOffset {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    /// The high watermark; `None` without a leader.
    pub(crate) end: Option<i64>,
    pub(crate) lag: Option<i64>,
}

impl Group {
    pub(crate) fn lag(&self) -> Option<i64> {
        total_lag(self.offsets.as_deref()?)
    }
}

/// `None` unless that of each is known: a sum that lacks some would look like good news.
pub(crate) fn total_lag(offsets: &[CommittedOffset]) -> Option<i64> {
    if offsets.is_empty() { None } else { offsets.iter().map(|committed| committed.lag).sum() }
}
