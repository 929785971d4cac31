//! Decides whether a partition needs an unclean election, which replica it is rebuilt from, and what that may
//! lose. The input is a survey of the partition's replicas.
//!
//! The majority is counted among the voters of the replica that has applied the most, because the assignment
//! holds only the target members. The best replica has the most up-to-date log in the sense of Raft (section
//! 5.4.1 of the paper): the highest last term, and then the highest last index. A log that a node has set
//! aside competes with the running replicas, unless those are known to have every acknowledged record.

use std::cmp::Reverse;
use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::codec::{DecodeError, EncodeError, Reader};
use chronik_wire::coded::{self, Coded, coded_struct};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{NodeId, Offset};

use crate::assignment::Assignment;
use crate::command::UncleanElection;
use crate::item_error::ItemError;
use crate::limits;

const SURVEY_VERSION: u8 = 1;

/// One node's response to a survey.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Survey {
    /// The nodes that the responding node considers alive.
    pub live: Vec<NodeId>,
    /// The node's replica of each requested partition, in the order of the request.
    pub replicas: Vec<SurveyStatus>,
}
coded_struct!(Survey { live: Vec<NodeId>, replicas: Vec<SurveyStatus> });

impl Survey {
    /// Encodes the response.
    ///
    /// # Errors
    /// It exceeds [`limits::REPLY_BYTES_MAX`].
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        coded::encode_versioned(self, SURVEY_VERSION, limits::REPLY_BYTES_MAX)
    }

    /// Decodes a response.
    ///
    /// # Errors
    /// The bytes are not a survey.
    pub fn decode(bytes: &Bytes) -> Result<Survey, DecodeError> {
        coded::decode_versioned(bytes, SURVEY_VERSION, "replica survey", limits::REPLY_BYTES_MAX)
    }
}

/// The state of one assigned replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SurveyStatus {
    /// Its node is down.
    Down,
    /// Its node is alive, but has not responded or has not loaded the replica yet.
    Unknown,
    /// It has stopped or cannot be opened.
    Failed,
    Running(Arc<RunningReplica>),
}

impl Coded for SurveyStatus {
    const BYTES_MIN: usize = 1;

    fn put(&self, out: &mut Vec<u8>) {
        match self {
            SurveyStatus::Down => out.push(0),
            SurveyStatus::Unknown => out.push(1),
            SurveyStatus::Failed => out.push(2),
            SurveyStatus::Running(replica) => {
                out.push(3);
                replica.put(out);
            }
        }
    }

    fn get(from: &mut Reader) -> Result<Self, DecodeError> {
        Ok(match u8::get(from)? {
            0 => SurveyStatus::Down,
            1 => SurveyStatus::Unknown,
            2 => SurveyStatus::Failed,
            3 => SurveyStatus::Running(Coded::get(from)?),
            value => return Err(DecodeError::unknown("replica status", value)),
        })
    }
}

/// The log and the Raft state of a running replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunningReplica {
    /// The incarnation of its node.
    pub incarnation: u64,
    pub generation: u32,
    pub term: u64,
    /// The term and index of its last entry.
    pub last_entry: (u64, u64),
    /// The index of the last entry that it has applied and persisted.
    pub applied: u64,
    pub high_watermark: Offset,
    pub log_end: Offset,
    /// The node and generation of each voter, according to the applied entries.
    pub voters: Vec<(NodeId, u32)>,
    /// False on a replaced or rolled-back disk, and during a log conflict.
    pub can_vote: bool,
    /// Whether it has every entry that it has acknowledged, and none of them changes `voters`.
    pub is_reliable: bool,
}
coded_struct!(RunningReplica {
    incarnation: u64,
    generation: u32,
    term: u64,
    last_entry: (u64, u64),
    applied: u64,
    high_watermark: Offset,
    log_end: Offset,
    voters: Vec<(NodeId, u32)>,
    can_vote: bool,
    is_reliable: bool,
});

impl RunningReplica {
    const EMPTY: RunningReplica = RunningReplica {
        incarnation: 0,
        generation: 0,
        term: 0,
        last_entry: (0, 0),
        applied: 0,
        high_watermark: Offset::ZERO,
        log_end: Offset::ZERO,
        voters: Vec::new(),
        can_vote: false,
        is_reliable: false,
    };
}

/// An election to propose.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ElectionPlan {
    pub election: UncleanElection,
    /// Whether the elected log is known to have every acknowledged record.
    pub is_lossless: bool,
    /// The end offset of the elected log.
    pub log_end: Offset,
    /// The elected log, and what the election may lose.
    details: String,
}

