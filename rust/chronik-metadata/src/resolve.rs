//! Resolves the effective value of a configuration key. In order of precedence, the sources are the topic or
//! group override, the per-broker override, the cluster-wide override, the static configuration and the default. The
//! static value of a cluster setting comes from the cluster's policy.
//!
//! The result depends only on an image and the node's static configuration. [`TopicConfig`] and
//! [`BrokerSettings`] hold typed values for the code that acts on them. [`ResolvedConfig`] holds the text and
//! its sources, for DescribeConfigs.

use std::collections::BTreeMap;

use chronik_wire::batch::Compression;
use chronik_wire::types::NodeId;

use crate::broker_settings::BrokerSettings;
use crate::config_catalogue::{self, ConfigKey, ConfigOwner, ConflictRule, UnitConversion};
use crate::image::{MetaImage, Topic};
use crate::policy::choose_value;
use crate::read_consistency::ReadConsistency;
use crate::schema_validation::SchemaValidation;

/// The source of a configuration value. The discriminants are Kafka's codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i8)]
pub enum ConfigSource {
    /// An override on the topic.
    DynamicTopic = 1,
    /// An override on this broker.
    DynamicBroker = 2,
    /// A cluster-wide override for all brokers.
    DynamicDefaultBroker = 3,
    /// The static configuration that the broker was started with.
    StaticBroker = 4,
    /// The built-in default.
    Default = 5,
    /// An override on the group.
    DynamicGroup = 8,
}

/// The value that one source provides for a key, as listed in the synonyms of DescribeConfigs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigSynonym {
    /// The name of the key in this source.
    pub name: String,
    /// The value in this source, or `None` for null.
    pub value: Option<String>,
    pub source: ConfigSource,
}

/// The effective value of a configuration key, with its sources.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResolvedConfig {
    /// The effective value, or `None` for null.
    pub value: Option<String>,
    /// The source of the effective value.
    pub source: ConfigSource,
    /// Every source that provides a value, in order of precedence.
    pub synonyms: Vec<ConfigSynonym>,
}

impl ResolvedConfig {
    /// Whether the value was set explicitly instead of being the default.
    pub fn is_set(&self) -> bool {
        self.source != ConfigSource::Default
    }
}

/// The static configuration that a broker was started with, by Kafka key name.
type StaticConfig = BTreeMap<String, String>;

impl MetaImage {
    /// Resolves a topic key on `node`. Returns `None` if `name` is not a topic key.
    pub fn resolve_topic_config(
        &self,
        topic: &Topic,
        name: &str,
        node: NodeId,
        static_config: &StaticConfig,
    ) -> Option<ResolvedConfig> {
        let key = config_catalogue::topic_key(name)?;
        Some(self.resolve_topic_key(topic, key, node, static_config))
    }

    /// Resolves a broker key on `node`. Returns `None` if `name` is not a broker key.
    pub fn resolve_broker_config(
        &self,
        name: &str,
        node: NodeId,
        static_config: &StaticConfig,
    ) -> Option<ResolvedConfig> {
        let key = config_catalogue::broker_key(name)?;
        let mut synonyms: Vec<_> = self.broker_values_by_precedence(key.name, node, static_config).collect();
        if key.default.is_some() || synonyms.is_empty() {
            synonyms.push(default_synonym(key));
        }
        Some(resolve_from_synonyms(synonyms, key))
    }

    /// Resolves a group key on `node`. The value is returned as it was set, without clamping it to the
    /// broker's current bounds. Returns `None` if `name` is not a group key.
    pub fn resolve_group_config(
        &self,
        group: &str,
        name: &str,
        node: NodeId,
        static_config: &StaticConfig,
    ) -> Option<ResolvedConfig> {
        let key = config_catalogue::group_key(name)?;
        let mut synonyms = Vec::new();
        if let Some(value) = self.group_overrides(group).get(key.name) {
            let source = ConfigSource::DynamicGroup;
            synonyms.push(ConfigSynonym { name: key.name.to_owned(), value: Some(value.clone()), source });
        }
        let broker_synonym = config_catalogue::group_bounds(key.name).map(|bounds| bounds.broker);
        match broker_synonym.and_then(|name| self.resolve_broker_config(name, node, static_config)) {
            Some(broker_config) => synonyms.extend(broker_config.synonyms),
            None => synonyms.push(default_synonym(key)),
        }
        Some(resolve_from_synonyms(synonyms, key))
    }

