//! Applies the faults of the plan when they begin, and reverts them when they end. A fault is identified by
//! its index in the plan.

mod blackholes;
mod crashes;
mod disks;
mod files;
mod releases;
mod targets;
mod volumes;

use std::collections::BTreeMap;

use chronik_log::{DiskImage, UnsyncedPolicy};
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;

use super::Simulation;
use super::expectations::{CHECK_INTERVAL_US, Expectation};
use super::node_disk::Integrity;
use super::snapshots::RewindStep;
use crate::environment::Event;
use crate::plan::{CutShape, Fault, FaultKind, Noise, SyncPlan};

pub(super) use disks::restart_if_replica_stopped;
pub(super) use releases::check_release_compatibility;

/// The state of the active faults.
#[derive(Default)]
pub(super) struct FaultState {
    /// The nodes that each active fault affects.
    victims: BTreeMap<usize, Vec<NodeId>>,
    /// How often each kind took effect.
    counts: BTreeMap<&'static str, u64>,
    /// The snapshot step that a `Rewind` fault has requested.
    pending_rewind: Option<RewindStep>,
    /// The copies of disks that faults will restore when they end.
    disk_copies: BTreeMap<usize, DiskImage>,
    /// The expectation of the only active fault. It is dropped when another fault begins.
    expectation: Option<(usize, Expectation)>,
    /// Whether a disk was restored while the other nodes could not supply its lost data, so that acknowledged
    /// records may be lost.
    guarantees_void: bool,
    /// Whether the fault phase is over.
    is_healed: bool,
}

impl FaultState {
    /// Whether the fault phase is over, so that no further fault begins.
    pub(super) fn is_healed(&self) -> bool {
        self.is_healed
    }

    /// Whether a disk restore may have lost acknowledged records, so that the guarantees no longer hold.
    pub(super) fn are_guarantees_void(&self) -> bool {
        self.guarantees_void
    }

    /// Returns how often each kind of fault took effect.
    pub(super) fn counts(&self) -> &BTreeMap<&'static str, u64> {
        &self.counts
    }

    /// Whether a fault has requested that a cluster snapshot be taken or restored.
    pub(super) fn has_pending_rewind(&self) -> bool {
        self.pending_rewind.is_some()
    }

    /// Removes and returns the pending snapshot request.
    pub(super) fn take_rewind(&mut self) -> Option<RewindStep> {
        self.pending_rewind.take()
    }
}

impl Simulation {
    /// Begins a fault and schedules its end. A fault that cannot take effect is skipped.
    pub(super) fn begin_fault(&mut self, number: usize) {
        let Some(fault) = self.plan.faults.get(number).cloned() else { return };
        if self.faults.is_healed {
            return;
        }
        let victims = targets::victims_of(&self.servers, &fault.kind);
        self.faults.expectation = None;
        if !self.apply_fault(number, &fault, &victims) {
            return;
        }
        let env = &self.env;
        env.calm_periods.borrow_mut().end(env.now_us());
        if victims.iter().any(|id| env.replica_watch.borrow().leads_hibernating_group_under_readers(*id)) {
            self.coverage.record_rare_path("hibernating_leaders_hit");
        }
        if self.faults.expectation.is_some() {
            env.schedule_after(CHECK_INTERVAL_US, Event::CheckExpectation(number));
        }
        env.print_event(|| {
            format!("FAULT {number}: {}, nodes {victims:?}, for {} ms", fault.kind.name(), fault.for_ms)
        });
        if let Some(recording) = &env.recording {
            recording.begin_fault(number, env.now_us(), fault.kind.name(), &victims);
        }
        env.trace_event(7, number as u64, victims.len() as u64);
        env.schedule_after(fault.for_ms * 1_000, Event::FaultEnds(number));
        *self.faults.counts.entry(fault.kind.name()).or_default() += 1;
        self.faults.victims.insert(number, victims);
    }

