//! Checks the committed offsets of consumer groups (rules `offset-regress` and `fencing`).
//!
//! A committed offset behaves like a register: OffsetFetch must return a commit that has not definitely been
//! overwritten. Commit B has definitely overwritten commit A if B was invoked after A returned, and B was
//! acknowledged or observed before the OffsetFetch request was sent.
//!
//! A commit from an old generation must be rejected once the partition is known to belong to a newer
//! generation. That is known when a member has been assigned the partition, or has committed an offset for
//! it, in the newer generation.

use std::collections::BTreeMap;

use super::findings::{Explanation, Findings};
use super::indexed_history::{EventId, IndexedHistory, PartitionEvents};
use super::registers::{MaxRegister, Proof};
use super::transactions::Transactions;
use crate::event::{Event, Status};
use crate::operation::{Call, Operation};
use crate::report::Rule;

/// Error codes after which an OffsetCommit may still take effect. A coordinator that is replaced while the
/// commit is in flight does not know the outcome.
const UNKNOWN_OUTCOME_ERRORS: [i16; 6] = [-1, 7, 13, 14, 15, 16];

/// A commit that may have taken effect at some instant between `invoked_ns` and `latest_effect_ns`.
#[derive(Debug, Clone, Copy)]
struct Commit {
    id: EventId,
    offset: i64,
    invoked_ns: u64,
    /// The time by which the commit had definitely taken effect, or `u64::MAX` if its outcome is unknown.
    latest_effect_ns: u64,
}

/// The operations of one group on one partition.
#[derive(Debug, Default)]
struct GroupEvents {
    commits: Vec<Commit>,
    /// Successful OffsetFetch requests and the offsets that they returned.
    reads: Vec<(EventId, i64)>,
    /// The generations of successful joins and accepted commits, by the time of the response.
    generations: Vec<Proof>,
}

impl GroupEvents {
    /// Records that the partition belonged to `generation`, if the event succeeded and has a generation.
    fn record_generation(&mut self, history: &IndexedHistory<'_>, id: EventId, generation: i32) {
        if history.event(id).is_ok() && generation >= 0 {
            let (at_ns, number) = (history.returned_ns(id), i64::from(generation));
            self.generations.push(Proof { at_ns, number, event: id });
        }
    }
}

/// Checks the commits and offset fetches of all groups on one partition.
pub(super) fn check_groups(
    findings: &mut Findings<'_, '_>,
    history: &IndexedHistory<'_>,
    transactions: &Transactions,
    partition: &PartitionEvents,
) {
    let mut groups: BTreeMap<&str, GroupEvents> = BTreeMap::new();
    for &id in &partition.group_calls {
        let event = history.event(id);
        match &event.operation {
            Operation::Join(Call { args, result: Some(result) }) => {
                let group = groups.entry(&args.group).or_default();
                group.record_generation(history, id, result.generation);
            }
            Operation::Commit(Call { args, .. }) => {
                let latest_effect_ns = commit_latest_effect_ns(event);
                let Some(latest_effect_ns) = latest_effect_ns else { continue };
                let commit =
                    Commit { id, offset: args.offset, invoked_ns: event.invoked_ns, latest_effect_ns };
                let group = groups.entry(&args.group).or_default();
                group.commits.push(commit);
                group.record_generation(history, id, args.generation);
            }
            Operation::TxnOffsetCommit(Call { args, .. }) => {
                groups.entry(&args.group).or_default().record_generation(history, id, args.generation);
                let Some(transaction) = transactions.find(&args.transaction).map(|id| transactions.get(id))
                else {
                    continue;
                };
                // A transactional commit takes effect at some instant while its transaction is being
                // committed.
                let (Some(_), Some(end), false) =
                    (commit_latest_effect_ns(event), transaction.commit_attempt, transaction.is_aborted())
                else {
                    continue;
                };
                let commit = Commit {
                    id,
                    offset: args.offset,
                    invoked_ns: history.event(end).invoked_ns.max(event.invoked_ns),
                    latest_effect_ns: transaction.commit_ack.map_or(u64::MAX, |end| history.returned_ns(end)),
                };
                groups.entry(&args.group).or_default().commits.push(commit);
            }
            Operation::OffsetFetch(Call { args, result: Some(result) }) if event.is_ok() => {
                groups.entry(&args.group).or_default().reads.push((id, result.offset));
            }
            _ => {}
        }
    }
    for (name, mut group) in groups {
        group.commits.sort_by_key(|commit| commit.invoked_ns);
        check_generations(findings, history, partition, name, &group.generations);
        check_offset_fetches(findings, history, partition, name, &group);
    }
}

