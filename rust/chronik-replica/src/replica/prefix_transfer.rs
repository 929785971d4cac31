//! Transfers the compacted prefix of a log to a follower.
//!
//! The snapshot of a compacted log names the files that hold the compacted records. A follower that receives
//! such a snapshot first fetches these files from the leader, one chunk at a time, and passes the snapshot to
//! Raft only when it has all of them.

use bytes::Bytes;
use chronik_log::compaction::PrefixPosition;
use chronik_log::{LogError, Snapshot};
use chronik_wire::types::NodeId;
use raft::eraftpb::{Message, MessageType};

use super::disk_budget::is_disk_full_or_transient;
use super::raft_member::RaftMember;
use crate::limits;
use crate::message::ReplicaMessage;
use crate::shared::{Environment, Outbox};

/// Sends the requested chunk of the compacted prefix. The chunk is empty if that prefix has been replaced in
/// the meantime.
///
/// # Errors
/// Returns an error if the prefix cannot be read. The replica must then stop.
pub(super) fn send_prefix_chunk(
    from: NodeId,
    position: PrefixPosition,
    member: &RaftMember,
    env: &Environment,
    outbox: &mut Outbox,
) -> Result<(), LogError> {
    // All replicas of a replaced disk request their chunks together. A smaller chunk needs neither a queue nor a retry.
    let bytes_max = env.read_budget.remaining().max(limits::PREFIX_CHUNK_BYTES_MIN);
    match member.log().read_compacted_chunk(position, bytes_max) {
        Ok(chunk) => {
            let mut bytes = chunk.unwrap_or_default();
            env.read_budget.consume(bytes.len());
            member.pace_prefix_chunk(from, &mut bytes, env);
            env.counters.prefix_pieces_sent.increment();
            outbox.send(from, member.key(), ReplicaMessage::PrefixChunk { position, bytes });
            Ok(())
        }
        Err(error) if error.is_transient() => Ok(()),
        Err(error) => Err(error),
    }
}

/// A snapshot message that waits until its compacted prefix has been fetched.
#[derive(Debug)]
struct PrefixDownload {
    from: NodeId,
    message: Message,
    requested: PrefixPosition,
    requested_ms: u64,
    /// The number of times that the current chunk has been requested again.
    retries: u32,
}

/// The compacted prefix that is being fetched, if any.
#[derive(Debug, Default)]
pub(super) struct PrefixTransfer(Option<Box<PrefixDownload>>);

impl PrefixTransfer {
    pub(super) fn clear(&mut self) {
        self.0 = None;
    }

    pub(super) fn is_idle(&self) -> bool {
        self.0.is_none()
    }

    /// Defers a snapshot whose compacted files this replica lacks, and requests them. Returns true if the
    /// message must not be passed to Raft now.
    ///
    /// # Errors
    /// Returns the reason if the files cannot be written. The replica must then stop.
    pub(super) fn defer_snapshot(
        &mut self,
        from: NodeId,
        message: &Message,
        member: &mut RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
    ) -> Result<bool, String> {
        if message.get_msg_type() != MessageType::MsgSnapshot || message.term < member.term().0 {
            return Ok(false);
        }
        let stored = Snapshot::decode(&message.get_snapshot().data).ok();
        let new = stored.filter(|stored| stored.index > member.commit_index());
        let Some(prefix) = new.map(|stored| stored.prefix).filter(|prefix| !prefix.is_empty()) else {
            return Ok(false);
        };
        let received = member.log_mut().begin_receiving_compacted_prefix(&prefix);
        if matches!(received, Ok(None)) {
            self.clear();
            return Ok(false);
        }
        let Some(requested) = next_position(received, member, env)? else {
            self.clear();
            return Ok(true);
        };
        let is_same_request =
            |transfer: &PrefixDownload| transfer.requested == requested && transfer.from == from;
        match self.0.take().filter(|transfer| is_same_request(transfer)) {
            Some(mut transfer) => {
                transfer.message = message.clone();
                self.0 = Some(transfer);
            }
            None => self.request_chunk(from, message.clone(), (requested, 0), member, env, outbox),
        }
        Ok(true)
    }

    fn request_chunk(
        &mut self,
        from: NodeId,
        message: Message,
        (requested, retries): (PrefixPosition, u32),
        member: &RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
    ) {
        outbox.send(from, member.key(), ReplicaMessage::PrefixRequest { position: requested });
        self.0 =
            Some(Box::new(PrefixDownload { from, message, requested, requested_ms: env.now_ms, retries }));
    }

    /// Stores a chunk and requests the next one. After the last chunk, returns the deferred snapshot message.
    ///
    /// # Errors
    /// Returns the reason if the chunk cannot be written. The replica must then stop.
    pub(super) fn on_chunk(
        &mut self,
        from: NodeId,
        (position, bytes): (PrefixPosition, Bytes),
        member: &mut RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
    ) -> Result<Option<Message>, String> {
        let expected =
            |transfer: &mut Box<PrefixDownload>| transfer.from == from && transfer.requested == position;
        let Some(transfer) = self.0.take_if(expected) else { return Ok(None) };
        if bytes.is_empty() {
            // The leader has replaced the prefix. It sends a new snapshot when the current one times out.
            return Ok(None);
        }
        if !member.members().is_voter(member.raft_id())
            && !member.disk_budget.has_space_to_copy(bytes.len(), env)
        {
            return Ok(None);
        }
        if !member.disk_budget.has_space_for_chunk(bytes.len(), env) {
            member.disk_budget.record_disk_full(env);
            return Ok(None);
        }
        let received = member.log_mut().receive_compacted_chunk(position, bytes);
        let is_complete = matches!(received, Ok(None));
        if let Some(requested) = next_position(received, member, env)? {
            self.request_chunk(from, transfer.message, (requested, 0), member, env, outbox);
            return Ok(None);
        }
        Ok(is_complete.then_some(transfer.message))
    }

    /// Requests a chunk again after a timeout. The retries are limited, because the leader may have changed.
    pub(super) fn tick(&mut self, member: &RaftMember, env: &Environment, outbox: &mut Outbox) {
        let timeout_ms = env.config.round_trip_timeout_ms();
        let is_timed_out = |transfer: &mut Box<PrefixDownload>| {
            env.now_ms.saturating_sub(transfer.requested_ms) >= timeout_ms
        };
        let Some(transfer) = self.0.take_if(is_timed_out) else { return };
        if transfer.retries < limits::PREFIX_REQUEST_RETRIES_MAX {
            let PrefixDownload { from, message, requested, retries, .. } = *transfer;
            self.request_chunk(from, message, (requested, retries + 1), member, env, outbox);
        }
    }
}

/// Returns the position to request next, given the log's result. Returns `None` if the prefix is complete,
/// the disk is full or the data cannot be decoded.
fn next_position(
    received: Result<Option<PrefixPosition>, LogError>,
    member: &mut RaftMember,
    env: &Environment,
) -> Result<Option<PrefixPosition>, String> {
    match received {
        Ok(requested) => {
            member.disk_budget.clear_disk_full();
            Ok(requested)
        }
        Err(error) if is_disk_full_or_transient(&error) => {
            member.disk_budget.record_disk_full(env);
            Ok(None)
        }
        // A manifest (the list of the prefix's files) that cannot be decoded comes from a node that runs
        // another version, so it does not stop this replica.
        Err(LogError::Corrupt { .. }) => Ok(None),
        Err(error) => Err(format!("cannot write compacted files: {error}")),
    }
}
