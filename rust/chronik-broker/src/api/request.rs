//! The context that accompanies a request through the broker, and the result types of dispatch and handlers.

use std::cell::Cell;
use std::rc::Rc;

use bytes::Bytes;
use chronik_replica::GateDeadline;
use chronik_wire::api::ApiKey;
use chronik_wire::types::PartitionKey;
use tokio::sync::OwnedMutexGuard;

use crate::api::holding::Hold;
use crate::api::parts::BrokerParts;
use crate::api::permissions::Permissions;
use crate::limits;
use crate::shard::errors::Retry;
use crate::state::connection::{CloseReason, Connection};
use crate::state::release::Release;
use crate::state::timeline::RequestTrace;

/// The information that a handler receives in addition to the request message.
#[derive(Clone)]
pub(crate) struct Context {
    /// The components of this shard's broker.
    pub(crate) broker: Rc<BrokerParts>,
    /// The connection on which the request arrived.
    pub(crate) connection: Connection,
    /// The client's permissions.
    pub(crate) permissions: Permissions,
    /// The API version of the request.
    pub(crate) version: i16,
    /// The client id from the request header.
    pub(crate) client_id: Option<String>,
    /// When the request began to execute, before it waited for earlier ones.
    pub(crate) received_ms: u64,
    /// The monotonic arrival time, from which the request's deadlines are computed.
    pub(crate) arrived_ms: u64,
    /// How long the request may wait for the other members of its group.
    pub(crate) rebalance_wait_ms: u64,
    /// The size of the request, including its header.
    pub(crate) frame_bytes: usize,
    /// The request's trace, if the request is recorded on a timeline (a test cluster's event history).
    pub(crate) trace: Option<RequestTrace>,
    /// Set if a test holds requests of this API.
    pub(crate) hold: Option<Rc<Hold>>,
    /// Keeps later requests of the connection from overtaking a commit until its coordinator has it.
    pub(crate) write_order: Option<Rc<Cell<Option<OwnedMutexGuard<()>>>>>,
}

/// The result of dispatching a frame: the chunks of the response frame, no response (`acks=0`), or a reason
/// to close the connection.
pub(crate) type DispatchResult = Result<Option<Vec<Bytes>>, CloseReason>;

/// The result of a handler: a response, no response (`acks=0`), or a reason to close the connection.
pub(crate) type HandlerResult<T> = Result<Option<T>, CloseReason>;

/// Whether a request only reads data. Metadata and FindCoordinator can create topics.
pub(super) fn is_read(api: ApiKey) -> bool {
    matches!(api, ApiKey::Fetch | ApiKey::OffsetFetch | ApiKey::OffsetForLeaderEpoch)
        || api.name().starts_with("List")
        || api.name().contains("Describe")
}

impl Context {
    /// Returns the Kafka release that the node presents to the sender of this request.
    pub(crate) fn kafka_release(&self) -> Release {
        self.broker.node.release_for(&self.connection)
    }

    /// Whether the client can turn to another node.
    pub(crate) fn can_move(&self) -> bool {
        !self.connection.pinned && !self.connection.is_forwarded
    }

    /// Returns where the client should retry a read that this node's replica cannot confirm.
    pub(crate) fn retry_for(&self, key: PartitionKey) -> Retry {
        let node = &self.broker.node;
        let leader = node.with_cluster_view(|view| view.live_leader(key));
        if self.can_move() && leader.is_some_and(|(leader, _)| leader != node.config.node) {
            Retry::Elsewhere
        } else {
            Retry::Here
        }
    }

    /// Adds a step to the request's trace. `text` describes what the request does or waits for from now on.
    pub(crate) fn add_trace_step(&self, text: &'static str) {
        if let Some(trace) = &self.trace {
            trace.add_step(self.broker.runtime.now_us(), text);
        }
    }

    /// Returns the deadline of a request with a timeout field. The timeout is clamped between 0 and
    /// [`limits::REQUEST_TIMEOUT_MS_MAX`].
    pub(crate) fn deadline_ms(&self, timeout_ms: i32) -> u64 {
        let timeout_ms = u64::try_from(timeout_ms).unwrap_or(0).min(limits::REQUEST_TIMEOUT_MS_MAX);
        self.arrived_ms + timeout_ms
    }

    /// Returns the deadline of an admin request without a timeout field.
    pub(crate) fn admin_deadline_ms(&self) -> u64 {
        self.arrived_ms + limits::ADMIN_TIMEOUT_MS
    }

    /// Returns the deadline at the metadata read gate for requests that describe the cluster. The time for an election
    /// runs from this node's last contact with a peer, so a node that is cut off does not hold every further request for it.
    pub(crate) fn metadata_gate_deadline(&self) -> GateDeadline {
        let node = &self.broker.node;
        let mut deadline = node.config.metadata_gate_deadline(self.arrived_ms);
        if self.can_move()
            && let Some(contact_ms) = node.view.with(|view| view.last_contact_ms())
        {
            let after_contact_ms = node.config.metadata_gate_deadline(contact_ms).if_silent_ms;
            let earliest_ms = self.fetch_gate_deadline(0).if_silent_ms;
            deadline.if_silent_ms = deadline.if_silent_ms.min(after_contact_ms.max(earliest_ms));
        }
        deadline
    }

    /// Returns the deadline at the read gate of a fetch that waits `wait_ms` for records. A replica that is cut off
    /// fails it within that time, so that the consumer turns to another node.
    pub(crate) fn fetch_gate_deadline(&self, wait_ms: u64) -> GateDeadline {
        let at_ms = self.gate_deadline_ms();
        GateDeadline {
            at_ms,
            if_silent_ms: at_ms.min(self.arrived_ms + wait_ms.max(limits::GATE_WAIT_MS_MIN)),
        }
    }

    /// Returns the latest deadline at a read gate, which is `gate_cap_ms` after the request's arrival.
    pub(crate) fn gate_deadline_ms(&self) -> u64 {
        self.arrived_ms + self.broker.node.config.gate_cap_ms
    }
}
