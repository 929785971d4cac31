//! Tests of the time bounds in the guarantees P2, P10 and P11. The bounds are not taken from `limits`, so that raising a
//! limit fails a test.

use std::pin::pin;
use std::task::{Context, Waker};

use chronik_broker::LocalFuture;
use chronik_wire::api::{ApiKey, Request};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use chronik_wire::messages::metadata::{MetadataRequest, MetadataResponse};
use chronik_wire::types::NodeId;

use crate::harness::client::{FETCH_VERSION, fetch_request, single_record};
use crate::harness::{Options, TestCluster, each_request};
use crate::unclean_elections::{KEY, create_topic, start};

/// Long enough for a group to hibernate.
const IDLE_MS: u64 = 3_000;
/// Allows for the ticks between a deadline and its response.
const SLACK_MS: u64 = 50;

fn metadata_at_node_2(cluster: &mut TestCluster) -> MetadataResponse {
    cluster.call(NodeId(2), 12, &MetadataRequest { topics: None, ..MetadataRequest::default() })
}

/// Looks up the leader as a client does, and returns whether it acknowledges a write.
fn try_produce(cluster: &mut TestCluster) -> bool {
    let metadata = metadata_at_node_2(cluster);
    let topic = metadata.topics.iter().find(|topic| topic.topic_id == KEY.topic);
    let Some(partition) = topic.and_then(|topic| topic.partitions.first()) else { return false };
    let leader = NodeId(partition.leader_id);
    cluster.nodes.contains_key(&leader)
        && cluster.produce(leader, "t", single_record("v")).error_code == ErrorCode::NONE
}

fn assert_failover_within(bound_ms: u64, options: &Options) {
    // Node 1 is also the controller.
    for replicas in [[1, 2, 3], [3, 2, 1]] {
        for (idle_ms, is_silent) in [(0, false), (0, true), (IDLE_MS, false), (IDLE_MS, true)] {
            let mut cluster = TestCluster::start(3, options);
            create_topic(&mut cluster, &replicas);
            assert!(try_produce(&mut cluster));
            cluster.advance_ms(idle_ms);
            let leader = cluster.leader(KEY).expect("a leader");
            let case = format!("leader {leader}, idle for {idle_ms} ms, silent crash: {is_silent}");
            let deadline_ms = cluster.now_ms() + bound_ms;
            cluster.kill(leader);
            if !is_silent {
                cluster.nodes.values().for_each(|node| node.broker.on_peer_stopped(leader));
            }
            while !try_produce(&mut cluster) && cluster.now_ms() <= deadline_ms {
                cluster.advance_ms(10);
            }
            assert!(cluster.now_ms() <= deadline_ms, "no write within {bound_ms} ms: {case}");
            // Some consumers leave a dead replica only when Metadata omits its node.
            cluster.advance_ms(deadline_ms - cluster.now_ms());
            assert_eq!(metadata_at_node_2(&mut cluster).brokers.len(), 2, "{case}");
        }
    }
}

#[test]
fn a_test_cluster_accepts_a_write_within_500_ms_of_a_leader_crash() {
    assert_failover_within(500, &Options { embedded_timeouts: true, ..Options::default() });
}

#[test]
fn servers_accept_a_write_within_two_seconds_of_a_leader_crash() {
    assert_failover_within(2_000, &Options { server_timeouts: true, ..Options::default() });
}

#[test]
fn reads_at_an_isolated_replica_fail_with_a_retriable_error_in_bounded_time() {
    for node in [NodeId(3), NodeId(2)] {
        let mut cluster = start(3, &[3, 2, 1]);
        cluster.isolate(node);
        // A read without a wait time is a request for the latest offset.
        for (wait_ms, bound_ms) in [(Some(0), 250), (Some(i32::MAX), 5_000), (None, 5_000)] {
            let began_ms = cluster.now_ms();
            let code = match wait_ms {
                Some(wait_ms) => cluster.fetch(node, "t", 1, wait_ms).error_code,
                None => cluster.list_offset(node, "t", -1).0,
            };
            let took_ms = cluster.now_ms() - began_ms;
            assert!(
                code.is_retriable() && took_ms <= bound_ms + SLACK_MS,
                "node {node}, wait {wait_ms:?}: {code:?} after {took_ms} ms"
            );
        }
    }
}

fn cluster_without_a_majority() -> TestCluster {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("orders", 1, &[]);
    cluster.kill(NodeId(2));
    cluster.kill(NodeId(3));
    cluster
}

/// Returns the API of a request to node 1, and a future that ends with its response or its connection.
fn send<R: Request + 'static>(cluster: &TestCluster, request: &R) -> (ApiKey, LocalFuture<()>) {
    let response = cluster.start_request(NodeId(1), false, *R::KEY.decodable_versions().end(), request);
    let ended: LocalFuture<()> = Box::pin(async move {
        let _ = response.await;
    });
    (R::KEY, ended)
}

#[test]
fn a_request_of_every_api_ends_without_a_majority() {
    let mut cluster = cluster_without_a_majority();
    let mut pending: Vec<(ApiKey, LocalFuture<()>)> = Vec::new();
    macro_rules! add {
        ($request:expr) => {
            pending.push(send(&cluster, &$request))
        };
    }
    each_request!(add, cluster.partition_key("orders", 0).topic);
    // The longest default of a timeout field is one minute.
    let deadline_ms = cluster.now_ms() + 62_000;
    let mut context = Context::from_waker(Waker::noop());
    while !pending.is_empty() && cluster.now_ms() < deadline_ms {
        pending.retain_mut(|(_, ended)| ended.as_mut().poll(&mut context).is_pending());
        cluster.skip_ms(50);
    }
    let apis: Vec<ApiKey> = pending.iter().map(|(api, _)| *api).collect();
    assert!(apis.is_empty(), "no response to {apis:?}");
}

fn assert_waits_at_most_five_minutes<R: Request>(mut cluster: TestCluster, version: i16, request: &R) {
    let mut response = pin!(cluster.start_request(NodeId(1), false, version, request));
    assert!(cluster.run_for_ms(SLACK_MS, response.as_mut()).is_none(), "the request does not wait");
    cluster.skip_ms(300_000);
    assert!(cluster.run_for_ms(SLACK_MS, response.as_mut()).is_some(), "the request still waits");
}

#[test]
fn a_fetch_waits_at_most_five_minutes() {
    assert_waits_at_most_five_minutes(start(1, &[1]), FETCH_VERSION, &fetch_request("t", 1, i32::MAX));
}

#[test]
fn an_admin_request_waits_at_most_five_minutes() {
    let topic = CreatableTopic {
        name: "new".to_owned(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: i32::MAX, validate_only: false };
    assert_waits_at_most_five_minutes(cluster_without_a_majority(), 7, &request);
}

#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed;
    use chronik_mutants::Mutant;

    for mutant in [Mutant::FollowerUngated, Mutant::LeaderUngated] {
        assert_mutant_killed(
            mutant,
            reads_at_an_isolated_replica_fail_with_a_retriable_error_in_bounded_time,
        );
    }
}
