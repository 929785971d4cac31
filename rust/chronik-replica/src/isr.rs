//! Tracks a leader's in-sync replicas (ISR): the voters that are close enough to the log end to count for
//! `min.insync.replicas`.
//!
//! A follower is in sync if it was caught up with the leader's log end at some time within the allowed lag.
//! Under constant load no follower is ever exactly at the end, so the leader keeps a *mark* per follower: its
//! own log end at some time, together with that time. When the follower reaches the mark, it counts as caught
//! up at that time, and gets a new mark. A follower that was expelled must reach a mark that was set after
//! its return.
//!
//! Unlike in Kafka, the ISR does not determine who can be elected leader; Raft decides that from the logs
//! alone.

use chronik_log::Index;
use chronik_wire::types::NodeId;
use smallvec::SmallVec;

/// The leader's record of one follower.
#[derive(Clone, Copy, Debug)]
struct FollowerState {
    node: NodeId,
    /// The leader's log end at some time, and that time. `None` from when the follower is expelled or
    /// suspected until it responds again.
    mark: Option<(Index, u64)>,
    caught_up_ms: u64,
    last_contact_ms: u64,
    expelled: bool,
    /// The follower's node is unresponsive, but may still be running.
    suspected: bool,
}

impl FollowerState {
    fn caught_up(node: NodeId, log_end: Index, now_ms: u64) -> FollowerState {
        FollowerState {
            node,
            mark: Some((log_end, now_ms)),
            caught_up_ms: now_ms,
            last_contact_ms: now_ms,
            expelled: false,
            suspected: false,
        }
    }

    fn expel(&mut self) {
        (self.expelled, self.mark) = (true, None);
    }
}

/// Tracks which followers are in the ISR. The leader itself is always in sync and is not stored.
#[derive(Clone, Debug, Default)]
pub(crate) struct IsrTracker {
    members: SmallVec<FollowerState, 2>,
    /// Set while the group hibernates. Followers send no responses then, so elapsed time does not count as
    /// lag.
    paused: bool,
}

impl IsrTracker {
    /// Starts tracking for a new leader, which treats all followers as caught up at `now_ms`.
    pub(crate) fn reset(&mut self, others: impl Iterator<Item = NodeId>, log_end: Index, now_ms: u64) {
        self.paused = false;
        self.members = others.map(|node| FollowerState::caught_up(node, log_end, now_ms)).collect();
    }

    /// Records a response from a follower that has the leader's log up to `matched`.
    pub(crate) fn on_progress(&mut self, node: NodeId, matched: Index, log_end: Index, now_ms: u64) {
        let Some(member) = self.members.iter_mut().find(|member| member.node == node) else { return };
        member.last_contact_ms = now_ms;
        let caught_up_ms = match member.mark {
            _ if matched >= log_end => now_ms,
            Some((mark, mark_ms)) if matched >= mark => mark_ms,
            Some(_) => return,
            None => {
                member.mark = Some((log_end, now_ms));
                return;
            }
        };
        member.caught_up_ms = member.caught_up_ms.max(caught_up_ms);
        member.mark = Some((log_end, now_ms));
        (member.expelled, member.suspected) = (false, false);
    }

    /// Adds a member that was just promoted to voter. It counts as caught up, because promotion requires that
    /// it has what was committed an election timeout ago.
    pub(crate) fn add_voter(&mut self, node: NodeId, log_end: Index, now_ms: u64) {
        self.remove_voter(node);
        self.members.push(FollowerState::caught_up(node, log_end, now_ms));
    }

    /// Stops tracking a member that has left the group.
    pub(crate) fn remove_voter(&mut self, node: NodeId) {
        self.members.retain(|member| member.node != node);
    }

    /// Removes a follower from the ISR immediately instead of after the allowed lag, for example because its
    /// node is known to be down.
    pub(crate) fn expel(&mut self, node: NodeId) {
        if let Some(member) = self.members.iter_mut().find(|member| member.node == node) {
            member.expel();
        }
    }

    /// Removes a follower whose node is unresponsive from the ISR immediately. For the rest of the allowed
    /// lag, it still counts for [`is_in_sync_or_suspected`](Self::is_in_sync_or_suspected).
    pub(crate) fn suspect(&mut self, node: NodeId) {
        if let Some(member) = self.members.iter_mut().find(|member| member.node == node) {
            (member.suspected, member.mark) = (true, None);
        }
    }

    /// Stops measuring lag because the group hibernates. Followers that already exceed the allowed lag are
    /// expelled first.
    pub(crate) fn pause_lag_timers(&mut self, lag_max_ms: u64, now_ms: u64) {
        self.members
            .iter_mut()
            .filter(|member| !is_within_lag(member, lag_max_ms, now_ms))
            .for_each(FollowerState::expel);
        self.paused = true;
    }

    /// Resumes measuring lag after hibernation. The followers in the ISR count as caught up at
    /// `now_ms`.
    pub(crate) fn resume_lag_timers(&mut self, now_ms: u64) {
        if std::mem::take(&mut self.paused) {
            for member in self.members.iter_mut().filter(|member| !member.expelled && !member.suspected) {
                member.mark = member.mark.map(|(mark, _)| (mark, now_ms));
                (member.caught_up_ms, member.last_contact_ms) = (now_ms, now_ms);
            }
        }
    }

