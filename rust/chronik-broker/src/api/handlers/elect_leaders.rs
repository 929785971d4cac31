//! ElectLeaders (key 43), versions 0-2.
//!
//! Any node accepts the request. If a partition is not led by its preferred replica (the first in its replica
//! list), the current leader transfers leadership to that replica. The response is sent once this node knows
//! the new leader. A request without a partition list applies to all partitions, and its response omits those
//! that need no election.
//!
//! A transfer can fail for a moment: a new leader has not heard from the preferred replica yet, or Raft aborts the
//! transfer. Kafka's elections have no such failures, so clients do not retry, and the client's node does it for them.
//!
//! Errors, per partition:
//!
//! - ELECTION_NOT_NEEDED: the preferred replica is already the leader.
//! - PREFERRED_LEADER_NOT_AVAILABLE: the preferred replica is down, is not a voter or has a full disk, or the
//!   partition has no leader.
//! - REQUEST_TIMED_OUT: the transfer did not complete in time.
//!
//! An unclean election rebuilds a partition that has lost its majority (see `admin::unclean_elections`). On
//! success, the error message reports what may have been lost. It gets ELECTION_NOT_NEEDED while a majority is
//! alive, and ELIGIBLE_LEADERS_NOT_AVAILABLE if no replica can be elected.
//!
//! The election types from 100 on are the steps of `chronik-server repair` (see `admin::repair`).
//!
//! Version 1 adds the election type, and version 2 is flexible.
//!
//! Tests: tests/administration/elections.rs, tests/unclean_elections.rs.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_metadata::{MetaImage, Topic};
use chronik_replica::ReplicaError;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, PartitionResult, RepairAction, ReplicaElectionResult,
    TopicPartitions,
};
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};

use super::{Context, HandlerResult};
use crate::api::admin::repair;
use crate::api::admin::unclean_elections::{self, Consent};
use crate::limits;
use crate::state::connection::CloseReason;
use crate::state::runtime::timeout_at;

/// The election type that makes the preferred replica the leader.
const PREFERRED: i8 = 0;
/// The election type that rebuilds a partition without a majority, and may lose records.
const UNCLEAN: i8 = 1;
/// The first version with an election type. Earlier versions always request a preferred election.
const ELECTION_TYPE_FROM: i16 = 1;
/// The ElectLeaders version that is used to forward partitions to their leaders.
const FORWARD_VERSION: i16 = 2;

pub(crate) async fn handle(
    context: Context,
    request: ElectLeadersRequest,
) -> HandlerResult<ElectLeadersResponse> {
    let partition_count: usize =
        request.topic_partitions.iter().flatten().map(|topic| topic.partitions.len()).sum();
    if partition_count > limits::REQUEST_PARTITIONS_MAX {
        return Err(CloseReason::TooManyItems("too many partitions in ElectLeaders request"));
    }
    let election_type = if context.version < ELECTION_TYPE_FROM { PREFERRED } else { request.election_type };
    if let Some(action) = RepairAction::from_code(election_type) {
        // Boxed, so that this rare case does not enlarge the future of every request.
        return match Box::pin(repair::serve(&context, action, &request)).await {
            Ok(repairs) => Ok(Some(ElectLeadersResponse { repairs, ..Default::default() })),
            Err(code) => error_response(code),
        };
    }
    if ![PREFERRED, UNCLEAN].contains(&election_type) {
        return error_for_each_partition(request, ErrorCode::INVALID_REQUEST);
    }
    let deadline_ms = context.deadline_ms(request.timeout_ms);
    let mut gate_deadline = context.metadata_gate_deadline();
    gate_deadline.at_ms = gate_deadline.at_ms.min(deadline_ms);
    if context.broker.controller.pass_metadata_gate_by(gate_deadline).await.is_err() {
        return error_response(ErrorCode::REQUEST_TIMED_OUT);
    }
    let image = context.broker.node.image();
    let is_all_partitions = request.topic_partitions.is_none();
    let requested = request.topic_partitions.unwrap_or_else(|| all_partitions(&image));
    let partitions: Vec<(&str, i32)> = requested
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic.as_str(), *index)))
        .collect();
    let outcomes = if election_type == UNCLEAN {
        elect_unclean(&context, &image, &partitions, request.allow_empty, deadline_ms).await
    } else {
        elect_preferred(&context, &image, &partitions, deadline_ms).await
    };
    let mut results: Vec<ReplicaElectionResult> = Vec::new();
    for ((topic, partition_id), (error_code, message)) in partitions.into_iter().zip(outcomes) {
        if is_all_partitions && error_code == ErrorCode::ELECTION_NOT_NEEDED {
            continue;
        }
        let error_message = message.or_else(|| match error_code {
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION if image.topic(topic).is_none() => {
                Some(format!("No such topic as {topic}"))
            }
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
                Some(format!("No such partition as {topic}-{partition_id}"))
            }
            _ => error_message_for(error_code).map(str::to_owned),
        });
        let result = PartitionResult { partition_id, error_code, error_message };
        match results.last_mut().filter(|last| last.topic == topic) {
            Some(last) => last.partition_result.push(result),
            None => results
                .push(ReplicaElectionResult { topic: topic.to_owned(), partition_result: vec![result] }),
        }
    }
    let response = ElectLeadersResponse { replica_election_results: results, ..Default::default() };
    Ok(Some(response))
}

