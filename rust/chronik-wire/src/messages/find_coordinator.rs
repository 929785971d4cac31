//! FindCoordinator (key 10) returns the coordinator of a group, transactional id or share partition.
//!
//! Version 1 adds the key type, version 4 batches several keys, version 5 adds the TRANSACTION_ABORTABLE
//! error, and version 6 adds share partitions.

use crate::error_code::ErrorCode;
use crate::error_response::ErrorResponse;

/// Key type of a consumer group.
pub const GROUP: i8 = 0;
/// Key type of a transactional id.
pub const TRANSACTION: i8 = 1;
/// Key type of a share partition.
pub const SHARE: i8 = 2;

const COORDINATOR_KEYS_FROM: i16 = 4;

message! {
    pub struct FindCoordinatorRequest [0..=6, flexible 3..] {
        /// The group id or transactional id.
        key: String [0..=3],
        /// [`GROUP`], [`TRANSACTION`] or [`SHARE`].
        key_type: i8 [1..],
        /// Replaces `key` from version 4 on.
        coordinator_keys: Vec<String> [4..],
    }

    pub struct FindCoordinatorResponse [0..=6, flexible 3..] {
        throttle_time_ms: i32 [1..],
        error_code: ErrorCode [0..=3],
        error_message: Option<String> [1..=3],
        node_id: i32 [0..=3],
        host: String [0..=3],
        port: i32 [0..=3],
        /// One result per key. Replaces the top-level fields from version 4 on.
        coordinators: Vec<Coordinator> [4..],
    }

    pub struct Coordinator {
        key: String [4..],
        /// -1 on error.
        node_id: i32 [4..],
        host: String [4..],
        /// -1 on error.
        port: i32 [4..],
        error_code: ErrorCode [4..],
        error_message: Option<String> [4..],
    }
}

impl ErrorResponse for FindCoordinatorRequest {
    fn error_response(self, version: i16, error_code: ErrorCode) -> Self::Response {
        let no_coordinator = (-1, -1);
        let coordinator = |key| Coordinator {
            key,
            node_id: no_coordinator.0,
            port: no_coordinator.1,
            error_code,
            ..Coordinator::default()
        };
        if version >= COORDINATOR_KEYS_FROM {
            let coordinators = self.coordinator_keys.into_iter().map(coordinator).collect();
            return FindCoordinatorResponse { coordinators, ..FindCoordinatorResponse::default() };
        }
        FindCoordinatorResponse {
            error_code,
            node_id: no_coordinator.0,
            port: no_coordinator.1,
            ..FindCoordinatorResponse::default()
        }
    }
}
