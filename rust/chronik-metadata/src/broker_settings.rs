//! The effective configuration of a broker, parsed into typed values.

use std::collections::BTreeMap;

use chronik_wire::types::NodeId;

use crate::image::MetaImage;
use crate::read_consistency::ReadConsistency;

/// The minimum interval between checks for partitions to compact. It exists because each check visits every
/// partition.
const COMPACTION_BACKOFF_MS_MIN: u64 = 100;
/// The maximum interval between checks of the leaders, a year, so that its timer cannot overflow.
const LEADER_CHECK_SECONDS_MAX: u64 = 365 * 24 * 3_600;

/// The effective values of the broker settings that request handlers and background tasks use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerSettings {
    /// Whether a Metadata request may create unknown topics (`auto.create.topics.enable`).
    pub auto_create_topics: bool,
    /// Whether DeleteTopics is allowed (`delete.topic.enable`).
    pub delete_topics: bool,
    /// The partition count of a topic that is created without one.
    pub num_partitions: i32,
    /// The replication factor of a topic that is created without one. -1 means 3, or the number of brokers if
    /// there are fewer.
    pub default_replication_factor: i16,
    /// Whether a new topic with replication factor 2 gets a third replica.
    pub rounds_up_replication_factor: bool,
    /// The maximum size of the records in one Fetch response, in bytes.
    pub fetch_max_bytes: usize,
    /// The maximum number of cached fetch sessions (KIP-227).
    pub fetch_sessions_max: usize,
    /// The maximum number of partitions in one DescribeTopicPartitions response.
    pub request_partitions_max: usize,
    /// How long a follower can lag behind its leader before it leaves the ISR.
    pub replica_lag_time_max_ms: u64,
    /// The interval between checks for partitions to compact and producers to expire.
    pub compaction_backoff_ms: u64,
    /// False if `log.cleaner.enable` or `log.cleaner.threads` turns compaction off.
    pub compacts: bool,
    /// How long a partition remembers an idle producer.
    pub producer_expiry_ms: u64,
    /// The maximum read rate of scrubbing; 0 disables it.
    pub scrub_bytes_per_second: u64,
    /// The minimum time between the starts of two scrubbing passes.
    pub scrub_interval_ms: u64,
    /// The read consistency of topics that do not override it.
    pub read_consistency: ReadConsistency,
    pub connections: ConnectionSettings,
    pub balancing: BalancingSettings,
}

/// The settings of automatic leader and replica balancing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BalancingSettings {
    /// How often a node takes back its preferred leaderships, or `None` if it never does.
    pub leader_check_interval_ms: Option<u64>,
    /// Whether the controller balances the replicas continuously.
    pub balances_replicas: bool,
    /// How long a node must be down before continuous balancing moves its replicas away.
    pub dead_node_timeout_ms: u64,
    /// Whether the replication throttles cover all replicas, regardless of the topics' lists.
    pub throttles_all_topics: bool,
}

/// The limits on client connections. The default value has all limits at zero and so allows no connections.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConnectionSettings {
    /// The maximum number of client connections. Further connections wait until one closes.
    pub max_connections: usize,
    /// The maximum number of connections from one IP address. Further connections are closed.
    pub max_connections_per_ip: usize,
    /// Limits that replace `max_connections_per_ip` for individual addresses.
    pub per_ip_overrides: BTreeMap<String, usize>,
    /// How long a connection may be idle before it is closed, or `None` for no limit.
    pub idle_max_ms: Option<u64>,
    /// The maximum size of a request, in bytes.
    pub request_bytes_max: usize,
}

impl ConnectionSettings {
    /// Returns the maximum number of connections allowed from `address`.
    pub fn max_connections_from(&self, address: std::net::IpAddr) -> usize {
        self.per_ip_overrides.get(&address.to_string()).copied().unwrap_or(self.max_connections_per_ip)
    }
}

