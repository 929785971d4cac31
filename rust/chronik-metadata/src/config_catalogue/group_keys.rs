//! The table of group configuration keys, and the broker keys that provide their defaults, minimums and
//! maximums.

use chronik_wire::level::Level;

use super::allowed_values;
use super::key::{ConfigKey, boolean, int, list, long, string};

/// The group keys of Kafka 4.x, sorted by name.
pub(super) static GROUP_KEYS: &[ConfigKey] = &[
    int("consumer.assignment.interval.ms", "1000").at_least(0),
    boolean("consumer.assignor.offload.enable", "true").needs_level(Level::V7),
    int("consumer.heartbeat.interval.ms", "5000").at_least(1).implemented(),
    int("consumer.session.timeout.ms", "45000").at_least(1).implemented(),
    boolean("errors.deadletterqueue.copy.record.enable", "false")
        .needs_level(Level::V7)
        .listed(true)
        .implemented(),
    string("errors.deadletterqueue.topic.name", "").needs_level(Level::V7).listed(true).implemented(),
    int("share.assignment.interval.ms", "1000").at_least(0),
    boolean("share.assignor.offload.enable", "true").needs_level(Level::V7),
    string("share.auto.offset.reset", "latest").offset_reset().implemented(),
    int("share.delivery.count.limit", "5").at_least(2).implemented(),
    int("share.heartbeat.interval.ms", "5000").at_least(1).implemented(),
    string("share.isolation.level", "read_uncommitted").one_of(allowed_values::ISOLATION_LEVEL).implemented(),
    int("share.partition.max.record.locks", "2000").at_least(100).implemented(),
    int("share.record.lock.duration.ms", "30000").at_least(1_000).implemented(),
    boolean("share.renew.acknowledge.enable", "true").implemented(),
    int("share.session.timeout.ms", "45000").at_least(1).implemented(),
    long("streams.acceptable.recovery.lag", "10000").at_least(0).needs_level(Level::V7).implemented(),
    int("streams.assignment.interval.ms", "1000").at_least(0).implemented(),
    string("streams.assignor.name", "sticky").needs_level(Level::V7).listed(true),
    boolean("streams.assignor.offload.enable", "true").needs_level(Level::V7),
    int("streams.heartbeat.interval.ms", "5000").at_least(1).implemented(),
    int("streams.initial.rebalance.delay.ms", "3000").at_least(0).implemented(),
    int("streams.num.standby.replicas", "0").at_least(0).implemented(),
    int("streams.num.warmup.replicas", "2").at_least(0).needs_level(Level::V7),
    list("streams.rack.aware.assignment.tags", "").needs_level(Level::V7).listed(true),
    int("streams.session.timeout.ms", "45000").at_least(1).implemented(),
    int("streams.task.offset.interval.ms", "60000").at_least(1).needs_level(Level::V7).implemented(),
];

/// The names of the broker keys that provide the default and the bounds of a group key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct GroupBounds {
    /// The name of the group key.
    pub(crate) key: &'static str,
    /// The broker key that provides the default.
    pub(crate) broker: &'static str,
    /// The broker key that provides the minimum, if there is one.
    pub(crate) min: Option<&'static str>,
    /// The broker key that provides the maximum, if there is one.
    pub(crate) max: Option<&'static str>,
}

const fn with_bounds(
    key: &'static str,
    broker: &'static str,
    min: &'static str,
    max: &'static str,
) -> GroupBounds {
    GroupBounds { key, broker, min: Some(min), max: Some(max) }
}

const fn unbounded(key: &'static str, broker: &'static str) -> GroupBounds {
    GroupBounds { key, broker, min: None, max: None }
}

