//! Seeded scenarios in which a cluster is lost, and a new one is made from one node's disk or from a backup.
//!
//! In both, the other nodes then join with empty disks. Every partition must return to its replication factor, with
//! identical replicas and no open transaction, and clients must be able to continue. The simulated network has no
//! handshake, so the old members do not return.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::error::Error;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use chronik_broker::check_identity_or_prepare_new_disk;
use chronik_broker::stored::partition_of_directory;
use chronik_log::{Disk, FrozenLog, LogConfig, MemDisk, PartitionLog, UnsyncedPolicy, read_identity};
use chronik_recovery::{
    Backup, BackupReader, Inventory, NewCluster, Progress, Source, Survivors, begin_restore, restore,
};
use chronik_wire::types::{DirectoryId, NodeId, PartitionKey};

use super::Simulation;
use super::backup::SimulatedSessions;
use crate::auditor::Auditor;
use crate::client::{Topic, Workload, check_copies, create_topics};
use crate::plan::{FaultKind, Plan, SyncPlan};
use crate::random::Random;
use crate::schedule::OutputMode;

/// Simulated time for which clients use the old cluster, and again the new one, in milliseconds.
const CLIENTS_MS: u64 = 3_000;
/// Simulated time within which each step must complete, in microseconds.
const LIVENESS_US: u64 = 90_000_000;
/// Simulated time between two checks of the new cluster, in microseconds.
const POLL_US: u64 = 200_000;
/// Simulated time for which backups are taken under faults, in milliseconds.
const BACKUP_FAULTS_MS: u64 = 15_000;
/// Maximum simulated time between two backups, in microseconds.
const BACKUP_INTERVAL_US_MAX: u64 = 500_000;
/// Number of power cuts during a recovery, and the maximum number of disk operations before each.
const POWER_CUTS: (usize, u64) = (4, 200);

type Checked<T = ()> = Result<T, Box<dyn Error>>;

/// The data from which the new cluster is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disaster {
    /// One node survives a run with faults. Its recovery is interrupted by power cuts, and must keep every batch. The
    /// new cluster starts from that disk, or from a restore of it.
    Recover,
    /// Backups are taken under faults. Each one that succeeds must have all that was committed before it began, and
    /// exactly-once copies must stay exact across a restore.
    Restore,
}

/// Runs one scenario.
///
/// # Errors
/// The first violation.
pub fn run_disaster(disaster: Disaster, seed: u64) -> Result<(), Box<dyn Error>> {
    let (plan, mut random) = (draw_plan(disaster, seed), Random::new(!seed));
    let mut old = Simulation::new(plan.clone(), OutputMode::Quiet);
    let workload = old.new_workload();
    let topics = old.complete(create_topics(Rc::clone(&workload), plan.cluster.clone(), random.fork(1)))?;
    workload.start(&topics, &mut random);
    old.schedule_faults();
    old.run_for(CLIENTS_MS * 1_000);
    let (survivor, disk) = match disaster {
        Disaster::Recover => old.recover_one_node(&mut random)?,
        Disaster::Restore => old.back_up_and_restore(&mut random)?,
    };

    let mut new = Simulation::new(plan, OutputMode::Quiet);
    new.restart_from(survivor, &disk, old.env.now_us());
    new.wait_until_resolved(Simulation::describe_incomplete_cluster)?;
    new.check_no_open_transactions()?;
    let workload = new.new_workload();
    workload.start(&topics, &mut random);
    new.run_for(CLIENTS_MS * 1_000);
    workload.request_stop();
    new.wait_until_resolved(|_| {
        (workload.active_client_count() > 0).then(|| "clients do not finish".to_owned())
    })?;
    new.wait_until_resolved(Simulation::describe_replica_difference)?;
    let mut violations = [new.servers.auditor.violations(), &new.servers.describe_false_alarms()].concat();
    if disaster == Disaster::Restore {
        let replicas =
            topics.iter().flat_map(Topic::topic_partitions).map(|partition| (partition, vec![survivor]));
        new.complete(check_copies(Rc::clone(&workload), replicas.collect(), random.fork(2)))?;
        let findings = workload.observations.take_findings().into_iter();
        violations
            .extend(findings.filter(|finding| finding.known_fault().is_none()).map(|finding| finding.text));
    }
    if workload.observations.acknowledged_batches() == 0 {
        violations.push("the new cluster acknowledged no batch".to_owned());
    }
    violations.into_iter().next().map_or(Ok(()), |violation| Err(violation.into()))
}

