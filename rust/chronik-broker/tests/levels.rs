//! Tests of the cluster level, which selects the formats that nodes may write: the initial level, the
//! conditions for raising it, the upgrade of old directories, and the handling of records that a node cannot decode.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use chronik_broker::stored::metadata_state_machine;
use chronik_broker::{ControllerError, RaiseError};
use chronik_log::{Disk, StoredLevels, UnsyncedPolicy, read_levels};
use chronik_metadata::config_catalogue::broker_key;
use chronik_metadata::{Action, Command, CommandId, MetaImage};
use chronik_replica::{Acks, Index};
use chronik_wire::batch::BatchBuilder;
use chronik_wire::level::Level;
use chronik_wire::messages::FindCoordinatorRequest;
use chronik_wire::types::{NodeId, Offset, PartitionKey};
use tracing::{Dispatch, Event, Metadata, Subscriber, span};

use crate::harness::{Options, TestCluster, store_level_1};

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);
const THREE: NodeId = NodeId(3);

fn stored_levels(cluster: &TestCluster, node: NodeId) -> StoredLevels {
    read_levels(&cluster.node(node).disk).unwrap().unwrap()
}

/// Whether the disk, the membership and the metadata of every running node are at `level`.
fn is_at_level(cluster: &TestCluster, level: Level) -> bool {
    cluster.nodes.values().all(|node| {
        stored_levels(cluster, node.id) == StoredLevels::at(level)
            && node.broker.node().membership.active_level() == level
            && node.broker.node().image().level == level
    })
}

/// Appends a record directly at node 1, as another release might have written it, and waits until the append
/// succeeds or fails.
fn append_raw_record(cluster: &mut TestCluster, partition: PartitionKey, key: Option<&[u8]>, value: &[u8]) {
    let batch = BatchBuilder::new().record(0, key, Some(value)).build_mut().unwrap();
    let appended = cluster.node(ONE).host.borrow_mut().append(partition, batch, Acks::All, u64::MAX);
    let _ = cluster.run(appended);
}

fn options_with_old_nodes(nodes: &[NodeId]) -> Options {
    Options { old_nodes: BTreeSet::from_iter(nodes.iter().copied()), ..Options::default() }
}

#[test]
fn a_new_cluster_starts_at_the_highest_level_that_all_its_nodes_support() {
    for count in [1, 3] {
        assert!(is_at_level(&TestCluster::start(count, &Options::default()), Level::LATEST));
    }
    for old in [ONE, THREE] {
        assert!(is_at_level(&TestCluster::start(3, &options_with_old_nodes(&[old])), Level::OLDEST));
    }
}

#[test]
fn level_is_restored_before_metadata_replay_and_adopted_by_new_disks() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.restart_with_max_level(TWO, Level::LATEST);
    assert_eq!(cluster.node(TWO).broker.node().membership.active_level(), Level::LATEST);
    cluster.kill(THREE);
    cluster.wipe_disk(THREE);
    cluster.restart(THREE);
    cluster.add_node(NodeId(4));
    cluster.wait_for("all nodes to be at the level", |cluster| is_at_level(cluster, Level::LATEST));
}

#[test]
fn a_held_level_is_raised_on_request_and_with_current_support_from_every_node() {
    let mut cluster = TestCluster::start_at_previous_level(3, &Options::default());
    cluster.advance_ms(2_000);
    assert!(is_at_level(&cluster, Level::OLDEST));
    // The last heartbeat of node 3 announced the latest level, and the node still counts as alive.
    cluster.kill(THREE);
    let error = cluster.raise_level_to_latest(ONE).unwrap_err().to_string();
    assert!(error.contains(&format!("level {}: node 3 is not reachable. ", Level::LATEST)), "{error}");
    cluster.restart_with_max_level(THREE, Level::OLDEST);
    let error = cluster.raise_level_to_latest(ONE).unwrap_err().to_string();
    assert!(error.contains("node 3 runs release 0.9.0, which supports only level 8"), "{error}");
    assert!(is_at_level(&cluster, Level::OLDEST));
    cluster.restart_with_max_level(THREE, Level::LATEST);
    cluster.raise_level_to_latest(TWO).unwrap();
    cluster.wait_for("all nodes to be at the level", |cluster| is_at_level(cluster, Level::LATEST));
    assert_eq!(cluster.raise_level_to_latest(THREE), Ok(()), "a repeated request changes nothing");
}

/// Counts the errors that the module `cluster::levels` logs.
struct LevelErrorCounter(Arc<AtomicUsize>);

