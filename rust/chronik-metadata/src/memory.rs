//! Rejects the changes to the metadata that would not fit into a node's memory limit. The leader checks this with its
//! own limit before it appends a command; it is never checked when a command is applied.

use chronik_wire::error_code::ErrorCode;

use crate::apply::reassignments::replica_counts_by_broker;
use crate::apply::topics::{INTERNAL_TOPICS, SCHEMAS_TOPIC};
use crate::command::{Action, ConfigUpdate};
use crate::controller::Controller;
use crate::controller_state::ControllerState;
use crate::image::MetaImage;
use crate::item_error::ItemError;
use crate::{apply, limits, size};

impl Controller {
    /// Checks that the result of `action` fits into a memory limit. `limit_for_batch` returns the limit that a value of
    /// `max.message.bytes` needs.
    ///
    /// # Errors
    /// POLICY_VIOLATION, with the limit that the action needs.
    pub fn check_memory_limit(
        &self,
        action: &Action,
        limit_bytes: usize,
        limit_for_batch: fn(usize) -> usize,
    ) -> Result<(), ItemError> {
        check_limit(&self.state, action, limit_bytes, limit_for_batch)
    }
}

fn check_limit(
    state: &ControllerState,
    action: &Action,
    limit_bytes: usize,
    limit_for_batch: fn(usize) -> usize,
) -> Result<(), ItemError> {
    let settings_bytes_max = limits::SETTINGS_BYTES_MAX.min(limit_bytes / limits::SETTINGS_MEMORY_FACTOR);
    let needs = [
        size::excess_settings_bytes(state, action, settings_bytes_max).map(|bytes| {
            (
                bytes * limits::SETTINGS_MEMORY_FACTOR,
                format!("{bytes} bytes of settings, ACLs, quotas and credentials"),
            )
        }),
        excess_replicas(state, action, limit_bytes / limits::REPLICA_LIMIT_BYTES)
            .map(|count| (count * limits::REPLICA_LIMIT_BYTES, format!("{count} replicas on one node"))),
        largest_batch(action).map(|bytes| (limit_for_batch(bytes), format!("batches of {bytes} bytes"))),
    ];
    let Some((needed_bytes, cause)) = needs.into_iter().flatten().find(|(bytes, _)| *bytes > limit_bytes)
    else {
        return Ok(());
    };
    let (needed_mib, limit_mib) = (needed_bytes.div_ceil(1 << 20), limit_bytes >> 20);
    let message = format!(
        "The memory limit of {limit_mib} MiB is too small for {cause}. Set --memory-limit to at least {needed_mib}MiB \
         on every node."
    );
    Err(ItemError::new(ErrorCode::POLICY_VIOLATION, message))
}

/// Returns the most replicas that a node would have, if the action takes that number above `replicas_max`. Internal topics
/// are always created, because no group or transaction works without them.
fn excess_replicas(state: &ControllerState, action: &Action, replicas_max: usize) -> Option<usize> {
    let count = |partitions: i32| usize::try_from(partitions).unwrap_or(0);
    let added_max: usize = match action {
        Action::CreateTopics(create) => create
            .topics
            .iter()
            .filter(|topic| !INTERNAL_TOPICS.contains(&&*topic.name) && topic.name != SCHEMAS_TOPIC)
            .map(|topic| count(topic.partitions.max(create.defaults.partitions)).max(topic.assignments.len()))
            .sum(),
        Action::CreatePartitions(create) => create.topics.iter().map(|topic| count(topic.count)).sum(),
        _ => 0,
    };
    if added_max == 0 || state.image.partition_count() + added_max <= replicas_max {
        return None;
    }
    let most = |image: &MetaImage| replica_counts_by_broker(image).into_values().max().unwrap_or(0);
    let mut trial = state.clone();
    apply::apply_action(&mut trial, action);
    Some(most(&trial.image)).filter(|after| *after > most(&state.image).max(replicas_max))
}

/// Returns the largest batch size that the action sets.
fn largest_batch(action: &Action) -> Option<usize> {
    let size = |name: &str, value: &Option<String>| {
        value
            .as_ref()
            .filter(|_| matches!(name, "max.message.bytes" | "message.max.bytes"))?
            .trim()
            .parse()
            .ok()
    };
    let largest = |configs: &[(String, Option<String>)]| {
        configs.iter().filter_map(|(name, value)| size(name, value)).max()
    };
    match action {
        Action::CreateTopics(create) => {
            create.topics.iter().filter_map(|topic| largest(&topic.configs)).max()
        }
        Action::AlterConfigs(alter) => alter
            .resources
            .iter()
            .filter_map(|resource| match &resource.change {
                ConfigUpdate::Replace(configs) => largest(configs),
                ConfigUpdate::Incremental(ops) => ops.iter().filter_map(|op| size(&op.name, &op.value)).max(),
            })
            .max(),
        _ => None,
    }
}
