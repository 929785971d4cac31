//! The table of group configuration keys, and the broker keys that provide their defaults, minimums and
//! maximums.

use chronik_wire::level::Level;

use super::allowed_values;
use super::key::{ConfigKey, boolean, int, list, long, string};

/// The group keys of Kafka 4.x, sorted by name.
pub(super) static GROUP_KEYS: &[ConfigKey] = &[
    int("consumer.assignment.interval.ms", "1000").at_least(0),
    boolean("consumer.assignor.offload.enable", "true").needs_level(Level::V7),
    int("consumer.heartbeat.interval.ms", "5000")
        .at_least(1)
        .described("How often the members of a consumer group (KIP-848) are told to send heartbeats."),
    int("consumer.session.timeout.ms", "45000").at_least(1).described(
        "How long a member of a consumer group (KIP-848) may go without a heartbeat before it is \
         removed.",
    ),
    boolean("errors.deadletterqueue.copy.record.enable", "false")
        .needs_level(Level::V7)
        .listed(true)
        .described(
            "Whether a dead-letter record has the key and value of the original record. Otherwise it has \
             only headers that identify the original.",
        ),
    string("errors.deadletterqueue.topic.name", "").needs_level(Level::V7).listed(true).described(
        "The topic to which a share group writes the records that are rejected or reach the delivery \
         limit (KIP-1191). If it is empty, the group has no dead-letter queue.",
    ),
    int("share.assignment.interval.ms", "1000").at_least(0),
    boolean("share.assignor.offload.enable", "true").needs_level(Level::V7),
    string("share.auto.offset.reset", "latest").offset_reset().described(
        "Where a share group starts in a partition that it has not read before: at the first record, at \
         the end, or at the first record that is no older than an ISO 8601 duration.",
    ),
    int("share.delivery.count.limit", "5")
        .at_least(2)
        .described("How many times a share group delivers a record before it gives up on it."),
    int("share.heartbeat.interval.ms", "5000")
        .at_least(1)
        .described("How often the members of a share group are told to send heartbeats."),
    string("share.isolation.level", "read_uncommitted")
        .one_of(allowed_values::ISOLATION_LEVEL)
        .described("Whether a share group delivers only committed transactional records, or all records."),
    int("share.partition.max.record.locks", "2000")
        .at_least(100)
        .described("How many records of one partition a share group can have in flight."),
    int("share.record.lock.duration.ms", "30000").at_least(1_000).described(
        "How long a member of a share group can hold a record without acknowledging it. After that, the \
         record is delivered again.",
    ),
    boolean("share.renew.acknowledge.enable", "true").described(
        "Whether the members of a share group may extend a record's lock with a renew acknowledgement.",
    ),
    int("share.session.timeout.ms", "45000")
        .at_least(1)
        .described("How long a member of a share group may go without a heartbeat before it is removed."),
    long("streams.acceptable.recovery.lag", "10000").at_least(0).needs_level(Level::V7).described(
        "The changelog lag, in offsets, up to which the members of a streams group are told to treat a \
         task as caught up.",
    ),
    int("streams.assignment.interval.ms", "1000")
        .at_least(0)
        .described("The minimum time between two task assignments of a streams group (KIP-1071)."),
    string("streams.assignor.name", "sticky").needs_level(Level::V7).listed(true),
    boolean("streams.assignor.offload.enable", "true").needs_level(Level::V7),
    int("streams.heartbeat.interval.ms", "5000")
        .at_least(1)
        .described("How often the members of a streams group are told to send heartbeats."),
    int("streams.initial.rebalance.delay.ms", "3000")
        .at_least(0)
        .described("How long an empty streams group waits for more members before its first assignment."),
    int("streams.num.standby.replicas", "0")
        .at_least(0)
        .described("The number of standby replicas of each stateful task of a streams group."),
    int("streams.num.warmup.replicas", "2").at_least(0).needs_level(Level::V7),
    list("streams.rack.aware.assignment.tags", "").needs_level(Level::V7).listed(true),
    int("streams.session.timeout.ms", "45000")
        .at_least(1)
        .described("How long a member of a streams group may go without a heartbeat before it is removed."),
    int("streams.task.offset.interval.ms", "60000").at_least(1).needs_level(Level::V7).described(
        "How often the members of a streams group are told to report the changelog offsets of their \
         tasks.",
    ),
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
