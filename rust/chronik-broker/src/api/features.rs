//! The feature levels (KIP-584) of each Kafka release. A cluster reports the levels of a new Kafka cluster of
//! the release that it emulates, and they cannot be raised or lowered. chronik's own cluster level, which
//! selects the formats that nodes may write (see `shard::cluster::levels`), is an additional feature.

use std::collections::BTreeMap;

use chronik_wire::api::ApiKey;

use crate::state::release::Release;

/// The name of the feature that shows and raises the cluster level.
pub const CLUSTER_LEVEL_FEATURE: &str = "chronik.level";

/// A feature with its finalized level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Feature {
    /// The name that Kafka uses, such as `metadata.version`.
    pub(crate) name: &'static str,
    pub(crate) level: i16,
}

/// The first release that enables the consumer group protocol (KIP-848) by default.
const CONSUMER_GROUPS_FROM: Release = Release(4, 0);
/// The first release that enables share groups (KIP-932) by default.
const SHARE_GROUPS_FROM: Release = Release(4, 2);

/// Each feature, in name order, with the releases that changed its level.
const LEVELS: [(&str, &[(Release, i16)]); 5] = [
    ("group.version", &[(CONSUMER_GROUPS_FROM, 1)]),
    // Releases before 3.3 are presented as ZooKeeper clusters, which have no metadata version.
    (
        "metadata.version",
        &[
            (Release(3, 3), 7),
            (Release(3, 4), 8),
            (Release(3, 5), 11),
            (Release(3, 6), 14),
            (Release(3, 7), 19),
            (Release(3, 8), 20),
            (Release(3, 9), 21),
            (Release(4, 0), 25),
            (Release(4, 1), 27),
            (Release(4, 2), 29),
            (Release(4, 3), 30),
            (Release(4, 4), 33),
        ],
    ),
    // Level 2 adds dead-letter queues (KIP-1191).
    ("share.version", &[(SHARE_GROUPS_FROM, 1), (Release(4, 4), 2)]),
    // The streams group protocol (KIP-1071).
    ("streams.version", &[(Release(4, 2), 1)]),
    // The end of a transaction raises the producer's epoch (KIP-890).
    ("transaction.version", &[(Release(4, 0), 2)]),
];

/// Returns the features that are enabled in a release, in name order.
pub(crate) fn enabled_features(release: Release) -> impl Iterator<Item = Feature> {
    LEVELS.into_iter().filter_map(move |(name, levels)| {
        let (_, level) = levels.iter().rfind(|(since, _)| *since <= release)?;
        Some(Feature { name, level: *level })
    })
}

/// Whether a release lists an API in ApiVersions but responds with UNSUPPORTED_VERSION, because the feature behind the
/// API was still a preview, or because the broker configuration omits its group protocol.
pub(crate) fn is_api_disabled(
    api: ApiKey,
    release: Release,
    broker_config: &BTreeMap<String, String>,
) -> bool {
    let lacks_protocol = |protocol| {
        let list = broker_config.get("group.coordinator.rebalance.protocols")?;
        Some(!list.split(',').any(|name| name.trim().eq_ignore_ascii_case(protocol)))
    };
    match api {
        ApiKey::ConsumerGroupHeartbeat | ApiKey::ConsumerGroupDescribe => {
            lacks_protocol("consumer").unwrap_or(release < CONSUMER_GROUPS_FROM)
        }
        ApiKey::StreamsGroupHeartbeat | ApiKey::StreamsGroupDescribe => {
            lacks_protocol("streams").unwrap_or(false)
        }
        ApiKey::ShareGroupHeartbeat
        | ApiKey::ShareGroupDescribe
        | ApiKey::ShareFetch
        | ApiKey::ShareAcknowledge
        | ApiKey::DescribeShareGroupOffsets
        | ApiKey::AlterShareGroupOffsets
        | ApiKey::DeleteShareGroupOffsets => release < SHARE_GROUPS_FROM,
        _ => false,
    }
}
