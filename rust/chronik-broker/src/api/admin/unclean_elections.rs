//! Holds unclean elections, which rebuild partitions that have lost their majority. Only an ElectLeaders
//! request starts one.
//!
//! 1. This node surveys the replicas (`shard::internal_rpc::replica_survey`) and chooses the survivor
//!    ([`unclean_election::plan`]). Nothing has changed so far.
//! 2. A loss is recorded for the coordinators (`shard::losses`).
//! 3. One metadata command records the election and assigns new generations to the other replicas. From then
//!    on the election completes without this node, and after any restart.
//! 4. Each node applies the election to its replica (`shard::partitions::fencing`). The survivor becomes the leader,
//!    and the new replicas copy its log.

use std::collections::{BTreeMap, BTreeSet};

use chronik_metadata::unclean_election::{self, Alternatives, ElectionPlan, SurveyStatus};
use chronik_metadata::{Action, ElectUnclean, ItemError, LogEnds, MetaImage};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{NodeId, PartitionKey};
use futures_util::future::join;

use crate::api::parts::BrokerParts;
use crate::limits;
use crate::shard::internal_rpc::controller::ControllerError;
use crate::shard::internal_rpc::replica_survey::SurveySubject;
use crate::shard::{errors, losses};
use crate::state::runtime::timeout_at;

/// For each partition, its election or the reason why it has none.
pub(crate) type ElectionResults = BTreeMap<PartitionKey, Result<ElectionPlan, ItemError>>;

/// How far a request may go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Consent {
    PlanOnly,
    LosslessOnly,
    AcceptLoss,
}

impl Consent {
    /// Returns whether to perform the step that `proposal` describes.
    ///
    /// # Errors
    /// POLICY_VIOLATION if the step may lose records, and the operator has not accepted that.
    pub(crate) fn check(self, is_lossless: bool, proposal: &str) -> Result<bool, ItemError> {
        if self == Consent::LosslessOnly && !is_lossless {
            let message = format!("Nothing was changed, because this needs --accept-loss: {proposal}");
            return Err(ItemError { code: ErrorCode::POLICY_VIOLATION, message });
        }
        Ok(self != Consent::PlanOnly)
    }
}

/// Holds an election for each partition that needs one, and waits for the new leaders. The results omit
/// partitions that do not exist. The caller has passed the metadata read gate.
///
/// With `allow_empty`, a partition restarts empty if none of its logs is available.
pub(crate) async fn elect(
    broker: &BrokerParts,
    keys: &[PartitionKey],
    allow_empty: bool,
    consent: Consent,
    deadline_ms: u64,
) -> ElectionResults {
    let mut results = ElectionResults::new();
    for keys in keys.chunks(limits::UNCLEAN_ELECTIONS_PER_COMMAND_MAX) {
        let image = broker.node.image();
        let survey_of = |subject| broker.replica_queries.survey(subject, &image, keys, deadline_ms);
        let (survey, copies) =
            join(survey_of(SurveySubject::AssignedReplica), survey_of(SurveySubject::SetAsideCopy)).await;
        let plan = |key: &PartitionKey| {
            let assignment = image.assignment(*key)?;
            let statuses: Vec<_> =
                assignment.replicas.iter().map(|node| (*node, survey.status(*key, *node))).collect();
            let set_aside = copies.of_responding_nodes(*key);
            let alternatives = Alternatives {
                set_aside: set_aside.filter(|(_, status)| *status != SurveyStatus::Down).collect(),
                empty_on: node_for_empty_log(&image, *key, &survey.live).filter(|_| allow_empty),
            };
            let plan = unclean_election::plan(assignment, &statuses, &alternatives);
            Some((
                *key,
                plan.and_then(|plan| consent.check(plan.is_lossless, &plan.proposal()).map(|_| plan)),
            ))
        };
        let mut planned = keys.iter().filter_map(plan).collect();
        if consent != Consent::PlanOnly {
            commit(broker, &mut planned, survey.live.into_iter().collect(), deadline_ms).await;
        }
        results.append(&mut planned);
    }
    for (key, result) in &mut results {
        if let Ok(plan) = result
            && consent != Consent::PlanOnly
            && !await_new_leader(broker, *key, plan.election.term, deadline_ms).await
        {
            *result = Err(timeout_error("is recorded and continues in the background", plan));
        }
    }
    results
}

