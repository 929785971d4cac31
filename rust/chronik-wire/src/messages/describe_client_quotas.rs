//! DescribeClientQuotas (key 48) lists the client quotas that match a filter.

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct DescribeClientQuotasRequest [0..=1, flexible 1..] {
        components: Vec<ComponentData> [0..],
        /// If true, entities that have components not listed in the filter are excluded.
        strict: bool [0..],
    }

    /// A filter on one component of a quota entity.
    pub struct ComponentData {
        /// `user`, `client-id` or `ip`.
        entity_type: String [0..],
        /// 0 = exactly `match_name`, 1 = the default entity, 2 = any name.
        match_type: i8 [0..],
        /// Null unless `match_type` is 0.
        match_name: Option<String> [0..],
    }

    pub struct DescribeClientQuotasResponse [0..=1, flexible 1..] {
        throttle_time_ms: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
        /// Null on error.
        entries: Option<Vec<EntryData>> [0..],
    }

    /// The quotas of one entity.
    pub struct EntryData {
        entity: Vec<EntityData> [0..],
        values: Vec<ValueData> [0..],
    }

    /// One component of a quota entity, such as the user of a user and client id pair.
    pub struct EntityData {
        /// `user`, `client-id` or `ip`.
        entity_type: String [0..],
        /// Null for the default entity of this type.
        entity_name: Option<String> [0..],
    }

    pub struct ValueData {
        /// The name of the quota, such as `producer_byte_rate`.
        key: String [0..],
        value: f64 [0..],
    }
}

impl_top_level_error_response!(DescribeClientQuotasRequest);
