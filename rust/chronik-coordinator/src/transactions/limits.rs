//! The limits of the transaction coordinator.

/// The maximum number of transactional IDs on one partition of `__transaction_state`. New ones are rejected
/// until an idle one expires.
pub const TRANSACTIONAL_IDS_MAX: usize = 100_000;
/// The maximum length of a transactional ID, in bytes.
pub const TRANSACTIONAL_ID_BYTES_MAX: usize = 4 * 1_024;
/// The maximum number of partitions in one transaction.
pub const PARTITIONS_PER_TRANSACTION_MAX: usize = 10_000;
/// The maximum encoded size of a transaction's partitions, in bytes. It keeps the record below Kafka's
/// default `max.message.bytes`.
pub const PARTITIONS_BYTES_MAX: usize = 900_000;
// The tombstones of one call fit into one batch.
const _: () = assert!(crate::limits::DEADLINES_PER_CALL_MAX * TRANSACTIONAL_ID_BYTES_MAX <= 512 * 1_024);
/// The maximum size of a snapshot that can be restored, in bytes.
pub const SNAPSHOT_BYTES_MAX: usize = chronik_wire::limits::MAX_STORED_STATE_BYTES;
/// How long an EndTxn waits for its markers, in milliseconds. It is well below the clients' default request
/// timeout of 30 s.
pub const END_WAIT_MS_MAX: i64 = 10_000;
