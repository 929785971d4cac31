//! Applies AlterConfigs and IncrementalAlterConfigs commands. The changes to one resource are atomic: if one
//! is invalid, none is applied.

use std::collections::BTreeMap;

use crate::apply::checks::{find_duplicates, not_registered_error};
use crate::apply::topics::unknown_topic_error;
use crate::command::{
    AlterConfigs, ConfigChange, ConfigOp, ConfigOpKind, ConfigResource, ConfigUpdate, TopicRef,
};
use crate::config_catalogue::{self, ConfigKey, ConfigKind, ConfigRules};
use crate::controller_state::ControllerState;
use crate::image::{MetaImage, Topic};
use crate::item_error::ItemError;
use crate::limits;
use chronik_wire::error_code::ErrorCode;

type Overrides = BTreeMap<String, String>;

/// Alters each resource independently and returns one result per resource.
pub(crate) fn alter(
    state: &mut ControllerState,
    alter: &AlterConfigs,
) -> Vec<(ConfigResource, Result<(), ItemError>)> {
    let duplicates = find_duplicates(alter.resources.iter().map(|change| &change.resource));
    let apply_to_resource = |change: &ConfigChange| {
        if duplicates.contains(&change.resource) {
            return Err(ItemError::new(
                ErrorCode::INVALID_REQUEST,
                "Each resource must appear at most once.",
            ));
        }
        alter_resource(state, change, alter.rules)
    };
    let outcomes: Vec<_> = alter.resources.iter().map(apply_to_resource).collect();
    alter.resources.iter().map(|change| change.resource.clone()).zip(outcomes).collect()
}

fn alter_resource(
    state: &mut ControllerState,
    change: &ConfigChange,
    rules: ConfigRules,
) -> Result<(), ItemError> {
    match &change.resource {
        ConfigResource::Topic(name) => {
            let topic =
                state.image.topic(name).ok_or_else(|| unknown_topic_error(&TopicRef::Name(name.clone())))?;
            for name in change.change.setting_names() {
                config_catalogue::check_topic_key_level(name, state.image.level)?;
            }
            let configs = overrides_after_change(&topic.configs, change, rules)?;
            let topic = Topic { configs, ..Topic::clone(topic) };
            state.image.put_topic(topic);
        }
        ConfigResource::Broker(node) => {
            if let Some(id) = node.filter(|id| !state.image.brokers.contains_key(id)) {
                return Err(not_registered_error(id));
            }
            for name in change.change.setting_names() {
                config_catalogue::check_broker_key_level(name, state.image.level)?;
            }
            let configs = overrides_after_change(state.image.broker_overrides(*node), change, rules)?;
            state.image.set_broker_overrides(*node, configs);
        }
        ConfigResource::Group(group) => {
            check_group_id_and_limit(&state.image, group)?;
            for name in change.change.setting_names() {
                config_catalogue::check_group_key_level(name, state.image.level)?;
            }
            let configs = overrides_after_change(state.image.group_overrides(group), change, rules)?;
            state.image.set_group_overrides(group.clone(), configs);
        }
    }
    Ok(())
}

/// Checks that the group id is valid and that the limit on groups with overrides would not be exceeded.
fn check_group_id_and_limit(image: &MetaImage, group: &str) -> Result<(), ItemError> {
    let reject = |message: String| Err(ItemError::new(ErrorCode::INVALID_REQUEST, message));
    if group.is_empty() {
        return reject("Default group resources are not allowed.".to_owned());
    }
    if group.len() > limits::GROUP_ID_BYTES_MAX {
        return reject(format!("The group ID is longer than {} bytes.", limits::GROUP_ID_BYTES_MAX));
    }
    let is_new = image.group_overrides(group).is_empty();
    if is_new && image.configured_groups().len() >= limits::CONFIGURED_GROUPS_MAX {
        return reject(format!(
            "The limit of {} groups with their own configs has been reached. Delete the configs of unused groups.",
            limits::CONFIGURED_GROUPS_MAX
        ));
    }
    Ok(())
}

