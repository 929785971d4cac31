//! Chooses for each problem the step that loses least. The nodes report what each candidate would keep.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_log_dirs::{Finding, ReplicaReport};
use chronik_wire::messages::elect_leaders::RepairAction;

use super::step::{Method, Step, Subject};
use crate::client::Client;
use crate::error::Result;
use crate::problems::restart_remedy;
use crate::survey::{Group, Majority, Survey};

/// Returns the replicas of a subject that is a partition or the metadata log.
pub(super) fn group_of<'a>(survey: &'a Survey, subject: &Subject) -> Option<&'a Group> {
    match subject {
        Subject::Partition(key) if key.is_metadata() => Some(&survey.quorum),
        Subject::Partition(key) => survey.partitions.get(key),
        Subject::Node(_) => None,
    }
}

#[derive(Default)]
pub(super) struct Planner {
    /// The plan for each corrupt replica, by node. It is requested once, because the node reads the whole log for it.
    salvages: BTreeMap<(Subject, i32), Step>,
}

impl Planner {
    /// Returns the next steps. There are none for a subject that the cluster repairs by itself, or that needs a
    /// controller first.
    pub(super) fn plan(
        &mut self,
        client: &mut Client,
        survey: &Survey,
        subjects: &BTreeSet<Subject>,
    ) -> Result<Vec<Step>> {
        // Any node with current metadata will do.
        let serving = &survey.diagnosed - &survey.nodes_with(Finding::NOT_SERVING);
        let agent =
            serving.get(&client.controller).or(serving.first()).copied().filter(|_| survey.has_topics);
        let (mut requests, mut steps) = (BTreeMap::<Method, Vec<Subject>>::new(), Vec::new());
        for subject in subjects {
            let mut request =
                |action, node| requests.entry(Method::new(action, node)).or_default().push(subject.clone());
            match (group_of(survey, subject).map(|group| (group, survey.majority(group))), agent) {
                (Some((_, Majority::Suspended(nodes))), _) => {
                    nodes.into_iter().for_each(|node| request(RepairAction::ResumeVotes, node));
                }
                (Some((_, Majority::Recovering)), _) | (_, None) => {}
                (None, Some(agent)) => request(RepairAction::Readmit, agent),
                (Some((group, _)), Some(agent)) if survey.is_offline(group) => {
                    request(RepairAction::Elect, agent)
                }
                (Some((group, _)), _) if subject.is_metadata() || has_intact_replica(group) => {}
                (Some((group, _)), _) => steps.extend(self.plan_online_salvage(client, subject, group)?),
            }
        }
        for (method, subjects) in requests {
            let mut planned = method.plan(client, &subjects)?;
            planned.retain(is_needed);
            if method.action == RepairAction::Elect {
                planned = self.improve_elections(client, survey, method, planned)?;
            }
            steps.extend(planned);
        }
        steps.sort_by(|a, b| (&a.subject, a.method).cmp(&(&b.subject, b.method)));
        Ok(steps)
    }

    /// Replaces each election by a step that loses less, and an impossible one by an empty restart as the last resort.
    fn improve_elections(
        &mut self,
        client: &mut Client,
        survey: &Survey,
        method: Method,
        elections: Vec<Step>,
    ) -> Result<Vec<Step>> {
        let (mut steps, mut without_log) = (Vec::new(), Vec::new());
        for mut election in elections {
            let Some(group) = group_of(survey, &election.subject).filter(|_| !election.result.is_lossless)
            else {
                steps.push(election);
                continue;
            };
            if let Some(obstacle) = hidden_records(survey, group) {
                (election.result.error_code, election.result.message) = obstacle;
                steps.push(election);
                continue;
            }
            // A replica has stopped since the survey, which therefore does not show what it could keep.
            if survey.majority(group) == Majority::Voting && group.reports().count() == group.replicas.len() {
                continue;
            }
            // A corrupt survivor could not send its log to the new replicas.
            let mut voters = group.reports().filter(|(_, report)| is_running_voter(report)).peekable();
            if voters.peek().is_some() && voters.all(|(_, report)| report.is_corrupt) {
                steps.extend(self.plan_online_salvage(client, &election.subject, group)?);
                continue;
            }
            // A salvaged replica must not meet a running voter, which it could overrule.
            let can_salvage = !group.reports().any(|(_, report)| is_running_voter(report));
            let salvages =
                if can_salvage { self.plan_salvages(client, &election.subject, group)? } else { Vec::new() };
            match best_salvage(salvages) {
                // A replica that cannot be assessed may have more records than any other.
                Some(salvage) if !salvage.is_ok() || kept(&salvage) > kept(&election) => steps.push(salvage),
                _ if election.is_ok() => steps.push(election),
                _ if group.reports().any(|(_, report)| is_running_voter(report) && report.last_index > 0) => {
                    steps.push(election)
                }
                _ => without_log.push(election.subject),
            }
        }
        steps.extend(
            Method { allow_empty: true, ..method }.plan(client, &without_log)?.into_iter().filter(is_needed),
        );
        Ok(steps)
    }

