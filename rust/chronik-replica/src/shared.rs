//! What the replicas of a host share: configuration, time, ids, the way out, and who has work.
//!
//! Replicas borrow it for the length of one call. It decides nothing.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use chronik_log::Disk;
use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::LeaderChange;
use crate::awake::AwakeReplicas;
use crate::catch_up::CatchUp;
use crate::config::{HostConfig, VoterStatus};
use crate::counters::ReplicaCounters;
use crate::dirty::DirtyReplicas;
use crate::disk_space::DiskSpaceMonitor;
use crate::ids::RoundIds;
use crate::limits;
use crate::message::ReplicaMessage;
use crate::new_members::NewMembers;
use crate::snapshot_transfer::TransferBudget;

/// What the disk said of its room. Asked for every append it would answer more often than it writes.
#[derive(Clone, Copy, Debug, Default)]
struct KnownRoom {
    /// Free bytes beyond those that others on the same disk may take meanwhile.
    ample_bytes: u64,
    until_ms: u64,
}

/// What the replicas of a host have done to its disk, or found out about it.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskActivity {
    /// A replica wrote entries.
    pub has_written: bool,
    /// A replica lacks synced entries that it had acknowledged.
    pub has_lost_entries: bool,
}

/// State of a host that is not a replica.
pub(crate) struct Shared {
    pub(crate) config: HostConfig,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) counters: Arc<ReplicaCounters>,
    pub(crate) logger: slog::Logger,
    pub(crate) now_ms: u64,
    /// What this node's promises are worth.
    pub(crate) voter_status: VoterStatus,
    /// The cluster level, as far as this node has stored it. It gates new messages, entries and files.
    pub(crate) level: Level,
    /// Whether the disk was rolled back, so that replicas open with their votes suspended.
    pub(crate) is_suspended: bool,
    pub(crate) disk_activity: DiskActivity,
    pub(crate) ids: RoundIds,
    /// Nodes known to be down.
    pub(crate) down: BTreeSet<NodeId>,
    /// Replicas with something to do in the next turn.
    pub(crate) dirty: DirtyReplicas,
    /// Replicas that want ticks.
    pub(crate) awake: AwakeReplicas,
    /// When the last ticks came, as many as make an election timeout; none while everybody sleeps.
    ticked_ms: VecDeque<u64>,
    /// Groups led here that have reached their target a short while ago.
    pub(crate) arrivals: BTreeSet<PartitionKey>,
    /// Groups led here with a new member that catches up.
    pub(crate) adding_members: NewMembers,
    /// Followers that are sent entries from the disk.
    pub(crate) catch_up: CatchUp,
    /// Replicas whose logs hold bytes that were not handed to a sync yet.
    pub(crate) unsynced: BTreeSet<PartitionKey>,
    /// Replicas with snapshots to store, or files of dropped segments to remove.
    pub(crate) snapshotting: BTreeSet<PartitionKey>,
    /// Replicas whose plan to compact is not carried out.
    pub(crate) uncompacted: BTreeSet<PartitionKey>,
    /// Replicas with segments that something may have to be done about.
    pub(crate) closed_segments: BTreeSet<PartitionKey>,
    /// Those of them with nothing to do but a check, which waits for all others.
    pub(crate) unread_segments: BTreeSet<PartitionKey>,
    /// Replicas that have stopped because their data is damaged, until the I/O layer is told.
    pub(crate) damaged: Vec<PartitionKey>,
    /// Memory for snapshots that are being sent in chunks.
    pub(crate) snapshots_out: TransferBudget,
    /// Memory for snapshots that are being received in chunks.
    pub(crate) snapshots_in: TransferBudget,
    /// No log line about a limit before this time.
    next_limit_notice_ms: Cell<u64>,
    /// How full the disk is.
    pub(crate) disk_space: DiskSpaceMonitor,
    room: Cell<KnownRoom>,
    /// No log line about a write that waits before this time.
    stall_untold_until_ms: u64,
    messages: Vec<(NodeId, PartitionKey, ReplicaMessage)>,
    leader_changes: BTreeMap<PartitionKey, LeaderChange>,
    wake: Arc<dyn Fn() + Send + Sync>,
    woken: bool,
}

