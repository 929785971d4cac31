//! Applies the command that creates topics. A new topic is validated with Kafka's checks in
//! Kafka's order, and its partitions are then assigned to brokers.

use std::collections::BTreeMap;

use chronik_wire::types::{NodeId, TopicId};

use super::checks::{check_not_draining, check_replica_list, find_duplicates};
use crate::assignment::{Assignment, DisplacedReplica};
use crate::command::{CreateTopics, NewTopic, TopicDefaults, TopicRef};
use crate::config_catalogue;
use crate::controller_state::ControllerState;
use crate::image::{MetaImage, Topic};
use crate::item_error::ItemError;
use crate::limits;
use crate::old_rules;
use crate::placement::Placement;
use crate::reply::CreatedTopic;
use chronik_wire::error_code::ErrorCode;

/// Creates each topic independently and returns one result per topic.
pub(crate) fn create(
    state: &mut ControllerState,
    create: &CreateTopics,
) -> Vec<(String, Result<CreatedTopic, ItemError>)> {
    let duplicates = find_duplicates(create.topics.iter().map(|topic| topic.name.as_str()));
    let create_unless_duplicate = |topic: &NewTopic| {
        if duplicates.contains(topic.name.as_str()) {
            return Err(ItemError::new(ErrorCode::INVALID_REQUEST, "Duplicate topic name."));
        }
        create_topic(state, topic, &create.live, create.defaults)
    };
    let outcomes: Vec<_> = create.topics.iter().map(create_unless_duplicate).collect();
    create.topics.iter().map(|topic| topic.name.clone()).zip(outcomes).collect()
}

fn create_topic(
    state: &mut ControllerState,
    topic: &NewTopic,
    live: &[NodeId],
    defaults: TopicDefaults,
) -> Result<CreatedTopic, ItemError> {
    check_topic_name(&topic.name)?;
    check_name_and_id_unused(state, topic)?;
    let configs = parse_configs(topic)?;
    configs.keys().try_for_each(|name| config_catalogue::check_topic_key_level(name, state.image.level))?;
    let partitions = if topic.assignments.is_empty() {
        assign_replicas(state, topic, live, defaults)?
    } else {
        let partitions = build_manual_assignments(state, topic)?;
        check_cluster_limits(state, partitions.len())?;
        partitions
    };

    // A manual assignment also advances the round-robin cursor, which counts all created partitions.
    state.cursor = state.cursor.wrapping_add(partitions.len() as u64);
    let created = CreatedTopic {
        id: topic.id,
        partitions: partitions.len() as i32,
        replication_factor: partitions.first().map_or(0, |assignment| assignment.replicas.len() as i16),
    };
    state.image.put_topic(Topic { name: topic.name.as_str().into(), id: topic.id, partitions, configs });
    Ok(created)
}

/// The topics that brokers create for their own use. As in Kafka, other topics may also begin with `__`;
/// client test suites rely on that.
pub const INTERNAL_TOPICS: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__share_group_state"];
/// The name of the Schema Registry's topic. A topic with this name is internal only if it has [`TopicId::SCHEMAS`].
pub const SCHEMAS_TOPIC: &str = "__schemas";

impl Topic {
    /// Whether the brokers created the topic for their own use.
    pub fn is_internal(&self) -> bool {
        INTERNAL_TOPICS.contains(&&*self.name) || self.id == TopicId::SCHEMAS
    }
}

/// The names of the metadata log in chronik and in Kafka. No topic may have either name.
const METADATA_LOG_NAMES: [&str; 2] = ["__meta", "__cluster_metadata"];

/// Checks that `name` is valid for a new topic: it must be legal and not reserved.
///
/// # Errors
/// INVALID_TOPIC_EXCEPTION, with the rule that the name violates.
pub fn check_topic_name(name: &str) -> Result<(), ItemError> {
    check_legal_topic_name(name)?;
    if METADATA_LOG_NAMES.contains(&name) {
        return Err(illegal_name_error(&format!("'{name}' is reserved for the metadata log")));
    }
    Ok(())
}

