//! The Kafka APIs and versions that this broker advertises. `dispatch` has a handler for each of them.

use chronik_wire::api::ApiKey;
use chronik_wire::messages::api_versions::ApiVersion;

use crate::state::release::Release;

/// Returns the APIs that an ApiVersions response lists for a release.
pub(crate) fn api_versions(release: Release) -> Vec<ApiVersion> {
    ApiKey::ALL.iter().filter_map(|api| api_version_range(release, *api)).collect()
}

/// Returns the APIs that accompany UNSUPPORTED_VERSION in an ApiVersions response. Since Kafka 2.4 (KIP-511)
/// they tell the client which version of ApiVersions to retry with; older releases list none.
pub(crate) fn apis_for_unsupported_version(release: Release) -> Vec<ApiVersion> {
    api_version_range(release, ApiKey::ApiVersions).filter(|_| release >= Release(2, 4)).into_iter().collect()
}

fn api_version_range(release: Release, api: ApiKey) -> Option<ApiVersion> {
    let (min_version, max_version) = release.api_versions(api)?.into_inner();
    Some(ApiVersion { api_key: api as i16, min_version, max_version })
}
