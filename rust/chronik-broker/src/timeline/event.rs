//! The events of a timeline. A usual request takes nothing from the heap: allocations that live long would slow down
//! all others.

use std::sync::Arc;

use chronik_coordinator::CoordinatorChange;
use chronik_replica::LeaderChange;
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;
use smallvec::SmallVec;

use crate::limits;

/// The partition index of an entry that stands for a topic as a whole.
pub(super) const WHOLE_TOPIC: i32 = -1;

/// Whether a node runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeStatus {
    /// It does.
    Running,
    /// It stands still.
    Frozen,
    /// It does not, and may start again.
    Down,
    /// It has left the cluster.
    Removed,
}

/// A change at a node.
#[derive(Debug, Clone)]
pub(super) struct Event {
    pub(super) at_us: u64,
    pub(super) node: NodeId,
    pub(super) kind: EventKind,
}

#[derive(Debug, Clone)]
pub(super) enum EventKind {
    /// The topic's name, and what the node says of a partition of it.
    Leader(Arc<str>, Box<LeaderChange>),
    Node(NodeStatus, &'static str),
    Coordinator(Box<CoordinatorChange>),
}

/// A client's request, as far as it has come.
#[derive(Debug, Clone)]
pub(super) struct Request {
    pub(super) at_us: u64,
    pub(super) node: NodeId,
    pub(super) api: ApiKey,
    pub(super) version: i16,
    pub(super) connection: u64,
    pub(super) client: InlineName,
    pub(super) details: RequestDetails,
    pub(super) end_us: Option<u64>,
    pub(super) error: ErrorCode,
    /// Why it has no answer.
    pub(super) closed: Option<String>,
    pub(super) steps: SmallVec<[(u64, &'static str); 2]>,
}

/// What a request and its response say.
#[derive(Debug, Clone, Default)]
pub(super) struct RequestDetails {
    pub(super) group: Option<Box<str>>,
    pub(super) transaction: Option<Box<str>>,
    pub(super) numbers: SmallVec<[(&'static str, i64); 4]>,
    pub(super) texts: Vec<(&'static str, Box<str>)>,
    pub(super) partitions: SmallVec<[Partition; 1]>,
    pub(super) partitions_left_out: usize,
}

/// One partition of a request. Numbers are negative where they are not known, as in Kafka's messages.
#[derive(Debug, Clone)]
pub(super) struct Partition {
    pub(super) topic: InlineName,
    pub(super) index: i32,
    pub(super) offset: i64,
    pub(super) records: i64,
    pub(super) high_watermark: i64,
    pub(super) error: ErrorCode,
}

impl RequestDetails {
    fn position_of(&self, topic: &str, index: i32) -> Option<usize> {
        self.partitions.iter().position(|known| known.index == index && *known.topic.0 == *topic.as_bytes())
    }

    /// A partition has failed: if it was left out, one that has not is left out instead.
    pub(super) fn free_slot_for(&mut self, topic: &str, index: i32) {
        if self.partitions_left_out > 0
            && self.position_of(topic, index).is_none()
            && let Some(successful) = self.partitions.iter().rposition(|known| !known.error.is_error())
        {
            self.partitions.remove(successful);
        }
    }

    /// The entry of a partition; `None` if it has none and there is no room for more.
    pub(super) fn partition_entry(&mut self, topic: &str, index: i32) -> Option<&mut Partition> {
        if let Some(position) = self.position_of(topic, index) {
            return self.partitions.get_mut(position);
        }
        if self.partitions.len() >= limits::TIMELINE_PARTITIONS_MAX {
            return None;
        }
        let (topic, error) = (InlineName::new(topic), ErrorCode::NONE);
        self.partitions.push(Partition { topic, index, offset: -1, records: -1, high_watermark: -1, error });
        self.partitions.last_mut()
    }

    /// The same where a message first names the partition: one without room is counted.
    pub(super) fn add_partition(&mut self, topic: &str, index: i32) -> Option<&mut Partition> {
        if self.partitions.len() >= limits::TIMELINE_PARTITIONS_MAX {
            self.partitions_left_out += 1;
            return None;
        }
        self.partition_entry(topic, index)
    }
}

/// A name that every request has.
#[derive(Debug, Clone)]
pub(super) struct InlineName(SmallVec<[u8; 32]>);

impl InlineName {
    pub(super) fn new(name: &str) -> InlineName {
        InlineName(SmallVec::from_slice(truncate_name(name).as_bytes()))
    }

    pub(super) fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or_default()
    }
}

/// A name that a client has chosen, within the bound.
pub(super) fn truncate_name(name: &str) -> &str {
    let mut ends = (0..=name.len().min(limits::TIMELINE_NAME_BYTES_MAX)).rev();
    ends.find_map(|end| name.get(..end)).unwrap_or_default()
}
