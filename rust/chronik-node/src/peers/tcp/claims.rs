//! Keeps a second process with a peer's ID out, in both directions of dialing. [`chronik_broker::PeerProcess`] decides;
//! this module probes the peer's addresses for it, and logs the result.
//!
//! A probe is a handshake without a target node, to which every release responds without admitting the dialer.

use std::future::poll_fn;
use std::task::Poll;

use chronik_broker::ClaimDecision;
use chronik_wire::types::NodeId;

use super::handshake::Admission;
use super::inactivity::wait_for_inactivity;
use super::outbound::{IdConflict, Outbound};
use super::{ANY_NODE, Handshake, Peers, dial};
use crate::limits;

impl Peers {
    /// Decides about a process that has dialed this node.
    pub(super) async fn check_inbound_claim(&self, peer: &Outbound, theirs: &Handshake) -> Admission {
        if peer.process.borrow().holder() == Some(theirs.incarnation) {
            return Admission::Accepted;
        }
        let mut addresses = peer.addresses.borrow().in_probe_order();
        addresses.retain(|address| !peer.process.borrow().avoids(address));
        let probed = self.probe(peer.peer, &addresses).await;
        self.decide_claim(peer, theirs, probed)
    }

    /// Returns whether this node and the process that it has dialed at `address` admit each other.
    pub(super) async fn check_dialed_process(
        &self,
        peer: &Outbound,
        address: &str,
        theirs: &Handshake,
    ) -> bool {
        if theirs.admission != Admission::Accepted {
            self.on_rejected(peer, address, theirs);
            return false;
        }
        peer.process.borrow_mut().on_admitted_by(&theirs.address);
        let is_holder = peer.process.borrow().holder() == Some(theirs.incarnation);
        let previous = peer.addresses.borrow().last_connected().filter(|last| !is_holder && last != address);
        let probed = self.probe(peer.peer, previous.as_slice()).await.unwrap_or(theirs.incarnation);
        self.decide_claim(peer, theirs, Some(probed)) == Admission::Accepted
    }

    /// Passes a claim to the state machine, and disconnects the previous holder if the claimant replaces it.
    pub(super) fn decide_claim(&self, peer: &Outbound, theirs: &Handshake, probed: Option<u64>) -> Admission {
        let timeout_ms =
            self.config.inactivity_timeout.as_millis() as u64 / limits::PEER_INACTIVITY_TIMEOUT_FACTOR;
        let previous = peer.process.borrow().holder();
        let decision =
            peer.process.borrow_mut().on_claim(theirs.incarnation, probed, self.now_ms(), timeout_ms);
        let (node, address, known) = (peer.peer, &theirs.address, peer.preferred_address());
        match decision {
            ClaimDecision::Admitted => {
                if previous != Some(theirs.incarnation) {
                    self.close_inbound(node);
                }
                Admission::Accepted
            }
            ClaimDecision::Deferred => {
                if peer.should_log(IdConflict::PeerDeferred) {
                    tracing::info!(
                        "a new process of node {node}, which advertises {address}, must wait because the previous one \
                         is still connected; stop one of them if both are running"
                    );
                }
                Admission::Deferred
            }
            ClaimDecision::Duplicate => {
                if peer.should_log(IdConflict::PeerRejected) {
                    tracing::warn!(
                        "duplicate node id: rejected a process that advertises {address}, because node {node} was \
                         already running at {known}; stop the copy, or, to move the node, stop the old process and \
                         then restart the new one"
                    );
                }
                Admission::Duplicate
            }
        }
    }

    fn on_rejected(&self, peer: &Outbound, address: &str, theirs: &Handshake) {
        if theirs.admission == Admission::Duplicate {
            peer.process.borrow_mut().on_rejected_by(address, &theirs.address);
            self.log_own_rejection(peer, address);
        } else if peer.should_log(IdConflict::SelfDeferred) {
            tracing::info!(
                "node {} at {address} is still connected to another process of node {}; retrying; stop one of them \
                 if both are running",
                peer.peer,
                self.config.node
            );
        }
    }