/// Returns the overrides that result from applying `change` to `current`. Each value is validated in
/// isolation; the checks that span several keys or depend on a broker are in
/// `config_catalogue::pre_proposal`.
///
/// # Errors
/// A key is unknown or repeated, a value is invalid, an operation does not apply to the key's type, or the
/// resource would have too many overrides.
pub(crate) fn overrides_after_change(
    current: &Overrides,
    change: &ConfigChange,
    rules: ConfigRules,
) -> Result<Overrides, ItemError> {
    let ConfigChange { resource, change } = change;
    let configs = match change {
        ConfigUpdate::Replace(configs) => build_replacement_overrides(configs)?,
        ConfigUpdate::Incremental(ops) => apply_incremental_ops(current, ops, resource)?,
    };
    if configs.len() > limits::CONFIGS_PER_RESOURCE_MAX {
        return Err(invalid_config_error(format!(
            "The resource would have {} configs, but the limit is {}.",
            configs.len(),
            limits::CONFIGS_PER_RESOURCE_MAX
        )));
    }
    // Existing values were validated when they were set, so only new and changed values are validated now.
    for (name, value) in configs.iter().filter(|(name, value)| current.get(*name) != Some(*value)) {
        match resource {
            ConfigResource::Topic(_) => config_catalogue::check_topic_config(name, value)?,
            ConfigResource::Broker(node) => {
                config_catalogue::check_dynamic_broker_config(name, value, node.is_some(), rules)?
            }
            ConfigResource::Group(_) => config_catalogue::check_group_config(name, value)?,
        }
    }
    Ok(configs)
}

fn build_replacement_overrides(configs: &[(String, Option<String>)]) -> Result<Overrides, ItemError> {
    reject_duplicate_keys(configs.iter().map(|(name, _)| name.as_str()))?;
    let mut overrides = Overrides::new();
    for (name, value) in configs {
        overrides.insert(name.clone(), require_value(name, value)?.to_owned());
    }
    Ok(overrides)
}

fn apply_incremental_ops(
    current: &Overrides,
    ops: &[ConfigOp],
    resource: &ConfigResource,
) -> Result<Overrides, ItemError> {
    reject_duplicate_keys(ops.iter().map(|op| op.name.as_str()))?;
    let mut overrides = current.clone();
    for op in ops {
        let key = find_key(resource, &op.name)?;
        match op.kind {
            ConfigOpKind::Set => {
                overrides.insert(op.name.clone(), require_value(&op.name, &op.value)?.to_owned());
            }
            ConfigOpKind::Delete => {
                overrides.remove(&op.name);
            }
            ConfigOpKind::Append | ConfigOpKind::Subtract => {
                let list = apply_list_op(key, overrides.get(&op.name), op)?;
                overrides.insert(op.name.clone(), list);
            }
        }
    }
    Ok(overrides)
}

/// Returns the value of a list after an APPEND or SUBTRACT operation. As in Kafka, the operation starts from
/// the default if there is no override.
fn apply_list_op(key: &ConfigKey, current: Option<&String>, op: &ConfigOp) -> Result<String, ItemError> {
    if key.kind != ConfigKind::List {
        let operation = if op.kind == ConfigOpKind::Subtract { "SUBTRACT" } else { "APPEND" };
        return Err(invalid_config_error(format!(
            "Can't {operation} to key {} because its type is not LIST.",
            op.name
        )));
    }
    let split_list = |text: &str| -> Vec<String> {
        text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect()
    };
    let mut list = split_list(current.map_or(key.default.unwrap_or(""), String::as_str));
    let operands = split_list(require_value(&op.name, &op.value)?);
    if op.kind == ConfigOpKind::Subtract {
        list.retain(|part| !operands.contains(part));
    } else {
        for part in operands {
            if !list.contains(&part) {
                list.push(part);
            }
        }
    }
    Ok(list.join(","))
}

fn find_key(resource: &ConfigResource, name: &str) -> Result<&'static ConfigKey, ItemError> {
    match resource {
        ConfigResource::Topic(_) => {
            config_catalogue::topic_key(name).ok_or_else(|| config_catalogue::unknown_topic_key_error(name))
        }
        ConfigResource::Broker(_) => config_catalogue::controller_broker_key(name)
            .ok_or_else(|| config_catalogue::unknown_broker_key_error(name)),
        ConfigResource::Group(_) => {
            config_catalogue::group_key(name).ok_or_else(|| config_catalogue::unknown_group_key_error(name))
        }
    }
}

fn require_value<'a>(name: &str, value: &'a Option<String>) -> Result<&'a str, ItemError> {
    value.as_deref().ok_or_else(|| {
        ItemError::new(ErrorCode::INVALID_REQUEST, format!("Null value not supported for : {name}"))
    })
}

fn reject_duplicate_keys<'a>(names: impl Iterator<Item = &'a str>) -> Result<(), ItemError> {
    match find_duplicates(names).first() {
        Some(_) => Err(ItemError::new(ErrorCode::INVALID_REQUEST, "Error due to duplicate config keys")),
        None => Ok(()),
    }
}

fn invalid_config_error(message: String) -> ItemError {
    ItemError::new(ErrorCode::INVALID_CONFIG, message)
}
