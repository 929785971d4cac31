//! Formats messages and node states as trace lines. The wording must match the golden traces in
//! `tests/scripts`.

use std::fmt::Write;

use bytes::Bytes;
use chronik_replica::testing::{Delivery, Envelope, KEY, World};
use chronik_replica::*;
use chronik_wire::types::NodeId;
use raft::eraftpb::{Message, MessageType};

/// Formats messages. ReadIndex request ids and contexts are opaque, so it numbers them in the order of their
/// first appearance. Traces call a ReadIndex request a "barrier".
#[derive(Default)]
pub(super) struct MessageFormatter {
    read_index_requests: Vec<(NodeId, u64)>,
    contexts: Vec<Bytes>,
}

impl MessageFormatter {
    fn request_label(&mut self, requester: NodeId, id: u64) -> String {
        format!("barrier {}", index_or_insert(&mut self.read_index_requests, &(requester, id)) + 1)
    }

    fn context_label(&mut self, context: &Bytes) -> String {
        format!("context {}", index_or_insert(&mut self.contexts, context) + 1)
    }

    /// Returns the trace line for a message, or `None` for periodic messages: checksums, and heartbeats and
    /// heartbeat responses without a read context.
    pub(super) fn format_message(&mut self, delivery: Delivery, envelope: &Envelope) -> Option<String> {
        let text = match &envelope.message {
            ReplicaMessage::Raft(message) => self.format_raft_message(message)?,
            ReplicaMessage::LearnerResponse(message) => {
                format!("without a vote: {}", self.format_raft_message(message)?)
            }
            ReplicaMessage::HeartbeatRequest | ReplicaMessage::ReadIndexRequest { request_id: 0, .. } => {
                return None;
            }
            ReplicaMessage::ReadIndexRequest { request_id, .. } => {
                self.request_label(envelope.from, *request_id)
            }
            ReplicaMessage::ReadIndexResponse { request_id, outcome } => {
                let outcome = match outcome {
                    ReadIndexOutcome::Ok { index, term, .. } => {
                        format!("index {}, term {term}", index.committed)
                    }
                    ReadIndexOutcome::NotLeader { hint: Some(leader) } => format!("ask {leader}"),
                    ReadIndexOutcome::NotLeader { hint: None } => "not the leader".to_owned(),
                    ReadIndexOutcome::NotReady => "not ready".to_owned(),
                };
                format!("answer to {}: {outcome}", self.request_label(envelope.to, *request_id))
            }
            ReplicaMessage::StatusRequest(request) => format!("status request {}", request.ticket.0),
            ReplicaMessage::StatusResponse(response) => {
                let status = match response.changes.first() {
                    None if response.since > 0 => "unchanged".to_owned(),
                    None | Some((_, None)) => "none".to_owned(),
                    Some((_, Some(status))) => match status.read_index {
                        Some(index) => format!("commit {}, term {}", index.committed, status.term),
                        None => format!("term {}", status.term),
                    },
                };
                format!("status for request {}: {status}", response.ticket.0)
            }

            ReplicaMessage::CompactedRequest | ReplicaMessage::Compacted { .. } => return None,
            ReplicaMessage::ReadsFailed => "reads have failed".to_owned(),
            ReplicaMessage::SnapshotOffer { id, .. } => format!("offers the snapshot at {}", id.index),
            ReplicaMessage::SnapshotRequest { position, .. } => format!("requests the chunk at {position}"),
            ReplicaMessage::SnapshotChunk { position, .. } => format!("the chunk at {position}"),
            ReplicaMessage::PrefixRequest { position } => {
                format!("wants file {} of the log compacted up to {}", position.file, position.up_to)
            }
            ReplicaMessage::PrefixChunk { position, bytes } => {
                format!("{} bytes of the log compacted up to {}", bytes.len(), position.up_to)
            }
            // Checksum messages are periodic, like the heartbeats of an idle leader, so they are omitted.
            ReplicaMessage::Checksum { .. } => return None,
            ReplicaMessage::ChecksumReply { index, result, .. } => format!("log up to {index}: {result:?}"),
            ReplicaMessage::Diverged { member } => format!("member {member} has diverged"),
            ReplicaMessage::Hibernate { index, .. } => format!("hibernate at index {index}"),
        };
        let delivery = match delivery {
            Delivery::Delivered => "",
            Delivery::Lost => " (lost)",
            Delivery::Held => " (held)",
        };
        Some(format!("{} -> {}  {text}{delivery}", envelope.from, envelope.to))
    }

