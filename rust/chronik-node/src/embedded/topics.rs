//! Creates and deletes topics through the handlers that serve Kafka clients, and transfers and awaits
//! partition leadership.

use std::time::Instant;

use chronik_broker::Hosts;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest, CreateTopicsResponse,
};
use chronik_wire::messages::delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse};
use chronik_wire::types::{NodeId, PartitionKey};

use super::error::{ClusterError, timeout_error};
use super::node_record::RunState;
use super::nodes::{Nodes, known_leader, live_states_on_shard};
use super::requests::{execute_request, kafka_error};
use super::shards::Shards;
use crate::launch;
use crate::limits;

const CREATE_VERSION: i16 = 7;
const DELETE_VERSION: i16 = 5;

/// Creates a topic. `None` selects the broker's default.
pub(super) fn create(
    shards: &Shards,
    name: &str,
    partitions: Option<i32>,
    replication_factor: Option<i16>,
    config: &std::collections::BTreeMap<String, String>,
) -> Result<(), ClusterError> {
    let configs = config
        .iter()
        .map(|(name, value)| CreatableTopicConfig { name: name.clone(), value: Some(value.clone()) });
    let creation = CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: name.to_owned(),
            num_partitions: partitions.unwrap_or(-1),
            replication_factor: replication_factor.unwrap_or(-1),
            configs: configs.collect(),
            ..CreatableTopic::default()
        }],
        timeout_ms: limits::ADMIN_TIMEOUT.as_millis() as i32,
        ..CreateTopicsRequest::default()
    };
    let response: CreateTopicsResponse =
        execute_request(shards, &creation, CREATE_VERSION, "a CreateTopics request")?;
    let result = response.topics.into_iter().next();
    let (code, message) = result
        .map_or((ErrorCode::UNKNOWN_SERVER_ERROR, None), |result| (result.error_code, result.error_message));
    match code {
        ErrorCode::NONE => Ok(()),
        ErrorCode::TOPIC_ALREADY_EXISTS => Err(ClusterError::TopicExists { topic: name.to_owned() }),
        code => Err(kafka_error(format!("creating topic {name:?}"), code, message)),
    }
}

pub(super) fn delete(shards: &Shards, name: &str) -> Result<(), ClusterError> {
    let deletion = DeleteTopicsRequest {
        topic_names: vec![name.to_owned()],
        timeout_ms: limits::ADMIN_TIMEOUT.as_millis() as i32,
        ..DeleteTopicsRequest::default()
    };
    let response: DeleteTopicsResponse =
        execute_request(shards, &deletion, DELETE_VERSION, "a DeleteTopics request")?;
    let result = response.responses.into_iter().next();
    let (code, message) = result
        .map_or((ErrorCode::UNKNOWN_SERVER_ERROR, None), |result| (result.error_code, result.error_message));
    match code {
        ErrorCode::NONE => Ok(()),
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => Err(ClusterError::UnknownTopic { topic: name.to_owned() }),
        code => Err(kafka_error(format!("deleting topic {name:?}"), code, message)),
    }
}

/// Makes a replica the leader of a partition. Returns when every live node reports it as the leader.
pub(super) fn transfer_leader(
    shards: &Shards,
    nodes: &Nodes,
    (topic, partition): (&str, i32),
    to: NodeId,
) -> Result<(), ClusterError> {
    match &*nodes.get(to)?.lock_run_state() {
        RunState::Running { frozen: false, .. } => {}
        RunState::Running { frozen: true, .. } => return Err(ClusterError::Frozen { node: to }),
        RunState::Down(_) => return Err(ClusterError::NotRunning { node: to }),
    }
    if nodes.get(to)?.is_disk_stalled() {
        return Err(ClusterError::DiskStalled { node: to });
    }
    let (key, replicas) = nodes.find_partition(topic, partition)?;
    if !replicas.contains(&to) {
        let replicas: Vec<String> = replicas.iter().map(ToString::to_string).collect();
        let (topic, replicas) = (topic.to_owned(), replicas.join(", "));
        return Err(ClusterError::NotAReplica { node: to, topic, partition, replicas });
    }
    let deadline = Instant::now() + limits::ADMIN_TIMEOUT;
    while Instant::now() < deadline {
        let from = await_leader(shards, nodes, key, &election_wait_label(topic, partition))?;
        if from != to {
            request_transfer(shards, key, from, to)?;
        }
        // The leader may abort a transfer, for example when the target lags. The loop then requests it again.
        let moved = shards.wait_for(limits::TRANSFER_RETRY_INTERVAL, move |shard| {
            let states = live_states_on_shard(shard);
            let all_agree =
                states.iter().all(|state| known_leader(std::slice::from_ref(state), key) == Some(to));
            all_agree.then_some(())
        })?;
        if moved.is_some() {
            return Ok(());
        }
    }
    let what = format!("the transfer of partition {partition} of {topic:?} to node {to}");
    Err(timeout_error(
        &what,
        limits::ADMIN_TIMEOUT,
        "check that the node is running, connected and caught up",
    ))
}

fn request_transfer(
    shards: &Shards,
    key: PartitionKey,
    from: NodeId,
    to: NodeId,
) -> Result<(), ClusterError> {
    let index = Hosts::shard_of(key, shards.ports().len());
    shards.call(index, "a leader transfer", move |shard| {
        if let Some(hosted) = shard.hosted_node(from) {
            // An error means that the leadership has moved in the meantime. The caller checks again.
            let _ = hosted.host.borrow_mut().transfer_leader(key, to);
        }
        launch::ready_future(())
    })
}

/// Describes the election of a partition's leader, for a timeout error.
pub(super) fn election_wait_label(topic: &str, partition: i32) -> String {
    format!("the election of a leader for partition {partition} of {topic:?}")
}

/// Returns the leader of a partition, and waits for an election that is in progress. `election` describes the
/// wait in the timeout error.
pub(super) fn await_leader(
    shards: &Shards,
    nodes: &Nodes,
    key: PartitionKey,
    election: &str,
) -> Result<NodeId, ClusterError> {
    if let Some(leader) = known_leader(&nodes.live_states(), key) {
        return Ok(leader);
    }
    let found = shards
        .wait_for(limits::LEADER_TIMEOUT, move |shard| known_leader(&live_states_on_shard(shard), key))?;
    found.ok_or_else(|| {
        let hint = "check that a majority of its replicas is running and connected";
        timeout_error(election, limits::LEADER_TIMEOUT, hint)
    })
}
