//! Event counters of one node's replicas. Metrics export them, and tests use them to verify that a code path
//! was taken.
//!
//! The counters are shared by all shards of a node and only increase. They never influence the behaviour of a
//! replica.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

/// A monotonic counter that can be shared between threads.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    pub fn increment(&self) {
        self.add(1);
    }

    pub fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

macro_rules! counters {
    ($($(#[$meta:meta])* $name:ident),* $(,)?) => {
        /// Counts the events of one node's replicas since the process started.
        #[derive(Debug, Default)]
        pub struct ReplicaCounters {
            $($(#[$meta])* pub $name: Counter,)*
        }

        impl ReplicaCounters {
            /// Returns the value of every counter, by name.
            pub fn to_map(&self) -> BTreeMap<String, u64> {
                BTreeMap::from([$((stringify!($name).to_owned(), self.$name.get()),)*])
            }
        }
    };
}

counters! {
    /// Rounds of status requests and ReadIndex rounds that this node started for its own read gates, as leader or
    /// follower. A read that a sole voter passes immediately also counts as one.
    read_gate_rounds,
    /// Requests that the statuses could not confirm, and that fell back to a ReadIndex round.
    read_gate_fallbacks,
    /// Requests that had passed the read gate, and entered it again for the commit of a write with `acks=1`.
    read_gate_commit_waits,
    /// Requests that entered the read gate and could not pass immediately.
    read_gate_waits,
    /// Requests that passed the read gate.
    read_gate_passes,
    /// Requests that timed out at the read gate, or found it full.
    read_gate_timeouts,
    /// ReadIndex rounds that were rejected, timed out or were cancelled by a leader change. Their requests
    /// move to the next round.
    read_gate_retries,
    /// Requests that passed without a ReadIndex round because a test disabled the read gate.
    read_gate_bypasses,
    /// Status and ReadIndex responses that were ignored because their request or context is not in flight.
    barrier_answers_ignored,
    /// Status requests from other nodes to which this node responded, and ReadIndex requests to which it
    /// responded with a commit index.
    barriers_served,
    /// ReadIndex requests from other nodes that this node rejected.
    barriers_refused,
    /// ReadIndex requests that had to wait until the leader committed an entry of its own term.
    barriers_parked,
    /// Calls of Raft's `read_index`, one per read context.
    read_index_calls,
    /// Batches proposed.
    appends_proposed,
    /// Batches that were rejected or failed.
    appends_failed,
    /// Duplicate batches of idempotent producers, which get the offset of the original.
    duplicate_batches,
    /// Duplicate markers for transactions that had already ended.
    duplicate_markers,
    /// Appends that failed with an unknown outcome: they were not known to be committed by their deadline,
    /// soon after leadership was lost, or when their replica stopped or was removed.
    appends_timed_out,
    /// Appends that were committed, but not known to be on `min.insync.replicas` members in time.
    appends_short,
    /// Proposed batches that were overwritten by the entries of a new leader.
    appends_replaced,
    /// Batches that were queued or proposed when their replica lost leadership.
    appends_at_deposed_leader,
    /// Requests that were waiting at the read gate when their replica lost leadership.
    reads_at_deposed_leader,
    /// Raft entries applied.
    entries_applied,
    /// Elections won by this node.
    elections_won,
    /// Times a replica on this node lost leadership.
    leaderships_lost,
    /// Elections started by this node.
    campaigns,
    /// Ticks that a host skipped because too many of its replicas were still waiting for a turn.
    ticks_skipped,
    /// Leadership transfers started by this node.
    leader_transfers,
    /// Times the end of a log was truncated and replaced by the entries of another leader.
    log_truncations,
    /// Raft snapshots sent.
    snapshots_sent,
    /// Raft snapshots installed.
    snapshots_installed,
    /// Chunks of Raft snapshots sent.
    snapshot_chunks_sent,
    /// Times a follower requested snapshot chunks again because they did not arrive.
    snapshot_chunk_retries,
    /// Snapshots that were not stored or not sent because of their size.
    snapshots_too_large,
    /// Compactions that completed and were installed in their log.
    compactions,
    /// Passes over a log. A compaction needs several if its keys exceed the key map.
    compaction_passes,
    /// Chunks of the files that hold a log's compacted records (its compacted prefix), sent to followers that
    /// need them to install a snapshot.
    prefix_pieces_sent,
    /// Replicas opened after the recovery of their log.
    replicas_opened,
    /// Replicas stopped by a storage fault or a broken invariant.
    replicas_stopped,
    /// Writes that were rejected or postponed because the disk is full, including Raft appends that a
    /// follower dropped.
    disk_full_refusals,
    /// Times a replica could write again after its disk had been full.
    disk_full_recoveries,
    /// Leadership transfers that this node started because its disk is full.
    disk_full_transfers,
    /// Leadership transfers that this node started because its disk has stalled.
    disk_stall_transfers,
    /// Logs whose torn tail was truncated when they were opened.
    torn_tails_cut,
    /// Closed segments for which an index file was written.
    segments_indexed,
    /// Closed segments that were not scanned when their log was opened, because they have an index file.
    segments_unread,
    /// Closed segments that a background task scanned and found intact.
    segments_checked,
    /// Index files that were corrupt or did not match their segment, so that the segment was scanned when the
    /// log was opened.
    index_files_refused,
    /// Failed log opens, failed reads and stopped replicas caused by corrupt data on disk.
    damage_refusals,
    /// Syncs that failed.
    sync_failures,
    /// Replicas removed from this node.
    replicas_removed,
    /// Times a replica on this node began to hibernate.
    group_sleeps,
    /// Times a replica on this node woke from hibernation.
    group_wakes,
    /// Messages buffered for a group that did not exist on this node yet.
    early_messages_kept,
    /// Messages for unknown groups that were dropped because they expired or the buffer was full.
    early_messages_dropped,
    /// Syncs completed.
    syncs,
    /// Vote requests and `TimeoutNow` messages dropped because the replica may not vote or campaign, usually
    /// because the cluster has not admitted its disk.
    votes_refused_unknown_directory,
    /// Responses from unadmitted replicas that this node received as leader. They count toward no quorum.
    learner_answers,
    /// Times a lagging follower had to wait for a catch-up slot (see `catch_up`).
    catch_up_waits,
    /// Membership changes applied.
    member_changes,
    /// Vote requests dropped because their sender is no longer a member of the group.
    votes_refused_left,
    /// Messages dropped because they were addressed to an earlier or later member of the group on this node,
    /// that is, to another generation.
    messages_for_another_member,
    /// Times a replica applied its own removal from its group.
    members_left,
    /// Leadership transfers started because a reassignment removes the leader from its group.
    leaders_leaving,
    /// Times a leader found that a member has fewer entries than it had acknowledged.
    progress_lowered,
    /// Times a replica found that its disk lacks synced entries that it had acknowledged.
    acknowledged_entries_lost,
    /// Log checksums of a leader that this node compared with its own.
    checksums_compared,
    /// Times a replica found that its committed log differs from that of its leader or of a follower.
    log_conflicts,
    /// Groups that were rebuilt from a replica on this node after an unclean election.
    groups_rebuilt,
    /// Raft messages dropped because an unclean election has removed their sender.
    messages_fenced,
    /// Replicas stopped because their committed log differs from that of the majority.
    replicas_diverged,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn to_map_lists_the_counters_by_name() {
        let counters = ReplicaCounters::default();
        counters.read_gate_rounds.add(2);
        counters.syncs.increment();
        let map = counters.to_map();
        assert_eq!(map.get("read_gate_rounds"), Some(&2));
        assert_eq!(map.get("syncs"), Some(&1));
        assert_eq!(map.get("campaigns"), Some(&0));
    }
}