impl BrokerSettings {
    /// Resolves the settings of `node` from the dynamic configuration in `image` and the node's static
    /// configuration.
    pub(crate) fn resolve(
        image: &MetaImage,
        node: NodeId,
        static_config: &BTreeMap<String, String>,
    ) -> BrokerSettings {
        let text = |name: &str| {
            image.resolve_broker_config(name, node, static_config).and_then(|resolved| resolved.value)
        };
        let number = |name: &str| text(name).and_then(|value| value.trim().parse::<i64>().ok());
        let size = |name: &str| number(name).and_then(|value| usize::try_from(value).ok()).unwrap_or(0);
        let duration = |name: &str| number(name).and_then(|value| u64::try_from(value).ok()).unwrap_or(0);
        let boolean = |name: &str| text(name).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        BrokerSettings {
            auto_create_topics: boolean("auto.create.topics.enable"),
            delete_topics: boolean("delete.topic.enable"),
            rounds_up_replication_factor: boolean("chronik.replication.factor.round.up"),
            num_partitions: number("num.partitions").and_then(|value| i32::try_from(value).ok()).unwrap_or(1),
            default_replication_factor: number("default.replication.factor")
                .and_then(|value| i16::try_from(value).ok())
                .unwrap_or(-1),
            fetch_max_bytes: size("fetch.max.bytes"),
            fetch_sessions_max: size("max.incremental.fetch.session.cache.slots"),
            request_partitions_max: size("max.request.partition.size.limit"),
            replica_lag_time_max_ms: duration("replica.lag.time.max.ms"),
            compaction_backoff_ms: duration("log.cleaner.backoff.ms")
                .min(duration("producer.id.expiration.check.interval.ms"))
                .max(COMPACTION_BACKOFF_MS_MIN),
            compacts: boolean("log.cleaner.enable") && size("log.cleaner.threads") > 0,
            producer_expiry_ms: duration("producer.id.expiration.ms"),
            scrub_bytes_per_second: size("chronik.scrub.bytes.per.second") as u64,
            scrub_interval_ms: duration("chronik.scrub.interval.ms"),
            read_consistency: ReadConsistency::from_name(text("chronik.read.consistency").as_deref()),
            balancing: BalancingSettings {
                leader_check_interval_ms: boolean("auto.leader.rebalance.enable").then(|| {
                    duration("leader.imbalance.check.interval.seconds").min(LEADER_CHECK_SECONDS_MAX) * 1_000
                }),
                balances_replicas: boolean("chronik.auto.replica.rebalance.enable"),
                dead_node_timeout_ms: duration("chronik.dead.node.timeout.ms"),
                throttles_all_topics: boolean("chronik.replication.throttled.all.topics"),
            },
            connections: ConnectionSettings {
                max_connections: size("max.connections"),
                max_connections_per_ip: size("max.connections.per.ip"),
                per_ip_overrides: parse_per_ip_overrides(
                    &text("max.connections.per.ip.overrides").unwrap_or_default(),
                ),
                idle_max_ms: number("connections.max.idle.ms").and_then(|value| u64::try_from(value).ok()),
                request_bytes_max: size("socket.request.max.bytes"),
            },
        }
    }
}

/// Parses a list of per-address connection limits, such as `127.0.0.1:20,[::1]:5`. Malformed entries are
/// skipped.
fn parse_per_ip_overrides(overrides: &str) -> BTreeMap<String, usize> {
    overrides.split(',').filter_map(parse_per_ip_override).collect()
}

/// Parses one address and its connection limit, such as `127.0.0.1:20`.
pub(crate) fn parse_per_ip_override(part: &str) -> Option<(String, usize)> {
    let (address, max_connections) = part.rsplit_once(':')?;
    let address = address.trim().trim_start_matches('[').trim_end_matches(']');
    Some((address.to_owned(), max_connections.trim().parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_settings_are_parsed_from_config_values() {
        let settings = |static_config: &[(&str, &str)]| {
            let static_config =
                static_config.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
            MetaImage::default().broker_settings(NodeId(1), &static_config)
        };
        let broker = settings(&[("auto.create.topics.enable", "FALSE")]);
        assert!(!broker.auto_create_topics && broker.delete_topics);
        assert_eq!((broker.num_partitions, broker.default_replication_factor), (1, -1));
        assert_eq!(broker.connections.idle_max_ms, Some(600_000));
        let overrides = ("max.connections.per.ip.overrides", "127.0.0.1:20, [::1]:5,nonsense");
        let connections = settings(&[overrides, ("connections.max.idle.ms", "-1")]).connections;
        assert_eq!(connections.idle_max_ms, None);
        let expected = [("127.0.0.1".to_owned(), 20), ("::1".to_owned(), 5)];
        assert_eq!(connections.per_ip_overrides, BTreeMap::from(expected));
    }
}
