//! The table of topic configuration keys, and the broker keys (synonyms) that provide their defaults.

use chronik_wire::level::Level;

use super::allowed_values;
use super::key::{ConfigKey, ConfigKind, boolean, double, int, list, long, string, without_default};

/// The topic keys of Kafka 4.x, Confluent's keys for schema validation, and chronik's own, sorted by name. The
/// three `message.` keys of level 6 were removed in Kafka 4.0. MirrorMaker copies them from earlier releases, and a
/// topic that it fails to create is then auto-created without any of its settings.
pub(super) static TOPIC_KEYS: &[ConfigKey] = &[
    string("chronik.read.consistency", "linearizable").one_of(allowed_values::READ_CONSISTENCY).described(
        "Whether a read confirms the end of the log with the leader: always (`linearizable`), only when \
         it reaches the replica's own end (`tail`), or never (`local`). The \
         [guarantees](../concepts/guarantees.md) require `linearizable`.",
    ),
    boolean("chronik.schema.validation.content", "false").needs_level(Level::V3).described(
        "Whether [schema validation](../operating/schema-registry.md#schema-validation) also decodes \
         each key or value that it checks, and rejects data that does not match its schema.",
    ),
    list("cleanup.policy", "delete").list_of(allowed_values::CLEANUP_POLICY).described(
        "`delete` removes old segments according to the retention settings, and `compact` keeps the \
         latest record of each key. The two can be combined.",
    ),
    int("compression.gzip.level", "-1").minus_one_or_at_least(1),
    int("compression.lz4.level", "9").between(1, 17),
    string("compression.type", "producer").one_of(allowed_values::COMPRESSION).described(
        "The codec of stored batches. `producer` stores each batch as it was sent; any other value \
         recompresses batches that use a different codec.",
    ),
    int("compression.zstd.level", "3").between(-131_072, 22),
    boolean("confluent.key.schema.validation", "false").needs_level(Level::V3).described(
        "Whether the broker rejects a record whose key does not name a schema that is registered under \
         its subject. See [schema validation](../operating/schema-registry.md#schema-validation).",
    ),
    string("confluent.key.subject.name.strategy", "io.confluent.kafka.serializers.subject.TopicNameStrategy")
        .one_of(allowed_values::SUBJECT_NAME_STRATEGY)
        .needs_level(Level::V3)
        .described(
            "How [schema validation](../operating/schema-registry.md#schema-validation) derives the subject \
             of a key.",
        ),
    boolean("confluent.value.schema.validation", "false").needs_level(Level::V3).described(
        "Whether the broker rejects a record whose value does not name a schema that is registered \
         under its subject. See [schema validation](../operating/schema-registry.md#schema-validation).",
    ),
    string(
        "confluent.value.subject.name.strategy",
        "io.confluent.kafka.serializers.subject.TopicNameStrategy",
    )
    .one_of(allowed_values::SUBJECT_NAME_STRATEGY)
    .needs_level(Level::V3)
    .described(
        "How [schema validation](../operating/schema-registry.md#schema-validation) derives the subject \
         of a value.",
    ),
    long("delete.retention.ms", "86400000")
        .at_least(0)
        .described("How long a compacted topic keeps tombstones, so that consumers can see the deletion."),
    boolean("errors.deadletterqueue.group.enable", "false")
        .described("Whether share groups may use this topic as their dead-letter queue (KIP-1191)."),
    long("file.delete.delay.ms", "60000").at_least(0),
    long("flush.messages", "9223372036854775807").at_least(1),
    long("flush.ms", "9223372036854775807").at_least(0),
    list("follower.replication.throttled.replicas", "").described(
        "The replicas that `follower.replication.throttled.rate` applies to: `*`, or a list of \
         `PARTITION:NODE`.",
    ),
    int("index.interval.bytes", "4096").at_least(0).described(
        "The number of bytes of log between two entries of a segment's index. A smaller value makes \
         lookups faster and the index larger.",
    ),
    without_default("internal.segment.bytes", ConfigKind::Int).at_least(64).implemented(),
    list("leader.replication.throttled.replicas", "").described(
        "The replicas that `leader.replication.throttled.rate` applies to: `*`, or a list of \
         `PARTITION:NODE`.",
    ),
    long("local.retention.bytes", "-2").at_least(-2),
    long("local.retention.ms", "-2").at_least(-2),
    long("max.compaction.lag.ms", "9223372036854775807").at_least(1).described(
        "The age at which a record becomes due for compaction regardless of \
         `min.cleanable.dirty.ratio`. Segments of a compacted topic are rolled at least this often.",
    ),
    int("max.decompressed.message.bytes", "2147483639")
        .between(1, 2_147_483_639)
        .needs_level(Level::V7)
        .described("The size of the largest record in a compressed batch, after decompression."),
    int("max.message.bytes", "1048588")
        .at_least(0)
        .described("The size of the largest record batch that the topic accepts, after compression."),
    boolean("message.downconversion.enable", "true").needs_level(Level::V6),
    string("message.format.version", "3.0-IV1").needs_level(Level::V6),
    long("message.timestamp.after.max.ms", "3600000").at_least(0).described(
        "How far a record's timestamp may be ahead of the broker's clock. It applies only with \
         `CreateTime`.",
    ),
    long("message.timestamp.before.max.ms", "9223372036854775807").at_least(0).described(
        "How far a record's timestamp may be behind the broker's clock. It applies only with \
         `CreateTime`.",
    ),
    long("message.timestamp.difference.max.ms", "9223372036854775807").at_least(0).needs_level(Level::V6),
    string("message.timestamp.type", "CreateTime").one_of(allowed_values::TIMESTAMP_TYPE).described(
        "Whether records keep the producer's timestamp (`CreateTime`) or get the time of the append \
         (`LogAppendTime`).",
    ),
    double("min.cleanable.dirty.ratio", "0.5")
        .fraction()
        .described("The fraction of a log that must be uncompacted before compaction runs."),
    long("min.compaction.lag.ms", "0")
        .at_least(0)
        .described("The minimum age of a record before compaction may remove it."),
    int("min.insync.replicas", "1").at_least(1).described(
        "The number of in-sync replicas that a write with `acks=all` requires. A majority of the \
         replicas is always required, even if this value is lower. It is capped at the replication \
         factor.",
    ),
    boolean("preallocate", "false"),
    long("remote.copy.lag.bytes", "-1").at_least(-1),
    long("remote.copy.lag.ms", "0").at_least(-1),
    boolean("remote.log.copy.disable", "false"),
    boolean("remote.log.delete.on.disable", "false"),
    boolean("remote.storage.enable", "false").only_false(allowed_values::NO_TIERED_STORAGE),
    long("retention.bytes", "-1")
        .at_least(-1)
        .described("The size of a partition above which its oldest segments are deleted. -1 means no limit."),
    long("retention.ms", "604800000")
        .at_least(-1)
        .described("The age at which records may be deleted. -1 keeps them permanently."),
    int("segment.bytes", "1073741824")
        .at_least(1_048_576)
        .described("The size at which the active segment is closed and a new one begins."),
    int("segment.index.bytes", "10485760").at_least(4),
    long("segment.jitter.ms", "0").at_least(0),
    long("segment.ms", "604800000").at_least(1).described(
        "The age at which the active segment is closed even if it is not full. Only closed segments are \
         compacted.",
    ),
    boolean("unclean.leader.election.enable", "false").only_false(allowed_values::NO_UNCLEAN_ELECTIONS),
];

