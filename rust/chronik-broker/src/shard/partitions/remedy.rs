//! Decides how a partition continues that has no majority without this node's corrupt replica.
//!
//! A salvaged replica lacks records without its Raft group knowing it, and would overrule an intact replica when it
//! became the leader. It is therefore the last resort, even if the operator has accepted a loss.

use std::rc::Rc;

use chronik_metadata::ElectUnclean;
use chronik_metadata::unclean_election::{self, Alternatives, SurveyStatus};
use chronik_wire::types::{NodeId, PartitionKey};

use crate::limits;
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::replica_queries::ReplicaQueries;

pub(crate) enum Remedy {
    /// Rebuild the partition from another replica with this command, and log the report.
    Elect(ElectUnclean, String),
    /// Keep the readable part of this node's replica.
    Salvage,
    /// Wait for another replica or for the operator.
    Wait,
}

/// Surveys the other replicas. Unless the operator has accepted a loss, it returns only an election that loses nothing.
pub(crate) async fn choose_remedy(
    context: &ShardContext,
    replica_queries: &Rc<ReplicaQueries>,
    key: PartitionKey,
) -> Remedy {
    let ShardContext { node, runtime, .. } = context;
    let (image, is_accepted) = (node.image(), node.replicas.is_loss_accepted(key));
    // Only the other of two replicas can be known to have all records without being a majority.
    let assignment = image.assignment(key).filter(|known| is_accepted || known.replicas.len() == 2);
    let Some(assignment) = assignment else {
        return Remedy::Wait;
    };
    let survey = replica_queries
        .survey_replicas(&image, &[key], runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS)
        .await;
    let status =
        |at: NodeId| if at == node.config.node { SurveyStatus::Failed } else { survey.status(key, at) };
    let statuses: Vec<_> = assignment.replicas.iter().map(|at| (*at, status(*at))).collect();
    if statuses.iter().any(|(_, status)| matches!(status, SurveyStatus::Down | SurveyStatus::Unknown)) {
        return Remedy::Wait;
    }
    let is_voter = |(at, status): &(NodeId, SurveyStatus)| {
        matches!(
            status,
            SurveyStatus::Running(replica) if replica.voters.contains(&(*at, replica.generation))
        )
    };
    if !statuses.iter().any(is_voter) {
        return if is_accepted { Remedy::Salvage } else { Remedy::Wait };
    }
    let plan = unclean_election::plan(assignment, &statuses, &Alternatives::default());
    let Some(plan) = plan.ok().filter(|plan| plan.is_lossless || is_accepted) else { return Remedy::Wait };
    if !matches!(
        replica_queries.request_standing(plan.election.node, key).await,
        Ok(Some(survivor)) if survivor.is_intact
    ) {
        return Remedy::Wait;
    }
    if !plan.is_lossless {
        node.replicas.report_loss(key, plan.log_end);
    }
    let elections = [((key.topic, key.partition), plan.election)].into_iter().collect();
    Remedy::Elect(ElectUnclean { elections, live: survey.live.into_iter().collect() }, plan.report())
}
