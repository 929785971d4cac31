//! Tests of node restarts. Messages for an earlier incarnation must have no effect, the data of deleted
//! topics is removed, and corrupt replicas are replaced.

use crate::harness::client::{FETCH_VERSION, fetch_request, record_values, single_record};
use crate::harness::{Options, TestCluster};
use chronik_broker::PeerMessage;
use chronik_log::{Disk, DiskFault, FaultPlan, FileScope, MemDisk};
use chronik_replica::{LogTaskKind, ReplicaMessage};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey, TopicId};

/// Starts a cluster whose topic `t` is led by node 2, which is neither the controller nor node 3, the node
/// that the tests restart.
fn cluster_with_topic_led_by_node_2(options: &Options) -> TestCluster {
    let mut cluster = TestCluster::start(3, options);
    cluster.create_topic("first", 1, &[]);
    cluster.create_topic("t", 1, &[]);
    assert_eq!(cluster.leader(cluster.partition_key("t", 0)), Some(NodeId(2)));
    cluster
}

#[test]
fn read_index_response_for_an_earlier_incarnation_does_not_open_the_read_gate() {
    let mut cluster = cluster_with_topic_led_by_node_2(&Options { rounds_only: true, ..Options::default() });
    let (leader, follower) = (NodeId(2), NodeId(3));
    let key = cluster.partition_key("t", 0);
    cluster.produce_value("t", "old");
    cluster.advance_ms(100);
    let is_read_index_response = move |message: &PeerMessage| {
        matches!(
            message,
            PeerMessage::Replica(message_key, ReplicaMessage::ReadIndexResponse { .. }) if *message_key == key
        )
    };
    // Hold a heartbeat in flight, followed by the response to the first ReadIndex request of the follower's
    // first incarnation.
    cluster.hold_link(leader, follower);
    let lost = cluster.start_request(follower, false, FETCH_VERSION, &fetch_request("t", 1, 0));
    let mut lost = [Box::pin(lost)];
    let mut poll = move || {
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        lost.iter_mut().for_each(|fetch| drop(std::future::Future::poll(fetch.as_mut(), &mut context)));
    };
    cluster.wait_for("the ReadIndex response to be in flight", |cluster| {
        poll();
        cluster.count_held_messages(leader, follower, is_read_index_response) > 0
    });
    cluster.kill(follower);
    cluster.restart(follower);
    // A restarted node ignores a peer's Raft messages until that peer has checked its disk history. That
    // reply would be stuck on the held link, so skip the check.
    cluster.node(follower).host.borrow_mut().release_peer_messages(leader);
    cluster.wait_for("the replica to be reopened", |cluster| {
        cluster.node(follower).host.borrow().view(key).is_ok()
    });
    let offset = cluster.produce_value("t", "new");
    // The heartbeat identifies the current leader, the second incarnation sends its ReadIndex request, and
    // then the old response arrives.
    cluster.release_messages_before(leader, follower, is_read_index_response);
    let fetch = cluster.start_request(follower, false, FETCH_VERSION, &fetch_request("t", offset, 0));
    let mut fetch = Box::pin(fetch);
    let rounds = cluster.node(follower).read_index_rounds();
    cluster.wait_for("the ReadIndex request of the second incarnation", |cluster| {
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        assert!(std::future::Future::poll(fetch.as_mut(), &mut context).is_pending());
        cluster.node(follower).read_index_rounds() > rounds
    });
    let mut seen = 0;
    cluster.release_messages_before(leader, follower, |_| {
        seen += 1;
        seen > 1
    });
    let response = cluster.run(fetch).expect("open").expect("a response");
    let data = &response.responses[0].partitions[0];
    assert_ne!(data.error_code, ErrorCode::NONE, "a stale, empty success: {data:?}");
}

fn replica_directory(key: PartitionKey) -> String {
    format!("{}-{}", key.topic, key.partition)
}

fn directories(disk: &impl Disk) -> Vec<String> {
    disk.list_dirs().expect("the disk can be read")
}

