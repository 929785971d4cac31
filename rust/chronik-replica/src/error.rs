//! The errors of this crate, with one enum each for replica management, appends and reads. The broker maps
//! them to Kafka error codes in one place.

use chronik_wire::codec::DecodeError;
use chronik_wire::types::{NodeId, Offset, PartitionKey};

use crate::ids::leader_name;

/// An error from creating, inspecting or managing a replica.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaError {
    /// The host has no replica of this partition.
    #[error("partition {0:?} is not hosted here; refresh the metadata")]
    NotHosted(PartitionKey),
    /// The host already has a replica of this partition.
    #[error("partition {0:?} is already hosted here; remove it first")]
    AlreadyHosted(PartitionKey),
    /// The [`ReplicaSpec`](crate::ReplicaSpec) is invalid.
    #[error("partition {key:?} cannot be created: {reason}")]
    InvalidSpec { key: PartitionKey, reason: String },
    /// The replica stopped after a storage fault or a broken invariant.
    #[error("partition {key:?} stopped on this node: {reason}; restart the node after checking its disk")]
    Stopped { key: PartitionKey, reason: String },
    /// The operation requires the leader.
    #[error("this node is not the leader of partition {key:?}; the leader is {}", leader_name(.leader))]
    NotLeader { key: PartitionKey, leader: Option<NodeId> },
    /// The target of a leadership transfer is not a voter, or its disk has not been admitted.
    #[error("node {node} is not a voter of partition {key:?}; choose one of its replicas")]
    NotVoter { key: PartitionKey, node: NodeId },
    /// The target of a leadership transfer has a full disk, and the leader has more space.
    #[error("node {node} cannot lead partition {key:?} because its disk is full; free space on that node")]
    DiskFull { key: PartitionKey, node: NodeId },
    /// The target of a leadership transfer has a stalled disk, and the leader's is much faster.
    #[error(
        "node {node} cannot lead partition {key:?} because its disk has stalled; retry when it has recovered"
    )]
    DiskStalled { key: PartitionKey, node: NodeId },
    /// The target of a leadership transfer is not in sync or does not respond, or the leader cannot start one now.
    #[error(
        "node {node} cannot lead partition {key:?} now: it is not in sync, it does not respond, or another transfer \
         was just attempted; retry later"
    )]
    TransferUnavailable { key: PartitionKey, node: NodeId },
    /// The requested log start offset is above the high watermark.
    #[error(
        "cannot move the log start offset of partition {key:?} to {to}; the high watermark is \
         {high_watermark}"
    )]
    LogStartAboveEnd { key: PartitionKey, to: Offset, high_watermark: Offset },
    /// An operation on the log failed.
    #[error("log of partition {key:?} failed: {source}")]
    Log {
        key: PartitionKey,
        #[source]
        source: chronik_log::LogError,
    },
    /// The identity record of the node's disk cannot be used.
    #[error(
        "cannot use the identity of this node's disk: {source}; give the node its own disk, or an empty \
         one to start as a non-voting follower"
    )]
    Identity {
        #[source]
        source: chronik_log::LogError,
    },
    /// The state machine could not restore its snapshot.
    #[error("partition {key:?}: {source}")]
    StateMachine {
        key: PartitionKey,
        #[source]
        source: crate::StateMachineError,
    },
    /// A stored snapshot cannot be decoded.
    #[error("cannot decode the snapshot of partition {key:?}: {source}")]
    Snapshot {
        key: PartitionKey,
        #[source]
        source: DecodeError,
    },
}

impl ReplicaError {
    /// Whether opening the replica again may succeed without a repair, because the process ran out of file
    /// descriptors or the disk out of space. A retry is safe: the replica has not voted or acknowledged
    /// anything meanwhile, and no sync has failed.
    pub fn is_transient(&self) -> bool {
        matches!(self, ReplicaError::Log { source, .. } if source.is_transient())
    }

    /// Whether the replica's stored data is corrupt. Such a replica can never be opened again and must be
    /// rebuilt from its peers.
    pub fn is_corruption(&self) -> bool {
        match self {
            ReplicaError::Log { source, .. } => source.corrupt_file().is_some(),
            ReplicaError::Snapshot { .. } => true,
            _ => false,
        }
    }
}

