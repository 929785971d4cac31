//! The event types of a timeline. Recording a typical request allocates nothing on the heap, because
//! long-lived allocations would slow down all other allocations.

use std::sync::Arc;

use chronik_coordinator::CoordinatorChange;
use chronik_replica::LeaderChange;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;
use smallvec::SmallVec;

use crate::limits;
use crate::state::client_api::ClientApi;

/// The partition index of an entry that represents a whole topic.
pub(super) const WHOLE_TOPIC: i32 = -1;

/// The state of a node, as shown on the timeline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeStatus {
    /// The node is running.
    Running,
    /// The node is frozen and processes nothing until it is thawed.
    Frozen,
    /// The node has stopped or crashed, and may start again.
    Down,
    /// The node has left the cluster.
    Removed,
}

/// A change of a node's status, of its leaderships, or in one of its coordinators.
#[derive(Debug, Clone)]
pub(super) struct Event {
    pub(super) at_us: u64,
    pub(super) node: NodeId,
    pub(super) kind: EventKind,
}

#[derive(Debug, Clone)]
pub(super) enum EventKind {
    /// The topic's name, and the leadership change that the node reported for one of its partitions.
    Leader(Arc<str>, Box<LeaderChange>),
    Node(NodeStatus, &'static str),
    Coordinator(Box<CoordinatorChange>),
}

/// The record of a client request, which may still be in flight.
#[derive(Debug, Clone)]
pub(super) struct Request {
    pub(super) at_us: u64,
    pub(super) node: NodeId,
    pub(super) api: ClientApi,
    pub(super) version: Option<i16>,
    pub(super) connection: Option<u64>,
    pub(super) client: InlineName,
    pub(super) details: RequestDetails,
    pub(super) end_us: Option<u64>,
    pub(super) error: ErrorCode,
    /// The error code in the response of the Schema Registry.
    pub(super) registry_error: Option<u32>,
    /// The reason why the connection closed without a response, if it did.
    pub(super) closed: Option<String>,
    pub(super) steps: SmallVec<(u64, &'static str), 2>,
}

/// The fields that are kept of a request and its response.
#[derive(Debug, Clone, Default)]
pub(super) struct RequestDetails {
    pub(super) group: Option<Box<str>>,
    pub(super) transaction: Option<Box<str>>,
    pub(super) numbers: SmallVec<(&'static str, i64), 4>,
    pub(super) texts: Vec<(&'static str, Box<str>)>,
    pub(super) partitions: SmallVec<Partition, 1>,
    pub(super) partitions_left_out: usize,
}

/// One partition of a request. As in Kafka's messages, a negative number means unknown.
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

    /// Frees a slot for a failed partition that was omitted, by dropping the last partition that has no
    /// error.
    pub(super) fn make_space_for_failed_partition(&mut self, topic: &str, index: i32) {
        if self.partitions_left_out > 0
            && self.position_of(topic, index).is_none()
            && let Some(successful) = self.partitions.iter().rposition(|known| !known.error.is_error())
        {
            self.partitions.remove(successful);
        }
    }

    /// Returns the entry of a partition, and creates it if needed. Returns `None` if it has none and the list
    /// is full.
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

    /// Adds the entry for a partition that a message names for the first time. If the list is full, counts
    /// the partition as omitted and returns `None`.
    pub(super) fn add_partition(&mut self, topic: &str, index: i32) -> Option<&mut Partition> {
        if self.partitions.len() >= limits::TIMELINE_PARTITIONS_MAX {
            self.partitions_left_out += 1;
            return None;
        }
        self.partition_entry(topic, index)
    }
}

/// A client id or topic name. Names of up to 32 bytes are stored without a heap allocation.
#[derive(Debug, Clone)]
pub(super) struct InlineName(SmallVec<u8, 32>);

impl InlineName {
    pub(super) fn new(name: &str) -> InlineName {
        InlineName(SmallVec::from(truncate_name(name).as_bytes()))
    }

    pub(super) fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or_default()
    }
}

/// Truncates a client-supplied string to [`limits::TIMELINE_NAME_BYTES_MAX`] bytes, at a character boundary.
pub(super) fn truncate_name(name: &str) -> &str {
    let mut ends = (0..=name.len().min(limits::TIMELINE_NAME_BYTES_MAX)).rev();
    ends.find_map(|end| name.get(..end)).unwrap_or_default()
}
