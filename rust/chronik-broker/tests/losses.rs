//! Tests that nothing written after an accepted loss is skipped or misread.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::find_coordinator::GROUP;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::harness::{Options, TestCluster};
use crate::unclean_elections::{KEY, LONG_MS, create_topic, elect, request};

/// Starts five nodes. The coordinators are on nodes 1 to 3, and `t` is on nodes 3 to 5.
fn start() -> TestCluster {
    let config = [("offsets.topic.num.partitions", "2"), ("transaction.state.log.num.partitions", "2")];
    let config = config.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let mut cluster = TestCluster::start(3, &Options { config, ..Options::default() });
    cluster.find_coordinator(GROUP, crate::groups::GROUP);
    cluster.init_producer();
    for node in [4, 5] {
        cluster.add_node(NodeId(node));
    }
    cluster.advance_ms(LONG_MS);
    create_topic(&mut cluster, &[4, 5, 3]);
    cluster
}

/// Loses what `write` adds to `t`.
fn lose(cluster: &mut TestCluster, write: impl FnOnce(&mut TestCluster)) {
    cluster.advance_ms(LONG_MS);
    cluster.kill(NodeId(3));
    cluster.advance_ms(LONG_MS);
    write(cluster);
    cluster.cut_link(NodeId(4), NodeId(3));
    cluster.cut_link(NodeId(5), NodeId(3));
    cluster.restart(NodeId(3));
    cluster.kill(NodeId(4));
    cluster.kill(NodeId(5));
    cluster.advance_ms(LONG_MS);
    elect(cluster, ErrorCode::NONE, "Rebuilt from");
}

fn commit(cluster: &mut TestCluster, offset: i64) {
    let node = cluster.find_coordinator(GROUP, crate::groups::GROUP);
    assert_eq!(cluster.commit_offset(node, None, "t", offset), ErrorCode::NONE);
}

fn committed(cluster: &mut TestCluster) -> (ErrorCode, i64) {
    cluster.advance_ms(LONG_MS);
    let node = cluster.find_coordinator(GROUP, crate::groups::GROUP);
    cluster.fetch_committed_offset(node, "t", 0)
}

#[test]
fn a_group_continues_at_the_first_new_record_and_is_moved_only_once() {
    let mut cluster = start();
    lose(&mut cluster, |cluster| {
        let last = ["b", "c", "d"].map(|value| cluster.produce_value("t", value))[2];
        commit(cluster, last + 1);
    });
    assert_eq!(committed(&mut cluster), (ErrorCode::NONE, 1));
    assert_eq!(["e", "f"].map(|value| cluster.produce_value("t", value)), [1, 2]);
    commit(&mut cluster, 3);
    for node in [1, 2, 3].map(NodeId) {
        cluster.kill(node);
        cluster.restart(node);
    }
    assert_eq!(committed(&mut cluster), (ErrorCode::NONE, 3));
    assert!(cluster.node(NodeId(1)).broker.node().image().losses.are_settled());
}

#[test]
fn a_transaction_whose_marker_is_lost_is_aborted() {
    let mut cluster = start();
    let mut producer = cluster.init_producer();
    assert_eq!(cluster.add_partitions(&producer, &[0]), ErrorCode::NONE);
    assert_eq!(cluster.produce_in_transaction(&mut producer, 0, "b"), ErrorCode::NONE);
    lose(&mut cluster, |cluster| assert_eq!(cluster.end_transaction(&producer, false), ErrorCode::NONE));
    cluster.advance_ms(4 * LONG_MS);
    assert_eq!(cluster.stable_state_at_every_node(0), [(3, 1); 3]);
}

#[test]
fn an_idle_transaction_stays_open_while_its_coordinator_knows_it() {
    let mut cluster = start();
    lose(&mut cluster, |_| {});
    let mut producer = cluster.init_producer();
    assert_eq!(cluster.add_partitions(&producer, &[0]), ErrorCode::NONE);
    assert_eq!(cluster.produce_in_transaction(&mut producer, 0, "b"), ErrorCode::NONE);
    cluster.advance_ms(4 * LONG_MS);
    assert_eq!(cluster.end_transaction(&producer, true), ErrorCode::NONE);
    assert_eq!(cluster.stable_state_at_every_node(0), [(3, 0); 3]);
}

#[test]
fn a_transaction_is_aborted_when_its_coordinator_has_lost_records() {
    let mut cluster = start();
    let mut producer = cluster.init_producer();
    assert_eq!(cluster.add_partitions(&producer, &[0]), ErrorCode::NONE);
    assert_eq!(cluster.produce_in_transaction(&mut producer, 0, "b"), ErrorCode::NONE);
    cluster.kill(NodeId(2));
    cluster.kill(NodeId(3));
    cluster.advance_ms(LONG_MS);
    let mut request = request();
    request.topic_partitions.iter_mut().flatten().for_each(|topic| {
        (topic.topic, topic.partitions) = ("__transaction_state".to_owned(), vec![0, 1]);
    });
    let results = cluster.call(NodeId(1), 2, &request).replica_election_results.remove(0).partition_result;
    assert!(results.iter().all(|result| result.error_code == ErrorCode::NONE), "{results:?}");
    let stable = |cluster: &TestCluster, key: PartitionKey| {
        cluster.node(NodeId(4)).host.borrow().replica(key).map(|replica| replica.last_stable_offset().0)
    };
    // The transaction's timeout would take 10 s.
    cluster.advance_ms(3 * LONG_MS);
    assert_eq!(stable(&cluster, KEY), Some(3));
    assert_ne!(cluster.init_producer().id, producer.id);
}
