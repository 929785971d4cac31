//! Reads and changes settings, for `chronik configs`, `chronik-server cluster configs` and the checks of `rebalance`.

use std::fmt;

use chronik_wire::api::Request;
use chronik_wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
};
use chronik_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use serde::Serialize;
use serde_json::{Value, json};

use crate::client::Client;
use crate::console::Report;
use crate::error::{Error, Result, check_code};
use crate::format;

/// The resource types, config operations and config sources of the Kafka protocol.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const GROUP: i8 = 32;
const SET: i8 = 0;
const DELETE: i8 = 1;
const DYNAMIC_TOPIC_CONFIG: i8 = 1;
const DYNAMIC_BROKER_CONFIG: i8 = 2;
const DYNAMIC_DEFAULT_BROKER_CONFIG: i8 = 3;
const STATIC_BROKER_CONFIG: i8 = 4;
const DEFAULT_CONFIG: i8 = 5;
const DYNAMIC_GROUP_CONFIG: i8 = 8;

const HIDDEN: &str = "(hidden)";

/// What has settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource<'a> {
    /// The defaults of all brokers.
    Cluster,
    Broker(i32),
    Topic(&'a str),
    Group(&'a str),
}

impl Resource<'_> {
    fn type_and_name(self) -> (i8, String) {
        match self {
            Resource::Cluster => (BROKER, String::new()),
            Resource::Broker(node) => (BROKER, node.to_string()),
            Resource::Topic(name) => (TOPIC, name.to_owned()),
            Resource::Group(name) => (GROUP, name.to_owned()),
        }
    }

    /// Returns the source of the values that are set for this resource at run time.
    fn dynamic_source(self) -> i8 {
        match self {
            Resource::Cluster => DYNAMIC_DEFAULT_BROKER_CONFIG,
            Resource::Broker(_) => DYNAMIC_BROKER_CONFIG,
            Resource::Topic(_) => DYNAMIC_TOPIC_CONFIG,
            Resource::Group(_) => DYNAMIC_GROUP_CONFIG,
        }
    }

    /// Fails immediately for an unknown topic or broker, whose errors would otherwise be retried.
    fn check_exists(self, client: &mut Client) -> Result {
        match self {
            Resource::Topic(name) => client.find_topic(name).map(drop),
            Resource::Broker(node) => {
                client.retry(Client::read_nodes)?;
                if client.is_running(node) {
                    return Ok(());
                }
                let running = format::join(client.nodes.keys(), ", ");
                Err(Error::Failed(format!("broker {node} is not running; the running brokers are {running}")))
            }
            Resource::Cluster | Resource::Group(_) => Ok(()),
        }
    }

    /// Sends a request about this resource. Only a broker itself serves its own settings.
    fn request<R: Request>(self, client: &mut Client, request: &R) -> Result<R::Response> {
        match self {
            Resource::Broker(node) => client.request(node, request),
            _ => client.request_any(request),
        }
    }
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Resource::Cluster => write!(formatter, "all brokers"),
            Resource::Broker(node) => write!(formatter, "broker {node}"),
            Resource::Topic(name) => write!(formatter, "topic {name}"),
            Resource::Group(name) => write!(formatter, "group {name}"),
        }
    }
}

/// Prints the settings that have been set at run time for a topic or for all brokers.
///
/// # Errors
/// The settings cannot be read.
pub fn list(client: &mut Client, resource: Resource) -> Result {
    resource.check_exists(client)?;
    let configs = read_dynamic(client, resource)?;
    let to_rows = |hidden: Option<&str>| -> Vec<Value> {
        let to_row = |config: &DescribeConfigsResourceResult| {
            let value = if config.is_sensitive { hidden } else { config.value.as_deref() };
            json!({"name": config.name, "value": value, "sensitive": config.is_sensitive})
        };
        configs.iter().map(to_row).collect()
    };
    let lines = client.console.format_table(&to_rows(Some(HIDDEN)), &["name", "value"])?;
    client.console.print(&Report::new(&to_rows(None), lines))
}

/// The options of [`list_with_sources`].
#[derive(Debug, Clone, Default)]
pub struct ListOptions {
    /// List only the names that contain this text. Unless it is empty, it implies `all`.
    pub search: String,
    /// Include the settings that have their default value.
    pub all: bool,
    /// Do not report how many settings were left out.
    pub quiet: bool,
}

#[derive(Serialize)]
struct SettingRow<'a> {
    name: &'a str,
    value: Option<&'a str>,
    source: &'static str,
    sensitive: bool,
    read_only: bool,
}