/// Checks that `name` is a legal topic name. Reserved names are accepted.
///
/// # Errors
/// INVALID_TOPIC_EXCEPTION, with the rule that the name violates.
pub fn check_legal_topic_name(name: &str) -> Result<(), ItemError> {
    // Truncate the name so that an oversized name does not produce an oversized message.
    let truncated_name = || -> String { name.escape_debug().take(limits::TOPIC_NAME_BYTES_MAX).collect() };
    let reason = if name.is_empty() {
        "the empty string is not allowed".to_owned()
    } else if name == "." || name == ".." {
        format!("'{name}' is not allowed")
    } else if name.len() > limits::TOPIC_NAME_BYTES_MAX {
        format!(
            "the length of '{}' is longer than the max allowed length {}",
            truncated_name(),
            limits::TOPIC_NAME_BYTES_MAX
        )
    } else if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-')) {
        format!(
            "'{}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'",
            truncated_name()
        )
    } else {
        return Ok(());
    };
    Err(illegal_name_error(&reason))
}

fn illegal_name_error(reason: &str) -> ItemError {
    ItemError::new(ErrorCode::INVALID_TOPIC_EXCEPTION, format!("Topic name is invalid: {reason}"))
}

fn check_name_and_id_unused(state: &ControllerState, topic: &NewTopic) -> Result<(), ItemError> {
    if state.image.topic(&topic.name).is_some() {
        let message = format!("Topic '{}' already exists.", topic.name);
        return Err(ItemError::new(ErrorCode::TOPIC_ALREADY_EXISTS, message));
    }
    check_not_pending(&state.image, &TopicRef::Name(topic.name.clone()))?;
    let reserved = topic.id == TopicId::ZERO || topic.id == TopicId::META;
    if reserved || state.image.topic_by_id(topic.id).is_some() {
        let message = format!("Topic ID {} is reserved or already in use. Retry the request.", topic.id);
        return Err(ItemError::new(ErrorCode::INVALID_REQUEST, message));
    }
    Ok(())
}

fn parse_configs(topic: &NewTopic) -> Result<BTreeMap<String, String>, ItemError> {
    let reject = |message: String| Err(ItemError::new(ErrorCode::INVALID_CONFIG, message));
    if topic.configs.len() > limits::CONFIGS_PER_RESOURCE_MAX {
        return reject(format!(
            "The request sets {} configs, but a topic can have at most {}.",
            topic.configs.len(),
            limits::CONFIGS_PER_RESOURCE_MAX
        ));
    }
    let mut configs = BTreeMap::new();
    for (name, value) in &topic.configs {
        let Some(value) = value else {
            return reject(format!("Null value not supported for topic configs: {name}"));
        };
        config_catalogue::check_topic_config(name, value)?;
        configs.insert(name.clone(), value.clone());
    }
    Ok(configs)
}

fn assign_replicas(
    state: &ControllerState,
    topic: &NewTopic,
    live: &[NodeId],
    defaults: TopicDefaults,
) -> Result<Vec<Assignment>, ItemError> {
    let placement = build_placement(state, live);
    let (mut default, mut awaited) = (defaults.replication_factor, 0);
    if topic.replication_factor == -1 && !old_rules::fixes_default_replication_factor(state.image.level) {
        let full = usize::try_from(default).unwrap_or(limits::REPLICATION_FACTOR_DEFAULT);
        awaited = full.min(limits::REPLICAS_MAX).saturating_sub(placement.broker_count().max(1));
        default = if awaited > 0 { placement.broker_count().max(1) as i16 } else { default };
    }
    let replicas = resolve_replication_factor(topic.replication_factor, default, placement.broker_count())?;
    let partitions = resolve_partition_count(topic.partitions, defaults.partitions)?;
    // Check before assigning, because a small request can ask for millions of partitions.
    check_cluster_limits(state, partitions)?;
    let cursors = (0..partitions).map(|partition| state.cursor.wrapping_add(partition as u64));
    let assign = |cursor| Assignment {
        displaced: vec![DisplacedReplica::AWAITED; awaited],
        ..Assignment::initial(placement.choose_replicas(cursor, replicas), &state.image.brokers)
    };
    Ok(cursors.map(assign).collect())
}

