//! AlterConfigs (key 33) replaces the entire configuration of resources.

use crate::error_code::ErrorCode;
use crate::error_response::impl_per_resource_error_response;

message! {
    pub struct AlterConfigsRequest [0..=2, flexible 2..] {
        resources: Vec<AlterConfigsResource> [0..],
        /// If true, the request is validated but not applied.
        validate_only: bool [0..],
    }

    pub struct AlterConfigsResource {
        /// 2 = topic, 4 = broker, 8 = broker logger, 16 = client metrics, 32 = group.
        resource_type: i8 [0..],
        /// For a broker resource, the empty name means the cluster-wide default.
        resource_name: String [0..],
        configs: Vec<AlterableConfig> [0..],
    }

    pub struct AlterableConfig {
        name: String [0..],
        value: Option<String> [0..],
    }

    pub struct AlterConfigsResponse [0..=2, flexible 2..] {
        throttle_time_ms: i32 [0..],
        responses: Vec<AlterConfigsResourceResponse> [0..],
    }

    pub struct AlterConfigsResourceResponse {
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
        /// 2 = topic, 4 = broker, 8 = broker logger, 16 = client metrics, 32 = group.
        resource_type: i8 [0..],
        /// For a broker resource, the empty name means the cluster-wide default.
        resource_name: String [0..],
    }
}

impl_per_resource_error_response!(AlterConfigsRequest => AlterConfigsResponse);
