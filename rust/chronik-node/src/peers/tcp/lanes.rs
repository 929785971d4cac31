//! Lanes: the additional connections on which each shard sends the messages of its replicas to a peer.
//!
//! Lanes spread the work of peer traffic over the shards. If two nodes have the same number of shards, a message is
//! written by the shard that made it and read by the shard that needs it. Lanes also keep records out of the *main*
//! connection, so that heartbeats and votes can take that one while a lane is busy. They could otherwise wait for a
//! large frame and for the socket buffers, which on a slow link takes longer than the election timeout.
//!
//! Shard 0 dials, accepts and authenticates a lane like any connection, and then passes its socket to the shard. A lane
//! ends with the main connection. A shard without a lane sends through shard 0. Raft tolerates the
//! reordering that a change between the two causes.

use std::pin::pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use chronik_broker::{LocalFuture, PeerMessage};
use chronik_transport::peers::SendMode;
use chronik_transport::peers::SendQueue;
use chronik_wire::types::NodeId;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::AbortHandle;

use super::outbound::Outbound;
use super::sender::Sender;
use super::stream::PeerStream;
use super::{Handshake, Peers, dial, inbound};
use crate::limits;
use crate::shard::hosted::HostedNode;
use crate::shard::peer_routes::{Lane, OpenLane};
use crate::shard::{Shard, ShardEvent};
use crate::system::descriptors;
use crate::system::polling::poll_only_when_woken;

impl Lane for Sender {
    fn push(&self, message: PeerMessage, send_mode: SendMode) -> bool {
        Sender::push(self, message, send_mode)
    }

    fn is_busy(&self) -> bool {
        Sender::is_busy(self)
    }

    fn is_congested(&self) -> bool {
        Sender::is_congested(self)
    }
}

/// The tasks that maintain the lanes to one peer. Dropping this aborts them.
pub(super) struct LaneTasks(Vec<AbortHandle>);

impl Drop for LaneTasks {
    fn drop(&mut self) {
        self.0.iter().for_each(AbortHandle::abort);
    }
}

impl Peers {
    /// Starts to maintain the lanes that accompany a main connection. They close when the result is dropped.
    pub(super) fn start_lanes(self: &Rc<Self>, outbound: &Rc<Outbound>, theirs: &Handshake) -> LaneTasks {
        let mut tasks = LaneTasks(Vec::new());
        let Some(shard) = self.shard.upgrade() else {
            return tasks;
        };
        let Some(hosted) = shard.hosted_node(self.config.node) else { return tasks };
        let (shards, peers) = (hosted.state.config.shards, self.known.borrow().len());
        for index in select_shards(outbound.peer, shards, lanes_max() / peers.max(1)) {
            let lane = Rc::clone(self).keep_lane_open(Rc::clone(outbound), theirs.incarnation, index);
            tasks.0.push(hosted.scope.spawn_abortable(lane));
        }
        tasks
    }

    async fn keep_lane_open(self: Rc<Self>, outbound: Rc<Outbound>, incarnation: u64, index: usize) {
        let (mut backoff, max_backoff) = limits::PEER_RECONNECT_BACKOFF;
        let (peer, timeout) = (outbound.peer, self.config.inactivity_timeout);
        loop {
            let own = Handshake { lane: Some(index as u16), ..self.handshake_for(peer) };
            // The lane's number is encoded after the origin, which is unknown until the cluster has been bootstrapped.
            if own.origin.is_some()
                && let Ok((stream, theirs)) =
                    dial::dial(&outbound.preferred_address(), &own, &self.config.security).await
                && (theirs.from, theirs.incarnation) == (peer, incarnation)
            {
                dial::set_dead_peer_timeout(stream.socket(), timeout);
                dial::limit_unsent_bytes(stream.socket());
                let (expiry, framing) = (stream.expiry(), theirs.framing());
                let sending = self.run_on_shard(index, stream, move |_, hosted, mut stream| {
                    let sender = Rc::new(Sender::new(SendQueue::charged_to(&hosted.state.config, peer)));
                    let open = OpenLane::register(&hosted.lanes, peer, sender.clone());
                    let counters = Arc::clone(&hosted.counters.io);
                    Box::pin(async move {
                        let _open = open;
                        let error = sender.write_until_error(&mut stream, framing, timeout, &counters).await;
                        counters.peer_messages_dropped.add(sender.drop_queued_messages() as u64);
                        tracing::debug!(peer = peer.0, shard = index, %error, "lane to peer lost");
                    })
                });
                expiry.limit(pin!(sending)).await;
            }
            tokio::time::sleep(backoff).await;
            backoff = (backoff * 2).min(max_backoff);
        }
    }