/// The group keys that have a corresponding broker key, sorted by name.
static BOUNDS: &[GroupBounds] = &[
    with_bounds(
        "consumer.assignment.interval.ms",
        "group.consumer.assignment.interval.ms",
        "group.consumer.min.assignment.interval.ms",
        "group.consumer.max.assignment.interval.ms",
    ),
    unbounded("consumer.assignor.offload.enable", "group.consumer.assignor.offload.enable"),
    with_bounds(
        "consumer.heartbeat.interval.ms",
        "group.consumer.heartbeat.interval.ms",
        "group.consumer.min.heartbeat.interval.ms",
        "group.consumer.max.heartbeat.interval.ms",
    ),
    with_bounds(
        "consumer.session.timeout.ms",
        "group.consumer.session.timeout.ms",
        "group.consumer.min.session.timeout.ms",
        "group.consumer.max.session.timeout.ms",
    ),
    with_bounds(
        "share.assignment.interval.ms",
        "group.share.assignment.interval.ms",
        "group.share.min.assignment.interval.ms",
        "group.share.max.assignment.interval.ms",
    ),
    unbounded("share.assignor.offload.enable", "group.share.assignor.offload.enable"),
    with_bounds(
        "share.delivery.count.limit",
        "group.share.delivery.count.limit",
        "group.share.min.delivery.count.limit",
        "group.share.max.delivery.count.limit",
    ),
    with_bounds(
        "share.heartbeat.interval.ms",
        "group.share.heartbeat.interval.ms",
        "group.share.min.heartbeat.interval.ms",
        "group.share.max.heartbeat.interval.ms",
    ),
    with_bounds(
        "share.partition.max.record.locks",
        "group.share.partition.max.record.locks",
        "group.share.min.partition.max.record.locks",
        "group.share.max.partition.max.record.locks",
    ),
    with_bounds(
        "share.record.lock.duration.ms",
        "group.share.record.lock.duration.ms",
        "group.share.min.record.lock.duration.ms",
        "group.share.max.record.lock.duration.ms",
    ),
    with_bounds(
        "share.session.timeout.ms",
        "group.share.session.timeout.ms",
        "group.share.min.session.timeout.ms",
        "group.share.max.session.timeout.ms",
    ),
    unbounded("streams.acceptable.recovery.lag", "group.streams.acceptable.recovery.lag"),
    with_bounds(
        "streams.assignment.interval.ms",
        "group.streams.assignment.interval.ms",
        "group.streams.min.assignment.interval.ms",
        "group.streams.max.assignment.interval.ms",
    ),
    unbounded("streams.assignor.name", "group.streams.assignors"),
    unbounded("streams.assignor.offload.enable", "group.streams.assignor.offload.enable"),
    with_bounds(
        "streams.heartbeat.interval.ms",
        "group.streams.heartbeat.interval.ms",
        "group.streams.min.heartbeat.interval.ms",
        "group.streams.max.heartbeat.interval.ms",
    ),
    unbounded("streams.initial.rebalance.delay.ms", "group.streams.initial.rebalance.delay.ms"),
    GroupBounds {
        key: "streams.num.standby.replicas",
        broker: "group.streams.num.standby.replicas",
        min: None,
        max: Some("group.streams.max.standby.replicas"),
    },
    GroupBounds {
        key: "streams.num.warmup.replicas",
        broker: "group.streams.num.warmup.replicas",
        min: None,
        max: Some("group.streams.max.warmup.replicas"),
    },
    unbounded("streams.rack.aware.assignment.tags", "group.streams.rack.aware.assignment.tags"),
    with_bounds(
        "streams.session.timeout.ms",
        "group.streams.session.timeout.ms",
        "group.streams.min.session.timeout.ms",
        "group.streams.max.session.timeout.ms",
    ),
    GroupBounds {
        key: "streams.task.offset.interval.ms",
        broker: "group.streams.task.offset.interval.ms",
        min: Some("group.streams.min.task.offset.interval.ms"),
        max: None,
    },
];

/// Pairs of session timeout key and heartbeat interval key. Each session timeout must be greater than its
/// heartbeat interval.
pub(crate) static SESSION_AND_HEARTBEAT_KEYS: &[(&str, &str)] = &[
    ("consumer.session.timeout.ms", "consumer.heartbeat.interval.ms"),
    ("share.session.timeout.ms", "share.heartbeat.interval.ms"),
    ("streams.session.timeout.ms", "streams.heartbeat.interval.ms"),
];

/// Returns the broker keys that provide the default and the bounds of a group key, or `None` if it has none.
pub(crate) fn bounds(group_key: &str) -> Option<&'static GroupBounds> {
    BOUNDS.get(BOUNDS.binary_search_by(|bounds| bounds.key.cmp(group_key)).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config_catalogue::{broker_key, group_key};

    #[test]
    fn every_bound_is_a_broker_key_and_the_defaults_agree() {
        assert!(BOUNDS.is_sorted_by(|a, b| a.key < b.key));
        for bounds in BOUNDS {
            let key = group_key(bounds.key).unwrap_or_else(|| panic!("{} is not a group key", bounds.key));
            for name in [Some(bounds.broker), bounds.min, bounds.max].into_iter().flatten() {
                let broker = broker_key(name).unwrap_or_else(|| panic!("{name} is not a broker key"));
                assert_eq!(key.effect, broker.effect, "{} and {name} differ in effect", key.name);
            }
            let broker = broker_key(bounds.broker).and_then(|key| key.default);
            assert_eq!(key.default, broker, "{} and {} differ in default", key.name, bounds.broker);
        }
        for (session, heartbeat) in SESSION_AND_HEARTBEAT_KEYS {
            assert!(bounds(session).is_some() && bounds(heartbeat).is_some());
        }
    }
}
