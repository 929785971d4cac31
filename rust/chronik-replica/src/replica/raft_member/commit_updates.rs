//! Omits a follower's responses to *commit updates*, the empty appends with which a leader announces a new commit
//! index.
//!
//! Raft responds to each of them by repeating its last acknowledgement. For a single append, those responses are a
//! quarter of all messages, and each one wakes the leader. Omitting them is safe because Raft tolerates message
//! loss. If the original acknowledgement was lost, the leader sends another empty append after the next heartbeat.
//! That one cannot advance the commit index any further, so it gets a response.

use raft::RawNode;
use raft::eraftpb::{Message, MessageType};

use super::flow_control;
use crate::entry;
use crate::storage::LogStorage;

/// What a follower must remember to recognize a response that tells the leader nothing new.
#[derive(Debug, Default)]
pub(super) struct CommitUpdateFilter {
    /// The term and index of the last acknowledgement.
    acknowledged: (u64, u64),
    /// The index of the last membership change received. A reassignment waits until the followers report that
    /// they know it to be committed.
    member_change: u64,
}

impl CommitUpdateFilter {
    /// Passes one message to Raft, and removes the response if it is redundant.
    pub(super) fn step(&mut self, raw: &mut RawNode<LogStorage>, message: Message) {
        if message.get_msg_type() != MessageType::MsgAppend {
            return flow_control::step(raw, message);
        }
        if let Some(change) = message.entries.iter().rfind(|entry| entry::is_member_change(entry)) {
            self.member_change = change.index;
        }
        let is_empty = message.entries.is_empty();
        let (commit_before, messages_before) = (raw.raft.raft_log.committed, raw.raft.msgs.len());
        flow_control::step(raw, message);
        let Some([response]) = raw.raft.msgs.get(messages_before..) else { return };
        if response.get_msg_type() != MessageType::MsgAppendResponse || response.reject {
            return;
        }
        let position = (response.term, response.index);
        let is_repeated = std::mem::replace(&mut self.acknowledged, position) == position;
        let is_commit_update = is_empty && raw.raft.raft_log.committed > commit_before;
        if is_repeated && is_commit_update && self.member_change <= commit_before {
            raw.raft.msgs.pop();
            // Raft hands this buffer over only if it has messages, so an idle follower would keep it.
            raw.raft.msgs.shrink_to_fit();
        }
    }
}
