//! `chronik-server repair`: brings back the partitions and nodes that a running cluster cannot repair by itself.
//!
//! The command works in rounds, because one step can enable another or make it lossless. Each round surveys the
//! cluster, plans (`plan`), and performs the permitted steps (`step`). It stores nothing, so it can be repeated after
//! an interruption.

mod plan;
mod step;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_log_dirs::{Finding, ReplicaReport};
use chronik_wire::messages::elect_leaders::RepairAction;

use self::plan::{Planner, group_of};
use self::step::{Method, Step, Subject};
use crate::client::Client;
use crate::console::Report;
use crate::elect::select_partitions;
use crate::error::{Error, Result};
use crate::partitions::TopicPartition;
use crate::problems::{self, Problem};
use crate::storage::replica_size;
use crate::survey::{Majority, Survey};
use crate::{format, limits};

/// The options of [`repair`].
#[derive(Debug, Clone, Default)]
pub struct RepairOptions {
    /// Only print the plan.
    pub dry_run: bool,
    /// Also perform the steps that may lose acknowledged records.
    pub accept_loss: bool,
    /// The only topic. The default is all topics, the metadata log and the nodes.
    pub topic: Option<String>,
    /// The only partitions of the topic, unless this is empty.
    pub partitions: Vec<i32>,
}

/// Prints the plan, performs it, and waits until the new replicas have copied their logs.
///
/// # Errors
/// Something remains to be repaired.
pub fn repair(client: &mut Client, options: &RepairOptions) -> Result {
    let mut survey = Survey::collect(client)?;
    check_preconditions(client, &survey, options)?;
    let mut repair = Repair::new(options, &survey);
    let (mut planner, mut backoff, mut copied) = (Planner::default(), client.backoff(), 0);
    let mut fewest_waiting = usize::MAX;
    loop {
        let broken = broken_subjects(&survey, options);
        let starting = survey.nodes_with(Finding::NOT_SERVING);
        repair
            .consented
            .retain(|subject| broken.contains(subject) || is_undecided(&survey, &starting, subject));
        let mut steps = planner.plan(client, &survey, &broken)?;
        steps.retain(|step| !repair.performed.contains(&identify(step)));
        repair.print_plan(client, &steps)?;
        if options.dry_run {
            return repair.conclude(client, &survey, &broken, &steps);
        }
        if repair.perform(client, &survey, &steps)? {
            backoff = client.backoff();
        } else {
            let (copying, done, total) = repair.copy_progress(&survey);
            let waiting = &copying | &repair.recovering(&survey, &broken, &steps);
            if done > copied || waiting.len() < fewest_waiting {
                (backoff, copied, fewest_waiting) =
                    (client.backoff(), done.max(copied), waiting.len().min(fewest_waiting));
            }
            if waiting.is_empty() || backoff.is_expired() {
                return repair.conclude(client, &survey, &(&broken | &copying), &steps);
            }
            repair.show_progress(client, &waiting, done, total)?;
            client.console.sleep(limits::POLL_INTERVAL)?;
        }
        survey = client.retry(Survey::collect)?;
    }
}

fn check_preconditions(client: &mut Client, survey: &Survey, options: &RepairOptions) -> Result {
    if survey.diagnosed.is_empty() {
        return Err(Error::Failed(survey.notes.first().cloned().unwrap_or_else(|| {
            "no node has reported its replicas; raise chronik.kafka.version".to_owned()
        })));
    }
    if options.topic.is_some() && !survey.has_topics {
        return Err(Error::Failed(
            "the cluster has no controller; run the command without --topic".to_owned(),
        ));
    }
    select_partitions(client, options.topic.as_deref(), &options.partitions).map(drop)
}

/// Returns the selected subjects that need a repair.
fn broken_subjects(survey: &Survey, options: &RepairOptions) -> BTreeSet<Subject> {
    let is_selected = |key: &TopicPartition| {
        options.topic.as_ref().is_none_or(|topic| *topic == key.topic)
            && (options.partitions.is_empty() || options.partitions.contains(&key.partition))
    };
    let partitions = survey
        .partitions
        .iter()
        .filter(|(key, group)| is_selected(key) && (survey.is_offline(group) || group.has_faulty_replica()));
    let mut broken: BTreeSet<Subject> = partitions.map(|(key, _)| Subject::Partition(key.clone())).collect();
    if options.topic.is_none() {
        broken.extend(survey.nodes_with(Finding::NEEDS_READMISSION).into_iter().map(Subject::Node));
        if !survey.has_topics || survey.quorum.has_faulty_replica() {
            broken.insert(Subject::Partition(TopicPartition::metadata()));
        }
    }
    broken
}