fn draw_plan(disaster: Disaster, seed: u64) -> Plan {
    let faults_ms = if disaster == Disaster::Restore { BACKUP_FAULTS_MS } else { CLIENTS_MS };
    let mut plan = Plan::draw_without_read_conditions(seed, faults_ms);
    let Plan { cluster, workload, faults, .. } = &mut plan;
    (cluster.durability, cluster.previous_release) = (SyncPlan::Fsync, false);
    // These clients expect a cluster without earlier data.
    (workload.users, workload.registry_clients, workload.topic_churn) = (false, 0, false);
    (workload.writers, workload.transactional_writers, workload.rest_ms) = (1, 2, 0);
    // No history is checked, so readers would only make the run slower.
    (workload.end_readers, workload.session_readers, workload.scanners, workload.consumers) = (0, 0, 0, 0);
    workload.pause_ms = 40;
    faults.retain(|fault| !matches!(fault.kind, FaultKind::Rewind));
    if disaster == Disaster::Restore {
        // Copies can be counted only if no records are deleted.
        (cluster.retention_bytes, cluster.retention_ms, workload.deletes_records) = (0, 0, false);
        workload.copiers = 2;
    }
    plan
}

impl Simulation {
    fn new_workload(&self) -> Rc<Workload> {
        Workload::new(&self.env, self.servers.ids(), &self.plan)
    }

    fn run_for(&mut self, duration_us: u64) {
        self.run_until(self.env.now_us() + duration_us, |_| false);
    }

