//! The connections on which a shard sends messages to other processes. `peers/tcp/` opens them, and registers them
//! here, so that a shard does not depend on how they work.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_broker::PeerMessage;
use chronik_transport::peers::SendMode;
use chronik_wire::types::NodeId;

/// A node's main connections to its peers, which run on shard 0.
pub(crate) trait MainConnections: Any {
    /// Queues a message for a peer. The message is dropped and counted if the peer is unknown or its queue is full.
    fn send(&self, to: NodeId, message: PeerMessage, send_mode: SendMode);
}

/// The sending side of one shard's own connection to a peer (see `peers/tcp/lanes.rs`).
pub(crate) trait Lane {
    /// Queues a message. Returns false if the queue is full.
    fn push(&self, message: PeerMessage, send_mode: SendMode) -> bool;
    /// Whether a new message would wait behind earlier ones.
    fn is_busy(&self) -> bool;
    /// Whether the queue is long.
    fn is_congested(&self) -> bool;
}

/// The open outbound lanes of one node on one shard, by peer.
#[derive(Default)]
pub(crate) struct Lanes(RefCell<BTreeMap<NodeId, Rc<dyn Lane>>>);

/// What remains to be done with a message that was offered to a lane.
#[expect(clippy::large_enum_variant, reason = "a value is matched immediately, and boxing would allocate")]
pub(crate) enum LaneOutcome {
    Queued,
    /// The lane's queue is full.
    Dropped,
    /// The message must be sent on the main connection.
    UseMain(PeerMessage),
}

impl Lanes {
    /// Queues a message on the lane to `to`, if there is one and the message belongs there.
    pub(crate) fn offer(&self, to: NodeId, message: PeerMessage, send_mode: SendMode) -> LaneOutcome {
        let lanes = self.0.borrow();
        let (Some(lane), PeerMessage::Replica(_, content)) = (lanes.get(&to), &message) else {
            return LaneOutcome::UseMain(message);
        };
        // Acknowledgements are too many for shard 0, and no timer depends on them.
        if content.is_urgent() && !content.is_append_response() && lane.is_busy() {
            return LaneOutcome::UseMain(message);
        }
        if lane.push(message, send_mode) { LaneOutcome::Queued } else { LaneOutcome::Dropped }
    }

    /// Returns the peers whose lanes have long queues.
    pub(crate) fn congested_peers(&self) -> Vec<NodeId> {
        self.0.borrow().iter().filter(|(_, lane)| lane.is_congested()).map(|(peer, _)| *peer).collect()
    }
}

/// Keeps a lane in [`Lanes`] until it is dropped.
pub(crate) struct OpenLane {
    lanes: Rc<Lanes>,
    peer: NodeId,
    sender: Rc<dyn Lane>,
}

impl OpenLane {
    pub(crate) fn register(lanes: &Rc<Lanes>, peer: NodeId, sender: Rc<dyn Lane>) -> OpenLane {
        lanes.0.borrow_mut().insert(peer, Rc::clone(&sender));
        OpenLane { lanes: Rc::clone(lanes), peer, sender }
    }
}

impl Drop for OpenLane {
    fn drop(&mut self) {
        // The next lane to this peer may have been registered already.
        self.lanes
            .0
            .borrow_mut()
            .retain(|peer, sender| *peer != self.peer || !Rc::ptr_eq(sender, &self.sender));
    }
}