/// Prints the effective settings, including inherited ones, and the source of each value.
///
/// # Errors
/// The settings cannot be read.
pub fn list_with_sources(client: &mut Client, resource: Resource, options: &ListOptions) -> Result {
    resource.check_exists(client)?;
    let configs = read(client, resource, None)?;
    let (mut rows, mut table, mut omitted) = (Vec::new(), Vec::new(), 0_usize);
    for config in configs.iter().filter(|config| config.name.contains(&options.search)) {
        if config.config_source == DEFAULT_CONFIG && !options.all && options.search.is_empty() {
            omitted += 1;
            continue;
        }
        let (name, sensitive) = (config.name.as_str(), config.is_sensitive);
        let (source, short_source) = source_names(config.config_source);
        let value = config.value.as_deref().filter(|_| !sensitive);
        rows.push(SettingRow { name, value, source, sensitive, read_only: config.read_only });
        let shown = if sensitive { Some(HIDDEN) } else { value };
        table.push(json!({"name": name, "value": shown, "source": short_source}));
    }
    let lines = client.console.format_table(&table, &["name", "value", "source"])?;
    client.console.print(&Report::new(&rows, lines))?;
    if omitted == 0 || options.quiet {
        return Ok(());
    }
    let notice = format!("{resource} has {omitted} more settings at their defaults; use --all to show them");
    client.console.notice(&notice)
}

/// Returns Kafka's name of a config source, and a short name that fits next to a setting in a terminal.
fn source_names(source: i8) -> (&'static str, &'static str) {
    match source {
        DYNAMIC_TOPIC_CONFIG => ("DYNAMIC_TOPIC_CONFIG", "topic"),
        DYNAMIC_BROKER_CONFIG => ("DYNAMIC_BROKER_CONFIG", "broker"),
        DYNAMIC_DEFAULT_BROKER_CONFIG => ("DYNAMIC_DEFAULT_BROKER_CONFIG", "cluster"),
        STATIC_BROKER_CONFIG => ("STATIC_BROKER_CONFIG", "static"),
        DEFAULT_CONFIG => ("DEFAULT_CONFIG", "default"),
        DYNAMIC_GROUP_CONFIG => ("DYNAMIC_GROUP_CONFIG", "group"),
        _ => ("UNKNOWN", "unknown"),
    }
}

/// Sets the given values, and leaves all others unchanged.
///
/// # Errors
/// The cluster rejects a setting. Nothing has changed then.
pub fn set(client: &mut Client, resource: Resource, settings: Vec<(String, String)>) -> Result {
    resource.check_exists(client)?;
    let to_change = |(name, value)| AlterableConfig { name, config_operation: SET, value: Some(value) };
    alter(client, resource, "set", settings.into_iter().map(to_change).collect())
}

/// Resets settings to their inherited values.
///
/// # Errors
/// The cluster rejects a name. Nothing has changed then.
pub fn unset(client: &mut Client, resource: Resource, names: Vec<String>) -> Result {
    resource.check_exists(client)?;
    match read_dynamic(client, resource) {
        // The cluster accepts any name here, so a misspelt one would otherwise go unnoticed.
        Ok(current) => {
            for name in names.iter().filter(|name| current.iter().all(|config| config.name != **name)) {
                client.console.notice(&format!("warning: {name} is not set for {resource}"))?;
            }
        }
        // An ACL can deny reading the settings to a user who may change them.
        Err(Error::Kafka { .. }) => {}
        Err(error) => return Err(error),
    }
    let to_change = |name| AlterableConfig { name, config_operation: DELETE, value: None };
    alter(client, resource, "unset", names.into_iter().map(to_change).collect())
}

fn read_dynamic(client: &mut Client, resource: Resource) -> Result<Vec<DescribeConfigsResourceResult>> {
    let mut configs = read(client, resource, None)?;
    configs.retain(|config| config.config_source == resource.dynamic_source());
    Ok(configs)
}

fn alter(client: &mut Client, resource: Resource, verb: &str, configs: Vec<AlterableConfig>) -> Result {
    // Only the names are printed, because a value may be a password.
    let names: Vec<String> = configs.iter().map(|config| config.name.clone()).collect();
    let (resource_type, resource_name) = resource.type_and_name();
    let resources = vec![AlterConfigsResource { resource_type, resource_name, configs }];
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
    let action = format!("changing the settings of {resource}");
    client.retry(|client| {
        let results = resource.request(client, &request)?.responses;
        results
            .iter()
            .try_for_each(|result| check_code(result.error_code, &action, result.error_message.as_deref()))
    })?;
    let line = format!("{verb} {} for {resource}", format::join(&names, ", "));
    client.console.print(&Report::new(&json!({verb: names}), vec![line]))
}

/// Returns the effective value of a numeric setting, if the resource has it.
pub(crate) fn read_number(client: &mut Client, resource: Resource, name: &str) -> Result<Option<usize>> {
    let configs = read(client, resource, Some(vec![name.to_owned()]))?;
    Ok(configs.into_iter().find(|config| config.name == name).and_then(|config| config.value?.parse().ok()))
}

/// Returns the settings in the order of their names.
fn read(
    client: &mut Client,
    resource: Resource,
    configuration_keys: Option<Vec<String>>,
) -> Result<Vec<DescribeConfigsResourceResult>> {
    let (resource_type, resource_name) = resource.type_and_name();
    let resources = vec![DescribeConfigsResource { resource_type, resource_name, configuration_keys }];
    let request = DescribeConfigsRequest { resources, ..Default::default() };
    client.retry(|client| {
        let mut result = resource.request(client, &request)?.results.pop().unwrap_or_default();
        check_code(
            result.error_code,
            &format!("reading the settings of {resource}"),
            result.error_message.as_deref(),
        )?;
        result.configs.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(result.configs)
    })
}
