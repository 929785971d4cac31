//! Tests that a recovery or restore from several disks has the same result wherever a power cut interrupts it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use chronik_broker::check_identity_or_prepare_new_disk;
use chronik_broker::stored::{InternalTopic, directory_of_partition, partition_of_directory};
use chronik_log::{Disk, FrozenLog, LogConfig, MemDisk, PartitionLog, UnsyncedPolicy, read_identity};
use chronik_recovery::{Inventory, NewCluster, Progress, RecoveryError, Source, Survivors, begin_restore};
use chronik_wire::types::{DirectoryId, NodeId, PartitionKey};

use super::Simulation;
use crate::client::{Workload, create_topics};
use crate::plan::{Noise, Plan, SyncPlan};
use crate::random::Random;
use crate::schedule::OutputMode;

/// Returns the disks of nodes 1 and 2 of a cluster that continued after node 1 had failed.
fn stale_and_recent_disks() -> [MemDisk; 2] {
    let mut plans = (1..).map(|seed| Plan::draw_without_read_conditions(seed, 1_000));
    let mut plan = plans.find(|plan| plan.cluster.nodes == 3 && !plan.cluster.compacted).expect("a plan");
    let Plan { cluster, network, workload, .. } = &mut plan;
    (cluster.durability, cluster.previous_release, cluster.journal_bytes) = (SyncPlan::Fsync, false, None);
    (cluster.topics, cluster.min_insync, cluster.segment_bytes) = (vec![2], 1, 4_000);
    (cluster.retention_bytes, cluster.retention_ms, network.noise) = (0, 0, Noise::default());
    (workload.users, workload.deletes_records, workload.topic_churn) = (false, false, true);
    (workload.members, workload.newer_members, workload.copiers, workload.rest_ms) = (0, 0, 0, 0);
    (workload.transactional_writers, workload.registry_clients) = (0, 0);
    let mut simulation = Simulation::new(plan.clone(), OutputMode::Quiet);
    let workload = Workload::new(&simulation.env, simulation.servers.ids(), &plan);
    let topics = Rc::new(RefCell::new(None));
    let (slot, creating) =
        (Rc::clone(&topics), create_topics(Rc::clone(&workload), plan.cluster, Random::new(1)));
    simulation.env.spawn_client(Box::pin(async move { drop(slot.replace(Some(creating.await))) }));
    simulation.run_until(60_000_000, |_| topics.borrow().is_some());
    workload.start(&topics.take().expect("the topics are created"), &mut Random::new(2));
    [(1, 1_000_000), (2, 4_000_000)].map(|(id, after_us)| {
        simulation.run_until(simulation.env.now_us() + after_us, |_| false);
        simulation.servers.kill(NodeId(id), UnsyncedPolicy::Keep);
        copy(simulation.servers.get(NodeId(id)).expect("an initial node").disk.files())
    })
}

fn copy(disk: &MemDisk) -> MemDisk {
    let copy = MemDisk::new();
    copy.restore_image(&disk.capture_image());
    copy
}

/// Takes the steps of `chronik-server restore` if there is a `target`, and else those of `recover`. Returns the report.
fn make_cluster(disks: &[&MemDisk], target: Option<&MemDisk>) -> Result<String, RecoveryError> {
    let share = |disk: &MemDisk| Arc::new(disk.clone()) as Arc<dyn Disk>;
    let sources = disks
        .iter()
        .zip(["stale", "recent"])
        .map(|(disk, name)| Source { name: name.to_owned(), disk: share(disk) });
    let (mut survivors, progress) = (Survivors::read(sources.collect())?, Progress::default());
    let cluster = NewCluster {
        cluster_id: "simulated-cluster-id-1".to_owned(),
        node: NodeId(1),
        directory: DirectoryId(7),
        now_ms: 0,
    };
    survivors.verify(&progress)?;
    survivors.reject_losses("no flag")?;
    match target {
        Some(target) => {
            begin_restore(target).and_then(|()| survivors.restore(&share(target), &cluster, &progress))
        }
        None => survivors.recover_in_place(&share(disks[0]), &cluster, &progress),
    }
}

/// Corrupts the first entry of each log of `recent` that `stale` has too.
fn corrupt_shared_entries(stale: &MemDisk, recent: &MemDisk) {
    const FIRST_SEGMENT: &str = "00000000-00000000000000000001.log";
    let dirs = stale.list_dirs().expect("a readable disk");
    let shared =
        dirs.iter().filter(|dir| stale.file_length(dir, FIRST_SEGMENT).is_some_and(|length| length > 500));
    assert!(shared.filter(|dir| recent.flip_bit(dir, FIRST_SEGMENT, 60, 0)).count() > 1);
}