/// Kills node 3 and leaves a directory on its disk for a topic that is not in the metadata. Returns the
/// directory's name.
///
/// This happens when a topic was deleted so long ago that the node receives a metadata snapshot instead of
/// the deletion.
fn kill_and_leave_an_orphan(cluster: &mut TestCluster) -> String {
    cluster.produce_value("t", "v");
    cluster.advance_ms(100);
    cluster.kill(NodeId(3));
    let orphan = replica_directory(PartitionKey::new(TopicId(0xdead), PartitionIndex(0)));
    let disk = cluster.stopped_disk(NodeId(3));
    for name in [orphan.as_str(), "lost+found"] {
        disk.create_dir(name).and_then(|()| disk.sync_dir(name)).expect("a directory");
    }
    orphan
}

#[test]
fn data_of_a_topic_deleted_during_downtime_is_removed_after_metadata_catch_up() {
    let mut cluster = cluster_with_topic_led_by_node_2(&Options::default());
    let node = NodeId(3);
    let orphan = kill_and_leave_an_orphan(&mut cluster);
    cluster.isolate(node);
    cluster.restart(node);
    cluster.advance_ms(2_000);
    let present = directories(&cluster.node(node).disk);
    assert!(present.contains(&orphan), "an isolated node must keep the directory: {present:?}");
    cluster.heal_links();
    cluster.wait_for("the deleted topic's data to be removed", |cluster| {
        !directories(&cluster.node(node).disk).contains(&orphan)
    });
    cluster.advance_ms(500);
    let kept = ["first", "t"].map(|topic| replica_directory(cluster.partition_key(topic, 0)));
    let present = directories(&cluster.node(node).disk);
    for kept in kept.into_iter().chain([replica_directory(PartitionKey::META), "lost+found".to_owned()]) {
        assert!(present.contains(&kept), "{kept} is missing from {present:?}");
    }
    let offset = cluster.produce_value("t", "w");
    assert_eq!(cluster.fetch(node, "t", offset, 500).high_watermark, offset + 1);
}

#[test]
fn a_node_serves_while_a_slow_disk_removes_a_deleted_topic() {
    let mut cluster = cluster_with_topic_led_by_node_2(&Options::default());
    let (node, key) = (NodeId(3), cluster.partition_key("t", 0));
    cluster.slow_down_disks(2_000);
    let topics = vec![DeleteTopicState { name: Some("t".to_owned()), topic_id: TopicId::ZERO }];
    cluster.call(NodeId(1), 6, &DeleteTopicsRequest { topics, timeout_ms: 100, ..Default::default() });
    cluster.wait_for("the replica to be removed", |cluster| {
        cluster.node(node).host.borrow().replica(key).is_none()
    });
    let offset = cluster.produce_value("first", "meanwhile");
    assert_eq!(cluster.fetch(node, "first", offset, 0).high_watermark, offset + 1);
    let is_present =
        |cluster: &TestCluster| directories(&cluster.node(node).disk).contains(&replica_directory(key));
    assert!(is_present(&cluster), "the directory was removed on the shard thread");
    cluster.wait_for("the directory to be removed", |cluster| !is_present(cluster));
}

#[test]
fn the_end_offset_does_not_decrease_after_a_power_failure() {
    let mut cluster = crate::unclean_elections::start(3, &[1, 2, 3]);
    let (nodes, key) = ([1, 2, 3].map(NodeId), cluster.partition_key("t", 0));
    cluster.cut_raft_group_at(key, NodeId(3));
    let end = (ErrorCode::NONE, cluster.produce_value("t", "b") + 1);
    assert_eq!(cluster.list_offset(NodeId(1), "t", -1), end);
    // Until there is a leader again, each replica knows only what its own disk has kept.
    cluster.cut_raft_group(key);
    for node in nodes {
        cluster.kill(node);
        cluster.stopped_disk(node).crash(chronik_log::UnsyncedPolicy::Drop);
        cluster.restart(node);
    }
    cluster.advance_ms(2_000);
    let reads = Vec::from(nodes.map(|node| cluster.start_list_offset(node, false, "t", -1)));
    for listed in cluster.run_all(reads) {
        assert!(listed == end || listed.0.is_retriable(), "{listed:?}");
    }
    cluster.heal_links();
    assert_eq!(nodes.map(|node| cluster.list_offset(node, "t", -1)), [end; 3]);
}