impl Shared {
    pub(crate) fn new(
        config: HostConfig,
        disk: Arc<dyn Disk>,
        counters: Arc<ReplicaCounters>,
        wake: Arc<dyn Fn() + Send + Sync>,
    ) -> Shared {
        let ids = RoundIds::of_incarnation(config.incarnation);
        let mut disk_space = DiskSpaceMonitor::default();
        disk_space.check(&*disk, config.disk_reserve_bytes, 0);
        Shared {
            config,
            disk,
            counters,
            logger: crate::logging::raft_logger(),
            now_ms: 0,
            voter_status: VoterStatus::default(),
            level: Level::LATEST,
            is_suspended: false,
            disk_activity: DiskActivity::default(),
            ids,
            down: BTreeSet::new(),
            dirty: DirtyReplicas::new(),
            awake: AwakeReplicas::default(),
            ticked_ms: VecDeque::new(),
            arrivals: BTreeSet::new(),
            adding_members: NewMembers::default(),
            catch_up: CatchUp::default(),
            unsynced: BTreeSet::new(),
            snapshotting: BTreeSet::new(),
            uncompacted: BTreeSet::new(),
            closed_segments: BTreeSet::new(),
            unread_segments: BTreeSet::new(),
            damaged: Vec::new(),
            snapshots_out: TransferBudget::default(),
            snapshots_in: TransferBudget::default(),
            next_limit_notice_ms: Cell::new(0),
            disk_space,
            room: Cell::default(),
            stall_untold_until_ms: 0,
            messages: Vec::new(),
            leader_changes: BTreeMap::new(),
            wake,
            woken: false,
        }
    }

    /// Time never runs backwards here, whatever the I/O layer says.
    pub(crate) fn see_time(&mut self, now_ms: u64) {
        self.now_ms = self.now_ms.max(now_ms);
    }

    /// A tick came.
    pub(crate) fn see_tick(&mut self) {
        if self.ticked_ms.len() >= self.config.election_ticks {
            self.ticked_ms.pop_front();
        }
        self.ticked_ms.push_back(self.now_ms);
    }

    /// A replica wants no ticks any more. The last one takes the memory of them along: the next will come after a
    /// pause.
    pub(crate) fn want_no_ticks(&mut self, key: PartitionKey) {
        self.awake.remove(key);
        if self.awake.is_empty() {
            self.ticked_ms.clear();
        }
    }

    /// Silence of a member after which its leader doubts that it is there: an election timeout, as long as the ticks
    /// of an idle group take at present. On a host with more to do than a tick has time for, heartbeats come late, and
    /// nobody is to blame.
    pub(crate) fn silence_ms(&self) -> u64 {
        let promised_ms = self.config.election_timeout_ms();
        let first_ms = self.ticked_ms.front().copied().unwrap_or(self.now_ms);
        let taken_ms = self.now_ms.saturating_sub(first_ms);
        let idle_ms = taken_ms * self.awake.idle_tick_interval(&self.config) as u64;
        idle_ms.clamp(promised_ms, limits::TICKS_STRETCHED_MAX * promised_ms)
    }

    /// The replica gets a place in the next turn.
    pub(crate) fn mark_dirty(&mut self, key: PartitionKey) {
        self.dirty.insert(key);
        self.want_turn();
    }

    /// A message leaves with the next turn's output. A message above this node's level is dropped: it can only be a
    /// response to a peer that stored the new level a moment earlier, and that peer retries.
    pub(crate) fn send(&mut self, to: NodeId, key: PartitionKey, message: ReplicaMessage) {
        if message.level() > self.level {
            tracing::debug!(?key, peer = to.0, "dropping a message above this node's cluster level");
            return;
        }
        self.messages.push((to, key, message));
        self.want_turn();
    }

