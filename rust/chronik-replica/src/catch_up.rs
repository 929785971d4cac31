//! Followers that are sent entries from the disk: only so many at a time, and the others wait for their turn.
//!
//! Raft sends a window of appends to whoever lags. With thousands of groups behind at once, after a disk was lost, none
//! would get anywhere. A group with nothing to do but wait for its follower's turn sleeps meanwhile.

use std::collections::{BTreeMap, BTreeSet};

use chronik_wire::types::{NodeId, PartitionKey};

use crate::limits;

/// A follower, and the group that it lags in.
type LaggingFollower = (PartitionKey, NodeId);

/// When a follower's turn began, and when it was last sent entries.
#[derive(Clone, Copy, Debug)]
struct CatchUpSlot {
    granted_ms: u64,
    last_read_ms: u64,
}

/// Whose turn it is, among the followers of all groups led on a host, and who waits.
#[derive(Debug, Default)]
pub(crate) struct CatchUp {
    slots: BTreeMap<LaggingFollower, CatchUpSlot>,
    waiting: BTreeSet<LaggingFollower>,
    /// Who is next, or was.
    cursor: Option<LaggingFollower>,
}

impl CatchUp {
    /// Whether entries may be read from the disk for this follower. The cluster's metadata never waits.
    pub(crate) fn may_read(&self, key: PartitionKey, follower: NodeId, now_ms: u64) -> bool {
        match self.slots.get(&(key, follower)) {
            Some(slot) => self.waiting.is_empty() || now_ms < slot.granted_ms + limits::CATCH_UP_SLOT_MS,
            None => self.waiting.is_empty() && self.has_free_slot() || key == PartitionKey::META,
        }
    }

    /// Appends that a follower may have in flight while they come from the disk. Such followers share one window:
    /// a window each is more than the queue to their node takes.
    pub(crate) fn window(&self) -> usize {
        limits::APPEND_MESSAGES_IN_FLIGHT_MAX.div_ceil(self.slots.len().max(1))
    }

    /// Entries were read for it.
    pub(crate) fn on_read(&mut self, key: PartitionKey, follower: NodeId, now_ms: u64) {
        let slot = self
            .slots
            .entry((key, follower))
            .or_insert(CatchUpSlot { granted_ms: now_ms, last_read_ms: now_ms });
        slot.last_read_ms = now_ms;
    }

    /// It wanted entries, and it was not its turn, or is no longer.
    pub(crate) fn on_read_denied(&mut self, key: PartitionKey, follower: NodeId) {
        self.slots.remove(&(key, follower));
        self.waiting.insert((key, follower));
    }

    /// It holds everything, or is not to be sent any more.
    pub(crate) fn release(&mut self, key: PartitionKey, follower: NodeId) {
        self.slots.remove(&(key, follower));
        self.waiting.remove(&(key, follower));
    }

    /// Whether it waits for its turn, and will be sent entries without asking again.
    pub(crate) fn is_waiting(&self, key: PartitionKey, follower: NodeId) -> bool {
        self.waiting.contains(&(key, follower))
    }

