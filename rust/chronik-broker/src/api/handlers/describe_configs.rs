//! DescribeConfigs (key 32), versions 1-4.
//!
//! Passes the metadata read gate and returns every configuration key that Kafka 4 defines for a topic, broker
//! or group, with its effective value and its source. A group does not need to exist. A broker's
//! configuration must be requested from that broker; the empty name selects the cluster-wide overrides. Keys
//! with a listener prefix are listed only if they are set. The values of secrets and, as in Kafka, of
//! `super.users` are hidden.
//!
//! Each resource fails independently. If the gate fails, every resource gets LEADER_NOT_AVAILABLE.
//!
//! Version 3 adds types and documentation, and version 4 is flexible.
//!
//! Not supported: broker loggers and client metrics, which get INVALID_REQUEST.
//!
//! Tests: tests/configs.rs.

use std::collections::BTreeMap;

use chronik_metadata::config_catalogue::{self, ConfigKey, ConfigScope, SettingName};
use chronik_metadata::{ConfigSource, ConfigSynonym, ItemError, ResolvedConfig};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsResponse,
    DescribeConfigsResult, DescribeConfigsSynonym,
};

use super::{Context, HandlerResult};
use crate::api::metadata_view::MetadataView;
use crate::api::response_items::ResponseItems;
use crate::limits;
use crate::shard::admin::configs::{BROKER, GROUP, TOPIC};
use crate::shard::errors;
use crate::shard::metadata::topics::missing_topic_error;
use crate::state::config::BrokerConfig;
use crate::state::connection::CloseReason;

pub(crate) async fn handle(
    context: Context,
    request: DescribeConfigsRequest,
) -> HandlerResult<DescribeConfigsResponse> {
    if request.resources.len() > limits::METADATA_TOPICS_MAX {
        return Err(CloseReason::TooManyItems("too many resources in one request"));
    }
    let metadata = MetadataView::for_request(&context).await;
    let static_configs = effective_static_configs(&context.broker.node.config);
    let describe_one = |resource: &DescribeConfigsResource| {
        let (error_code, error_message, configs) =
            match describe_resource(&context, &metadata, &static_configs, resource) {
                Ok(found) => (
                    ErrorCode::NONE,
                    None,
                    found.into_iter().map(|entry| to_config_result(&request, entry)).collect(),
                ),
                Err(error) => (error.code, Some(error.message), Vec::new()),
            };
        DescribeConfigsResult {
            error_code,
            error_message,
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            configs,
        }
    };
    let mut items = ResponseItems::new(&context, request.resources.len());
    let results = request
        .resources
        .iter()
        .map(|resource| items.admit(describe_one(resource)))
        .collect::<Result<_, _>>()?;
    Ok(Some(DescribeConfigsResponse { throttle_time_ms: 0, results }))
}

/// A configuration key with its effective value.
struct ConfigEntry {
    /// The full name including the listener prefix, or `None` if the setting has no prefix.
    prefixed_name: Option<String>,
    key: &'static ConfigKey,
    resolved: ResolvedConfig,
    read_only: bool,
}

impl ConfigEntry {
    fn new(key: &'static ConfigKey, resolved: ResolvedConfig, read_only: bool) -> ConfigEntry {
        ConfigEntry { prefixed_name: None, key, resolved, read_only }
    }

    fn name(&self) -> &str {
        self.prefixed_name.as_deref().unwrap_or(self.key.name)
    }
}

fn describe_resource(
    context: &Context,
    metadata: &MetadataView,
    static_configs: &BTreeMap<String, String>,
    resource: &DescribeConfigsResource,
) -> Result<Vec<ConfigEntry>, ItemError> {
    if !metadata.has_passed_gate {
        return Err(item_error(ErrorCode::LEADER_NOT_AVAILABLE, errors::METADATA_UNCONFIRMED));
    }
    let entries = match resource.resource_type {
        TOPIC => topic_entries(context, metadata, static_configs, &resource.resource_name)?,
        BROKER => broker_entries(context, metadata, static_configs, &resource.resource_name)?,
        GROUP => group_entries(context, metadata, static_configs, &resource.resource_name)?,
        other => {
            let message =
                format!("Unsupported resource type: {other}. Expected 2 (topic), 4 (broker) or 32 (group).");
            return Err(item_error(ErrorCode::INVALID_REQUEST, &message));
        }
    };
    let requested_keys = resource.configuration_keys.as_ref().filter(|names| !names.is_empty());
    let is_requested = |entry: &ConfigEntry| match requested_keys {
        Some(names) => names.iter().any(|name| name == entry.name()),
        None => entry.key.is_listed_if_unset() || entry.resolved.is_set(),
    };
    Ok(entries.into_iter().filter(is_requested).collect())
}

fn topic_entries(
    context: &Context,
    metadata: &MetadataView,
    static_configs: &BTreeMap<String, String>,
    name: &str,
) -> Result<Vec<ConfigEntry>, ItemError> {
    let node = context.broker.node.config.node;
    let topic = metadata.image.topic(name).ok_or_else(|| {
        item_error(
            missing_topic_error(name),
            &format!("This server does not host this topic-partition. Topic '{name}' does not exist."),
        )
    })?;
    let entry = |key: &'static ConfigKey| {
        let resolved = metadata.image.resolve_topic_config(topic, key.name, node, static_configs)?;
        Some(ConfigEntry::new(key, resolved, false))
    };
    Ok(config_catalogue::topic_keys().iter().filter_map(entry).collect())
}

