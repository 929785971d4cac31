//! Flow control for lagging followers: the leader sends each entry once, and no faster than the follower
//! acknowledges.
//!
//! Raft treats every heartbeat response from a lagging follower as a sign that an append was lost. It then
//! sends one append beyond its window, or repeats its probe. Every ReadIndex round causes a heartbeat, so
//! frequent reads would make the leader send megabytes at the rate of those reads. This module sends an empty
//! append instead, whose response shows whether anything was lost.

use raft::eraftpb::{Message, MessageType};
use raft::{ProgressState, RawNode, StateRole};

use crate::storage::LogStorage;

/// Passes one message to Raft. Errors are dropped, because they only report messages that Raft has ignored,
/// such as those from unknown peers.
pub(super) fn step(raw: &mut RawNode<LogStorage>, message: Message) {
    let from = message.from;
    let is_leader_in_term = raw.raft.state == StateRole::Leader && message.term == raw.raft.term;
    match message.get_msg_type() {
        MessageType::MsgHeartbeatResponse if is_leader_in_term => match empty_append_if_paused(raw, from) {
            Some(append) => {
                step_without_sending(raw, message);
                raw.raft.msgs.push(append);
            }
            None => drop(raw.step(message)),
        },
        MessageType::MsgAppendResponse if is_leader_in_term && !message.reject => {
            end_probing_at(raw, from, message.index);
            drop(raw.step(message));
        }
        MessageType::MsgAppend => {
            let append = strip_committed_entries(message, raw.raft.raft_log.committed);
            drop(raw.step(append));
        }
        _ => drop(raw.step(message)),
    }
}

/// Removes the already committed entries from an append that also has new ones.
///
/// Raft drops an append that begins below the commit index, including its new entries, and then rejects the
/// whole window that follows. The shortened append is one that the leader could have sent itself.
fn strip_committed_entries(mut append: Message, committed: u64) -> Message {
    let committed_count = append.get_entries().iter().take_while(|entry| entry.index <= committed).count();
    if 0 < committed_count && committed_count < append.get_entries().len() {
        let mut entries = append.take_entries().into_vec();
        (append.index, append.log_term) =
            (entries[committed_count - 1].index, entries[committed_count - 1].term);
        append.set_entries(entries.split_off(committed_count).into());
    }
    append
}

/// Returns an empty append for a follower whose window is full or whose probe is outstanding, unless it needs
/// a snapshot.
fn empty_append_if_paused(raw: &RawNode<LogStorage>, to: u64) -> Option<Message> {
    let (progress, log) = (raw.raft.prs().get(to)?, &raw.raft.raft_log);
    let needs_snapshot = progress.state == ProgressState::Snapshot || progress.next_idx < log.first_index();
    if !progress.is_paused() || needs_snapshot {
        return None;
    }
    let mut append = Message::default();
    append.set_msg_type(MessageType::MsgAppend);
    (append.from, append.to, append.term) = (raw.raft.id, to, raw.raft.term);
    append.index = progress.next_idx - 1;
    append.log_term = log.term(append.index).ok()?;
    append.commit = log.committed;
    Some(append)
}

/// Passes a heartbeat response to Raft so that it confirms reads but triggers no append. Raft skips the
/// append only for a follower in the `Snapshot` state, so the follower is put into that state for the
/// duration of the call.
fn step_without_sending(raw: &mut RawNode<LogStorage>, response: Message) {
    let from = response.from;
    let Some(progress) = raw.raft.mut_prs().get_mut(from) else { return };
    let before = (progress.state, progress.paused);
    progress.state = ProgressState::Snapshot;
    drop(raw.step(response));
    if let Some(progress) = raw.raft.mut_prs().get_mut(from) {
        (progress.state, progress.paused) = before;
    }
}

/// Resumes replication if a response acknowledges exactly the probed position. Raft ignores such a response
/// when it acknowledges nothing new, although it shows that the logs match.
fn end_probing_at(raw: &mut RawNode<LogStorage>, follower: u64, acknowledged: u64) {
    if let Some(progress) = raw.raft.mut_prs().get_mut(follower)
        && progress.state == ProgressState::Probe
        && progress.matched == acknowledged
        && progress.next_idx == acknowledged + 1
    {
        progress.become_replicate();
        raw.raft.send_append(follower);
    }
}
