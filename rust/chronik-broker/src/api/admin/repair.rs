//! Plans and performs the steps of `chronik-server repair`. They arrive as ElectLeaders requests, and so need the same
//! permission as an unclean election.
//!
//! The command chooses the steps, but its view may be outdated. This node therefore plans each step again, and decides
//! itself whether the step needs the operator's consent to a loss.
//!
//! Tests: tests/server/test_repair.py.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_log::LogError;
use chronik_metadata::unclean_election::{ElectionPlan, SurveyStatus};
use chronik_metadata::{Action, ItemError, MetaImage};
use chronik_replica::Host;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_log_dirs::METADATA_TOPIC;
use chronik_wire::messages::elect_leaders::{ElectLeadersRequest, RepairAction, RepairResult};
use chronik_wire::types::{NodeId, Offset, PartitionIndex, PartitionKey};
use futures_util::future::join_all;

use super::unclean_elections::{self, Consent};
use crate::api::health::readmission;
use crate::api::parts::BrokerParts;
use crate::api::request::Context;
use crate::limits;
use crate::shard::context::ShardContext;
use crate::shard::partitions::salvage;
use crate::shard::stopped_directory::{describe_salvage, list_names};
use crate::shard::stored::read_labels;
use crate::shard::{blocking, errors};
use crate::state::runtime::timeout_at;

type Outcome = Result<RepairResult, ItemError>;

/// Returns one result for a readmission, and otherwise one for each requested partition that exists.
pub(crate) async fn serve(
    context: &Context,
    action: RepairAction,
    request: &ElectLeadersRequest,
) -> Result<Vec<RepairResult>, ErrorCode> {
    let (broker, deadline_ms) = (&*context.broker, context.deadline_ms(request.timeout_ms));
    let consent = match (request.apply_repair, request.accept_loss) {
        (false, _) => Consent::PlanOnly,
        (true, false) => Consent::LosslessOnly,
        (true, true) => Consent::AcceptLoss,
    };
    let names = find_partitions(&broker.node.image(), request);
    // Suspended votes can be the reason why there is no controller.
    let works_without_controller = action == RepairAction::ResumeVotes
        && (consent == Consent::PlanOnly || names.keys().eq([&PartitionKey::META]));
    if !works_without_controller {
        let gate = broker.controller.pass_metadata_gate_by(context.metadata_gate_deadline());
        gate.await.map_err(|_| ErrorCode::REQUEST_TIMED_OUT)?;
    }
    let keys: Vec<PartitionKey> = names.keys().copied().collect();
    let mut outcomes = Vec::new();
    match action {
        RepairAction::Readmit => {
            let outcome = readmit(broker, NodeId(request.readmitted_node), consent, deadline_ms).await;
            return Ok(vec![to_result(outcome)]);
        }
        RepairAction::Elect => {
            let plans =
                unclean_elections::elect(broker, &keys, request.allow_empty, consent, deadline_ms).await;
            outcomes.extend(
                plans
                    .into_iter()
                    .map(|(key, plan)| (key, plan.map(|plan| describe_election(&plan, consent)))),
            );
        }
        RepairAction::ResumeVotes => {
            for key in keys {
                outcomes.push((key, resume_vote(broker, key, names[&key], consent).await));
            }
        }
        RepairAction::StopCorrupt => {
            for key in keys {
                outcomes.push((key, stop_corrupt(broker, key, consent).await));
            }
        }
        RepairAction::Salvage => {
            for key in keys {
                outcomes.push((key, salvage_replica(broker, key, consent, deadline_ms).await));
            }
        }
    }
    let with_name = |(key, outcome): (PartitionKey, Outcome)| RepairResult {
        topic: names[&key].to_owned(),
        partition: key.partition.0,
        ..to_result(outcome)
    };
    Ok(outcomes.into_iter().map(with_name).collect())
}

/// Returns the requested partitions with the names of their topics.
fn find_partitions<'a>(
    image: &MetaImage,
    request: &'a ElectLeadersRequest,
) -> BTreeMap<PartitionKey, &'a str> {
    let mut names = BTreeMap::new();
    for requested in request.topic_partitions.iter().flatten() {
        if requested.topic == METADATA_TOPIC {
            names.insert(PartitionKey::META, METADATA_TOPIC);
        } else if let Some(topic) = image.topic(&requested.topic) {
            let keys =
                requested.partitions.iter().map(|index| PartitionKey::new(topic.id, PartitionIndex(*index)));
            names.extend(
                keys.filter(|key| image.assignment(*key).is_some()).map(|key| (key, &*requested.topic)),
            );
        }
    }
    names
}

fn to_result(outcome: Outcome) -> RepairResult {
    outcome.unwrap_or_else(|ItemError { code, message }| RepairResult {
        error_code: code,
        message,
        ..Default::default()
    })
}

fn not_needed(message: String) -> ItemError {
    ItemError { code: ErrorCode::ELECTION_NOT_NEEDED, message }
}