/// Returns the placement for new partitions. Draining brokers are excluded, and leaders are chosen among the
/// live brokers.
pub(crate) fn build_placement<'a>(state: &'a ControllerState, live: &[NodeId]) -> Placement<'a> {
    let candidates = state.image.brokers.values().filter(|broker| !state.image.is_draining(broker.id));
    let racks = candidates.map(|broker| (broker.id, broker.rack.as_deref()));
    // A broker on a replaced disk that has not been admitted cannot vote. Treat it as not live, so that it is
    // not chosen as a leader.
    let has_vote = |id: &NodeId| state.image.is_eligible_voter(*id);
    let all_brokers = state.image.brokers.keys().copied();
    let live: Vec<NodeId> = if live.is_empty() {
        all_brokers.filter(has_vote).collect()
    } else {
        live.iter().copied().filter(has_vote).collect()
    };
    Placement::new(racks, &live, state.image.level)
}

pub(crate) fn resolve_replication_factor(
    requested: i16,
    default: i16,
    brokers: usize,
) -> Result<usize, ItemError> {
    let effective = match (requested, default) {
        (-1, -1) => limits::REPLICATION_FACTOR_DEFAULT.min(brokers).try_into().unwrap_or(i16::MAX),
        (-1, default) => default,
        (requested, _) => requested,
    };
    let max = brokers.min(limits::REPLICAS_MAX);
    match usize::try_from(effective) {
        Ok(count) if (1..=max).contains(&count) => Ok(count),
        _ => Err(ItemError::new(
            ErrorCode::INVALID_REPLICATION_FACTOR,
            invalid_replication_factor_message(effective, brokers),
        )),
    }
}

/// Explains why a replication factor is impossible with this number of brokers.
fn invalid_replication_factor_message(factor: i16, brokers: usize) -> String {
    let reason = match usize::try_from(factor) {
        Ok(0) | Err(_) => {
            return "Replication factor must be larger than 0, or -1 to use the default value.".to_owned();
        }
        Ok(count) if count > brokers => format!("only {brokers} broker(s) are registered"),
        Ok(_) => format!("a partition can have at most {} replicas", limits::REPLICAS_MAX),
    };
    format!(
        "Unable to replicate the partition {factor} time(s): The target replication factor of {factor} cannot be \
         reached because {reason}."
    )
}

pub(crate) fn resolve_partition_count(requested: i32, default: i32) -> Result<usize, ItemError> {
    let effective = if requested == -1 { default } else { requested };
    match usize::try_from(effective) {
        Ok(count) if (1..=limits::PARTITIONS_PER_TOPIC_MAX).contains(&count) => Ok(count),
        Ok(0) | Err(_) => Err(ItemError::new(
            ErrorCode::INVALID_PARTITIONS,
            "Number of partitions was set to an invalid non-positive value.",
        )),
        Ok(_) => Err(ItemError::new(
            ErrorCode::INVALID_PARTITIONS,
            format!(
                "Excessively large number of partitions per request. A topic can have at most {} partitions, \
                 not {effective}.",
                limits::PARTITIONS_PER_TOPIC_MAX
            ),
        )),
    }
}

