//! ApiVersions (key 18), versions 0-5.
//!
//! Returns the API versions and feature levels of the Kafka release that the node presents (see `release`).
//! Every advertised API has a handler in the dispatch table. Unless the node presents a release before 4.3, it
//! also lists the cluster level as the feature `chronik.level`.
//!
//! The dispatcher responds to an unknown version of this request with UNSUPPORTED_VERSION in the format of
//! version 0 (KIP-511).
//!
//! Version 3 is flexible and adds features. Version 4 allows features whose minimum version is 0. Version 5
//! names the cluster and the node that the client expects (KIP-1242).
//!
//! Tests: tests/apis.rs, tests/administration/features.rs.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::level::Level;
use chronik_wire::messages::api_versions::{
    ApiVersionsRequest, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};

use super::{Context, HandlerResult};
use crate::api::features::{CLUSTER_LEVEL_FEATURE, Feature, enabled_features};
use crate::api::versions::api_versions;
use crate::state::release::Release;

const SOFTWARE_FROM: i16 = 3;

/// The first Kafka release for which a node lists the cluster level among its features.
const CLUSTER_LEVEL_FROM: Release = Release(4, 3);

pub(crate) async fn handle(
    context: Context,
    request: ApiVersionsRequest,
) -> HandlerResult<ApiVersionsResponse> {
    if let Err(error_code) = validate(&context, &request) {
        return Ok(Some(ApiVersionsResponse { error_code, ..ApiVersionsResponse::default() }));
    }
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
        finalized_features_epoch: i64::from(level.0 - 1),
        ..ApiVersionsResponse::default()
    };
    if release >= CLUSTER_LEVEL_FROM {
        let feature = |level: Level| Feature { name: CLUSTER_LEVEL_FEATURE, level: level.0.cast_signed() };
        let max_version = node.config.max_level.0.cast_signed();
        response
            .supported_features
            .insert(0, SupportedFeatureKey { max_version, ..supported(feature(Level::OLDEST)) });
        response.finalized_features.insert(0, finalized(feature(level)));
    }
    Ok(Some(response))
}

fn validate(context: &Context, request: &ApiVersionsRequest) -> Result<(), ErrorCode> {
    let software = [&request.client_software_name, &request.client_software_version];
    if context.version >= SOFTWARE_FROM && !software.iter().all(|text| is_valid_software_text(text)) {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    let node = &context.broker.node;
    // A node that has not received the metadata yet does not know its cluster id.
    let is_other_cluster = |expected| node.image().cluster_id.as_ref().is_some_and(|own| own != expected);
    match (&request.cluster_id, request.node_id) {
        (None, -1) => Ok(()),
        (None, _) | (_, -1) => Err(ErrorCode::INVALID_REQUEST),
        (Some(cluster), id) if id != node.config.node.0 || is_other_cluster(cluster) => {
            Err(ErrorCode::REBOOTSTRAP_REQUIRED)
        }
        _ => Ok(()),
    }
}

/// Whether `text` has only letters, digits, dots and dashes, and begins and ends with a letter or digit (KIP-511).
fn is_valid_software_text(text: &str) -> bool {
    let is_alphanumeric = |character: char| character.is_ascii_alphanumeric();
    text.starts_with(is_alphanumeric)
        && text.ends_with(is_alphanumeric)
        && text.chars().all(|character| is_alphanumeric(character) || matches!(character, '.' | '-'))
}