#[test]
fn a_node_that_lost_its_metadata_deletes_nothing() {
    let mut cluster = cluster_with_topic_led_by_node_2(&Options::default());
    let node = NodeId(3);
    let orphan = kill_and_leave_an_orphan(&mut cluster);
    cluster.stopped_disk(node).remove_dir(&replica_directory(PartitionKey::META)).expect("removed");
    let disk = cluster.stopped_disk(node).clone();
    disk.create(&orphan, "00000000-00000000000000000001.log").expect("records");
    cluster.restart(node);
    cluster.advance_ms(5_000);
    assert!(cluster.node(node).broker.node().image().topic("t").is_some());
    let present = directories(&disk);
    assert!(present.contains(&orphan), "{present:?}");
}

/// Kills node 3, calls `break_disk` with its disk and the directory of topic `t`, and restarts the node.
fn restart_with_broken_disk(break_disk: impl FnOnce(&MemDisk, FileScope)) -> TestCluster {
    let mut cluster = cluster_with_broken_disk_on_node_3(break_disk);
    cluster.restart(NodeId(3));
    cluster
}

fn cluster_with_broken_disk_on_node_3(break_disk: impl FnOnce(&MemDisk, FileScope)) -> TestCluster {
    let mut cluster = cluster_with_topic_led_by_node_2(&Options::default());
    cluster.produce_value("t", "v");
    cluster.advance_ms(500);
    cluster.kill(NodeId(3));
    let dir = replica_directory(cluster.partition_key("t", 0));
    break_disk(cluster.stopped_disk(NodeId(3)), FileScope::everywhere().in_dir(&dir));
    cluster
}

/// Corrupts the header of a segment file within `scope`, so that its log does not open.
fn corrupt_segment(disk: &MemDisk, scope: FileScope) {
    let segment = disk.flip_random_bit(1, &scope.with_suffix(".log")).expect("there is a segment to corrupt");
    assert!(disk.flip_bit(&segment.dir, &segment.name, 20, 0));
}

#[test]
fn node_with_a_corrupt_replica_rejects_that_partition_and_serves_the_others() {
    let mut cluster = cluster_with_broken_disk_on_node_3(corrupt_segment);
    let node = NodeId(3);
    // While the node is isolated, the replica cannot be replaced.
    cluster.isolate(node);
    cluster.restart(node);
    cluster.advance_ms(3_000);
    let rejected = cluster.fetch(node, "t", 0, 100);
    assert_eq!(rejected.error_code, ErrorCode::KAFKA_STORAGE_ERROR, "{rejected:?}");
    assert_eq!(cluster.list_offset(node, "t", -1).0, ErrorCode::KAFKA_STORAGE_ERROR);
    let offset = cluster.produce_value("t", "w");
    assert_eq!(
        cluster.fetch(NodeId(1), "t", offset, 500).high_watermark,
        offset + 1,
        "the other two replicas continue"
    );
    cluster.heal_links();
    let offset = cluster.produce_value("first", "x");
    assert_eq!(cluster.fetch(node, "first", offset, 500).high_watermark, offset + 1);
}

#[test]
fn corrupt_replica_is_replaced_by_a_new_voter() {
    let mut cluster = restart_with_broken_disk(corrupt_segment);
    let (node, key) = (NodeId(3), cluster.partition_key("t", 0));
    let offset = cluster.produce_value("t", "w");
    cluster.wait_for("the new replica to be in sync", |cluster| {
        let leadership =
            cluster.node(NodeId(1)).broker.node().with_cluster_view(|view| view.leadership(key).cloned());
        leadership.is_some_and(|leadership| leadership.isr.len() == 3 && leadership.leader.is_some())
            && cluster
                .node(node)
                .host
                .borrow()
                .replica(key)
                .is_some_and(|replica| replica.membership().voters.contains(&replica.member_id()))
    });
    assert_eq!(cluster.node(node).counter_values()["replicas_replaced"], 1);
    assert_eq!(cluster.fetch(node, "t", offset, 500).high_watermark, offset + 1);
    // The new replica forms a majority with one other replica, and also has the records from before the
    // corruption.
    cluster.kill(NodeId(1));
    cluster.wait_for("another leader", |cluster| {
        let leader = cluster.node(NodeId(2)).broker.node().with_cluster_view(|view| view.live_leader(key));
        leader.is_some_and(|(leader, _)| leader != NodeId(1))
    });
    let (leader, _) = cluster
        .node(NodeId(2))
        .broker
        .node()
        .with_cluster_view(|view| view.live_leader(key))
        .expect("a leader");
    let produced = cluster.produce(leader, "t", single_record("x"));
    assert_eq!((produced.error_code, produced.base_offset), (ErrorCode::NONE, offset + 1));
    let fetched = cluster.fetch(node, "t", 0, 500);
    assert_eq!(fetched.high_watermark, offset + 2);
    assert!(!fetched.records.is_empty());
}

