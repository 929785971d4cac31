//! Generates the plans of liveness mode, in which the cluster must make progress *during* its faults.
//!
//! An ordinary plan checks liveness only after all faults are healed, which hides every fault that stops the cluster
//! for as long as it lasts. As in TigerBeetle's liveness mode, the faults here are permanent, but they leave a majority
//! that can work. A probe at each node of that majority must complete every operation within a bound (see
//! `client::probe`).

use chronik_broker::Profile;
use serde::{Deserialize, Serialize};

use super::draw::draw_plan;
use super::{CutShape, Fault, FaultKind, Noise, Plan, SyncPlan, Target, Unsynced};
use crate::random::Random;

/// The earliest start of a fault, in milliseconds. The probes create their topics before it.
const WARM_UP_MS: u64 = 2_000;
/// The bound of an operation with fast disks, in milliseconds. It covers the detection of a stalled disk, an election
/// and a few requests that time out at the previous leader.
const BOUND_MS: u64 = 8_000;
/// The number of slow syncs that an operation may take in addition, for an election and the write itself.
const BOUND_SYNCS: u64 = 12;
/// The time for which a probe waits for a response with fast disks, in milliseconds.
const REQUEST_TIMEOUT_MS: u64 = 1_500;
/// The number of slow syncs for which a probe waits for a response in addition.
const REQUEST_SYNCS: u64 = 4;

/// The number of partitions that a plan with failing moves reassigns.
const MOVED_PARTITIONS: usize = 12;

/// The time within which a test cluster accepts a write after a crash (P10), in milliseconds.
const FAILOVER_MS: u64 = 500;
/// The time after which a client of such a cluster notices that a node has stopped silently, in milliseconds.
const FAILOVER_REQUEST_TIMEOUT_MS: u64 = 100;

/// The progress that the cluster must make during the faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgressPlan {
    /// The nodes through which clients must be able to work.
    pub nodes: Vec<i32>,
    /// The time within which each operation must succeed, including its retries, in milliseconds.
    pub bound_ms: u64,
    /// The time after which a probe retries a request, in milliseconds.
    pub request_timeout_ms: u64,
    /// Whether the faults are no reason for an election, so that every partition must keep its leader.
    pub keeps_leaders: bool,
    /// Whether the probes only write, without a pause, and a write may fail only if its leader changes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_writes: bool,
}

impl Plan {
    /// Generates the liveness plan of a seed, with a fault phase of `duration_ms`.
    pub fn draw_liveness(seed: u64, duration_ms: u64) -> Plan {
        let mut plan = draw_healthy_plan(seed, duration_ms);
        let mut random = Random::new(seed ^ 0x6c69_7665_6e65_7373);
        let nodes = plan.cluster.nodes;
        let first = random.below(nodes as u64) as i32;
        let mut working: Vec<i32> = (0..nodes).map(|number| (first + number) % nodes + 1).collect();
        let (mut kinds, mut sync_ms) = (Vec::new(), 0);
        match seed % 4 {
            0 => {
                sync_ms = *random.pick(&[300, 700, 2_000]).unwrap_or(&300);
                kinds.push(FaultKind::SlowDisks { delay_ms: sync_ms });
                if random.chance(600) {
                    kinds.push(crash(Target::Node(working.remove(0)), &mut random));
                }
            }
            1 if random.chance(700) => {
                kinds.push(FaultKind::Cut { shape: CutShape::Pair(working[0], working[1]) });
            }
            1 => kinds.push(FaultKind::Cut { shape: CutShape::OneWay(working[0], working[1]) }),
            _ => {
                let minority = working.drain(..nodes as usize / 2);
                kinds.extend(minority.map(|node| draw_node_fault(Target::Node(node), &mut random)));
            }
        }
        plan.workload.progress = Some(ProgressPlan {
            nodes: working,
            bound_ms: BOUND_MS + BOUND_SYNCS * sync_ms,
            request_timeout_ms: REQUEST_TIMEOUT_MS + REQUEST_SYNCS * sync_ms,
            keeps_leaders: matches!(kinds[..], [FaultKind::SlowDisks { .. }]),
            only_writes: false,
        });
        let mut at_ms = WARM_UP_MS;
        for kind in kinds {
            at_ms += random.below(4_000);
            plan.faults.push(Fault { at_ms, for_ms: duration_ms, kind });
        }
        plan
    }

    /// Generates a plan in which one node of a test cluster crashes. The plan ends soon after, whatever the duration.
    pub fn draw_failover(seed: u64, _duration_ms: u64) -> Plan {
        let mut random = Random::new(seed ^ 0x6661_696c_6f76_6572);
        let at_ms = WARM_UP_MS + random.below(1_000);
        let mut plan = draw_healthy_plan(seed, at_ms + 4 * FAILOVER_MS);
        let cluster = &mut plan.cluster;
        (cluster.durability, cluster.server_timers) = (SyncPlan::FsyncInline, false);
        (cluster.tick_ms, cluster.turn_us, plan.network.latency_us) = (Profile::TEST.tick_ms, 50, 30);
        let crashed = random.between(1, cluster.nodes as u64) as i32;
        plan.workload.progress = Some(ProgressPlan {
            nodes: (1..=cluster.nodes).filter(|node| *node != crashed).collect(),
            bound_ms: FAILOVER_MS,
            request_timeout_ms: FAILOVER_REQUEST_TIMEOUT_MS,
            keeps_leaders: false,
            only_writes: true,
        });
        let kind = crash(Target::Node(crashed), &mut random);
        plan.faults.push(Fault { at_ms, for_ms: plan.duration_ms, kind });
        plan
    }