    fn format_raft_message(&mut self, message: &Message) -> Option<String> {
        let Message { index, log_term, commit, term, reject, .. } = message;
        let accepted_or = |yes, no| if *reject { no } else { yes };
        let text = match message.get_msg_type() {
            MessageType::MsgAppend => match (message.entries.first(), message.entries.last()) {
                (Some(first), Some(last)) if first.index < last.index => {
                    format!("append {}-{} after {index}, commit {commit}", first.index, last.index)
                }
                (Some(first), _) => format!("append {} after {index}, commit {commit}", first.index),
                _ => format!("append nothing after {index}, commit {commit}"),
            },
            MessageType::MsgAppendResponse if *reject => {
                format!("rejects {index}, may match {}", message.reject_hint)
            }
            // raft-rs sends this response to notify a leader of an older term that it is deposed.
            MessageType::MsgAppendResponse if *index == 0 => "there is a newer term".to_owned(),
            MessageType::MsgAppendResponse => format!("has {index}"),
            MessageType::MsgHeartbeat if message.context.is_empty() => return None,
            MessageType::MsgHeartbeatResponse if message.context.is_empty() => return None,
            MessageType::MsgHeartbeat => format!("still leader? {}", self.context_label(&message.context)),
            MessageType::MsgHeartbeatResponse => {
                format!("still leader, {}", self.context_label(&message.context))
            }
            MessageType::MsgRequestPreVote => {
                format!("would you vote for me? my log ends at {index}/{log_term}")
            }
            MessageType::MsgRequestPreVoteResponse => accepted_or("would vote", "would not vote").to_owned(),
            MessageType::MsgRequestVote => format!("vote for me, my log ends at {index}/{log_term}"),
            MessageType::MsgRequestVoteResponse => accepted_or("votes", "does not vote").to_owned(),
            MessageType::MsgSnapshot => {
                format!("snapshot at {}", message.get_snapshot().get_metadata().index)
            }
            MessageType::MsgTimeoutNow => "campaign now".to_owned(),
            other => format!("{other:?}"),
        };
        Some(format!("{text} (term {term})"))
    }
}

fn index_or_insert<T: PartialEq + Clone>(known: &mut Vec<T>, item: &T) -> usize {
    known.iter().position(|other| other == item).unwrap_or_else(|| {
        known.push(item.clone());
        known.len() - 1
    })
}

/// The state of one node, as the text fragments that appear in a trace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct NodeState {
    role: String,
    log: String,
    end: String,
    condition: &'static str,
}

impl NodeState {
    pub(super) fn capture(world: &World, node: i32) -> NodeState {
        let node = &world.nodes[&NodeId(node)];
        let Some(host) = &node.host else {
            return NodeState { condition: "is down", ..NodeState::default() };
        };
        let (Some(replica), Ok(view)) = (host.replica(KEY), host.view(KEY)) else {
            return NodeState { condition: "refuses the partition", ..NodeState::default() };
        };
        let log = replica.log();
        let last_term = log.term(log.last_index()).unwrap_or_default();
        let role = match (view.role, view.leader) {
            (Role::Leader, _) if view.is_established_leader => "leads".to_owned(),
            (Role::Leader, _) => "is elected".to_owned(),
            (Role::Follower, Some(leader)) => format!("follows {leader}"),
            (Role::Follower, None) => "knows no leader".to_owned(),
        };
        NodeState {
            role: if view.stopped { String::new() } else { format!("{role} (term {})", replica.term()) },
            log: format!("log ends at {}/{last_term}", log.last_index()),
            end: match view.last_stable_offset {
                stable if stable == view.high_watermark => {
                    format!("applied {}, end {}", view.applied, view.high_watermark)
                }
                stable => format!("applied {}, end {}, stable {stable}", view.applied, view.high_watermark),
            },
            condition: match (view.stopped, node.frozen, replica.is_hibernating()) {
                (true, ..) => "has stopped",
                (_, true, _) => "is frozen",
                (.., true) => "sleeps",
                _ => "",
            },
        }
    }

    /// Formats the parts of the state that differ from `before`. Returns `None` if there is nothing to
    /// report.
    pub(super) fn format_changes(&self, before: &NodeState) -> Option<String> {
        let mut parts = Vec::new();
        if self.condition != before.condition {
            parts.push(match (self.condition, before.condition) {
                ("", "sleeps") => "wakes",
                ("", _) => "is up",
                (condition, _) => condition,
            });
        }
        for (now, then) in [(&self.role, &before.role), (&self.log, &before.log), (&self.end, &before.end)] {
            if now != then && !now.is_empty() {
                parts.push(now);
            }
        }
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}

/// Joins the lines, replacing identical ones with a single line and a count at the position of the first.
pub(super) fn collapse_duplicates(lines: &[String]) -> String {
    let mut seen: Vec<(&String, usize)> = Vec::new();
    for line in lines {
        match seen.iter_mut().find(|(known, _)| *known == line) {
            Some((_, count)) => *count += 1,
            None => seen.push((line, 1)),
        }
    }
    seen.iter().fold(String::new(), |mut text, (line, count)| {
        let times = if *count > 1 { format!(" ({count} times)") } else { String::new() };
        writeln!(text, "{line}{times}").unwrap();
        text
    })
}
