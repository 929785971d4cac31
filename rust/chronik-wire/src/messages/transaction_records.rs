//! The keys and values of the records in `__transaction_state`, in Kafka's format. Each is prefixed with a
//! 16-bit version, which is not part of these structures.
//!
//! Keys have only version 0. Value version 1 is flexible and adds the tagged fields.

use crate::codec::NEVER;

message! {
    pub struct TransactionLogKey [0..=0, flexible NEVER..] {
        transactional_id: String [0..],
    }

    /// The state of a transactional id.
    pub struct TransactionLogValue [0..=1, flexible 1..] {
        producer_id: i64 [0..],
        /// The producer id that was in use before the current one, or -1.
        previous_producer_id: i64 [1.., tag 0] = -1,
        /// The producer id to switch to when the transaction completes, or -1.
        next_producer_id: i64 [1.., tag 1] = -1,
        producer_epoch: i16 [0..],
        /// The time after its start at which an open transaction is aborted.
        transaction_timeout_ms: i32 [0..],
        /// 0 = Empty, 1 = Ongoing, 2 = PrepareCommit, 3 = PrepareAbort, 4 = CompleteCommit, 5 =
        /// CompleteAbort.
        transaction_status: i8 [0..],
        /// Null if and only if the status is Empty.
        transaction_partitions: Option<Vec<PartitionsSchema>> [0..],
        /// In milliseconds since the Unix epoch.
        transaction_last_update_timestamp_ms: i64 [0..],
        /// In milliseconds since the Unix epoch, or -1.
        transaction_start_timestamp_ms: i64 [0..],
        /// The transaction protocol version of the producer. From version 2 on, every commit or abort bumps
        /// the epoch (KIP-890).
        client_transaction_version: i16 [1.., tag 2],
        /// The producer epoch before the last bump, or -1. This is a chronik extension, which Kafka's tools
        /// skip. Kafka does not persist the value, so after a coordinator change it rejects the retry of an
        /// InitProducerId whose response was lost.
        last_producer_epoch: i16 [1.., tag 1000] = -1,
    }

    pub struct PartitionsSchema {
        topic: String [0..],
        partition_ids: Vec<i32> [0..],
    }
}
