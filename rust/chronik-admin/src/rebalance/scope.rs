//! The partitions that a rebalance works on: those of its topics, except the ones that are stuck.
//!
//! A partition is stuck if it has no leader, or if its reassignment waits for a node that is down. It stays stuck until
//! the command ends, because the plan does not include it.

use std::collections::{BTreeMap, BTreeSet};

use chronik_wire::messages::list_partition_reassignments::OngoingPartitionReassignment;
use chronik_wire::messages::metadata::MetadataResponsePartition;
use serde::Serialize;

use crate::client::Client;
use crate::error::Result;
use crate::partitions::{Partitions, Reassignments, TopicPartition, index_partitions};
use crate::{format, limits};

pub(super) struct Scope {
    /// `None` means all topics.
    topics: Option<BTreeSet<String>>,
    stuck: BTreeMap<TopicPartition, Problem>,
}

/// Why a partition cannot move.
enum Problem {
    NoLeader { replicas: Vec<i32> },
    ReceiverDown(i32),
}

/// A row of `--json`.
#[derive(Serialize)]
pub(super) struct StuckPartition<'a> {
    #[serde(flatten)]
    key: &'a TopicPartition,
    reason: String,
}

/// The metadata of all partitions.
#[derive(Default)]
pub(super) struct Snapshot {
    /// The partitions in the scope. All of them have a leader.
    pub(super) movable: Partitions,
    /// The partitions of the other topics.
    pub(super) other_topics: Partitions,
    pub(super) stuck: Partitions,
}

impl Scope {
    pub(super) fn new(topics: Option<BTreeSet<String>>) -> Scope {
        Scope { topics, stuck: BTreeMap::new() }
    }

    /// Returns the metadata of the partitions in the scope.
    pub(super) fn read_movable(&mut self, client: &mut Client) -> Result<Partitions> {
        Ok(self.read(client, &Reassignments::new())?.movable)
    }

    /// Reads the metadata, and removes the partitions that are stuck from the scope.
    ///
    /// An election or a restart may be in progress, so a partition gets the timeout of the command to recover. That
    /// does not apply if a majority of its replicas is down.
    pub(super) fn read(&mut self, client: &mut Client, running: &Reassignments) -> Result<Snapshot> {
        let backoff = client.backoff();
        loop {
            let partitions = index_partitions(client.retry(Client::read_all_topics)?);
            let (is_expired, mut is_waiting, mut snapshot) =
                (backoff.is_expired(), false, Snapshot::default());
            for (key, partition) in partitions {
                let reassignment = running.get(&key);
                let group = if self.topics.as_ref().is_some_and(|topics| !topics.contains(&key.topic)) {
                    &mut snapshot.other_topics
                } else if self.stuck.contains_key(&key) {
                    &mut snapshot.stuck
                } else if let Some(problem) = Problem::find(client, &partition, reassignment) {
                    if is_expired || !has_running_majority(client, &partition, reassignment) {
                        self.stuck.insert(key.clone(), problem);
                    } else {
                        is_waiting = true;
                    }
                    &mut snapshot.stuck
                } else {
                    &mut snapshot.movable
                };
                group.insert(key, partition);
            }
            if !is_waiting {
                return Ok(snapshot);
            }
            client.console.sleep(limits::POLL_INTERVAL)?;
        }
    }

    pub(super) fn stuck_partitions(&self) -> Vec<StuckPartition<'_>> {
        self.stuck.iter().map(|(key, problem)| StuckPartition { key, reason: problem.reason() }).collect()
    }

    /// Names the first stuck partitions with their reasons, and the remedies. Returns `None` if none is stuck.
    pub(super) fn describe_stuck(&self) -> Option<String> {
        let named = self.stuck.iter().take(limits::PARTITIONS_NAMED_MAX);
        let mut clauses: Vec<String> =
            named.map(|(key, problem)| format!("{key} {}", problem.reason())).collect();
        match self.stuck.len() - clauses.len() {
            0 if clauses.is_empty() => return None,
            0 => {}
            unnamed => clauses.push(format!("and {unnamed} more, which --json lists")),
        }
        let remedies: BTreeSet<&str> = self.stuck.values().map(Problem::remedy).collect();
        let count = format::count(self.stuck.len(), "partition");
        Some(format!("{count}: {}. {}", clauses.join("; "), format::join(remedies, ". ")))
    }
}

fn has_running_majority(
    client: &Client,
    partition: &MetadataResponsePartition,
    reassignment: Option<&OngoingPartitionReassignment>,
) -> bool {
    let is_voter = |node: &&i32| reassignment.is_none_or(|moving| !moving.adding_replicas.contains(node));
    let voters = || partition.replica_nodes.iter().filter(is_voter);
    2 * voters().filter(|node| client.is_running(**node)).count() > voters().count()
}

impl Problem {
    fn find(
        client: &Client,
        partition: &MetadataResponsePartition,
        reassignment: Option<&OngoingPartitionReassignment>,
    ) -> Option<Problem> {
        if !client.is_running(partition.leader_id) {
            return Some(Problem::NoLeader { replicas: partition.replica_nodes.clone() });
        }
        let moving = reassignment?;
        let receivers = moving.adding_replicas.iter().filter(|node| !moving.removing_replicas.contains(node));
        receivers.copied().filter(|node| !client.is_running(*node)).min().map(Problem::ReceiverDown)
    }

    fn reason(&self) -> String {
        match self {
            Problem::NoLeader { replicas } => {
                format!("has no leader (replicas {})", format::join(replicas, ","))
            }
            Problem::ReceiverDown(node) => format!("is moving to node {node}, which is down"),
        }
    }

    fn remedy(&self) -> &'static str {
        match self {
            Problem::NoLeader { .. } => {
                "Start a majority of the replicas of a partition without a leader. If their data is lost, run \
                 `chronik-server repair`"
            }
            Problem::ReceiverDown(_) => "Start or remove the node that a move waits for",
        }
    }
}
