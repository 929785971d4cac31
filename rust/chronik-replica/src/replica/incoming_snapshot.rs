//! Receives a snapshot in chunks.
//!
//! Instead of a snapshot that is larger than one chunk, the leader sends a `SnapshotOffer`, which is Raft's
//! snapshot message without its data. The follower requests a window of chunks, and one more for each chunk
//! that it can put in order, so the follower sets the pace. After an election timeout without a chunk, it
//! requests the missing ones again. An offer of the same content, from any leader, continues the transfer; an
//! offer of other content replaces it.
//!
//! The reassembled message is then handled like a snapshot that arrived in one message, which includes the
//! CRC check. To Raft, the transfer looks like a delayed message. Nothing is written before it completes, so
//! a crash only loses the progress.

use bytes::Bytes;
use chronik_wire::types::NodeId;
use raft::eraftpb::{Message, MessageType};

use super::raft_member::RaftMember;
use crate::limits;
use crate::message::ReplicaMessage;
use crate::shared::{Environment, Outbox};
use crate::snapshot_transfer::{Reassembly, Reservation, SnapshotId};

/// The snapshot that is being received, if any.
#[derive(Debug, Default)]
pub(super) struct IncomingSnapshot(Option<Box<SnapshotDownload>>);

#[derive(Debug)]
struct SnapshotDownload {
    from: NodeId,
    offer: Message,
    id: SnapshotId,
    chunks: Reassembly,
    /// When the last chunk arrived or the missing ones were last requested.
    active_ms: u64,
    /// Timeouts since the last chunk or offer.
    retries: u32,
    _memory: Reservation,
}

impl SnapshotDownload {
    fn request_chunks(&mut self, member: &RaftMember, env: &Environment, outbox: &mut Outbox) {
        self.active_ms = env.now_ms;
        for range in self.chunks.take_ranges_to_request() {
            let request =
                ReplicaMessage::SnapshotRequest { id: self.id, position: range.start, length: range.len() };
            outbox.send(self.from, member.key(), request);
        }
    }
}

impl IncomingSnapshot {
    pub(super) fn clear(&mut self) {
        self.0 = None;
    }

    pub(super) fn is_idle(&self) -> bool {
        self.0.is_none()
    }

    /// Starts or continues a transfer. If this replica does not need the snapshot, returns an empty append to
    /// pass to Raft, whose response shows the leader that the snapshot is unnecessary.
    pub(super) fn on_offer(
        &mut self,
        from: NodeId,
        (offer, id): (Message, SnapshotId),
        member: &RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
    ) -> Option<Message> {
        if id.index <= member.commit_index() {
            return Some(empty_append_after(&offer));
        }
        let is_newer =
            |current: &SnapshotDownload| (current.offer.term, current.id.index) > (offer.term, id.index);
        if offer.term < member.term().0 || self.0.as_deref().is_some_and(is_newer) {
            return None;
        }
        let same_content = self.0.take().filter(|current| current.id == id);
        let (mut chunks, _memory) = match same_content {
            Some(current) => (current.chunks, current._memory),
            None => {
                let memory = env.snapshots_in.reserve(id.length)?;
                (Reassembly::new(id.length, env.config.snapshot_chunk_bytes), memory)
            }
        };
        chunks.forget_requests();
        let transfer =
            SnapshotDownload { from, offer, id, chunks, active_ms: env.now_ms, retries: 0, _memory };
        self.0.insert(Box::new(transfer)).request_chunks(member, env, outbox);
        None
    }

    /// Adds a chunk. After the last one, returns the complete message and the node that offered it.
    pub(super) fn on_chunk(
        &mut self,
        (id, position, bytes): (SnapshotId, usize, Bytes),
        member: &RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
    ) -> Option<(NodeId, Message)> {
        let transfer = self.0.as_mut().filter(|transfer| transfer.id == id)?;
        transfer.chunks.add_chunk(position, bytes);
        if !transfer.chunks.is_complete() {
            // A duplicate restarts the timeout too: on a slow link, more requests would only lengthen the queue.
            transfer.retries = 0;
            transfer.request_chunks(member, env, outbox);
            return None;
        }
        let SnapshotDownload { from, mut offer, chunks, .. } = *self.0.take()?;
        offer.mut_snapshot().data = chunks.into_bytes();
        Some((from, offer))
    }

    /// Requests lost chunks again, and discards a transfer that is obsolete or has stalled.
    pub(super) fn tick(&mut self, member: &RaftMember, env: &Environment, outbox: &mut Outbox) {
        let Some(transfer) = &mut self.0 else { return };
        if transfer.id.index <= member.commit_index() || transfer.retries >= limits::SNAPSHOT_RETRIES_MAX {
            return self.clear();
        }
        if env.now_ms.saturating_sub(transfer.active_ms) >= env.config.election_timeout_ms() {
            env.counters.snapshot_chunk_retries.increment();
            transfer.retries += 1;
            transfer.chunks.forget_requests();
            transfer.request_chunks(member, env, outbox);
        }
    }
}

/// Returns an append without entries at the position of the offered snapshot. The same leader could have sent
/// it, so it is safe to pass to Raft.
fn empty_append_after(offer: &Message) -> Message {
    let metadata = offer.get_snapshot().get_metadata();
    let mut append = Message::default();
    append.set_msg_type(MessageType::MsgAppend);
    (append.from, append.to, append.term) = (offer.from, offer.to, offer.term);
    (append.index, append.log_term) = (metadata.index, metadata.term);
    append
}
