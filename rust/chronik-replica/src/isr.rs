//! The in-sync set: which members are close enough behind the leader to count for `min.insync.replicas`.
//!
//! A member is in sync if it reached the leader's log end within the allowed lag. Under constant load nobody is ever
//! exactly at the end, so each member has a mark: the log end at some instant. Reaching the mark proves that the member
//! was caught up at that instant. Whoever was put out has to reach a mark of the time after that. Who may lead is not
//! decided here but by the raft log alone.

use chronik_log::Index;
use chronik_wire::types::NodeId;
use smallvec::SmallVec;

/// One member as its leader sees it.
#[derive(Clone, Copy, Debug)]
struct Member {
    node: NodeId,
    /// The log end at some instant, and the instant. `None` until an expelled member is heard again.
    mark: Option<(Index, u64)>,
    caught_up_ms: u64,
    last_contact_ms: u64,
    expelled: bool,
    /// Its node has fallen silent, and may be there all the same.
    doubted: bool,
}

impl Member {
    fn caught_up(node: NodeId, log_end: Index, now_ms: u64) -> Member {
        Member {
            node,
            mark: Some((log_end, now_ms)),
            caught_up_ms: now_ms,
            last_contact_ms: now_ms,
            expelled: false,
            doubted: false,
        }
    }

    fn expel(&mut self) {
        (self.expelled, self.mark) = (true, None);
    }
}

/// The members of a group other than the leader itself, which is always in sync.
#[derive(Clone, Debug, Default)]
pub(crate) struct IsrTracker {
    members: SmallVec<[Member; 2]>,
    /// While the group sleeps nobody is heard, and nobody lags.
    frozen: bool,
}

impl IsrTracker {
    /// A new leader gives everybody a fresh clock.
    pub(crate) fn reset(&mut self, others: impl Iterator<Item = NodeId>, log_end: Index, now_ms: u64) {
        self.frozen = false;
        self.members = others.map(|node| Member::caught_up(node, log_end, now_ms)).collect();
    }

    /// A member answered, holding everything up to `matched` of the leader's log.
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
        (member.expelled, member.doubted) = (false, false);
    }

    /// A member got its vote, holding the log but for what is on its way.
    pub(crate) fn admit(&mut self, node: NodeId, log_end: Index, now_ms: u64) {
        self.dismiss(node);
        self.members.push(Member::caught_up(node, log_end, now_ms));
    }

    /// A member left the group.
    pub(crate) fn dismiss(&mut self, node: NodeId) {
        self.members.retain(|member| member.node != node);
    }

    /// A member certainly went down: it leaves the set now instead of after the lag.
    pub(crate) fn expel(&mut self, node: NodeId) {
        if let Some(member) = self.members.iter_mut().find(|member| member.node == node) {
            member.expel();
        }
    }

    /// The node of a member has fallen silent: it leaves the set now, and is awaited for the rest of the lag.
    pub(crate) fn doubt(&mut self, node: NodeId) {
        if let Some(member) = self.members.iter_mut().find(|member| member.node == node) {
            (member.doubted, member.mark) = (true, None);
        }
    }

    /// The group falls asleep with everybody caught up who is in the set now.
    pub(crate) fn freeze(&mut self, lag_max_ms: u64, now_ms: u64) {
        self.members.iter_mut().filter(|member| !in_time(member, lag_max_ms, now_ms)).for_each(Member::expel);
        self.frozen = true;
    }

    /// The group wakes: whoever was in the set starts with a fresh clock.
    pub(crate) fn thaw(&mut self, now_ms: u64) {
        if std::mem::take(&mut self.frozen) {
            for member in self.members.iter_mut().filter(|member| !member.expelled) {
                member.mark = member.mark.map(|(mark, _)| (mark, now_ms));
                (member.caught_up_ms, member.last_contact_ms) = (now_ms, now_ms);
            }
        }
    }

    /// Whether a member is in sync.
    pub(crate) fn contains(&self, node: NodeId, lag_max_ms: u64, now_ms: u64) -> bool {
        self.awaits(node, lag_max_ms, now_ms)
            && !self.members.iter().any(|member| member.node == node && member.doubted)
    }

    /// Whether a member is in sync, or would be but for the silence of its node.
    pub(crate) fn awaits(&self, node: NodeId, lag_max_ms: u64, now_ms: u64) -> bool {
        let member = self.members.iter().find(|member| member.node == node);
        member.is_some_and(|member| !member.expelled && (self.frozen || in_time(member, lag_max_ms, now_ms)))
    }

    /// Members in sync, the leader not among them.
    pub(crate) fn iter(&self, lag_max_ms: u64, now_ms: u64) -> impl Iterator<Item = NodeId> + '_ {
        let nodes = self.members.iter().map(|member| member.node);
        nodes.filter(move |node| self.contains(*node, lag_max_ms, now_ms))
    }

    /// How long ago a member was heard, and how long ago it certainly held everything; none of a node that is no
    /// member.
    pub(crate) fn last_contact_and_lag_ms(&self, node: NodeId, now_ms: u64) -> Option<(u64, u64)> {
        let member = self.members.iter().find(|member| member.node == node)?;
        Some((now_ms.saturating_sub(member.last_contact_ms), now_ms.saturating_sub(member.caught_up_ms)))
    }

    /// Whether a member was heard within `within_ms`, and since it was last expelled.
    pub(crate) fn has_responded_within(&self, node: NodeId, within_ms: u64, now_ms: u64) -> bool {
        let member = self.members.iter().find(|member| member.node == node);
        member.is_some_and(|member| {
            let rests = self.frozen && !member.expelled;
            member.mark.is_some() && (rests || now_ms.saturating_sub(member.last_contact_ms) <= within_ms)
        })
    }
}

