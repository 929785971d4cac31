//! Tests that two nodes whose link is cut continue to serve clients, with the help of a third node.

use chronik_wire::messages::metadata::MetadataRequest;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::harness::{Options, TestCluster};

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// Returns the brokers that `node` lists, and the leaders of all partitions.
fn brokers_and_leaders(cluster: &mut TestCluster, node: NodeId) -> (Vec<i32>, Vec<i32>) {
    let response = cluster.call(node, 12, &MetadataRequest { topics: None, ..MetadataRequest::default() });
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    (
        response.brokers.iter().map(|broker| broker.node_id).collect(),
        partitions.map(|partition| partition.leader_id).collect(),
    )
}

#[test]
fn every_node_lists_all_brokers_and_leaders_while_one_link_is_cut() {
    for cuts in [&[(2, 3), (3, 2)][..], &[(1, 2), (2, 1)], &[(1, 2)], &[(2, 1)]] {
        let mut cluster = TestCluster::start(3, &Options::default());
        assert_eq!(cluster.leader(PartitionKey::META), Some(NodeId(1)));
        cuts.iter().for_each(|(from, to)| cluster.cut_link(NodeId(*from), NodeId(*to)));
        cluster.advance_ms(2_000);
        cluster.create_topic("t", 3, &[]);
        let leaders =
            (0..3).map(|index| cluster.leader(cluster.partition_key("t", index)).unwrap().0).collect();
        let expected = (vec![1, 2, 3], leaders);
        for node in NODES {
            assert_eq!(
                brokers_and_leaders(&mut cluster, node),
                expected,
                "node {node} with the cuts {cuts:?}"
            );
        }
    }
}

#[test]
fn a_node_that_dies_behind_a_cut_link_is_no_longer_listed() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.cut_link(NodeId(3), NodeId(2));
    cluster.advance_ms(2_000);
    assert_eq!(brokers_and_leaders(&mut cluster, NodeId(2)).0, [1, 2, 3]);
    cluster.freeze(NodeId(3));
    cluster.advance_ms(500);
    assert_eq!(brokers_and_leaders(&mut cluster, NodeId(2)).0, [1, 2]);
}
