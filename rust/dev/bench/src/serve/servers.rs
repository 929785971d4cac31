//! Runs three in-memory nodes as `chronik-server` does: each has its own thread, and they communicate over
//! TCP.

use std::net::TcpListener;
use std::time::Duration;

use chronik_node::{HostPort, NodeId, NodeOptions, NodeServer};

use super::protocol::{announce_ready, serve_commands};
use crate::cluster::with_context;
use crate::error::BenchError;

const NODES: i32 = 3;
const READY_TIMEOUT: Duration = Duration::from_secs(30);

/// Serves until standard input closes.
pub(super) fn run() -> Result<(), BenchError> {
    let peers = pick_free_raft_addresses().map_err(BenchError::io("finding free ports"))?;
    let start = |(node, raft): &(NodeId, HostPort)| {
        NodeServer::start(NodeOptions {
            raft: Some(raft.clone()),
            peers: peers.iter().filter(|(other, _)| other != node).cloned().collect(),
            shards: Some(1),
            ..NodeOptions::new(*node)
        })
    };
    let servers =
        peers.iter().map(start).collect::<Result<Vec<_>, _>>().map_err(with_context("starting a node"))?;
    for server in &servers {
        if !server.wait_ready(READY_TIMEOUT).map_err(with_context("waiting for a node"))? {
            return Err(BenchError::Unexpected("timed out waiting for the nodes to form a cluster".into()));
        }
    }
    announce_ready(&format!("address={}", servers[0].kafka_address()));
    serve_commands(|_| String::new());
    Ok(())
}

/// Picks a free Raft address for each node, because the nodes need each other's addresses before they start.
fn pick_free_raft_addresses() -> std::io::Result<Vec<(NodeId, HostPort)>> {
    let host = "127.0.0.1";
    let listeners = (1..=NODES).map(|_| TcpListener::bind((host, 0))).collect::<Result<Vec<_>, _>>()?;
    let address = |(node, listener): (i32, &TcpListener)| {
        Ok((NodeId(node), HostPort { host: host.to_owned(), port: listener.local_addr()?.port() }))
    };
    (1..).zip(&listeners).map(address).collect()
}
