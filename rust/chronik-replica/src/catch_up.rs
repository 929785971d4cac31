//! Followers that are sent entries from the disk: only so many at a time, and the others wait for their turn.
//!
//! Raft sends a window of appends to whoever lags. With thousands of groups behind at once, after a disk was lost, none
//! would get anywhere. A group with nothing to do but wait for its follower's turn sleeps meanwhile.

use std::collections::{BTreeMap, BTreeSet};

use chronik_wire::types::{NodeId, PartitionKey};

use crate::limits;

/// A follower, and the group that it lags in.
type Lagging = (PartitionKey, NodeId);

/// When a follower's turn began, and when it was last sent entries.
#[derive(Clone, Copy, Debug)]
struct Turn {
    began_ms: u64,
    read_ms: u64,
}

/// Whose turn it is, among the followers of all groups led on a host, and who waits.
#[derive(Debug, Default)]
pub(crate) struct CatchUp {
    turns: BTreeMap<Lagging, Turn>,
    waiting: BTreeSet<Lagging>,
    /// Who is next, or was.
    next: Option<Lagging>,
}

impl CatchUp {
    /// Whether entries may be read from the disk for this follower. The cluster's metadata never waits.
    pub(crate) fn may_read(&self, key: PartitionKey, follower: NodeId, now_ms: u64) -> bool {
        match self.turns.get(&(key, follower)) {
            Some(turn) => self.waiting.is_empty() || now_ms < turn.began_ms + limits::CATCH_UP_TURN_MS,
            None => self.waiting.is_empty() && self.has_free_slot() || key == PartitionKey::META,
        }
    }

    /// Appends that a follower may have in flight while they come from the disk. Such followers share one window:
    /// a window each is more than the queue to their node takes.
    pub(crate) fn window(&self) -> usize {
        limits::APPEND_MESSAGES_IN_FLIGHT_MAX.div_ceil(self.turns.len().max(1))
    }

    /// Entries were read for it.
    pub(crate) fn on_read(&mut self, key: PartitionKey, follower: NodeId, now_ms: u64) {
        let turn = self.turns.entry((key, follower)).or_insert(Turn { began_ms: now_ms, read_ms: now_ms });
        turn.read_ms = now_ms;
    }

    /// It wanted entries, and it was not its turn, or is no longer.
    pub(crate) fn on_read_denied(&mut self, key: PartitionKey, follower: NodeId) {
        self.turns.remove(&(key, follower));
        self.waiting.insert((key, follower));
    }

    /// It holds everything, or is not to be sent any more.
    pub(crate) fn end(&mut self, key: PartitionKey, follower: NodeId) {
        self.turns.remove(&(key, follower));
        self.waiting.remove(&(key, follower));
    }

    /// Whether it waits for its turn, and will be sent entries without asking again.
    pub(crate) fn waits(&self, key: PartitionKey, follower: NodeId) -> bool {
        self.waiting.contains(&(key, follower))
    }

    /// Whether anybody waits.
    pub(crate) fn is_waited_for(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Somebody reads at this follower: if it waits, it is next.
    pub(crate) fn prefer(&mut self, key: PartitionKey, follower: NodeId) {
        if self.waits(key, follower) {
            self.next = Some((key, follower));
        }
    }

    /// The group is led elsewhere, or gone.
    pub(crate) fn forget(&mut self, key: PartitionKey) {
        self.turns.retain(|(other, _), _| *other != key);
        let range = (key, NodeId(i32::MIN))..=(key, NodeId(i32::MAX));
        let waiting: Vec<Lagging> = self.waiting.range(range).copied().collect();
        for lagging in &waiting {
            self.waiting.remove(lagging);
        }
    }

    /// The node is down. Its groups hear of it when it comes back.
    pub(crate) fn forget_node(&mut self, node: NodeId) {
        self.turns.retain(|(_, other), _| *other != node);
        self.waiting.retain(|(_, other)| *other != node);
    }

    /// Gives the next one its turn, if there is room. Those who are silent for too long lose theirs.
    pub(crate) fn begin_turn(&mut self, now_ms: u64) -> Option<Lagging> {
        if self.waiting.is_empty() {
            return None;
        }
        if !self.has_free_slot() {
            self.turns.retain(|_, turn| now_ms < turn.read_ms + limits::CATCH_UP_IDLE_TIMEOUT_MS);
        }
        if !self.has_free_slot() {
            return None;
        }
        let next = self.next.and_then(|next| self.waiting.range(next..).next());
        let lagging = *next.or_else(|| self.waiting.first())?;
        self.waiting.remove(&lagging);
        self.turns.insert(lagging, Turn { began_ms: now_ms, read_ms: now_ms });
        self.next = Some(lagging);
        Some(lagging)
    }

    fn has_free_slot(&self) -> bool {
        self.turns.len() < limits::CATCH_UP_FOLLOWERS_MAX
    }
}

#[cfg(test)]
mod tests {
    use chronik_wire::types::PartitionIndex;

