//! Paces what a leader sends to its throttled followers.
//!
//! A throttled follower has one small append in flight at a time. If the throttle has no budget for an append,
//! the leader drops it and leaves the follower's progress as if a probe at that position were outstanding, so
//! that Raft sends nothing more and no entries wait in memory. A later tick pays for the append and makes Raft
//! build it again. Heartbeats are never delayed, so elections and ReadIndex rounds are not affected.

use bytes::Bytes;
use chronik_log::compaction::PrefixPosition;
use chronik_wire::types::NodeId;
use raft::ProgressState;
use raft::eraftpb::{Message, MessageType};

use super::RaftMember;
use crate::shared::{Environment, WorkQueues};
use crate::throttle::Route;

/// A leader's record of one throttled follower.
pub(super) struct ThrottledFollower {
    route: Route,
    /// The maximum size of one message, unless a single entry is larger.
    chunk_bytes: u64,
    append: NextAppend,
    /// Whether the last append that was sent included all entries that were committed at the time.
    has_reached_commit: bool,
    /// A delayed request for a chunk of the compacted prefix, and when it expires.
    prefix_request: Option<(PrefixPosition, u64)>,
}

/// The state of the next append to a throttled follower.
#[derive(Clone, Copy)]
enum NextAppend {
    /// It is sent if the throttle has budget when Raft builds it.
    Unpaid,
    /// An append of this many bytes was dropped, and waits for budget.
    Delayed(u64),
    /// This many bytes are already charged, so it is sent in any case.
    Paid(u64),
}

impl RaftMember {
    /// Throttles those of `candidates` that a throttle covers, and no other followers. A follower that is no
    /// longer throttled resumes with its next heartbeat response (see `flow_control`).
    pub(in crate::replica) fn set_throttled_followers(
        &mut self,
        candidates: &[NodeId],
        is_repairing: bool,
        env: &Environment,
    ) {
        let mut before = std::mem::take(&mut self.throttled);
        for &follower in candidates {
            let is_move = !is_repairing && !self.is_voter(follower);
            let route = Route { key: self.key, leader: self.node, follower, is_move };
            let Some(chunk_bytes) = env.throttle.chunk_bytes(route) else { continue };
            self.throttled.push(match before.iter().position(|known| known.route.follower == follower) {
                Some(position) => ThrottledFollower { route, chunk_bytes, ..before.swap_remove(position) },
                None => ThrottledFollower {
                    route,
                    chunk_bytes,
                    append: NextAppend::Unpaid,
                    has_reached_commit: false,
                    prefix_request: None,
                },
            });
        }
    }

    fn throttled(&self, node: NodeId) -> Option<&ThrottledFollower> {
        self.throttled.iter().find(|follower| follower.route.follower == node)
    }

    fn throttled_mut(&mut self, node: NodeId) -> Option<&mut ThrottledFollower> {
        self.throttled.iter_mut().find(|follower| follower.route.follower == node)
    }

    /// Returns the maximum size of a message to the follower, or `None` if it is not throttled.
    pub(super) fn throttled_chunk_bytes(&self, node: NodeId) -> Option<u64> {
        self.throttled(node).map(|follower| follower.chunk_bytes)
    }

    /// Whether the throttle holds back committed entries from the follower.
    pub(in crate::replica) fn has_throttled_backlog(&self, node: NodeId) -> bool {
        self.throttled(node).is_some_and(|follower| !follower.has_reached_commit)
            && self.matched_index(node) < self.commit_index()
    }