    fn resolve_topic_key(
        &self,
        topic: &Topic,
        key: &ConfigKey,
        node: NodeId,
        static_config: &StaticConfig,
    ) -> ResolvedConfig {
        let mut synonyms = Vec::new();
        if let Some(value) = topic.configs.get(key.name) {
            let source = ConfigSource::DynamicTopic;
            synonyms.push(ConfigSynonym { name: key.name.to_owned(), value: Some(value.clone()), source });
        }
        let broker_synonyms = config_catalogue::synonyms(key.name);
        for broker_synonym in broker_synonyms {
            synonyms.extend(self.broker_values_by_precedence(broker_synonym.name, node, static_config));
        }
        // The last source is the topic key's own default, listed under its broker synonym if it has one.
        let default_name = broker_synonyms.first().map_or(key.name, |broker_synonym| broker_synonym.name);
        synonyms.push(ConfigSynonym { name: default_name.to_owned(), ..default_synonym(key) });
        let mut resolved = resolve_from_synonyms(synonyms, key);
        let winner = resolved.synonyms.first().filter(|winner| winner.source != ConfigSource::Default);
        let conversion = winner
            .and_then(|winner| {
                broker_synonyms.iter().find(|broker_synonym| broker_synonym.name == winner.name)
            })
            .map_or(UnitConversion::Same, |broker_synonym| broker_synonym.conversion);
        if conversion != UnitConversion::Same {
            resolved.value = resolved.value.map(|value| conversion.apply(&value));
        }
        // As in Kafka, the default is listed as a synonym only if the broker key has a default of its own.
        let broker_key = broker_synonyms
            .first()
            .and_then(|broker_synonym| config_catalogue::broker_key(broker_synonym.name));
        if broker_key.is_none_or(|key| key.default.is_none()) {
            resolved.synonyms.retain(|synonym| synonym.source != ConfigSource::Default);
        }
        resolved
    }

    /// Returns the values that are set for a broker key, in order of precedence.
    fn broker_values_by_precedence<'a>(
        &'a self,
        name: &'a str,
        node: NodeId,
        static_config: &'a StaticConfig,
    ) -> impl Iterator<Item = ConfigSynonym> + 'a {
        [
            (self.broker_overrides(Some(node)).get(name), ConfigSource::DynamicBroker),
            (self.broker_overrides(None).get(name), ConfigSource::DynamicDefaultBroker),
            (self.policy.value(name, node, static_config.get(name)), ConfigSource::StaticBroker),
        ]
        .into_iter()
        .filter_map(move |(value, source)| {
            let value = value?.clone();
            Some(ConfigSynonym { name: name.to_owned(), value: Some(value), source })
        })
    }

    /// Returns the typed effective configuration of a broker.
    pub fn broker_settings(&self, node: NodeId, static_config: &StaticConfig) -> BrokerSettings {
        BrokerSettings::resolve(self, node, static_config)
    }

    /// Returns the value of a topic key on which `node` acts. A leader deletes on all replicas, so the override of one
    /// broker must not make it delete more than the others would.
    fn effective_topic_value(
        &self,
        topic: &Topic,
        name: &str,
        node: NodeId,
        static_config: &StaticConfig,
    ) -> Option<String> {
        let own = self.resolve_topic_config(topic, name, node, static_config)?;
        let Some(key) = config_catalogue::synonyms(name)
            .first()
            .and_then(|synonym| config_catalogue::broker_key(synonym.name))
        else {
            return own.value;
        };
        let overridden = |broker: &NodeId| self.broker_overrides(Some(*broker)).contains_key(key.name);
        match key.owner {
            ConfigOwner::Cluster(rule @ (ConflictRule::Largest | ConflictRule::Intersection))
                if self.brokers.keys().any(overridden) =>
            {
                let value_at = |broker: &NodeId| {
                    let declared = self.policy.declared_by(*broker).unwrap_or(static_config);
                    self.resolve_topic_config(topic, name, *broker, declared)?.value
                };
                choose_value(rule, &self.brokers.keys().filter_map(value_at).collect::<Vec<_>>())
            }
            _ => own.value,
        }
    }

    /// Returns the typed effective configuration of a topic on `node`.
    pub fn effective_topic_config(
        &self,
        topic: &Topic,
        node: NodeId,
        static_config: &StaticConfig,
    ) -> TopicConfig {
        let text = |name: &str| self.effective_topic_value(topic, name, node, static_config);
        let number = |name: &str| text(name).and_then(|value| value.trim().parse::<i64>().ok());
        let size = |name: &str| number(name).and_then(|value| usize::try_from(value).ok());
        let limit = |name: &str| number(name).filter(|value| *value >= 0);
        let duration = |name: &str| limit(name).map_or(0, i64::unsigned_abs);
        let policy = text("cleanup.policy").unwrap_or_default();
        let has_policy = |word: &str| policy.split(',').any(|part| part.trim() == word);
        TopicConfig {
            min_insync_replicas: size("min.insync.replicas").unwrap_or(1),
            max_message_bytes: size("max.message.bytes").unwrap_or(0),
            max_decompressed_message_bytes: size("max.decompressed.message.bytes").unwrap_or(usize::MAX),
            retention_ms: limit("retention.ms"),
            retention_bytes: limit("retention.bytes"),
            segment_bytes: size("internal.segment.bytes")
                .or_else(|| size("segment.bytes"))
                .unwrap_or(usize::MAX),
            segment_ms: number("segment.ms").unwrap_or(i64::MAX),
            cleanup: CleanupPolicy { delete: has_policy("delete"), compact: has_policy("compact") },
            timestamp_type: match text("message.timestamp.type").as_deref() {
                Some("LogAppendTime") => TimestampType::LogAppendTime,
                _ => TimestampType::CreateTime,
            },
            timestamp_before_max_ms: number("message.timestamp.before.max.ms").unwrap_or(i64::MAX),
            timestamp_after_max_ms: number("message.timestamp.after.max.ms").unwrap_or(i64::MAX),
            read_consistency: ReadConsistency::from_name(text("chronik.read.consistency").as_deref()),
            index_interval_bytes: size("index.interval.bytes").unwrap_or(0),
            compression: parse_compression(text("compression.type").as_deref()),
            delete_retention_ms: duration("delete.retention.ms"),
            min_compaction_lag_ms: duration("min.compaction.lag.ms"),
            max_compaction_lag_ms: duration("max.compaction.lag.ms"),
            min_cleanable_dirty_millionths: parse_ratio_as_millionths(
                text("min.cleanable.dirty.ratio").as_deref(),
            ),
            schema_validation: SchemaValidation::resolve(text),
        }
    }
}