/// Whether a partition may only look healthy, because one of its replicas is opening or has outdated metadata.
fn is_undecided(survey: &Survey, starting: &BTreeSet<i32>, subject: &Subject) -> bool {
    group_of(survey, subject).is_some_and(|group| {
        group
            .replicas
            .keys()
            .any(|node| starting.contains(node) || group.state_on(*node) == Some(ReplicaReport::OPENING))
    })
}

/// A run performs at most one step with the same identity, which bounds the number of its rounds.
type StepId = (Subject, RepairAction, Option<i32>);

fn identify(Step { subject, method, .. }: &Step) -> StepId {
    (
        subject.clone(),
        method.action,
        matches!(method.action, RepairAction::ResumeVotes | RepairAction::StopCorrupt).then_some(method.node),
    )
}

fn print(client: &Client, lines: Vec<String>) -> Result {
    if lines.is_empty() {
        return Ok(());
    }
    client.console.clear_progress()?;
    client.console.print(&Report { json: None, lines })
}

/// The state of one run.
struct Repair {
    /// The subjects for which a loss is accepted: those that have been broken since the command started. A node that
    /// restarts while the command waits must not lose its partitions.
    consented: BTreeSet<Subject>,
    performed: BTreeSet<StepId>,
    /// The latest plan that was printed for each step.
    printed: BTreeMap<StepId, String>,
    noticed_at: Instant,
}

impl Repair {
    fn new(options: &RepairOptions, survey: &Survey) -> Repair {
        let consented = if options.accept_loss { broken_subjects(survey, options) } else { BTreeSet::new() };
        Repair { consented, performed: BTreeSet::new(), printed: BTreeMap::new(), noticed_at: Instant::now() }
    }

    fn print_plan(&mut self, client: &Client, steps: &[Step]) -> Result {
        let mut lines = Vec::new();
        for step @ Step { subject, result, .. } in steps {
            if self.printed.insert(identify(step), result.message.clone()).as_ref() != Some(&result.message) {
                let label = match (step.is_ok(), result.is_lossless) {
                    (false, _) => "blocked",
                    (true, true) => "lossless",
                    (true, false) => "LOSS",
                };
                lines.push(format!("{label:8}  {subject}: {}", result.message));
            }
        }
        print(client, lines)
    }

    /// Performs the permitted steps of the first stage that has any. Returns false if there are none.
    fn perform(&mut self, client: &mut Client, survey: &Survey, steps: &[Step]) -> Result<bool> {
        let is_permitted = |step: &&Step| {
            step.is_ok()
                && (step.result.is_lossless || self.consented.contains(&step.subject))
                && (survey.has_topics || step.subject.is_metadata())
        };
        // A disk is given up last, because the partitions that have been rebuilt no longer need it.
        let stage = |step: &Step| (!step.result.is_lossless, step.method.action == RepairAction::Readmit);
        let Some(first) = steps.iter().filter(is_permitted).map(stage).min() else { return Ok(false) };
        // The order of the actions puts each stop before its salvage.
        let mut batches: BTreeMap<Method, Vec<Subject>> = BTreeMap::new();
        for step in steps.iter().filter(is_permitted).filter(|step| stage(step) == first) {
            self.performed.insert(identify(step));
            batches.entry(step.method).or_default().push(step.subject.clone());
        }
        let (accept_loss, _) = first;
        for (method, subjects) in batches {
            for batch in subjects.chunks(method.batch_size()) {
                let lines = method.apply(client, batch, accept_loss)?.into_iter().map(
                    |Step { subject, result, .. }| {
                        let label = match result.error_code {
                            ErrorCode::NONE => "done",
                            ErrorCode::ELECTION_NOT_NEEDED => "skipped",
                            _ => "failed",
                        };
                        format!("{label:8}  {subject}: {}", result.message)
                    },
                );
                print(client, lines.collect())?;
            }
        }
        Ok(true)
    }

