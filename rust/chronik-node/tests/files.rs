//! Tests of clusters and servers with data directories, chiefly that acknowledged records survive a restart
//! of all nodes.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use chronik_node::{
    Cluster, ClusterError, ClusterOptions, Durability, HostPort, NodeError, NodeId, NodeOptions, NodeServer,
    Transport,
};
use chronik_wire::error_code::ErrorCode;

use crate::support::{
    Client, PRODUCE_VERSION, TIMEOUT, assert_no_warnings, eventually, produce_acked, produce_request,
    start_cluster,
};

fn start_with_data_dir(directory: &Path, durability: Durability, transport: Transport) -> Cluster {
    start_cluster(|options| {
        options.data_dir = Some(directory.to_owned());
        options.durability = durability;
        options.transport = transport;
    })
}

#[test]
fn wiped_data_directory_stays_without_a_vote_after_cluster_restart() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = start_with_data_dir(directory.path(), Durability::Fsync, Transport::InProcess);
    cluster.create_topic("t", Some(1), Some(3), &BTreeMap::new()).unwrap();
    for _ in 0..3 {
        produce_acked(&cluster, "t", b"x");
    }
    let wiped = cluster.leader("t", 0).unwrap();
    cluster.wipe(wiped).unwrap();
    let entries = std::fs::read_dir(directory.path().join(format!("node-{wiped}"))).unwrap();
    assert!(entries.flatten().all(|entry| entry.path().is_file()), "the wipe left a subdirectory");
    cluster.restart(wiped).unwrap();
    let mut client = Client::connect_to_node(&cluster, wiped);
    eventually("the records are back", || client.latest_offset("t").unwrap() == Ok(3));
    cluster.stop().unwrap();

    // The data directory records that the wiped node may not vote, so the node still has no vote in a new
    // cluster on the same directories.
    let cluster = start_with_data_dir(directory.path(), Durability::Fsync, Transport::InProcess);
    let mut client = Client::connect_to_node(&cluster, wiped);
    eventually("the records are still there", || client.latest_offset("t").unwrap() == Ok(3));
    assert_ne!(cluster.leader("t", 0).unwrap(), wiped);
    assert!(cluster.stats()["learner_answers"] > 0);
}

#[test]
fn records_in_data_directory_survive_cluster_restart() {
    for (durability, transport) in [
        (Durability::Fsync, Transport::InProcess),
        (Durability::Os, Transport::InProcess),
        (Durability::Fsync, Transport::Tcp),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let cluster = start_with_data_dir(directory.path(), durability, transport);
        cluster.create_topic("t", Some(1), Some(3), &BTreeMap::new()).unwrap();
        for number in 0..20 {
            assert_eq!(produce_acked(&cluster, "t", b"x"), number);
        }
        let synced = cluster.stats()["disk_syncs"];
        assert_eq!(synced > 0, durability == Durability::Fsync, "{synced} syncs under {durability:?}");
        assert_no_warnings(&cluster);
        cluster.stop().unwrap();

        let cluster = start_with_data_dir(directory.path(), durability, transport);
        assert_eq!(cluster.topics(), ["t"]);
        for node in cluster.node_ids() {
            let mut client = Client::connect_to_node(&cluster, node);
            eventually("the records are back", || client.latest_offset("t").unwrap() == Ok(20));
            assert!(!client.fetch("t", 0, 0).unwrap().records.is_empty());
        }
        assert_eq!(produce_acked(&cluster, "t", b"x"), 20);
        assert_no_warnings(&cluster);
        let second = Cluster::start(ClusterOptions {
            data_dir: Some(directory.path().to_owned()),
            ..ClusterOptions::default()
        });
        assert!(
            matches!(second, Err(ClusterError::Node(NodeError::DataDirectory { .. }))),
            "a second cluster opened a locked data directory"
        );
    }
}

#[test]
fn pipelined_produces_share_disk_syncs() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = start_with_data_dir(directory.path(), Durability::Fsync, Transport::InProcess);
    cluster.create_topic("t", Some(1), Some(3), &BTreeMap::new()).unwrap();
    let leader = cluster.leader("t", 0).unwrap();
    let before = cluster.node_stats(leader).unwrap()["disk_syncs"];
    let mut client = Client::connect_to_node(&cluster, leader);
    const BATCHES: u64 = 300;
    for _ in 0..BATCHES {
        client.send(&produce_request("t", b"x", -1), PRODUCE_VERSION);
    }
    for _ in 0..BATCHES {
        let (_, response) =
            client.receive::<chronik_wire::messages::produce::ProduceRequest>(PRODUCE_VERSION).unwrap();
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    }
    let syncs = cluster.node_stats(leader).unwrap()["disk_syncs"] - before;
    assert!(syncs * 2 < BATCHES, "{syncs} syncs for {BATCHES} batches");
}