fn in_time(member: &Member, lag_max_ms: u64, now_ms: u64) -> bool {
    now_ms.saturating_sub(member.caught_up_ms) <= lag_max_ms
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId(2);

    fn fresh() -> IsrTracker {
        let mut set = IsrTracker::default();
        set.reset([PEER, NodeId(3)].into_iter(), Index(10), 0);
        set
    }

    #[test]
    fn a_member_close_behind_a_moving_end_stays_in_sync() {
        let mut set = fresh();
        for step in 1..50u64 {
            set.on_progress(PEER, Index(10 + step * 5 - 3), Index(10 + step * 5), step * 100);
        }
        assert!(set.contains(PEER, 500, 5_000), "never at the end, always close");
        assert!(!set.contains(NodeId(3), 500, 5_000), "never heard of");
        assert_eq!(set.iter(500, 5_000).collect::<Vec<_>>(), vec![PEER]);
    }

    #[test]
    fn a_member_that_falls_behind_leaves_and_returns() {
        let mut set = fresh();
        set.on_progress(PEER, Index(9), Index(100), 400);
        assert!(set.contains(PEER, 500, 500));
        assert!(!set.contains(PEER, 500, 501), "alive but behind");
        assert!(set.has_responded_within(PEER, 200, 501));
        set.on_progress(PEER, Index(100), Index(100), 600);
        assert!(set.contains(PEER, 500, 601));
    }

    #[test]
    fn a_member_that_was_down_returns_when_it_holds_what_was_there_at_its_return() {
        let mut set = fresh();
        set.expel(PEER);
        assert!(!set.has_responded_within(PEER, 200, 0));
        set.on_progress(PEER, Index(10), Index(100), 100);
        assert!(!set.contains(PEER, 500, 100), "all that it held when it went down proves nothing");
        assert!(set.has_responded_within(PEER, 200, 100), "the group stays awake for it");
        set.on_progress(PEER, Index(99), Index(150), 200);
        assert!(!set.contains(PEER, 500, 200));
        set.on_progress(PEER, Index(100), Index(160), 300);
        assert!(set.contains(PEER, 500, 300));
        assert_eq!(set.last_contact_and_lag_ms(PEER, 300), Some((0, 200)));
    }

    #[test]
    fn sleep_freezes_the_set_and_expulsion_outlasts_it() {
        let mut set = fresh();
        set.on_progress(PEER, Index(10), Index(10), 400);
        set.freeze(500, 600);
        assert!(set.contains(PEER, 500, 1_000_000));
        assert!(!set.contains(NodeId(3), 500, 1_000_000), "it was out when the group fell asleep");
        set.on_progress(NodeId(3), Index(4), Index(10), 2_000_000);
        set.thaw(2_000_000);
        assert!(set.contains(PEER, 500, 2_000_400));
        assert!(!set.contains(NodeId(3), 500, 2_000_000), "far behind, though its word woke the group");
        set.on_progress(NodeId(3), Index(10), Index(10), 2_000_100);
        assert!(set.contains(NodeId(3), 500, 2_000_100));
        set.expel(PEER);
        assert!(!set.contains(PEER, 500, 2_000_000));
        set.on_progress(PEER, Index(10), Index(10), 2_000_100);
        assert!(set.contains(PEER, 500, 2_000_100));
    }
}