    /// Applies the throttle to an outgoing message, which may shorten it. Returns false if it must be dropped.
    pub(super) fn pace_message(&mut self, to: NodeId, message: &mut Message, env: &Environment) -> bool {
        let is_append = message.get_msg_type() == MessageType::MsgAppend;
        let Some(follower) = self.throttled_mut(to).filter(|_| is_append) else { return true };
        let built_count = message.get_entries().len();
        if built_count == 0 {
            // The response to an empty append would make Raft read the delayed entries again.
            return !matches!(follower.append, NextAppend::Delayed(_));
        }
        let mut entries = message.take_entries().into_vec();
        raft::util::limit_size(&mut entries, Some(follower.chunk_bytes));
        let bytes: u64 = entries.iter().map(|entry| entry.data.len() as u64).sum();
        let due_bytes = match follower.append {
            NextAppend::Paid(paid) => bytes.saturating_sub(paid),
            NextAppend::Unpaid if env.throttle.has_budget(follower.route, env.now_ms) => bytes,
            NextAppend::Unpaid | NextAppend::Delayed(_) => {
                follower.append = NextAppend::Delayed(bytes);
                self.pause_at(message);
                return false;
            }
        };
        env.throttle.charge(follower.route, due_bytes);
        follower.append = NextAppend::Unpaid;
        follower.has_reached_commit = message.index + entries.len() as u64 >= message.commit;
        if entries.len() < built_count {
            self.pause_at(message);
        }
        message.set_entries(entries.into());
        true
    }

    /// Makes Raft treat `append` as an outstanding probe, and forget that it has sent anything after it.
    fn pause_at(&mut self, append: &Message) {
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(append.to)
            && progress.state != ProgressState::Snapshot
        {
            let next = progress.next_idx.min(append.index + 1);
            progress.become_probe();
            progress.next_idx = progress.next_idx.max(next);
            progress.pause();
        }
    }

    /// Makes Raft build the delayed appends for which the throttle now has budget. They are charged first,
    /// because otherwise every waiting group would read entries for the same budget.
    pub(in crate::replica) fn resume_delayed_appends(&mut self, env: &Environment, queues: &mut WorkQueues) {
        for position in 0..self.throttled.len() {
            let ThrottledFollower { route, append: NextAppend::Delayed(bytes), .. } =
                self.throttled[position]
            else {
                continue;
            };
            if env.throttle.has_budget(route, env.now_ms) {
                env.throttle.charge(route, bytes);
                self.throttled[position].append = NextAppend::Paid(bytes);
                self.resume_catch_up(route.follower, env, queues);
                self.mark_dirty(queues);
            } else {
                // A follower that is not throttled may need the catch-up slot.
                queues.catch_up.release_follower(self.key, route.follower);
            }
        }
    }

    /// Keeps a request for a chunk of the compacted prefix if the throttle has no budget, and returns true then.
    pub(in crate::replica) fn delay_prefix_request(
        &mut self,
        from: NodeId,
        position: PrefixPosition,
        env: &Environment,
    ) -> bool {
        let Some(follower) = self.throttled_mut(from) else { return false };
        let is_delayed = !env.throttle.has_budget(follower.route, env.now_ms);
        // A follower repeats its request after each timeout for as long as it still accepts the chunk.
        let expiry_ms = env.now_ms + env.config.round_trip_timeout_ms();
        follower.prefix_request = is_delayed.then_some((position, expiry_ms));
        is_delayed
    }

    /// Takes a delayed request for which the throttle now has budget.
    pub(in crate::replica) fn take_due_prefix_request(
        &mut self,
        env: &Environment,
    ) -> Option<(NodeId, PrefixPosition)> {
        self.throttled.iter_mut().find_map(|ThrottledFollower { route, prefix_request, .. }| {
            let (position, expiry_ms) =
                prefix_request.take_if(|_| env.throttle.has_budget(*route, env.now_ms))?;
            (env.now_ms < expiry_ms).then_some((route.follower, position))
        })
    }

    /// Shortens and charges a chunk of the compacted prefix if its receiver is throttled.
    pub(in crate::replica) fn pace_prefix_chunk(&self, to: NodeId, chunk: &mut Bytes, env: &Environment) {
        if let Some(follower) = self.throttled(to) {
            chunk.truncate(follower.chunk_bytes as usize);
            env.throttle.charge(follower.route, chunk.len() as u64);
        }
    }
}
