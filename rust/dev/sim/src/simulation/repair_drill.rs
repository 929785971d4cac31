//! Checks that a repair does not wait behind throttled moves. Random faults rarely start enough moves for that, so a
//! schedule with balancing ends with these steps:
//!
//! 1. Every other node starts more moves to one node than it has slots for, under a throttle of zero.
//! 2. That node loses the directory of another partition, which is not throttled.
//! 3. The replica must be replaced while the moves are pending.
//! 4. The throttle is lifted, and the moves must finish.

use chronik_broker::stored::directory_of_partition;
use chronik_log::{Disk, UnsyncedPolicy};
use chronik_metadata::{
    Action, AlterReassignment, AlterReassignments, CreateTopics, NewTopic, TopicDefaults,
};
use chronik_replica::limits::NEW_MEMBERS_PER_NODE_MAX;
use chronik_replica::{MemberId, Membership};
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey, TopicId};

use super::expectations::Expectation;
use super::{Simulation, throttles};

const TOPIC: &str = "throttled";
const TOPIC_ID: TopicId = TopicId(0x7468_726f_7474_6c65);
/// Simulated time within which each step must complete, in microseconds.
const STEP_US: u64 = 60_000_000;
/// Simulated time between two checks of a step, in microseconds.
const POLL_US: u64 = 200_000;

impl Simulation {
    /// Runs the drill, unless the cluster cannot lose a replica.
    ///
    /// # Errors
    /// The step that did not complete.
    pub(crate) fn repair_during_throttled_moves(&mut self, repaired: PartitionKey) -> Result<(), String> {
        let lost = self.members_at_leader(repaired).and_then(|members| members.voters.last().copied());
        let is_healthy = self.changes.is_idle() && Expectation::is_cluster_healthy(&self.servers);
        let Some(lost) = lost.filter(|_| is_healthy) else { return Ok(()) };
        let moves = self.start_blocked_moves(lost.node)?;

        self.servers.kill(lost.node, UnsyncedPolicy::Keep);
        self.servers.update_each(&[lost.node], |server| {
            server.disk.mark_awaiting_repair();
            let directory = directory_of_partition(repaired, lost.generation);
            server.disk.files().remove_dir(&directory).expect("the disk has no faults");
        });
        self.servers.start(lost.node);
        let is_successor = |voter: &MemberId| voter.node == lost.node && *voter != lost;
        self.await_step("a lost replica is not replaced while throttled moves are pending", |simulation| {
            simulation
                .members_at_leader(repaired)
                .is_some_and(|members| members.voters.iter().any(is_successor))
        })?;
        if self.count_pending(&moves) < moves.len() {
            return Err("a move has finished under a throttle of zero".to_owned());
        }
        self.coverage.record_rare_path("repairs_overtook_moves");

        self.submit(throttles::lift())?;
        self.await_step("moves do not finish after their throttle is lifted", |simulation| {
            moves.iter().all(|key| {
                let members = simulation.members_at_leader(*key);
                members.is_some_and(|members| members.voters.iter().any(|voter| voter.node == lost.node))
                    || simulation.count_pending(&[*key]) == 0
            })
        })
    }

    /// Creates partitions on all other nodes, and waits until their moves to `receiver` hold all slots.
    fn start_blocked_moves(&mut self, receiver: NodeId) -> Result<Vec<PartitionKey>, String> {
        let senders: Vec<NodeId> =
            self.servers.running().map(|(id, _)| id).filter(|id| *id != receiver).collect();
        let holders = senders.iter().flat_map(|id| [*id; NEW_MEMBERS_PER_NODE_MAX + 1]);
        let assignments: Vec<_> = (0..).map(PartitionIndex).zip(holders.map(|id| vec![id])).collect();
        let moves: Vec<_> =
            assignments.iter().map(|(index, _)| PartitionKey::new(TOPIC_ID, *index)).collect();
        let topic = NewTopic {
            name: TOPIC.to_owned(),
            id: TOPIC_ID,
            partitions: -1,
            replication_factor: -1,
            assignments,
            configs: vec![("follower.replication.throttled.replicas".to_owned(), Some("*".to_owned()))],
        };
        let defaults = TopicDefaults { partitions: 1, replication_factor: -1 };
        let to_move = |key: &PartitionKey| AlterReassignment {
            topic: TOPIC.to_owned(),
            partition: key.partition,
            replicas: Some(vec![receiver]),
        };
        let partitions = moves.iter().map(to_move).collect();
        self.submit(throttles::block_listed_followers())?;
        self.submit(Action::CreateTopics(CreateTopics { topics: vec![topic], live: Vec::new(), defaults }))?;
        self.submit(Action::AlterReassignments(AlterReassignments {
            partitions,
            allow_replication_factor_change: false,
        }))?;
        self.await_step("throttled moves do not start", |simulation| {
            let is_copying = |key: &&PartitionKey| {
                simulation.members_at_leader(**key).is_some_and(|members| !members.joining.is_empty())
            };
            moves.iter().filter(is_copying).count() >= senders.len() * NEW_MEMBERS_PER_NODE_MAX
        })?;
        Ok(moves)
    }

    fn count_pending(&self, moves: &[PartitionKey]) -> usize {
        let Some(image) = self.servers.newest_image() else { return moves.len() };
        moves.iter().filter(|key| image.assignment(**key).is_some_and(|found| found.is_reassigning())).count()
    }

    fn members_at_leader(&self, key: PartitionKey) -> Option<Membership> {
        Some(self.servers.node(self.servers.leader(key)?)?.host_of(key).borrow().replica(key)?.membership())
    }

    fn submit(&mut self, action: Action) -> Result<(), String> {
        self.changes.submit(action);
        self.await_step("the controller does not respond", |simulation| simulation.changes.is_idle())
    }

    fn await_step(&mut self, failure: &str, is_done: impl Fn(&Simulation) -> bool) -> Result<(), String> {
        let until_us = self.env.now_us() + STEP_US;
        while !is_done(self) {
            if self.env.now_us() >= until_us || self.has_exceeded_event_limit() {
                return Err(format!("after {} s, {failure}", STEP_US / 1_000_000));
            }
            self.run_until(self.env.now_us() + POLL_US, |_| false);
        }
        Ok(())
    }
}