    /// Whether a turn has something to do.
    pub(crate) fn wants_turn(&self) -> bool {
        !self.dirty.is_empty() || !self.messages.is_empty()
    }

    /// The I/O layer calls `turn`: whose turn it is. Work that comes during it does not fire `wake`.
    pub(crate) fn begin_turn(&mut self) -> Vec<PartitionKey> {
        self.woken = true;
        self.dirty.take_turn()
    }

    /// The turn is over: takes its messages and wakes the I/O layer again if work is left.
    pub(crate) fn end_turn(&mut self) -> Vec<(NodeId, PartitionKey, ReplicaMessage)> {
        let messages = std::mem::take(&mut self.messages);
        self.woken = false;
        if !self.dirty.is_empty() {
            self.want_turn();
        }
        messages
    }

    /// Notes the newest leadership of a partition, replacing an older note. The I/O layer collects notes after a turn,
    /// so this requests one.
    pub(crate) fn note_leader(&mut self, change: LeaderChange) {
        self.mark_dirty(change.key);
        self.leader_changes.insert(change.key, change);
    }

    /// Takes the notes.
    pub(crate) fn take_leader_changes(&mut self) -> Vec<LeaderChange> {
        std::iter::from_fn(|| self.leader_changes.pop_first()).map(|(_, change)| change).collect()
    }

    /// A replica has stopped: nobody works for it any more.
    pub(crate) fn forget_work(&mut self, key: PartitionKey) {
        self.want_no_ticks(key);
        self.unsynced.remove(&key);
        self.adding_members.release(key);
        self.catch_up.forget(key);
        self.snapshotting.remove(&key);
        self.uncompacted.remove(&key);
        self.closed_segments.remove(&key);
        self.unread_segments.remove(&key);
    }

    /// A replica is gone.
    pub(crate) fn forget(&mut self, key: PartitionKey) {
        self.forget_work(key);
        self.dirty.remove(key);
        self.arrivals.remove(&key);
        self.damaged.retain(|damaged| *damaged != key);
        self.leader_changes.remove(&key);
    }

    /// Whether the disk has room for `bytes` beside a reserve kept for raft's own records.
    pub(crate) fn has_room(&self, bytes: usize, reserve_bytes: u64) -> bool {
        let wanted_bytes = reserve_bytes.saturating_add(bytes as u64);
        let known = self.room.get();
        if self.now_ms < known.until_ms && known.ample_bytes >= wanted_bytes {
            self.room.set(KnownRoom { ample_bytes: known.ample_bytes - bytes as u64, ..known });
            return true;
        }
        // A disk that cannot be asked is left to the write, which names the real error.
        let Some(free_bytes) = self.disk.available_bytes().ok().flatten() else { return true };
        let ample_bytes = free_bytes.saturating_sub(limits::DISK_ROOM_AMPLE_BYTES);
        self.room.set(KnownRoom { ample_bytes, until_ms: self.now_ms + limits::DISK_ROOM_KNOWN_MS });
        free_bytes >= wanted_bytes
    }

    /// Thousands of replicas may wait for the disk, and try again with every tick.
    pub(crate) fn is_time_to_tell_of_stall(&mut self) -> bool {
        let is_time = self.now_ms >= self.stall_untold_until_ms;
        if is_time {
            self.stall_untold_until_ms = self.now_ms + limits::STALL_NOTICE_MS;
        }
        is_time
    }

    /// Whether to log that a limit was reached. Clients and Raft retry, so the same limit is reached many times.
    pub(crate) fn should_log_limit(&self) -> bool {
        let is_due = self.now_ms >= self.next_limit_notice_ms.get();
        if is_due {
            self.next_limit_notice_ms.set(self.now_ms + limits::LIMIT_NOTICE_MS);
        }
        is_due
    }

    fn want_turn(&mut self) {
        if !self.woken {
            self.woken = true;
            (self.wake)();
        }
    }
}
