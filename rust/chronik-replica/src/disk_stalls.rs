//! Detects that a node's disk has stalled, and compares it with the disks of the other nodes.
//!
//! Work that clients depend on holds a [`DiskWait`] while it may be waiting for the disk, and reports each step that it
//! completes. The monitor samples those waits, so the threads that do the work read no clock. The disk's *latency* is
//! the longest time that a wait has recently gone without a step. Background work, such as compaction, is not watched,
//! because its large syncs take seconds on a healthy disk.
//!
//! A disk is *stalled* while its latency exceeds the stall timeout, and therefore for one to two more timeouts after it
//! responds again. Nodes exchange their latencies in heartbeats. A stalled disk gives way only to much faster ones (see
//! `replica/disk_handover`), so leadership does not circulate when all disks are slow.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use chronik_log::ColdBytes;
use chronik_wire::types::NodeId;
use parking_lot::Mutex;

use crate::limits;

/// The kind of work that waits for the disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskWork {
    /// A sync job.
    #[default]
    Sync,
    /// A read that missed the page cache.
    Read,
    /// A call that a shard has not started yet. A shard writes to the logs itself, so a write that hangs blocks it.
    Shard,
}

/// Marks work as waiting for the disk until this value and its clones are dropped.
#[derive(Clone, Debug)]
pub struct DiskWait(Arc<AtomicU64>);

impl DiskWait {
    /// Records that the disk has completed one operation of the work.
    pub fn record_step(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

/// The longest time that work has waited for one disk operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct DiskLatency {
    pub ms: u64,
    pub work: DiskWork,
}

impl fmt::Display for DiskLatency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.work {
            DiskWork::Sync => "a sync has taken",
            DiskWork::Read => "a read has taken",
            DiskWork::Shard => "a write or another operation has blocked a shard for",
        };
        write!(f, "{what} {:.1} s", self.ms as f64 / 1_000.0)
    }
}

/// How the disks of the other nodes compare with this node's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskStalls {
    pub(crate) is_stalled: bool,
    /// While this disk is stalled, the peers whose disks are not much faster.
    as_slow: BTreeSet<NodeId>,
    /// The peers whose disks are stalled and much slower than this one.
    pub(crate) stalled_peers: BTreeSet<NodeId>,
    /// While this disk is stalled, the peers that run but are behind a cut link. Their disks are assumed to work.
    pub(crate) detoured_peers: BTreeSet<NodeId>,
}

impl DiskStalls {
    /// Whether this disk is stalled and that of `peer` is much faster.
    pub(crate) fn is_outpaced_by(&self, peer: NodeId) -> bool {
        self.is_stalled && !self.as_slow.contains(&peer)
    }
}

/// Watches the disk of one node. All shards of the node share it.
#[derive(Debug)]
pub struct DiskMonitor {
    node: NodeId,
    timeout_ms: u64,
    state: Mutex<MonitorState>,
}

#[derive(Debug, Default)]
struct MonitorState {
    /// At most one per shard for each of the sync job and the call to the shard, and one per reading thread.
    waits: Vec<WatchedWait>,
    /// The number of syncs and reads that have begun.
    demand: u64,
    sampled_ms: u64,
    /// The highest latencies of the previous window and of the current one. A window is as long as the timeout.
    peaks: (DiskLatency, DiskLatency),
    window_end_ms: u64,
    /// The latency in the last heartbeat of each live peer.
    peers: BTreeMap<NodeId, u64>,
    detoured_peers: BTreeSet<NodeId>,
    /// The error of the last write that has to be retried, and when it failed.
    failed_write: Option<(String, u64)>,
}

#[derive(Debug)]
struct WatchedWait {
    work: DiskWork,
    steps: Weak<AtomicU64>,
    /// The number of steps at the last sample, and the time of the first sample with that number.
    seen: Option<(u64, u64)>,
}

impl DiskMonitor {
    /// Creates a monitor for which a disk is stalled once an operation has taken `timeout_ms`.
    pub fn new(node: NodeId, timeout_ms: u64) -> Arc<DiskMonitor> {
        Arc::new(DiskMonitor { node, timeout_ms, state: Mutex::default() })
    }

    /// Records that a write has failed and will be retried. Free bytes do not predict that, for example if the volume
    /// has no inodes left.
    pub fn record_failed_write(&self, error: &dyn fmt::Display, now_ms: u64) {
        self.state.lock().failed_write = Some((error.to_string(), now_ms));
    }

    /// Returns the error of a write that keeps failing.
    pub fn failed_write(&self, now_ms: u64) -> Option<String> {
        let failed = self.state.lock().failed_write.clone();
        failed.filter(|(_, at_ms)| now_ms < at_ms + limits::FAILED_WRITE_REPORT_MS).map(|(error, _)| error)
    }