/// Why an append failed. Each variant documents whether the batch can still be in the log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// The batch is definitely not committed: this replica does not lead or is transferring its leadership,
    /// the batch was still queued at its deadline, or a new leader has overwritten its entry.
    #[error("not the leader; the leader is {}", leader_name(.hint))]
    NotLeader {
        /// The leader, if one is known.
        hint: Option<NodeId>,
    },
    /// The ISR is smaller than `min.insync.replicas`; nothing was appended.
    #[error(
        "not enough in-sync replicas: {in_sync} in sync, {required} required; wait for replicas to catch up"
    )]
    NotEnoughReplicas {
        /// The size of the ISR.
        in_sync: usize,
        /// `min.insync.replicas`.
        required: usize,
    },
    /// The batch is committed and visible, but was not known to be on `min.insync.replicas` members by its
    /// deadline or when leadership ended.
    #[error("committed on fewer replicas than min.insync.replicas; wait for replicas to catch up")]
    NotEnoughReplicasAfterAppend,
    /// The batch was appended, but was not known to be committed by its deadline, soon after leadership was
    /// lost, or when the replica stopped or was removed. It may still be committed.
    #[error("appended but not known to be committed; retry with an idempotent producer")]
    TimedOut,
    /// The disk is full, Raft is paused because an earlier write did not succeed, or the replica has stopped
    /// or could not be opened; nothing was appended.
    #[error("storage of this replica failed or is full; nothing was appended")]
    Storage,
    /// The batch's first sequence number does not follow the producer's last one.
    #[error("out-of-order sequence number {first} from producer {producer}; the last one was {last}")]
    OutOfOrderSequence {
        producer: i64,
        /// The batch's first sequence number.
        first: i32,
        /// The last sequence number accepted, or -1 if there is none.
        last: i32,
    },
    /// The producer has been fenced by a newer epoch of the same producer id.
    #[error("epoch {epoch} of producer {producer} is fenced by epoch {current}")]
    InvalidProducerEpoch {
        producer: i64,
        /// The batch's epoch.
        epoch: i16,
        /// The newest epoch known.
        current: i16,
    },
    /// The marker comes from a transaction coordinator that a newer one has replaced.
    #[error("coordinator epoch {epoch} of producer {producer} is fenced by epoch {current}")]
    CoordinatorFenced {
        producer: i64,
        /// The marker's coordinator epoch.
        epoch: i32,
        /// The newest coordinator epoch known.
        current: i32,
    },
    /// The batch is not transactional, but its producer has an open transaction.
    #[error(
        "producer {producer} has an open transaction; commit or abort it before sending non-transactional \
         records"
    )]
    InvalidTransactionState { producer: i64 },
    /// The batch would open a transaction, but the partition is not verified to be part of it (KIP-890), or a
    /// marker has invalidated the verification, or the transaction of an older epoch is still open here.
    /// Nothing was appended.
    #[error("partition is not known to be in the transaction of producer {producer}; retry to verify it")]
    Unverified { producer: i64 },
    /// The previous batch of the client has failed, and must be retried first. Nothing was appended.
    #[error("an earlier batch for this partition has failed; retry that batch first")]
    EarlierBatchFailed,
    /// The partition is at its limit of open or aborted transactions; nothing was appended.
    #[error("too many transactions are pending in partition {0:?}; slow down and retry")]
    Overloaded(PartitionKey),
    /// The partition admits no new producer until others have expired. Nothing was appended.
    #[error(
        "partition {0:?} has {1} recent producer ids and no capacity for another; reuse producers, lower \
         producer.id.expiration.ms, or raise --memory-limit"
    )]
    TooManyProducers(PartitionKey, usize),
    /// The bytes are not a record batch with magic 2. The caller should have validated them.
    #[error("not a record batch with magic 2")]
    InvalidBatch,
    /// The host has no replica of this partition; nothing was appended.
    #[error("partition {0:?} is not hosted here; refresh the metadata")]
    NotHosted(PartitionKey),
}

/// An error from reading a replica's log or producer state.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The host has no replica of this partition.
    #[error("partition {0:?} is not hosted here; refresh the metadata")]
    NotHosted(PartitionKey),
    /// The replica has stopped or could not be opened.
    #[error("partition {0:?} stopped on this node; read from another replica")]
    Stopped(PartitionKey),
    /// The requested offset is below the log start offset or above the high watermark.
    #[error("offset {offset} is outside [{log_start}, {high_watermark}]; reset the position")]
    OutOfRange { offset: Offset, log_start: Offset, high_watermark: Offset },
    /// The other replicas have compacted the requested records, and this one has not yet.
    #[error("partition {0:?} is not compacted yet on this node; retry, or read from another replica")]
    NotCompacted(PartitionKey),
    /// The disk read failed, or the data is corrupt.
    #[error("log read failed: {0}")]
    Storage(#[source] chronik_log::LogError),
}