fn broker_entries(
    context: &Context,
    metadata: &MetadataView,
    static_configs: &BTreeMap<String, String>,
    name: &str,
) -> Result<Vec<ConfigEntry>, ItemError> {
    let node = context.broker.node.config.node;
    if name.is_empty() {
        return Ok(cluster_default_entries(metadata));
    }
    if name.parse() != Ok(node.0) {
        let message = format!(
            "Unexpected broker id, expected {node} or empty string, but received {name}. Send the request to \
             that broker."
        );
        return Err(item_error(ErrorCode::INVALID_REQUEST, &message));
    }
    let entry = |key: &'static ConfigKey| {
        let resolved = metadata.image.resolve_broker_config(key.name, node, static_configs)?;
        Some(ConfigEntry::new(key, resolved, key.scope == ConfigScope::ReadOnly))
    };
    let listener_entry = |(name, value): (&String, &String)| {
        let parsed = Some(SettingName::parse(name)).filter(|parsed| parsed.listener.is_some())?;
        let general = entry(config_catalogue::broker_key(parsed.key)?)?;
        let (value, source) = (Some(value.clone()), ConfigSource::StaticBroker);
        let prefixed_synonym = ConfigSynonym { name: name.clone(), value: value.clone(), source };
        let synonyms = std::iter::once(prefixed_synonym).chain(general.resolved.synonyms).collect();
        let resolved = ResolvedConfig { value, source, synonyms };
        Some(ConfigEntry { prefixed_name: Some(name.clone()), key: general.key, resolved, read_only: true })
    };
    let general = config_catalogue::broker_keys().iter().filter_map(entry);
    Ok(general.chain(static_configs.iter().filter_map(listener_entry)).collect())
}

fn group_entries(
    context: &Context,
    metadata: &MetadataView,
    static_configs: &BTreeMap<String, String>,
    name: &str,
) -> Result<Vec<ConfigEntry>, ItemError> {
    if name.is_empty() {
        return Err(item_error(ErrorCode::INVALID_REQUEST, "Group name must not be empty"));
    }
    let node = context.broker.node.config.node;
    let entry = |key: &'static ConfigKey| {
        let resolved = metadata.image.resolve_group_config(name, key.name, node, static_configs)?;
        Some(ConfigEntry::new(key, resolved, false))
    };
    Ok(config_catalogue::group_keys().iter().filter_map(entry).collect())
}

/// Returns the cluster-wide dynamic overrides. Other settings are omitted, because they can differ between
/// brokers.
fn cluster_default_entries(metadata: &MetadataView) -> Vec<ConfigEntry> {
    let overrides = metadata.image.broker_overrides(None).iter();
    overrides
        .filter_map(|(name, value)| {
            let source = ConfigSource::DynamicDefaultBroker;
            let synonym = ConfigSynonym { name: name.clone(), value: Some(value.clone()), source };
            let resolved = ResolvedConfig { value: Some(value.clone()), source, synonyms: vec![synonym] };
            Some(ConfigEntry::new(config_catalogue::broker_key(name)?, resolved, false))
        })
        .collect()
}

/// Returns this node's static configuration, completed with the values that were determined at startup, such
/// as the node id and the listener address.
fn effective_static_configs(config: &BrokerConfig) -> BTreeMap<String, String> {
    let mut static_configs = config.broker_config.clone();
    let address = format!("{}://{}:{}", config.protocol, config.advertised.host, config.advertised.port);
    let derived = [
        ("node.id", Some(config.node.to_string())),
        ("broker.id", Some(config.node.to_string())),
        ("broker.rack", config.rack.clone()),
        ("listeners", Some(address.clone())),
        ("advertised.listeners", Some(address)),
        ("chronik.fetch.from.followers", Some(config.fetch_from_followers.to_string())),
        ("chronik.fetch.follower.max.wait.ms", Some(config.gate_cap_ms.to_string())),
    ];
    for (name, value) in derived {
        if let Some(value) = value {
            static_configs.entry(name.to_owned()).or_insert(value);
        }
    }
    static_configs
}

fn to_config_result(request: &DescribeConfigsRequest, entry: ConfigEntry) -> DescribeConfigsResourceResult {
    let name = entry.name().to_owned();
    let ConfigEntry { key, resolved, read_only, .. } = entry;
    let is_sensitive = key.sensitive || key.name == "super.users";
    let redact = |value: Option<String>| if is_sensitive { None } else { value };
    let synonyms = if request.include_synonyms { resolved.synonyms } else { Vec::new() };
    let synonym = |synonym: ConfigSynonym| DescribeConfigsSynonym {
        name: synonym.name,
        value: redact(synonym.value),
        source: synonym.source as i8,
    };
    DescribeConfigsResourceResult {
        name,
        value: redact(resolved.value),
        read_only,
        config_source: resolved.source as i8,
        is_sensitive,
        synonyms: synonyms.into_iter().map(synonym).collect(),
        config_type: key.kind as i8,
        documentation: request.include_documentation.then(|| key.documentation()),
    }
}

fn item_error(code: ErrorCode, message: &str) -> ItemError {
    ItemError { code, message: message.to_owned() }
}