impl Subscriber for LevelErrorCounter {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == tracing::Level::ERROR
            && metadata.target() == "chronik_broker::shard::cluster::levels"
    }

    fn event(&self, _: &Event<'_>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

#[test]
fn failure_to_store_the_level_is_logged_once() {
    let mut cluster = TestCluster::start_at_previous_level(3, &Options::default());
    cluster.advance_ms(500);
    cluster.node(THREE).disk.limit_open_files(Some(0));
    let errors = Arc::new(AtomicUsize::new(0));
    // Keep a second subscriber alive. With a single one, `tracing` caches whether a call site is enabled for
    // the first thread that reaches it, which may be that of another test.
    let _second = Dispatch::new(LevelErrorCounter(Arc::default()));
    tracing::subscriber::with_default(LevelErrorCounter(Arc::clone(&errors)), || {
        assert_eq!(cluster.raise_level_to_latest(ONE), Err(RaiseError::TimedOut(Level::LATEST)));
    });
    assert_eq!(errors.load(Ordering::Relaxed), 1);
}

#[test]
fn a_command_above_the_level_is_not_proposed() {
    let mut cluster = TestCluster::start_at_previous_level(1, &Options::default());
    let broker = cluster.node(ONE).broker.clone();
    let offset = broker.node().image().offset;
    let result = cluster.run(broker.call_controller(Action::RaiseLevel { level: Level::LATEST }, u64::MAX));
    assert!(matches!(result, Err(ControllerError::Rejected(_))), "{result:?}");
    assert_eq!(broker.node().image().offset, offset);
}

#[test]
fn a_command_that_would_not_decode_is_not_proposed() {
    let mut cluster = TestCluster::start(1, &Options::default());
    let broker = cluster.node(ONE).broker.clone();
    let cluster_id = "x".repeat(chronik_metadata::limits::STRING_BYTES_MAX + 1);
    let result = cluster.run(broker.call_controller(Action::SetClusterId { cluster_id }, u64::MAX));
    assert!(matches!(result, Err(ControllerError::TooLarge(_))), "{result:?}");
}

#[test]
fn node_downgrade_during_a_level_raise_delays_it_until_the_next_upgrade() {
    let mut cluster = TestCluster::start_at_previous_level(3, &Options::default());
    // Node 3 announces its support, but never learns that the raise has begun.
    cluster.advance_ms(500);
    cluster.cut_link(ONE, THREE);
    cluster.cut_link(TWO, THREE);
    assert_eq!(cluster.raise_level_to_latest(ONE), Err(RaiseError::TimedOut(Level::LATEST)));
    cluster.restart_with_max_level(THREE, Level::OLDEST);
    cluster.heal_links();
    cluster.restart_with_max_level(ONE, Level::LATEST);
    cluster.advance_ms(2_000);
    for node in [ONE, TWO] {
        assert_eq!(
            stored_levels(&cluster, node),
            StoredLevels { required: Level::LATEST, active: Level::OLDEST }
        );
        assert_eq!(cluster.node(node).broker.node().image().level, Level::OLDEST);
    }
    cluster.restart_with_max_level(THREE, Level::LATEST);
    cluster.wait_for("the raise to complete", |cluster| is_at_level(cluster, Level::LATEST));
}

#[test]
fn a_node_stops_at_a_command_that_it_cannot_decode_and_again_after_a_restart() {
    let mut cluster = TestCluster::start(1, &Options::default());
    let offset = cluster.node(ONE).broker.node().image().offset;
    append_raw_record(&mut cluster, PartitionKey::META, None, b"from a later release");
    for _ in 0..2 {
        cluster.advance_ms(1_000);
        let node = cluster.node(ONE);
        assert_eq!(node.replica_counters.replicas_stopped.get(), 1);
        assert_eq!(node.broker.node().image().offset, offset);
        assert!(node.broker.node().undecodable.error().is_some());
        assert!(node.host.borrow_mut().take_corrupt_replicas().is_empty(), "it is not corruption");
        cluster.restart_with_max_level(ONE, Level::LATEST);
    }
}

#[test]
fn a_coordinator_stops_at_a_record_of_an_unknown_kind() {
    let mut cluster = TestCluster::start(1, &Options::default());
    cluster.call(ONE, 0, &FindCoordinatorRequest { key: "group".to_owned(), ..Default::default() });
    let partition = cluster.partition_key("__consumer_offsets", 0);
    cluster.wait_for("a leader", |cluster| cluster.leader(partition).is_some());
    append_raw_record(&mut cluster, partition, Some(&[0, 200]), b"from a later release");
    for _ in 0..2 {
        cluster.advance_ms(1_000);
        let node = cluster.node(ONE);
        let error = node.broker.node().undecodable.error().unwrap().to_string();
        assert!(error.contains("cannot decode the coordinator batch at offset 0"), "{error}");
        assert!(node.host.borrow().replica(partition).unwrap().stop_reason().is_some());
        assert!(node.host.borrow_mut().take_corrupt_replicas().is_empty(), "it is not corruption");
        cluster.restart_with_max_level(ONE, Level::LATEST);
    }
}

#[test]
fn an_oversized_command_is_skipped_only_where_release_0_1_wrote_it() {
    let id = CommandId { node: ONE, incarnation: 1, sequence: 1 };
    let empty = Command { id, action: Action::SetClusterId { cluster_id: String::new() } }.encode().unwrap();
    // This release does not encode an oversized string, so substitute one for the empty string at the end of
    // the encoded command.
    let string = vec![b'x'; chronik_metadata::limits::STRING_BYTES_MAX + 1];
    let command = [&empty[..empty.len() - 4], &(string.len() as u32).to_be_bytes()[..], &string[..]].concat();
    let batch = BatchBuilder::new().record(0, None, Some(&command)).build_mut().unwrap().freeze();
    for (level, is_skipped) in [(Level::V1, true), (Level::V2, false)] {
        let mut image = MetaImage::default();
        image.level = level;
        assert_eq!(metadata_state_machine(image).apply(&batch, Offset::ZERO, Index(1)).is_ok(), is_skipped);
    }
}

fn options_with_delay(delay_ms: i64) -> Options {
    let config = [("chronik.level.rise.delay.ms".to_owned(), delay_ms.to_string())].into();
    Options { config, ..Options::default() }
}

#[test]
fn the_level_rises_when_all_nodes_have_supported_it_for_the_delay() {
    let mut cluster = TestCluster::start_at_previous_level(3, &options_with_delay(5_000));
    cluster.advance_ms(3_000);
    // A rollback restarts the delay, however short it is.
    cluster.restart_with_max_level(THREE, Level::OLDEST);
    cluster.advance_ms(10_000);
    cluster.restart_with_max_level(THREE, Level::LATEST);
    cluster.advance_ms(4_900);
    assert!(is_at_level(&cluster, Level::OLDEST));
    cluster.advance_ms(2_000);
    assert!(is_at_level(&cluster, Level::LATEST));
}

#[test]
fn one_node_holds_the_level_of_the_whole_cluster() {
    let mut cluster = TestCluster::start_at_previous_level(3, &Options::default());
    cluster.options.config = options_with_delay(0).config;
    [ONE, TWO].into_iter().for_each(|node| cluster.restart_with_max_level(node, Level::LATEST));
    cluster.advance_ms(10_000);
    assert!(is_at_level(&cluster, Level::OLDEST));
    cluster.restart_with_max_level(THREE, Level::LATEST);
    cluster.wait_for("the rise", |cluster| is_at_level(cluster, Level::LATEST));
}

#[test]
fn by_default_a_single_node_rises_immediately_and_a_cluster_after_the_documented_delay() {
    let documented = broker_key("chronik.level.rise.delay.ms").unwrap().default.unwrap();
    assert_eq!(documented, chronik_broker::limits::LEVEL_RISE_DELAY_MS.to_string());
    for (nodes, level) in [(&[ONE][..], Level::LATEST), (&[ONE, TWO, THREE], Level::OLDEST)] {
        let mut cluster = TestCluster::start(nodes.len() as i32, &options_with_old_nodes(nodes));
        nodes.iter().for_each(|node| cluster.restart_with_max_level(*node, Level::LATEST));
        cluster.advance_ms(if nodes.len() == 1 { 500 } else { 5_000 });
        assert!(is_at_level(&cluster, level));
    }
}

/// The node has one partition with a record, and one that release 0.1 has never written and so has no directory for.
#[test]
fn an_upgrade_that_is_interrupted_after_any_change_is_completed_by_the_next_start() {
    let mut cluster = TestCluster::start(1, &Options::default());
    cluster.create_topic("t", 1, &[]);
    cluster.create_topic("unwritten", 1, &[]);
    cluster.produce_value("t", "old");
    let unwritten = cluster.partition_key("unwritten", 0);
    cluster.kill(ONE);
    let disk = cluster.stopped_disk(ONE).clone();
    disk.remove_dir(&format!("{}-{}", unwritten.topic, unwritten.partition)).unwrap();
    disk.remove("node", "replicas").unwrap();
    store_level_1(&disk);
    disk.sync_dir("node").unwrap();
    let old = disk.capture_image();
    for unsynced in [UnsyncedPolicy::Keep, UnsyncedPolicy::Drop] {
        let mut interrupted_steps = BTreeSet::new();
        for changes in 0.. {
            disk.restore_image(&old);
            disk.cut_power_after(changes);
            if cluster.try_restart(ONE).is_ok() {
                cluster.kill(ONE);
            }
            disk.crash(unsynced);
            let is_upgraded = read_levels(&disk).unwrap().unwrap().active > Level::V1;
            interrupted_steps.insert((disk.file_length("node", "replicas").is_some(), is_upgraded));
            cluster.restart(ONE);
            cluster.wait_for("the level", |cluster| is_at_level(cluster, Level::LATEST));
            assert_eq!(
                (cluster.produce_value("t", "new"), cluster.produce_value("unwritten", "new")),
                (1, 0)
            );
            cluster.kill(ONE);
            if is_upgraded {
                break;
            }
        }
        assert_eq!(Vec::from_iter(interrupted_steps), [(false, false), (true, false), (true, true)]);
    }
}

#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed;
    use chronik_mutants::Mutant;

    assert_mutant_killed(
        Mutant::LevelActiveBeforeAllRequireIt,
        node_downgrade_during_a_level_raise_delays_it_until_the_next_upgrade,
    );
    assert_mutant_killed(
        Mutant::UnknownCommandSkipped,
        a_node_stops_at_a_command_that_it_cannot_decode_and_again_after_a_restart,
    );
}
