//! Resolves the default replication factor and `min.insync.replicas`.
//!
//! A configuration file is written for one cluster, so a value there that exceeds the number of nodes is an
//! error. Environment variables are often shared by clusters of different sizes, so a value from the
//! environment is capped with a warning, as is one from Kafka's configuration, with which Kafka would start.
//! Both settings can also be given under their Kafka names in
//! `[config]`.

use super::kafka_config::KafkaConfig;
use crate::env;
use crate::findings::Findings;
use crate::layers::{Layers, Setting, Source, Sourced, integer_parser};

const REPLICATION_FACTOR: Setting =
    Setting { flag: None, variable: Some(env::REPLICATION_FACTOR), key: Some("replication_factor") };
const MIN_INSYNC_REPLICAS: Setting =
    Setting { flag: None, variable: Some(env::MIN_INSYNC_REPLICAS), key: Some("min_insync_replicas") };

/// Kafka's name for the default replication factor.
pub(crate) const KAFKA_REPLICATION_FACTOR: &str = "default.replication.factor";
/// Kafka's name for the minimum ISR size.
pub(crate) const KAFKA_MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

const ROUND_UP: &str = "chronik.replication.factor.round.up";
const INTERNAL_FACTORS: [&str; 3] = [
    "offsets.topic.replication.factor",
    "transaction.state.log.replication.factor",
    "share.coordinator.state.topic.replication.factor",
];

const REPLICATION_FACTOR_DEFAULT: usize = 3;
const MIN_INSYNC_REPLICAS_DEFAULT: usize = 2;

/// The resolved replication settings.
pub(super) struct Replication {
    pub(super) factor: Sourced<usize>,
    pub(super) min_insync: Sourced<usize>,
}

/// Resolves both settings for a cluster with `nodes` nodes. An invalid value is recorded as an error.
pub(super) fn resolve(
    layers: &Layers<'_>,
    nodes: usize,
    kafka_config: &mut KafkaConfig,
    findings: &mut Findings,
) -> Replication {
    let parse = |text: &str| integer_parser(1, i16::MAX as u64)(text).map(|number| number as usize);
    let factor = kafka_config.resolve_with_alias(
        layers,
        REPLICATION_FACTOR,
        KAFKA_REPLICATION_FACTOR,
        findings,
        parse,
    );
    let min_insync = kafka_config.resolve_with_alias(
        layers,
        MIN_INSYNC_REPLICAS,
        KAFKA_MIN_INSYNC_REPLICAS,
        findings,
        parse,
    );
    let factor =
        clamp_to_limit(factor, REPLICATION_FACTOR_DEFAULT, nodes, "replication factor", "nodes", findings);
    // Cap `min.insync.replicas` at the effective replication factor. Otherwise a capped factor would create
    // topics that reject every produce with `acks=all`.
    let min_insync = clamp_to_limit(
        min_insync,
        MIN_INSYNC_REPLICAS_DEFAULT,
        factor.value,
        "min.insync.replicas",
        "replicas",
        findings,
    );
    if nodes > 2 {
        warn_of_factor_two(&factor, kafka_config, findings);
    }
    Replication { factor, min_insync }
}

/// Warns about each setting that creates topics with two replicas, unless that factor is rounded up.
fn warn_of_factor_two(default: &Sourced<usize>, kafka_config: &KafkaConfig, findings: &mut Findings) {
    if kafka_config.get(ROUND_UP).is_some_and(|entry| entry.value.eq_ignore_ascii_case("true")) {
        return;
    }
    let internal = INTERNAL_FACTORS.map(|name| {
        (name, kafka_config.get(name).filter(|entry| entry.value == "2").map(|entry| &entry.source))
    });
    for (name, source) in [(KAFKA_REPLICATION_FACTOR, (default.value == 2).then_some(&default.source))]
        .into_iter()
        .chain(internal)
    {
        if let Some(source) = source {
            let text =
                format!("{name}=2 tolerates no failure, not even a restart; use 3, or set {ROUND_UP}=true");
            findings.warn(source.to_string(), text);
        }
    }
}

fn clamp_to_limit(
    requested: Option<Sourced<usize>>,
    default: usize,
    limit: usize,
    setting_name: &str,
    limit_name: &str,
    findings: &mut Findings,
) -> Sourced<usize> {
    match requested {
        None if default > limit => {
            Sourced::derived(limit, format!("default, limited by the number of {limit_name}"))
        }
        None => Sourced::default_value(default),
        Some(requested) if requested.value <= limit => requested,
        Some(requested) => {
            let text = format!(
                "{setting_name} {} is larger than the number of {limit_name} ({limit})",
                requested.value
            );
            match &requested.source {
                source if source.is_kafka() || matches!(source, Source::Environment(_)) => {
                    findings.warn(source.to_string(), format!("{text}; using {limit}"));
                    Sourced::derived(limit, format!("{source}, capped"))
                }
                source => {
                    findings.error(source.to_string(), text);
                    requested
                }
            }
        }
    }
}
