//! Collects the state of all replicas of some partitions from their nodes, before an unclean election or the
//! deletion of a replaced replica.
//!
//! A node counts as down only if it does not respond and no responding node considers it alive. One broken
//! link therefore does not make a live majority look lost.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_metadata::unclean_election::{RunningReplica, Survey, SurveyStatus};
use chronik_replica::Host;
use chronik_wire::types::{NodeId, Offset, PartitionKey};
use futures_util::future::join_all;

use super::replica_queries::ReplicaQueries;
use crate::limits;
use crate::state::internal_rpc::message::NodeMessage;

/// What a node reports for each partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SurveySubject {
    AssignedReplica,
    /// Its best set-aside log, or `Down` if it has none.
    SetAsideCopy,
}

/// The combined responses to a survey.
pub(crate) struct SurveyResults {
    /// The nodes that this node or any responding node considers alive.
    pub(crate) live: BTreeSet<NodeId>,
    reported: BTreeMap<(PartitionKey, NodeId), SurveyStatus>,
}

impl SurveyResults {
    /// Returns the status of the partition's replica on `node`.
    pub(crate) fn status(&self, key: PartitionKey, node: NodeId) -> SurveyStatus {
        let unreported = if self.live.contains(&node) { SurveyStatus::Unknown } else { SurveyStatus::Down };
        self.reported.get(&(key, node)).cloned().unwrap_or(unreported)
    }

    /// Returns what each node that has responded reports for the partition.
    pub(crate) fn of_responding_nodes(
        &self,
        key: PartitionKey,
    ) -> impl Iterator<Item = (NodeId, SurveyStatus)> {
        let reported = self.reported.range((key, NodeId(0))..=(key, NodeId(i32::MAX)));
        reported.map(|((_, node), status)| (*node, status.clone()))
    }
}

impl ReplicaQueries {
    /// Surveys the replicas that `image` assigns to the partitions.
    pub(crate) async fn survey_replicas(
        self: &Rc<Self>,
        image: &MetaImage,
        keys: &[PartitionKey],
        deadline_ms: u64,
    ) -> SurveyResults {
        self.survey(SurveySubject::AssignedReplica, image, keys, deadline_ms).await
    }

    pub(crate) async fn survey(
        self: &Rc<Self>,
        subject: SurveySubject,
        image: &MetaImage,
        keys: &[PartitionKey],
        deadline_ms: u64,
    ) -> SurveyResults {
        let until_ms = deadline_ms.min(self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS);
        // Nodes without a replica are included for their view of the live nodes.
        let responses = join_all(image.brokers.keys().map(|node| async move {
            let mut keys = keys.to_vec();
            if subject == SurveySubject::AssignedReplica {
                keys.retain(|key| image.assignment(*key).is_some_and(|known| known.replicas.contains(node)));
            }
            Some((*node, self.survey_node(*node, subject, image.offset, &keys, until_ms).await?, keys))
        }))
        .await;
        let live = self.view.with(|view| view.live_nodes()).into_iter().collect();
        let mut results = SurveyResults { live, reported: BTreeMap::new() };
        for (node, survey, keys) in responses.into_iter().flatten() {
            results.live.extend(survey.live);
            results.reported.extend(keys.into_iter().map(|key| (key, node)).zip(survey.replicas));
        }
        results
    }

    /// Repeats the request until the node has reported all replicas, is down, or `until_ms` has passed.
    async fn survey_node(
        self: &Rc<Self>,
        node: NodeId,
        subject: SurveySubject,
        applied: Offset,
        keys: &[PartitionKey],
        until_ms: u64,
    ) -> Option<Survey> {
        let mut survey = None;
        while self.runtime.now_ms() < until_ms && self.view.with(|view| view.is_alive(node)) {
            let resend_ms = until_ms.min(self.runtime.now_ms() + limits::CALL_RESEND_MS);
            let keys_to_send = keys.to_vec();
            let request = move |call_id| {
                let partitions = keys_to_send.clone();
                match subject {
                    SurveySubject::AssignedReplica => {
                        NodeMessage::SurveyRequest { call_id, applied, partitions }
                    }
                    SurveySubject::SetAsideCopy => {
                        NodeMessage::SetAsideRequest { call_id, applied, partitions }
                    }
                }
            };
            if node == self.config.node {
                survey = Some(self.survey_locally(subject, applied, keys).await);
            } else if let Some(bytes) = self.query(node, resend_ms, request).await {
                survey = Survey::decode(&bytes).ok();
            }
            if survey.as_ref().is_some_and(|survey| !survey.replicas.contains(&SurveyStatus::Unknown)) {
                break;
            }
            self.runtime.sleep_until(resend_ms).await;
        }
        survey
    }

    /// Responds to the `SurveyRequest` or `SetAsideRequest` of another node.
    pub(crate) async fn serve_survey(
        self: Rc<Self>,
        from: NodeId,
        call_id: u64,
        subject: SurveySubject,
        applied: Offset,
        keys: Vec<PartitionKey>,
    ) {
        let reply = self.survey_locally(subject, applied, &keys).await.encode().ok();
        self.rpc.send(from, NodeMessage::SurveyReply { call_id, reply });
    }

    async fn survey_locally(
        self: &Rc<Self>,
        subject: SurveySubject,
        applied: Offset,
        keys: &[PartitionKey],
    ) -> Survey {
        let is_ready = self.membership.has_caught_up() && self.replicas.has_reconciled(applied);
        let incarnation = self.config.incarnation;
        let statuses =
            keys.iter().copied().take(limits::UNCLEAN_ELECTIONS_PER_COMMAND_MAX).map(|key| async move {
                let status = match subject {
                    SurveySubject::AssignedReplica => self
                        .hosts
                        .run_on_host(key, move |host| replica_status(host, key, incarnation))
                        .await
                        .ok(),
                    SurveySubject::SetAsideCopy => Some(self.best_set_aside_copy(key)),
                };
                status.filter(|_| is_ready).unwrap_or(SurveyStatus::Unknown)
            });
        Survey { replicas: join_all(statuses).await, live: self.view.with(|view| view.live_nodes()) }
    }
}

fn replica_status(host: &Host, key: PartitionKey, incarnation: u64) -> SurveyStatus {
    let Some((replica, state)) = host.replica(key).zip(host.voting_state(key)) else {
        return if host.is_opening(key) { SurveyStatus::Unknown } else { SurveyStatus::Failed };
    };
    if !state.knows_members {
        return SurveyStatus::Unknown;
    }
    let log = replica.log();
    SurveyStatus::Running(Arc::new(RunningReplica {
        incarnation,
        generation: replica.member_id().generation,
        term: replica.term().0,
        last_entry: (log.term(log.last_index()).map_or(0, |term| term.0), log.last_index().0),
        applied: state.applied.0,
        high_watermark: replica.high_watermark(),
        log_end: log.log_end(),
        voters: replica.membership().voters.iter().map(|voter| (voter.node, voter.generation)).collect(),
        can_vote: state.can_vote,
        is_reliable: state.is_reliable,
    }))
}
