//! The task that maintains the main outbound connection to one peer and writes the queued messages to it. It
//! reconnects with exponential backoff.
//!
//! A peer that loses power or connectivity does not close its connections. The task therefore also reconnects
//! if the peer sends nothing or reads nothing for the inactivity timeout, or if the peer opens an inbound
//! connection with a new incarnation.

use std::cell::Cell;
use std::io;
use std::rc::Rc;

use chronik_transport::peers::SendQueue;
use chronik_wire::types::NodeId;
use tokio::sync::watch;
use tokio::time::Instant;

use super::addresses::{AddressChange, AddressSource};
use super::handshake::{Handshake, HandshakeError};
use super::inactivity::wait_for_inactivity;
use super::outbound::Outbound;
use super::stream::PeerStream;
use super::{KnownPeer, Peers, dial};
use crate::limits;
use crate::shard::task_scope::TaskScope;
use crate::system::polling::poll_only_when_woken;
use crate::tls::ChainExpiry;

impl Peers {
    /// Starts dialing `peer` unless it is already known, and adds `address` to its candidate addresses.
    /// `address` is empty if the peer has only a configured address.
    pub(super) fn add_peer(
        self: &Rc<Self>,
        peer: NodeId,
        source: AddressSource,
        address: &str,
        scope: &Rc<TaskScope>,
    ) {
        // Ignore an address equal to this node's own. It is valid only on the peer's machine, and dialing it
        // would reach this node.
        let address = if address == self.config.own_address { "" } else { address };
        let mut all = self.known.borrow_mut();
        if let Some(known) = all.get(&peer) {
            known.outbound.record_address(source, address);
            return;
        }
        let outbound = Outbound::new(
            peer,
            self.config.addresses.get(&peer).cloned(),
            SendQueue::charged_to(&self.node_config, peer),
        );
        outbound.record_address(source, address);
        scope.spawn(run(Rc::clone(&outbound), Rc::clone(self)));
        all.insert(
            peer,
            KnownPeer { outbound, newest_inbound: watch::Sender::new(0), incarnation: Cell::default() },
        );
    }
}

/// Maintains the connection to a peer until [`Outbound::stop_dialer`] is called.
async fn run(outbound: Rc<Outbound>, peers: Rc<Peers>) {
    tokio::select! {
        biased;
        () = outbound.ended.notified() => {}
        () = keep_connected(&outbound, &peers) => {}
    }
}

async fn keep_connected(outbound: &Rc<Outbound>, peers: &Rc<Peers>) {
    let (initial_backoff, max_backoff) = limits::PEER_RECONNECT_BACKOFF;
    let mut backoff = initial_backoff;
    let (mut has_warned, mut has_warned_of_name) = (false, false);
    let mut was_interrupted = false;
    loop {
        let attempt = tokio::select! {
            attempt = connect(outbound, peers) => attempt,
            // Never interrupt two attempts in a row. A DNS lookup may take longer than the interval between
            // the peer's own connection attempts, and would then never finish.
            () = wait_until_attempt_is_stale(outbound), if !was_interrupted => {
                was_interrupted = true;
                continue;
            }
        };
        was_interrupted = false;
        match attempt {
            Ok((mut stream, theirs)) => {
                tracing::debug!(peer = outbound.peer.0, address = %outbound.preferred_address(), "connected to peer");
                peers.counters.peer_connects.add(1);
                (has_warned, has_warned_of_name) = (false, false);
                let started_at = Instant::now();
                let error = run_connection(outbound, peers, &mut stream, &theirs).await;
                // Reset the backoff only after a stable connection, so that a peer that closes every
                // connection is not redialed in a tight loop.
                if started_at.elapsed() >= limits::PEER_CONNECTION_STABLE_AFTER {
                    backoff = initial_backoff;
                }
                tracing::debug!(peer = outbound.peer.0, %error, "connection to peer lost");
            }
            Err(HandshakeError::Removed) => {
                if !peers.config.removed.send_replace(true) {
                    tracing::warn!(peer = outbound.peer.0, "this node has been removed from the cluster");
                }
            }
            Err(HandshakeError::Socket(error)) => {
                tracing::debug!(
                    peer = outbound.peer.0,
                    address = %outbound.preferred_address(),
                    %error,
                    "peer is not reachable"
                );
            }
            Err(error @ HandshakeError::Unresolved { .. }) => {
                if !std::mem::replace(&mut has_warned_of_name, true) {
                    tracing::warn!(peer = outbound.peer.0, "{error}; retrying until the name resolves");
                }
            }
            Err(error) if !has_warned => {
                has_warned = true;
                tracing::warn!(
                    peer = outbound.peer.0,
                    address = %outbound.preferred_address(),
                    %error,
                    "peer handshake failed"
                );
            }
            Err(_) => {}
        }
        // Drop the messages queued for the lost connection. They must not arrive after newer messages.
        peers.counters.peer_messages_dropped.add(outbound.sender.drop_queued_messages() as u64);
        tokio::select! {
            () = tokio::time::sleep(backoff) => backoff = (backoff * 2).min(max_backoff),
            () = outbound.peer_seen.notified() => {}
        }
    }
}