/// The error code of one partition, and its message unless that follows from the code.
type Outcome = (ErrorCode, Option<String>);

async fn elect_preferred(
    context: &Context,
    image: &MetaImage,
    partitions: &[(&str, i32)],
    deadline_ms: u64,
) -> Vec<Outcome> {
    let mut elections: Vec<PartitionElection> = partitions
        .iter()
        .map(|(topic, index)| PartitionElection::new(context, image, topic, *index))
        .collect();
    let runtime = &context.broker.runtime;
    let retry_ms = if context.connection.is_forwarded { 0 } else { limits::ELECTION_RETRIES_MS };
    let last_attempt_ms = deadline_ms.min(runtime.now_ms() + retry_ms);
    while runtime.now_ms() + limits::ELECTION_ATTEMPT_MS < last_attempt_ms {
        let attempt_end_ms = runtime.now_ms() + limits::ELECTION_ATTEMPT_MS;
        run_elections(context, &mut elections, attempt_end_ms).await;
        if !elections.iter().any(|election| election.may_succeed_later(context)) {
            break;
        }
        runtime.sleep_until(attempt_end_ms).await;
        for election in elections.iter_mut().filter(|election| election.may_succeed_later(context)) {
            election.plan(context, ErrorCode::NONE);
        }
    }
    run_elections(context, &mut elections, deadline_ms).await;
    elections
        .iter()
        .map(|election| (election.outcome.unwrap_or(ErrorCode::REQUEST_TIMED_OUT), None))
        .collect()
}

async fn elect_unclean(
    context: &Context,
    image: &MetaImage,
    partitions: &[(&str, i32)],
    allow_empty: bool,
    deadline_ms: u64,
) -> Vec<Outcome> {
    let key_of = |(topic, index): &(&str, i32)| {
        let key = PartitionKey::new(image.topic(topic)?.id, PartitionIndex(*index));
        image.assignment(key).map(|_| key)
    };
    let mut keys: Vec<PartitionKey> = partitions.iter().filter_map(key_of).collect();
    keys.sort_unstable();
    keys.dedup();
    let results =
        unclean_elections::elect(&context.broker, &keys, allow_empty, Consent::AcceptLoss, deadline_ms).await;
    let outcome = |key: Option<PartitionKey>| match key.and_then(|key| results.get(&key)) {
        Some(Ok(plan)) => (ErrorCode::NONE, Some(plan.report())),
        Some(Err(error)) => (error.code, Some(error.message.clone())),
        None => (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None),
    };
    partitions.iter().map(key_of).map(outcome).collect()
}

fn error_for_each_partition(
    request: ElectLeadersRequest,
    error_code: ErrorCode,
) -> HandlerResult<ElectLeadersResponse> {
    let partition = |partition_id| PartitionResult { partition_id, error_code, ..Default::default() };
    let topic = |topic: TopicPartitions| ReplicaElectionResult {
        topic: topic.topic,
        partition_result: topic.partitions.into_iter().map(partition).collect(),
    };
    let replica_election_results = request.topic_partitions.into_iter().flatten().map(topic).collect();
    Ok(Some(ElectLeadersResponse { error_code, replica_election_results, ..Default::default() }))
}

fn error_response(error_code: ErrorCode) -> HandlerResult<ElectLeadersResponse> {
    Ok(Some(ElectLeadersResponse { error_code, ..ElectLeadersResponse::default() }))
}

