//! Resolves the data directory, the durability mode, the segment size, the number of shards and the memory limit.

use std::path::PathBuf;

use chronik_node::{Durability, default_shard_count};

use super::inputs::ConfigInputs;
use super::kafka_config::KafkaConfig;
use super::kafka_volumes::KafkaVolumes;
use crate::catalogue::{DATA_DIR, DEFAULT_DATA_DIR, DURABILITY, MEMORY_LIMIT, SEGMENT_SIZE, SHARDS};
use crate::findings::Findings;
use crate::layers::{Layers, Source, Sourced};
use crate::values::KAFKA_SEGMENT_BYTES;

/// Kafka's names for the data directory, in order of precedence.
pub(super) const KAFKA_DATA_DIR: [&str; 2] = ["log.dirs", "log.dir"];

const DATA_DIR_DEFAULT: &str = "./data";

/// The resolved storage settings.
pub(super) struct Storage {
    pub(super) data_dir: Sourced<PathBuf>,
    pub(super) durability: Sourced<Durability>,
    pub(super) segment_bytes: Sourced<u64>,
    pub(super) shards: Sourced<usize>,
    pub(super) memory_limit: Option<Sourced<usize>>,
}

/// Resolves the storage settings. An invalid value is recorded as an error and replaced by the default.
/// `cluster_node_id` is `None` for a single node.
pub(super) fn resolve(
    layers: &Layers<'_>,
    inputs: &ConfigInputs<'_>,
    cluster_node_id: Option<i32>,
    kafka_config: &mut KafkaConfig,
    findings: &mut Findings,
) -> Storage {
    Storage {
        data_dir: resolve_data_dir(
            layers,
            inputs,
            default_data_dir(layers, cluster_node_id),
            kafka_config,
            findings,
        ),
        durability: layers.get(&DURABILITY, findings).unwrap_or_else(|| Sourced::default_of(&DURABILITY)),
        segment_bytes: kafka_config
            .resolve_with_alias(layers, &SEGMENT_SIZE, KAFKA_SEGMENT_BYTES, findings)
            .unwrap_or_else(|| Sourced::default_of(&SEGMENT_SIZE)),
        memory_limit: layers.get(&MEMORY_LIMIT, findings),
        shards: layers.get(&SHARDS, findings).unwrap_or_else(|| {
            Sourced::derived(default_shard_count(inputs.cores), "default, from the number of cores")
        }),
    }
}

/// Resolves the data directory.
///
/// Up to release 0.8, a node stayed in the default directory if its data was there and another directory came from
/// `log.dirs`, `log.dir`, a variant spelling of `data_dir`, a volume at the path of Kafka's images, or `data_dir` in the
/// image or the systemd unit. That configuration is an error, because the node would start on an empty directory.
fn resolve_data_dir(
    layers: &Layers<'_>,
    inputs: &ConfigInputs<'_>,
    default: Sourced<PathBuf>,
    kafka_config: &KafkaConfig,
    findings: &mut Findings,
) -> Sourced<PathBuf> {
    let parse_path = |text: &str| match text {
        "" => Err("the path of the data directory is empty; specify a path".to_owned()),
        text => Ok(layers.expand_home(text)),
    };
    let native = layers.get_checked(&DATA_DIR, findings, |text| parse_path(&text));
    let was_ignored = |native: &Sourced<PathBuf>| {
        matches!(native.source, Source::File(_))
            && (!layers.file.values.contains_key("data_dir") || default.source != Source::Default)
    };
    let was_ignored_by_older_releases = native.as_ref().is_none_or(was_ignored);
    let first_of_list = |list: &str| parse_path(list.split(',').next().unwrap_or(list).trim());
    let configured = native
        .or_else(|| KAFKA_DATA_DIR.iter().find_map(|name| kafka_config.parse_value(name, first_of_list)));
    let volumes = KafkaVolumes::find(inputs);
    configured.iter().for_each(|configured| volumes.warn_if_unused(configured, findings));
    let Some(configured) = configured.or_else(|| volumes.select(inputs, &default.value, findings)) else {
        return default;
    };
    if was_ignored_by_older_releases
        && (inputs.inspect)(&default.value).is_node()
        && !(inputs.inspect)(&configured.value).is_node()
    {
        let (default_path, configured_path) = (default.value.display(), configured.value.display());
        let text = format!(
            "the data directory {configured_path} has no data, but the default directory {default_path} has; move the \
             data to {configured_path}, or set --data-dir or CHRONIK_DATA_DIR to the directory that this node must use"
        );
        findings.error(configured.source.to_string(), text);
        return default;
    }
    if configured.value.to_string_lossy().starts_with('~') {
        let text = format!(
            "cannot expand the home directory in {}; using the path literally",
            configured.value.display()
        );
        findings.warn(configured.source.to_string(), text);
    }
    configured
}

/// Returns the default data directory. Each member of a cluster gets its own subdirectory, because users
/// often try out several nodes in one working directory.
fn default_data_dir(layers: &Layers<'_>, cluster_node_id: Option<i32>) -> Sourced<PathBuf> {
    if let Some(Sourced { value, source }) = layers.lookup_text(DEFAULT_DATA_DIR.row.names) {
        return Sourced { value: value.into(), source };
    }
    let directory = PathBuf::from(DATA_DIR_DEFAULT);
    Sourced::default_value(match cluster_node_id {
        Some(id) => directory.join(format!("node-{id}")),
        None => directory,
    })
}