fn default_synonym(key: &ConfigKey) -> ConfigSynonym {
    let value = key.default.map(str::to_owned);
    ConfigSynonym { name: key.name.to_owned(), value, source: ConfigSource::Default }
}

fn resolve_from_synonyms(synonyms: Vec<ConfigSynonym>, key: &ConfigKey) -> ResolvedConfig {
    let winner = synonyms.first().cloned().unwrap_or_else(|| default_synonym(key));
    ResolvedConfig { value: winner.value, source: winner.source, synonyms }
}

/// The effective configuration of a topic, parsed into typed values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicConfig {
    /// The minimum ISR size for a write with `acks=all`.
    pub min_insync_replicas: usize,
    /// The maximum size of a record batch.
    pub max_message_bytes: usize,
    /// The maximum size of one record of a compressed batch.
    pub max_decompressed_message_bytes: usize,
    /// The age at which segments are deleted, or `None` for no limit.
    pub retention_ms: Option<i64>,
    /// The log size above which the oldest segments are deleted, or `None` for no limit.
    pub retention_bytes: Option<i64>,
    /// The size at which the active segment is rolled.
    pub segment_bytes: usize,
    /// The age at which the active segment is rolled.
    pub segment_ms: i64,
    pub cleanup: CleanupPolicy,
    pub timestamp_type: TimestampType,
    /// How far a record's timestamp may be behind the broker's clock.
    pub timestamp_before_max_ms: i64,
    /// How far a record's timestamp may be ahead of the broker's clock.
    pub timestamp_after_max_ms: i64,
    pub read_consistency: ReadConsistency,
    /// The number of log bytes between two entries of the offset index.
    pub index_interval_bytes: usize,
    /// The codec of stored batches, or `None` to keep the codec that the producer chose.
    pub compression: Option<Compression>,
    /// How long tombstones remain readable after compaction.
    pub delete_retention_ms: u64,
    /// The minimum age of a record before it can be compacted.
    pub min_compaction_lag_ms: u64,
    /// The age at which a record is due for compaction regardless of the dirty ratio. `i64::MAX` means no
    /// limit.
    pub max_compaction_lag_ms: u64,
    /// `min.cleanable.dirty.ratio` in millionths: the fraction of the log that must be uncompacted before
    /// compaction runs.
    pub min_cleanable_dirty_millionths: u32,
    /// How produced records are validated against the Schema Registry, or `None` if they are not.
    pub schema_validation: Option<SchemaValidation>,
}

/// Parses `compression.type`. Returns `None` for `producer`.
fn parse_compression(name: Option<&str>) -> Option<Compression> {
    let name = name?.trim();
    if name == "uncompressed" {
        return Some(Compression::None);
    }
    Compression::ALL.into_iter().find(|codec| *codec != Compression::None && codec.name() == name)
}

