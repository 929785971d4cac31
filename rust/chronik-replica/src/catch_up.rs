//! Limits how many lagging followers the leaders of one host catch up from disk at the same time.
//!
//! Raft sends a full window of appends to every follower that lags. After a disk is replaced, thousands of
//! groups lag at once. Their windows together would overflow the send queue to that node, and no follower
//! would make progress. A follower therefore needs one of the host's *catch-up slots* before its leader reads
//! entries for it from disk. Entries that are still cached in memory are sent without a slot.
//!
//! For example, when node 3 returns with an empty disk:
//!
//! 1. Its replicas respond to their leaders, and Raft wants to read the entries that they lack. Before a
//!    leader passes a response to Raft, it checks [`CatchUp::may_read_from_disk`] (see
//!    `replica/raft_member/replication`).
//! 2. The first [`CATCH_UP_FOLLOWERS_MAX`](limits::CATCH_UP_FOLLOWERS_MAX) followers each get a slot. They
//!    share one [window](CatchUp::max_in_flight_appends) of appends in flight.
//! 3. For the other followers, the storage reports the log as temporarily unavailable, and they join the
//!    waiting set.
//! 4. A follower releases its slot when it has the whole log. While others are waiting, it also loses the
//!    slot after [`CATCH_UP_SLOT_MS`](limits::CATCH_UP_SLOT_MS), or if nothing was read for it for
//!    [`CATCH_UP_IDLE_TIMEOUT_MS`](limits::CATCH_UP_IDLE_TIMEOUT_MS).
//! 5. In every turn and on every tick, the host grants the free slots to waiting followers, round-robin.
//!    Their leaders resume sending without waiting for another response.
//!
//! Entries can be far larger than an append's usual size, so the host's `catch_up_bytes_max` bounds both the slots and their
//! windows, by the size of each follower's last append. Raft also sends outside of these steps, and the first size is
//! unknown. A [`ReadBudget`] therefore stops all reads for followers once a turn has read that many bytes.
//!
//! A waiting follower that sends a ReadIndex request gets the next free slot, because a client is waiting to
//! read there. The metadata group does not need a free slot. A group may hibernate while an [unadmitted
//! replica](crate::VoterStatus::Learner) waits for a slot; granting the slot wakes the leader.
//!
//! Tests: `tests/catch_up.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};

use chronik_wire::types::{NodeId, PartitionKey};

use crate::limits;

/// Identifies a lagging follower by its partition and node.
type LaggingFollower = (PartitionKey, NodeId);

/// A follower's catch-up slot: when it was granted, and when entries were last read for the follower.
#[derive(Clone, Copy, Debug)]
struct CatchUpSlot {
    granted_ms: u64,
    last_read_ms: u64,
    /// The size of the last append that was read for the follower.
    append_bytes: usize,
}

impl CatchUpSlot {
    fn new(now_ms: u64) -> CatchUpSlot {
        CatchUpSlot { granted_ms: now_ms, last_read_ms: now_ms, append_bytes: 0 }
    }
}

/// The bytes that the leaders of a host may still read from disk for followers before the end of the turn, when the send
/// queues take over their messages. The last read may exceed them, so an entry of any size is sent.
#[derive(Debug)]
pub(crate) struct ReadBudget(AtomicUsize);

impl ReadBudget {
    pub(crate) fn new(bytes: usize) -> ReadBudget {
        ReadBudget(AtomicUsize::new(bytes))
    }

    pub(crate) fn reset(&self, bytes: usize) {
        self.0.store(bytes, Ordering::Relaxed);
    }

    pub(crate) fn remaining(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.remaining() == 0
    }

    pub(crate) fn consume(&self, bytes: usize) {
        self.reset(self.remaining().saturating_sub(bytes));
    }
}

/// The catch-up slots of a host and the followers that wait for one, across all groups that the host leads.
#[derive(Debug)]
pub(crate) struct CatchUp {
    bytes_max: usize,
    slots: BTreeMap<LaggingFollower, CatchUpSlot>,
    waiting: BTreeSet<LaggingFollower>,
    /// Where the round-robin search for the next waiting follower starts: the follower that was last granted
    /// a slot or prioritized.
    cursor: Option<LaggingFollower>,
}

impl CatchUp {
    pub(crate) fn new(bytes_max: usize) -> CatchUp {
        CatchUp { bytes_max, slots: BTreeMap::new(), waiting: BTreeSet::new(), cursor: None }
    }

    /// Whether the leader may read entries from disk for this follower now. A follower with a slot may,
    /// unless the slot has expired and others are waiting. A follower without one may take a free slot if no
    /// follower is waiting; the metadata group may always take one.
    pub(crate) fn may_read_from_disk(&self, key: PartitionKey, follower: NodeId, now_ms: u64) -> bool {
        match self.slots.get(&(key, follower)) {
            Some(slot) => self.waiting.is_empty() || now_ms < slot.granted_ms + limits::CATCH_UP_SLOT_MS,
            None => self.waiting.is_empty() && self.has_free_slot() || key == PartitionKey::META,
        }
    }

