//! Resolves the default replication factor and `min.insync.replicas`.
//!
//! A configuration file is written for one cluster, so a value there that exceeds the number of nodes is an
//! error. Environment variables are often shared by clusters of different sizes, so a value from the
//! environment is capped with a warning. Both settings can also be given under their Kafka names in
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

const REPLICATION_FACTOR_DEFAULT: usize = 3;
const MIN_INSYNC_REPLICAS_DEFAULT: usize = 2;

/// The resolved replication settings.
pub(super) struct Replication {
    pub(super) factor: Sourced<usize>,
    pub(super) min_insync: Sourced<usize>,
}

/// Resolves both settings for a cluster with `nodes` nodes. Returns `None` only after recording an error.
pub(super) fn resolve(
    layers: &Layers<'_>,
    nodes: usize,
    kafka_config: &KafkaConfig,
    findings: &mut Findings,
) -> Option<Replication> {
    let errors_before = findings.errors.len();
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
    if findings.errors.len() > errors_before {
        return None;
    }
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
    (findings.errors.len() == errors_before).then_some(Replication { factor, min_insync })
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
                Source::Environment(name) => {
                    findings.warn(*name, format!("{text}; using {limit}"));
                    Sourced::derived(limit, format!("{name}, capped"))
                }
                source => {
                    findings.error(source.to_string(), text);
                    requested
                }
            }
        }
    }
}