/// How the value of a broker key is converted to the unit of its topic key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UnitConversion {
    /// No conversion.
    Same,
    /// Minutes to milliseconds. A negative value means unlimited in both units.
    Minutes,
    /// Hours to milliseconds.
    Hours,
}

impl UnitConversion {
    pub(crate) fn apply(self, value: &str) -> String {
        let unit_ms = match self {
            UnitConversion::Same => return value.to_owned(),
            UnitConversion::Minutes => 60_000,
            UnitConversion::Hours => 3_600_000,
        };
        match value.trim().parse::<i64>() {
            Ok(count) if count < 0 => "-1".to_owned(),
            Ok(count) => count.saturating_mul(unit_ms).to_string(),
            Err(_) => value.to_owned(),
        }
    }
}

/// A broker key that provides the default of a topic key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Synonym {
    pub(crate) name: &'static str,
    pub(crate) conversion: UnitConversion,
}

const fn same_unit(name: &'static str) -> Synonym {
    Synonym { name, conversion: UnitConversion::Same }
}

const fn minutes(name: &'static str) -> Synonym {
    Synonym { name, conversion: UnitConversion::Minutes }
}

const fn hours(name: &'static str) -> Synonym {
    Synonym { name, conversion: UnitConversion::Hours }
}

/// The broker synonyms of each topic key, in order of precedence. The table is sorted by topic key.
static SYNONYMS: &[(&str, &[Synonym])] = &[
    ("chronik.read.consistency", &[same_unit("chronik.read.consistency")]),
    ("cleanup.policy", &[same_unit("log.cleanup.policy")]),
    ("compression.gzip.level", &[same_unit("compression.gzip.level")]),
    ("compression.lz4.level", &[same_unit("compression.lz4.level")]),
    ("compression.type", &[same_unit("compression.type")]),
    ("compression.zstd.level", &[same_unit("compression.zstd.level")]),
    ("delete.retention.ms", &[same_unit("log.cleaner.delete.retention.ms")]),
    ("file.delete.delay.ms", &[same_unit("log.segment.delete.delay.ms")]),
    ("flush.messages", &[same_unit("log.flush.interval.messages")]),
    ("flush.ms", &[same_unit("log.flush.interval.ms"), same_unit("log.flush.scheduler.interval.ms")]),
    ("index.interval.bytes", &[same_unit("log.index.interval.bytes")]),
    ("local.retention.bytes", &[same_unit("log.local.retention.bytes")]),
    ("local.retention.ms", &[same_unit("log.local.retention.ms")]),
    ("max.compaction.lag.ms", &[same_unit("log.cleaner.max.compaction.lag.ms")]),
    ("max.decompressed.message.bytes", &[same_unit("max.decompressed.message.bytes")]),
    ("max.message.bytes", &[same_unit("message.max.bytes")]),
    ("message.timestamp.after.max.ms", &[same_unit("log.message.timestamp.after.max.ms")]),
    ("message.timestamp.before.max.ms", &[same_unit("log.message.timestamp.before.max.ms")]),
    ("message.timestamp.type", &[same_unit("log.message.timestamp.type")]),
    ("min.cleanable.dirty.ratio", &[same_unit("log.cleaner.min.cleanable.ratio")]),
    ("min.compaction.lag.ms", &[same_unit("log.cleaner.min.compaction.lag.ms")]),
    ("min.insync.replicas", &[same_unit("min.insync.replicas")]),
    ("preallocate", &[same_unit("log.preallocate")]),
    ("remote.copy.lag.bytes", &[same_unit("log.remote.copy.lag.bytes")]),
    ("remote.copy.lag.ms", &[same_unit("log.remote.copy.lag.ms")]),
    ("retention.bytes", &[same_unit("log.retention.bytes")]),
    (
        "retention.ms",
        &[same_unit("log.retention.ms"), minutes("log.retention.minutes"), hours("log.retention.hours")],
    ),
    ("segment.bytes", &[same_unit("log.segment.bytes")]),
    ("segment.index.bytes", &[same_unit("log.index.size.max.bytes")]),
    ("segment.jitter.ms", &[same_unit("log.roll.jitter.ms"), hours("log.roll.jitter.hours")]),
    ("segment.ms", &[same_unit("log.roll.ms"), hours("log.roll.hours")]),
    ("unclean.leader.election.enable", &[same_unit("unclean.leader.election.enable")]),
];

