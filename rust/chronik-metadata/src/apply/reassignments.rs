//! Applies the commands that change where replicas are: starting, cancelling and completing reassignments,
//! draining a broker, and replacing members whose disk was replaced or whose data is corrupt.
//!
//! These commands move no data; they only record the desired membership, called the target. The `assignment`
//! module describes how a Raft group reaches its target, and the `removal` module describes the removal of a
//! broker.

use std::collections::BTreeMap;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{NodeId, PartitionKey};

use super::checks::{check_not_draining, check_replica_list, not_registered_error};
use crate::assignment::{Assignment, DisplacedReplica};
use crate::command::{AlterReassignment, AlterReassignments, ArrivedPartition, DamagedReplica, DrainBroker};
use crate::controller_state::ControllerState;
use crate::image::{MetaImage, Topic};
use crate::item_error::ItemError;
use crate::old_rules;
use crate::reply::ReplyBody;

/// Starts, replaces or cancels each reassignment independently and returns one result per partition.
pub(crate) fn alter(state: &mut ControllerState, alter: &AlterReassignments) -> Vec<Result<(), ItemError>> {
    let keep_replication_factor = !alter.allow_replication_factor_change;
    alter
        .partitions
        .iter()
        .map(|partition| alter_partition(state, partition, keep_replication_factor))
        .collect()
}

fn alter_partition(
    state: &mut ControllerState,
    request: &AlterReassignment,
    keep_replication_factor: bool,
) -> Result<(), ItemError> {
    let topic = state.image.topic(&request.topic).cloned();
    let Some((topic, current)) =
        topic.and_then(|topic| Some((topic.clone(), topic.partition(request.partition)?.clone())))
    else {
        let message = match state.image.topic(&request.topic) {
            Some(_) => format!("Unable to find partition {}:{}.", request.topic, request.partition),
            None => format!("Unable to find a topic named {}.", request.topic),
        };
        return Err(ItemError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message));
    };
    let mut assignment = current;
    match &request.replicas {
        None if !assignment.is_reassigning() => {
            return Err(ItemError::new(
                ErrorCode::NO_REASSIGNMENT_IN_PROGRESS,
                format!(
                    "No partition reassignment is in progress. There is nothing to cancel for {}-{}.",
                    request.topic, request.partition
                ),
            ));
        }
        None => {
            check_not_draining(&state.image, &assignment.original_replicas())?;
            assignment.cancel_reassignment(&state.image.brokers);
        }
        Some(target) => {
            check_target_replicas(&state.image, target)?;
            let factor = assignment.replication_factor();
            if keep_replication_factor && target.len() != factor {
                return Err(ItemError::new(
                    ErrorCode::INVALID_REPLICATION_FACTOR,
                    format!("The replication factor is changed from {factor} to {}", target.len()),
                ));
            }
            assignment.start_reassignment(target, &state.image.brokers);
            // An explicit target also sets the replication factor. A mere move leaves it open.
            assignment
                .displaced
                .retain(|replica| *replica == DisplacedReplica::AWAITED && target.len() == factor);
        }
    }
    put_assignments(&mut state.image, &topic, [(PartitionKey::new(topic.id, request.partition), assignment)]);
    Ok(())
}