#[test]
fn logs_of_small_topics_open_without_waiting_for_large_topics() {
    let mut cluster = TestCluster::start(1, &Options::default());
    let node = NodeId(1);
    let topics = [("a", 1), ("large", 60), ("b", 1), ("larger", 90), ("c", 1)];
    for (topic, partitions) in topics {
        cluster.create_topic(topic, partitions, &[]);
    }
    cluster.advance_ms(500);
    let small = ["a", "b", "c"].map(|topic| cluster.partition_key(topic, 0));
    cluster.kill(node);
    cluster.slow_down_disks(100);
    cluster.restart(node);
    let is_open = |cluster: &TestCluster, key| cluster.node(node).host.borrow().replica(key).is_some();
    cluster.wait_for("the small topics", |cluster| small.iter().all(|key| is_open(cluster, *key)));
    let open = cluster.node(node).host.borrow().partition_keys().count();
    assert!(open < 20, "{open} logs were opened by then");
}

/// Runs all pending long-running log tasks of a node to completion.
fn run_log_tasks(cluster: &TestCluster, node: NodeId) {
    let node = cluster.node(node);
    loop {
        let Some(mut task) = node.host.borrow_mut().take_log_task(LogTaskKind::Long) else { return };
        let report =
            std::iter::repeat_with(|| task.step(1 << 20)).flatten().next().expect("the task finishes");
        node.broker.on_log_task_done(report);
    }
}

#[test]
fn corruption_missed_at_startup_is_detected_later_and_repaired() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[("internal.segment.bytes", "1000")]);
    let (node, key) = (NodeId(3), cluster.partition_key("t", 0));
    for number in 0..60 {
        cluster.produce_value("t", &format!("value {number}"));
    }
    cluster.advance_ms(500);
    run_log_tasks(&cluster, node);
    cluster.kill(node);
    let disk = cluster.stopped_disk(node);
    let first =
        disk.list(&replica_directory(key)).expect("files").into_iter().find(|name| name.ends_with(".log"));
    assert!(disk.flip_bit(&replica_directory(key), &first.expect("a segment"), 200, 1));
    cluster.restart(node);
    cluster.wait_for("the replica to be open", |cluster| cluster.node(node).host.borrow().view(key).is_ok());

    run_log_tasks(&cluster, node);
    cluster.wait_for("the repair", |cluster| {
        cluster.node(node).broker.node().scrub.get().is_some_and(|status| status.repaired_files == 1)
    });
    let fetched = cluster.fetch(node, "t", 0, 500);
    assert_eq!((fetched.error_code, fetched.high_watermark), (ErrorCode::NONE, 60));
    assert!(record_values(&fetched).contains(&"value 0".to_owned()));
}

#[test]
fn corrupt_replica_is_not_replaced_until_the_others_form_a_majority() {
    let mut cluster = cluster_with_broken_disk_on_node_3(corrupt_segment);
    let node = NodeId(3);
    // One of the two healthy replicas is down, so the partition has no leader.
    cluster.kill(NodeId(1));
    cluster.restart(node);
    let before = directories(&cluster.node(node).disk);
    cluster.advance_ms(10_000);
    assert_eq!(cluster.node(node).counter_values()["replicas_replaced"], 0);
    assert_eq!(directories(&cluster.node(node).disk), before, "the remaining data is kept");
    cluster.restart(NodeId(1));
    cluster.wait_for("the corrupt replica to be replaced", |cluster| {
        cluster.node(node).counter_values()["replicas_replaced"] == 1
    });
}

