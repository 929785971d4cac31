//! AlterClientQuotas (key 49) sets and removes client quotas.

use crate::error_code::ErrorCode;
use crate::error_response::ErrorResponse;

message! {
    pub struct AlterClientQuotasRequest [0..=1, flexible 1..] {
        entries: Vec<EntryData> [0..],
        /// If true, the request is validated but not applied.
        validate_only: bool [0..],
    }

    /// The quota changes for one entity.
    pub struct EntryData {
        entity: Vec<EntityData> [0..],
        ops: Vec<OpData> [0..],
    }

    /// One component of a quota entity, such as the user of a user and client id pair.
    pub struct EntityData {
        /// `user`, `client-id` or `ip`.
        entity_type: String [0..],
        /// Null for the default entity of this type.
        entity_name: Option<String> [0..],
    }

    /// A change to one quota.
    pub struct OpData {
        /// The name of the quota, such as `producer_byte_rate`.
        key: String [0..],
        /// The new limit. Ignored if `remove` is set.
        value: f64 [0..],
        remove: bool [0..],
    }

    pub struct AlterClientQuotasResponse [0..=1, flexible 1..] {
        throttle_time_ms: i32 [0..],
        entries: Vec<EntryResult> [0..],
    }

    pub struct EntryResult {
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
        entity: Vec<EntityData> [0..],
    }
}

impl ErrorResponse for AlterClientQuotasRequest {
    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let result =
            |requested: EntryData| EntryResult { error_code, error_message: None, entity: requested.entity };
        AlterClientQuotasResponse {
            entries: self.entries.into_iter().map(result).collect(),
            ..AlterClientQuotasResponse::default()
        }
    }
}