/// Returns free loopback ports, for nodes that must know each other's ports before they start. The ports are
/// below the ephemeral range, so the system does not assign them to another socket in the meantime.
fn free_ports(count: usize) -> Vec<u16> {
    static NEXT: AtomicU16 = AtomicU16::new(18_000);
    let candidates = std::iter::repeat_with(|| NEXT.fetch_add(1, Ordering::Relaxed));
    candidates.filter(|port| std::net::TcpListener::bind(("127.0.0.1", *port)).is_ok()).take(count).collect()
}

fn loopback(port: u16) -> HostPort {
    HostPort { host: "127.0.0.1".to_owned(), port }
}

fn start_server(node: i32, raft: &[u16], directory: &Path, cluster_name: &str) -> NodeServer {
    let peers =
        (1..=3).filter(|peer| *peer != node).map(|peer| (NodeId(peer), loopback(raft[peer as usize - 1])));
    let options = NodeOptions {
        raft: Some(loopback(raft[node as usize - 1])),
        peers: peers.collect(),
        data_dir: Some(directory.join(format!("node{node}"))),
        shards: Some(2),
        pinned_port: Some(0),
        cluster_name: cluster_name.to_owned(),
        ..NodeOptions::new(NodeId(node))
    };
    NodeServer::start(options).unwrap()
}

fn produce_to_any_server(servers: &[NodeServer], value: &[u8]) -> i64 {
    let mut offset = None;
    eventually("an acknowledged produce", || {
        offset = servers
            .iter()
            .find_map(|server| Client::connect(server.kafka_address().port).produce("t", value).ok()?.ok());
        offset.is_some()
    });
    offset.unwrap()
}

#[test]
fn three_servers_form_a_cluster_and_keep_records_after_restart() {
    let directory = tempfile::tempdir().unwrap();
    let raft = free_ports(3);
    let start_all = || -> Vec<NodeServer> {
        (1..=3).map(|node| start_server(node, &raft, directory.path(), "three")).collect()
    };
    let mut servers = start_all();
    for server in &servers {
        assert!(server.wait_ready(TIMEOUT).unwrap());
    }
    let mut client = Client::connect(servers[0].kafka_address().port);
    eventually("every broker is listed", || client.metadata(&[]).unwrap().brokers.len() == 3);
    crate::support::create_topic(&mut client, "t", 3);
    assert_eq!(produce_to_any_server(&servers, b"one"), 0);

    // The other two servers keep working after one has shut down cleanly.
    servers.remove(0).stop().unwrap();
    assert_eq!(produce_to_any_server(&servers, b"two"), 1);
    for server in servers.drain(..) {
        server.stop().unwrap();
    }

    let servers = start_all();
    for server in &servers {
        assert!(server.wait_ready(TIMEOUT).unwrap());
        let mut client = Client::connect(server.kafka_address().port);
        eventually("the records are back", || client.latest_offset("t").unwrap() == Ok(2));
    }
    assert_eq!(produce_to_any_server(&servers, b"three"), 2);
}

#[test]
fn node_of_another_cluster_is_rejected() {
    let (first_directory, second_directory) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let raft = free_ports(3);
    let first = start_server(1, &raft, first_directory.path(), "ours");
    let second = start_server(2, &raft, second_directory.path(), "theirs");
    assert!(!first.wait_ready(Duration::from_millis(1_500)).unwrap());
    assert_eq!(first.stats()["peer_connects"] + second.stats()["peer_connects"], 0);
}

#[test]
fn single_server_works_without_peers() {
    let server = NodeServer::start(NodeOptions::new(NodeId(0))).unwrap();
    assert!(server.wait_ready(TIMEOUT).unwrap());
    let mut client = Client::connect(server.kafka_address().port);
    crate::support::create_topic(&mut client, "t", 1);
    assert_eq!(client.produce("t", b"x").unwrap(), Ok(0));
    assert_eq!(client.latest_offset("t").unwrap(), Ok(1));
    server.stop().unwrap();
    server.stop().unwrap();
}