fn all_partitions(image: &MetaImage) -> Vec<TopicPartitions> {
    let topic = |topic: &Arc<Topic>| TopicPartitions {
        topic: topic.name.to_string(),
        partitions: topic.keyed_partitions().map(|(key, _)| key.partition.0).collect(),
    };
    image.topics().map(topic).collect()
}

/// The preferred election for one requested partition.
struct PartitionElection {
    topic: String,
    partition: i32,
    /// The partition and its preferred replica, unless the partition is unknown.
    target: Option<(PartitionKey, NodeId)>,
    /// The result, or `None` while the election is in progress.
    outcome: Option<ErrorCode>,
    /// The leadership transfer to perform, or `None` if the result was known from the start.
    transfer: Option<LeaderTransfer>,
}

#[derive(Clone, Copy)]
struct LeaderTransfer {
    key: PartitionKey,
    from: NodeId,
    to: NodeId,
}

impl PartitionElection {
    fn new(context: &Context, image: &MetaImage, topic: &str, partition: i32) -> PartitionElection {
        let target = image.topic(topic).and_then(|topic| {
            let key = PartitionKey::new(topic.id, PartitionIndex(partition));
            Some((key, *topic.partition(key.partition)?.replicas.first()?))
        });
        let mut election =
            PartitionElection { topic: topic.to_owned(), partition, target, outcome: None, transfer: None };
        election.plan(context, ErrorCode::ELECTION_NOT_NEEDED);
        election
    }

    /// Plans the next attempt. `if_leading` is the result if the preferred replica is the leader already.
    fn plan(&mut self, context: &Context, if_leading: ErrorCode) {
        (self.outcome, self.transfer) = match plan_leader_transfer(context, self.target) {
            Ok(transfer) => (None, Some(transfer)),
            Err(ErrorCode::ELECTION_NOT_NEEDED) => (Some(if_leading), None),
            Err(code) => (Some(code), None),
        };
    }

    /// Whether the last attempt has failed although the node of the preferred replica is alive.
    fn may_succeed_later(&self, context: &Context) -> bool {
        let is_alive = |(_, node)| context.broker.node.with_cluster_view(|view| view.is_alive(node));
        !matches!(self.outcome, Some(ErrorCode::NONE | ErrorCode::ELECTION_NOT_NEEDED))
            && self.target.is_some_and(is_alive)
    }
}

/// Returns the leadership transfer that a partition needs, or the error code if none is needed or possible.
fn plan_leader_transfer(
    context: &Context,
    target: Option<(PartitionKey, NodeId)>,
) -> Result<LeaderTransfer, ErrorCode> {
    let (key, preferred) = target.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
    let leader =
        context.broker.node.with_cluster_view(|view| view.live_leader(key)).map(|(leader, _)| leader);
    if leader == Some(preferred) {
        return Err(ErrorCode::ELECTION_NOT_NEEDED);
    }
    let alive = context.broker.node.with_cluster_view(|view| view.is_alive(preferred));
    match leader {
        Some(from) if alive => Ok(LeaderTransfer { key, from, to: preferred }),
        _ => Err(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE),
    }
}