/// Returns the batches of the user partitions that the disk's metadata assigns to its node.
fn batches(disk: &MemDisk) -> BTreeMap<PartitionKey, Vec<Bytes>> {
    let inventory = Inventory::read(disk).expect("readable metadata");
    let partitions = inventory.image.partitions_on_node(inventory.node);
    let read = |(key, _, assignment): (PartitionKey, _, &chronik_metadata::Assignment)| {
        let dir =
            directory_of_partition(key, assignment.member(inventory.node).expect("a member").generation);
        let frozen = Arc::new(FrozenLog::capture(disk, &dir, &Arc::default()).expect("a readable disk"));
        let config = Arc::new(LogConfig { fsync: false, ..LogConfig::default() });
        let log = PartitionLog::open(frozen, &dir, config).expect("an intact log");
        (key, log.read(log.log_start(), log.log_end(), usize::MAX, true).expect("an intact log").batches)
    };
    partitions.filter(|(_, topic, _)| InternalTopic::of(topic).is_none()).map(read).collect()
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn a_restore_can_be_repeated_after_a_power_cut_at_any_step() {
    let [stale, recent] = stale_and_recent_disks();
    let best = batches(&recent);
    corrupt_shared_entries(&stale, &recent);
    for changes in 0.. {
        let target = MemDisk::new();
        begin_restore(&target).expect("an empty disk");
        target.cut_power_after(changes);
        let result = make_cluster(&[&stale, &recent], Some(&target));
        if !target.is_power_cut() {
            return assert!(result.is_ok() && changes > 20, "{result:?} after {changes} changes");
        }
        target.crash(UnsyncedPolicy::Torn { seed: changes });
        if check_identity_or_prepare_new_disk(&(Arc::new(copy(&target)) as Arc<dyn Disk>)).is_err() {
            make_cluster(&[&stale, &recent], Some(&target)).expect("a repeated restore");
            target.crash(UnsyncedPolicy::Drop);
        }
        assert!(batches(&target) == best, "after {changes} changes");
    }
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn a_power_cut_at_any_step_does_not_change_the_result() {
    let [stale, recent] = stale_and_recent_disks();
    let (own, best) = (batches(&stale), batches(&recent));
    assert!(own.iter().any(|(key, own)| best.get(key).is_some_and(|best| best.len() > own.len())));
    corrupt_shared_entries(&stale, &recent);
    let table = |report: String| report.split("Records from each").next().map(str::to_owned);
    let expected = table(make_cluster(&[&copy(&stale), &recent], None).expect("an uninterrupted recovery"));
    for changes in 0.. {
        let target = copy(&stale);
        target.cut_power_after(changes);
        let _ = make_cluster(&[&target, &recent], None);
        if !target.is_power_cut() {
            return assert!(changes > 20, "only {changes} steps were tested");
        }
        target.crash(UnsyncedPolicy::Torn { seed: changes });
        if check_identity_or_prepare_new_disk(&(Arc::new(copy(&target)) as Arc<dyn Disk>)).is_ok() {
            let is_old = read_identity(&target).ok() == read_identity(&stale).ok();
            assert_eq!(
                batches(&target),
                if is_old { own.clone() } else { best.clone() },
                "after {changes} changes"
            );
            continue;
        }
        assert!(
            make_cluster(&[&target], None).is_err(),
            "the other disk is forgotten after {changes} changes"
        );
        let report = make_cluster(&[&target, &recent], None).expect("a repeated recovery");
        target.crash(UnsyncedPolicy::Drop);
        assert_eq!(table(report), expected, "after {changes} changes");
        assert!(batches(&target) == best, "after {changes} changes");
        let is_replica =
            |dir: &String| partition_of_directory(dir).is_some_and(|(key, _)| own.contains_key(&key));
        for dir in stale.list_dirs().expect("a readable disk").into_iter().filter(is_replica) {
            let (before, after) =
                (stale.list(&dir).expect("a listing"), target.list(&dir).expect("a listing"));
            assert!(
                before.iter().filter(|name| name.ends_with(".log")).all(|name| after.contains(name)),
                "{dir}"
            );
        }
    }
}