    /// Generates a plan in which the replicas of a dead node move to a new one, which dies or fills its disk during the
    /// copy. The other two nodes have every record, and must keep working.
    pub fn draw_failing_moves(seed: u64, duration_ms: u64) -> Plan {
        let mut plan = draw_healthy_plan(seed, duration_ms);
        let mut random = Random::new(seed ^ 0x006d_6f76_6573);
        let cluster = &mut plan.cluster;
        (cluster.nodes, cluster.replication_factor, cluster.balancing) = (3, None, None);
        cluster.clock_per_mille.truncate(3);
        cluster.min_insync = cluster.min_insync.min(2);
        plan.maybe_add_large_batches(1_000, &mut random);
        let (dead, target) = (random.between(1, 3) as i32, Target::Node(4));
        plan.workload.progress = Some(ProgressPlan {
            nodes: (1..=3).filter(|node| *node != dead).collect(),
            bound_ms: BOUND_MS,
            request_timeout_ms: REQUEST_TIMEOUT_MS,
            keeps_leaders: false,
            only_writes: false,
        });
        let crash_ms = WARM_UP_MS + random.below(duration_ms / 4 + 1);
        let (join_ms, move_ms) = (crash_ms + 2_000, crash_ms + 5_000);
        let failure = match random.chance(500) {
            true => crash(target, &mut random),
            false => FaultKind::FullDisk { target, room_bytes: random.log_uniform(1_000, 2_000_000) },
        };
        let mut add = |at_ms, for_ms, kind| plan.faults.push(Fault { at_ms, for_ms, kind });
        add(crash_ms, duration_ms, crash(Target::Node(dead), &mut random));
        add(join_ms, 0, FaultKind::AddNode);
        (0..MOVED_PARTITIONS)
            .for_each(|partition| add(move_ms, 0, FaultKind::Reassign { partition, without: dead }));
        add(move_ms + random.log_uniform(1, 1_000), duration_ms, failure);
        plan
    }

    /// In some ordinary plans, adds disks that stall for a while, and periods in which all disks are slow.
    pub(super) fn maybe_add_stalled_disks(&mut self, random: &mut Random) {
        if self.cluster.durability != SyncPlan::Fsync || !random.chance(150) {
            return;
        }
        let mut at_ms = random.exponential(5_000);
        while at_ms < self.duration_ms {
            let kind = match random.below(3) {
                0 => FaultKind::SlowDisks { delay_ms: random.between(50, 1_000) },
                _ => FaultKind::StallDisk { target: Target::LeaderOf(random.below(4) as usize) },
            };
            let for_ms = random.between(1_000, 8_000);
            self.faults.push(Fault { at_ms, for_ms, kind });
            at_ms += for_ms + random.exponential(12_000);
        }
        self.faults.sort_by_key(|fault| fault.at_ms);
    }
}

/// Returns a plan with the topics and clients of a seed, on a cluster of servers without any fault.
pub(super) fn draw_healthy_plan(seed: u64, duration_ms: u64) -> Plan {
    let mut plan = draw_plan(seed, duration_ms);
    let Plan { cluster, network, workload, faults, .. } = &mut plan;
    cluster.nodes = cluster.nodes.max(3);
    cluster.clock_per_mille = vec![1_000; cluster.nodes as usize];
    (cluster.durability, cluster.server_timers, cluster.tick_ms) = (SyncPlan::Fsync, true, 50);
    cluster.min_insync = cluster.min_insync.min(cluster.nodes / 2 + 1);
    (cluster.previous_release, cluster.read_index_rounds, cluster.scrubs) = (false, false, false);
    (network.noise, network.ordered) = (Noise::default(), true);
    cluster.maybe_add_shards(&mut Random::new(seed ^ 0x7368_6172_6473));
    workload.unclean_elections = false;
    faults.clear();
    plan
}

fn draw_node_fault(target: Target, random: &mut Random) -> FaultKind {
    match random.below(12) {
        0 => crash(target, random),
        1 => FaultKind::Pause { target },
        2 => FaultKind::Cut { shape: CutShape::Deaf(target) },
        3 => FaultKind::Cut { shape: CutShape::Mute(target) },
        4 => FaultKind::Silence { target },
        _ => FaultKind::StallDisk { target },
    }
}

pub(super) fn crash(target: Target, random: &mut Random) -> FaultKind {
    FaultKind::Crash { target, unsynced: Unsynced::Keep, told: random.chance(500), after_changes: None }
}