fn describe_election(plan: &ElectionPlan, consent: Consent) -> RepairResult {
    let message = if consent == Consent::PlanOnly { plan.proposal() } else { plan.report() };
    RepairResult { message, is_lossless: plan.is_lossless, log_end: plan.log_end.0, ..Default::default() }
}

/// Ends the suspension of a replica that has no leader to catch up with (see `cluster::rollback_recovery`).
async fn resume_vote(broker: &BrokerParts, key: PartitionKey, topic: &str, consent: Consent) -> Outcome {
    let node = broker.node.config.node;
    let committed = high_watermark_of_running_replicas(broker, key).await;
    if key == PartitionKey::META && broker.node.membership.is_recovering_from_rollback() {
        check_no_label_is_newer(broker, committed).await?;
    }
    let (membership, replicas) = (Arc::clone(&broker.node.membership), Arc::clone(&broker.node.replicas));
    let resume = move |host: &mut Host| {
        let replica =
            host.replica(key).filter(|replica| replica.is_suspended() && replica.leader().is_none())?;
        let (lost, advice) = match key {
            PartitionKey::META => (
                "Changes to topics, configuration, users and ACLs",
                " That can shorten a retention. To keep the topics and their settings, stop all nodes and use \
                 `chronik-server restore` instead.",
            ),
            _ => ("Acknowledged records", ""),
        };
        let message = format!(
            "Let the replica on node {node} vote, with log end offset {}. {lost} from offset {} on may be \
             lost.{advice}",
            replica.log().log_end(),
            replica.high_watermark().max(committed)
        );
        if consent == Consent::AcceptLoss {
            if key == PartitionKey::META {
                membership.startup.may_lack_revocations.send_replace(true);
            } else {
                replicas.report_loss(key, replica.log().log_end().max(committed));
            }
            host.end_suspension(key);
        }
        Some(message)
    };
    let message = broker.hosts.run_on_host(key, resume).await.ok().flatten();
    let message =
        message.ok_or_else(|| not_needed(format!("The replica on node {node} votes or has a leader.")))?;
    if consent.check(false, &message)? {
        tracing::warn!(node = node.0, topic, partition = key.partition.0, "accepting data loss: {message}");
    }
    Ok(RepairResult { message, ..Default::default() })
}

/// Fails if the directories of this node show that the metadata log has lost changes to their topics. A cluster that
/// continued without those could delete records under an outdated retention.
async fn check_no_label_is_newer(broker: &BrokerParts, committed: Offset) -> Result<(), ItemError> {
    let inspect = |host: &mut Host| {
        let replica = host.replica(PartitionKey::META).filter(|replica| replica.is_suspended())?;
        Some((Arc::clone(host.disk()), replica.log().log_end()))
    };
    let Ok(Some((disk, log_end))) = broker.hosts.run_on_host(PartitionKey::META, inspect).await else {
        return Ok(());
    };
    let blocked = |message| ItemError { code: ErrorCode::KAFKA_STORAGE_ERROR, message };
    let (node, end) = (broker.node.config.node, log_end.max(committed));
    let labels = blocking::run(&*broker.runtime, move || read_labels(&*disk)).await;
    let labels = labels
        .ok_or_else(|| blocked(format!("Node {node} is stopping.")))?
        .map_err(|error| blocked(format!("Node {node} cannot read its directories: {error}.")))?;
    let topics: BTreeSet<&str> =
        labels.iter().filter(|label| label.offset >= end).map(|label| &*label.name).collect();
    if topics.is_empty() {
        return Ok(());
    }
    Err(blocked(format!(
        "The log on node {node} lacks the offsets from {end} on, which may have created or changed these topics: {}. \
         To recover them from their directories, stop all nodes and use `chronik-server restore`.",
        list_names(topics.into_iter())
    )))
}

/// Returns the highest offset that a running voter knows to be committed. The votes are resumed for a bare majority, which
/// includes all running voters and elects the most recent log, so the records before that offset remain.
async fn high_watermark_of_running_replicas(broker: &BrokerParts, key: PartitionKey) -> Offset {
    let (image, mut nodes) = (broker.node.image(), broker.node.with_cluster_view(|view| view.live_nodes()));
    nodes.retain(|node| image.assignment(key).is_none_or(|known| known.replicas.contains(node)));
    let standings =
        join_all(nodes.into_iter().map(|node| broker.replica_queries.request_standing(node, key)));
    let voters = standings.await.into_iter().flatten().flatten().filter(|standing| standing.can_vote);
    voters.map(|voter| voter.high_watermark).max().unwrap_or(Offset::ZERO)
}

async fn stop_corrupt(broker: &BrokerParts, key: PartitionKey, consent: Consent) -> Outcome {
    let node = broker.node.config.node;
    if !broker.node.scrub.has_finding(key) {
        return Err(not_needed(format!("Node {node} runs no corrupt replica.")));
    }
    let message = format!("Replace the corrupt replica on node {node}, and keep its files.");
    if consent.check(false, &message)? {
        let stop = move |host: &mut Host| host.stop_corrupt_replica(key, "the operator has accepted a loss");
        // If the shard has stopped, so has the replica.
        let _ = broker.hosts.run_on_host(key, stop).await;
    }
    Ok(RepairResult { message, ..Default::default() })
}