    use super::*;

    const FOLLOWER: NodeId = NodeId(3);
    const MAX: i32 = limits::CATCH_UP_FOLLOWERS_MAX as i32;

    fn key(partition: i32) -> PartitionKey {
        PartitionKey { partition: PartitionIndex(partition), ..PartitionKey::META }
    }

    /// As raft asks: entries are read if they may be.
    fn try_read(catch_up: &mut CatchUp, partition: i32, now_ms: u64) -> bool {
        let may = catch_up.may_read(key(partition), FOLLOWER, now_ms);
        if may {
            catch_up.on_read(key(partition), FOLLOWER, now_ms);
        } else {
            catch_up.on_read_denied(key(partition), FOLLOWER);
        }
        may
    }

    fn full() -> CatchUp {
        let mut catch_up = CatchUp::default();
        assert!((1..=MAX).all(|partition| try_read(&mut catch_up, partition, 0)));
        catch_up
    }

    fn next(catch_up: &mut CatchUp, now_ms: u64) -> Option<i32> {
        catch_up.begin_turn(now_ms).map(|(key, _)| key.partition.0)
    }

    #[test]
    fn whoever_holds_everything_makes_room_for_who_waits() {
        let mut catch_up = full();
        assert!(!try_read(&mut catch_up, MAX + 2, 0));
        assert!(!try_read(&mut catch_up, MAX + 1, 0));
        assert!(try_read(&mut catch_up, 1, 0), "its turn goes on");
        assert!(try_read(&mut catch_up, 0, 0), "metadata does not wait");
        assert_eq!(next(&mut catch_up, 0), None);
        catch_up.end(key(0), FOLLOWER);
        catch_up.end(key(1), FOLLOWER);
        assert!(!try_read(&mut catch_up, 1, 0), "others came before");
        assert_eq!(next(&mut catch_up, 0), Some(1), "any order will do, if all get their turn");
        catch_up.end(key(1), FOLLOWER);
        assert_eq!(next(&mut catch_up, 0), Some(MAX + 1));
        assert!(try_read(&mut catch_up, MAX + 1, 0));
        assert!(!catch_up.waits(key(MAX + 1), FOLLOWER) && catch_up.waits(key(MAX + 2), FOLLOWER));
    }

    #[test]
    fn a_turn_ends_when_others_wait_and_nobody_comes_twice_before_all_have_come() {
        let mut catch_up = full();
        let late_ms = limits::CATCH_UP_TURN_MS;
        assert!(
            (1..=MAX).all(|partition| try_read(&mut catch_up, partition, late_ms)),
            "nobody else wants it"
        );
        assert!(!try_read(&mut catch_up, MAX + 1, late_ms));
        assert!(!try_read(&mut catch_up, MAX + 2, late_ms));
        catch_up.prefer(key(MAX + 1), FOLLOWER);
        assert!(!try_read(&mut catch_up, 1, late_ms));
        assert_eq!(next(&mut catch_up, late_ms), Some(MAX + 1));
        assert!(!try_read(&mut catch_up, 2, late_ms));
        assert_eq!(next(&mut catch_up, late_ms), Some(MAX + 2));
        assert!(!try_read(&mut catch_up, 3, late_ms));
        assert_eq!(next(&mut catch_up, late_ms), Some(1));
    }

    #[test]
    fn a_follower_that_asks_no_more_or_is_down_loses_its_turn() {
        let mut catch_up = full();
        assert!(!try_read(&mut catch_up, MAX + 1, 0));
        assert_eq!(next(&mut catch_up, limits::CATCH_UP_IDLE_TIMEOUT_MS - 1), None);
        assert_eq!(next(&mut catch_up, limits::CATCH_UP_IDLE_TIMEOUT_MS), Some(MAX + 1));
        assert!(!try_read(&mut catch_up, MAX + 2, 0) || catch_up.turns.len() == 2);
        catch_up.forget_node(FOLLOWER);
        assert!(catch_up.turns.is_empty() && catch_up.waiting.is_empty());
    }
}
