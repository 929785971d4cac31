//! Detects messages that contradict this log in a way that Raft considers impossible. `divergence` handles
//! such conflicts.
//!
//! Raft assumes that committed entries never differ, and that equal index and term imply equal entries (Log
//! Matching, section 5.3 of the paper). A disk that was restored from a copy breaks both assumptions. Raft
//! then acknowledges entries that it does not have, or panics, so these checks run before it receives a
//! message.

use chronik_log::{Index, Term};
use chronik_wire::types::NodeId;
use raft::ProgressState;
use raft::eraftpb::{Entry, Message, MessageType};

use super::RaftMember;
use crate::message::ReplicaMessage;
use crate::shared::Outbox;
use crate::{entry, limits};

impl RaftMember {
    /// Returns an index at which a leader's append or snapshot proves that the leader's log differs from this
    /// one.
    pub(in crate::replica) fn find_conflict(&self, message: &Message) -> Option<Index> {
        // Ignore older terms: a deposed leader may hold uncommitted entries that were replaced since, which
        // is no conflict.
        if message.term < self.raw.raft.term {
            return None;
        }
        match message.get_msg_type() {
            MessageType::MsgAppend => self
                .find_committed_conflict(message.index, message.log_term)
                .or_else(|| message.get_entries().iter().find_map(|entry| self.find_entry_conflict(entry)))
                .or_else(|| self.find_offset_conflict(message)),
            MessageType::MsgSnapshot => {
                let metadata = message.get_snapshot().get_metadata();
                self.find_committed_conflict(metadata.index, metadata.term)
            }
            _ => None,
        }
    }

    /// If `message` is a probe, first sends the log checksum at its position. A follower that has different entries
    /// with the same terms then finds the mismatch before it appends to them or acknowledges them.
    pub(super) fn send_probe_checksum(&self, to: NodeId, message: &Message, outbox: &mut Outbox) {
        let is_probe = message.get_msg_type() == MessageType::MsgAppend
            && self.progress(message.to).is_some_and(|progress| progress.state == ProgressState::Probe);
        if is_probe
            && let Some(checkpoint) = self.checksum.checkpoint(Index(message.index))
            && checkpoint.index > Index::ZERO
        {
            let term = Term(message.term);
            outbox.send(to, self.key, ReplicaMessage::Checksum { term, checkpoint, wants_reply: false });
        }
    }

    /// Whether a follower acknowledges entries that this leader has never had.
    pub(in crate::replica) fn is_impossible_acknowledgement(&self, message: &Message) -> bool {
        message.get_msg_type() == MessageType::MsgAppendResponse
            && !message.reject
            && self.is_leader()
            && message.term == self.raw.raft.term
            && message.index > self.last_index().0
    }

    /// Returns the term of the entry at `index`, or `None` if the index is outside the log, for which Raft
    /// reports 0.
    pub(in crate::replica) fn term_at(&self, index: u64) -> Option<u64> {
        self.raw.raft.raft_log.term(index).ok().filter(|term| *term != 0)
    }

    /// Returns `index` if this replica has committed an entry there whose term is not `term`.
    pub(in crate::replica) fn find_committed_conflict(&self, index: u64, term: u64) -> Option<Index> {
        let is_comparable = index <= self.commit_index().0 && term != 0;
        (is_comparable && self.term_at(index)? != term).then_some(Index(index))
    }

    /// Returns the entry's index if it contradicts this log. The payload is compared only while the local
    /// entry is cached; the log checksum covers the other entries.
    fn find_entry_conflict(&self, entry: &Entry) -> Option<Index> {
        let index = Index(entry.index);
        if entry.index >= self.raw.raft.raft_log.unstable.offset {
            return None;
        }
        if self.term_at(entry.index)? != entry.term {
            return self.find_committed_conflict(entry.index, entry.term);
        }
        if !self.log().is_cached_from(index) {
            return None;
        }
        let own = self.log().entries(index, Index(index.0 + 1), limits::APPEND_MESSAGE_BYTES_MAX).ok()?;
        (own.first()?.data != entry.data).then_some(index)
    }

    /// Detects an append that follows this log's last entry by index and term, but whose first batch does not
    /// start at the log end offset. The earlier entries of the two logs must then differ.
    fn find_offset_conflict(&self, append: &Message) -> Option<Index> {
        let unstable = &self.raw.raft.raft_log.unstable;
        let is_written = unstable.entries.is_empty() && unstable.snapshot.is_none();
        if !is_written || append.index != self.log().last_index().0 {
            return None;
        }
        let base_offset = append.get_entries().iter().find_map(entry::base_offset)?;
        let differs = base_offset != self.log().log_end() && self.term_at(append.index)? == append.log_term;
        differs.then_some(Index(append.index))
    }
}
