//! Collects what the nodes and their replicas report about themselves, for `describe` and `repair`.
//!
//! Metadata alone is not enough: it needs a controller, and can name a leader whose replica no longer votes.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

use chronik_wire::messages::describe_log_dirs::{DescribeLogDirsRequest, Finding, ReplicaReport};
use chronik_wire::messages::metadata::MetadataResponse;

use crate::client::Client;
use crate::error::{Error, Result, best_effort};
use crate::partitions::TopicPartition;
use crate::storage::{Storages, to_storage};

const REQUEST: DescribeLogDirsRequest =
    DescribeLogDirsRequest { topics: None, include_progress: true, include_diagnosis: true };

#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum NodeState {
    Up,
    /// The cluster lists the node, but it does not respond to this command.
    Unreachable,
    Down,
}

/// The replicas of a partition or of the metadata log.
#[derive(Debug, Default)]
pub(crate) struct Group {
    pub(crate) has_leader: bool,
    /// Whether a replica of a former member awaits a new node.
    pub(crate) has_vacancy: bool,
    /// By node. A node that is down, or that does not run chronik 0.7 or later, has no report.
    pub(crate) replicas: BTreeMap<i32, Option<ReplicaReport>>,
}

impl Group {
    pub(crate) fn reports(&self) -> impl Iterator<Item = (i32, &ReplicaReport)> {
        self.replicas.iter().filter_map(|(node, report)| Some((*node, report.as_ref()?)))
    }

    pub(crate) fn state_on(&self, node: i32) -> Option<i8> {
        self.replicas.get(&node)?.as_ref().map(|report| report.state)
    }

    /// Returns the voters according to the most recent log, or else the assigned nodes.
    pub(crate) fn voters(&self) -> Vec<i32> {
        let informed =
            self.reports().filter(|(_, report)| report.last_index > 0 && !report.voters.is_empty());
        match informed.max_by_key(|(_, report)| (report.last_term, report.last_index)) {
            Some((_, report)) => report.voters.clone(),
            None => self.replicas.keys().copied().collect(),
        }
    }

    pub(crate) fn has_faulty_replica(&self) -> bool {
        self.reports().any(|(_, report)| report.is_corrupt || report.state == ReplicaReport::STOPPED)
    }
}

/// Whether a group can elect a leader.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Majority {
    /// A majority votes, or may vote for all that is known.
    Voting,
    /// A majority will vote when the nodes have compared their logs.
    Recovering,
    /// A majority needs the suspended votes of these nodes.
    Suspended(Vec<i32>),
    Lost,
}

#[derive(Debug, Default)]
pub(crate) struct Survey {
    pub(crate) metadata: MetadataResponse,
    /// False if no node can list the topics, which needs a controller.
    pub(crate) has_topics: bool,
    pub(crate) nodes: BTreeMap<i32, NodeState>,
    pub(crate) storages: Storages,
    /// The nodes that have sent a diagnosis.
    pub(crate) diagnosed: BTreeSet<i32>,
    pub(crate) findings: Vec<Finding>,
    pub(crate) quorum: Group,
    pub(crate) partitions: BTreeMap<TopicPartition, Group>,
    /// Why information is missing.
    pub(crate) notes: BTreeSet<String>,
}

impl Survey {
    pub(crate) fn collect(client: &mut Client) -> Result<Survey> {
        let mut survey = Survey { metadata: client.read_nodes()?, ..Survey::default() };
        match client.read_all_topics() {
            Ok(complete) => (survey.metadata, survey.has_topics) = (complete, true),
            // A chronik node without a quorum lists the other nodes, but neither itself nor any topic.
            Err(Error::Unavailable(_)) => drop(best_effort(survey.query(client, None))?),
            Err(error) => return Err(error),
        }
        for topic in &survey.metadata.topics {
            for row in &topic.partitions {
                let key = TopicPartition::new(topic.name.as_deref().unwrap_or_default(), row.partition_index);
                let replicas = row.replica_nodes.iter().map(|node| (*node, None)).collect();
                survey
                    .partitions
                    .insert(key, Group { has_leader: row.leader_id >= 0, has_vacancy: false, replicas });
            }
        }
        let reachable: BTreeSet<i32> = client.nodes.keys().copied().chain(client.members()).collect();
        for node in &reachable - &survey.diagnosed {
            let mut state = NodeState::Up;
            match survey.query(client, Some(node)) {
                Ok(()) => {}
                Err(Error::Unavailable(_)) if survey.has_topics && client.is_running(node) => {
                    state = NodeState::Unreachable
                }
                Err(Error::Unavailable(_)) => state = NodeState::Down,
                Err(Error::Aborted) => return Err(Error::Aborted),
                Err(error) => survey.notes.extend([client.console.explain(error)?]),
            }
            survey.nodes.insert(node, state);
        }
        survey.separate_vacancies();
        // A Metadata response omits a node that is down, but the replica lists of its partitions still include it.
        let assigned = survey.partitions.values().flat_map(|group| group.replicas.keys().copied());
        for node in assigned.chain(survey.quorum.voters()) {
            survey.nodes.entry(node).or_insert(NodeState::Down);
        }
        survey.quorum.has_leader = survey.has_topics;
        survey.discount_replaced_disks();
        Ok(survey)
    }

