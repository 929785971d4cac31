//! ApiVersions (key 18), versions 0-4.
//!
//! Returns the API versions and feature levels of the Kafka release that the node presents (see `release`).
//! Every advertised API has a handler in the dispatch table. Unless the node presents an older release, it
//! also lists the cluster level as the feature `chronik.level`.
//!
//! The dispatcher responds to an unknown version of this request with UNSUPPORTED_VERSION in the format of
//! version 0 (KIP-511).
//!
//! Version 3 is flexible and adds features. Version 4 allows features whose minimum version is 0.
//!
//! Tests: tests/apis.rs, tests/administration/features.rs.

use chronik_wire::level::Level;
use chronik_wire::messages::api_versions::{
    ApiVersionsRequest, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};

use super::{Context, HandlerResult};
use crate::api::features::{CLUSTER_LEVEL_FEATURE, Feature, enabled_features};
use crate::api::versions::api_versions;
use crate::state::release::Release;

pub(crate) async fn handle(
    context: Context,
    _request: ApiVersionsRequest,
) -> HandlerResult<ApiVersionsResponse> {
    let release = context.kafka_release();
    let supported = |Feature { name, level }| SupportedFeatureKey {
        name: name.to_owned(),
        min_version: level,
        max_version: level,
    };
    let finalized = |Feature { name, level }| FinalizedFeatureKey {
        name: name.to_owned(),
        min_version_level: level,
        max_version_level: level,
    };
    let node = &context.broker.node;
    let level = node.membership.active_level();
    let mut response = ApiVersionsResponse {
        api_keys: api_versions(release),
        supported_features: enabled_features(release).map(supported).collect(),
        finalized_features: enabled_features(release).map(finalized).collect(),
        // Derive the epoch from the cluster level, which is the only feature that changes, and only rises.
        finalized_features_epoch: i64::from(level.0 - Level::V1.0),
        ..ApiVersionsResponse::default()
    };
    if release == Release::LATEST {
        let feature = |level: Level| Feature { name: CLUSTER_LEVEL_FEATURE, level: level.0.cast_signed() };
        let max_version = node.config.max_level.0.cast_signed();
        response
            .supported_features
            .insert(0, SupportedFeatureKey { max_version, ..supported(feature(Level::V1)) });
        response.finalized_features.insert(0, finalized(feature(level)));
    }
    Ok(Some(response))
}
