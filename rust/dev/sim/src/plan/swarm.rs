//! Generates the plans of swarm mode (Groce et al., "Swarm Testing", 2012).
//!
//! One fault or client often hides another's bug: a crash ends a hanging request, and a second writer overwrites a
//! wrong value. A swarm plan therefore starts from a standard plan, omits a random subset of its faults and clients, and
//! adds a random subset of the features that standard plans lack. Many plans have only one kind of fault.

use std::collections::BTreeMap;

use super::balancing::needs_unchanged_cluster;
use super::conditions::draw_start_times;
use super::draw::{draw_node_id, draw_target};
use super::{ClusterPlan, CutShape, Fault, FaultKind, Noise, Plan, Strays, SyncPlan};
use crate::random::Random;

const SHARDS_MAX: u64 = 4;
/// The lowest and the highest memory limit, in MiB. A server rejects a lower one.
const MEMORY_MIB: (u64, u64) = (32, 1 << 20);
/// The largest padding of a batch, in bytes. The batch still fits in the default `max.message.bytes`.
pub(super) const PADDING_BYTES_MAX: u64 = 1_000_000;
/// The factor by which some plans stretch their time, so that faults and delays last for minutes.
const STRETCH: u64 = 4;

pub(super) type DrawFault = fn(&mut Random, &Plan) -> Option<FaultKind>;

/// The fault kinds that only swarm plans draw, or draw with such a wide range of durations. Strays are listed
/// twice, because they have by far the most variants.
pub(super) const KINDS: [DrawFault; 6] =
    [draw_strays, draw_strays, draw_bottleneck, draw_stall, draw_slow_disk, draw_leader_transfer];

impl Plan {
    /// Generates the swarm plan of a seed, with a fault phase from a third of `duration_ms` to a multiple of it.
    pub fn draw_swarm(seed: u64, duration_ms: u64) -> Plan {
        let mut random = Random::new(seed ^ 0x0073_7761_726d);
        let mut plan = Plan::draw(seed, random.between(duration_ms / 3, duration_ms));
        let has_one_kind = random.chance(400);
        plan.omit_faults(
            if has_one_kind { 0 } else { *random.pick(&[0, 300, 600, 1_000]).unwrap_or(&0) },
            &mut random.fork(1),
        );
        plan.vary_clients(&mut random.fork(2));
        plan.cluster.vary(&mut random.fork(3));
        plan.maybe_lower_replication_factor(250, &mut random.fork(4));
        plan.maybe_add_table(&mut random.fork(5));
        plan.maybe_add_large_batches(60, &mut random.fork(6));
        if random.chance(150) {
            plan.stretch();
        }
        if has_one_kind {
            // Background noise and obstructive settings are faults too.
            plan.network.noise = Noise::default();
            plan.cluster.keep_harmless_settings();
            let draw = *random.pick(&KINDS).unwrap_or(&KINDS[0]);
            plan.add_faults(draw, 1_000, &mut random);
        } else {
            KINDS.into_iter().for_each(|draw| plan.add_faults(draw, 400, &mut random));
        }
        if random.chance(300) {
            plan.add_library_clients(&mut random);
        }
        plan
    }

    fn omit_faults(&mut self, keep_per_mille: u64, random: &mut Random) {
        let mut is_kept = BTreeMap::new();
        self.faults.retain(|fault| {
            // The steps of an upgrade depend on each other.
            matches!(
                fault.kind,
                FaultKind::Upgrade { .. } | FaultKind::RollBack { .. } | FaultKind::RaiseLevel
            ) || *is_kept.entry(fault.kind.name()).or_insert_with(|| random.chance(keep_per_mille))
        });
        // These check what the cluster does when nothing else is wrong, which the added faults would disturb.
        self.faults.retain(|fault| fault.kind == FaultKind::Rewind || !needs_unchanged_cluster(&fault.kind));
    }

    fn vary_clients(&mut self, random: &mut Random) {
        let workload = &mut self.workload;
        for count in [
            &mut workload.idempotent_writers,
            &mut workload.leader_ack_writers,
            &mut workload.end_readers,
            &mut workload.session_readers,
            &mut workload.scanners,
            &mut workload.consumers,
            &mut workload.members,
            &mut workload.newer_members,
            &mut workload.copiers,
            &mut workload.registry_clients,
        ] {
            *count *= usize::from(random.chance(600));
        }
        // Compaction removes the records of aborted transactions, which the checker would report as lost.
        let has_transactions = !self.cluster.compacted && random.chance(600);
        workload.transactional_writers = if has_transactions { random.between(1, 3) as usize } else { 0 };
        workload.committers = if random.chance(400) { random.between(1, 2) as usize } else { 0 };
        workload.pinned_per_mille = *random.pick(&[0, 0, 500, 1_000]).unwrap_or(&0);
        workload.timeout_ms = random.chance(600).then(|| random.log_uniform(100, 8_000));
        workload.steady = random.chance(500);
        workload.rivals &= !workload.steady;
    }

    pub(super) fn maybe_lower_replication_factor(&mut self, per_mille: u64, random: &mut Random) {
        let cluster = &mut self.cluster;
        if cluster.nodes > 1 && cluster.balancing.is_none() && random.chance(per_mille) {
            let factor = random.between(1, cluster.nodes as u64 - 1) as i32;
            cluster.replication_factor = Some(factor);
            cluster.min_insync = cluster.min_insync.min(factor / 2 + 1);
        }
    }

