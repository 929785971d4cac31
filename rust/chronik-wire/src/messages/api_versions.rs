//! ApiVersions (key 18) lists the APIs, versions and features that the broker supports.
//!
//! The response always uses header version 0. A request of an unknown version gets a version 0 response with
//! the error UNSUPPORTED_VERSION.

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct ApiVersionsRequest [0..=5, flexible 3..] {
        client_software_name: String [3..],
        client_software_version: String [3..],
        /// The cluster that the client expects to reach, or null (KIP-1242).
        cluster_id: Option<String> [5..],
        /// The node that the client expects to reach, or -1.
        node_id: i32 [5..] = -1,
    }

    pub struct ApiVersionsResponse [0..=5, flexible 3..] {
        error_code: ErrorCode [0..],
        api_keys: Vec<ApiVersion> [0..],
        throttle_time_ms: i32 [1..],
        supported_features: Vec<SupportedFeatureKey> [3.., tag 0],
        /// -1 if unknown.
        finalized_features_epoch: i64 [3.., tag 1] = -1,
        /// The cluster-wide feature levels. Valid only if `finalized_features_epoch` is not -1.
        finalized_features: Vec<FinalizedFeatureKey> [3.., tag 2],
        /// Always false, because chronik has no ZooKeeper migration.
        zk_migration_ready: bool [3.., tag 3],
    }

    /// The inclusive range of versions that the broker supports for one API.
    pub struct ApiVersion {
        api_key: i16 [0..],
        min_version: i16 [0..],
        max_version: i16 [0..],
    }

    /// The inclusive range of levels that the broker supports for one feature.
    pub struct SupportedFeatureKey {
        name: String [3..],
        min_version: i16 [3..],
        max_version: i16 [3..],
    }

    /// The levels that the cluster has finalized for one feature.
    pub struct FinalizedFeatureKey {
        name: String [3..],
        max_version_level: i16 [3..],
        min_version_level: i16 [3..],
    }
}

impl ApiVersionsRequest {
    /// Creates a request that identifies the client as `name`, with the version of this release.
    pub fn from_software(name: &str) -> ApiVersionsRequest {
        ApiVersionsRequest {
            client_software_name: name.to_owned(),
            client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
            ..ApiVersionsRequest::default()
        }
    }
}

impl_top_level_error_response!(ApiVersionsRequest);
