//! UpdateFeatures (key 57) raises or lowers the finalized levels of features.
//!
//! Version 1 adds the upgrade type and `validate_only`. Version 2 removes the per-feature results.

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct UpdateFeaturesRequest [0..=2, flexible 0..] {
        timeout_ms: i32 [0..] = 60_000,
        feature_updates: Vec<FeatureUpdateKey> [0..],
        /// If true, the request is validated but not applied.
        validate_only: bool [1..],
    }

    pub struct FeatureUpdateKey {
        feature: String [0..],
        /// The new finalized level. A value below 1 removes the feature.
        max_version_level: i16 [0..],
        /// Replaced by `upgrade_type` in version 1.
        allow_downgrade: bool [0..=0],
        /// 1 = upgrade only, 2 = allow a safe downgrade, 3 = allow an unsafe downgrade.
        upgrade_type: i8 [1..] = 1,
    }

    pub struct UpdateFeaturesResponse [0..=2, flexible 0..] {
        throttle_time_ms: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
        results: Vec<UpdatableFeatureResult> [0..=1],
    }

    pub struct UpdatableFeatureResult {
        feature: String [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
    }
}

impl_top_level_error_response!(UpdateFeaturesRequest);
