//! The rare code paths that a campaign must cover, each with the counter that shows that it was taken. A
//! campaign proves nothing about a path that it never took, so `run --coverage` fails in that case.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

/// A rare code path and its counter.
#[derive(Clone, Copy, Debug)]
pub struct RarePath {
    /// The name of the counter.
    pub counter: &'static str,
    /// A description of the path for the coverage report.
    pub meaning: &'static str,
}

macro_rules! paths {
    ($($counter:ident: $meaning:literal,)*) => {
        /// The rare paths that the broker and its replicas count themselves.
        pub const RARE_PATHS: &[RarePath] =
            &[$(RarePath { counter: stringify!($counter), meaning: $meaning },)*];
    };
}

paths! {
    elections_won: "election",
    leaderships_lost: "a leader is deposed",
    leader_transfers: "leadership is transferred",
    barriers_parked: "a ReadIndex request waits for the leader's first commit in its term",
    read_gate_retries: "a ReadIndex round is lost and retried",
    read_gate_commit_waits: "a read waits for the commit of a write with acks=1",
    read_gate_timeouts: "the read gate times out",
    barrier_answers_ignored: "a late or duplicate ReadIndex response",
    reads_at_deposed_leader: "a read waits at a leader that is deposed",
    appends_at_deposed_leader: "an append waits at a leader that is deposed",
    appends_replaced: "an append is overwritten by another leader's entry",
    appends_timed_out: "an append times out with an unknown outcome",
    appends_short: "an append is on too few replicas at its deadline",
    log_truncations: "the end of a log is replaced",
    snapshots_sent: "snapshot sent",
    snapshots_installed: "snapshot installed",
    compactions: "a log is compacted",
    prefix_pieces_sent: "a compacted log is sent to a lagging replica",
    torn_tails_cut: "a torn tail is truncated at startup",
    segments_indexed: "a closed segment gets its index file",
    segments_unread: "a log is opened from index files",
    segments_checked: "a closed segment is verified in the background",
    index_files_refused: "an index file does not match its segment",
    damage_refusals: "corrupt data is rejected",
    sync_failures: "a sync fails",
    replicas_stopped: "a replica stops after a disk fault",
    disk_full_refusals: "a write is rejected because the disk is full",
    disk_full_recoveries: "a full disk has free space again",
    duplicate_batches: "a duplicate batch gets its original offset",
    replicas_removed: "a replica of a deleted topic is removed",
    group_sleeps: "a group hibernates",
    group_wakes: "a group wakes",
    early_messages_kept: "a message for a group that does not exist yet",
    votes_refused_unknown_directory: "a wiped node drops a vote request",
    learner_answers: "a response of a wiped node does not count toward a quorum",
    progress_lowered: "a replica has fewer entries than it acknowledged",
    epochs_fenced: "a request with an older leader epoch",
    epochs_unknown: "a request with a newer leader epoch",
    epochs_diverging: "a fetch with a diverging epoch",
    offsets_out_of_range: "a fetch offset is out of range",
    topics_unknown: "a request for an unknown topic",
    storage_refusals: "a request to a stopped replica",
    fetches_parked: "a long poll",
    cold_reads: "a read that waits for the disk",
    fetches_refused_by_gate: "a fetch is rejected because the read gate did not open",
    preferred_replica_hints: "a consumer is given a preferred read replica",
    fetch_sessions_created: "a fetch session",
    fetches_forwarded: "a fetch at a pinned address of a partition that the node lacks",
    produces_forwarded: "a produce at a pinned address",
    snapshot_chunks_sent: "a snapshot is sent in chunks",
    snapshot_chunk_retries: "chunks of a snapshot are requested again",
    disk_full_transfers: "a leader with a full disk transfers its leadership",
    disk_stall_transfers: "a leader with a stalled disk transfers its leadership",
    replicas_replaced: "a corrupt or incomplete replica is replaced",
    disk_rollbacks: "a node learns that its disk is an older copy",
    checksums_compared: "two replicas compare the checksums of their logs",
    replicas_diverged: "a replica stops because its log differs",
    groups_rebuilt: "a partition is rebuilt after an unclean election",
    messages_fenced: "a message of a member that an unclean election removed",
    member_changes: "the members of a group change",
}

macro_rules! observed_paths {
    ($($counter:ident: $meaning:literal,)*) => {
        /// The rare paths that the simulated clients or the simulator observe from outside.
        pub const OBSERVED_RARE_PATHS: &[RarePath] =
            &[$(RarePath { counter: stringify!($counter), meaning: $meaning },)*];
    };
}