    /// Whether anybody waits.
    pub(crate) fn has_waiting_followers(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Somebody reads at this follower: if it waits, it is next.
    pub(crate) fn prioritize(&mut self, key: PartitionKey, follower: NodeId) {
        if self.is_waiting(key, follower) {
            self.cursor = Some((key, follower));
        }
    }

    /// The group is led elsewhere, or gone.
    pub(crate) fn forget(&mut self, key: PartitionKey) {
        self.slots.retain(|(other, _), _| *other != key);
        let range = (key, NodeId(i32::MIN))..=(key, NodeId(i32::MAX));
        let waiting: Vec<LaggingFollower> = self.waiting.range(range).copied().collect();
        for lagging in &waiting {
            self.waiting.remove(lagging);
        }
    }

    /// The node is down. Its groups hear of it when it comes back.
    pub(crate) fn forget_node(&mut self, node: NodeId) {
        self.slots.retain(|(_, other), _| *other != node);
        self.waiting.retain(|(_, other)| *other != node);
    }

    /// Gives the next one its turn, if there is room. Those who are silent for too long lose theirs.
    pub(crate) fn grant_next_slot(&mut self, now_ms: u64) -> Option<LaggingFollower> {
        if self.waiting.is_empty() {
            return None;
        }
        if !self.has_free_slot() {
            self.slots.retain(|_, slot| now_ms < slot.last_read_ms + limits::CATCH_UP_IDLE_TIMEOUT_MS);
        }
        if !self.has_free_slot() {
            return None;
        }
        let candidate = self.cursor.and_then(|candidate| self.waiting.range(candidate..).next());
        let lagging = *candidate.or_else(|| self.waiting.first())?;
        self.waiting.remove(&lagging);
        self.slots.insert(lagging, CatchUpSlot { granted_ms: now_ms, last_read_ms: now_ms });
        self.cursor = Some(lagging);
        Some(lagging)
    }

    fn has_free_slot(&self) -> bool {
        self.slots.len() < limits::CATCH_UP_FOLLOWERS_MAX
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
        let is_allowed = catch_up.may_read(key(partition), FOLLOWER, now_ms);
        if is_allowed {
            catch_up.on_read(key(partition), FOLLOWER, now_ms);
        } else {
            catch_up.on_read_denied(key(partition), FOLLOWER);
        }
        is_allowed
    }

    fn with_all_slots_taken() -> CatchUp {
        let mut catch_up = CatchUp::default();
        assert!((1..=MAX).all(|partition| try_read(&mut catch_up, partition, 0)));
        catch_up
    }

    fn grant_next(catch_up: &mut CatchUp, now_ms: u64) -> Option<i32> {
        catch_up.grant_next_slot(now_ms).map(|(key, _)| key.partition.0)
    }

    #[test]
    fn caught_up_follower_releases_its_slot_to_a_waiting_one() {
        let mut catch_up = with_all_slots_taken();
        assert!(!try_read(&mut catch_up, MAX + 2, 0));
        assert!(!try_read(&mut catch_up, MAX + 1, 0));
        assert!(try_read(&mut catch_up, 1, 0), "the follower keeps its slot");
        assert!(try_read(&mut catch_up, 0, 0), "metadata does not wait");
        assert_eq!(grant_next(&mut catch_up, 0), None);
        catch_up.release(key(0), FOLLOWER);
        catch_up.release(key(1), FOLLOWER);
        assert!(!try_read(&mut catch_up, 1, 0), "other followers are already waiting");
        assert_eq!(
            grant_next(&mut catch_up, 0),
            Some(1),
            "slots are granted in key order, not in order of arrival"
        );
        catch_up.release(key(1), FOLLOWER);
        assert_eq!(grant_next(&mut catch_up, 0), Some(MAX + 1));
        assert!(try_read(&mut catch_up, MAX + 1, 0));
        assert!(!catch_up.is_waiting(key(MAX + 1), FOLLOWER) && catch_up.is_waiting(key(MAX + 2), FOLLOWER));
    }

    #[test]
    fn slots_expire_while_others_wait_and_are_granted_round_robin() {
        let mut catch_up = with_all_slots_taken();
        let late_ms = limits::CATCH_UP_SLOT_MS;
        assert!(
            (1..=MAX).all(|partition| try_read(&mut catch_up, partition, late_ms)),
            "slots do not expire while no follower waits"
        );
        assert!(!try_read(&mut catch_up, MAX + 1, late_ms));
        assert!(!try_read(&mut catch_up, MAX + 2, late_ms));
        catch_up.prioritize(key(MAX + 1), FOLLOWER);
        assert!(!try_read(&mut catch_up, 1, late_ms));
        assert_eq!(grant_next(&mut catch_up, late_ms), Some(MAX + 1));
        assert!(!try_read(&mut catch_up, 2, late_ms));
        assert_eq!(grant_next(&mut catch_up, late_ms), Some(MAX + 2));
        assert!(!try_read(&mut catch_up, 3, late_ms));
        assert_eq!(grant_next(&mut catch_up, late_ms), Some(1));
    }

    #[test]
    fn idle_or_down_follower_loses_its_slot() {
        let mut catch_up = with_all_slots_taken();
        assert!(!try_read(&mut catch_up, MAX + 1, 0));
        assert_eq!(grant_next(&mut catch_up, limits::CATCH_UP_IDLE_TIMEOUT_MS - 1), None);
        assert_eq!(grant_next(&mut catch_up, limits::CATCH_UP_IDLE_TIMEOUT_MS), Some(MAX + 1));
        assert!(!try_read(&mut catch_up, MAX + 2, 0) || catch_up.slots.len() == 2);
        catch_up.forget_node(FOLLOWER);
        assert!(catch_up.slots.is_empty() && catch_up.waiting.is_empty());
    }
}
