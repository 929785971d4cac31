//! Applies CreatePartitions commands. A request is validated with Kafka's checks in Kafka's order, and the
//! new partitions are then assigned to brokers.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{NodeId, TopicId};

use crate::apply::checks::find_duplicates;
use crate::apply::topics::{
    build_manual_assignment, build_placement, check_partition_limit, resolve_partition_count,
    resolve_replication_factor, unknown_topic_error,
};
use crate::assignment::Assignment;
use crate::command::{CreatePartitions, MorePartitions, TopicRef};
use crate::controller_state::ControllerState;
use crate::image::Topic;
use crate::item_error::ItemError;

/// Adds partitions to each topic independently and returns one result per topic.
pub(crate) fn create(
    state: &mut ControllerState,
    create: &CreatePartitions,
) -> Vec<Result<TopicId, ItemError>> {
    let duplicates = find_duplicates(create.topics.iter().map(|topic| topic.name.as_str()));
    let add_to_topic = |topic: &MorePartitions| {
        if duplicates.contains(topic.name.as_str()) {
            return Err(ItemError::new(ErrorCode::INVALID_REQUEST, "Duplicate topic name."));
        }
        add_partitions(state, topic, &create.live)
    };
    create.topics.iter().map(add_to_topic).collect()
}

fn add_partitions(
    state: &mut ControllerState,
    request: &MorePartitions,
    live: &[NodeId],
) -> Result<TopicId, ItemError> {
    let existing = state.image.topic(&request.name);
    let topic =
        existing.cloned().ok_or_else(|| unknown_topic_error(&TopicRef::Name(request.name.clone())))?;
    let current_count = topic.partitions.len();
    let requested_count = usize::try_from(request.count).unwrap_or(0);
    if requested_count <= current_count {
        let message = if requested_count == current_count {
            format!("Topic already has {current_count} partition(s).")
        } else {
            format!(
                "The topic {} currently has {current_count} partition(s); {} would not be an increase.",
                request.name, request.count
            )
        };
        return Err(ItemError::new(ErrorCode::INVALID_PARTITIONS, message));
    }
    resolve_partition_count(request.count, 1)?;
    let added = requested_count - current_count;
    // Replicas that an ongoing reassignment is adding do not count toward the replication factor.
    let factor = topic.partitions.first().map_or(1, Assignment::replication_factor);
    // A vacancy is a replica that was lost when its broker was removed. New partitions start with the same
    // vacancies as the topic's first partition.
    let first = || topic.partitions.iter().take(1);
    let vacancies: Vec<NodeId> = first().flat_map(Assignment::unfilled).collect();
    // The first partition already has the replicas that it is gaining because the cluster has grown.
    let gaining = first().map(Assignment::gained_replicas).sum::<usize>();
    let replicas = factor + gaining - first().flat_map(Assignment::vacancies).count();
    let mut partitions = match &request.assignments {
        Some(manual_assignments) => {
            let partitions = build_manual_assignments(state, added, replicas, manual_assignments)?;
            check_partition_limit(state, added)?;
            partitions
        }
        None => assign_replicas(state, live, added, replicas)?,
    };
    for assignment in &mut partitions {
        vacancies.iter().for_each(|node| assignment.record_displaced_replica(*node, None));
    }
    state.cursor = state.cursor.wrapping_add(added as u64);
    let partitions = topic.partitions.iter().cloned().chain(partitions).collect();
    let id = topic.id;
    state.image.put_topic(Topic { partitions, ..Topic::clone(&topic) });
    Ok(id)
}

fn build_manual_assignments(
    state: &ControllerState,
    added: usize,
    replicas: usize,
    manual_assignments: &[Vec<NodeId>],
) -> Result<Vec<Assignment>, ItemError> {
    if manual_assignments.len() != added {
        return Err(ItemError::new(
            ErrorCode::INVALID_REPLICA_ASSIGNMENT,
            format!(
                "Attempted to add {added} additional partition(s), but only {} assignment(s) were specified.",
                manual_assignments.len()
            ),
        ));
    }
    manual_assignments.iter().map(|nodes| build_manual_assignment(state, nodes, replicas)).collect()
}

fn assign_replicas(
    state: &ControllerState,
    live: &[NodeId],
    added: usize,
    replicas: usize,
) -> Result<Vec<Assignment>, ItemError> {
    let placement = build_placement(state, live);
    let requested_factor = i16::try_from(replicas).unwrap_or(i16::MAX);
    let replicas = resolve_replication_factor(requested_factor, requested_factor, placement.broker_count())?;
    // Check before assigning, because a small request can ask for millions of partitions.
    check_partition_limit(state, added)?;
    let cursors = (0..added).map(|partition| state.cursor.wrapping_add(partition as u64));
    let assign =
        |cursor| Assignment::initial(placement.choose_replicas(cursor, replicas), &state.image.brokers);
    Ok(cursors.map(assign).collect())
}