/// Completes one handshake timeout after the peer has connected to this node. The peer is evidently up, so an
/// attempt that is still pending by then is probably stuck on a dead route.
async fn wait_until_attempt_is_stale(outbound: &Outbound) {
    outbound.peer_seen.notified().await;
    tokio::time::sleep(limits::PEER_HANDSHAKE_TIMEOUT).await;
}

/// Dials the peer's addresses in order until the handshake succeeds at one of them.
async fn connect(outbound: &Outbound, peers: &Peers) -> Result<(PeerStream, Handshake), HandshakeError> {
    let own = peers.handshake_for(outbound.peer);
    let mut failure = HandshakeError::from(io::Error::from(io::ErrorKind::AddrNotAvailable));
    let mut tried: Vec<String> = Vec::new();
    // The list is read again on each iteration, so addresses learned in the meantime are tried as well.
    while let Some(address) = next_untried_address(outbound, &tried) {
        tried.push(address.clone());
        if outbound.process.borrow().avoids(&address) {
            peers.log_own_rejection(outbound, &address);
            continue;
        }
        match dial::dial(&address, &own, &peers.config.security).await {
            Ok((stream, theirs)) if theirs.from == outbound.peer => {
                if !peers.check_dialed_process(outbound, &address, &theirs).await {
                    continue;
                }
                let change = outbound.addresses.borrow_mut().on_connected(&address);
                change.iter().for_each(|change| log_address_change(outbound.peer, change, &address));
                return Ok((stream, theirs));
            }
            Ok((_, theirs)) => {
                let wrong = HandshakeError::WrongNode { expected: outbound.peer, theirs: theirs.from };
                failure = failure.or_more_specific(wrong);
            }
            Err(HandshakeError::Removed) => return Err(HandshakeError::Removed),
            Err(error) => failure = failure.or_more_specific(error),
        }
    }
    Err(failure)
}

fn next_untried_address(outbound: &Outbound, tried: &[String]) -> Option<String> {
    let addresses = outbound.addresses.borrow();
    let next = addresses.in_dial_order().find(|address| !tried.iter().any(|tried| tried == address));
    next.filter(|_| tried.len() < limits::PEER_ADDRESSES_MAX).map(str::to_owned)
}

fn log_address_change(peer: NodeId, change: &AddressChange, address: &str) {
    let former = &change.previous;
    if change.is_misconfigured {
        tracing::info!(peer = peer.0, %former, %address, "peer address changed; update the list of peers");
    } else {
        tracing::info!(peer = peer.0, %former, %address, "peer address changed");
    }
}

/// Sends messages on an established connection. Returns the reason when the connection fails, the peer
/// restarts or becomes inactive, or the peer no longer supports the cluster level.
async fn run_connection(
    outbound: &Rc<Outbound>,
    peers: &Rc<Peers>,
    stream: &mut PeerStream,
    theirs: &Handshake,
) -> io::Error {
    dial::set_dead_peer_timeout(stream.socket(), peers.config.inactivity_timeout);
    dial::limit_unsent_bytes(stream.socket());
    outbound.incarnation.send_replace(theirs.incarnation);
    let (_lanes, expiry) = (peers.start_lanes(outbound, theirs), stream.expiry());
    let timeout = peers.config.inactivity_timeout;
    tokio::select! {
        biased;
        error = poll_only_when_woken(wait_until_unusable(outbound, peers, theirs, expiry)) => error,
        error = outbound.sender.write_until_error(stream, theirs.framing(), timeout, &peers.counters) => error,
    }
}

