//! UpdateFeatures (key 57), versions 0-2.
//!
//! Every Kafka feature has one fixed level (see `features`). Requesting that level succeeds and changes
//! nothing. Any other level, or an unknown feature, gets INVALID_UPDATE_VERSION, and the whole request then
//! has no effect. The feature `chronik.level` raises the cluster level (see `shard::cluster::levels`), which can
//! never be lowered.
//!
//! Version 1 adds upgrade types and `validate_only`. Version 2 removes the per-feature results.
//!
//! Tests: tests/administration/features.rs.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::level::Level;
use chronik_wire::messages::update_features::{
    FeatureUpdateKey, UpdatableFeatureResult, UpdateFeaturesRequest, UpdateFeaturesResponse,
};

use super::{Context, HandlerResult};
use crate::api::features::{CLUSTER_LEVEL_FEATURE, enabled_features};
use crate::shard::cluster::levels::RaiseError;
use crate::state::release::Release;

/// The first version with an upgrade type.
const UPGRADE_TYPE_FROM: i16 = 1;
/// The last version with a result per feature.
const RESULTS_UNTIL: i16 = 1;
/// The upgrade type that only allows raising a level.
const UPGRADE: i8 = 1;

pub(crate) async fn handle(
    context: Context,
    request: UpdateFeaturesRequest,
) -> HandlerResult<UpdateFeaturesResponse> {
    let valid_types = if context.version >= UPGRADE_TYPE_FROM { 1..=3 } else { i8::MIN..=i8::MAX };
    let rejection = |update: &FeatureUpdateKey| {
        kafka_feature_error(update, context.kafka_release()).or_else(|| {
            let upgrade_type = update.upgrade_type;
            (!valid_types.contains(&upgrade_type)).then(|| {
                format!(
                    "The controller does not support the given upgrade type. Expected 1, 2 or 3, not {upgrade_type}."
                )
            })
        })
    };
    if let Some(rejection) = request.feature_updates.iter().find_map(rejection) {
        return Ok(Some(error_response(ErrorCode::INVALID_UPDATE_VERSION, &rejection)));
    }
    if let Err((code, reason)) = update_cluster_level(&context, &request).await {
        return Ok(Some(error_response(code, &reason)));
    }
    let updated = request.feature_updates.into_iter().filter(|_| context.version <= RESULTS_UNTIL);
    let updated =
        updated.map(|update| UpdatableFeatureResult { feature: update.feature, ..Default::default() });
    Ok(Some(UpdateFeaturesResponse { results: updated.collect(), ..UpdateFeaturesResponse::default() }))
}

fn error_response(error_code: ErrorCode, reason: &str) -> UpdateFeaturesResponse {
    let message =
        format!("The update failed for all features since the following feature had an error: {reason}");
    UpdateFeaturesResponse { error_code, error_message: Some(message), ..UpdateFeaturesResponse::default() }
}

/// Applies the request's update of the cluster level, if it has one.
async fn update_cluster_level(
    context: &Context,
    request: &UpdateFeaturesRequest,
) -> Result<(), (ErrorCode, String)> {
    let mut updates = request.feature_updates.iter().filter(|update| update.feature == CLUSTER_LEVEL_FEATURE);
    let Some(update) = updates.next() else { return Ok(()) };
    if updates.next().is_some() {
        let reason = format!("Feature {CLUSTER_LEVEL_FEATURE} is listed more than once.");
        return Err((ErrorCode::INVALID_REQUEST, reason));
    }
    let requested_level = update.max_version_level;
    let invalid = |reason: &dyn std::fmt::Display| {
        let reason =
            format!("Invalid update version {requested_level} for feature {CLUSTER_LEVEL_FEATURE}. {reason}");
        (ErrorCode::INVALID_UPDATE_VERSION, reason)
    };
    let level = Level(u16::try_from(requested_level).unwrap_or(0));
    if update.upgrade_type != UPGRADE && level > context.broker.node.membership.active_level() {
        return Err(invalid(&"Can't downgrade to a newer version."));
    }
    let deadline_ms = context.deadline_ms(request.timeout_ms);
    let raised = context.broker.cluster.raise_level(level, request.validate_only, deadline_ms).await;
    raised.map_err(|error| match error {
        RaiseError::Downgrade { .. } | RaiseError::Unsupported { .. } => invalid(&error),
        RaiseError::NotReady(_) | RaiseError::TimedOut(_) => {
            (ErrorCode::REQUEST_TIMED_OUT, error.to_string())
        }
        RaiseError::Storage(_) => (ErrorCode::KAFKA_STORAGE_ERROR, error.to_string()),
    })
}

/// Returns the error message if an update of one of Kafka's features must be rejected.
fn kafka_feature_error(update: &FeatureUpdateKey, release: Release) -> Option<String> {
    if update.feature == CLUSTER_LEVEL_FEATURE {
        return None;
    }
    let name: String = update.feature.chars().take(100).collect();
    let level = update.max_version_level;
    let reason = match enabled_features(release).find(|feature| feature.name == update.feature) {
        None => "The cluster does not support this feature.".to_owned(),
        Some(feature) if feature.level != level => {
            format!("The cluster only supports version {}.", feature.level)
        }
        Some(_) => return None,
    };
    Some(format!("Invalid update version {level} for feature {name}. {reason}"))
}