/// Returns a live node and its incarnation: one of the partition's own, or else any, in rotation.
fn node_for_empty_log(
    image: &MetaImage,
    key: PartitionKey,
    live: &BTreeSet<NodeId>,
) -> Option<(NodeId, u64)> {
    let is_usable = |node: &&NodeId| image.is_eligible_voter(**node);
    let usable: Vec<&NodeId> = live.iter().filter(is_usable).collect();
    let own = image.assignment(key)?.replicas.iter().find(|node| usable.contains(node));
    let node =
        own.or_else(|| usable.get(key.partition.0.unsigned_abs() as usize % usable.len().max(1)).copied())?;
    Some((*node, image.brokers.get(node)?.incarnation))
}

fn timeout_error(state: &str, plan: &ElectionPlan) -> ItemError {
    let message = format!("The request timed out. The election {state}, with this result: {}", plan.report());
    ItemError { code: ErrorCode::REQUEST_TIMED_OUT, message }
}

/// Proposes the planned elections, and replaces those that are not known to have taken effect by errors.
async fn commit(broker: &BrokerParts, planned: &mut ElectionResults, live: Vec<NodeId>, deadline_ms: u64) {
    let elections = planned
        .iter()
        .filter_map(|(key, plan)| Some(((key.topic, key.partition), plan.as_ref().ok()?.election)));
    let command = ElectUnclean { elections: elections.collect(), live };
    if command.elections.is_empty() {
        return;
    }
    let hold = async {
        record_losses(broker, planned, deadline_ms).await?;
        broker.controller.call(Action::ElectUnclean(command), deadline_ms).await
    };
    let is_applied = match hold.await {
        Ok(reply) => {
            Ok(broker.controller.await_image(deadline_ms, |image| image.offset >= reply.offset).await)
        }
        Err(ControllerError::TimedOut { .. }) => Ok(false),
        Err(error) => Err(errors::to_item_error(&error)),
    };
    let image = broker.node.image();
    for (key, result) in planned {
        let Ok(plan) = result else { continue };
        if let Some(topic) = image.topic_by_id(key.topic)
            && topic
                .partition(key.partition)
                .is_some_and(|known| known.unclean_election == Some(plan.election))
        {
            tracing::warn!(node = broker.node.config.node.0, topic = %topic.name, partition = key.partition.0,
                "unclean leader election: {}", plan.report());
            continue;
        }
        *result = Err(match &is_applied {
            Ok(true) => ItemError {
                code: ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE,
                message:
                    "Eligible topic partition leaders are not available. The replicas changed during the \
                          election, so it was not held. Retry the request."
                        .to_owned(),
            },
            Ok(false) => timeout_error("may still take effect", plan),
            Err(error) => error.clone(),
        });
    }
}

/// Lets the coordinators adjust before the partitions take new records. If an election then fails, a group at worst
/// receives records again.
async fn record_losses(
    broker: &BrokerParts,
    planned: &ElectionResults,
    deadline_ms: u64,
) -> Result<(), ControllerError> {
    let ends: LogEnds = planned
        .iter()
        .filter_map(|(key, plan)| Some((*key, plan.as_ref().ok().filter(|plan| !plan.is_lossless)?.log_end)))
        .collect();
    if !ends.is_empty() {
        losses::record(&broker.node, &broker.controller, ends, deadline_ms).await?;
        let now_ms = broker.runtime.now_ms();
        let until_ms = now_ms + limits::LOSS_SETTLE_WAIT_MS.min(deadline_ms.saturating_sub(now_ms) / 4);
        broker.controller.await_image(until_ms, |image| image.losses.are_settled()).await;
    }
    Ok(())
}

/// Waits until this node knows a leader of a later term than `term`. Returns false at the deadline.
async fn await_new_leader(broker: &BrokerParts, key: PartitionKey, term: u64, deadline_ms: u64) -> bool {
    let mut view_changes = broker.node.view.subscribe();
    loop {
        view_changes.borrow_and_update();
        let leader = broker.node.with_cluster_view(|view| view.live_leader(key));
        if leader.is_some_and(|(_, epoch)| u64::try_from(epoch.0).is_ok_and(|epoch| epoch > term)) {
            return true;
        }
        if !matches!(timeout_at(&*broker.runtime, deadline_ms, view_changes.changed()).await, Some(Ok(()))) {
            return false;
        }
    }
}