    /// Applies a fault to its victims. Returns false if it has no effect.
    fn apply_fault(&mut self, number: usize, fault: &Fault, victims: &[NodeId]) -> bool {
        let Simulation { servers, links, changes, faults, env, random, coverage, .. } = self;
        let is_healthy = |servers: &_| {
            faults.victims.is_empty() && changes.is_idle() && Expectation::is_cluster_healthy(servers)
        };
        match &fault.kind {
            FaultKind::Crash { after_changes: Some(changes), unsynced, .. } => {
                crashes::cut_power_after(servers, victims, *changes, *unsynced, random)
            }
            FaultKind::Crash { unsynced, told: notify_peers, .. } => {
                let mut any = false;
                for id in victims {
                    any |= crashes::crash(servers, *id, *unsynced, random);
                    if *notify_peers {
                        crashes::notify_peers_of_crash(servers, *id, env, random);
                    }
                }
                any
            }
            FaultKind::PowerCut { unsynced } => {
                for id in victims {
                    crashes::crash(servers, *id, *unsynced, random);
                }
                !victims.is_empty()
            }
            FaultKind::Pause { .. } => servers.freeze(number, victims),
            FaultKind::Cut { shape } => {
                links.cut(number, targets::links_to_cut(*shape, victims, &servers.ids()))
            }
            FaultKind::Silence { target } => links.blackhole(
                number,
                targets::links_to_cut(CutShape::Isolate(*target), victims, &servers.ids()),
            ),
            FaultKind::Noise(noise) => {
                links.add_noise(number, *noise);
                true
            }
            FaultKind::Strays(strays) => {
                links.add_strays(number, *strays);
                true
            }
            FaultKind::Bottleneck { shape, bytes_per_second } => {
                let links = targets::links_to_cut(*shape, victims, &servers.ids());
                self.bottlenecks.limit(number, &links, bytes_per_second.get())
            }
            FaultKind::SlowDisk { sync_us, .. } => {
                servers.update_each(victims, |server| server.disk.slow_down(*sync_us))
            }
            FaultKind::SlowDisks { delay_ms } => {
                servers.update_each(victims, |server| server.disk.sync_delay_us = delay_ms * 1_000)
            }
            FaultKind::StallDisk { .. } => {
                servers.update_each(victims, |server| server.disk.is_stalled = true)
            }
            FaultKind::SlowNode { turn_us, .. } => servers.set_max_turn_delay_us(victims, *turn_us),
            FaultKind::FullDisk { room_bytes: free_bytes, .. } => {
                servers.update_each(victims, |server| server.disk.limit_free_space(*free_bytes))
            }
            FaultKind::NoDescriptors { files, .. } => {
                servers.update_each(victims, |server| server.disk.files().limit_open_files(Some(*files)))
            }
            FaultKind::SyncError { syncs, .. } => {
                servers.update_each(victims, |server| server.disk.fail_syncs(*syncs))
            }
            FaultKind::BadDisk { operation, times, .. } => {
                let fault = disks::to_disk_fault(*operation);
                servers.update_each(victims, |server| server.disk.fail_operations(fault, *times))
            }
            FaultKind::BadIndexFiles { flipped, .. } => {
                disks::corrupt_index_files(servers, victims, *flipped, random, coverage)
            }
            FaultKind::BitFlip { .. } => disks::flip_bit(servers, victims, random),
            FaultKind::Wipe { .. } => disks::wipe(servers, victims),
            FaultKind::Rot { unreadable, .. } => {
                victims.iter().any(|id| volumes::flip_bit(servers, *id, *unreadable, random))
            }
            FaultKind::LoseUnsynced { .. } => victims.iter().any(|id| volumes::lose_unsynced(servers, *id)),
            FaultKind::CloneNode { ignores_rejections, .. } => {
                victims.iter().any(|id| self.start_clone(number, *id, *ignores_rejections))
            }
            FaultKind::Unmount { readmitted, .. } => victims.iter().any(|id| {
                let Some(volume) = volumes::unmount(servers, *id) else { return false };
                if *readmitted {
                    changes.readmit(*id);
                }
                faults.disk_copies.insert(number, volume).is_none()
            }),
            FaultKind::ClockJump { by_ms, .. } => servers.jump_clocks(victims, *by_ms),
            FaultKind::Transfer { partition, to } => servers.transfer_leadership(*partition, NodeId(*to)),
            FaultKind::Rewind => faults.pending_rewind.replace(RewindStep::TakeSnapshot).is_none(),
            FaultKind::AddNode => changes.add_node(servers),
            FaultKind::RemoveNode { node } => changes.remove_node(servers, NodeId(*node)),
            FaultKind::Reassign { partition, without } => {
                changes.reassign(servers, *partition, NodeId(*without))
            }
            FaultKind::Assign { partition, replicas } => changes.assign(*partition, replicas),
            FaultKind::Delete { directories, count, .. } => victims
                .iter()
                .any(|id| files::delete_random_paths(servers, *id, (*directories, *count), random, env)),
            FaultKind::RestoreDisk { node, running, .. } => {
                let id = NodeId(*node);
                let copy =
                    files::can_safely_lose_data(servers, id).then(|| files::copy_disk(servers, id, *running));
                copy.flatten().map(|copy| faults.disk_copies.insert(number, copy)).is_some()
            }
            FaultKind::RemoveWrongNode { down, removed } => {
                let (down, until_us) = (NodeId(*down), env.now_us() + fault.for_ms * 1_000);
                if !is_healthy(servers)
                    || !changes.schedule_mistaken_removal(servers, NodeId(*removed), until_us)
                {
                    return false;
                }
                faults.expectation = Some((number, Expectation::KeepsMajority { down }));
                servers.kill(down, UnsyncedPolicy::Keep)
            }
            FaultKind::FillDisk { node } => {
                if !is_healthy(servers) {
                    return false;
                }
                faults.expectation = Some((number, Expectation::for_full_disk(servers, NodeId(*node))));
                servers.update_each(victims, |server| server.disk.fill())
            }
            FaultKind::Upgrade { node } => releases::install_release(servers, NodeId(*node), Level::LATEST),
            FaultKind::RollBack { node } => releases::install_release(servers, NodeId(*node), Level::OLDEST),
            FaultKind::RaiseLevel => changes.raise_cluster_level(),
            FaultKind::Throttle { bytes_per_second } => {
                changes.throttle(*bytes_per_second, env.now_us() + fault.for_ms * 1_000)
            }
        }
    }