    /// Runs a client to its end.
    fn complete<T: 'static>(&mut self, client: impl Future<Output = T> + 'static) -> Checked<T> {
        let result = Rc::new(RefCell::new(None));
        let slot = Rc::clone(&result);
        self.env.spawn_client(Box::pin(async move { drop(slot.replace(Some(client.await))) }));
        self.run_until(self.env.now_us() + LIVENESS_US, |_| result.borrow().is_some());
        Ok(result.take().ok_or_else(|| format!("a client does not finish{}", self.describe_problems()))?)
    }

    fn wait_until_resolved(&mut self, problem: impl Fn(&Simulation) -> Option<String>) -> Checked {
        let until_us = self.env.now_us() + LIVENESS_US;
        while let Some(text) = problem(self) {
            if self.env.now_us() >= until_us {
                return Err((text + &self.describe_problems()).into());
            }
            self.run_for(POLL_US);
        }
        Ok(())
    }

    /// Waits for a running initial node with an intact disk. Returns it, its disk and its wall-clock time.
    fn pick_node(&mut self, random: &mut Random) -> Checked<(NodeId, MemDisk, i64)> {
        let candidates = |simulation: &Simulation| -> Vec<_> {
            let initial = simulation.servers.iter().take(simulation.plan.cluster.nodes as usize);
            let intact = initial.filter(|(_, server)| !server.disk.is_corrupt());
            let now_us = simulation.env.now_us();
            intact
                .filter_map(|(id, server)| {
                    Some((id, server.disk.files().clone(), server.node()?.clock.wall_ms(now_us)))
                })
                .collect()
        };
        self.wait_until_resolved(|simulation| {
            candidates(simulation).is_empty().then(|| "no node runs".to_owned())
        })?;
        Ok(random.pick(&candidates(self)).ok_or("no node runs")?.clone())
    }

    fn recover_one_node(&mut self, random: &mut Random) -> Checked<(NodeId, MemDisk)> {
        let (survivor, original, now_ms) = self.pick_node(random)?;
        let policy = |random: &mut Random| UnsyncedPolicy::Torn { seed: random.next_u64() };
        self.servers.kill(survivor, policy(random));
        // The copy has none of the original's injected faults.
        let files = MemDisk::new();
        files.restore_image(&original.capture_image());
        // A restore reads the disk before its journal is replayed.
        let ((survivors, progress), restored) = (verify_survivor(&files)?, MemDisk::new());
        begin_restore(&restored)?;
        survivors.restore(
            &(Arc::new(restored.clone()) as _),
            &new_cluster(survivor, now_ms, random),
            &progress,
        )?;
        restored.crash(UnsyncedPolicy::Drop);
        let report = verify_survivor(&files)?.0.report();
        chronik_broker::replay_journal(
            &(Arc::new(files.clone()) as _),
            chronik_broker::DiskUser::OfflineTool,
        )?;
        let disk: Arc<dyn Disk> = Arc::new(files.clone());
        if verify_survivor(&files)?.0.report() != report {
            return Err(format!("the replay of the journal changed this report:\n{report}").into());
        }
        let (identity, before) = (read_identity(&files)?, read_batches(&files)?);
        for attempt in 0..=POWER_CUTS.0 {
            let (survivors, progress) = verify_survivor(&files)?;
            if attempt < POWER_CUTS.0 {
                files.cut_power_after(random.below(POWER_CUTS.1));
            }
            let result = survivors.recover_in_place(&disk, &new_cluster(survivor, now_ms, random), &progress);
            let is_interrupted = files.is_power_cut();
            files.crash(policy(random));
            if !is_interrupted {
                result?;
                break;
            }
            let may_start_in_old_cluster =
                check_identity_or_prepare_new_disk(&disk).is_ok() && read_identity(&files)? == identity;
            if may_start_in_old_cluster && read_batches(&files)? != before {
                return Err("a node can start on a partly recovered disk".into());
            }
        }
        let after = read_batches(&files)?;
        match before.iter().find(|(dir, (_, batches))| !after[*dir].1.starts_with(batches)) {
            Some((dir, _)) => Err(format!("the recovery changed the batches of {dir}").into()),
            None => Ok((survivor, if random.below(2) == 0 { files } else { restored })),
        }
    }

    /// Takes backups while the faults last and one afterwards, and checks each. Restores one of those that succeed.
    fn back_up_and_restore(&mut self, random: &mut Random) -> Checked<(NodeId, MemDisk)> {
        let mut restored = Vec::new();
        while self.env.now_us() < BACKUP_FAULTS_MS * 1_000 {
            restored.extend(self.back_up(random)?.ok());
            self.run_for(random.below(BACKUP_INTERVAL_US_MAX));
        }
        self.end_fault_phase();
        let until_us = self.env.now_us() + LIVENESS_US;
        while let Err(reason) = self.back_up(random)?.map(|backup| restored.push(backup)) {
            if self.env.now_us() >= until_us {
                return Err(format!("no backup succeeds without faults: {reason}").into());
            }
            self.run_for(POLL_US);
        }
        Ok(random.pick(&restored).ok_or("no backup succeeded")?.clone())
    }

    /// Takes a backup and restores it. It may fail, which is the inner error, but if it succeeds, it must have
    /// everything that was committed before it began.
    fn back_up(&mut self, random: &mut Random) -> Checked<Result<(NodeId, MemDisk), String>> {
        let (node, _, now_ms) = self.pick_node(random)?;
        let (committed, contacts) = (self.committed_ends(), self.servers.ids());
        let (mut archive, progress) = (Vec::new(), Progress::default());
        let sessions = &mut SimulatedSessions::new(self, random.fork(3));
        let written = Backup::of_cluster(sessions, &contacts, node, now_ms, &progress)
            .and_then(|backup| backup.write(&mut archive, &progress).map(|()| backup.header.warning));
        if let Some(reason) = written.unwrap_or_else(|error| Some(error.to_string())) {
            return Ok(Err(reason));
        }
        let files = MemDisk::new();
        let disk: Arc<dyn Disk> = Arc::new(files.clone());
        begin_restore(&files)?;
        restore(
            BackupReader::open(archive.as_slice())?,
            &disk,
            &new_cluster(node, now_ms, random),
            true,
            &progress,
        )?;
        files.crash(UnsyncedPolicy::Drop);
        let mut inventory = Inventory::read(&files)?;
        inventory.verify(&files, &progress)?;
        for partition in &inventory.partitions {
            let (name, end) = (partition.name(), partition.offsets.end);
            if let Some(expected) = committed.get(&partition.key).filter(|expected| **expected > end) {
                return Err(
                    format!("the backup of {name} ends at {end}, but {expected} was committed").into()
                );
            }
        }
        Ok(Ok((node, files)))
    }

    /// Restarts the nodes at `now_us`: `survivor` on a copy of `disk`, and the others on empty disks.
    fn restart_from(&mut self, survivor: NodeId, disk: &MemDisk, now_us: u64) {
        let ids = self.servers.ids();
        for id in &ids {
            self.servers.kill(*id, UnsyncedPolicy::Keep);
        }
        self.run_for(now_us);
        self.servers.auditor = Auditor::default();
        self.servers.update_each(&ids, |server| {
            server.disk.files().wipe();
            server.recovered_from = Some(survivor);
        });
        self.servers
            .update_each(&[survivor], |server| server.disk.files().restore_image(&disk.capture_image()));
        ids.into_iter().for_each(|id| self.servers.start(id));
    }

    fn describe_incomplete_cluster(&self) -> Option<String> {
        let Some(image) = self.servers.newest_image() else { return Some("no node runs".to_owned()) };
        let is_complete = |id: &NodeId| {
            image.partitions_on_node(*id).count() == image.partition_count()
                && self.servers.is_voter_in_all_its_groups(&image, *id)
        };
        let incomplete = self.servers.ids().into_iter().find(|id| !is_complete(id));
        incomplete
            .map(|id| format!("node {id} lacks a voting replica"))
            .or_else(|| self.describe_replica_difference())
    }

    fn check_no_open_transactions(&self) -> Checked {
        for (_, node) in self.servers.running() {
            for replica in node.replicas().iter() {
                if replica.last_stable_offset() < replica.high_watermark() {
                    return Err(format!("{:?} has an open transaction", replica.key()).into());
                }
            }
        }
        Ok(())
    }
}

