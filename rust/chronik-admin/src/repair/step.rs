//! The steps of a repair, and the requests with which the nodes plan and perform them.

use std::collections::BTreeMap;
use std::fmt;

use chronik_wire::messages::elect_leaders::{
    ElectLeadersRequest, RepairAction, RepairResult, TopicPartitions,
};

use crate::client::Client;
use crate::error::{Result, check_code};
use crate::limits;
use crate::partitions::TopicPartition;

/// What a step repairs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Partition(TopicPartition),
    Node(i32),
}

impl Subject {
    pub(super) fn is_metadata(&self) -> bool {
        matches!(self, Subject::Partition(key) if key.is_metadata())
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::Partition(key) => key.fmt(formatter),
            Subject::Node(node) => write!(formatter, "node {node}"),
        }
    }
}

/// An action, and the node that performs it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Method {
    pub(super) action: RepairAction,
    pub(super) node: i32,
    pub(super) allow_empty: bool,
}

#[derive(Debug, Clone)]
pub(super) struct Step {
    pub(super) subject: Subject,
    pub(super) method: Method,
    /// The node's plan, or its result. A plan with an error cannot be performed.
    pub(super) result: RepairResult,
}

impl Step {
    pub(super) fn is_ok(&self) -> bool {
        self.result.error_code.is_none()
    }
}

impl Method {
    pub(super) fn new(action: RepairAction, node: i32) -> Method {
        Method { action, node, allow_empty: false }
    }

    /// Returns the number of subjects that one request carries.
    pub(super) fn batch_size(self) -> usize {
        match self.action {
            RepairAction::Salvage | RepairAction::Readmit => 1,
            RepairAction::Elect | RepairAction::StopCorrupt | RepairAction::ResumeVotes => {
                limits::BATCH_PARTITIONS_MAX
            }
        }
    }

    /// Returns what the node would do for each subject.
    pub(super) fn plan(self, client: &mut Client, subjects: &[Subject]) -> Result<Vec<Step>> {
        let mut steps = Vec::new();
        for batch in subjects.chunks(self.batch_size()) {
            steps.extend(client.retry(|client| self.send(client, batch, ElectLeadersRequest::default()))?);
        }
        Ok(steps)
    }

    /// Is not retried: a second request would find nothing to do, and hide what the first one lost.
    pub(super) fn apply(
        self,
        client: &mut Client,
        batch: &[Subject],
        accept_loss: bool,
    ) -> Result<Vec<Step>> {
        self.send(
            client,
            batch,
            ElectLeadersRequest { apply_repair: true, accept_loss, ..Default::default() },
        )
    }

    fn send(
        self,
        client: &mut Client,
        batch: &[Subject],
        mut request: ElectLeadersRequest,
    ) -> Result<Vec<Step>> {
        let mut topics: BTreeMap<String, Vec<i32>> = BTreeMap::new();
        for subject in batch {
            match subject {
                Subject::Partition(key) => topics.entry(key.topic.clone()).or_default().push(key.partition),
                Subject::Node(node) => request.readmitted_node = *node,
            }
        }
        let mut timeout = client.timeout;
        if self.action == RepairAction::Salvage {
            timeout = timeout.max(limits::SALVAGE_TIMEOUT);
            client.console.notice(&format!("reading the replica of {} on node {}", batch[0], self.node))?;
        }
        let request = ElectLeadersRequest {
            election_type: self.action as i8,
            topic_partitions: Some(
                topics.into_iter().map(|(topic, partitions)| TopicPartitions { topic, partitions }).collect(),
            ),
            timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
            allow_empty: self.allow_empty,
            ..request
        };
        let response = client.call(Some(self.node), &request, Some(timeout + limits::BEST_EFFORT_TIMEOUT))?;
        check_code(response.error_code, &format!("requesting a repair from node {}", self.node), None)?;
        let to_step = |result: RepairResult| {
            let subject = match self.action {
                RepairAction::Readmit => Subject::Node(request.readmitted_node),
                _ => Subject::Partition(TopicPartition::new(&result.topic, result.partition)),
            };
            Step { subject, method: self, result }
        };
        Ok(response.repairs.into_iter().map(to_step).collect())
    }
}