/// Returns the time by which a commit had taken effect, `u64::MAX` if its outcome is unknown, or `None` if it
/// definitely failed.
fn commit_latest_effect_ns(event: &Event) -> Option<u64> {
    match event.status {
        Status::Ok => Some(event.returned_ns.unwrap_or(u64::MAX)),
        Status::Fail if !UNKNOWN_OUTCOME_ERRORS.contains(&event.error) => None,
        Status::Fail | Status::Info => Some(u64::MAX),
    }
}

fn check_generations(
    findings: &mut Findings<'_, '_>,
    history: &IndexedHistory<'_>,
    partition: &PartitionEvents,
    name: &str,
    generations: &[Proof],
) {
    let newest = MaxRegister::new(generations.to_vec());
    for Proof { number: generation, event: id, .. } in generations {
        let event = history.event(*id);
        // A join response may be delayed and describe an old generation, so only an accepted commit can
        // violate the `fencing` rule.
        if matches!(event.operation, Operation::Join(_)) {
            continue;
        }
        let Some(newer) = newest.max_before(event.invoked_ns).filter(|newer| newer.number > *generation)
        else {
            continue;
        };
        findings.report(Rule::Fencing, &partition.key, &[newer.event, *id], || Explanation {
            what: format!(
                "Group {name:?} accepted a commit of generation {generation}, though the partition belonged \
                 to generation {} before",
                newer.number
            ),
            expected: "error 22, or 113 for a member epoch, or 25: an old generation is fenced".to_owned(),
        });
    }
}

/// The commits of each offset, ordered by invocation time. Each is paired with the maximum `latest_effect_ns`
/// of that commit and the ones before it.
type CommitsByOffset = BTreeMap<i64, Vec<(Commit, u64)>>;

fn check_offset_fetches(
    findings: &mut Findings<'_, '_>,
    history: &IndexedHistory<'_>,
    partition: &PartitionEvents,
    name: &str,
    group: &GroupEvents,
) {
    let mut by_offset = CommitsByOffset::new();
    for commit in &group.commits {
        let same_offset = by_offset.entry(commit.offset).or_default();
        let latest = same_offset
            .last()
            .map_or(0, |(_, latest_effect_ns)| *latest_effect_ns)
            .max(commit.latest_effect_ns);
        same_offset.push((*commit, latest));
    }
    // Collect the commits that are known to have taken effect, by the time at which this became known. The
    // `number` of each proof is the commit's invocation time.
    let acknowledged =
        group.commits.iter().filter(|commit| commit.latest_effect_ns < u64::MAX).map(|commit| Proof {
            at_ns: commit.latest_effect_ns,
            number: commit.invoked_ns as i64,
            event: commit.id,
        });
    let seen = group.reads.iter().filter_map(|(id, offset)| {
        let (first, _) = by_offset.get(offset)?.first()?;
        Some(Proof { at_ns: history.returned_ns(*id), number: first.invoked_ns as i64, event: *id })
    });
    let effective = MaxRegister::new(acknowledged.chain(seen).collect());
    let deleted_ns = history
        .deleted
        .get(partition.topic_id())
        .map_or(u64::MAX, |delete| history.event(*delete).invoked_ns);
    for &(id, offset) in &group.reads {
        let (invoked_ns, returned_ns) = (history.event(id).invoked_ns, history.returned_ns(id));
        if returned_ns >= deleted_ns {
            continue;
        }
        let replaced_by = effective.max_before(invoked_ns);
        let same_offset = by_offset.get(&offset).map_or(&[][..], Vec::as_slice);
        let count = same_offset.partition_point(|(commit, _)| commit.invoked_ns <= returned_ns);
        let latest = count.checked_sub(1).and_then(|index| same_offset.get(index));
        let what = match (latest, replaced_by) {
            (None, None) if offset < 0 => continue,
            (None, None) => {
                format!("Group {name:?} returned offset {offset}, which no client had committed")
            }
            (None, Some(_)) if offset < 0 => format!("Group {name:?} returned no committed offset"),
            (None, Some(_)) => {
                format!("Group {name:?} returned offset {offset}, which no client had committed")
            }
            (Some(_), None) => continue,
            (Some((_, latest_effect_ns)), Some(newer)) if *latest_effect_ns >= newer.number as u64 => {
                continue;
            }
            (Some(_), Some(_)) => {
                format!("Group {name:?} returned offset {offset}, which a later commit had replaced")
            }
        };
        let events: Vec<EventId> =
            [latest.map(|(commit, _)| commit.id), replaced_by.map(|newer| newer.event), Some(id)]
                .into_iter()
                .flatten()
                .collect();
        findings.report(Rule::OffsetRegress, &partition.key, &events, || Explanation {
            what,
            expected:
                "the last commit that was acknowledged before the request, or one whose outcome is still unknown"
                    .to_owned(),
        });
    }
}
