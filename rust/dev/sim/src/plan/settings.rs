//! Draws broker settings from the ranges in the configuration catalogue, extremes included. A new key is drawn
//! without any change here, unless a list below excludes it.

use chronik_metadata::config_catalogue::{
    ConfigEffect, ConfigKey, ConfigKind, ValueRule, broker_key, broker_keys, check_broker_config,
};
use chronik_wire::types::NodeId;

use super::ClusterPlan;
use crate::random::Random;

/// The prefixes of the keys that are never drawn.
const EXCLUDED: &[&str] = &[
    // These change what the checkers may expect. Other fields of a plan cover them.
    "allow.everyone.if.no.acl.found",
    "chronik.read.consistency",
    "chronik.test.gate",
    "log.cleanup.policy",
    "log.retention.bytes",
    "log.retention.hours",
    "log.retention.minutes",
    "log.retention.ms",
    // A plan with share consumers sets those that it needs.
    "group.share.",
    "share.",
    // No simulated client or listener uses these.
    "broker.id",
    "chronik.delegation.",
    "chronik.kafka.version",
    "chronik.raft.secret",
    "chronik.raft.ssl.",
    "chronik.sasl.",
    "delegation.",
    "errors.",
    "group.streams.",
    "max.connections",
    "node.id",
    "sasl.",
    "ssl.",
];

/// The prefixes of the keys with which a cluster must make progress at any value.
const HARMLESS: &[&str] = &[
    "auto.create.topics.enable",
    "chronik.replication.factor.round.up",
    "compression.type",
    "controller.quota.",
    "default.replication.factor",
    "fetch.max.bytes",
    "group.consumer.migration.policy",
    "group.share.delivery.count.limit",
    "log.cleaner.backoff.ms",
    "log.index.interval.bytes",
    "log.message.timestamp.type",
    "log.segment.bytes",
    "max.incremental.fetch.session.cache.slots",
    "num.partitions",
    "offsets.retention.minutes",
    "offsets.topic.num.partitions",
    "producer.id.expiration.ms",
    "quota.",
    "share.coordinator.state.topic.",
    "transaction.state.log.num.partitions",
    "transactional.id.expiration.ms",
];

/// The keys that are valid only in certain combinations, and are therefore also drawn together.
const TIMERS: [&str; 4] = [
    "chronik.node.heartbeat.interval.ms",
    "chronik.node.timeout.ms",
    "chronik.raft.election.timeout.ms",
    "chronik.raft.heartbeat.interval.ms",
];

/// Maximum number of settings of one kind, harmless or not, in a plan.
const SETTINGS_MAX: u64 = 6;
/// Maximum number of partitions of an internal topic, which bounds the cost of a schedule.
const PARTITIONS_MAX: i64 = 12;
/// The shortest expiry of offsets and ids that is drawn here, in minutes. It is longer than any schedule. `plan::clients`
/// draws short expiries of producer ids, together with the clocks that their checks need.
const EXPIRY_MINUTES_MIN: i64 = 30;
/// The number of bits of a value that is not an extreme.
const ORDINARY_BITS_MAX: u64 = 22;

impl ClusterPlan {
    /// Whether the settings let clients and background work finish in the usual time.
    pub(crate) fn allows_progress(&self) -> bool {
        self.drawn_settings().all(|(name, _)| has_prefix(name, HARMLESS))
    }

    pub(super) fn keep_harmless_settings(&mut self) {
        self.settings.retain(|setting| has_prefix(setting, HARMLESS));
    }

    /// Returns the reason why a node would not start with the settings, if there is one.
    pub(crate) fn check_settings(&self) -> Result<(), String> {
        if let Some(setting) = self.settings.iter().find(|setting| !setting.contains('=')) {
            return Err(format!("the setting {setting:?} must have the form name=value"));
        }
        check_broker_config(&self.broker_config(NodeId(1))).map_err(|errors| errors.join("; "))?;
        self.try_profile().map(drop).map_err(|error| error.to_string())
    }