fn verify_survivor(disk: &MemDisk) -> Checked<(Survivors, Progress)> {
    let source = Source { name: "survivor".to_owned(), disk: Arc::new(disk.clone()) };
    let (mut survivors, progress) = (Survivors::read(vec![source])?, Progress::default());
    survivors.verify(&progress)?;
    survivors.reject_losses("no flag")?;
    Ok((survivors, progress))
}

fn new_cluster(node: NodeId, now_ms: i64, random: &mut Random) -> NewCluster {
    let directory = DirectoryId(random.next_u64().into());
    NewCluster { cluster_id: "simulated-cluster-id-1".to_owned(), node, directory, now_ms }
}

/// Returns the last Raft index and the readable batches of each log but the metadata's.
fn read_batches(disk: &MemDisk) -> Checked<BTreeMap<String, (u64, Vec<Bytes>)>> {
    let mut logs = BTreeMap::new();
    let is_partition =
        |dir: &String| partition_of_directory(dir).is_some_and(|(key, _)| key != PartitionKey::META);
    for dir in disk.list_dirs()?.into_iter().filter(is_partition) {
        let frozen = Arc::new(FrozenLog::capture(disk, &dir, &Arc::default())?);
        let log =
            PartitionLog::open(frozen, &dir, Arc::new(LogConfig { fsync: false, ..LogConfig::default() }))?;
        logs.insert(
            dir,
            (log.last_index().0, log.read(log.log_start(), log.log_end(), usize::MAX, true)?.batches),
        );
    }
    Ok(logs)
}