fn check_target_replicas(image: &MetaImage, target: &[NodeId]) -> Result<(), ItemError> {
    check_replica_list(image, target)?;
    if let Some(draining_broker) = target.iter().find(|node| image.is_draining(**node)) {
        let message = format!(
            "The manual partition assignment includes broker {draining_broker}, which is being removed from \
             the cluster."
        );
        return Err(ItemError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
    }
    Ok(())
}

/// Completes the reassignments whose Raft groups have reached their target members. A report that does not
/// match the current target is stale and is ignored; the partition's leader reports again later.
pub(crate) fn complete(state: &mut ControllerState, completed: &[ArrivedPartition]) -> ReplyBody {
    for partition in completed {
        let Some(topic) = state.image.topic_by_id(partition.topic).cloned() else { continue };
        let Some(assignment) = topic.partition(partition.partition) else { continue };
        let mut target: Vec<_> =
            assignment.target_members().map(|member| (member.node, member.generation)).collect();
        target.sort_unstable();
        let mut reported = partition.members.clone();
        reported.sort_unstable();
        if assignment.is_reassigning() && target == reported {
            let mut assignment = assignment.clone();
            assignment.complete_reassignment();
            assignment.prune_displaced(|node| state.image.is_draining(node));
            put_assignments(
                &mut state.image,
                &topic,
                [(PartitionKey::new(topic.id, partition.partition), assignment)],
            );
        }
    }
    ReplyBody::Done
}

/// Marks a broker as draining, which excludes it from new assignments, and reassigns its replicas to other
/// brokers. Fails if all other brokers are draining, or there are none.
///
/// If no other broker can take a replica, the partition keeps a vacancy for a broker that joins later.
pub(crate) fn start_draining_broker(
    state: &mut ControllerState,
    drain: &DrainBroker,
) -> Result<ReplyBody, ItemError> {
    let id = drain.id;
    if !state.image.brokers.contains_key(&id) {
        return Err(not_registered_error(id));
    }
    if !state.image.brokers.keys().any(|other| *other != id && !state.image.is_draining(*other)) {
        let message = format!("Broker {id} cannot be removed because it is the last broker of the cluster.");
        return Err(ItemError::new(ErrorCode::INVALID_REQUEST, message));
    }
    state.image.set_draining(id);
    let mut load = replica_counts_by_broker(&state.image);
    let topics: Vec<_> = state.image.topics().cloned().collect();
    for topic in topics {
        let mut moved = Vec::new();
        for (key, assignment) in topic.keyed_partitions() {
            let mut target: Vec<NodeId> = assignment.target_members().map(|member| member.node).collect();
            let Some(position) = target.iter().position(|node| *node == id) else { continue };
            let successor = choose_replacement_broker(&state.image, &target, &drain.live, &load);
            match successor {
                Some(new_broker) => {
                    target[position] = new_broker;
                    *load.entry(new_broker).or_default() += 1;
                }
                None => {
                    target.remove(position);
                }
            }
            if !target.is_empty() {
                let mut assignment = assignment.clone();
                assignment.start_reassignment(&target, &state.image.brokers);
                if !old_rules::forgets_displaced_replicas(state.image.level) {
                    assignment.record_displaced_replica(id, successor);
                }
                moved.push((key, assignment));
            }
        }
        put_assignments(&mut state.image, &topic, moved);
    }
    Ok(ReplyBody::Done)
}

/// Cancels the removal of a broker. The broker returns to the metadata group and gets its replicas back.
/// Replicas that have already moved come back too, unless the removal began at cluster level 1.
pub(crate) fn cancel_broker_removal(state: &mut ControllerState, id: NodeId) -> Result<ReplyBody, ItemError> {
    if !state.image.brokers.contains_key(&id) {
        return Err(not_registered_error(id));
    }
    if !state.image.is_draining(id) {
        let message = format!("Broker {id} is not being removed, so there is nothing to cancel.");
        return Err(ItemError::new(ErrorCode::NO_REASSIGNMENT_IN_PROGRESS, message));
    }
    state.image.clear_draining(id);
    let before = state.image.clone();
    let is_unrecorded = |assignment: &Assignment| {
        // A removal that began at cluster level 1 left no `DisplacedReplica` records of which replicas it
        // moved, so only its unfinished moves can be undone.
        let original = assignment.original_replicas();
        assignment.removing.contains(&id)
            && original.contains(&id)
            && !original.iter().any(|node| before.is_draining(*node))
    };
    update_matching_assignments(
        &mut state.image,
        |assignment| !assignment.displaced.is_empty() || assignment.removing.contains(&id),
        |assignment| {
            if !assignment.restore_displaced(id, &before.brokers) && is_unrecorded(assignment) {
                assignment.cancel_reassignment(&before.brokers);
            }
        },
    );
    fill_vacancies(&mut state.image, id);
    Ok(ReplyBody::Done)
}

/// Gives broker `id` a replica of each partition that has a vacancy and no replica on that broker. Does
/// nothing unless `MetaImage::is_eligible_voter` is true for the broker.
pub(crate) fn fill_vacancies(image: &mut MetaImage, id: NodeId) {
    if image.is_eligible_voter(id) {
        let brokers = image.brokers.clone();
        update_matching_assignments(
            image,
            |assignment| assignment.unfilled().next().is_some(),
            |assignment| assignment.fill_vacancy(id, &brokers),
        );
    }
}

/// Drops the `DisplacedReplica` records that were kept only so that a broker removal could be cancelled, now
/// that the removal has finished.
pub(crate) fn prune_displaced_replicas(image: &mut MetaImage) {
    let draining = image.draining().clone();
    update_matching_assignments(
        image,
        |assignment| !assignment.displaced.is_empty(),
        |assignment| assignment.prune_displaced(|node| draining.contains(&node)),
    );
}

/// Applies `update` to every assignment that matches `predicate`. Topics that do not change stay shared with
/// earlier images.
fn update_matching_assignments(
    image: &mut MetaImage,
    predicate: impl Fn(&Assignment) -> bool,
    update: impl Fn(&mut Assignment),
) {
    let selected = image.topics().filter(|topic| topic.partitions.iter().any(&predicate));
    for topic in selected.cloned().collect::<Vec<_>>() {
        let mut next = Topic::clone(&topic);
        next.partitions.iter_mut().filter(|assignment| predicate(assignment)).for_each(&update);
        if next != *topic {
            image.put_topic(next);
        }
    }
}

/// Returns the number of target replicas on each broker.
pub(crate) fn replica_counts_by_broker(image: &MetaImage) -> BTreeMap<NodeId, usize> {
    let mut load = BTreeMap::new();
    let members = image.topics().flat_map(|topic| &topic.partitions).flat_map(Assignment::target_members);
    members.for_each(|member| *load.entry(member.node).or_default() += 1);
    load
}

/// Chooses the broker that takes over a replica from a draining broker. In order of priority, it prefers a
/// live broker, a rack that the remaining replicas do not use, the fewest replicas, and the lowest id.
pub(super) fn choose_replacement_broker(
    image: &MetaImage,
    replicas: &[NodeId],
    live: &[NodeId],
    load: &BTreeMap<NodeId, usize>,
) -> Option<NodeId> {
    let rack = |node: &NodeId| image.brokers.get(node).and_then(|broker| broker.rack.as_deref());
    let remaining_racks: Vec<_> =
        replicas.iter().filter(|node| !image.is_draining(**node)).map(rack).collect();
    let candidates =
        image.brokers.keys().filter(|node| !replicas.contains(node) && !image.is_draining(**node));
    candidates.copied().min_by_key(|node| {
        let is_rack_used = rack(node).is_some() && remaining_racks.contains(&rack(node));
        (!live.is_empty() && !live.contains(node), is_rack_used, load.get(node).copied().unwrap_or(0), *node)
    })
}

/// Admits the disk that a broker is now registered with, so that its replicas may vote again. Each of the
/// broker's Raft members that belongs to another disk is replaced by a new member on this one.
pub(crate) fn admit_replaced_disk(state: &mut ControllerState, id: NodeId) -> Result<ReplyBody, ItemError> {
    if !state.image.brokers.contains_key(&id) {
        return Err(not_registered_error(id));
    }
    state.image.readmit_to_quorum(id);
    let topics: Vec<_> = state.image.topics().cloned().collect();
    for topic in topics {
        let mut changed = Vec::new();
        for (key, assignment) in topic.keyed_partitions() {
            let mut assignment = assignment.clone();
            if assignment.admit_replaced_disk(id, &state.image.brokers) {
                changed.push((key, assignment));
            }
        }
        put_assignments(&mut state.image, &topic, changed);
    }
    fill_vacancies(&mut state.image, id);
    Ok(ReplyBody::Done)
}

/// Replaces each corrupt replica of a broker with a new Raft member on the same disk.
///
/// A report with a stale generation is ignored. So is a replica on a replaced disk that has not been
/// admitted, because it has no vote and must not gain one this way.
pub(crate) fn replace_corrupt_replicas(
    state: &mut ControllerState,
    broker: NodeId,
    replicas: &[DamagedReplica],
) -> Result<ReplyBody, ItemError> {
    let registered = state.image.brokers.get(&broker).map(|broker| broker.directory);
    let Some(directory) = registered else { return Err(not_registered_error(broker)) };
    for corrupt in replicas {
        let Some(topic) = state.image.topic_by_id(corrupt.topic).cloned() else { continue };
        let Some(mut assignment) = topic.partition(corrupt.partition).cloned() else { continue };
        let admitted = assignment.member(broker).is_some_and(|member| member.directory == directory);
        if admitted && assignment.replace_member(broker, corrupt.generation, &state.image.brokers) {
            put_assignments(
                &mut state.image,
                &topic,
                [(PartitionKey::new(topic.id, corrupt.partition), assignment)],
            );
        }
    }
    Ok(ReplyBody::Done)
}

/// Stores a copy of `topic` with the given assignments replaced. Does nothing if `changed` is empty.
fn put_assignments(
    image: &mut MetaImage,
    topic: &Topic,
    changed: impl IntoIterator<Item = (PartitionKey, Assignment)>,
) {
    let mut next = topic.clone();
    let mut has_changes = false;
    for (key, assignment) in changed {
        let index = usize::try_from(key.partition.0).ok();
        if let Some(slot) = index.and_then(|index| next.partitions.get_mut(index)) {
            *slot = assignment;
            has_changes = true;
        }
    }
    if has_changes {
        image.put_topic(next);
    }
}
