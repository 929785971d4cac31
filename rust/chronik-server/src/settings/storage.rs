//! Resolves the data directory, the durability mode, the segment size, the number of shards and the memory limit.

use std::path::PathBuf;

use chronik_node::{Durability, default_shard_count};

use super::inputs::ConfigInputs;
use super::kafka_config::KafkaConfig;
use super::kafka_volumes::KafkaVolumes;
use crate::env;
use crate::findings::Findings;
use crate::layers::{Layers, Setting, Source, Sourced, integer_parser};
use crate::size::parse_size;

/// Kafka's name for the segment size.
pub(crate) const KAFKA_SEGMENT_BYTES: &str = "log.segment.bytes";

/// Kafka's names for the data directory, in order of precedence.
pub(super) const KAFKA_DATA_DIR: [&str; 2] = ["log.dirs", "log.dir"];

const DATA_DIR: Setting =
    Setting { flag: Some("--data-dir"), variable: Some(env::DATA_DIR), key: Some("data_dir") };
const DEFAULT_DATA_DIR: Setting = Setting { flag: None, variable: Some(env::DEFAULT_DATA_DIR), key: None };
const DURABILITY: Setting =
    Setting { flag: Some("--durability"), variable: Some(env::DURABILITY), key: Some("durability") };
const SEGMENT_SIZE: Setting =
    Setting { flag: None, variable: Some(env::WAL_ROTATION_SIZE), key: Some("segment_size") };
const SHARDS: Setting = Setting { flag: Some("--shards"), variable: Some(env::SHARDS), key: Some("shards") };
const MEMORY_LIMIT: Setting =
    Setting { flag: Some("--memory-limit"), variable: Some(env::MEMORY_LIMIT), key: Some("memory_limit") };

/// No node fits in less, so a smaller value has probably lost its unit.
const MEMORY_LIMIT_BYTES_MIN: u64 = 32 << 20;
const DATA_DIR_DEFAULT: &str = "./data";
const SEGMENT_BYTES_DEFAULT: u64 = 250 << 20;
/// The maximum number of shard threads in one process.
const SHARDS_MAX: usize = 64;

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
    let shards = layers.parse_value(SHARDS, findings, integer_parser(1, SHARDS_MAX as u64));
    Storage {
        data_dir: resolve_data_dir(
            layers,
            inputs,
            default_data_dir(layers, cluster_node_id),
            kafka_config,
            findings,
        ),
        durability: layers
            .parse_value(DURABILITY, findings, parse_durability)
            .unwrap_or(Sourced::default_value(Durability::Fsync)),
        segment_bytes: kafka_config
            .resolve_with_alias(layers, SEGMENT_SIZE, KAFKA_SEGMENT_BYTES, findings, |text| {
                parse_segment_bytes(text, inputs)
            })
            .unwrap_or(Sourced::default_value(SEGMENT_BYTES_DEFAULT)),
        memory_limit: layers.parse_value(MEMORY_LIMIT, findings, parse_memory_limit),
        shards: match shards {
            Some(shards) => Sourced { value: shards.value as usize, source: shards.source },
            None => Sourced::derived(default_shard_count(inputs.cores), "default, from the number of cores"),
        },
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
    let native = layers.parse_value(DATA_DIR, findings, parse_path);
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
    if let Some(Sourced { value, source }) = layers.lookup_text(DEFAULT_DATA_DIR) {
        return Sourced { value: value.into(), source };
    }
    let directory = PathBuf::from(DATA_DIR_DEFAULT);
    Sourced::default_value(match cluster_node_id {
        Some(id) => directory.join(format!("node-{id}")),
        None => directory,
    })
}

fn parse_durability(text: &str) -> Result<Durability, String> {
    match text.to_ascii_lowercase().as_str() {
        "fsync" => Ok(Durability::Fsync),
        "os" => Ok(Durability::Os),
        _ => Err(format!("\"{text}\" is not a durability mode; expected fsync or os")),
    }
}

fn parse_memory_limit(text: &str) -> Result<usize, String> {
    match parse_size(text).map_err(|error| error.to_string())? {
        ..MEMORY_LIMIT_BYTES_MIN => Err(format!(
            "memory limit {text} is too small; expected at least {}MiB",
            MEMORY_LIMIT_BYTES_MIN >> 20
        )),
        bytes => Ok(usize::try_from(bytes).unwrap_or(usize::MAX)),
    }
}

fn parse_segment_bytes(text: &str, inputs: &ConfigInputs<'_>) -> Result<u64, String> {
    let bytes = parse_size(text).map_err(|error| error.to_string())?;
    match (inputs.check_kafka_key)(KAFKA_SEGMENT_BYTES, &bytes.to_string()) {
        Ok(_) => Ok(bytes),
        Err(_) => Err(format!("segment size {text} is out of range; expected 1MB to 2047MB")),
    }
}