/// Parses a ratio between 0 and 1 into millionths. A missing or malformed value counts as 0.5.
fn parse_ratio_as_millionths(ratio: Option<&str>) -> u32 {
    let ratio = ratio.and_then(|ratio| ratio.trim().parse::<f64>().ok()).unwrap_or(0.5);
    (ratio.clamp(0.0, 1.0) * 1e6).round() as u32
}

/// The value of `cleanup.policy`. Both policies can be enabled together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanupPolicy {
    /// Whether old segments are deleted by age and size.
    pub delete: bool,
    /// Whether the log is compacted by key.
    pub compact: bool,
}

/// The source of record timestamps (`message.timestamp.type`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimestampType {
    /// The timestamp that the producer set.
    CreateTime,
    /// The leader's time when it appends the batch.
    LogAppendTime,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::assignment::Assignment;
    use chronik_wire::types::TopicId;

    const NODE: NodeId = NodeId(1);

    fn topic_with_configs(configs: &[(&str, &str)]) -> Topic {
        Topic {
            name: "t".into(),
            id: TopicId(9),
            partitions: vec![Assignment::initial(vec![NODE], &BTreeMap::new())],
            configs: config_map(configs),
        }
    }

    fn config_map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn most_specific_config_source_takes_precedence() {
        let mut image = MetaImage::default();
        let value = |image: &MetaImage, topic: &Topic, static_config: &StaticConfig| {
            let resolved =
                image.resolve_topic_config(topic, "retention.ms", NODE, static_config).expect("a key");
            (resolved.value.expect("never null"), resolved.source, resolved.synonyms.len())
        };
        let none = StaticConfig::new();
        assert_eq!(
            value(&image, &topic_with_configs(&[]), &none),
            ("604800000".into(), ConfigSource::Default, 0)
        );
        let hours = config_map(&[("log.retention.hours", "2")]);
        assert_eq!(
            value(&image, &topic_with_configs(&[]), &hours),
            ("7200000".into(), ConfigSource::StaticBroker, 1)
        );
        let both = config_map(&[("log.retention.hours", "2"), ("log.retention.ms", "5")]);
        assert_eq!(
            value(&image, &topic_with_configs(&[]), &both),
            ("5".into(), ConfigSource::StaticBroker, 2)
        );
        image.set_broker_overrides(None, config_map(&[("log.retention.ms", "6")]));
        assert_eq!(
            value(&image, &topic_with_configs(&[]), &both),
            ("6".into(), ConfigSource::DynamicDefaultBroker, 3)
        );
        image.set_broker_overrides(Some(NODE), config_map(&[("log.retention.ms", "7")]));
        assert_eq!(
            value(&image, &topic_with_configs(&[]), &both),
            ("7".into(), ConfigSource::DynamicBroker, 4)
        );
        let overridden = topic_with_configs(&[("retention.ms", "-1")]);
        assert_eq!(value(&image, &overridden, &both), ("-1".into(), ConfigSource::DynamicTopic, 5));
        assert_eq!(image.effective_topic_config(&overridden, NODE, &both).retention_ms, None);
    }

    #[test]
    fn topic_config_is_parsed_from_effective_values() {
        let image = MetaImage::default();
        let plain = image.effective_topic_config(&topic_with_configs(&[]), NODE, &StaticConfig::new());
        assert_eq!((plain.max_message_bytes, plain.segment_bytes), (1_048_588, 1_073_741_824));
        assert_eq!(plain.cleanup, CleanupPolicy { delete: true, compact: false });
        assert_eq!(plain.read_consistency, ReadConsistency::Linearizable);

        let static_config = config_map(&[("chronik.read.consistency", "tail"), ("message.max.bytes", "77")]);
        let set =
            topic_with_configs(&[("cleanup.policy", "compact,delete"), ("internal.segment.bytes", "4096")]);
        let typed = image.effective_topic_config(&set, NODE, &static_config);
        assert_eq!((typed.max_message_bytes, typed.segment_bytes), (77, 4_096));
        assert_eq!(typed.cleanup, CleanupPolicy { delete: true, compact: true });
        assert_eq!(typed.read_consistency, ReadConsistency::Tail);
    }

    #[test]
    fn null_default_is_listed_only_when_the_key_is_unset() {
        let image = MetaImage::default();
        let unset = image.resolve_broker_config("broker.rack", NODE, &StaticConfig::new()).expect("a key");
        assert_eq!((unset.value, unset.source), (None, ConfigSource::Default));
        let set = image
            .resolve_broker_config("broker.rack", NODE, &config_map(&[("broker.rack", "r1")]))
            .expect("a key");
        assert_eq!((set.value.as_deref(), set.synonyms.len()), (Some("r1"), 1));
        assert!(image.resolve_broker_config("no.such.key", NODE, &StaticConfig::new()).is_none());
    }
}
