//! Resolves the default replication factor and `min.insync.replicas`.
//!
//! The configured peers are the cluster's nodes only until it grows, so the factor is not capped here. The broker caps
//! it when it creates a topic.
//!
//! A configuration file is written for one cluster, so a value there that is too large for a new cluster is an
//! error. Environment variables are often shared by clusters of different sizes, so a value from the
//! environment causes only a warning, as does one from Kafka's configuration, with which Kafka would start.
//! Both settings can also be given under their Kafka names in `[config]`.

use super::kafka_config::KafkaConfig;
use crate::catalogue::{MIN_INSYNC_REPLICAS, REPLICATION_FACTOR};
use crate::findings::Findings;
use crate::layers::{Layers, Source, Sourced};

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

/// The resolved replication settings.
pub(super) struct Replication {
    pub(super) factor: Sourced<usize>,
    pub(super) min_insync: Sourced<usize>,
}

/// Resolves both settings for a cluster that is configured with `nodes` nodes. An invalid value is recorded as an
/// error.
pub(super) fn resolve(
    layers: &Layers<'_>,
    nodes: usize,
    may_have_grown: bool,
    kafka_config: &mut KafkaConfig,
    findings: &mut Findings,
) -> Replication {
    let factor = kafka_config
        .resolve_with_alias(layers, &REPLICATION_FACTOR, KAFKA_REPLICATION_FACTOR, findings)
        .unwrap_or_else(|| Sourced::default_of(&REPLICATION_FACTOR));
    let min_insync =
        kafka_config.resolve_with_alias(layers, &MIN_INSYNC_REPLICAS, KAFKA_MIN_INSYNC_REPLICAS, findings);
    let nodes_max = if may_have_grown { usize::MAX } else { nodes };
    if factor.source != Source::Default {
        check_limit(&factor, "replication factor", nodes_max, "nodes", findings);
    }
    let min_insync = match min_insync {
        Some(set) => {
            check_limit(&set, "min.insync.replicas", factor.value.min(nodes_max), "replicas", findings);
            if set.value > factor.value {
                Sourced::derived(factor.value, format!("{}, capped", set.source))
            } else {
                set
            }
        }
        // This stays safe when the cluster grows, because a write always needs a majority of the replicas.
        None if factor.value.min(nodes) == 1 => {
            Sourced::derived(1, "default, limited by the number of replicas")
        }
        None => Sourced::default_of(&MIN_INSYNC_REPLICAS),
    };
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

fn check_limit(set: &Sourced<usize>, name: &str, limit: usize, limit_name: &str, findings: &mut Findings) {
    let Sourced { value, source } = set;
    if *value <= limit {
        return;
    }
    let text = format!("{name} {value} is larger than the number of {limit_name} ({limit})");
    if source.is_kafka() || matches!(source, Source::Environment(_)) {
        findings.warn(source.to_string(), format!("{text}; using {limit}"));
    } else {
        findings.error(source.to_string(), text);
    }
}