impl ElectionPlan {
    /// Describes the election for the operator before it is held.
    pub fn proposal(&self) -> String {
        format!("Rebuild from {}", self.details)
    }

    /// Describes the election for the operator after it was held.
    pub fn report(&self) -> String {
        format!("Rebuilt from {}", self.details)
    }
}

/// What an election can use in addition to the assigned replicas.
#[derive(Debug, Clone, Default)]
pub struct Alternatives {
    /// The best set-aside log of each live node that has one.
    pub set_aside: Vec<(NodeId, SurveyStatus)>,
    /// The node, with its incarnation, on which the partition restarts if no log is available. `None` unless the
    /// operator has accepted that.
    pub empty_on: Option<(NodeId, u64)>,
}

/// A log that the partition can be rebuilt from.
#[derive(Clone, Copy)]
struct Candidate<'a> {
    node: NodeId,
    log: &'a RunningReplica,
    /// How the report refers to it.
    kind: &'static str,
}

fn candidates<'a>(statuses: &'a [(NodeId, SurveyStatus)], kind: &'static str) -> Vec<Candidate<'a>> {
    let candidate = |(node, status): &'a (NodeId, SurveyStatus)| match status {
        SurveyStatus::Running(log) => Some(Candidate { node: *node, log, kind }),
        _ => None,
    };
    statuses.iter().filter_map(candidate).collect()
}

/// Plans the election of a partition. `statuses` has one element per replica, in the order of the assignment.
///
/// # Errors
/// ELECTION_NOT_NEEDED if a majority is alive, and ELIGIBLE_LEADERS_NOT_AVAILABLE if the best replica is
/// unknown or there is none.
pub fn plan(
    assignment: &Assignment,
    statuses: &[(NodeId, SurveyStatus)],
    alternatives: &Alternatives,
) -> Result<ElectionPlan, ItemError> {
    let running = candidates(statuses, "the replica");
    let is_lossless = check_majority_is_lost(assignment, statuses.len(), &running)?;
    let set_aside = if is_lossless { &[][..] } else { &alternatives.set_aside };
    let unavailable = |remedy: &str| {
        let replicas = describe(statuses.iter());
        let message = format!("Eligible topic partition leaders are not available: {replicas}. {remedy}");
        ItemError::new(ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE, message)
    };
    if statuses.iter().any(|(_, status)| *status == SurveyStatus::Unknown) {
        return Err(unavailable(
            "Retry when the live nodes are ready, or stop those that are not; `chronik-server health` shows why.",
        ));
    }
    if let Some((node, _)) = set_aside.iter().find(|(_, status)| *status == SurveyStatus::Unknown) {
        return Err(unavailable(&format!("Node {node} has not reported its set-aside data yet; retry.")));
    }
    let all = [running, candidates(set_aside, "a set-aside replica")].concat();
    let best = all.iter().copied().min_by_key(|best| Reverse((best.log.last_entry, best.log.can_vote)));
    // A log without entries of the current group is elected only if no other log can have any.
    let are_all_known = all.len() == statuses.len() + set_aside.len();
    let is_eligible = |best: &Candidate<'_>| {
        let (term, index) = best.log.last_entry;
        // A salvage can take those entries from the replica that the group was rebuilt from.
        let is_origin = best.log.can_vote
            && assignment
                .unclean_election
                .is_some_and(|last| last.is_survivor(best.node, best.log.generation));
        (index > 0 && (is_origin || term >= assignment.first_term()))
            || are_all_known
            || alternatives.empty_on.is_some()
    };
    let first_generation = assignment.last_generation + 1;
    let empty = alternatives.empty_on.map(|(node, incarnation)| {
        (node, RunningReplica { incarnation, generation: first_generation, ..RunningReplica::EMPTY })
    });
    let empty = empty.as_ref().map(|(node, log)| Candidate { node: *node, log, kind: "an empty replica" });
    let Some(survivor) = best.filter(is_eligible).or(empty) else {
        return Err(unavailable("Start a node that has the records, or run `chronik-server repair`."));
    };
    let known_term = all.iter().map(|candidate| candidate.log.term).fold(assignment.first_term(), u64::max);
    // If no log is left, the gap alone must cover the terms of the old group.
    let term = known_term.saturating_add(limits::UNCLEAN_ELECTION_TERM_GAP);
    if term > limits::UNCLEAN_ELECTION_TERM_MAX {
        return Err(unavailable("The partition has used up its leader epochs; create the topic again."));
    }
    let election = UncleanElection {
        node: survivor.node,
        generation: survivor.log.generation,
        incarnation: survivor.log.incarnation,
        applied: survivor.log.applied,
        term,
        first_generation,
    };
    Ok(ElectionPlan {
        election,
        is_lossless,
        log_end: survivor.log.log_end,
        details: format_details(survivor, is_lossless, statuses),
    })
}