observed_paths! {
    coordinators_moved: "a member receives NOT_COORDINATOR",
    rebalances_heard: "a member receives REBALANCE_IN_PROGRESS",
    commits_fenced: "an offset commit of a stale member or generation is fenced",
    positions_fenced: "a transactional offset commit is fenced",
    offsets_unstable: "an offset that an open transaction may replace",
    records_copied: "records are copied in one transaction with the offset commit",
    ends_fenced: "EndTxn fails because the producer was fenced or timed out",
    tables_compared: "a compacted topic is read within delete.retention.ms",
    successes_inferred: "a producer infers the success of a batch from that of a later one",
    share_fetches: "a share consumer acquires records at an ordinary address",
    pinned_share_fetches: "a share consumer acquires records at a pinned address",
    share_offsets_described: "the start offset of a share group is compared with its deliveries",
    records_deleted: "records are deleted on request",
    nodes_joined: "a node joins",
    nodes_left: "a node leaves permanently",
    partitions_moved: "a partition moves",
    moves_throttled: "a partition moves under a throttle",
    repairs_overtook_moves: "a lost replica is replaced while throttled moves are pending",
    disks_readmitted: "a wiped disk is readmitted",
    opens_refused: "a file cannot be opened for lack of file descriptors",
    shortages_outlived: "a node survives a shortage of file descriptors without a restart",
    silent_nodes_given_up: "a blackholed node is considered dead",
    messages_after_silence: "a message is delivered after a blackhole ends",
    stray_messages: "a message of a selected kind is lost, repeated or late",
    peer_queues_full: "the queue of a link with limited bandwidth drops a message",
    index_files_spoilt: "index files are lost or corrupt",
    journals_replayed: "records that a crash removed from segments are restored from the journal",
    journals_failed: "a disk fault hits the journal or its checkpoint",
    users_changed: "a password or an ACL changes",
    revocations_probed: "every node is tried after a revocation",
    deletions_probed: "every node is tried after the deletion of a topic",
    logins_refused: "authentication fails",
    writes_refused: "an unauthorized write is rejected",
    writes_of_users_read: "a user's record is compared with the rejected writes",
    schemas_registered: "a schema is registered",
    schemas_conflicted: "a schema is rejected because another client changed its subject",
    schemas_deleted: "a version of a subject is deleted",
    registry_unavailable: "a node cannot confirm a read or write of the Schema Registry",
    states_put_back: "the cluster is restored from a snapshot",
    disks_repaired: "a node recovers from deleted files or a restored disk",
    volumes_returned: "a node starts on its original volume after it ran without it",
    clones_rejected: "a node rejects a second process with a peer's id",
    files_repaired: "scrubbing repairs a corrupt file",
    deletions_checked: "a node deletes a replaced or moved replica with records",
    histories_split: "a disk is restored while the only other copy of some records is unreachable",
    removals_cancelled: "the removal of the wrong node is cancelled",
    operator_actions_checked: "a full disk or a wrong removal is the only fault",
    levels_raised: "the cluster level rises after a rolling upgrade",
    rollbacks_rejected: "the previous release rejects a disk of a higher level",
    session_partitions_omitted: "an incremental response omits a partition",
    bits_flipped_in_transit: "a peer message arrives with a flipped bit",
    partitions_left_out: "a response continues a backlog, and leaves a partition out",
    session_partitions_added: "a partition is added to a fetch session",
    session_partitions_forgotten: "a partition is removed from a fetch session",
    sessionless_fetches_repeated: "a wide fetch is repeated without a session",
    wide_reader_seeks: "a wide reader seeks",
    partitions_size_limited: "other partitions use up the size limit of a fetch",
    idle_partitions_changed: "a partition changes after many unchanged results",
    hibernating_replicas_read: "a replica serves a linearizable fetch without waking",
    hibernating_leaders_hit: "a fault hits a leader that hibernates under readers",
    wide_fetches_at_latest_level: "a wide fetch at the latest cluster level",
    wide_fetches_at_previous_level: "a wide fetch at the level before the latest",
    sessions_across_level_rise: "a fetch session continues while the cluster level rises",
    distant_racks_served: "a consumer with a rack is served among distant nodes",
    stale_tail_fetches: "a tail fetch returns a stale high watermark",
    stale_local_fetches: "a local fetch returns a stale high watermark",
    local_sessions_compared: "a wide fetch of a local partition is compared with its replica",
}

/// Counts, by name, the rare paths for which nodes have no counter. All clones share the same counts.
#[derive(Clone, Debug, Default)]
pub(crate) struct CoverageCounters(Rc<RefCell<BTreeMap<&'static str, u64>>>);

impl CoverageCounters {
    /// Counts one occurrence of a rare path.
    pub(crate) fn record_rare_path(&self, path: &'static str) {
        *self.0.borrow_mut().entry(path).or_default() += 1;
    }

    /// Returns the current counts.
    pub(crate) fn counts(&self) -> BTreeMap<String, u64> {
        self.0.borrow().iter().map(|(name, count)| ((*name).to_owned(), *count)).collect()
    }
}

/// Returns the paths that were taken fewer than `min_count` times, each with its count.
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
