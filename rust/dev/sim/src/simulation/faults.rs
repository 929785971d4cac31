//! The faults of the plan: what each does when it begins and when it ends.

mod blackholes;
mod crashes;
mod disks;
mod files;
mod releases;
mod targets;

use std::collections::BTreeMap;

use chronik_log::{DiskImage, UnsyncedPolicy};
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;

use super::Simulation;
use super::expectations::{CHECK_US, Expectation};
use super::snapshots::Rewind;
use crate::plan::{CutShape, Fault, FaultKind};
use crate::switchboard::Event;

pub(super) use disks::restart_if_stopped;
pub(super) use releases::are_connected;

/// The faults under way.
#[derive(Default)]
pub(super) struct Faults {
    /// The nodes that each of them has hit.
    victims: BTreeMap<usize, Vec<NodeId>>,
    /// How often each kind took effect.
    played: BTreeMap<&'static str, u64>,
    /// What is to be done with the state of the cluster.
    rewind: Option<Rewind>,
    /// The copies of disks that faults will restore when they end.
    copies: BTreeMap<usize, DiskImage>,
    /// What must hold during the only active fault. Another fault ends it.
    expectation: Option<(usize, Expectation)>,
    /// A disk was restored while other nodes could not make up for it, so acknowledged records may be lost.
    guarantees_void: bool,
    /// No fault begins any more.
    calm: bool,
}

impl Faults {
    /// Whether no fault begins any more.
    pub(super) fn are_over(&self) -> bool {
        self.calm
    }

    /// Whether an operator has done something that the guarantees exclude.
    pub(super) fn are_guarantees_void(&self) -> bool {
        self.guarantees_void
    }

    /// How often each kind took effect.
    pub(super) fn played(&self) -> &BTreeMap<&'static str, u64> {
        &self.played
    }

    /// Whether something is to be done with the state of the cluster.
    pub(super) fn has_pending_rewind(&self) -> bool {
        self.rewind.is_some()
    }

    /// What is to be done with it now, once.
    pub(super) fn take_rewind(&mut self) -> Option<Rewind> {
        self.rewind.take()
    }
}

impl Simulation {
    /// A fault begins, unless there is nobody whom it could hit.
    pub(super) fn begin_fault(&mut self, number: usize) {
        let Some(fault) = self.plan.faults.get(number).cloned() else { return };
        if self.faults.calm {
            return;
        }
        let victims = targets::victims_of(&self.servers, &fault.kind);
        self.faults.expectation = None;
        if !self.apply_fault(number, &fault, &victims) {
            return;
        }
        let board = &self.board;
        if self.faults.expectation.is_some() {
            board.after(CHECK_US, Event::Check(number));
        }
        board.print_event(|| {
            format!("FAULT {number}: {}, nodes {victims:?}, for {} ms", fault.kind.name(), fault.for_ms)
        });
        if let Some(recording) = &board.recording {
            recording.begin_fault(number, board.now_us(), fault.kind.name(), &victims);
        }
        board.note(7, number as u64, victims.len() as u64);
        board.after(fault.for_ms * 1_000, Event::FaultEnds(number));
        *self.faults.played.entry(fault.kind.name()).or_default() += 1;
        self.faults.victims.insert(number, victims);
    }