/// Fails if a majority of the voters is running. Otherwise returns whether the running replicas are known to have
/// every acknowledged record.
fn check_majority_is_lost(
    assignment: &Assignment,
    replicas: usize,
    running: &[Candidate<'_>],
) -> Result<bool, ItemError> {
    let newest = running.iter().max_by_key(|replica| replica.log.applied);
    let voters = newest.map_or(&[][..], |replica| &replica.log.voters);
    let mut voting = running.to_vec();
    voting.retain(|replica| replica.log.can_vote && voters.contains(&(replica.node, replica.log.generation)));
    if 2 * voting.len() > voters.len() {
        let message = format!(
            "Leader election not needed for topic partition. A majority of its voters is alive ({} of {}).",
            voting.len(),
            voters.len()
        );
        return Err(ItemError::new(ErrorCode::ELECTION_NOT_NEEDED, message));
    }
    // Exactly half of the voters is no majority, but overlaps every majority. The voters must be all replicas,
    // because the old group could otherwise promote another one before the election takes effect.
    Ok(2 * voting.len() == voters.len()
        && voters.len() == replicas
        && !assignment.is_reassigning()
        && running
            .iter()
            .all(|Candidate { log, .. }| log.is_reliable && (log.can_vote || log.last_entry.1 == 0))
        && voting.iter().all(|replica| replica.log.voters == voters))
}

fn format_details(survivor: Candidate<'_>, is_lossless: bool, statuses: &[(NodeId, SurveyStatus)]) -> String {
    let Candidate { node, log, kind } = survivor;
    // Above its high watermark, the survivor may have records that a later leader replaced.
    let loss = if is_lossless {
        "No record that was acknowledged with acks=all is lost.".to_owned()
    } else {
        format!("Acknowledged records from offset {} on may be lost.", log.high_watermark)
    };
    let mut report = format!("{kind} on node {node}, with log end offset {}. {loss}", log.log_end);
    let is_survivor = |status: &SurveyStatus| matches!(status, SurveyStatus::Running(own) if **own == *log);
    let others = describe(statuses.iter().filter(|(other, status)| *other != node || !is_survivor(status)));
    if !others.is_empty() {
        report += &format!(" The other replicas are fenced, and their files are kept: {others}.");
    }
    report
}

fn describe<'a>(statuses: impl Iterator<Item = &'a (NodeId, SurveyStatus)>) -> String {
    let clauses = statuses.map(|(node, status)| match status {
        SurveyStatus::Down => format!("node {node} is down"),
        SurveyStatus::Unknown => format!("node {node} is alive but has not reported its replica"),
        SurveyStatus::Failed => format!("node {node} has a corrupt or unreadable replica"),
        SurveyStatus::Running(replica) if replica.last_entry.1 == 0 => {
            format!("node {node} has an empty replica")
        }
        SurveyStatus::Running(replica) => format!("node {node} has log end offset {}", replica.log_end),
    });
    clauses.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::SurveyStatus::{Down, Failed, Unknown};
    use super::*;

    /// Returns an intact replica in a group of `voters`.
    fn replica(voters: i32, term: u64, index: u64) -> RunningReplica {
        RunningReplica {
            incarnation: 1,
            generation: 0,
            term,
            last_entry: (term, index),
            applied: index / 2,
            high_watermark: Offset(index as i64 / 2),
            log_end: Offset(index as i64),
            voters: (1..=voters).map(|node| (NodeId(node), 0)).collect(),
            can_vote: true,
            is_reliable: true,
        }
    }

    fn running(replica: RunningReplica) -> SurveyStatus {
        SurveyStatus::Running(replica.into())
    }

    fn wiped(voters: i32) -> SurveyStatus {
        running(RunningReplica { can_vote: false, ..replica(voters, 0, 0) })
    }

    fn plan_for(statuses: &[SurveyStatus]) -> Result<ElectionPlan, ErrorCode> {
        plan_with(statuses, &Alternatives::default())
    }

    fn plan_with(statuses: &[SurveyStatus], alternatives: &Alternatives) -> Result<ElectionPlan, ErrorCode> {
        let statuses: Vec<_> = (1..).map(NodeId).zip(statuses.iter().cloned()).collect();
        let assignment =
            Assignment::initial(statuses.iter().map(|(node, _)| *node).collect(), &BTreeMap::new());
        plan(&assignment, &statuses, alternatives).map_err(|error| error.code)
    }

    #[test]
    fn a_later_term_wins_over_a_longer_log() {
        let plan =
            plan_for(&[running(replica(5, 2, 90)), running(replica(5, 3, 10)), Down, Failed, wiped(5)]);
        assert_eq!(
            plan.unwrap().report(),
            "Rebuilt from the replica on node 2, with log end offset 10. Acknowledged records from offset 5 on \
             may be lost. The other replicas are fenced, and their files are kept: node 1 has log end offset 90, \
             node 3 is down, node 4 has a corrupt or unreadable replica, node 5 has an empty replica."
        );
    }

    #[test]
    fn only_current_voters_count_toward_the_majority() {
        let intact = || running(replica(3, 1, 8));
        assert_eq!(plan_for(&[intact(), intact(), Unknown]), Err(ErrorCode::ELECTION_NOT_NEEDED));
        assert_eq!(plan_for(&[running(replica(1, 1, 8)), Down, Down]), Err(ErrorCode::ELECTION_NOT_NEEDED));
        let successor = running(RunningReplica { generation: 1, ..replica(3, 0, 0) });
        assert!(plan_for(&[intact(), successor, wiped(3)]).is_ok());
    }

    #[test]
    fn no_election_is_held_while_a_better_replica_may_exist() {
        let unavailable = Err(ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE);
        assert_eq!(plan_for(&[running(replica(3, 1, 8)), Unknown, Down]), unavailable);
        assert_eq!(plan_for(&[wiped(2), Down]), unavailable);
        assert_eq!(plan_for(&[wiped(2), Failed]), unavailable);
        assert_eq!(plan_for(&[Down]), unavailable);
        assert!(plan_for(&[wiped(2), wiped(2)]).is_ok());
    }

    #[test]
    fn a_set_aside_log_wins_only_if_it_is_better_and_records_may_be_lost() {
        let survivor = |statuses: &[_], copy| {
            let alternatives = Alternatives { set_aside: vec![(NodeId(9), copy)], empty_on: None };
            plan_with(statuses, &alternatives).map(|plan| plan.election.node.0)
        };
        let copy = |index| running(RunningReplica { can_vote: false, ..replica(0, 1, index) });
        let one_of_three = [running(replica(3, 1, 8)), Down, Down];
        assert_eq!(survivor(&one_of_three, copy(9)), Ok(9));
        assert_eq!(survivor(&one_of_three, copy(8)), Ok(1));
        assert_eq!(survivor(&[running(replica(2, 1, 8)), Down], copy(9)), Ok(1));
        assert_eq!(survivor(&one_of_three, Unknown), Err(ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE));
        assert_eq!(survivor(&[wiped(1)], Failed), Err(ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE));
    }

    #[test]
    fn a_partition_restarts_empty_only_if_no_log_is_available() {
        let alternatives = Alternatives { set_aside: Vec::new(), empty_on: Some((NodeId(9), 1)) };
        let survivor = |statuses: &[_]| plan_with(statuses, &alternatives).map(|plan| plan.election.node.0);
        assert_eq!(survivor(&[Down]), Ok(9));
        assert_eq!(survivor(&[Down, running(replica(3, 1, 8)), Down]), Ok(2));
        assert_eq!(survivor(&[Down, Unknown]), Err(ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE));
    }

    #[test]
    fn the_term_stays_a_valid_leader_epoch() {
        assert!(plan_for(&[running(replica(2, limits::UNCLEAN_ELECTION_TERM_MAX, 8)), Down]).is_err());
    }

    #[test]
    fn a_loss_is_ruled_out_only_for_a_reliable_half_of_the_voters() {
        let may_lose = |statuses: &[_]| plan_for(statuses).unwrap().report().contains("may be lost");
        assert!(!may_lose(&[running(replica(2, 1, 8)), Down]));
        assert!(may_lose(&[running(replica(3, 1, 8)), Down, Down]));
        assert!(may_lose(&[running(RunningReplica { is_reliable: false, ..replica(2, 1, 8) }), Down]));
        assert!(may_lose(&[running(RunningReplica { can_vote: false, ..replica(2, 1, 8) }), Down]));
    }
}
