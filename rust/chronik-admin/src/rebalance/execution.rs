//! Executes a plan: starts its reassignments, waits for them, and elects the preferred leaders.

use std::time::Instant;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use chronik_wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use chronik_wire::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;

use super::plan::Move;
use super::scope::Scope;
use crate::client::Client;
use crate::error::{Error, Result, check_code};
use crate::partitions::{Reassignments, TopicPartition, index_reassignments};
use crate::storage::{Storages, read_storage, replica_size};
use crate::{format, limits};

pub(super) fn execute(client: &mut Client, scope: &mut Scope, moves: &[Move]) -> Result {
    for batch in moves.chunks(limits::BATCH_PARTITIONS_MAX) {
        client.retry(|client| start_reassignments(client, batch))?;
    }
    await_reassignments(client, scope)?;
    client.retry(|client| check_targets_reached(client, scope, moves))?;
    elect_preferred_leaders(client, scope)
}

fn start_reassignments(client: &mut Client, batch: &[Move]) -> Result {
    let to_partition = |planned: &Move| ReassignablePartition {
        partition_index: planned.key.partition,
        replicas: Some(planned.new_replicas.clone()),
    };
    let to_topic = |moves: &[Move]| ReassignableTopic {
        name: moves[0].key.topic.clone(),
        partitions: moves.iter().map(to_partition).collect(),
    };
    let topics = batch.chunk_by(|a, b| a.key.topic == b.key.topic).map(to_topic).collect();
    let response = client.request_controller(|timeout_ms| AlterPartitionReassignmentsRequest {
        timeout_ms,
        allow_replication_factor_change: true,
        topics,
    })?;
    check_code(response.error_code, "reassigning partitions", response.error_message.as_deref())?;
    for topic in &response.responses {
        // A topic may have been deleted since the plan was made.
        for result in topic
            .partitions
            .iter()
            .filter(|result| result.error_code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
        {
            let action = format!("reassigning {}/{}", topic.name, result.partition_index);
            check_code(result.error_code, &action, result.error_message.as_deref())?;
        }
    }
    Ok(())
}

/// Returns the reassignments in progress, without those that cannot finish or are outside the scope.
pub(super) fn list_reassignments(client: &mut Client, scope: &mut Scope) -> Result<Reassignments> {
    let mut running = client.retry(|client| {
        let response = client.request_controller(|timeout_ms| ListPartitionReassignmentsRequest {
            timeout_ms,
            topics: None,
        })?;
        check_code(response.error_code, "listing reassignments", response.error_message.as_deref())?;
        Ok(index_reassignments(response))
    })?;
    if !running.is_empty() {
        let movable = scope.read(client, &running)?.movable;
        running.retain(|key, _| movable.contains_key(key));
    }
    Ok(running)
}

/// Waits without a deadline, because a large or throttled partition can take hours.
pub(super) fn await_reassignments(client: &mut Client, scope: &mut Scope) -> Result {
    let console = client.console;
    let mut running = list_reassignments(client, scope)?;
    let total = estimate_bytes_left(client, &running)?;
    let mut noticed_at = Instant::now();
    while !running.is_empty() {
        if console.can_show_progress()? {
            console.show_progress((total - estimate_bytes_left(client, &running)?).max(0), total)?;
        } else if noticed_at.elapsed() >= limits::NOTICE_INTERVAL {
            noticed_at = Instant::now();
            let left = format::size(estimate_bytes_left(client, &running)?);
            console.notice(&format!("moving {}, {left} left", format::count(running.len(), "partition")))?;
        }
        console.sleep(limits::POLL_INTERVAL)?;
        running = list_reassignments(client, scope)?;
    }
    console.clear_progress()
}

/// Estimates how much the new replicas still have to copy, from the sizes of all replicas.
fn estimate_bytes_left(client: &mut Client, running: &Reassignments) -> Result<i64> {
    let mut storages = Storages::new();
    for node in Vec::from_iter(client.nodes.keys().copied()) {
        match read_storage(client, node) {
            Ok(storage) => storages.extend([(node, storage)]),
            Err(Error::Unavailable(_)) => {}
            Err(error) => return Err(error),
        }
    }
    let mut left = 0;
    for (key, moving) in running {
        let size = |node: &i32| replica_size(&storages, *node, key);
        let largest = moving.replicas.iter().map(size).max().unwrap_or(0);
        left += moving.adding_replicas.iter().map(|node| largest - size(node)).sum::<i64>();
    }
    Ok(left)
}

fn check_targets_reached(client: &mut Client, scope: &mut Scope, moves: &[Move]) -> Result {
    let partitions = scope.read_movable(client)?;
    let is_missed = |planned: &&Move| {
        partitions.get(&planned.key).is_some_and(|now| now.replica_nodes != planned.new_replicas)
    };
    match moves.iter().find(is_missed) {
        // The metadata of the responding node may only be behind.
        Some(Move { key, .. }) => Err(Error::Unavailable(format!(
            "the move of {key} was cancelled or replaced; run the command again"
        ))),
        None => Ok(()),
    }
}

/// Repeats the elections until all have succeeded, because a replica that is catching up cannot lead yet.
fn elect_preferred_leaders(client: &mut Client, scope: &mut Scope) -> Result {
    let (mut backoff, mut fewest) = (client.backoff(), usize::MAX);
    loop {
        let partitions = scope.read_movable(client)?;
        let mut left = Vec::new();
        for (key, partition) in &partitions {
            let preferred = partition.replica_nodes.first().filter(|node| **node != partition.leader_id);
            left.extend(preferred.map(|node| (key, node, partition.isr_nodes.contains(node))));
        }
        let Some((key, node, _)) = left.first() else { return Ok(()) };
        if left.len() < fewest {
            (backoff, fewest) = (client.backoff(), left.len());
        } else {
            backoff.wait(Error::Unavailable(format!("node {node} cannot lead {key} yet")))?;
        }
        let eligible: Vec<_> =
            left.iter().filter(|(_, _, is_in_sync)| *is_in_sync).map(|(key, ..)| *key).collect();
        for batch in eligible.chunks(limits::BATCH_PARTITIONS_MAX) {
            client.retry(|client| request_elections(client, batch))?;
        }
    }
}

fn request_elections(client: &mut Client, batch: &[&TopicPartition]) -> Result {
    let to_topic = |keys: &[&TopicPartition]| TopicPartitions {
        topic: keys[0].topic.clone(),
        partitions: keys.iter().map(|key| key.partition).collect(),
    };
    let topic_partitions = Some(batch.chunk_by(|a, b| a.topic == b.topic).map(to_topic).collect());
    let response = client.request_controller(|timeout_ms| ElectLeadersRequest {
        topic_partitions,
        timeout_ms,
        ..Default::default()
    })?;
    check_code(response.error_code, "electing the preferred leaders", None)
}
