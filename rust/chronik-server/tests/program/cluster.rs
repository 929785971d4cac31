//! End-to-end tests of a cluster of three processes: produce to a replicated topic, fetch from the followers,
//! and recover after processes are killed.

use crate::common::{Client, Cluster, wait_for, warnings_and_errors};

const TOPIC: &str = "ryw-test";

/// Returns the ID of the topic's leader and a client that is connected to it.
fn connect_to_leader(cluster: &Cluster, bootstrap_node: i32) -> (i32, Client) {
    let leader =
        wait_for("a leader", || Client::try_connect(cluster.kafka_address(bootstrap_node))?.leader(TOPIC));
    (leader, Client::connect(cluster.kafka_address(leader)))
}

#[test]
fn three_node_cluster_serves_follower_reads_and_shuts_down_cleanly() {
    let mut cluster = Cluster::start(3);
    cluster.wait_for_brokers(3);
    Client::connect(cluster.kafka_address(1)).create_topic(TOPIC, 3);
    let (leader, mut producer) = connect_to_leader(&cluster, 1);
    let written: Vec<String> = (0..10).map(|number| format!("record {number}")).collect();
    for (value, offset) in written.iter().zip(0..) {
        assert_eq!(producer.produce(TOPIC, value), Ok(offset));
    }
    for id in 1..=3 {
        let read = Client::connect(cluster.kafka_address(id)).read_all(TOPIC);
        assert_eq!(read.as_ref(), Ok(&written), "node {id}, leader {leader}");
    }
    for id in (1..=3).filter(|id| *id != leader) {
        let log = cluster.read_log(id);
        let is_follower_fetch = |line: &&str| {
            line.contains("chronik_server::fetch_handler")
                && line.contains("role=Some(Follower)")
                && !line.contains(" bytes=0")
        };
        assert!(
            log.lines().any(|line| is_follower_fetch(&line)),
            "node {id} served nothing as a follower\n{log}"
        );
        let is_read_index_response =
            |line: &&str| line.contains("chronik_raft::read_index") && line.contains("round answered");
        assert!(
            log.lines().any(|line| is_read_index_response(&line)),
            "node {id} served a fetch without a ReadIndex round\n{log}"
        );
    }
    for id in 1..=3 {
        let log = cluster.read_log(id);
        assert_eq!(warnings_and_errors(&log), Vec::<&str>::new(), "a clean start logs no warnings or errors");
        assert!(!log.to_lowercase().contains("replica not found"), "{log}");
    }
    for id in 1..=3 {
        let status = cluster.terminate(id);
        assert!(status.success(), "node {id} ended with {status}\n{}", cluster.read_log(id));
        assert!(cluster.read_log(id).contains(&format!("node {id} has stopped")));
    }
}

#[test]
fn acknowledged_data_survives_killing_every_process() {
    let mut cluster = Cluster::start(3);
    cluster.wait_for_brokers(3);
    Client::connect(cluster.kafka_address(1)).create_topic(TOPIC, 3);
    let mut acknowledged = Vec::new();
    // Kill each node in turn, including the leader, and then all nodes together. With fsync, no acknowledged
    // record may be lost.
    for victim in 1..=3 {
        let survivor = if victim == 1 { 2 } else { 1 };
        produce_until_acknowledged(&cluster, survivor, &format!("before {victim}"), &mut acknowledged);
        cluster.kill(victim);
        produce_until_acknowledged(&cluster, survivor, &format!("without {victim}"), &mut acknowledged);
        cluster.start_node(victim);
        cluster.wait_for_brokers(3);
    }
    for id in 1..=3 {
        cluster.kill(id);
    }
    for id in 1..=3 {
        cluster.start_node(id);
    }
    cluster.wait_for_brokers(3);
    for id in 1..=3 {
        let read = wait_for("a read after the restart", || {
            Client::connect(cluster.kafka_address(id)).read_all(TOPIC).ok()
        });
        let kept: Vec<&String> = read.iter().filter(|value| acknowledged.contains(value)).collect();
        // A produce that was retried after a broken connection may appear twice, but no record may be missing
        // or out of order.
        let mut deduplicated = kept.clone();
        deduplicated.dedup();
        assert_eq!(deduplicated, acknowledged.iter().collect::<Vec<_>>(), "node {id}");
    }
}

/// This test checks only that failover happens. `make chaos` measures how long it takes.
#[test]
fn a_dead_leader_is_replaced() {
    let mut cluster = Cluster::start(3);
    cluster.wait_for_brokers(3);
    Client::connect(cluster.kafka_address(1)).create_topic(TOPIC, 3);
    for number in 0..3 {
        let (leader, mut producer) = connect_to_leader(&cluster, 1);
        wait_for("a produce", || producer.produce(TOPIC, &format!("before {number}")).ok());
        let survivor = if leader == 1 { 2 } else { 1 };
        cluster.kill(leader);
        produce_until_acknowledged(&cluster, survivor, &format!("after {number}"), &mut Vec::new());
        assert_ne!(connect_to_leader(&cluster, survivor).0, leader);
        cluster.start_node(leader);
        cluster.wait_for_brokers(3);
    }
}

/// Produces `value` to the current leader, and retries until it is acknowledged.
fn produce_until_acknowledged(
    cluster: &Cluster,
    bootstrap_node: i32,
    value: &str,
    acknowledged: &mut Vec<String>,
) {
    wait_for(&format!("an acknowledgement of {value:?}"), || {
        let leader = Client::try_connect(cluster.kafka_address(bootstrap_node))?.leader(TOPIC)?;
        Client::try_connect(cluster.kafka_address(leader))?.produce(TOPIC, value).ok()
    });
    acknowledged.push(value.to_owned());
}
