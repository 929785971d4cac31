//! Tests of InitProducerId and FindCoordinator.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use crate::harness::{Options, TestCluster};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::find_coordinator::{FindCoordinatorRequest, GROUP, SHARE, TRANSACTION};
use chronik_wire::messages::init_producer_id::InitProducerIdRequest;
use chronik_wire::types::NodeId;

#[test]
fn producer_ids_are_unique_across_nodes_and_allocated_in_blocks() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let calls = |cluster: &TestCluster| -> u64 {
        cluster.nodes.values().map(|node| node.counters.controller_calls.load(Ordering::Relaxed)).sum()
    };
    let before = calls(&cluster);
    let mut seen = BTreeSet::new();
    for round in 0..1_200 {
        let node = NodeId(1 + round % 3);
        let version = (round % 6) as i16;
        let response = cluster.call(node, version, &InitProducerIdRequest::default());
        assert_eq!((response.error_code, response.producer_epoch), (ErrorCode::NONE, 0));
        assert!(seen.insert(response.producer_id), "{} was given twice", response.producer_id);
    }
    assert_eq!(calls(&cluster) - before, 3, "one block per node");
}

#[test]
fn concurrent_requests_share_the_allocation_of_each_id_block() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let node = NodeId(2);
    let pending = (0..1_500)
        .map(|_| cluster.start_request(node, false, 4, &InitProducerIdRequest::default()))
        .collect();
    let responses = cluster.run_all(pending).into_iter();
    let ids: BTreeSet<i64> =
        responses.map(|response| response.expect("open").expect("a response").producer_id).collect();
    assert_eq!(ids.len(), 1_500);
    assert_eq!(cluster.node(node).broker.node().image().next_producer_id, 2_000, "two blocks for 1,500 ids");
}

#[test]
fn reinitialized_idempotent_producer_gets_a_new_id() {
    let mut cluster = TestCluster::start(1, &Options::default());
    let first = cluster.call(NodeId(1), 4, &InitProducerIdRequest::default()).producer_id;
    let again = InitProducerIdRequest { producer_id: first, producer_epoch: 0, ..Default::default() };
    let second = cluster.call(NodeId(1), 4, &again);
    assert_eq!(second.error_code, ErrorCode::NONE);
    assert_ne!(second.producer_id, first);
}

#[test]
fn transactional_init_before_find_coordinator_gets_not_coordinator() {
    let mut cluster = TestCluster::start(1, &Options::default());
    let request_for =
        |id: &str| InitProducerIdRequest { transactional_id: Some(id.to_owned()), ..Default::default() };
    for version in 0..=5 {
        let rejected = cluster.call(NodeId(1), version, &request_for("tx"));
        assert_eq!((rejected.error_code, rejected.producer_id), (ErrorCode::NOT_COORDINATOR, -1));
        assert_eq!(cluster.call(NodeId(1), version, &request_for("")).error_code, ErrorCode::INVALID_REQUEST);
    }
}

#[test]
fn without_a_majority_init_producer_id_returns_a_retriable_error() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.isolate(NodeId(1));
    let started_ms = cluster.now_ms();
    let response = cluster.call(NodeId(1), 4, &InitProducerIdRequest::default());
    assert_eq!((response.error_code, response.producer_id), (ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, -1));
    assert!(cluster.now_ms() - started_ms < 2_500, "the error arrives before clients time out");
}

const SHARE_PARTITIONS: [&str; 2] = ["g:AAAAAAAAAAAAAAAAAAAAAQ:0", "h:AAAAAAAAAAAAAAAAAAAAAQ:7"];

#[test]
fn every_version_finds_the_coordinators_of_groups_transactions_and_share_partitions() {
    let mut cluster = TestCluster::start(1, &Options::default());
    for (version, key_type) in
        (0..=6).flat_map(|version| [GROUP, TRANSACTION, SHARE].map(|kind| (version, kind)))
    {
        let is_batched = version >= 4;
        // The key of a share-partition has the form `group:topic-id:partition`.
        let keys = if key_type == SHARE { SHARE_PARTITIONS } else { ["g", "h"] }.map(str::to_owned);
        let request = FindCoordinatorRequest {
            key: if is_batched { String::new() } else { keys[0].clone() },
            // Version 0 supports only group coordinators.
            key_type: if version == 0 { GROUP } else { key_type },
            coordinator_keys: if is_batched { keys.to_vec() } else { Vec::new() },
        };
        let response = cluster.call(NodeId(1), version, &request);
        let mut found: Vec<_> =
            response.coordinators.iter().map(|found| (found.error_code, found.node_id)).collect();
        if !is_batched {
            found.push((response.error_code, response.node_id));
        }
        let expected = vec![(ErrorCode::NONE, 1); if is_batched { 2 } else { 1 }];
        assert_eq!(found, expected, "v{version}, kind {key_type}");
    }
    for (key, key_type) in [("g", 9), ("g", SHARE), ("g:t:0", SHARE)] {
        let invalid = FindCoordinatorRequest { key: key.to_owned(), key_type, ..Default::default() };
        let rejected = cluster.call(NodeId(1), 3, &invalid);
        assert_eq!(
            (rejected.error_code, rejected.node_id),
            (ErrorCode::INVALID_REQUEST, -1),
            "{key} {key_type}"
        );
    }
}
