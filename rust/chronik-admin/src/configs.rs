//! Reads and changes settings, for `chronik-server cluster configs` and the checks of `rebalance`.

use std::fmt;

use chronik_wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
};
use chronik_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use serde_json::{Value, json};

use crate::client::Client;
use crate::console::Report;
use crate::error::{Result, check_code};
use crate::format;

/// The resource types, config operations and config sources of the Kafka protocol.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const SET: i8 = 0;
const DELETE: i8 = 1;
const DYNAMIC_TOPIC_CONFIG: i8 = 1;
const DYNAMIC_DEFAULT_BROKER_CONFIG: i8 = 3;

/// What has settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource<'a> {
    /// The defaults of all brokers.
    Cluster,
    Broker(i32),
    Topic(&'a str),
}

impl Resource<'_> {
    fn type_and_name(self) -> (i8, String) {
        match self {
            Resource::Cluster => (BROKER, String::new()),
            Resource::Broker(node) => (BROKER, node.to_string()),
            Resource::Topic(name) => (TOPIC, name.to_owned()),
        }
    }

    /// Fails immediately for an unknown topic, whose error code would otherwise be retried.
    fn check_exists(self, client: &mut Client) -> Result {
        if let Resource::Topic(name) = self {
            client.find_topic(name)?;
        }
        Ok(())
    }
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Resource::Cluster => write!(formatter, "all brokers"),
            Resource::Broker(node) => write!(formatter, "broker {node}"),
            Resource::Topic(name) => write!(formatter, "topic {name}"),
        }
    }
}

/// Prints the settings that have been set at run time for a topic or for all brokers.
///
/// # Errors
/// The settings cannot be read.
pub fn list(client: &mut Client, resource: Resource) -> Result {
    let mut configs = read_dynamic(client, resource)?;
    configs.sort_by(|a, b| a.name.cmp(&b.name));
    let to_rows = |hidden: Option<&str>| -> Vec<Value> {
        let to_row = |config: &DescribeConfigsResourceResult| {
            let value = if config.is_sensitive { hidden } else { config.value.as_deref() };
            json!({"name": config.name, "value": value, "sensitive": config.is_sensitive})
        };
        configs.iter().map(to_row).collect()
    };
    let lines = client.console.format_table(&to_rows(Some("(hidden)")), &["name", "value"])?;
    client.console.print(&Report::new(&to_rows(None), lines))
}

/// Sets the given values, and leaves all others unchanged.
///
/// # Errors
/// The cluster rejects a setting. Nothing has changed then.
pub fn set(client: &mut Client, resource: Resource, settings: Vec<(String, String)>) -> Result {
    let to_change = |(name, value)| AlterableConfig { name, config_operation: SET, value: Some(value) };
    alter(client, resource, "set", settings.into_iter().map(to_change).collect())
}

/// Resets settings to their inherited values.
///
/// # Errors
/// The cluster rejects a name. Nothing has changed then.
pub fn unset(client: &mut Client, resource: Resource, names: Vec<String>) -> Result {
    let current = read_dynamic(client, resource)?;
    // The cluster accepts any name here, so a misspelt one would otherwise go unnoticed.
    for name in names.iter().filter(|name| current.iter().all(|config| config.name != **name)) {
        client.console.notice(&format!("warning: {name} is not set for {resource}"))?;
    }
    let to_change = |name| AlterableConfig { name, config_operation: DELETE, value: None };
    alter(client, resource, "unset", names.into_iter().map(to_change).collect())
}

fn read_dynamic(client: &mut Client, resource: Resource) -> Result<Vec<DescribeConfigsResourceResult>> {
    resource.check_exists(client)?;
    let source =
        if resource == Resource::Cluster { DYNAMIC_DEFAULT_BROKER_CONFIG } else { DYNAMIC_TOPIC_CONFIG };
    let mut configs = read(client, resource, None)?;
    configs.retain(|config| config.config_source == source);
    Ok(configs)
}

fn alter(client: &mut Client, resource: Resource, verb: &str, configs: Vec<AlterableConfig>) -> Result {
    resource.check_exists(client)?;
    // Only the names are printed, because a value may be a password.
    let names: Vec<String> = configs.iter().map(|config| config.name.clone()).collect();
    let (resource_type, resource_name) = resource.type_and_name();
    let resources = vec![AlterConfigsResource { resource_type, resource_name, configs }];
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
    let action = format!("changing the settings of {resource}");
    client.retry(|client| {
        let results = client.request_any(&request)?.responses;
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

fn read(
    client: &mut Client,
    resource: Resource,
    configuration_keys: Option<Vec<String>>,
) -> Result<Vec<DescribeConfigsResourceResult>> {
    let (resource_type, resource_name) = resource.type_and_name();
    let resources = vec![DescribeConfigsResource { resource_type, resource_name, configuration_keys }];
    let request = DescribeConfigsRequest { resources, ..Default::default() };
    client.retry(|client| {
        let mut response = match resource {
            // A broker's settings must be requested from that broker.
            Resource::Broker(node) => client.request(node, &request)?,
            _ => client.request_any(&request)?,
        };
        let result = response.results.pop().unwrap_or_default();
        check_code(
            result.error_code,
            &format!("reading the settings of {resource}"),
            result.error_message.as_deref(),
        )?;
        Ok(result.configs)
    })
}