async fn salvage_replica(
    broker: &BrokerParts,
    key: PartitionKey,
    consent: Consent,
    deadline_ms: u64,
) -> Outcome {
    let BrokerParts { node, hosts, runtime, .. } = broker;
    let context = ShardContext { node: node.clone(), hosts: hosts.clone(), runtime: runtime.clone() };
    let id = node.config.node;
    let has_peers = node.image().assignment(key).is_some_and(|known| known.replicas.len() > 1);
    let failed = |cause: &str| ItemError {
        code: ErrorCode::KAFKA_STORAGE_ERROR,
        message: format!("Cannot salvage the replica on node {id}: {cause}."),
    };
    let disk_error = |error: LogError| failed(&error.to_string());
    let is_intact = || not_needed(format!("Node {id} has no corrupt replica."));
    if has_peers {
        let attempt = timeout_at(&**runtime, deadline_ms, node.scrub.await_repair_attempt(key));
        attempt.await.ok_or_else(|| failed("it is still being repaired from other replicas"))?;
    }
    let plan = salvage::plan(&context, key).await.map_err(disk_error)?.ok_or_else(is_intact)?;
    let message = format!("Salvage the corrupt replica on node {id}. {}", describe_salvage(&plan));
    if consent.check(false, &message)? {
        if has_peers {
            check_no_other_voter(broker, key).await.map_err(|cause| failed(&cause))?;
        }
        salvage::apply(&context, key).await.map_err(disk_error)?.ok_or_else(is_intact)?;
        // The corrupt peer of a pair holds the same election by itself, which fails a concurrent one.
        if has_peers && fence_other_replicas(broker, key).await.is_err() {
            fence_other_replicas(broker, key).await?;
        }
    }
    let (kept, lost) = (plan.kept_offsets(), plan.lost_first_offsets());
    Ok(RepairResult {
        message,
        log_end: kept.end.0,
        dropped_from_start: lost.end.0 - lost.start.0,
        ..Default::default()
    })
}

/// A salvaged replica lacks records without its group knowing it, so it must never form a majority with another.
async fn check_no_other_voter(broker: &BrokerParts, key: PartitionKey) -> Result<(), String> {
    let (image, deadline_ms) =
        (broker.node.image(), broker.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS);
    let survey = broker.replica_queries.survey_replicas(&image, &[key], deadline_ms).await;
    let may_vote = |node: NodeId| match survey.status(key, node) {
        SurveyStatus::Running(other) => {
            other.last_entry.1 > 0 && other.voters.contains(&(node, other.generation))
        }
        status => status == SurveyStatus::Unknown,
    };
    let mut nodes = image.assignment(key).into_iter().flat_map(|known| known.replicas.iter().copied());
    match nodes.find(|node| *node != broker.node.config.node && may_vote(*node)) {
        Some(node) => Err(format!("the replica on node {node} is running or starting")),
        None => Ok(()),
    }
}

async fn fence_other_replicas(broker: &BrokerParts, key: PartitionKey) -> Result<(), ItemError> {
    let deadline_ms = broker.runtime.now_ms() + limits::SALVAGE_ELECTION_TIMEOUT_MS;
    match unclean_elections::elect(broker, &[key], false, Consent::AcceptLoss, deadline_ms).await.remove(&key)
    {
        Some(Err(ItemError { code, message })) if code != ErrorCode::ELECTION_NOT_NEEDED => {
            Err(ItemError { code, message: format!("The replica was salvaged, but not elected. {message}") })
        }
        _ => Ok(()),
    }
}

async fn readmit(broker: &BrokerParts, id: NodeId, consent: Consent, deadline_ms: u64) -> Outcome {
    let image = broker.node.image();
    if !readmission::waiting_nodes(&image).any(|node| node == id) {
        return Err(not_needed(format!("Node {id} does not wait for readmission.")));
    }
    let obstacle = readmission::unsafe_to_readmit_reason(broker, id).await;
    let message = match &obstacle {
        None => "Readmit the node. No partition needs its previous disk.".to_owned(),
        Some(obstacle) => format!(
            "Give up its previous disk, and any records of {} that only that disk has.",
            obstacle.list_partitions(&image, |_| true)
        ),
    };
    if consent.check(obstacle.is_none(), &message)? {
        let reply = broker.controller.call(Action::ReadmitBroker { id }, deadline_ms).await;
        let reply = reply.map_err(|error| errors::to_item_error(&error))?;
        if let Some(rejection) = reply.body.rejection() {
            return Err(rejection.clone());
        }
        tracing::warn!(node = broker.node.config.node.0, "readmitted node {id} on request: {message}");
    }
    Ok(RepairResult { message, is_lossless: obstacle.is_none(), ..Default::default() })
}