    /// Adds the response of `node`, or else of any node.
    fn query(&mut self, client: &mut Client, node: Option<i32>) -> Result {
        let mut response = client.call(node, &REQUEST, None)?;
        let node = node.unwrap_or(response.diagnosed_by);
        if node >= 0 && node == response.diagnosed_by {
            self.diagnosed.insert(node);
            self.nodes.insert(node, NodeState::Up);
            response.findings.retain(|finding| !self.findings.contains(finding));
            self.findings.append(&mut response.findings);
            take(&mut response.replica_reports).into_iter().for_each(|report| self.add_report(node, report));
        }
        self.storages.insert(node, to_storage(response)?);
        Ok(())
    }

    fn add_report(&mut self, node: i32, report: ReplicaReport) {
        let key = TopicPartition::new(&report.topic, report.partition);
        if key.is_metadata() {
            self.quorum.replicas.insert(node, Some(report));
        } else if !self.has_topics {
            self.partitions.entry(key).or_default().replicas.insert(node, Some(report));
        } else if let Some(assigned) =
            self.partitions.get_mut(&key).and_then(|group| group.replicas.get_mut(&node))
        {
            *assigned = Some(report);
        }
    }

    /// The replica lists have the ids of former members in the place of vacancies. These nodes must not be taken for ones
    /// that are down: after a restore, starting them would revive the old cluster next to the new one.
    fn separate_vacancies(&mut self) {
        for Finding { node, .. } in
            self.findings.iter().filter(|found| found.kind == Finding::MISSING_REPLICAS)
        {
            if self.diagnosed.contains(node) {
                continue;
            }
            self.nodes.remove(node);
            for group in self.partitions.values_mut() {
                group.has_vacancy |= group.replicas.remove(node).is_some();
            }
        }
    }

    /// A disk that receives no metadata before its readmission reports no replicas, or replicas that were replaced.
    fn discount_replaced_disks(&mut self) {
        for node in &self.nodes_with(Finding::NEEDS_READMISSION) & &self.nodes_with(Finding::NOT_SERVING) {
            for report in self.partitions.values_mut().filter_map(|group| group.replicas.get_mut(&node)) {
                *report = Some(ReplicaReport { state: ReplicaReport::NOT_VOTING, ..Default::default() });
            }
        }
    }

    /// Returns the running nodes that have a finding of this kind.
    pub(crate) fn nodes_with(&self, kind: &str) -> BTreeSet<i32> {
        let found = self.findings.iter().filter(|finding| finding.kind == kind);
        found.map(|finding| finding.node).filter(|node| !self.is_down(*node)).collect()
    }

    pub(crate) fn is_down(&self, node: i32) -> bool {
        self.nodes.get(&node).is_none_or(|state| *state == NodeState::Down)
    }

    pub(crate) fn is_offline(&self, group: &Group) -> bool {
        // A leader of Apache Kafka needs no majority.
        let has_reports = group.reports().next().is_some();
        (self.has_topics && !group.has_leader) || (has_reports && self.majority(group) != Majority::Voting)
    }

    pub(crate) fn majority(&self, group: &Group) -> Majority {
        let voters = group.voters();
        let may_vote = |node: &&i32| match group.state_on(**node) {
            Some(state) => matches!(state, ReplicaReport::VOTING | ReplicaReport::OPENING),
            None => !self.is_down(**node),
        };
        let missing = (voters.len() / 2 + 1).saturating_sub(voters.iter().filter(may_vote).count());
        if missing == 0 {
            return Majority::Voting;
        }
        let mut suspended: Vec<_> = group
            .reports()
            .filter(|(node, report)| report.state == ReplicaReport::SUSPENDED && voters.contains(node))
            .collect();
        if suspended.len() < missing {
            return Majority::Lost;
        }
        let rolled_back = self.nodes_with(Finding::DISK_ROLLBACK);
        let comparable =
            suspended.iter().filter(|(node, _)| voters.len() <= 2 || !rolled_back.contains(node));
        if comparable.count() >= missing && !voters.iter().any(|node| self.is_down(*node)) {
            return Majority::Recovering;
        }
        // A bare majority must be unanimous, so it elects the most recent log. A larger one could elect another.
        suspended.sort_by_key(|(_, report)| std::cmp::Reverse((report.last_term, report.last_index)));
        Majority::Suspended(suspended[..missing].iter().map(|(node, _)| *node).collect())
    }
}
