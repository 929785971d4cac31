//! The configuration of a broker as it acts on it, typed.

use std::collections::BTreeMap;

use chronik_wire::types::NodeId;

use crate::image::MetaImage;
use crate::resolve::ReadConsistency;

/// Shortest pause between two looks for something to compact, each of which visits every partition.
const COMPACTION_BACKOFF_MS_MIN: u64 = 100;

/// The configuration that a broker acts on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerSettings {
    /// Whether Metadata creates unknown topics.
    pub auto_create_topics: bool,
    /// Whether DeleteTopics is allowed.
    pub delete_topics: bool,
    /// Partitions of a topic whose creator names no number.
    pub num_partitions: i32,
    /// Replicas per partition of a topic whose creator names no number; -1 for min(3, brokers).
    pub default_replication_factor: i16,
    /// Most bytes in one Fetch response.
    pub fetch_max_bytes: usize,
    /// Fetch sessions kept at a time.
    pub fetch_sessions_max: usize,
    /// Partitions in one DescribeTopicPartitions response.
    pub request_partitions_max: usize,
    /// Silence after which a member is out of sync.
    pub replica_lag_time_max_ms: u64,
    /// Pause between two looks at what can be compacted.
    pub compaction_backoff_ms: u64,
    /// The cluster's read consistency, for topics that set none.
    pub read_consistency: ReadConsistency,
    /// What a client connection may do.
    pub connections: ConnectionSettings,
}

/// What clients may do with their connections. By default nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConnectionSettings {
    /// Connections of all clients. Further ones wait.
    pub max_connections: usize,
    /// Connections from one address. Further ones are closed.
    pub max_connections_per_ip: usize,
    /// Addresses with a bound of their own.
    pub per_ip_overrides: BTreeMap<String, usize>,
    /// Silence after which a connection is closed; `None` for never.
    pub idle_max_ms: Option<u64>,
    /// Largest request, in bytes.
    pub request_bytes_max: usize,
}

impl ConnectionSettings {
    /// How many connections there may be from one address.
    pub fn max_connections_from(&self, address: std::net::IpAddr) -> usize {
        self.per_ip_overrides.get(&address.to_string()).copied().unwrap_or(self.max_connections_per_ip)
    }
}

impl BrokerSettings {
    /// What an image says of `node`, which was started with `static_config`.
    pub(crate) fn resolve(
        image: &MetaImage,
        node: NodeId,
        static_config: &BTreeMap<String, String>,
    ) -> BrokerSettings {
        let text =
            |name: &str| image.broker_config(name, node, static_config).and_then(|resolved| resolved.value);
        let number = |name: &str| text(name).and_then(|value| value.trim().parse::<i64>().ok());
        let size = |name: &str| number(name).and_then(|value| usize::try_from(value).ok()).unwrap_or(0);
        let duration = |name: &str| number(name).and_then(|value| u64::try_from(value).ok()).unwrap_or(0);
        let boolean = |name: &str| text(name).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        BrokerSettings {
            auto_create_topics: boolean("auto.create.topics.enable"),
            delete_topics: boolean("delete.topic.enable"),
            num_partitions: number("num.partitions").and_then(|value| i32::try_from(value).ok()).unwrap_or(1),
            default_replication_factor: number("default.replication.factor")
                .and_then(|value| i16::try_from(value).ok())
                .unwrap_or(-1),
            fetch_max_bytes: size("fetch.max.bytes"),
            fetch_sessions_max: size("max.incremental.fetch.session.cache.slots"),
            request_partitions_max: size("max.request.partition.size.limit"),
            replica_lag_time_max_ms: duration("replica.lag.time.max.ms"),
            compaction_backoff_ms: duration("log.cleaner.backoff.ms").max(COMPACTION_BACKOFF_MS_MIN),
            read_consistency: ReadConsistency::from_name(text("chronik.read.consistency").as_deref()),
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

/// Bounds by address, as in `127.0.0.1:20,[::1]:5`.
fn parse_per_ip_overrides(overrides: &str) -> BTreeMap<String, usize> {
    overrides.split(',').filter_map(parse_per_ip_override).collect()
}

/// An address and its bound, as in `127.0.0.1:20`.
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
