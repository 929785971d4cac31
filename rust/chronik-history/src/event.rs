//! Events and histories. An event records one operation of a client: the request, the node, the times and the
//! response.
//!
//! These types define the JSON schema. The `args` and `result` objects of a line have the fields of the
//! structs in [`crate::operation`]. All times are in nanoseconds on a single monotonic clock. Only the
//! real-time order matters: event A precedes event B if A returned *strictly* before B was invoked. If the
//! two times are equal, the events are concurrent.

use serde::{Deserialize, Serialize};

use crate::operation::Operation;
use crate::text::Text;

/// What the client knows about the effect of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The operation took effect, and `result` holds its result.
    Ok,
    /// The operation definitely did not take effect and never will.
    Fail,
    /// The outcome is unknown, because there was no response or the response was inconclusive. The operation
    /// may take effect at any later time.
    Info,
}

/// The role that the node had for the partition when it received the request, as far as the recorder knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// The node believed that it was the partition's leader.
    Leader,
    /// The node was a follower.
    Follower,
}

/// One operation of one client, from just before the request was sent until the response arrived.
#[derive(Debug, Clone, PartialEq)]
pub struct Event {
    /// The number of the event in its history (`i` in JSON). Explanations cite it, and it breaks ties between
    /// equal times.
    pub number: u64,
    /// The time at which the client sent the request.
    pub invoked_ns: u64,
    /// The time at which the response arrived or the client gave up, or `None` if the operation never
    /// returned.
    pub returned_ns: Option<u64>,
    /// The client's process (`proc` in JSON). Empty if there is only one process.
    pub process: Text,
    /// The client's name. Together with `process`, it identifies one sequence of operations.
    pub client: Text,
    /// The node to which the request was sent.
    pub node: Option<i32>,
    /// The role of that node for the partition.
    pub role: Option<Role>,
    /// The partition, in the form `topic_id/partition`. Empty for an operation that has no partition. A
    /// recreated topic has a new id.
    pub key: Text,
    /// The type, arguments and result of the operation.
    pub operation: Operation,
    /// The Kafka error code of the response (`err` in JSON), or 0 if there was no error code.
    pub error: i16,
    /// Whether the operation took effect, as far as the client knows.
    pub status: Status,
}

impl Event {
    /// Creates an event that has no response yet, with status [`Status::Info`] and no return time. The caller
    /// fills in the remaining fields when the response arrives. An event that is left unchanged represents a
    /// lost response.
    pub fn new_pending(
        invoked_ns: u64,
        client: impl Into<Text>,
        key: impl Into<Text>,
        operation: Operation,
    ) -> Self {
        Self {
            number: 0,
            invoked_ns,
            returned_ns: None,
            process: Text::default(),
            client: client.into(),
            node: None,
            role: None,
            key: key.into(),
            operation,
            error: 0,
            status: Status::Info,
        }
    }

    /// Removes the response, so that the event looks as if the response had been lost.
    pub fn discard_response(&mut self) {
        self.returned_ns = None;
        self.error = 0;
        self.status = Status::Info;
        self.operation.discard_result();
    }

    /// Whether the operation succeeded.
    pub fn is_ok(&self) -> bool {
        self.status == Status::Ok && self.error == 0
    }

    /// Returns the time after which the operation can no longer take effect, or `u64::MAX` if its outcome is
    /// unknown.
    pub fn latest_effect_ns(&self) -> u64 {
        match self.status {
            Status::Info => u64::MAX,
            Status::Ok | Status::Fail => self.returned_ns.unwrap_or(u64::MAX),
        }
    }
}

/// The operations that a set of clients performed, with the responses that they received.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct History {
    /// The events, in any order. The checker sorts them.
    pub events: Vec<Event>,
}

impl History {
    /// Appends an event, assigns it the next number, and returns its index in [`History::events`]. A recorder
    /// uses the index to complete the event when the response arrives.
    pub fn push(&mut self, mut event: Event) -> usize {
        let index = self.events.len();
        event.number = index as u64;
        self.events.push(event);
        index
    }
}
