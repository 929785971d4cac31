//! Rare paths, each with the counter that shows that it was taken. A campaign that never took one of them proves
//! nothing about it, and fails.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

/// A path and the counter of it.
#[derive(Clone, Copy, Debug)]
pub struct RarePath {
    /// The counter, as nodes report it.
    pub counter: &'static str,
    /// What it shows.
    pub meaning: &'static str,
}

macro_rules! paths {
    ($($counter:ident: $meaning:literal,)*) => {
        /// Every rare path that the product has.
        pub const RARE_PATHS: &[RarePath] =
            &[$(RarePath { counter: stringify!($counter), meaning: $meaning },)*];
    };
}

paths! {
    elections_won: "election",
    leaderships_lost: "a leader is deposed",
    leader_transfers: "leadership handed over",
    barriers_parked: "wait for the leader's own term",
    read_gate_retries: "a round of the read gate is lost and asked again",
    read_gate_timeouts: "the read gate does not open in time",
    barrier_answers_ignored: "a late or repeated answer to the read gate",
    reads_at_deposed_leader: "a read waits at a leader that is deposed",
    appends_at_deposed_leader: "an append waits at a leader that is deposed",
    appends_replaced: "an append gives way to another leader's entry",
    appends_timed_out: "an append whose fate is open at its deadline",
    appends_short: "an append on too few members at its deadline",
    log_truncations: "the end of a log is replaced",
    snapshots_sent: "snapshot sent",
    snapshots_installed: "snapshot installed",
    compactions: "a log is compacted",
    prefix_pieces_sent: "a compacted log is sent to a member far behind",
    torn_tails_cut: "a torn tail is cut at the start",
    segments_indexed: "a closed segment gets its index file",
    segments_unread: "a log is opened from index files",
    segments_checked: "an old segment is checked beside its log",
    index_files_refused: "an index file does not fit its segment",
    damage_refusals: "damaged bytes are refused",
    sync_failures: "a sync fails",
    replicas_stopped: "a replica stops after a fault of its disk",
    disk_full_refusals: "a full disk refuses",
    disk_full_recoveries: "a full disk has room again",
    duplicate_batches: "a repeated batch gets its first offset",
    replicas_removed: "a replica of a deleted topic goes",
    group_sleeps: "a group goes to sleep",
    group_wakes: "a group wakes",
    early_messages_kept: "a message for a group that is not there yet",
    votes_refused_unknown_directory: "a wiped node is asked for its vote",
    learner_answers: "an answer of a wiped node counts for nothing",
    progress_lowered: "a member holds less than it acknowledged",
    epochs_fenced: "a client of an older epoch",
    epochs_unknown: "a client of a newer epoch",
    epochs_diverging: "a client whose log parted from this one",
    offsets_out_of_range: "a position outside the log",
    topics_unknown: "a topic that is not there",
    storage_refusals: "a request to a stopped replica",
    fetches_parked: "a long poll",
    cold_reads: "a read that waits for the disk",
    fetches_refused_by_gate: "a fetch refused because the gate stayed shut",
    preferred_replica_hints: "a consumer sent to another replica",
    fetch_sessions_created: "a fetch session",
    produces_forwarded: "a produce at a pinned address",
    snapshot_chunks_sent: "a snapshot is sent in chunks",
    snapshot_chunk_retries: "chunks of a snapshot are requested again",
    disk_full_transfers: "a leader with a full disk transfers its leadership",
    replicas_replaced: "a corrupt or incomplete replica is replaced",
    disk_rollbacks: "a node learns that its disk is an older copy",
    checksums_compared: "two replicas compare the checksums of their logs",
    replicas_diverged: "a replica stops because its log differs",
    member_changes: "the members of a group change",
}

macro_rules! observed_paths {
    ($($counter:ident: $meaning:literal,)*) => {
        /// Rare paths that clients notice, or the simulation itself.
        pub const OBSERVED_RARE_PATHS: &[RarePath] =
            &[$(RarePath { counter: stringify!($counter), meaning: $meaning },)*];
    };
}

observed_paths! {
    coordinators_moved: "a coordinator is elsewhere",
    rebalances_heard: "a member hears that its group begins another generation",
    commits_fenced: "a commit of a member or generation of the past",
    positions_fenced: "the same in a transaction",
    offsets_unstable: "an offset that an open transaction may replace",
    records_copied: "records are copied in one transaction with the position",
    ends_fenced: "a transaction was ended by somebody else, or took too long",
    records_deleted: "records are deleted on request",
    nodes_joined: "a node joins",
    nodes_left: "a node leaves for good",
    partitions_moved: "a partition moves",
    disks_readmitted: "a wiped disk is admitted again",
    opens_refused: "a file cannot be opened for want of a descriptor",
    shortages_outlived: "a node goes on by itself when it has descriptors again",
    silent_nodes_given_up: "a node vanishes without a word and is given up",
    messages_after_silence: "what was under way to or from a silent node comes after all",
    index_files_spoilt: "index files are lost or damaged",
    users_changed: "a password or a right changes",
    logins_refused: "a login is refused",
    writes_refused: "a write without the right to it",
    writes_of_users_read: "what users wrote is held against what was refused",
    states_put_back: "the state of the cluster is put back",
    disks_repaired: "a node recovers from deleted files or a restored disk",
    histories_split: "a disk is restored while the only other copy of some records is unreachable",
    removals_cancelled: "the removal of the wrong node is cancelled",
    operator_actions_checked: "a full disk or a wrong removal is the only fault",
    levels_raised: "the cluster level rises after a rolling upgrade",
    rollbacks_rejected: "the previous release rejects a disk of a higher level",
}

/// How often rare paths came about that no node counts, by the name of their counter. All clones count together.
#[derive(Clone, Debug, Default)]
pub(crate) struct CoverageCounters(Rc<RefCell<BTreeMap<&'static str, u64>>>);

impl CoverageCounters {
    /// One came about.
    pub(crate) fn record_path(&self, path: &'static str) {
        *self.0.borrow_mut().entry(path).or_default() += 1;
    }

    /// All of them until now.
    pub(crate) fn counts(&self) -> BTreeMap<String, u64> {
        self.0.borrow().iter().map(|(name, count)| ((*name).to_owned(), *count)).collect()
    }
}

/// The paths that were taken less than `min_count` times, with how often they were.
pub fn uncovered_paths(counters: &BTreeMap<String, u64>, min_count: u64) -> Vec<(RarePath, u64)> {
    RARE_PATHS
        .iter()
        .chain(OBSERVED_RARE_PATHS)
        .map(|path| (*path, counters.get(path.counter).copied().unwrap_or(0)))
        .filter(|(_, count)| *count < min_count)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_broker::BrokerCounters;
    use chronik_replica::ReplicaCounters;

    #[test]
    fn every_rare_path_has_a_node_counter() {
        let mut counters = ReplicaCounters::default().to_map();
        BrokerCounters::default().snapshot(&mut counters);
        for path in RARE_PATHS {
            assert!(counters.contains_key(path.counter), "{}", path.counter);
        }
        assert_eq!(uncovered_paths(&counters, 1).len(), RARE_PATHS.len() + OBSERVED_RARE_PATHS.len());
    }
}