    /// Whether a follower is in the ISR.
    pub(crate) fn contains(&self, node: NodeId, lag_max_ms: u64, now_ms: u64) -> bool {
        self.is_in_sync_or_suspected(node, lag_max_ms, now_ms)
            && !self.members.iter().any(|member| member.node == node && member.suspected)
    }

    /// Whether a follower is in the ISR, or would be if its node were not suspected of being down.
    pub(crate) fn is_in_sync_or_suspected(&self, node: NodeId, lag_max_ms: u64, now_ms: u64) -> bool {
        let member = self.members.iter().find(|member| member.node == node);
        member.is_some_and(|member| {
            !member.expelled
                && ((self.paused && !member.suspected) || is_within_lag(member, lag_max_ms, now_ms))
        })
    }

    /// Returns the followers in the ISR, without the leader.
    pub(crate) fn in_sync_followers(
        &self,
        lag_max_ms: u64,
        now_ms: u64,
    ) -> impl Iterator<Item = NodeId> + '_ {
        let nodes = self.members.iter().map(|member| member.node);
        nodes.filter(move |node| self.contains(*node, lag_max_ms, now_ms))
    }

    /// Returns the time since a follower's last response and the time since it was last known to be caught
    /// up. Returns `None` if the node is not tracked.
    pub(crate) fn last_contact_and_lag_ms(&self, node: NodeId, now_ms: u64) -> Option<(u64, u64)> {
        let member = self.members.iter().find(|member| member.node == node)?;
        Some((now_ms.saturating_sub(member.last_contact_ms), now_ms.saturating_sub(member.caught_up_ms)))
    }

    /// Whether a follower has responded within `within_ms`, and since it was last expelled or suspected. Time
    /// spent in hibernation does not count.
    pub(crate) fn has_responded_within(&self, node: NodeId, within_ms: u64, now_ms: u64) -> bool {
        let member = self.members.iter().find(|member| member.node == node);
        member.is_some_and(|member| {
            let is_hibernating = self.paused && !member.expelled;
            member.mark.is_some()
                && (is_hibernating || now_ms.saturating_sub(member.last_contact_ms) <= within_ms)
        })
    }
}

fn is_within_lag(member: &FollowerState, lag_max_ms: u64, now_ms: u64) -> bool {
    now_ms.saturating_sub(member.caught_up_ms) <= lag_max_ms
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId(2);

    fn new_tracker() -> IsrTracker {
        let mut isr = IsrTracker::default();
        isr.reset([PEER, NodeId(3)].into_iter(), Index(10), 0);
        isr
    }

    #[test]
    fn a_member_close_behind_a_moving_end_stays_in_sync() {
        let mut isr = new_tracker();
        for step in 1..50u64 {
            isr.on_progress(PEER, Index(10 + step * 5 - 3), Index(10 + step * 5), step * 100);
        }
        assert!(isr.contains(PEER, 500, 5_000), "never at the end, always close");
        assert!(!isr.contains(NodeId(3), 500, 5_000), "it never responded");
        assert_eq!(isr.in_sync_followers(500, 5_000).collect::<Vec<_>>(), vec![PEER]);
    }

    #[test]
    fn a_member_that_falls_behind_leaves_and_returns() {
        let mut isr = new_tracker();
        isr.on_progress(PEER, Index(9), Index(100), 400);
        assert!(isr.contains(PEER, 500, 500));
        assert!(!isr.contains(PEER, 500, 501), "alive but behind");
        assert!(isr.has_responded_within(PEER, 200, 501));
        isr.on_progress(PEER, Index(100), Index(100), 600);
        assert!(isr.contains(PEER, 500, 601));
    }

    #[test]
    fn expelled_follower_rejoins_on_reaching_the_log_end_as_of_its_return() {
        let mut isr = new_tracker();
        isr.expel(PEER);
        assert!(!isr.has_responded_within(PEER, 200, 0));
        isr.on_progress(PEER, Index(10), Index(100), 100);
        assert!(!isr.contains(PEER, 500, 100), "reaching the old log end is not enough");
        assert!(isr.has_responded_within(PEER, 200, 100), "the group stays awake for it");
        isr.on_progress(PEER, Index(99), Index(150), 200);
        assert!(!isr.contains(PEER, 500, 200));
        isr.on_progress(PEER, Index(100), Index(160), 300);
        assert!(isr.contains(PEER, 500, 300));
        assert_eq!(isr.last_contact_and_lag_ms(PEER, 300), Some((0, 200)));
    }

    #[test]
    fn hibernation_pauses_lag_and_expelled_followers_stay_out() {
        let mut isr = new_tracker();
        isr.on_progress(PEER, Index(10), Index(10), 400);
        isr.pause_lag_timers(500, 600);
        assert!(isr.contains(PEER, 500, 1_000_000));
        assert!(!isr.contains(NodeId(3), 500, 1_000_000), "it already lagged when the group hibernated");
        isr.on_progress(NodeId(3), Index(4), Index(10), 2_000_000);
        isr.resume_lag_timers(2_000_000);
        assert!(isr.contains(PEER, 500, 2_000_400));
        assert!(!isr.contains(NodeId(3), 500, 2_000_000), "far behind, although its response woke the group");
        isr.on_progress(NodeId(3), Index(10), Index(10), 2_000_100);
        assert!(isr.contains(NodeId(3), 500, 2_000_100));
        isr.expel(PEER);
        assert!(!isr.contains(PEER, 500, 2_000_000));
        isr.on_progress(PEER, Index(10), Index(10), 2_000_100);
        assert!(isr.contains(PEER, 500, 2_000_100));
    }
}
