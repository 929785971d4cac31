//! ListConfigResources (key 74) lists the resources that have configuration.
//!
//! Version 0 lists only client metrics resources. Version 1 adds the other resource types.

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct ListConfigResourcesRequest [0..=1, flexible 0..] {
        /// The types to list. Empty lists all supported types.
        resource_types: Vec<i8> [1..],
    }

    pub struct ListConfigResourcesResponse [0..=1, flexible 0..] {
        throttle_time_ms: i32 [0..],
        error_code: ErrorCode [0..],
        config_resources: Vec<ConfigResource> [0..],
    }

    pub struct ConfigResource {
        resource_name: String [0..],
        /// 2 = topic, 4 = broker, 8 = broker logger, 16 = client metrics, 32 = group.
        resource_type: i8 [1..] = 16,
    }
}

impl_top_level_error_response!(ListConfigResourcesRequest);
