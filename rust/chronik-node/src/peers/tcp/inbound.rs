//! Serves inbound peer connections: performs the handshake, then delivers the received messages until either
//! side closes the connection.

use std::future::poll_fn;
use std::io;
use std::mem::DropGuard;
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::{Rc, Weak};

use chronik_broker::PeerMessage;
use chronik_transport::frames::FrameReader;
use chronik_transport::limits::PEER_FRAME_BYTES_MAX;
use chronik_transport::peers::{CHECKSUMS_BYTES, Framing, PeerFrameError};
use chronik_wire::frame::FrameLimits;
use chronik_wire::types::NodeId;
use tokio::net::TcpStream;

use super::inactivity::wait_for_inactivity;
use super::outbound::Outbound;
use super::secret::DialerAuthentication;
use super::stream::PeerStream;
use super::{ANY_NODE, Admission, Handshake, HandshakeError, Peers, dial};
use crate::limits;
use crate::network::ports::ListeningPort;
use crate::shard::Shard;
use crate::shard::task_scope::TaskScope;
use crate::system::polling::poll_only_when_woken;
use crate::telemetry::stats::IoCounters;

/// Accepts peer connections on `listener` until the node stops.
pub(crate) async fn run_accept_loop(
    peers: Rc<Peers>,
    listener: ListeningPort,
    scope: Rc<TaskScope>,
    shard: Weak<Shard>,
) {
    loop {
        match listener.accept().await {
            Ok((stream, address)) => {
                if peers.inbound_open.get() >= limits::PEER_CONNECTIONS_MAX {
                    tracing::warn!(client = %address, "peer connection rejected: too many open connections");
                    continue;
                }
                peers.inbound_open.update(|count| count + 1);
                let open =
                    DropGuard::new(Rc::clone(&peers), |peers| peers.inbound_open.update(|count| count - 1));
                let (peers, shard, task_scope) = (Rc::clone(&peers), Weak::clone(&shard), Rc::clone(&scope));
                scope.spawn(async move {
                    let _open = open;
                    if let Err(error) = peers.serve_inbound(stream, address, &shard, &task_scope).await {
                        tracing::debug!(%address, %error, "peer connection ended");
                    }
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept peer connections; pausing");
                tokio::time::sleep(limits::ACCEPT_PAUSE).await;
            }
        }
    }
}

impl Peers {
    async fn serve_inbound(
        self: &Rc<Self>,
        socket: TcpStream,
        address: SocketAddr,
        shard: &Weak<Shard>,
        scope: &Rc<TaskScope>,
    ) -> Result<(), HandshakeError> {
        let limit = limits::PEER_HANDSHAKE_TIMEOUT + limits::PEER_PROBE_TIMEOUT;
        let handshake_attempt = tokio::time::timeout(limit, self.accept_handshake(socket, scope));
        let (mut stream, theirs) = match handshake_attempt.await {
            Ok(Ok(Some(accepted))) => accepted,
            Ok(Ok(None)) => return Ok(()),
            Ok(Err(HandshakeError::Socket(error))) => return Err(error.into()),
            Ok(Err(error)) => {
                tracing::warn!(client = %address, %error, "peer connection rejected");
                return Ok(());
            }
            Err(_) => return Err(io::Error::from(io::ErrorKind::TimedOut).into()),
        };
        let expiry = stream.expiry();
        if theirs.to == ANY_NODE {
            let serving = pin!(self.handle_admin_request(&mut stream, &theirs, shard));
            return expiry.limit(serving).await.unwrap_or(Ok(()));
        }
        if let Some(lane) = theirs.lane {
            expiry.limit(pin!(self.serve_lane_until_main_ends(stream, &theirs, lane))).await;
            return Ok(());
        }
        let from = theirs.from;
        let connection_id = self.allocate_inbound_id();
        let newest = self.known.borrow().get(&from).map(|known| {
            known.incarnation.set(Some(theirs.incarnation));
            known.newest_inbound.send_replace(connection_id);
            known.outbound.on_inbound_connection(theirs.incarnation);
            (known.newest_inbound.subscribe(), Rc::clone(&known.outbound))
        });
        let Some((mut newest, outbound)) = newest else { return Ok(()) };
        let stop = poll_only_when_woken(async {
            tokio::select! {
                // This also completes when the peer is forgotten, which drops the sender.
                _ = newest.wait_for(|newest| *newest != connection_id) => {}
                () = self.wait_until_peer_outdated(&theirs) => {}
                () = expiry.wait() => {
                    tracing::info!(peer = from.0, "closing a peer connection whose certificate has expired");
                }
                () = wait_for_inactivity(self.config.inactivity_timeout, || outbound.receive_count()) => {
                    tracing::debug!(peer = from.0, "closing the connection of an inactive peer");
                }
            }
        });
        let on_bytes = || self.on_bytes_received(&theirs, &outbound);
        let (framing, link) = (theirs.framing(), (from, self.config.node));
        let result = tokio::select! {
            biased;
            () = stop => Ok(()),
            result = receive_messages(&mut stream, framing, link, shard, &self.counters, on_bytes) => result,
        };
        let still_newest = self
            .known
            .borrow()
            .get(&from)
            .is_some_and(|known| *known.newest_inbound.borrow() == connection_id);
        if still_newest {
            self.close_inbound(from);
            if let Some(hosted) = shard.upgrade().and_then(|shard| shard.hosted_node(self.config.node)) {
                hosted.broker.on_peer_disconnected(from);
            }
            if self.joining.borrow().contains(&from) {
                self.forget_peer(from);
            }
        }
        result
    }

    /// Serves a lane of the incarnation that has the newest main connection, until that connection ends.
    async fn serve_lane_until_main_ends(&self, stream: PeerStream, theirs: &Handshake, lane: u16) {
        let main = self.known.borrow().get(&theirs.from).and_then(|known| {
            let is_holder = known.outbound.process.borrow().holder() == Some(theirs.incarnation);
            (is_holder && known.incarnation.get() == Some(theirs.incarnation))
                .then(|| known.newest_inbound.subscribe())
        });
        let Some(mut main) = main else { return };
        tokio::select! {
            _ = main.changed() => {}
            () = self.serve_lane(stream, theirs, lane) => {}
        }
    }

    /// Records that bytes have arrived on a main connection, which shows that the peer is alive.
    fn on_bytes_received(&self, theirs: &Handshake, peer: &Outbound) -> Result<(), HandshakeError> {
        // A node on an empty disk may have joined another cluster since the handshake.
        if theirs.has_other_origin(self.origin()) {
            return Err(HandshakeError::ForeignCluster { from: theirs.from });
        }
        peer.on_bytes_received();
        peer.process.borrow_mut().on_contact(self.now_ms());
        if let Some(hosted) = self.shard.upgrade().and_then(|shard| shard.hosted_node(self.config.node)) {
            hosted.broker.on_peer_contact(peer.peer);
        }
        Ok(())
    }

    /// Authenticates the dialer, exchanges handshakes with it, and admits it as a peer unless it only has an
    /// admin request. Returns `None` if either process may be a duplicate, which `claims` logs.
    async fn accept_handshake(
        self: &Rc<Self>,
        socket: TcpStream,
        scope: &Rc<TaskScope>,
    ) -> Result<Option<(PeerStream, Handshake)>, HandshakeError> {
        socket.set_nodelay(true)?;
        dial::set_dead_peer_timeout(&socket, self.config.inactivity_timeout);
        let mut stream = match &self.config.security.tls {
            Some(tls) => tls.accept(socket).await?,
            None => PeerStream::Plain(socket),
        };
        let authentication = match &self.config.security.secret {
            Some(secret) => secret.authenticate_as_listener(&mut stream).await?,
            None => DialerAuthentication::Authenticated,
        };
        let theirs = match authentication {
            DialerAuthentication::Authenticated => Handshake::receive(&mut stream).await?,
            DialerAuthentication::Skipped(length) => Handshake::receive_body(length, &mut stream).await?,
        };
        let removed = self.removed.borrow().get(&theirs.from) == Some(&theirs.incarnation);
        let mut own = self.handshake_for(theirs.from);
        let validation = own.validate(&theirs);
        let is_main = theirs.to != ANY_NODE && theirs.lane.is_none();
        if removed {
            own.admission = Admission::Removed;
        } else if let Some(peer) = self.outbound(theirs.from).filter(|_| validation.is_ok()) {
            if peer.process.borrow().avoids(&theirs.address) {
                return Ok(None);
            }
            if is_main {
                own.admission = self.check_inbound_claim(&peer, &theirs).await;
            }
        }
        // Send this node's handshake even if the dialer's is invalid, so that the dialer can detect and report a
        // mismatch too.
        own.send(&mut stream).await?;
        validation.inspect_err(|error| {
            let dialed_this_node = theirs.to == own.from && theirs.cluster_key == own.cluster_key;
            if let (HandshakeError::ForeignCluster { .. }, Some(observer)) =
                (error, &self.config.foreign_peers)
                && dialed_this_node
            {
                observer.on_foreign_peer(theirs.from, &theirs.address);
            }
        })?;
        if removed {
            return Err(HandshakeError::PeerRemoved { from: theirs.from });
        }
        let is_admitted =
            own.admission == Admission::Accepted && (!is_main || self.admit_peer(&theirs, scope)?);
        Ok(is_admitted.then_some((stream, theirs)))
    }
}

/// Reads and delivers the messages from one node to another until the connection closes. `on_bytes` is called after each
/// read, and can end the connection.
pub(super) async fn receive_messages(
    stream: &mut PeerStream,
    framing: Framing,
    (from, to): (NodeId, NodeId),
    shard: &Weak<Shard>,
    counters: &IoCounters,
    on_bytes: impl Fn() -> Result<(), HandshakeError>,
) -> Result<(), HandshakeError> {
    let mut input =
        FrameReader::for_peer(FrameLimits { max_frame_bytes: PEER_FRAME_BYTES_MAX + CHECKSUMS_BYTES });
    let mut bytes_since_yield = 0;
    loop {
        if bytes_since_yield >= limits::PEER_READ_BYTES {
            bytes_since_yield = 0;
            tokio::task::yield_now().await;
        }
        let count = poll_fn(|context| input.poll_read(context, stream)).await?;
        if count == 0 {
            return Ok(());
        }
        on_bytes()?;
        bytes_since_yield += count;
        counters.peer_bytes_in.add(count as u64);
        let Some(shard) = shard.upgrade() else { return Ok(()) };
        if let Err(error) = deliver_frames(&mut input, framing, |message| shard.deliver(from, to, message)) {
            counters.peer_messages_corrupt.add(1);
            tracing::warn!(
                peer = from.0,
                "closing a peer connection because of a corrupt message: {error}; if this recurs, check the network \
                 and the memory of both nodes"
            );
            return Ok(());
        }
    }
}

/// Verifies and delivers every complete frame.
fn deliver_frames(
    input: &mut FrameReader,
    framing: Framing,
    deliver: impl Fn(PeerMessage),
) -> Result<(), PeerFrameError> {
    while let Some(frame) = input.next_frame()? {
        deliver(framing.decode(frame)?);
    }
    input.partial_frame().map_or(Ok(()), |(length, received)| framing.verify_length(length, received))
}

#[cfg(test)]
mod tests {
    use super::*;

    use std::collections::BTreeMap;

    use chronik_log::StoredLevels;
    use chronik_wire::level::{Level, LevelSupport};
    use tokio::net::TcpListener;

    use super::super::admin::{AdminRequest, AdminResponse};
    use super::super::testing::{
        CLOSED_PORT, LOCAL_NODE, PEER, TestNode, is_closed, peer_handshake, run, wait_until,
    };

    #[test]
    fn new_inbound_connection_closes_the_previous_one() {
        run(async {
            // Nothing listens at the peer's address, so there are only inbound connections.
            let node = TestNode::start(BTreeMap::from([(PEER, CLOSED_PORT.to_owned())])).await;
            let (_, mut previous) = node.connect_as_peer(peer_handshake(5)).await;
            for incarnation in 6..10 {
                let (_, next) = node.connect_as_peer(peer_handshake(incarnation)).await;
                assert!(is_closed(&mut previous).await, "the older connection ends");
                previous = next;
            }
            assert_eq!(node.peers.inbound_open.get(), 1);
            node.peers.close_inbound(PEER);
            assert!(is_closed(&mut previous).await, "the connection of a dead peer is closed");
            node.scope.abort_all_and_wait().await;
        });
    }

    #[test]
    fn the_previous_release_is_disconnected_and_rejected_once_the_next_level_is_required() {
        run(async {
            let node = TestNode::start(BTreeMap::from([(PEER, CLOSED_PORT.to_owned())])).await;
            let old = Handshake {
                support: LevelSupport { max: Level::OLDEST, ..LevelSupport::CURRENT },
                ..peer_handshake(5)
            };
            let (_, mut stream) = node.connect_as_peer(old.clone()).await;
            wait_until(|| node.peers.known.borrow()[&PEER].incarnation.get() == Some(5)).await;
            node.levels.send_replace(StoredLevels { required: Level::LATEST, active: Level::OLDEST });
            assert!(is_closed(&mut stream).await);
            let (_, mut stream) = node.connect_as_peer(old.clone()).await;
            assert!(is_closed(&mut stream).await);
            let (_, mut stream) = node.connect_as_peer(Handshake { to: ANY_NODE, ..old }).await;
            AdminRequest::Join.send(&mut stream).await.unwrap();
            let response = AdminResponse::receive(&mut stream).await.unwrap();
            assert!(
                matches!(&response, AdminResponse::Rejected(reason) if reason.contains("requires level 9")),
                "{response:?}"
            );
            node.scope.abort_all_and_wait().await;
        });
    }

    #[test]
    fn joining_node_is_dialed_only_while_it_stays_connected() {
        run(async {
            let node = TestNode::start(BTreeMap::new()).await;
            let (_, mut without_address) =
                node.connect_as_peer(Handshake { address: String::new(), ..peer_handshake(5) }).await;
            assert!(is_closed(&mut without_address).await, "an unknown node without an address is rejected");
            let peer_listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = peer_listener.local_addr().unwrap().to_string();
            let (_, stream) =
                node.connect_as_peer(Handshake { address: address.clone(), ..peer_handshake(5) }).await;
            let (mut dialed, _) = peer_listener.accept().await.unwrap();
            assert_eq!(Handshake::receive(&mut dialed).await.unwrap().to, PEER);
            drop(stream);
            wait_until(|| !node.peers.known.borrow().contains_key(&PEER)).await;
            assert!(node.peers.joining.borrow().is_empty());
            // A node of another cluster and a node with this node's ID are both rejected.
            for invalid in [
                Handshake { cluster_key: 8, ..peer_handshake(5) },
                Handshake { from: LOCAL_NODE, ..peer_handshake(5) },
            ] {
                let (_, mut rejected) = node.connect_as_peer(invalid).await;
                assert!(is_closed(&mut rejected).await);
            }
            assert!(node.peers.known.borrow().is_empty());
            node.scope.abort_all_and_wait().await;
        });
    }

    #[test]
    fn removed_node_is_notified_and_may_return_as_a_new_incarnation() {
        run(async {
            let node = TestNode::start(BTreeMap::from([(PEER, CLOSED_PORT.to_owned())])).await;
            let (theirs, mut stream) = node.connect_as_peer(peer_handshake(5)).await;
            assert_eq!(theirs.admission, Admission::Accepted);
            wait_until(|| node.peers.known.borrow()[&PEER].incarnation.get() == Some(5)).await;
            node.peers.on_peer_removed(PEER);
            assert!(is_closed(&mut stream).await, "the removed peer's connection is closed");
            assert!(node.peers.known.borrow().is_empty(), "the removed peer is no longer dialed");
            let (theirs, mut stream) = node.connect_as_peer(peer_handshake(5)).await;
            assert!(theirs.admission == Admission::Removed && is_closed(&mut stream).await);
            let (theirs, _stream) = node.connect_as_peer(peer_handshake(6)).await;
            assert_eq!(theirs.admission, Admission::Accepted);
            wait_until(|| node.peers.known.borrow().contains_key(&PEER)).await;
            node.scope.abort_all_and_wait().await;
        });
    }

    #[test]
    fn id_of_removed_node_that_never_connected_can_be_reused() {
        run(async {
            let node = TestNode::start(BTreeMap::from([(PEER, CLOSED_PORT.to_owned())])).await;
            node.peers.on_peer_removed(PEER);
            // A join request carries incarnation 0.
            let (theirs, _stream) =
                node.connect_as_peer(Handshake { to: ANY_NODE, ..peer_handshake(0) }).await;
            assert_eq!(theirs.admission, Admission::Accepted);
            let (theirs, _stream) = node.connect_as_peer(peer_handshake(6)).await;
            assert_eq!(theirs.admission, Admission::Accepted);
            wait_until(|| node.peers.known.borrow().contains_key(&PEER)).await;
            node.scope.abort_all_and_wait().await;
        });
    }
}
