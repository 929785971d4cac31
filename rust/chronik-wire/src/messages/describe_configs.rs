//! DescribeConfigs (key 32) returns the configuration of resources.
//!
//! Version 3 adds the type and documentation of each entry.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};

message! {
    pub struct DescribeConfigsRequest [1..=4, flexible 4..] {
        resources: Vec<DescribeConfigsResource> [1..],
        include_synonyms: bool [1..],
        include_documentation: bool [3..],
    }

    pub struct DescribeConfigsResource {
        /// 2 = topic, 4 = broker, 8 = broker logger, 16 = client metrics, 32 = group.
        resource_type: i8 [1..],
        /// For example a topic name, or a broker id as text.
        resource_name: String [1..],
        /// Null requests all keys.
        configuration_keys: Option<Vec<String>> [1..],
    }

    pub struct DescribeConfigsResponse [1..=4, flexible 4..] {
        throttle_time_ms: i32 [1..],
        results: Vec<DescribeConfigsResult> [1..],
    }

    pub struct DescribeConfigsResult {
        error_code: ErrorCode [1..],
        error_message: Option<String> [1..],
        /// 2 = topic, 4 = broker, 8 = broker logger, 16 = client metrics, 32 = group.
        resource_type: i8 [1..],
        /// For example a topic name, or a broker id as text.
        resource_name: String [1..],
        configs: Vec<DescribeConfigsResourceResult> [1..],
    }

    pub struct DescribeConfigsResourceResult {
        name: String [1..],
        /// Null if the value is sensitive.
        value: Option<String> [1..],
        read_only: bool [1..],
        /// 1 = topic override, 2 = broker override, 3 = cluster-wide override, 4 = static broker
        /// configuration, 5 = default.
        config_source: i8 [1..] = -1,
        is_sensitive: bool [1..],
        /// The entries that the value can come from, in order of precedence.
        synonyms: Vec<DescribeConfigsSynonym> [1..],
        /// 1 = boolean, 2 = string, 3 = int, 4 = short, 5 = long, 6 = double, 7 = list, 8 = class, 9 =
        /// password.
        config_type: i8 [3..],
        documentation: Option<String> [3..],
    }

    /// An entry that can supply a configuration value, such as the broker default behind a topic setting.
    pub struct DescribeConfigsSynonym {
        name: String [1..],
        value: Option<String> [1..],
        /// Uses the same codes as `config_source`.
        source: i8 [1..],
    }
}

impl ErrorResponse for DescribeConfigsRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::from_config_resources(
            self.resources.iter().map(|resource| (resource.resource_type, &resource.resource_name)),
        )
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let resource = |requested: DescribeConfigsResource| DescribeConfigsResult {
            resource_type: requested.resource_type,
            resource_name: requested.resource_name,
            error_code,
            ..DescribeConfigsResult::default()
        };
        DescribeConfigsResponse {
            results: self.resources.into_iter().map(resource).collect(),
            ..DescribeConfigsResponse::default()
        }
    }
}