fn build_manual_assignments(state: &ControllerState, topic: &NewTopic) -> Result<Vec<Assignment>, ItemError> {
    if topic.partitions != -1 || topic.replication_factor != -1 {
        let field = if topic.replication_factor == -1 { "numPartitions" } else { "replication factor" };
        return Err(ItemError::new(
            ErrorCode::INVALID_REQUEST,
            format!("A manual partition assignment was specified, but {field} was not set to -1."),
        ));
    }
    let reject = |message: String| Err(ItemError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
    resolve_partition_count(i32::try_from(topic.assignments.len()).unwrap_or(i32::MAX), 1)?;
    let by_index: BTreeMap<_, _> =
        topic.assignments.iter().map(|(index, replicas)| (*index, replicas)).collect();
    if let Some(index) = find_duplicates(topic.assignments.iter().map(|(index, _)| *index)).first() {
        return reject(format!("Found multiple manual partition assignments for partition {index}"));
    }
    let expected_count = topic.assignments.first().map_or(0, |(_, replicas)| replicas.len());
    let mut partitions = Vec::with_capacity(by_index.len());
    for (expected, (index, replicas)) in (0..).zip(by_index) {
        if index.0 != expected {
            return reject(format!(
                "partitions should be a consecutive 0-based integer sequence, but partition {expected} is missing"
            ));
        }
        partitions.push(build_manual_assignment(state, replicas, expected_count)?);
    }
    Ok(partitions)
}

/// Validates the manually assigned replicas of a new partition and returns its assignment. The list must have
/// exactly `expected_count` brokers.
pub(crate) fn build_manual_assignment(
    state: &ControllerState,
    replicas: &[NodeId],
    expected_count: usize,
) -> Result<Assignment, ItemError> {
    check_replica_list(&state.image, replicas)?;
    check_not_draining(&state.image, replicas)?;
    if replicas.len() != expected_count {
        let message = format!(
            "The manual partition assignment includes a partition with {} replica(s), but this is not consistent \
             with previous partitions, which have {expected_count} replica(s).",
            replicas.len()
        );
        return Err(ItemError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
    }
    Ok(Assignment::initial(replicas.to_vec(), &state.image.brokers))
}

fn check_cluster_limits(state: &ControllerState, partitions: usize) -> Result<(), ItemError> {
    let reject = |message: String| Err(ItemError::new(ErrorCode::POLICY_VIOLATION, message));
    if state.image.topic_count() >= limits::TOPICS_MAX {
        return reject(format!(
            "The cluster has reached its limit of {} topics. Delete unused topics first.",
            limits::TOPICS_MAX
        ));
    }
    check_partition_limit(state, partitions)
}

/// Checks that `added` more partitions would not exceed the cluster's partition limit.
pub(crate) fn check_partition_limit(state: &ControllerState, added: usize) -> Result<(), ItemError> {
    let total = state.image.partition_count() + added;
    if total > limits::PARTITIONS_MAX {
        let message = format!(
            "The cluster would have {total} partitions, but the limit is {}. Delete unused topics first.",
            limits::PARTITIONS_MAX
        );
        return Err(ItemError::new(ErrorCode::POLICY_VIOLATION, message));
    }
    Ok(())
}

/// Fails with the retriable REQUEST_TIMED_OUT while the deletion of `topic` is pending. Clients would take
/// TOPIC_ALREADY_EXISTS or UNKNOWN_TOPIC_OR_PARTITION for the success of an earlier attempt.
pub(super) fn check_not_pending(image: &MetaImage, topic: &TopicRef) -> Result<(), ItemError> {
    let Some((name, _)) = image.pending_deletion(topic) else { return Ok(()) };
    Err(ItemError::new(
        ErrorCode::REQUEST_TIMED_OUT,
        format!("Topic '{name}' is marked for deletion. Retry later."),
    ))
}

/// Returns the error for a topic that does not exist: UNKNOWN_TOPIC_OR_PARTITION for a name, UNKNOWN_TOPIC_ID
/// for an id.
pub(crate) fn unknown_topic_error(topic: &TopicRef) -> ItemError {
    match topic {
        TopicRef::Name(_) => ItemError::new(
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            "This server does not host this topic-partition.",
        ),
        TopicRef::Id(id) => ItemError::new(
            ErrorCode::UNKNOWN_TOPIC_ID,
            format!("This server does not host this topic ID. No topic has the ID {id}."),
        ),
    }
}