/// Starts the leadership transfers at the current leaders, and waits until this node knows the new leaders.
async fn run_elections(context: &Context, elections: &mut [PartitionElection], deadline_ms: u64) {
    let broker = &context.broker;
    let local_node = broker.node.config.node;
    let forwarded = if context.connection.is_forwarded {
        Vec::new()
    } else {
        forward_to_leaders(context, elections, deadline_ms)
    };
    for election in elections.iter_mut().filter(|election| election.outcome.is_none()) {
        let Some(LeaderTransfer { key, from, to }) = election.transfer else { continue };
        if from == local_node {
            let started = broker.hosts.run_on_host(key, move |host| host.transfer_leader(key, to)).await;
            election.outcome = match started {
                Ok(Ok(())) => None,
                Ok(Err(error)) => Some(to_error_code(&error)),
                Err(_) => Some(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            };
        } else if context.connection.is_forwarded {
            election.outcome = Some(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
    }
    let index = |(index, election): (usize, &PartitionElection)| {
        ((election.topic.clone(), election.partition), index)
    };
    let indexes: BTreeMap<(String, i32), usize> = elections.iter().enumerate().map(index).collect();
    for forwarded in forwarded {
        record_remote_errors(elections, &indexes, forwarded.await);
    }
    for election in elections.iter_mut().filter(|election| election.outcome.is_none()) {
        let Some(transfer) = election.transfer else { continue };
        election.outcome = Some(wait_for_new_leader(context, transfer, deadline_ms).await);
    }
}

/// Sends one request to each other node that leads some of the partitions.
fn forward_to_leaders(
    context: &Context,
    elections: &[PartitionElection],
    deadline_ms: u64,
) -> Vec<impl Future<Output = Option<ElectLeadersResponse>> + use<>> {
    let broker = &context.broker;
    let mut by_leader: BTreeMap<NodeId, BTreeMap<String, Vec<i32>>> = BTreeMap::new();
    for election in elections.iter().filter(|election| election.outcome.is_none()) {
        let Some(transfer) = election.transfer else { continue };
        if transfer.from != broker.node.config.node {
            let topics = by_leader.entry(transfer.from).or_default();
            topics.entry(election.topic.clone()).or_default().push(election.partition);
        }
    }
    let remaining_ms = deadline_ms.saturating_sub(broker.runtime.now_ms());
    let forward = |(leader, topics): (NodeId, BTreeMap<String, Vec<i32>>)| {
        let topics = topics.into_iter().map(|(topic, partitions)| TopicPartitions { topic, partitions });
        let request = ElectLeadersRequest {
            election_type: PREFERRED,
            topic_partitions: Some(topics.collect()),
            timeout_ms: i32::try_from(remaining_ms).unwrap_or(i32::MAX),
            ..Default::default()
        };
        broker.peers.call_node(leader, FORWARD_VERSION, &request, deadline_ms)
    };
    by_leader.into_iter().map(forward).collect()
}

/// Records the errors in another leader's response as results. Elections that succeeded there stay in
/// progress until this node also knows the new leader.
fn record_remote_errors(
    elections: &mut [PartitionElection],
    indexes: &BTreeMap<(String, i32), usize>,
    response: Option<ElectLeadersResponse>,
) {
    for topic in response.into_iter().flat_map(|response| response.replica_election_results) {
        for result in topic.partition_result {
            // ELECTION_NOT_NEEDED means that the transfer is already complete, which this node will learn
            // shortly.
            let failed = result.error_code.is_error() && result.error_code != ErrorCode::ELECTION_NOT_NEEDED;
            let index = indexes.get(&(topic.topic.clone(), result.partition_id));
            if let Some(election) = index.and_then(|index| elections.get_mut(*index)).filter(|_| failed) {
                election.outcome = Some(result.error_code);
            }
        }
    }
}

async fn wait_for_new_leader(context: &Context, transfer: LeaderTransfer, deadline_ms: u64) -> ErrorCode {
    let broker = &context.broker;
    let mut view_changes = broker.node.view.subscribe();
    loop {
        view_changes.borrow_and_update();
        let leader = broker.node.with_cluster_view(|view| view.live_leader(transfer.key));
        if leader.is_some_and(|(leader, _)| leader == transfer.to) {
            return ErrorCode::NONE;
        }
        if !matches!(timeout_at(&*broker.runtime, deadline_ms, view_changes.changed()).await, Some(Ok(()))) {
            return ErrorCode::REQUEST_TIMED_OUT;
        }
    }
}

fn to_error_code(error: &ReplicaError) -> ErrorCode {
    match error {
        ReplicaError::NotVoter { .. }
        | ReplicaError::DiskFull { .. }
        | ReplicaError::DiskStalled { .. }
        | ReplicaError::TransferUnavailable { .. } => ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
        ReplicaError::Stopped { .. } => ErrorCode::KAFKA_STORAGE_ERROR,
        _ => ErrorCode::NOT_LEADER_OR_FOLLOWER,
    }
}

fn error_message_for(code: ErrorCode) -> Option<&'static str> {
    match code {
        ErrorCode::NONE => None,
        ErrorCode::ELECTION_NOT_NEEDED => Some("Leader election not needed for topic partition."),
        ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE => Some("The preferred leader was not available."),
        ErrorCode::REQUEST_TIMED_OUT => {
            Some("The request timed out. The preferred replica has not become the leader yet.")
        }
        _ => Some("The leader changed during the election. Retry the request."),
    }
}