    /// Returns the maximum number of appends in flight to a follower that catches up from disk. These
    /// followers share one window, because a full window for each would overflow the send queue to their
    /// node.
    pub(crate) fn max_in_flight_appends(&self) -> usize {
        let by_count = limits::APPEND_MESSAGES_IN_FLIGHT_MAX.div_ceil(self.slots.len().max(1));
        (self.bytes_max / self.append_bytes().max(1)).clamp(1, by_count)
    }

    /// Records that entries were read from disk for the follower, which takes a slot if it has none.
    pub(crate) fn on_disk_read(
        &mut self,
        key: PartitionKey,
        follower: NodeId,
        append_bytes: usize,
        now_ms: u64,
    ) {
        let slot = self.slots.entry((key, follower)).or_insert(CatchUpSlot::new(now_ms));
        (slot.last_read_ms, slot.append_bytes) = (now_ms, append_bytes);
    }

    /// Records that a disk read for the follower was denied. The follower loses its slot, if it has one, and
    /// joins the waiting set.
    pub(crate) fn on_read_denied(&mut self, key: PartitionKey, follower: NodeId) {
        self.slots.remove(&(key, follower));
        self.waiting.insert((key, follower));
    }

    /// Releases the follower's slot or removes it from the waiting set, because it has caught up or needs no
    /// more entries from disk.
    pub(crate) fn release_follower(&mut self, key: PartitionKey, follower: NodeId) {
        self.slots.remove(&(key, follower));
        self.waiting.remove(&(key, follower));
    }

    /// Whether the follower is waiting for a slot. Once it gets one, the leader sends it entries without
    /// waiting for a message from it.
    pub(crate) fn is_waiting(&self, key: PartitionKey, follower: NodeId) -> bool {
        self.waiting.contains(&(key, follower))
    }

    /// Whether any follower is waiting for a slot.
    pub(crate) fn has_waiting_followers(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Gives the next free slot to this follower if it is waiting. Called when a client wants to read from
    /// the follower.
    pub(crate) fn prioritize(&mut self, key: PartitionKey, follower: NodeId) {
        if self.is_waiting(key, follower) {
            self.cursor = Some((key, follower));
        }
    }

    /// Removes all followers of a group that this host no longer leads.
    pub(crate) fn forget_partition(&mut self, key: PartitionKey) {
        self.slots.retain(|(other, _), _| *other != key);
        let range = (key, NodeId(i32::MIN))..=(key, NodeId(i32::MAX));
        let waiting: Vec<LaggingFollower> = self.waiting.range(range).copied().collect();
        for lagging in &waiting {
            self.waiting.remove(lagging);
        }
    }

    /// Removes all followers on a node that is down. Their leaders are notified when the node comes back, and
    /// then start again.
    pub(crate) fn forget_node(&mut self, node: NodeId) {
        self.slots.retain(|(_, other), _| *other != node);
        self.waiting.retain(|(_, other)| *other != node);
    }

    /// Grants a free slot to the next waiting follower and returns that follower. If all slots are taken,
    /// first revokes those that have been unused for too long.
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
        self.slots.insert(lagging, CatchUpSlot::new(now_ms));
        self.cursor = Some(lagging);
        Some(lagging)
    }

    fn has_free_slot(&self) -> bool {
        self.slots.len() < limits::CATCH_UP_FOLLOWERS_MAX && self.append_bytes() < self.bytes_max
    }

    /// Returns the size of one append to each follower that has a slot.
    fn append_bytes(&self) -> usize {
        self.slots.values().map(|slot| slot.append_bytes).sum()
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

    /// Simulates a read by Raft for the follower of `partition`. Returns whether the read was allowed.
    fn try_read(catch_up: &mut CatchUp, partition: i32, now_ms: u64) -> bool {
        let is_allowed = catch_up.may_read_from_disk(key(partition), FOLLOWER, now_ms);
        if is_allowed {
            catch_up.on_disk_read(key(partition), FOLLOWER, 1, now_ms);
        } else {
            catch_up.on_read_denied(key(partition), FOLLOWER);
        }
        is_allowed
    }

    fn with_all_slots_taken() -> CatchUp {
        let mut catch_up = CatchUp::new(limits::CATCH_UP_BYTES_MAX);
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
        catch_up.release_follower(key(0), FOLLOWER);
        catch_up.release_follower(key(1), FOLLOWER);
        assert!(!try_read(&mut catch_up, 1, 0), "other followers are already waiting");
        assert_eq!(
            grant_next(&mut catch_up, 0),
            Some(1),
            "slots are granted in key order, not in order of arrival"
        );
        catch_up.release_follower(key(1), FOLLOWER);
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
    fn large_appends_reduce_the_window_and_the_slots() {
        let mut catch_up = CatchUp::new(1_000);
        catch_up.on_disk_read(key(1), FOLLOWER, 300, 0);
        assert_eq!(catch_up.max_in_flight_appends(), 3);
        assert!(catch_up.may_read_from_disk(key(2), FOLLOWER, 0));
        catch_up.on_disk_read(key(2), FOLLOWER, 5_000, 0);
        assert_eq!(catch_up.max_in_flight_appends(), 1);
        assert!(!catch_up.may_read_from_disk(key(3), FOLLOWER, 0));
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