    /// Starts to watch work that may wait for the disk.
    pub fn watch(&self, work: DiskWork) -> DiskWait {
        let steps = Arc::default();
        let mut state = self.state.lock();
        state.waits.retain(|wait| wait.steps.strong_count() > 0);
        state.demand += u64::from(work != DiskWork::Shard);
        state.waits.push(WatchedWait { work, steps: Arc::downgrade(&steps), seen: None });
        DiskWait(steps)
    }

    /// Whether clients have waited for a sync or a read since the previous call with this `seen`.
    pub fn was_in_demand(&self, seen: &mut u64) -> bool {
        let state = self.state.lock();
        let is_pending = |wait: &WatchedWait| wait.work != DiskWork::Shard && wait.steps.strong_count() > 0;
        std::mem::replace(seen, state.demand) != state.demand || state.waits.iter().any(is_pending)
    }

    /// Loads bytes into the page cache on the calling thread, as [`ColdBytes::prefetch`] does, and watches that read.
    pub fn prefetch(&self, bytes: &ColdBytes, at_least: usize) {
        let wait = self.watch(DiskWork::Read);
        bytes.prefetch(at_least, || wait.record_step());
    }

    /// Measures the waits, and logs when the disk stalls or recovers. Any thread may call this, and some thread must do
    /// so several times per timeout.
    pub fn sample(&self, now_ms: u64) {
        let mut state = self.state.lock();
        let was_stalled = state.latency().ms >= self.timeout_ms;
        state.sample(now_ms, self.timeout_ms);
        let latency = state.latency();
        drop(state);
        match (was_stalled, latency.ms >= self.timeout_ms) {
            (false, true) => tracing::warn!(
                node = self.node.0,
                "the disk has stalled: {latency}; this node gives up its leaderships unless the disks of the other \
                 nodes are as slow; check the volume and the kernel log"
            ),
            (true, false) => tracing::info!(node = self.node.0, "the disk has recovered from its stall"),
            _ => {}
        }
    }

    /// Returns the longest recent wait for one operation, including waits that have not ended.
    pub fn latency(&self) -> DiskLatency {
        self.state.lock().latency()
    }

    /// Whether a disk with this latency is stalled.
    pub fn is_stall(&self, latency_ms: u64) -> bool {
        latency_ms >= self.timeout_ms
    }

    /// Whether the disk of this node, or of a live peer according to its last heartbeat, is stalled.
    pub fn is_node_stalled(&self, node: NodeId) -> bool {
        let state = self.state.lock();
        let latency_ms =
            if node == self.node { Some(state.latency().ms) } else { state.peers.get(&node).copied() };
        latency_ms.is_some_and(|latency_ms| self.is_stall(latency_ms))
    }

    /// Returns the latency if it should keep clients away from this node. That is not so while most nodes are as slow
    /// and still make progress, because the clients would have no node left.
    pub fn disabling_stall(&self) -> Option<DiskLatency> {
        let state = self.state.lock();
        let (latency, as_slow) = (state.latency(), self.compare(&state).as_slow.len());
        let is_shared = as_slow > 0
            && 2 * (as_slow + 1) > state.peers.len() + 1
            && latency.ms < limits::SHARED_STALL_TIMEOUTS_MAX * self.timeout_ms;
        (self.is_stall(latency.ms) && !is_shared).then_some(latency)
    }

    /// Records the latency in a peer's heartbeat.
    pub fn on_peer_latency(&self, peer: NodeId, latency_ms: u64) {
        self.state.lock().peers.insert(peer, latency_ms);
    }

    /// Replaces the set of peers that this node reaches only through another node.
    pub fn set_detoured_peers(&self, peers: BTreeSet<NodeId>) {
        self.state.lock().detoured_peers = peers;
    }

    pub(crate) fn on_peer_down(&self, peer: NodeId) {
        self.state.lock().peers.remove(&peer);
    }

    pub(crate) fn stalls(&self) -> DiskStalls {
        self.compare(&self.state.lock())
    }

    fn compare(&self, state: &MonitorState) -> DiskStalls {
        let own_ms = state.latency().ms;
        let gives_way = |slow_ms: u64, fast_ms: u64| {
            self.is_stall(slow_ms) && slow_ms / limits::FASTER_DISK_FACTOR >= fast_ms
        };
        let peers_where = |holds: &dyn Fn(u64) -> bool| {
            state.peers.iter().filter(|(_, peer_ms)| holds(**peer_ms)).map(|(peer, _)| *peer).collect()
        };
        let is_stalled = self.is_stall(own_ms);
        DiskStalls {
            is_stalled,
            as_slow: peers_where(&|peer_ms| is_stalled && !gives_way(own_ms, peer_ms)),
            stalled_peers: peers_where(&|peer_ms| gives_way(peer_ms, own_ms)),
            detoured_peers: if is_stalled { state.detoured_peers.clone() } else { BTreeSet::new() },
        }
    }
}

