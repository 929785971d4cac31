//! The Apache Kafka release that a node presents to its clients (`chronik.kafka.version`).
//!
//! A release limits the API versions that clients may use and selects the feature levels that they see. Requests from
//! other nodes and from the process that runs the node always have the latest release, so replication and
//! administration work the same on every cluster.

mod table;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;

use chronik_wire::api::ApiKey;

/// A release of Apache Kafka, as its major and minor version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Release(pub(crate) u8, pub(crate) u8);

impl Release {
    /// The release whose API versions chronik implements.
    pub(crate) const LATEST: Release = Release(4, 4);

    /// Returns the release that a broker's configuration selects. The catalogue has validated the value.
    pub(crate) fn from_config(config: &BTreeMap<String, String>) -> Release {
        config.get("chronik.kafka.version").and_then(|text| Release::parse(text)).unwrap_or(Release::LATEST)
    }

    fn parse(text: &str) -> Option<Release> {
        let (major, minor) = text.trim().split_once('.')?;
        Some(Release(major.parse().ok()?, minor.parse().ok()?))
    }

    /// Returns the versions of an API that both this release and chronik support, or `None` if there are
    /// none.
    pub(crate) fn api_versions(self, api: ApiKey) -> Option<RangeInclusive<i16>> {
        let changes = table::CHANGES.get(api as usize)?;
        let (.., highest) = changes.iter().rfind(|(major, minor, _)| Release(*major, *minor) <= self)?;
        // No release has a higher minimum than chronik, so only the maximum is recorded.
        let versions = *api.versions().start()..=(*highest).min(*api.versions().end());
        (!versions.is_empty()).then_some(versions)
    }

    /// Whether a client of this release may send this version of a request.
    pub(crate) fn supports_api_version(self, api: ApiKey, version: i16) -> bool {
        self.api_versions(api).is_some_and(|versions| versions.contains(&version))
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.0, self.1)
    }
}

#[cfg(test)]
mod tests {
    use chronik_metadata::config_catalogue::{ValueRule, broker_key};

    use super::*;

    #[test]
    fn the_latest_release_offers_every_implemented_version() {
        for api in ApiKey::ALL {
            assert_eq!(Release::LATEST.api_versions(*api), Some(api.versions()), "{api}");
        }
    }

    #[test]
    fn the_catalogue_accepts_every_release_of_the_table() {
        let key = broker_key("chronik.kafka.version").expect("the key exists");
        let ValueRule::OneOf(names) = key.rule else { panic!("the key lists its values") };
        assert_eq!(key.default.and_then(Release::parse), Some(Release::LATEST));
        for (major, minor, _) in table::CHANGES.iter().copied().flatten() {
            assert!(names.contains(&Release(*major, *minor).to_string().as_str()), "{major}.{minor}");
        }
        assert!(names.iter().all(|name| Release::parse(name).is_some()));
    }
}
