//! Derives the problems of a cluster from a [`Survey`], and gives each its one remedy.

use std::collections::{BTreeMap, BTreeSet};

use chronik_wire::messages::describe_log_dirs::{Finding, ReplicaReport};
use serde::Serialize;

use crate::format;
use crate::partitions::TopicPartition;
use crate::survey::{Group, Majority, NodeState, Survey};

const REPAIR: &str = "run `chronik-server repair`";
const START_OR_REPAIR: &str =
    "start the nodes that are down; if one cannot return, run `chronik-server repair`";
const CHECK_NETWORK: &str = "if this persists, check the network between the nodes";

#[derive(Debug, Serialize)]
pub(crate) struct Problem {
    kind: String,
    node: Option<i32>,
    partitions: Vec<TopicPartition>,
    cause: String,
    remedy: String,
}

impl Problem {
    fn new(kind: &str, node: Option<i32>, cause: String, remedy: impl Into<String>) -> Problem {
        Problem { kind: kind.to_owned(), node, partitions: Vec::new(), cause, remedy: remedy.into() }
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = vec![String::new(), format!("problem: {}", self.cause)];
        if !self.partitions.is_empty() {
            let mut named: Vec<&TopicPartition> = self.partitions.iter().collect();
            // Internal topics come last, because they alone would fill the list.
            named.sort_by_key(|key| key.topic.starts_with("__"));
            lines.push(format!("affects: {}", format::first_of(named.iter())));
        }
        lines.push(format!("remedy:  {}", self.remedy));
        lines
    }
}

/// Returns the problems in the order in which to cure them.
pub(crate) fn find(survey: &Survey) -> Vec<Problem> {
    let mut problems =
        if survey.has_topics { offline_partitions(survey) } else { vec![no_controller(survey)] };
    problems.extend(faulty_replicas(survey));
    problems.extend(survey.findings.iter().filter_map(|finding| explain_finding(survey, finding)));
    problems.extend(missing_replicas(survey));
    problems.extend(survey.nodes.iter().filter_map(|(node, state)| absent_node(survey, *node, *state)));
    problems
}

fn no_controller(survey: &Survey) -> Problem {
    let (kind, remedy) = match survey.majority(&survey.quorum) {
        _ if survey.diagnosed.is_empty() => ("no_controller", "start a majority of the nodes"),
        Majority::Voting | Majority::Recovering => ("no_controller", CHECK_NETWORK),
        Majority::Suspended(_) => ("no_controller", repair_remedy(survey, survey.quorum.voters())),
        Majority::Lost => (
            "lost_majority",
            "start a majority of the nodes on their own disks; if those are lost, stop all nodes and make a new \
             cluster with `chronik-server restore`, from the remaining data directories or a backup",
        ),
    };
    Problem::new(
        kind,
        None,
        format!("there is no controller: {}", missing_votes(survey, &survey.quorum)),
        remedy,
    )
}

fn repair_remedy(survey: &Survey, nodes: impl IntoIterator<Item = i32>) -> &'static str {
    if nodes.into_iter().any(|node| survey.is_down(node)) { START_OR_REPAIR } else { REPAIR }
}

fn missing_votes(survey: &Survey, group: &Group) -> String {
    let describe = |node: i32| {
        let state = match group.state_on(node) {
            None if survey.is_down(node) => "is down",
            None | Some(ReplicaReport::VOTING) => return None,
            Some(ReplicaReport::OPENING) => "is opening its replica",
            Some(ReplicaReport::SUSPENDED) => "may have lost writes and does not vote",
            Some(ReplicaReport::STOPPED) => "has stopped its replica",
            Some(_) => "has a replica without a vote",
        };
        Some(format!("node {node} {state}"))
    };
    let nodes: BTreeSet<i32> = group.replicas.keys().copied().chain(group.voters()).collect();
    let causes = format::join(nodes.into_iter().filter_map(describe), ", ");
    if causes.is_empty() { "no election has succeeded yet".to_owned() } else { causes }
}

/// Returns one problem for all partitions that have the same cause and remedy.
fn offline_partitions(survey: &Survey) -> Vec<Problem> {
    let mut by_cause: BTreeMap<_, Vec<TopicPartition>> = BTreeMap::new();
    for (key, group) in survey.partitions.iter().filter(|(_, group)| survey.is_offline(group)) {
        let remedy = match survey.majority(group) {
            _ if survey.diagnosed.is_empty() => "start the nodes that are down",
            Majority::Voting | Majority::Recovering => CHECK_NETWORK,
            _ => repair_remedy(survey, group.replicas.keys().copied()),
        };
        by_cause.entry((missing_votes(survey, group), remedy)).or_default().push(key.clone());
    }
    let problems = by_cause.into_iter().map(|((cause, remedy), partitions)| {
        let cause = format!("{} offline: {cause}", format::count(partitions.len(), "partition"));
        Problem { partitions, ..Problem::new("offline_partitions", None, cause, remedy) }
    });
    problems.collect()
}