    /// Begins a calm period if no fault and no consequence of one is left: all nodes run on intact disks, no
    /// message is late, and no operator's change is in progress.
    pub(super) fn update_calm_period(&self) {
        let mut periods = self.env.calm_periods.borrow_mut();
        if !periods.is_calm()
            && self.faults.victims.is_empty()
            && (self.faults.is_healed || self.plan.network.noise == Noise::default())
            && !self.links.has_strays_in_flight()
            && self.changes.is_idle()
            && !self.servers.is_any_disk_corrupt()
            && self.servers.down_nodes().is_empty()
        {
            periods.begin(self.env.now_us());
        }
    }

    /// Checks the expectation of a fault, and schedules the next check.
    pub(super) fn check_expectation(&mut self, number: usize) {
        let Simulation { servers, faults, env, .. } = self;
        let Some((_, expectation)) = faults.expectation.as_mut().filter(|(owner, _)| *owner == number) else {
            return;
        };
        match expectation.check(servers) {
            Some(violation) => servers.auditor.report_violation(violation),
            None => env.schedule_after(CHECK_INTERVAL_US, Event::CheckExpectation(number)),
        }
    }

    /// Ends a fault, unless it was skipped or has already ended.
    pub(super) fn end_fault(&mut self, number: usize) {
        let Some(fault) = self.plan.faults.get(number).cloned() else { return };
        let Some(victims) = self.faults.victims.remove(&number) else { return };
        self.env.print_event(|| format!("fault {number} ends: {}", fault.kind.name()));
        self.env.trace_event(8, number as u64, 0);
        let Simulation { servers, links, changes, faults, env, random, coverage, .. } = self;
        if let Some(recording) = &env.recording {
            recording.end_fault(number, env.now_us());
        }
        let (sync_us, turn_us) = (servers.plan().sync_us, servers.plan().turn_us);
        if let Some((_, expectation)) = faults.expectation.take_if(|(owner, _)| *owner == number) {
            coverage.record_rare_path("operator_actions_checked");
            expectation
                .check_at_end()
                .into_iter()
                .for_each(|violation| servers.auditor.report_violation(violation));
        }
        match fault.kind {
            FaultKind::Rot { .. } => {
                if victims.iter().any(|id| volumes::has_repaired_file(servers, *id)) {
                    coverage.record_rare_path("files_repaired");
                }
            }
            FaultKind::CloneNode { .. } => drop(self.clones.remove(&number)),
            FaultKind::Unmount { .. } => {
                let Some((id, volume)) = victims.first().zip(faults.disk_copies.remove(&number)) else {
                    return;
                };
                if volumes::remount(servers, *id, &volume) {
                    coverage.record_rare_path("volumes_returned");
                    changes.start_repair(*id);
                } else {
                    changes.readmit(*id);
                }
            }
            FaultKind::Delete { .. } | FaultKind::LoseUnsynced { .. } => {
                for id in victims {
                    crashes::restart(servers, id);
                    changes.start_repair(id);
                }
            }
            FaultKind::RestoreDisk { node, down_ms, .. } => {
                let id = NodeId(node);
                let Some(copy) = faults.disk_copies.remove(&number) else { return };
                let is_healthy = faults.victims.is_empty()
                    && changes.is_idle()
                    && Expectation::is_cluster_healthy(servers);
                if down_ms == 0 {
                    faults.guarantees_void = true;
                    coverage.record_rare_path("histories_split");
                } else if !is_healthy || faults.is_healed {
                    return;
                }
                files::restore_disk(servers, id, &copy);
                env.schedule_after(down_ms * 1_000, Event::Start(id));
                changes.start_repair(id);
            }
            FaultKind::Upgrade { node } | FaultKind::RollBack { node } => {
                releases::start_installed_release(servers, NodeId(node), coverage);
            }
            FaultKind::Crash { .. }
            | FaultKind::RemoveWrongNode { .. }
            | FaultKind::BadIndexFiles { .. }
            | FaultKind::BitFlip { .. }
            | FaultKind::Wipe { .. } => {
                for id in victims {
                    crashes::restart(servers, id);
                    if let FaultKind::Wipe { readmitted, .. } = fault.kind
                        && (readmitted || !servers.can_follow_without_readmission(id))
                    {
                        changes.readmit(id);
                    }
                }
            }
            FaultKind::PowerCut { .. } => {
                for id in victims {
                    env.schedule_after(random.below(crashes::RESTART_SPREAD_US), Event::Start(id));
                }
            }
            FaultKind::Pause { .. } => victims.into_iter().for_each(|id| servers.thaw(number, id)),
            FaultKind::Cut { .. } | FaultKind::Noise(_) | FaultKind::Strays(_) => links.heal(number),
            FaultKind::Bottleneck { .. } => self.bottlenecks.heal(number, env),
            FaultKind::Silence { .. } => {
                for id in victims {
                    blackholes::check_failure_detection(servers, links, number, id, coverage, env.now_us());
                }
                links.heal(number);
            }
            FaultKind::SlowDisk { .. } => {
                servers.update_each(&victims, |server| server.disk.set_mean_sync_us(sync_us));
            }
            FaultKind::SlowDisks { .. } => {
                servers.update_each(&victims, |server| server.disk.sync_delay_us = 0);
            }
            FaultKind::StallDisk { .. } => {
                servers.update_each(&victims, |server| server.disk.is_stalled = false);
            }
            FaultKind::SlowNode { .. } => {
                servers.set_max_turn_delay_us(&victims, turn_us);
            }
            FaultKind::FullDisk { .. } | FaultKind::FillDisk { .. } => {
                servers.update_each(&victims, |server| server.disk.files().set_quota(None));
            }
            FaultKind::NoDescriptors { .. } => disks::end_descriptor_shortage(servers, &victims, coverage),
            FaultKind::SyncError { .. } | FaultKind::BadDisk { .. } => {
                servers.update_each(&victims, |server| server.disk.clear_injected_errors());
                restart_if_replica_stopped(servers, &victims);
            }
            FaultKind::Rewind if faults.is_healed => {}
            FaultKind::Rewind => faults.pending_rewind = Some(RewindStep::RestoreSnapshot),
            FaultKind::ClockJump { by_ms, .. } if fault.for_ms > 0 => {
                _ = servers.jump_clocks(&victims, -by_ms)
            }
            FaultKind::ClockJump { .. }
            | FaultKind::Transfer { .. }
            | FaultKind::AddNode
            | FaultKind::RaiseLevel
            | FaultKind::Throttle { .. }
            | FaultKind::RemoveNode { .. }
            | FaultKind::Assign { .. }
            | FaultKind::Reassign { .. } => {}
        }
    }

    /// Ends the fault phase. It ends all active faults, upgrades every node to the current release, and tries
    /// to start every node that is down.
    pub(crate) fn end_fault_phase(&mut self) {
        self.faults.is_healed = true;
        for number in self.faults.victims.keys().copied().collect::<Vec<_>>() {
            self.end_fault(number);
        }
        self.links.heal_all();
        let ids = self.servers.ids();
        for id in &ids {
            releases::install_release(&mut self.servers, *id, Level::LATEST);
        }
        restart_if_replica_stopped(&mut self.servers, &ids);
        ids.into_iter().for_each(|id| self.servers.start(id));
        // After unclean stops, replicas wait for all voters. With fsync, a majority must suffice.
        if self.plan.cluster.durability == SyncPlan::Os {
            self.replace_unusable_disks();
        }
    }

    /// Gives an empty disk to each node that cannot start on a corrupt one, as its operator would.
    fn replace_unusable_disks(&mut self) {
        for (id, ..) in self.servers.down_nodes() {
            if self.servers.get(id).is_some_and(|server| server.disk.integrity() == Integrity::Lost) {
                self.servers.start_on_empty_disk(id);
                self.changes.readmit(id);
            }
        }
    }
}
