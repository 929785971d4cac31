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

/// Maximum length of a client's regular expression, in bytes.
pub(crate) const PATTERN_BYTES_MAX: usize = 8 * 1_024;
/// Maximum memory of a compiled regular expression, in bytes.
pub(crate) const PATTERN_COMPILED_BYTES_MAX: usize = 2 << 20;
