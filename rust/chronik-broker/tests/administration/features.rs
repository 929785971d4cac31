//! Tests of the features in ApiVersions and UpdateFeatures, and of DescribeUserScramCredentials in a cluster
//! without credentials.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_user_scram_credentials::UserName;
use chronik_wire::messages::update_features::FeatureUpdateKey;
use chronik_wire::messages::{
    ApiVersionsRequest, DescribeUserScramCredentialsRequest, UpdateFeaturesRequest,
};
use chronik_wire::types::NodeId;

use crate::harness::{Options, TestCluster};

const NODE: NodeId = NodeId(2);

fn update_request(feature: &str, level: i16) -> UpdateFeaturesRequest {
    let update =
        FeatureUpdateKey { feature: feature.to_owned(), max_version_level: level, ..Default::default() };
    UpdateFeaturesRequest { feature_updates: vec![update], ..UpdateFeaturesRequest::default() }
}

#[test]
fn finalized_features_match_the_advertised_apis_and_cannot_be_changed() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let versions = cluster.call(NODE, 4, &ApiVersionsRequest::from_software("test"));
    let is_advertised = |key: i16| versions.api_keys.iter().any(|api| api.api_key == key);
    let finalized: Vec<_> = versions
        .finalized_features
        .iter()
        .map(|feature| (feature.name.as_str(), feature.max_version_level))
        .collect();
    let expected = [
        ("chronik.level", 9, true),
        ("group.version", 1, is_advertised(68)),
        ("metadata.version", 33, true),
        ("share.version", 2, is_advertised(76)),
        ("streams.version", 1, is_advertised(88)),
        ("transaction.version", 2, is_advertised(26)),
    ];
    let expected: Vec<_> = expected
        .into_iter()
        .filter(|(_, _, is_supported)| *is_supported)
        .map(|(name, level, _)| (name, level))
        .collect();
    assert_eq!(finalized, expected);
    assert_eq!(versions.supported_features.len(), expected.len());
    assert!(versions.finalized_features_epoch >= 0, "clients ignore features with a negative epoch");

    let invalid = ErrorCode::INVALID_UPDATE_VERSION;
    for (feature, level, code) in [
        ("metadata.version", 33, ErrorCode::NONE),
        ("metadata.version", 29, invalid),
        ("no.such", 1, invalid),
    ] {
        for version in 0..=2 {
            let response = cluster.call(NODE, version, &update_request(feature, level));
            let results = usize::from(code == ErrorCode::NONE && version < 2);
            assert_eq!((response.error_code, response.results.len()), (code, results), "version {version}");
        }
    }
}

#[test]
fn cluster_level_feature_can_be_raised_but_not_downgraded() {
    let mut cluster = TestCluster::start_at_previous_level(3, &Options::default());
    let described = |cluster: &mut TestCluster| {
        let versions = cluster.call(NodeId(3), 4, &ApiVersionsRequest::from_software("test"));
        let (supported, finalized) = (&versions.supported_features[0], &versions.finalized_features[0]);
        assert_eq!((&*supported.name, supported.min_version, supported.max_version), ("chronik.level", 8, 9));
        (finalized.max_version_level, versions.finalized_features_epoch)
    };
    let rejection = |cluster: &mut TestCluster, request: &UpdateFeaturesRequest| {
        let response = cluster.call(NODE, 2, request);
        assert_eq!(response.error_code, ErrorCode::INVALID_UPDATE_VERSION);
        response.error_message.unwrap_or_default()
    };
    let raise = update_request("chronik.level", 9);
    let validate = UpdateFeaturesRequest { validate_only: true, ..raise.clone() };
    assert_eq!(cluster.call(NODE, 2, &validate).error_code, ErrorCode::NONE);
    assert!(rejection(&mut cluster, &update_request("chronik.level", 10)).contains("supports levels 8 to 9"));
    let mut with_another = raise.clone();
    with_another.feature_updates.extend(update_request("no.such", 1).feature_updates);
    assert!(rejection(&mut cluster, &with_another).contains("no.such"));
    assert_eq!(described(&mut cluster), (8, 7));

    assert_eq!(cluster.call(NODE, 0, &raise).error_code, ErrorCode::NONE);
    assert_eq!(described(&mut cluster), (9, 8));
    for level in [8, 1, 0, -1] {
        assert!(
            rejection(&mut cluster, &update_request("chronik.level", level)).contains("cannot be downgraded")
        );
    }
}

#[test]
fn describe_scram_credentials_reports_unknown_and_duplicate_users() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let mut describe = |users: Option<&[&str]>| {
        let user = |name: &&str| UserName { name: (*name).to_owned() };
        let users = users.map(|users| users.iter().map(user).collect());
        let response = cluster.call(NODE, 0, &DescribeUserScramCredentialsRequest { users });
        assert_eq!(response.error_code, ErrorCode::NONE);
        response.results.into_iter().map(|result| (result.user, result.error_code)).collect::<Vec<_>>()
    };
    assert_eq!(describe(None), []);
    let (absent, twice) = (ErrorCode::RESOURCE_NOT_FOUND, ErrorCode::DUPLICATE_RESOURCE);
    assert_eq!(describe(Some(&["b", "a", "b"])), [("a".to_owned(), absent), ("b".to_owned(), twice)]);
}
