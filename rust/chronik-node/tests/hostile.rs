//! Tests that malformed, idle and stalled clients are disconnected or tolerated without affecting other
//! clients.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use chronik_node::{Cluster, NodeId};
use chronik_wire::error_code::ErrorCode;

use crate::support::{
    Client, FETCH_VERSION, assert_no_warnings, eventually, fetch_request, produce_acked,
    start_cluster_with_topic,
};

fn first_node_port(cluster: &Cluster) -> u16 {
    cluster.node(NodeId(1)).unwrap().port
}

/// Sends the bytes and returns whether the node closed the connection.
fn is_closed_after_sending(port: u16, bytes: &[u8]) -> bool {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    // The node may close the connection before it has read everything.
    let _ = stream.write_all(bytes);
    let mut rest = Vec::new();
    match stream.read_to_end(&mut rest) {
        Ok(_) => true,
        Err(error) => error.kind() == std::io::ErrorKind::ConnectionReset,
    }
}

fn length_prefixed(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32).to_be_bytes()[..], body].concat()
}

#[test]
fn malformed_input_closes_only_its_own_connection() {
    let cluster = start_cluster_with_topic(|_| {});
    let mut neighbour = Client::connect(first_node_port(&cluster));
    let hostile: Vec<(&str, Vec<u8>)> = vec![
        ("http", b"GET / HTTP/1.1\r\nHost: x\r\n\r\n".to_vec()),
        ("tls", vec![0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3]),
        ("a negative length", vec![0xff, 0xff, 0xff, 0xff, 0, 0]),
        ("an absurd length", vec![0x7f, 0xff, 0xff, 0xff, 0, 0]),
        ("an empty frame", length_prefixed(&[])),
        ("half a header", length_prefixed(&[0, 3])),
        ("an unknown api", length_prefixed(&[0x7f, 0x7f, 0, 0, 0, 0, 0, 1, 0xff, 0xff])),
        (
            "a Metadata request with a huge topic count",
            length_prefixed(&[0, 3, 0, 9, 0, 0, 0, 1, 0xff, 0xff, 0, 0xff, 0xff, 0xff, 0xff, 0x0f, 1]),
        ),
        ("a truncated Fetch request", length_prefixed(&[0, 1, 0, 11, 0, 0, 0, 1, 0xff, 0xff, 1, 2, 3])),
    ];
    for (name, bytes) in hostile {
        assert!(
            is_closed_after_sending(first_node_port(&cluster), &bytes),
            "the connection stayed open after {name}"
        );
        assert_eq!(neighbour.metadata(&["t"]).unwrap().topics[0].error_code, ErrorCode::NONE, "after {name}");
    }
    assert!(cluster.node_stats(NodeId(1)).unwrap()["frames_refused"] >= 4);
    produce_acked(&cluster, "t", b"still works");
}

#[cfg(unix)]
#[test]
fn two_thousand_idle_connections_do_not_block_other_clients() {
    let limit = rustix::process::Resource::Nofile;
    let mut descriptors = rustix::process::getrlimit(limit);
    // macOS reports no hard limit, but rejects an unlimited soft limit.
    descriptors.current = descriptors.maximum.or(Some(10_240));
    rustix::process::setrlimit(limit, descriptors).unwrap();
    let connection_count =
        2_000.min(descriptors.current.map_or(2_000, |descriptor_limit| descriptor_limit as usize / 3));
    let cluster = start_cluster_with_topic(|_| {});
    let idle: Vec<TcpStream> = (0..connection_count)
        .map(|_| TcpStream::connect(("127.0.0.1", first_node_port(&cluster))).unwrap())
        .collect();
    eventually("all are open", || {
        cluster.node_stats(NodeId(1)).unwrap()["connections_open"] as usize >= connection_count
    });
    for (number, mut stream) in idle.iter().enumerate() {
        // Send only the start of a frame on each connection, each with a different large length.
        stream.write_all(&(1_000_000 + number as u32).to_be_bytes()).unwrap();
        stream.write_all(&[0, 3]).unwrap();
    }
    produce_acked(&cluster, "t", b"x");
    assert_eq!(Client::connect(first_node_port(&cluster)).latest_offset("t").unwrap(), Ok(1));
    drop(idle);
    eventually("all are closed", || cluster.node_stats(NodeId(1)).unwrap()["connections_open"] <= 1);
    assert_no_warnings(&cluster);
}

#[test]
fn connection_is_released_when_client_disconnects_during_parked_fetch() {
    let cluster = start_cluster_with_topic(|_| {});
    let node = cluster.followers("t", 0).unwrap()[0];
    let stats = || cluster.node_stats(node).unwrap();
    let mut client = Client::connect_to_node(&cluster, node);
    client.send(&fetch_request("t", 0, 60_000), FETCH_VERSION);
    eventually("the fetch is parked", || stats()["fetches_parked"] == 1);
    drop(client);
    eventually("the connection is gone", || stats()["connections_open"] == 0);
}

#[test]
fn client_that_reads_no_responses_does_not_block_other_clients() {
    let cluster = start_cluster_with_topic(|_| {});
    let leader = cluster.leader("t", 0).unwrap();
    for _ in 0..8 {
        let value = vec![7; 900_000];
        Client::connect_to_node(&cluster, leader).produce("t", &value).unwrap().unwrap();
    }
    let mut stalled = Client::connect_to_node(&cluster, leader);
    stalled.stream().set_write_timeout(Some(Duration::from_secs(5))).unwrap();
    for _ in 0..40 {
        stalled.send(&fetch_request("t", 0, 0), FETCH_VERSION);
    }
    let mut other = Client::connect_to_node(&cluster, leader);
    for round in 0..20 {
        assert_eq!(other.produce("t", b"x").unwrap(), Ok(8 + round));
    }
    // The stalled client still receives all responses once it starts reading.
    for _ in 0..40 {
        stalled.receive_frame().unwrap();
    }
}