#[test]
fn opening_a_replica_is_retried_until_file_descriptors_are_available() {
    let mut cluster = restart_with_broken_disk(|disk, scope| {
        disk.inject_fault(FaultPlan { fault: DiskFault::Open, scope, skip: 0, times: u32::MAX });
    });
    let node = NodeId(3);
    cluster.advance_ms(3_000);
    let rejected = cluster.fetch(node, "t", 0, 100);
    assert_eq!(rejected.error_code, ErrorCode::KAFKA_STORAGE_ERROR, "{rejected:?}");
    let tried = cluster.node(node).disk.faults_fired(DiskFault::Open);
    cluster.advance_ms(3_000);
    let tries = cluster.node(node).disk.faults_fired(DiskFault::Open) - tried;
    assert!((2..=4).contains(&tries), "{tries} tries in three seconds");
    cluster.node(node).disk.clear_faults();
    let key = cluster.partition_key("t", 0);
    cluster.wait_for("the replica", |cluster| cluster.node(node).host.borrow().view(key).is_ok());
    let offset = cluster.produce_value("t", "w");
    assert_eq!(cluster.fetch(node, "t", offset, 500).high_watermark, offset + 1);
}

/// Checks that the scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed;
    use chronik_mutants::Mutant;

    assert_mutant_killed(Mutant::FollowerUngated, the_end_offset_does_not_decrease_after_a_power_failure);
    assert_mutant_killed(
        Mutant::RoundIdsRepeat,
        read_index_response_for_an_earlier_incarnation_does_not_open_the_read_gate,
    );
}

/// Restarts node 3 in isolation, with topic `t` in its metadata image but without the topic's data. Returns
/// the partition's key.
///
/// This is the state of a node that removed the data of a deleted topic, and lost power before it had durably
/// recorded that the deletion was committed.
fn restart_with_stale_metadata(cluster: &mut TestCluster) -> PartitionKey {
    let (node, key) = (NodeId(3), cluster.partition_key("t", 0));
    cluster.advance_ms(100);
    cluster.kill(node);
    cluster.stopped_disk(node).remove_dir(&replica_directory(key)).expect("removed");
    cluster.isolate(node);
    cluster.restart(node);
    cluster.advance_ms(2_000);
    assert!(
        cluster.node(node).broker.node().image().topic_by_id(key.topic).is_some(),
        "the image still has the topic"
    );
    assert!(
        cluster.node(node).host.borrow().replica(key).is_none(),
        "no replica is created from a stale image"
    );
    assert!(!directories(&cluster.node(node).disk).contains(&replica_directory(key)));
    key
}

#[test]
fn node_with_stale_metadata_does_not_recreate_a_deleted_topic() {
    let mut cluster = cluster_with_topic_led_by_node_2(&Options::default());
    let node = NodeId(3);
    let key = restart_with_stale_metadata(&mut cluster);
    let topics = vec![DeleteTopicState { name: Some("t".to_owned()), topic_id: TopicId::ZERO }];
    let request = DeleteTopicsRequest { topics, timeout_ms: 5_000, ..Default::default() };
    assert_eq!(cluster.call(NodeId(1), 6, &request).responses[0].error_code, ErrorCode::NONE);
    cluster.heal_links();
    cluster.wait_for("the deletion to be known", |cluster| {
        cluster.node(node).broker.node().image().topic_by_id(key.topic).is_none()
    });
    cluster.advance_ms(500);
    assert_eq!(
        cluster.node(node).replica_counters.to_map()["replicas_removed"],
        0,
        "it was never hosted again"
    );
    let offset = cluster.produce_value("first", "on");
    assert_eq!(cluster.fetch(node, "first", offset, 500).high_watermark, offset + 1);
}

#[test]
fn node_with_stale_metadata_recreates_a_replica_that_is_still_assigned() {
    let mut cluster = cluster_with_topic_led_by_node_2(&Options::default());
    let node = NodeId(3);
    let key = restart_with_stale_metadata(&mut cluster);
    cluster.heal_links();
    cluster.wait_for("the replica to be created", |cluster| {
        cluster.node(node).host.borrow().replica(key).is_some()
    });
}