    pub(super) fn log_own_rejection(&self, peer: &Outbound, address: &str) {
        if peer.should_log(IdConflict::SelfRejected) {
            tracing::warn!(
                "duplicate node id: node {} at {address} rejected this process, because node {} was already running; \
                 if this is a copy, stop it and make a separate cluster with `chronik-server restore`; otherwise \
                 stop the other process and then restart this one",
                peer.peer,
                self.config.node
            );
        }
    }

    /// Returns the incarnation of `node` at the first of `addresses` at which it responds in time. They are probed
    /// concurrently, so that a dead address does not hide a live one.
    async fn probe(&self, node: NodeId, addresses: &[String]) -> Option<u64> {
        let own = self.handshake_for(ANY_NODE);
        let probe_one = async |address: &String| {
            tokio::select! {
                biased;
                dialed = dial::dial(address, &own, &self.config.security) => {
                    dialed.ok().filter(|(_, theirs)| theirs.from == node).map(|(_, theirs)| theirs.incarnation)
                }
                // Unlike a plain timeout, this does not expire because of a pause of this process.
                () = wait_for_inactivity(limits::PEER_PROBE_TIMEOUT, || 0) => None,
            }
        };
        let mut probes: Vec<_> =
            addresses.iter().map(|address| (Box::pin(probe_one(address)), Poll::Pending)).collect();
        poll_fn(|context| {
            for (probe, result) in probes.iter_mut().filter(|(_, result)| result.is_pending()) {
                *result = probe.as_mut().poll(context);
            }
            let mut results = probes.iter().map(|(_, result)| *result);
            results.find(|result| *result != Poll::Ready(None)).unwrap_or(Poll::Ready(None))
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::testing::{
        CLOSED_PORT, PEER, TestNode, accept_as_peer, bind_peer_listener, is_closed, peer_handshake, run,
        wait_until,
    };
    use super::*;

    #[test]
    fn clone_is_rejected_although_it_advertises_the_address_of_the_original() {
        run(async {
            let (listener, addresses) = bind_peer_listener().await;
            let clone = Handshake { address: addresses[&PEER].clone(), ..peer_handshake(6) };
            let node = TestNode::start(addresses).await;
            let _dialed = accept_as_peer(&listener, 5).await;
            let respond_to_probe = async {
                let (mut probe, _) = listener.accept().await.unwrap();
                peer_handshake(5).send(&mut probe).await.unwrap();
                probe
            };
            let ((response, mut stream), _probe) =
                tokio::join!(node.connect_as_peer(clone), respond_to_probe);
            assert!(response.admission == Admission::Duplicate && is_closed(&mut stream).await);
            node.scope.abort_all_and_wait().await;
        });
    }

    #[test]
    fn dialed_process_does_not_displace_a_peer_that_is_sending() {
        run(async {
            let (listener, addresses) = bind_peer_listener().await;
            let node = TestNode::start(BTreeMap::from([(PEER, CLOSED_PORT.to_owned())])).await;
            let original = Handshake { address: addresses[&PEER].clone(), ..peer_handshake(5) };
            let (_, inbound) = node.connect_as_peer(original).await;
            let peer = node.peers.outbound(PEER).unwrap();
            // The test node has no shard to which it could deliver real messages.
            peer.process.borrow_mut().on_contact(node.peers.now_ms());
            assert!(is_closed(&mut accept_as_peer(&listener, 6).await).await);
            drop(inbound);
            wait_until(|| node.peers.inbound_open.get() == 0).await;
            let _dialed = accept_as_peer(&listener, 6).await;
            wait_until(|| peer.process.borrow().holder() == Some(6)).await;
            node.scope.abort_all_and_wait().await;
        });
    }
}