    fn maybe_add_table(&mut self, random: &mut Random) {
        if random.chance(300) {
            self.workload.table_retention_ms = random.log_uniform(500, 10_000);
            if self.cluster.setting::<u64>("log.cleaner.backoff.ms").is_none() {
                self.cluster
                    .settings
                    .push(format!("log.cleaner.backoff.ms={}", random.log_uniform(100, 5_000)));
            }
            // A reader measures its time by the true clock, and tombstones expire by the clocks of the nodes.
            self.faults.retain(|fault| !matches!(fault.kind, FaultKind::ClockJump { .. }));
        }
    }

    pub(super) fn maybe_add_large_batches(&mut self, per_mille: u64, random: &mut Random) {
        // The simulator compacts in steps and sends in chunks that are scaled to small records.
        if !self.cluster.compacted && random.chance(per_mille) {
            self.workload.padding_bytes = random.log_uniform(20_000, PADDING_BYTES_MAX);
            self.cluster.memory_limit_mib = Some(MEMORY_MIB.0);
        }
    }

    /// Slows the faults and the clients down, so that the schedule costs little more.
    fn stretch(&mut self) {
        self.duration_ms *= STRETCH;
        self.workload.pause_ms *= STRETCH;
        for fault in &mut self.faults {
            (fault.at_ms, fault.for_ms) = (fault.at_ms * STRETCH, fault.for_ms * STRETCH);
        }
    }

    /// With a probability of `per_mille`, adds faults of one kind throughout the plan.
    pub(super) fn add_faults(&mut self, draw: DrawFault, per_mille: u64, random: &mut Random) {
        let mean_ms = self.duration_ms / random.between(2, 12) + 1;
        for at_ms in draw_start_times(random, per_mille, mean_ms, self.duration_ms) {
            let max_ms = (2 * mean_ms).max(100);
            let for_ms = if random.chance(500) {
                random.log_uniform(100, max_ms)
            } else {
                random.between(100, max_ms)
            };
            self.faults.extend(draw(random, self).map(|kind| Fault { at_ms, for_ms, kind }));
        }
        self.faults.sort_by_key(|fault| fault.at_ms);
    }
}

impl ClusterPlan {
    fn vary(&mut self, random: &mut Random) {
        self.maybe_add_shards(random);
        self.memory_limit_mib = random.chance(500).then(|| random.log_uniform(MEMORY_MIB.0, MEMORY_MIB.1));
        if self.previous_release {
            self.read_index_rounds = random.chance(700);
        }
        self.draw_settings(random);
    }

    pub(super) fn maybe_add_shards(&mut self, random: &mut Random) {
        self.shards_max = random.chance(500).then(|| random.between(2, SHARDS_MAX));
    }
}

fn draw_strays(random: &mut Random, plan: &Plan) -> Option<FaultKind> {
    let mut draw_rate = || if random.chance(600) { random.log_uniform(4, 1_000) } else { 0 };
    let noise =
        Noise { loss_per_mille: draw_rate(), repeat_per_mille: draw_rate(), late_per_mille: draw_rate() };
    // TOML has only signed integers.
    let kinds = if random.chance(300) { u64::MAX } else { random.next_u64() } >> 1;
    let late_ms_max = random.between(1_000, plan.duration_ms);
    (plan.cluster.nodes > 1).then_some(FaultKind::Strays(Strays { kinds, noise, late_ms_max }))
}

fn draw_bottleneck(random: &mut Random, plan: &Plan) -> Option<FaultKind> {
    let (target, first) = (draw_target(random, &plan.cluster), draw_node_id(random, &plan.cluster));
    let one_way = CutShape::OneWay(first, draw_node_id(random, &plan.cluster));
    let shape = *random.pick(&[
        CutShape::Isolate(target),
        CutShape::Deaf(target),
        CutShape::Mute(target),
        one_way,
    ])?;
    Some(FaultKind::Bottleneck {
        shape,
        bytes_per_second: random.log_uniform(10, 1_000_000).try_into().ok()?,
    })
}

fn draw_stall(random: &mut Random, plan: &Plan) -> Option<FaultKind> {
    let kind = match random.below(2) {
        0 => FaultKind::SlowDisks { delay_ms: random.log_uniform(10, 5_000) },
        _ => FaultKind::StallDisk { target: draw_target(random, &plan.cluster) },
    };
    (plan.cluster.durability == SyncPlan::Fsync).then_some(kind)
}

fn draw_slow_disk(random: &mut Random, plan: &Plan) -> Option<FaultKind> {
    let sync_us = random.log_uniform(10_000, 1_000_000);
    Some(FaultKind::SlowDisk { target: draw_target(random, &plan.cluster), sync_us })
}

/// Unlike in a standard plan, the partition can be any, such as that of a coordinator.
pub(super) fn draw_leader_transfer(random: &mut Random, plan: &Plan) -> Option<FaultKind> {
    Some(FaultKind::Transfer {
        partition: random.below(64) as usize,
        to: draw_node_id(random, &plan.cluster),
    })
}