    /// Has a shard read the lane that shard `lane` of a peer has opened, until either side closes it.
    pub(super) async fn serve_lane(&self, stream: PeerStream, theirs: &Handshake, lane: u16) {
        let (from, framing) = (theirs.from, theirs.framing());
        self.run_on_shard(lane.into(), stream, move |shard, hosted, mut stream| {
            let (to, counters) = (hosted.node, Arc::clone(&hosted.counters.io));
            Box::pin(async move {
                // The peer reopens a lane that has failed.
                let _ =
                    inbound::receive_messages(&mut stream, framing, (from, to), &shard, &counters, || Ok(()))
                        .await;
            })
        })
        .await;
    }

    /// Passes `stream` to a shard, whose index wraps around, and runs the future that `work` returns there. Dropping
    /// the result cancels that work.
    async fn run_on_shard(
        &self,
        index: usize,
        stream: PeerStream,
        work: impl FnOnce(Weak<Shard>, &HostedNode, PeerStream) -> LocalFuture<()> + Send + 'static,
    ) {
        // The event does not own the socket, so that a shard that is blocked does not accumulate descriptors.
        let stream = Arc::new(Mutex::new(Some(stream)));
        let (offered, node) = (Arc::downgrade(&stream), self.config.node);
        let (mut running, ended) = oneshot::channel::<()>();
        let start = move |shard: &Rc<Shard>| {
            let stream = offered.upgrade().and_then(|stream| stream.lock().take());
            let Some((hosted, mut stream)) = shard.hosted_node(node).zip(stream) else { return };
            if stream.move_to_current_runtime().is_ok() {
                let work = work(Rc::downgrade(shard), &hosted, stream);
                hosted.scope.spawn(async move {
                    tokio::select! {
                        biased;
                        () = poll_only_when_woken(running.closed()) => {}
                        () = work => {}
                    }
                });
            }
        };
        if let Some(shard) = self.shard.upgrade() {
            shard.port_of_shard(index).send(ShardEvent::Run(Box::new(start)));
        }
        let _ = ended.await;
    }
}

/// Returns the number of lanes that this node may open to all peers together.
fn lanes_max() -> usize {
    let descriptors = usize::try_from(descriptors::current_limit()).unwrap_or(usize::MAX);
    limits::PEER_LANES_MAX.min(descriptors / limits::LANE_DESCRIPTORS_DIVISOR)
}

/// Returns the shards that get a lane to `peer`. If not all can, they differ by peer, so that the load stays even.
fn select_shards(peer: NodeId, shards: usize, lanes_max: usize) -> impl Iterator<Item = usize> {
    let first = peer.0.unsigned_abs() as usize * lanes_max;
    (0..shards.min(lanes_max)).map(move |number| (first + number) % shards)
}

#[cfg(test)]
mod tests {
    use chronik_broker::NodeMessage;
    use chronik_replica::ReplicaMessage;
    use chronik_wire::types::PartitionKey;
    use raft::eraftpb::{Entry, Message, MessageType};

    use super::*;
    use crate::shard::peer_routes::{LaneOutcome, Lanes};

    const PEER: NodeId = NodeId(2);

    fn raft_message(msg_type: MessageType, bytes: usize) -> PeerMessage {
        let entries = vec![Entry { data: vec![0; bytes].into(), ..Entry::default() }].into();
        let message = Message { msg_type, entries, ..Message::default() };
        PeerMessage::Replica(PartitionKey::META, ReplicaMessage::Raft(message))
    }

    #[test]
    fn heartbeats_leave_a_busy_lane() {
        let lanes = Rc::new(Lanes::default());
        let uses_main =
            |message| matches!(lanes.offer(PEER, message, SendMode::Immediate), LaneOutcome::UseMain(_));
        assert!(uses_main(raft_message(MessageType::MsgAppend, 1)));
        let sender = Rc::new(Sender::new(SendQueue::default()));
        let lane = OpenLane::register(&lanes, PEER, sender.clone());
        assert!(uses_main(PeerMessage::Node(NodeMessage::LeadershipRequest)));
        assert!(!uses_main(raft_message(MessageType::MsgHeartbeat, 0)));
        assert!(!uses_main(raft_message(
            MessageType::MsgAppend,
            chronik_transport::limits::PEER_WRITE_BYTES
        )));
        assert!(uses_main(raft_message(MessageType::MsgHeartbeat, 0)));
        assert!(!uses_main(raft_message(MessageType::MsgAppendResponse, 0)));
        assert_eq!(sender.drop_queued_messages(), 3);
        drop(lane);
        assert!(uses_main(raft_message(MessageType::MsgAppend, 1)));
    }

    #[test]
    fn scarce_lanes_go_to_different_shards_for_different_peers() {
        let selected = |peer, lanes_max| select_shards(NodeId(peer), 4, lanes_max).collect::<Vec<_>>();
        assert_eq!(
            (selected(1, 2), selected(2, 2), selected(1, 8)),
            (vec![2, 3], vec![0, 1], vec![0, 1, 2, 3])
        );
    }
}
