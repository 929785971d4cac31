//! Generates the plans of convergence mode, in which nodes must find the truth without the help of client traffic.
//!
//! The clients stop after the fault phase, but the faults continue through a *quiet phase*. Most cuts begin under
//! traffic, outlast every timer, and end when the groups hibernate. Other faults are permanent: they remain while the
//! nodes are checked (see `simulation::convergence`). The seed selects one of [`SCENARIOS`].

use super::liveness::{crash, draw_healthy_plan};
use super::{CutShape, Fault, FaultKind, Plan, SyncPlan, Target, WorkloadPlan};
use crate::random::Random;

/// The earliest start of a fault, in milliseconds. Nodes join and replicas move before it.
const WARM_UP_MS: u64 = 6_000;
/// Duration of the quiet phase, in milliseconds. A cut that ends late in it has outlasted the replica lag of 30 s.
const QUIET_MS: u64 = 45_000;
/// Duration of a permanent fault, in milliseconds.
const PERMANENT_MS: u64 = 86_400_000;
/// Maximum number of voters of the metadata group. Further nodes join as members without a vote.
const VOTERS_MAX: i32 = 7;
const PARTITIONS: usize = 6;

/// The possible cluster sizes, and the function that adds the faults.
type Scenario = (&'static [i32], fn(&mut Draft));

const SCENARIOS: [Scenario; 8] = [
    (&[3, 5, 8, 9], Draft::random_faults),
    (&[3], Draft::power_failure_during_cut),
    (&[8, 9], Draft::outage_of_non_voter),
    (&[5, 7, 9], Draft::missed_step_down),
    (&[4, 5], Draft::unreachable_successor),
    (&[3, 5], Draft::leader_started_after_death),
    (&[5, 9], Draft::isolated_minority),
    (&[3, 5], Draft::outage_of_new_disk),
];

impl Plan {
    /// Generates the convergence plan of a seed, whose clients run for `duration_ms`, but for at least 12 s.
    pub fn draw_convergence(seed: u64, duration_ms: u64) -> Plan {
        let mut plan = draw_healthy_plan(seed, duration_ms.max(2 * WARM_UP_MS));
        let mut random = Random::new(seed ^ 0x636f_6e76_6572_6765);
        let (sizes, add_faults) = SCENARIOS[seed as usize % SCENARIOS.len()];
        let size = *random.pick(sizes).unwrap_or(&3);
        let cluster = &mut plan.cluster;
        (cluster.nodes, cluster.topics) = (size.min(VOTERS_MAX), vec![PARTITIONS as i32]);
        cluster.clock_per_mille = vec![1_000; cluster.nodes as usize];
        cluster.min_insync = cluster.min_insync.min(2);
        // Retention would wake the groups.
        (cluster.retention_ms, cluster.retention_bytes, cluster.compacted) = (0, 0, false);
        plan.quiet_ms = QUIET_MS;
        plan.workload = WorkloadPlan {
            writers: 3,
            batch_records: 2,
            consumers: 1,
            pause_ms: 200,
            ..WorkloadPlan::default()
        };
        let first = random.below(size as u64) as i32;
        let mut draft = Draft { plan, random, nodes: (0..size).map(|n| (first + n) % size + 1).collect() };
        (VOTERS_MAX..size).for_each(|_| draft.add(0, 0, FaultKind::AddNode));
        add_faults(&mut draft);
        draft.plan.faults.sort_by_key(|fault| fault.at_ms);
        draft.plan
    }
}

struct Draft {
    plan: Plan,
    random: Random,
    /// All nodes, beginning at a random one.
    nodes: Vec<i32>,
}

impl Draft {
    /// Overlapping cuts with restarts and transfers, and one permanent fault.
    fn random_faults(&mut self) {
        self.spread_replicas_and_change_metadata();
        for _ in 0..self.random.between(1, 3) {
            let (shape, node, at_ms) = (self.draw_cut(), self.draw_node(), self.draw_time_ms());
            self.add_long_cut(shape);
            self.add_crash(at_ms, 2_000, node);
            let (to, at_ms) = (self.draw_node(), self.draw_time_ms());
            self.transfer_all(at_ms, to);
        }
        let (shape, at_ms) = (self.draw_cut(), self.draw_time_ms());
        match self.random.below(3) {
            0 => self.add_crash(at_ms, PERMANENT_MS, self.nodes[0]),
            _ => self.add_permanent_cut(at_ms, shape),
        }
    }

    /// Two nodes acknowledge records that the third lacks, and one of the two then loses its page cache.
    fn power_failure_during_cut(&mut self) {
        self.plan.cluster.durability = SyncPlan::Os;
        self.add_permanent_cut(WARM_UP_MS, CutShape::Pair(self.nodes[0], self.nodes[2]));
        let target = Target::Node(self.nodes[1]);
        self.add(self.plan.duration_ms - 1_000, 4_000, FaultKind::LoseUnsynced { target });
    }

    /// A member of the metadata group that has no vote misses changes of topics and ACLs.
    fn outage_of_non_voter(&mut self) {
        self.spread_replicas_and_change_metadata();
        let shape = self.draw_outage(VOTERS_MAX + 1);
        self.add_long_cut(shape);
    }

    /// A leader loses both followers while a node without a replica is cut off.
    fn missed_step_down(&mut self) {
        self.assign_all(WARM_UP_MS / 3, 0, 3, 0);
        self.transfer_all(WARM_UP_MS - 1_000, self.nodes[0]);
        let (shape, at_ms) = (self.draw_outage(self.nodes[3]), self.draw_time_ms());
        self.add_long_cut(shape);
        (1..3).for_each(|index| self.add_crash(at_ms, PERMANENT_MS, self.nodes[index]));
    }

    /// A reassignment removes a leader that cannot send to a follower with a complete log.
    fn unreachable_successor(&mut self) {
        let (leader, quiet_from_ms) = (self.nodes[0], self.plan.duration_ms);
        // Among equal logs, the node ID decides.
        self.nodes[1..].sort_unstable();
        self.transfer_all(WARM_UP_MS, leader);
        self.add_permanent_cut(quiet_from_ms + 3_000, CutShape::OneWay(leader, self.nodes[1]));
        let at_ms = quiet_from_ms + self.random.between(3_000, 40_000);
        self.assign_all(at_ms, 1, self.nodes.len() - 1, 0);
    }

    /// A node that has never seen a dead node alive becomes the leader just before the check.
    fn leader_started_after_death(&mut self) {
        let end_ms = self.plan.duration_ms + QUIET_MS;
        self.add_crash(WARM_UP_MS, PERMANENT_MS, self.nodes[0]);
        self.add_crash(end_ms - 7_000, 1_000, self.nodes[1]);
        self.transfer_all(end_ms - 1_000, self.nodes[1]);
    }

    /// Two nodes reach only each other. They have the majority of some partitions.
    fn isolated_minority(&mut self) {
        self.spread_replicas_and_change_metadata();
        let at_ms = self.draw_time_ms();
        for other in self.nodes.split_off(2) {
            (0..2).for_each(|index| self.add_permanent_cut(at_ms, CutShape::Pair(self.nodes[index], other)));
        }
    }

    /// A node on a disk that is not admitted, so that it has no vote in any group, misses writes.
    fn outage_of_new_disk(&mut self) {
        self.add(1_000, 500, FaultKind::Wipe { target: Target::Node(self.nodes[0]), readmitted: false });
        let shape = self.draw_outage(self.nodes[0]);
        self.add_long_cut(shape);
    }

    fn spread_replicas_and_change_metadata(&mut self) {
        self.assign_all(WARM_UP_MS / 3, 0, 3, 1);
        (self.plan.workload.users, self.plan.workload.topic_churn) = (true, true);
    }

    /// Assigns each partition to `count` consecutive nodes, from the index `first + partition * step`.
    fn assign_all(&mut self, at_ms: u64, first: usize, count: usize, step: usize) {
        for partition in 0..PARTITIONS {
            let replicas =
                self.nodes.iter().cycle().skip(first + partition * step).take(count).copied().collect();
            self.add(at_ms, 0, FaultKind::Assign { partition: partition as i32, replicas });
        }
    }

    fn transfer_all(&mut self, at_ms: u64, to: i32) {
        (0..PARTITIONS).for_each(|partition| self.add(at_ms, 0, FaultKind::Transfer { partition, to }));
    }

    fn add_long_cut(&mut self, shape: CutShape) {
        let at_ms = WARM_UP_MS + self.random.below(2_000);
        let end_ms = self.plan.duration_ms + QUIET_MS - self.random.below(8_000);
        self.add(at_ms, end_ms - at_ms, FaultKind::Cut { shape });
    }

    fn add_permanent_cut(&mut self, at_ms: u64, shape: CutShape) {
        self.add(at_ms, PERMANENT_MS, FaultKind::Cut { shape });
    }

    fn add_crash(&mut self, at_ms: u64, for_ms: u64, node: i32) {
        let kind = crash(Target::Node(node), &mut self.random);
        self.add(at_ms, for_ms, kind);
    }

    fn add(&mut self, at_ms: u64, for_ms: u64, kind: FaultKind) {
        self.plan.faults.push(Fault { at_ms, for_ms, kind });
    }

    /// Draws a time during the long cuts, with or without traffic.
    fn draw_time_ms(&mut self) -> u64 {
        self.random.between(WARM_UP_MS + 2_000, self.plan.duration_ms + QUIET_MS / 2)
    }

    fn draw_node(&mut self) -> i32 {
        self.random.between(1, self.nodes.len() as u64) as i32
    }

    fn draw_outage(&mut self, node: i32) -> CutShape {
        let shapes = [CutShape::Isolate, CutShape::Isolate, CutShape::Deaf, CutShape::Mute];
        shapes[self.random.below(4) as usize](Target::Node(node))
    }

    fn draw_cut(&mut self) -> CutShape {
        let node = self.draw_node();
        let next = node % self.nodes.len() as i32 + 1;
        match self.random.below(4) {
            0 => CutShape::Pair(node, next),
            1 => CutShape::OneWay(node, next),
            _ => self.draw_outage(node),
        }
    }
}
