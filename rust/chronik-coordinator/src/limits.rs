//! Limits shared by all coordinators. Each coordinator has a `limits` module for its own.

use chronik_wire::limits::{MAX_STATE_BYTES, MAX_STORED_STATE_BYTES};

/// The size of one partition's state, in bytes, above which new groups, offsets, transactional ids and
/// share-partitions are rejected.
pub const STATE_BYTES_MAX: usize = MAX_STATE_BYTES;
/// Existing groups, transactions and share-partitions may grow the state to this multiple of [`STATE_BYTES_MAX`].
pub const EXISTING_STATE_FACTOR: usize = 4;
// Requests may grow the state to at most half of `MAX_STORED_STATE_BYTES`. The other half is for records that
// a coordinator writes on its own, such as assignments after a topic has grown.
const _: () = assert!(2 * EXISTING_STATE_FACTOR * STATE_BYTES_MAX <= MAX_STORED_STATE_BYTES);

/// Running applications may use this percentage of the coordinators' share of a node's memory.
pub const EXISTING_MEMORY_PERCENT: usize = 150;
/// A rebalance, transaction or acknowledgement that adds at most this many bytes is accepted at any memory use.
pub const ROUTINE_GROWTH_BYTES_MAX: usize = 64 << 10;

/// Maximum length of a client's regular expression, in bytes.
pub(crate) const PATTERN_BYTES_MAX: usize = 8 * 1_024;
/// Maximum memory of a compiled regular expression, in bytes.
pub(crate) const PATTERN_COMPILED_BYTES_MAX: usize = 2 << 20;

/// The delay before the state of a deleted topic is removed, so that one cleanup covers many deletions.
pub const DELETED_TOPICS_DELAY_MS: i64 = 1_000;
/// The number of offsets or share-partitions that one step of a cleanup deletes. All coordinators of a shard may run a step
/// in the same turn.
pub const CLEANUP_STEP_ITEMS_MAX: usize = 64;
/// How many offsets a step can check in the time of one deletion.
pub const CHECKS_PER_DELETION: usize = 32;
/// The maximum number of deadlines that one call of `on_time` handles. The rest are left for the next call.
pub const DEADLINES_PER_CALL_MAX: usize = 64;
