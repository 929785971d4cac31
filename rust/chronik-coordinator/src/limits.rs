//! Bounds shared by all coordinators. Each coordinator has its own `limits` module for the rest.

use chronik_wire::limits::{MAX_STATE_BYTES, MAX_STORED_STATE_BYTES};

/// Size of the state on one partition above which nothing new is accepted, in bytes.
pub const STATE_BYTES_MAX: usize = MAX_STATE_BYTES;
/// Existing groups, transactions and share-partitions may grow the state to this multiple of [`STATE_BYTES_MAX`].
pub const EXISTING_STATE_FACTOR: usize = 4;
// The other half is for what a coordinator writes on its own, such as assignments after a topic has grown.
const _: () = assert!(2 * EXISTING_STATE_FACTOR * STATE_BYTES_MAX <= MAX_STORED_STATE_BYTES);

/// Length of a client's regular expression, in bytes.
pub(crate) const PATTERN_BYTES_MAX: usize = 8 * 1_024;
/// Memory of a compiled regular expression, in bytes.
pub(crate) const PATTERN_COMPILED_BYTES_MAX: usize = 2 << 20;