    /// Plans the repair of a partition whose running voters are all corrupt.
    fn plan_online_salvage(
        &mut self,
        client: &mut Client,
        subject: &Subject,
        group: &Group,
    ) -> Result<Vec<Step>> {
        let salvages = self.plan_salvages(client, subject, group)?;
        let has_recovered = !salvages.iter().all(is_needed);
        let Some(best) = best_salvage(salvages).filter(|_| !has_recovered) else { return Ok(Vec::new()) };
        let mut steps = Vec::new();
        for (node, report) in group.reports() {
            if best.is_ok() && node != best.method.node && is_running_voter(report) {
                steps.extend(
                    Method::new(RepairAction::StopCorrupt, node).plan(client, slice::from_ref(subject))?,
                );
            }
        }
        steps.push(best);
        Ok(if steps.iter().all(is_needed) { steps } else { Vec::new() })
    }

    fn plan_salvages(&mut self, client: &mut Client, subject: &Subject, group: &Group) -> Result<Vec<Step>> {
        let mut candidates = Vec::new();
        for (node, _) in group.reports().filter(|(_, report)| report.is_corrupt) {
            let replica = (subject.clone(), node);
            if !self.salvages.get(&replica).is_some_and(is_needed) {
                let planned =
                    Method::new(RepairAction::Salvage, node).plan(client, slice::from_ref(subject))?;
                self.salvages.extend(planned.into_iter().map(|step| (replica.clone(), step)));
            }
            candidates.extend(self.salvages.get(&replica).cloned());
        }
        Ok(candidates)
    }
}

/// Returns why no loss is accepted yet, if a running node may have records that an election cannot see.
fn hidden_records(survey: &Survey, group: &Group) -> Option<(ErrorCode, String)> {
    if let Some((node, _)) =
        group.reports().find(|(_, report)| report.state == ReplicaReport::STOPPED && !report.is_corrupt)
    {
        let message = format!("A stopped replica may still have the records, so {}.", restart_remedy(node));
        return Some((ErrorCode::KAFKA_STORAGE_ERROR, message));
    }
    let opening =
        group.reports().filter(|(_, report)| report.state == ReplicaReport::OPENING).map(|(node, _)| node);
    let node = survey
        .nodes_with(Finding::NOT_SERVING)
        .into_iter()
        .chain(opening)
        .find(|node| group.replicas.contains_key(node))?;
    let is_waiting = survey.nodes_with(Finding::NEEDS_READMISSION).contains(&node);
    let condition = if is_waiting { "is readmitted" } else { "has started and reaches the controller" };
    Some((
        ErrorCode::REPLICA_NOT_AVAILABLE,
        format!("The logs on node {node} are unknown until it {condition}."),
    ))
}

fn best_salvage(salvages: Vec<Step>) -> Option<Step> {
    salvages.into_iter().filter(is_needed).max_by_key(|step| (!step.is_ok(), kept(step)))
}

fn is_running_voter(report: &ReplicaReport) -> bool {
    matches!(report.state, ReplicaReport::VOTING | ReplicaReport::SUSPENDED)
}

fn is_needed(step: &Step) -> bool {
    step.result.error_code != ErrorCode::ELECTION_NOT_NEEDED
}

/// Measures what a step keeps of a partition. The offsets before the log start count equally for every step.
/// Of steps that keep as much, the one with the highest end offset reuses the fewest offsets.
fn kept(step: &Step) -> (i64, i64) {
    (step.result.log_end - step.result.dropped_from_start, step.result.log_end)
}

/// Whether a replica may have what a corrupt one lacks, even if its node is down now.
fn has_intact_replica(group: &Group) -> bool {
    let is_faulty = |voter: &i32| {
        group.reports().any(|(node, report)| {
            node == *voter && (report.is_corrupt || report.state == ReplicaReport::NOT_VOTING)
        })
    };
    !group.voters().iter().all(is_faulty)
}