/// Returns the broker synonyms of a topic key, in order of precedence.
pub(crate) fn synonyms(topic_key: &str) -> &'static [Synonym] {
    match SYNONYMS.binary_search_by(|(name, _)| (*name).cmp(topic_key)) {
        Ok(found) => SYNONYMS.get(found).map_or(&[], |(_, synonyms)| *synonyms),
        Err(_) => &[],
    }
}

/// Returns the broker keys that set the same value as `broker_key`, including itself, in order of precedence.
pub(crate) fn spellings(broker_key: &'static str) -> Vec<Synonym> {
    let found =
        SYNONYMS.iter().find(|(_, synonyms)| synonyms.iter().any(|synonym| synonym.name == broker_key));
    found.map_or_else(|| vec![same_unit(broker_key)], |(_, synonyms)| synonyms.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config_catalogue::{broker_key, topic_key};

    #[test]
    fn tables_are_sorted_and_synonyms_exist_on_both_sides() {
        assert!(SYNONYMS.is_sorted_by(|a, b| a.0 < b.0));
        for (name, synonyms) in SYNONYMS {
            let topic = topic_key(name).unwrap_or_else(|| panic!("{name} is not a topic key"));
            assert!(!synonyms.is_empty());
            for synonym in *synonyms {
                let broker = broker_key(synonym.name)
                    .unwrap_or_else(|| panic!("{} is not a broker key", synonym.name));
                assert_eq!(topic.effect, broker.effect, "{name} and {} differ in effect", synonym.name);
                if synonyms.len() == 1 {
                    assert_eq!(
                        topic.default, broker.default,
                        "{name} and {} differ in default",
                        synonym.name
                    );
                    assert_eq!(topic.rule, broker.rule, "{name} and {} differ in rule", synonym.name);
                }
            }
        }
    }
}
