//! Test helpers that run a node's peer connections without the rest of the node. The test itself acts as the
//! peer.

use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use chronik_log::StoredLevels;
use chronik_wire::level::{Level, LevelSupport};
use chronik_wire::types::NodeId;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};

use super::{ANY_NODE, Admission, Handshake, PeerSecurity, Peers, PeersConfig};
use crate::network::ports::BoundPort;
use crate::shard::task_scope::TaskScope;
use crate::telemetry::logs::NodeLog;
use crate::telemetry::stats::IoCounters;

/// The node under test.
pub(super) const LOCAL_NODE: NodeId = NodeId(1);
/// The peer that the test acts as.
pub(super) const PEER: NodeId = NodeId(2);
/// An address on which nothing listens.
pub(super) const CLOSED_PORT: &str = "127.0.0.1:1";
/// The timeout for every wait in a test.
pub(super) const TEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the test peer's handshake for the given incarnation.
pub(super) fn peer_handshake(incarnation: u64) -> Handshake {
    Handshake {
        cluster_key: 7,
        cluster_id: 0,
        from: PEER,
        to: LOCAL_NODE,
        incarnation,
        address: CLOSED_PORT.to_owned(),
        admission: Admission::Accepted,
        support: LevelSupport::CURRENT,
        levels: StoredLevels::at(Level::OLDEST),
        origin: None,
        lane: None,
    }
}

/// The peer listener and the dialers of the node under test.
pub(super) struct TestNode {
    pub(super) peers: Rc<Peers>,
    pub(super) scope: Rc<TaskScope>,
    pub(super) address: std::net::SocketAddr,
    pub(super) levels: tokio::sync::watch::Sender<StoredLevels>,
}

impl TestNode {
    /// Starts a node with the given peer addresses, and an inactivity timeout that no test reaches.
    pub(super) async fn start(addresses: BTreeMap<NodeId, String>) -> TestNode {
        TestNode::start_with_timeout(addresses, 10 * TEST_TIMEOUT).await
    }

    pub(super) async fn start_with_timeout(
        addresses: BTreeMap<NodeId, String>,
        inactivity_timeout: Duration,
    ) -> TestNode {
        TestNode::start_with_options(addresses, inactivity_timeout, PeerSecurity::default()).await
    }

    /// Starts a node that has the given security settings and no configured peers.
    pub(super) async fn start_with_security(security: PeerSecurity) -> TestNode {
        TestNode::start_with_options(BTreeMap::new(), 10 * TEST_TIMEOUT, security).await
    }

    async fn start_with_options(
        addresses: BTreeMap<NodeId, String>,
        inactivity_timeout: Duration,
        security: PeerSecurity,
    ) -> TestNode {
        let port = BoundPort::bind("127.0.0.1", 0).unwrap();
        let address = port.address();
        let scope = TaskScope::new(NodeLog::new("test", None));
        let config = PeersConfig {
            cluster_key: 7,
            node: LOCAL_NODE,
            incarnation: 1,
            own_address: address.to_string(),
            addresses,
            contacts: BTreeMap::new(),
            join_addresses: Vec::new(),
            security,
            inactivity_timeout,
            removed: tokio::sync::watch::Sender::new(false),
            foreign_peers: None,
        };
        let counters = Arc::new(IoCounters::default());
        let levels = tokio::sync::watch::Sender::new(StoredLevels::at(Level::OLDEST));
        let node_config =
            Arc::new(chronik_broker::testing::broker_config(config.node, &[config.node], 1, 1_000));
        let peers = Peers::start(
            config,
            node_config,
            port.listen().unwrap(),
            levels.subscribe(),
            &scope,
            counters,
            Weak::new(),
        );
        TestNode { peers, scope, address, levels }
    }

    /// Connects to the node and sends `handshake`. Returns the node's handshake and the connection, which the
    /// node may then close.
    pub(super) async fn connect_as_peer(&self, handshake: Handshake) -> (Handshake, TcpStream) {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        handshake.send(&mut stream).await.unwrap();
        let theirs = Handshake::receive(&mut stream).await.unwrap();
        (theirs, stream)
    }
}

/// Returns a listener for the test peer, and the configured addresses that point to it.
pub(super) async fn bind_peer_listener() -> (TcpListener, BTreeMap<NodeId, String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, BTreeMap::from([(PEER, address)]))
}

/// Accepts the node's next outbound connection that is not a probe, and completes the handshake as the peer with the
/// given incarnation.
pub(super) async fn accept_as_peer(listener: &TcpListener, incarnation: u64) -> TcpStream {
    let accepted = async {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let to = Handshake::receive(&mut stream).await.unwrap().to;
            if to != ANY_NODE {
                assert_eq!(to, PEER);
                peer_handshake(incarnation).send(&mut stream).await.unwrap();
                return stream;
            }
        }
    };
    tokio::time::timeout(TEST_TIMEOUT, accepted).await.expect("the node should dial the peer")
}

pub(super) fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build_local(tokio::runtime::LocalOptions::default())
        .unwrap();
    runtime.block_on(test);
}

pub(super) async fn is_closed(stream: &mut TcpStream) -> bool {
    let end = tokio::time::timeout(TEST_TIMEOUT, stream.read(&mut [0])).await;
    end.is_ok_and(|read| read.is_ok_and(|count| count == 0))
}

/// Waits until `condition` holds, which lets the node's background tasks run. Panics after [`TEST_TIMEOUT`].
pub(super) async fn wait_until(condition: impl Fn() -> bool) {
    let until = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(TEST_TIMEOUT, until).await.expect("timed out waiting for the condition");
}