/// Returns one problem for the corrupt replicas of each node, and one for those that have stopped for other reasons.
fn faulty_replicas(survey: &Survey) -> Vec<Problem> {
    let mut by_node: BTreeMap<_, Vec<&ReplicaReport>> = BTreeMap::new();
    for (node, report) in survey.partitions.values().chain([&survey.quorum]).flat_map(Group::reports) {
        if report.is_corrupt || report.state == ReplicaReport::STOPPED {
            by_node.entry((node, report.is_corrupt)).or_default().push(report);
        }
    }
    let problems = by_node.into_iter().map(|((node, is_corrupt), reports)| {
        let (kind, noun, remedy) = match is_corrupt {
            true => ("corrupt_replicas", "corrupt replica", REPAIR.to_owned()),
            false => ("stopped_replicas", "stopped replica", restart_remedy(node)),
        };
        let mut cause = format!("node {node} has {}", format::count(reports.len(), noun));
        if let Some(first) = reports.iter().find(|report| !report.stop_reason.is_empty()) {
            cause += &format!(": {}", first.stop_reason);
        }
        let partitions =
            reports.iter().map(|report| TopicPartition::new(&report.topic, report.partition)).collect();
        Problem { partitions, ..Problem::new(kind, Some(node), cause, remedy) }
    });
    problems.collect()
}

fn missing_replicas(survey: &Survey) -> Option<Problem> {
    let partitions: Vec<_> =
        survey.partitions.iter().filter(|(_, group)| group.has_vacancy).map(|(key, _)| key.clone()).collect();
    let cause = format!(
        "{} without the replicas of former members, after a restore or the removal of a node",
        format::count(partitions.len(), "partition")
    );
    let remedy = "start new nodes on empty data directories with --join; do not start a former member on its old \
        directory";
    (!partitions.is_empty())
        .then(|| Problem { partitions, ..Problem::new(Finding::MISSING_REPLICAS, None, cause, remedy) })
}

/// The remedy for a replica that has stopped although its data may be intact.
pub(crate) fn restart_remedy(node: i32) -> String {
    format!(
        "fix the cause and restart node {node}; if its disk has failed, start it on an empty one with --join"
    )
}

fn explain_finding(survey: &Survey, Finding { kind, node, cause }: &Finding) -> Option<Problem> {
    let is_waiting = survey.nodes_with(Finding::NEEDS_READMISSION).contains(node);
    let mut cause = cause.as_str();
    // A node that knows the remedy puts it after a semicolon.
    let mut split_remedy = |default: &'static str| {
        let remedy;
        (cause, remedy) = cause.rsplit_once("; ").unwrap_or((cause, default));
        remedy
    };
    let remedy = match kind.as_str() {
        // Another problem names the cause of each of these.
        Finding::NOT_SERVING if !survey.has_topics || is_waiting => return None,
        Finding::NEEDS_READMISSION if !is_waiting => return None,
        Finding::MISSING_REPLICAS => return None,
        Finding::BELOW_MIN_ISR if survey.nodes.values().any(|state| *state == NodeState::Down) => {
            return None;
        }
        Finding::BELOW_MIN_ISR if survey.partitions.values().any(|group| group.has_vacancy) => return None,
        Finding::UNCLEAN_STOP | Finding::DISK_ROLLBACK
            if survey.majority(&survey.quorum) == Majority::Lost =>
        {
            return None;
        }

        Finding::NEEDS_READMISSION => "reattach its previous disk or run `chronik-server repair`",
        Finding::UNCLEAN_STOP | Finding::DISK_ROLLBACK => {
            let mut groups = survey.partitions.values().chain([&survey.quorum]);
            match groups
                .any(|group| matches!(survey.majority(group), Majority::Suspended(_) | Majority::Lost))
            {
                true => repair_remedy(survey, survey.nodes.keys().copied()),
                false => "keep all nodes running until it has caught up",
            }
        }
        Finding::FULL_DISK => split_remedy(
            "add space, or lower retention with `chronik-server cluster configs set --topic TOPIC retention.ms=MS`",
        ),
        Finding::BELOW_MIN_ISR => {
            "wait until the replicas have caught up; if they do not, check their nodes, or lower the minimum with \
             `chronik-server cluster configs set --topic TOPIC min.insync.replicas=N`"
        }
        Finding::LIMIT_REACHED => split_remedy("see the manual's page on limits"),
        Finding::STALLED_DISK => "check the volume and the kernel log",
        Finding::SETTING_DISAGREEMENT => {
            "give all nodes the same value, and restart the changed ones one at a time"
        }
        Finding::LEVEL_HELD => {
            "when all nodes are upgraded and you no longer need to roll back, run `chronik-server level --raise`"
        }
        Finding::CLOCK_DEVIATION => "synchronize the clock of its machine",
        Finding::NO_BACKUP_ENDPOINT | Finding::UNUSABLE_CERTIFICATE => split_remedy("see the node's log"),
        _ => "if this persists, see the node's log",
    };
    Some(Problem::new(kind, (*node >= 0).then_some(*node), cause.to_owned(), remedy))
}

fn absent_node(survey: &Survey, node: i32, state: NodeState) -> Option<Problem> {
    let (kind, state, remedy) = match state {
        NodeState::Up => return None,
        NodeState::Unreachable => (
            "node_unreachable",
            "does not respond to this command",
            "check its address and the network".to_owned(),
        ),
        NodeState::Down if !survey.has_topics || survey.diagnosed.is_empty() => {
            ("node_down", "is down", "start it".to_owned())
        }
        NodeState::Down => (
            "node_down",
            "is down",
            format!(
                "start it; if it is running, see the node's log; if it cannot return, add a node and run \
                 `chronik-server remove --node-id {node}`"
            ),
        ),
    };
    Some(Problem::new(kind, Some(node), format!("node {node} {state}"), remedy))
}
