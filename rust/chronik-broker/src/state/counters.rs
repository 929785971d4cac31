//! The broker's counters. Tests use them, rather than log lines, to prove which path a request took.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use chronik_wire::error_code::ErrorCode;

use crate::state::timings::{Histogram, RegistryTimings, RequestTimings};

macro_rules! counters {
    ($($(#[$meta:meta])* $name:ident,)*) => {
        /// The counters of one node. Any thread may read them.
        #[derive(Debug, Default)]
        pub struct BrokerCounters {
            $($(#[$meta])* pub $name: AtomicU64,)*
            /// The latencies and error counts of client requests.
            pub request_timings: RequestTimings,
            /// The latencies and error counts of requests to the Schema Registry.
            pub registry_timings: RegistryTimings,
            /// The time that fetches wait at the read gate.
            pub gate_timings: Histogram,
        }

        impl BrokerCounters {
            /// Inserts the current value of every counter into `into`, by name.
            pub fn snapshot(&self, into: &mut BTreeMap<String, u64>) {
                $(into.insert(stringify!($name).to_owned(), self.$name.load(Ordering::Relaxed));)*
            }
        }
    };
}

counters! {
    /// Partitions in Fetch responses that this node served without an error as the leader, excluding
    /// redirects to a preferred read replica.
    fetches_served_as_leader,
    /// Partitions in Fetch responses that this node served without an error as a follower.
    fetches_served_as_follower,
    /// Partitions in Fetch responses on the pinned address that another node served without an error, because this
    /// node has no replica of them or no link to their leader. Neither node counts them as served.
    fetches_forwarded,
    /// Partitions in Fetch responses that only named a preferred read replica.
    preferred_replica_hints,
    /// Partitions in Fetch responses that were not served because the read gate failed.
    fetches_refused_by_gate,
    /// Partitions that fetches had to look up and read, because they were new to their session or had changed.
    fetch_partitions_visited,
    /// Fetches that were parked as long polls.
    fetches_parked,
    /// Attempts to read a log that had to load data from the disk first. One read may need several.
    cold_reads,
    /// Fetch sessions created.
    fetch_sessions_created,
    /// Fetch sessions evicted from a full session cache.
    fetch_sessions_evicted,
    /// Batches appended by Produce requests at this node.
    batches_appended,
    /// Records in the batches appended by Produce requests.
    records_appended,
    /// Bytes in the batches appended by Produce requests.
    bytes_appended,
    /// Bytes of record batches returned to clients' fetches.
    bytes_fetched,
    /// Duplicate batches of idempotent producers that were acknowledged with their original offset.
    batches_deduplicated,
    /// Produce requests whose transaction was sent to the transaction coordinator for verification, whatever
    /// the result.
    transactions_verified,
    /// Transactional offset commits that were dropped because the transaction ended between its verification
    /// and the append.
    verifications_lapsed,
    /// Times that corrupt replicas of this node were replaced by new ones.
    replicas_replaced,
    /// Times this node found that its disk was restored from an older copy or cloned.
    disk_rollbacks,
    /// Transaction markers committed, including duplicates.
    transaction_markers_written,
    /// Produced batches that were rejected, or whose append failed or timed out.
    batches_refused,
    /// Request frames received, including malformed ones.
    requests,
    /// Requests that could not be decoded.
    requests_malformed,
    /// Commands submitted to the controller.
    controller_calls,
    /// Partitions served in ListOffsets responses.
    offset_lists_served,
    /// Partitions rejected because the client's leader epoch is stale (FENCED_LEADER_EPOCH).
    epochs_fenced,
    /// Partitions rejected because the client's leader epoch is newer than this replica's
    /// (UNKNOWN_LEADER_EPOCH).
    epochs_unknown,
    /// Partitions in Fetch responses that reported a diverging epoch to the client.
    epochs_diverging,
    /// Partitions rejected because the offset is out of range (OFFSET_OUT_OF_RANGE).
    offsets_out_of_range,
    /// Partitions rejected because they do not exist, as confirmed at the metadata read gate
    /// (UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_ID).
    topics_unknown,
    /// Partitions rejected because the local replica's storage has failed or is full (KAFKA_STORAGE_ERROR).
    storage_refusals,
    /// Produced batches that were forwarded to the leader, because they arrived on the pinned address, where
    /// this node presents itself as the only broker.
    produces_forwarded,
    /// Times that a group, transaction or share coordinator became active at this node.
    coordinators_opened,
    /// Batches that coordinators at this node appended to their logs.
    coordinator_batches,
    /// Requests rejected because the state of a coordinator, or the metadata, would have exceeded its size limit.
    state_limit_rejections,
    /// Times that the markers of a transaction could not be written to all partitions and were retried.
    marker_retries,
    /// Coordinator requests rejected because this node is not the coordinator, or the coordinator is still
    /// loading.
    coordinator_refusals,
    /// Coordinator requests received on the pinned address that were forwarded to the coordinator's node and
    /// got a response.
    coordinator_forwards,
    /// Share sessions opened.
    share_sessions_opened,
    /// Times that this node loaded a share-partition's state from the share coordinator in order to lead it.
    share_partitions_loaded,
    /// ShareFetch requests that waited for records.
    share_fetches_parked,
    /// Share acknowledgements that succeeded, counted once per partition and request.
    share_acknowledgements,
    /// Share acknowledgements that were rejected or could not be persisted, counted once per partition and
    /// request.
    share_acknowledgements_refused,
    /// Times that records were released because their acquisition locks expired.
    share_locks_expired,
    /// Times that a member renewed acquisition locks.
    share_locks_renewed,
    /// Writes of share-partition state sent to the share coordinator.
    share_state_writes,
}

impl BrokerCounters {
    /// Counts the error code of one partition in a response, if there is a counter for that code.
    pub(crate) fn count_partition_error(&self, code: ErrorCode) {
        let counter = match code {
            ErrorCode::FENCED_LEADER_EPOCH => &self.epochs_fenced,
            ErrorCode::UNKNOWN_LEADER_EPOCH => &self.epochs_unknown,
            ErrorCode::OFFSET_OUT_OF_RANGE => &self.offsets_out_of_range,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::UNKNOWN_TOPIC_ID => &self.topics_unknown,
            ErrorCode::KAFKA_STORAGE_ERROR => &self.storage_refusals,
            _ => return,
        };
        increment(counter);
    }
}

/// Increments a counter by one.
pub(crate) fn increment(counter: &AtomicU64) {
    add(counter, 1);
}

pub(crate) fn add(counter: &AtomicU64, amount: usize) {
    counter.fetch_add(amount as u64, Ordering::Relaxed);
}
