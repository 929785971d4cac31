//! Fetch (key 1) reads record batches from partitions.
//!
//! | version | change |
//! |---|---|
//! | 5 | log start offset |
//! | 7 | fetch sessions (KIP-227) |
//! | 9 | current leader epoch |
//! | 11 | rack id, for fetching from followers (KIP-392) |
//! | 12 | diverging epoch and current leader |
//! | 13 | topic ids replace topic names |
//! | 15 | `replica_state` replaces `replica_id` |
//! | 16 | node endpoints |
//! | 17 | the replica's directory id |
//! | 18 | the replica's high watermark |

use super::common::{LeaderIdAndEpoch, NodeEndpoint};
use crate::codec::Records;
use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;
use crate::types::TopicId;

message! {
    pub struct FetchRequest [4..=18, flexible 12..] {
        /// The cluster id that the sender expects, or null.
        cluster_id: Option<String> [12.., tag 0],
        /// The node id of a follower, or -1 for a consumer.
        replica_id: i32 [4..=14] = -1,
        /// Replaces `replica_id` from version 15 on.
        replica_state: ReplicaState [15.., tag 1],
        /// The maximum time to wait for `min_bytes` to become available.
        max_wait_ms: i32 [4..],
        min_bytes: i32 [4..],
        /// The size limit across all partitions. The first batch is returned even if it exceeds the limit.
        max_bytes: i32 [4..] = i32::MAX,
        /// 0 = READ_UNCOMMITTED, 1 = READ_COMMITTED.
        isolation_level: i8 [4..],
        /// 0 if the request is not part of a fetch session.
        session_id: i32 [7..],
        /// The sequence number within the session, or 0 to create a session and -1 to fetch without one.
        session_epoch: i32 [7..] = -1,
        /// In an incremental fetch, only the partitions that were added or changed.
        topics: Vec<FetchTopic> [4..],
        /// The partitions to remove from the fetch session.
        forgotten_topics_data: Vec<ForgottenTopic> [7..],
        /// The consumer's `client.rack`, or empty.
        rack_id: String [11..],
    }

    /// Identifies the sender of the request.
    pub struct ReplicaState {
        /// The node id of a follower, or -1 for a consumer.
        replica_id: i32 [15..] = -1,
        /// The broker epoch of the follower, or -1.
        replica_epoch: i64 [15..] = -1,
    }

    pub struct FetchTopic {
        topic: String [4..=12],
        topic_id: TopicId [13..],
        partitions: Vec<FetchPartition> [4..],
    }

    pub struct FetchPartition {
        partition: i32 [4..],
        /// The leader epoch that the client knows, used for fencing (KIP-320). -1 skips the check.
        current_leader_epoch: i32 [9..] = -1,
        fetch_offset: i64 [4..],
        /// The leader epoch of the last fetched record, or -1 if unknown.
        last_fetched_epoch: i32 [12..] = -1,
        /// The follower's log start offset, or -1 for a consumer.
        log_start_offset: i64 [5..] = -1,
        partition_max_bytes: i32 [4..],
        /// The id of the follower's log directory, or zero.
        replica_directory_id: TopicId [17.., tag 0],
        /// The high watermark that the follower knows, or `i64::MAX` if the sender does not report one.
        high_watermark: i64 [18.., tag 1] = i64::MAX,
    }

    pub struct ForgottenTopic {
        topic: String [7..=12],
        topic_id: TopicId [13..],
        partitions: Vec<i32> [7..],
    }

    pub struct FetchResponse [4..=18, flexible 12..] {
        throttle_time_ms: i32 [4..],
        /// A top-level error, such as FETCH_SESSION_ID_NOT_FOUND or INVALID_FETCH_SESSION_EPOCH.
        error_code: ErrorCode [7..],
        /// 0 if the response is not part of a fetch session.
        session_id: i32 [7..],
        responses: Vec<FetchableTopicResponse> [4..],
        /// The endpoints of the leaders that the `current_leader` fields refer to.
        node_endpoints: Vec<NodeEndpoint> [16.., tag 0],
    }

    pub struct FetchableTopicResponse {
        topic: String [4..=12],
        topic_id: TopicId [13..],
        partitions: Vec<PartitionData> [4..],
    }

    pub struct PartitionData {
        partition_index: i32 [4..],
        error_code: ErrorCode [4..],
        /// -1 on error.
        high_watermark: i64 [4..] = -1,
        /// The offset below which all transactions are committed or aborted, or -1 on error.
        last_stable_offset: i64 [4..] = -1,
        /// -1 on error.
        log_start_offset: i64 [5..] = -1,
        /// Set if the client's log has diverged from this one, to indicate where.
        diverging_epoch: EpochEndOffset [12.., tag 0],
        /// The current leader, so that the client can retry there after a leadership error.
        current_leader: LeaderIdAndEpoch [12.., tag 1],
        /// The snapshot that a KRaft follower must fetch instead of records.
        snapshot_id: SnapshotId [12.., tag 2],
        /// The aborted transactions that overlap the returned records. Null for READ_UNCOMMITTED.
        aborted_transactions: Option<Vec<AbortedTransaction>> [4..] = Some(Vec::new()),
        /// The node that the consumer should fetch from instead (KIP-392), or -1.
        preferred_read_replica: i32 [11..] = -1,
        /// Empty rather than null if there are no records.
        records: Records [4..],
    }

    /// The point at which two logs diverge.
    pub struct EpochEndOffset {
        /// The largest leader epoch that both logs contain, or -1.
        epoch: i32 [12..] = -1,
        /// The end offset of `epoch`, or -1.
        end_offset: i64 [12..] = -1,
    }

    pub struct SnapshotId {
        /// The offset after the last record in the snapshot, or -1.
        end_offset: i64 [12..] = -1,
        /// The leader epoch of the last record in the snapshot, or -1.
        epoch: i32 [12..] = -1,
    }

    pub struct AbortedTransaction {
        producer_id: i64 [4..],
        first_offset: i64 [4..],
    }
}

impl_top_level_error_response!(FetchRequest);