impl MonitorState {
    fn latency(&self) -> DiskLatency {
        self.peaks.0.max(self.peaks.1)
    }

    fn sample(&mut self, now_ms: u64, timeout_ms: u64) {
        let now_ms = now_ms.max(self.sampled_ms);
        // A long gap between two samples means that the whole process was paused, which says nothing about the disk.
        let was_paused = now_ms - std::mem::replace(&mut self.sampled_ms, now_ms) > timeout_ms / 2;
        if now_ms >= self.window_end_ms {
            self.peaks = (self.peaks.1, DiskLatency::default());
            self.window_end_ms = now_ms + timeout_ms;
        }
        for wait in &mut self.waits {
            let Some(steps) = wait.steps.upgrade().map(|steps| steps.load(Ordering::Relaxed)) else {
                continue;
            };
            let unchanged = wait.seen.filter(|(seen, _)| *seen == steps && !was_paused);
            let (_, since_ms) = *wait.seen.insert(unchanged.unwrap_or((steps, now_ms)));
            self.peaks.1 = self.peaks.1.max(DiskLatency { ms: now_ms - since_ms, work: wait.work });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT_MS: u64 = 3_000;

    fn monitor() -> Arc<DiskMonitor> {
        DiskMonitor::new(NodeId(1), TIMEOUT_MS)
    }

    fn sample_through(monitor: &DiskMonitor, times_ms: std::ops::RangeInclusive<u64>) {
        times_ms.step_by(100).for_each(|now_ms| monitor.sample(now_ms));
    }

    #[test]
    fn disk_is_stalled_from_the_timeout_until_it_has_been_fast_for_a_while() {
        let monitor = monitor();
        let wait = monitor.watch(DiskWork::Read);
        sample_through(&monitor, 0..=2_900);
        assert_eq!(monitor.disabling_stall(), None);
        sample_through(&monitor, 3_000..=4_000);
        assert_eq!(monitor.disabling_stall().unwrap().to_string(), "a read has taken 4.0 s");
        drop(wait);
        sample_through(&monitor, 4_100..=7_000);
        assert!(monitor.stalls().is_stalled);
        sample_through(&monitor, 7_100..=10_000);
        assert_eq!(monitor.stalls(), DiskStalls::default());
    }

    #[test]
    fn long_work_that_makes_progress_is_no_stall() {
        let monitor = monitor();
        let wait = monitor.watch(DiskWork::Sync);
        for start_ms in (0..20_000).step_by(2_000) {
            sample_through(&monitor, start_ms..=start_ms + 1_900);
            assert_eq!(monitor.latency().ms, 1_900);
            wait.record_step();
        }
    }

    #[test]
    fn pause_of_the_process_is_no_stall() {
        let monitor = monitor();
        let _wait = monitor.watch(DiskWork::Shard);
        monitor.sample(0);
        monitor.sample(60_000);
        assert_eq!(monitor.latency().ms, 0);
    }

    #[test]
    fn stalled_disk_gives_way_only_to_much_faster_ones() {
        let monitor = monitor();
        let _wait = monitor.watch(DiskWork::Sync);
        sample_through(&monitor, 0..=4_000);
        for (peer, latency_ms) in [(2, 1_000), (3, 2_000), (4, 16_000)] {
            monitor.on_peer_latency(NodeId(peer), latency_ms);
        }
        let stalls = monitor.stalls();
        assert_eq!([2, 3, 4].map(|peer| stalls.is_outpaced_by(NodeId(peer))), [true, false, false]);
        assert_eq!(stalls.stalled_peers, BTreeSet::from([NodeId(4)]));
    }

    #[test]
    fn node_stays_in_service_while_most_disks_are_as_slow_but_not_when_they_hang() {
        let monitor = monitor();
        let _wait = monitor.watch(DiskWork::Sync);
        sample_through(&monitor, 0..=4_000);
        [2, 3].into_iter().for_each(|peer| monitor.on_peer_latency(NodeId(peer), 0));
        assert!(monitor.disabling_stall().is_some());
        monitor.on_peer_latency(NodeId(2), 30_000);
        assert!(monitor.disabling_stall().is_none());
        sample_through(&monitor, 4_100..=30_000);
        assert!(monitor.disabling_stall().is_some());
    }
}