    /// False if the fault does nothing.
    fn apply_fault(&mut self, number: usize, fault: &Fault, victims: &[NodeId]) -> bool {
        let Simulation { servers, links, changes, faults, board, random, coverage, .. } = self;
        let is_healthy =
            |servers: &_| faults.victims.is_empty() && changes.is_idle() && Expectation::can_hold(servers);
        match &fault.kind {
            FaultKind::Crash { after_changes: Some(changes), unsynced, .. } => {
                crashes::cut_power_after(servers, victims, *changes, *unsynced, random)
            }
            FaultKind::Crash { unsynced, told: notify_peers, .. } => {
                let mut any = false;
                for id in victims {
                    any |= crashes::crash(servers, *id, *unsynced, random);
                    if *notify_peers {
                        crashes::notify_peers_of_crash(servers, *id, board, random);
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
            FaultKind::Cut { shape } => links.cut(number, targets::links_of(*shape, victims, &servers.ids())),
            FaultKind::Silence { target } => links
                .blackhole(number, targets::links_of(CutShape::Isolate(*target), victims, &servers.ids())),
            FaultKind::Noise(noise) => {
                links.add_noise(number, *noise);
                true
            }
            FaultKind::SlowDisk { sync_us, .. } => {
                servers.change(victims, |server| server.disk.slow_down(*sync_us))
            }
            FaultKind::SlowNode { turn_us, .. } => servers.set_turn_us(victims, *turn_us),
            FaultKind::FullDisk { room_bytes: free_bytes, .. } => {
                servers.change(victims, |server| server.disk.limit_free_space(*free_bytes))
            }
            FaultKind::NoDescriptors { files, .. } => {
                servers.change(victims, |server| server.disk.files().limit_open_files(Some(*files)))
            }
            FaultKind::SyncError { syncs, .. } => {
                servers.change(victims, |server| server.disk.break_syncs(*syncs))
            }
            FaultKind::BadDisk { operation, times, .. } => {
                let fault = disks::fault_of(*operation);
                servers.change(victims, |server| server.disk.break_operations(fault, *times))
            }
            FaultKind::BadIndexFiles { flipped, .. } => {
                disks::spoil_index_files(servers, victims, *flipped, random, coverage)
            }
            FaultKind::BitFlip { .. } => disks::flip_bit(servers, victims, random),
            FaultKind::Wipe { .. } => disks::wipe(servers, victims),
            FaultKind::ClockJump { by_ms, .. } => {
                servers.change(victims, |server| server.clock().jump(*by_ms))
            }
            FaultKind::Transfer { partition, to } => servers.transfer(*partition, NodeId(*to)),
            FaultKind::Rewind => faults.rewind.replace(Rewind::Take).is_none(),
            FaultKind::AddNode => changes.add_node(servers),
            FaultKind::RemoveNode { node } => changes.remove_node(servers, NodeId(*node)),
            FaultKind::Reassign { partition, without } => {
                changes.reassign(servers, *partition, NodeId(*without))
            }
            FaultKind::Delete { directories, count, .. } => {
                victims.iter().any(|id| files::delete(servers, *id, (*directories, *count), random, board))
            }
            FaultKind::RestoreDisk { node, running, .. } => {
                let id = NodeId(*node);
                let copy = files::may_lose_data(servers, id).then(|| files::copy(servers, id, *running));
                copy.flatten().map(|copy| faults.copies.insert(number, copy)).is_some()
            }
            FaultKind::RemoveWrongNode { down, removed } => {
                let (down, until_us) = (NodeId(*down), board.now_us() + fault.for_ms * 1_000);
                if !is_healthy(servers) || !changes.remove_by_mistake(servers, NodeId(*removed), until_us) {
                    return false;
                }
                faults.expectation = Some((number, Expectation::KeepsMajority { down }));
                servers.stop(down, UnsyncedPolicy::Keep)
            }
            FaultKind::FillDisk { node } => {
                if !is_healthy(servers) {
                    return false;
                }
                faults.expectation = Some((number, Expectation::hands_over(servers, NodeId(*node))));
                servers.change(victims, |server| server.disk.fill())
            }
            FaultKind::Upgrade { node } => releases::install(servers, NodeId(*node), Level::LATEST),
            FaultKind::RollBack { node } => releases::install(servers, NodeId(*node), Level::V1),
            FaultKind::RaiseLevel => changes.raise_level(),
        }
    }

    /// Checks the expectation of a fault, and schedules the next check.
    pub(super) fn check_fault(&mut self, number: usize) {
        let Simulation { servers, faults, board, .. } = self;
        let Some((_, expectation)) = faults.expectation.as_mut().filter(|(of, _)| *of == number) else {
            return;
        };
        match expectation.check(servers) {
            Some(violation) => servers.auditor.violate(violation),
            None => board.after(CHECK_US, Event::Check(number)),
        }
    }

    /// A fault ends, if it took effect.
    pub(super) fn end_fault(&mut self, number: usize) {
        let Some(fault) = self.plan.faults.get(number).cloned() else { return };
        let Some(victims) = self.faults.victims.remove(&number) else { return };
        self.board.print_event(|| format!("fault {number} ends: {}", fault.kind.name()));
        self.board.note(8, number as u64, 0);
        let Simulation { servers, links, changes, faults, board, random, coverage, .. } = self;
        if let Some(recording) = &board.recording {
            recording.end_fault(number, board.now_us());
        }
        let (sync_us, turn_us) = (servers.plan().sync_us, servers.plan().turn_us);
        if let Some((_, expectation)) = faults.expectation.take_if(|(of, _)| *of == number) {
            coverage.record_path("operator_actions_checked");
            expectation.conclude().into_iter().for_each(|violation| servers.auditor.violate(violation));
        }
        match fault.kind {
            FaultKind::Delete { .. } => {
                for id in victims {
                    crashes::restart(servers, id);
                    changes.await_repair(id);
                }
            }
            FaultKind::RestoreDisk { node, down_ms, .. } => {
                let id = NodeId(node);
                let Some(copy) = faults.copies.remove(&number) else { return };
                let is_healthy =
                    faults.victims.is_empty() && changes.is_idle() && Expectation::can_hold(servers);
                if down_ms == 0 {
                    faults.guarantees_void = true;
                    coverage.record_path("histories_split");
                } else if !is_healthy || faults.calm {
                    return;
                }
                files::restore(servers, id, &copy);
                board.after(down_ms * 1_000, Event::Start(id));
                changes.await_repair(id);
            }
            FaultKind::Upgrade { node } | FaultKind::RollBack { node } => {
                releases::start(servers, NodeId(node), coverage);
            }
            FaultKind::Crash { .. }
            | FaultKind::RemoveWrongNode { .. }
            | FaultKind::BadIndexFiles { .. }
            | FaultKind::BitFlip { .. }
            | FaultKind::Wipe { .. } => {
                for id in victims {
                    crashes::restart(servers, id);
                    if let FaultKind::Wipe { readmitted, .. } = fault.kind
                        && (readmitted || !servers.follows_when_wiped(id))
                    {
                        changes.readmit(id);
                    }
                }
            }
            FaultKind::PowerCut { .. } => {
                for id in victims {
                    board.after(random.below(crashes::POWER_RETURNS_US), Event::Start(id));
                }
            }
            FaultKind::Pause { .. } => victims.into_iter().for_each(|id| servers.thaw(number, id)),
            FaultKind::Cut { .. } | FaultKind::Noise(_) => links.heal(number),
            FaultKind::Silence { .. } => {
                for id in victims {
                    blackholes::check_failure_detection(servers, links, number, id, coverage, board.now_us());
                }
                links.heal(number);
            }
            FaultKind::SlowDisk { .. } => {
                servers.change(&victims, |server| server.disk.set_sync_us(sync_us));
            }
            FaultKind::SlowNode { .. } => {
                servers.set_turn_us(&victims, turn_us);
            }
            FaultKind::FullDisk { .. } | FaultKind::FillDisk { .. } => {
                servers.change(&victims, |server| server.disk.files().set_quota(None));
            }
            FaultKind::NoDescriptors { .. } => disks::end_shortage(servers, &victims, coverage),
            FaultKind::SyncError { .. } | FaultKind::BadDisk { .. } => {
                servers.change(&victims, |server| server.disk.repair());
                restart_if_stopped(servers, &victims);
            }
            FaultKind::Rewind if faults.calm => {}
            FaultKind::Rewind => faults.rewind = Some(Rewind::PutBack),
            FaultKind::ClockJump { .. }
            | FaultKind::Transfer { .. }
            | FaultKind::AddNode
            | FaultKind::RaiseLevel
            | FaultKind::RemoveNode { .. }
            | FaultKind::Reassign { .. } => {}
        }
    }

    /// No fault begins from now on, and those under way end, but for nodes that cannot come back.
    pub(crate) fn heal(&mut self) {
        self.faults.calm = true;
        for number in self.faults.victims.keys().copied().collect::<Vec<_>>() {
            self.end_fault(number);
        }
        self.links.heal_all();
        let ids = self.servers.ids();
        for id in &ids {
            releases::install(&mut self.servers, *id, Level::LATEST);
        }
        restart_if_stopped(&mut self.servers, &ids);
        ids.into_iter().for_each(|id| self.servers.start(id));
    }
}
