//! What the replicas of a host can observe: configuration, time, the disk and the state of the other nodes.

use std::cell::Cell;
use std::sync::Arc;

use chronik_log::Disk;
use chronik_wire::types::NodeId;

use crate::catch_up::ReadBudget;
use crate::cluster::Announcements;
use crate::config::{HostConfig, VoterStatus};
use crate::counters::ReplicaCounters;
use crate::disk_space::DiskSpaceMonitor;
use crate::disk_stalls::{DiskMonitor, DiskStalls};
use crate::gate::{StatusBoard, UpdateSignal};
use crate::ids::IdGenerator;
use crate::limits;
use crate::snapshot_transfer::TransferBudget;
use crate::throttle::ReplicationThrottle;

/// A cached measurement of the free disk space. Without it, the disk would be queried for every append, more
/// often than it is written to.
#[derive(Clone, Copy, Debug, Default)]
struct CachedFreeSpace {
    /// The measured free bytes, minus a safety margin for other writers and the bytes granted since the
    /// measurement.
    usable_bytes: u64,
    until_ms: u64,
}

/// The environment of a host's replicas. A shared reference is enough to increment counters, generate ids and
/// reserve memory, but cannot send a message or schedule work.
pub(crate) struct Environment {
    pub(crate) config: HostConfig,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) counters: Arc<ReplicaCounters>,
    pub(crate) logger: slog::Logger,
    pub(crate) now_ms: u64,
    /// The wall-clock time minus `now_ms`, as of the last periodic check.
    pub(crate) wall_clock_offset_ms: Option<i64>,
    /// Whether this node's votes and acknowledgements count toward a quorum.
    pub(crate) voter_status: VoterStatus,
    /// Whether the disk was rolled back, so that replicas open with their votes suspended.
    pub(crate) is_suspended: bool,
    /// Whether the replicas of topics must not campaign, because the node may have missed an unclean election.
    pub(crate) are_campaigns_paused: bool,
    pub(crate) ids: IdGenerator,
    pub(crate) announcements: Arc<dyn Announcements>,
    /// The nodes for which the I/O layer has a long queue of unsent messages.
    pub(crate) congested: Vec<NodeId>,
    pub(crate) read_budget: Arc<ReadBudget>,
    /// Memory for snapshots that are being sent in chunks.
    pub(crate) snapshots_out: TransferBudget,
    /// Memory for snapshots that are being received in chunks.
    pub(crate) snapshots_in: TransferBudget,
    /// The limits on what leaders send to lagging followers.
    pub(crate) throttle: Arc<ReplicationThrottle>,
    /// The statuses of this node's replicas on all shards, and those of its peers.
    pub(crate) board: Arc<StatusBoard>,
    /// Set by the board when reads of this host may be decided.
    pub(crate) status_signal: Arc<UpdateSignal>,
    pub(crate) disk_space: DiskSpaceMonitor,
    pub(crate) disk_monitor: Arc<DiskMonitor>,
    /// The result of the monitor at the last tick or disk check.
    pub(crate) disk_stalls: DiskStalls,
    free_space: Cell<CachedFreeSpace>,
    /// The earliest time for the next log line about a stalled write.
    next_stall_log_ms: u64,
}

impl Environment {
    pub(super) fn new(
        config: HostConfig,
        disk: Arc<dyn Disk>,
        counters: Arc<ReplicaCounters>,
        status_signal: Arc<UpdateSignal>,
    ) -> Environment {
        let ids = IdGenerator::for_incarnation(config.incarnation);
        let mut disk_space = DiskSpaceMonitor::default();
        disk_space.measure_if_due(&*disk, config.disk_reserve_bytes, 0);
        Environment {
            board: StatusBoard::new(config.incarnation),
            disk_monitor: DiskMonitor::new(config.node, limits::DISK_STALL_TIMEOUT_MS),
            disk_stalls: DiskStalls::default(),
            snapshots_out: TransferBudget::new(&config.memory),
            snapshots_in: TransferBudget::new(&config.memory),
            read_budget: Arc::new(ReadBudget::new(config.catch_up_bytes_max)),
            status_signal,
            config,
            disk,
            counters,
            logger: crate::logging::raft_logger(),
            now_ms: 0,
            wall_clock_offset_ms: None,
            voter_status: VoterStatus::default(),
            is_suspended: false,
            are_campaigns_paused: false,
            ids,
            announcements: Arc::new(|_| None),
            congested: Vec::new(),
            throttle: Arc::default(),
            disk_space,
            free_space: Cell::default(),
            next_stall_log_ms: 0,
        }
    }

    /// Updates the current time. An earlier time is ignored, so the clock is monotonic.
    pub(crate) fn advance_clock(&mut self, now_ms: u64) {
        self.now_ms = self.now_ms.max(now_ms);
    }

    /// Returns an estimate of the current wall-clock time, if the host has one.
    pub(crate) fn wall_clock_ms(&self) -> Option<i64> {
        self.wall_clock_offset_ms.map(|offset_ms| offset_ms.saturating_add_unsigned(self.now_ms))
    }

    /// Returns the time at which a check starts a retention period. The check's own time can be seconds old. That is safe for
    /// deciding what has expired, but a period that started then would end too early.
    pub(crate) fn period_start_ms(&self, check_wall_ms: i64) -> i64 {
        self.wall_clock_ms().map_or(check_wall_ms, |wall_ms| wall_ms.max(check_wall_ms))
    }

    /// Whether another node is down or unresponsive.
    pub(crate) fn is_down(&self, node: NodeId) -> bool {
        node != self.config.node && !self.board.live_nodes().contains(node)
    }

    /// Whether the disk has space for `bytes` while leaving `reserve_bytes` free. While there is plenty of
    /// space, this uses a cached measurement and deducts `bytes` from it.
    pub(crate) fn try_claim_free_space(&self, bytes: usize, reserve_bytes: u64) -> bool {
        let required_bytes = reserve_bytes.saturating_add(bytes as u64);
        let cached = self.free_space.get();
        if self.now_ms < cached.until_ms && cached.usable_bytes >= required_bytes {
            self.free_space
                .set(CachedFreeSpace { usable_bytes: cached.usable_bytes - bytes as u64, ..cached });
            return true;
        }
        // If the disk cannot be queried, allow the write, which reports the real error.
        let Some(free_bytes) = self.disk.available_bytes().ok().flatten() else { return true };
        let usable_bytes = free_bytes.saturating_sub(limits::FREE_SPACE_CACHE_MARGIN_BYTES);
        self.free_space
            .set(CachedFreeSpace { usable_bytes, until_ms: self.now_ms + limits::FREE_SPACE_CACHE_MS });
        free_bytes >= required_bytes
    }

    /// Whether to log now that a write is stalled. The message is rate-limited, because thousands of replicas
    /// may retry their writes on every tick.
    pub(crate) fn should_log_stall(&mut self) -> bool {
        let is_due = self.now_ms >= self.next_stall_log_ms;
        if is_due {
            self.next_stall_log_ms = self.now_ms + limits::STALL_LOG_INTERVAL_MS;
        }
        is_due
    }
}