/// Completes when the connection must end although it has not failed, and returns the reason.
async fn wait_until_unusable(
    outbound: &Outbound,
    peers: &Peers,
    theirs: &Handshake,
    expiry: ChainExpiry,
) -> io::Error {
    let mut latest_incarnation = outbound.incarnation.subscribe();
    let count_at_start = outbound.receive_count();
    tokio::select! {
        biased;
        () = expiry.wait() => io::Error::other("the peer's certificate has expired"),
        () = peers.wait_until_peer_outdated(theirs) => {
            io::Error::other("the peer does not support the new cluster level")
        }
        _ = latest_incarnation.wait_for(|latest| *latest != theirs.incarnation) => {
            io::Error::other("the peer has restarted")
        }
        () = wait_for_inactivity(peers.config.inactivity_timeout, || outbound.receive_count()) => {
            if outbound.receive_count() == count_at_start
                && outbound.inactivity_logged_at_count.replace(Some(count_at_start)) != Some(count_at_start)
            {
                let own = &peers.config.own_address;
                tracing::info!(
                    peer = outbound.peer.0,
                    "peer accepts connections but does not connect back; check that it can reach this node \
                     at {own}"
                );
            }
            io::Error::new(io::ErrorKind::TimedOut, "timed out waiting for data from the peer")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard::peer_routes::MainConnections;
    use std::collections::BTreeMap;
    use std::time::Duration;

    use bytes::Bytes;
    use chronik_broker::{NodeMessage, PeerMessage};
    use chronik_transport::peers::SendMode;

    use super::super::testing::{
        CLOSED_PORT, PEER, TestNode, accept_as_peer, bind_peer_listener, is_closed, peer_handshake, run,
        wait_until,
    };

    const INACTIVITY_TIMEOUT: Duration = Duration::from_millis(200);

    #[test]
    fn unresponsive_peer_is_redialed() {
        run(async {
            let (peer_listener, addresses) = bind_peer_listener().await;
            let node = TestNode::start_with_timeout(addresses, INACTIVITY_TIMEOUT).await;
            let mut dialed = accept_as_peer(&peer_listener, 5).await;
            let (_, mut inbound) = node.connect_as_peer(peer_handshake(5)).await;
            // From here on, the peer neither sends nor closes its connections, as after a power failure.
            let _redialed = accept_as_peer(&peer_listener, 5).await;
            assert!(is_closed(&mut dialed).await && is_closed(&mut inbound).await);
            node.scope.abort_all_and_wait().await;
        });
    }

    #[test]
    fn peer_that_stops_reading_is_redialed() {
        run(async {
            let (peer_listener, addresses) = bind_peer_listener().await;
            let node = TestNode::start_with_timeout(addresses, INACTIVITY_TIMEOUT).await;
            let _never_read = accept_as_peer(&peer_listener, 5).await;
            let outbound = Rc::clone(&node.peers.known.borrow()[&PEER].outbound);
            let frame = Some(Bytes::from(vec![0; 1 << 20]));
            let exchange_messages = async {
                loop {
                    outbound.on_bytes_received();
                    let message = NodeMessage::ForwardReply { call_id: 1, frame: frame.clone() };
                    node.peers.send(PEER, PeerMessage::Node(message), SendMode::Immediate);
                    tokio::time::sleep(INACTIVITY_TIMEOUT / 10).await;
                }
            };
            tokio::select! {
                () = exchange_messages => {}
                _redialed = accept_as_peer(&peer_listener, 5) => {}
            }
            node.scope.abort_all_and_wait().await;
        });
    }

    #[test]
    fn peer_that_connects_with_a_new_incarnation_is_redialed() {
        run(async {
            let (peer_listener, addresses) = bind_peer_listener().await;
            let node = TestNode::start(addresses).await;
            // The connections of the previous incarnation stay open, as after a power failure.
            let _stale = accept_as_peer(&peer_listener, 5).await;
            let (_, _inbound) = node.connect_as_peer(peer_handshake(6)).await;
            let _dialed = accept_as_peer(&peer_listener, 6).await;
            node.scope.abort_all_and_wait().await;
        });
    }

    #[test]
    fn restarted_peer_is_dialed_at_its_new_advertised_address() {
        run(async {
            let (peer_listener, addresses) = bind_peer_listener().await;
            let node = TestNode::start(addresses).await;
            let _stale = accept_as_peer(&peer_listener, 5).await;
            let (_, _inbound) = node
                .connect_as_peer(Handshake {
                    address: peer_listener.local_addr().unwrap().to_string(),
                    ..peer_handshake(5)
                })
                .await;
            let (new_listener, _) = bind_peer_listener().await;
            let address = new_listener.local_addr().unwrap().to_string();
            // The connections of the previous incarnation stay open, as after a power failure.
            let (_, _new_inbound) =
                node.connect_as_peer(Handshake { address: address.clone(), ..peer_handshake(6) }).await;
            let _dialed = accept_as_peer(&new_listener, 6).await;
            let outbound = Rc::clone(&node.peers.known.borrow()[&PEER].outbound);
            wait_until(|| outbound.preferred_address() == address).await;
            node.scope.abort_all_and_wait().await;
        });
    }

    #[test]
    fn advertised_address_is_used_when_the_configured_one_is_stale() {
        run(async {
            let (peer_listener, _) = bind_peer_listener().await;
            let node = TestNode::start(BTreeMap::from([(PEER, CLOSED_PORT.to_owned())])).await;
            let address = peer_listener.local_addr().unwrap().to_string();
            let (_, _inbound) = node.connect_as_peer(Handshake { address, ..peer_handshake(5) }).await;
            let _dialed = accept_as_peer(&peer_listener, 5).await;
            node.scope.abort_all_and_wait().await;
        });
    }

    #[test]
    fn reconnects_back_off_when_the_peer_closes_every_connection() {
        run(async {
            let (peer_listener, addresses) = bind_peer_listener().await;
            let node = TestNode::start(addresses).await;
            let started_at = Instant::now();
            let max_backoff = limits::PEER_RECONNECT_BACKOFF.1;
            // The backoff doubles from 10 ms to 320 ms, for 630 ms in total. A constant backoff would take
            // less than a tenth of that.
            for _ in 0..7 {
                drop(accept_as_peer(&peer_listener, 5).await);
            }
            let elapsed = started_at.elapsed();
            assert!(elapsed >= max_backoff / 2, "{elapsed:?}");
            node.scope.abort_all_and_wait().await;
        });
    }
}