    /// Returns the broken subjects that may recover, or get a step, without the operator.
    fn recovering(&self, survey: &Survey, broken: &BTreeSet<Subject>, steps: &[Step]) -> BTreeSet<Subject> {
        let mut recovering = broken.clone();
        if !survey.has_topics {
            let is_electing =
                matches!(survey.majority(&survey.quorum), Majority::Voting | Majority::Recovering);
            recovering.retain(|_| is_electing);
            return recovering;
        }
        // An election is blocked while a node is starting, but also until the operator gives up a node's disk.
        let needs_disk = steps.iter().any(|step| step.method.action == RepairAction::Readmit);
        for step in steps {
            if step.is_ok() || needs_disk || step.result.error_code == ErrorCode::KAFKA_STORAGE_ERROR {
                recovering.remove(&step.subject);
            }
        }
        recovering.retain(|subject| {
            group_of(survey, subject).is_none_or(|group| {
                survey.is_offline(group) || group.reports().any(|(_, report)| report.is_corrupt)
            })
        });
        recovering
    }

    /// Returns the repaired subjects whose replicas do not all vote yet, the bytes copied, and the bytes to copy.
    fn copy_progress(&self, survey: &Survey) -> (BTreeSet<Subject>, i64, i64) {
        let repaired: BTreeSet<&Subject> = self.performed.iter().map(|(subject, ..)| subject).collect();
        let (mut copying, mut done, mut total) = (BTreeSet::new(), 0, 0);
        for (key, group) in survey.partitions.iter().filter(|(_, group)| !survey.is_offline(group)) {
            let size_on = |node: &i32| replica_size(&survey.storages, *node, key);
            let size = group.replicas.keys().map(size_on).max().unwrap_or(0);
            for node in group.replicas.keys().filter(|node| survey.diagnosed.contains(node)) {
                let subjects = [Subject::Node(*node), Subject::Partition(key.clone())];
                let Some(subject) = subjects.into_iter().find(|subject| repaired.contains(subject)) else {
                    continue;
                };
                (done, total) = (done + size_on(node), total + size);
                if matches!(
                    group.state_on(*node),
                    None | Some(ReplicaReport::OPENING | ReplicaReport::NOT_VOTING)
                ) {
                    copying.insert(subject);
                }
            }
        }
        // A readmitted node has caught up when it serves clients and, if it is to have one, has its metadata vote.
        let starting = survey.nodes_with(Finding::NOT_SERVING).into_iter();
        let voters = survey.quorum.voters().into_iter();
        let joining = voters.filter(|node| survey.quorum.state_on(*node) == Some(ReplicaReport::NOT_VOTING));
        copying.extend(starting.chain(joining).map(Subject::Node).filter(|node| repaired.contains(node)));
        (copying, done, total)
    }

    fn show_progress(
        &mut self,
        client: &Client,
        waiting: &BTreeSet<Subject>,
        done: i64,
        total: i64,
    ) -> Result {
        if done < total && client.console.can_show_progress()? {
            return client.console.show_progress(done, total);
        }
        if self.noticed_at.elapsed() < limits::NOTICE_INTERVAL {
            return Ok(());
        }
        self.noticed_at = Instant::now();
        let mut notice = format!("waiting for {}", format::first_of(waiting.iter()));
        if done < total {
            notice += &format!(": {} of {} copied", format::size(done), format::size(total));
        }
        client.console.notice(&notice)
    }

    fn conclude(
        &self,
        client: &Client,
        survey: &Survey,
        remaining: &BTreeSet<Subject>,
        steps: &[Step],
    ) -> Result {
        client.console.clear_progress()?;
        let possible = || steps.iter().filter(|step| step.is_ok());
        let lossy = possible().filter(|step| !step.result.is_lossless).count();
        let remedy = if lossy > 0 {
            format!(
                "{} may lose data; bring back any missing node or disk, or run `chronik-server repair --accept-loss`",
                format::count(lossy, "step")
            )
        } else if possible().next().is_some() {
            "run the command without --dry-run".to_owned()
        } else {
            let outcome =
                if self.performed.is_empty() { "nothing to repair" } else { "the repair is complete" };
            let mut lines = Vec::from_iter(remaining.is_empty().then(|| outcome.to_owned()));
            lines.extend(problems::find(survey).iter().flat_map(Problem::lines));
            print(client, lines)?;
            "follow any remedy above, and run the command again".to_owned()
        };
        if remaining.is_empty() {
            return Ok(());
        }
        Err(Error::Failed(format!("not repaired yet: {}; {remedy}", format::first_of(remaining.iter()))))
    }
}