    pub(super) fn draw_settings(&mut self, random: &mut Random) {
        let is_drawn = |key: &&ConfigKey| {
            key.effect == ConfigEffect::Implemented && !key.is_internal() && !has_prefix(key.name, EXCLUDED)
        };
        let (harmless, others): (Vec<_>, Vec<_>) =
            broker_keys().iter().filter(is_drawn).partition(|key| has_prefix(key.name, HARMLESS));
        for (keys, per_mille) in [(harmless, 500), (others, 300)] {
            for _ in 0..if random.chance(per_mille) { random.between(1, SETTINGS_MAX) } else { 0 } {
                if let Some(key) = random.pick(&keys) {
                    self.try_set(&[key], random);
                }
            }
        }
        if random.chance(100) {
            let timers: Vec<_> = TIMERS.into_iter().filter_map(broker_key).collect();
            while !self.try_set(&timers, random) {}
        }
    }

    /// Draws a value for each key, and keeps the values if a node would start with them.
    fn try_set(&mut self, keys: &[&ConfigKey], random: &mut Random) -> bool {
        let before = self.settings.clone();
        for key in keys {
            self.settings.retain(|setting| !setting.starts_with(&format!("{}=", key.name)));
            self.settings.extend(draw_value(key, random).map(|value| format!("{}={value}", key.name)));
        }
        let is_valid = self.check_settings().is_ok();
        if !is_valid {
            self.settings = before;
        }
        is_valid
    }
}

fn has_prefix(name: &str, prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| name.starts_with(prefix))
}

/// Returns `None` for a key that takes free text.
fn draw_value(key: &ConfigKey, random: &mut Random) -> Option<String> {
    let type_max = match (key.kind, key.rule) {
        (ConfigKind::Short, _) => i16::MAX.into(),
        (ConfigKind::Int, _) => i32::MAX.into(),
        (ConfigKind::Long, _) => i64::MAX,
        (ConfigKind::Boolean, _) => return Some(random.chance(500).to_string()),
        (_, ValueRule::Fraction) => return random.pick(&[0.0, 0.01, 0.9, 1.0]).map(f64::to_string),
        (_, ValueRule::OneOf(values) | ValueRule::ListOf(values)) => {
            return random.pick(values).map(|value| (*value).to_owned());
        }
        _ => return None,
    };
    let (low, high) = match (key.name, key.rule) {
        ("offsets.retention.minutes", _) => (EXPIRY_MINUTES_MIN, type_max),
        (name, _) if name.ends_with("id.expiration.ms") => (EXPIRY_MINUTES_MIN * 60_000, type_max),
        (name, _) if name.ends_with(".num.partitions") => (1, PARTITIONS_MAX),
        (_, ValueRule::Between(low, high)) => (low, high),
        (_, ValueRule::AtLeast(low)) => (low, type_max),
        (_, ValueRule::MinusOneOrAtLeast(_)) if random.chance(200) => (-1, -1),
        (_, ValueRule::MinusOneOrAtLeast(low)) => (low, type_max),
        _ => (-type_max - 1, type_max),
    };
    let value = match random.below(8) {
        0 | 1 => low,
        2 | 3 => high,
        4 => random.between(0, 2) as i64 - 1,
        _ => random.log_uniform(1, 1 << ORDINARY_BITS_MAX) as i64,
    };
    Some(value.clamp(low, high).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Plan;

    #[test]
    fn every_listed_prefix_matches_a_key() {
        for prefix in EXCLUDED.iter().chain(HARMLESS).chain(&TIMERS) {
            assert!(broker_keys().iter().any(|key| key.name.starts_with(prefix)), "{prefix}");
        }
    }

    #[test]
    fn both_ends_of_a_range_are_drawn() {
        let drawn: Vec<_> =
            (0..1_000).flat_map(|seed| Plan::draw_swarm(seed, 1_000).cluster.settings).collect();
        for extreme in ["fetch.max.bytes=1024", "fetch.max.bytes=2147483647", "chronik.node.timeout.ms=60000"]
        {
            assert!(drawn.iter().any(|setting| setting == extreme), "{extreme}");
        }
    }
}
