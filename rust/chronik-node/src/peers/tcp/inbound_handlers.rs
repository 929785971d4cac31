//! Handles an inbound connection after its handshake: admits the peer, or responds to its admin request.
//!
//! An unknown node is admitted as a joining node if it advertises an address. A known node that advertises a
//! new address has moved, because `claims` has already rejected a second process with its ID.

use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

use chronik_broker::{ControllerError, RemovalError};
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;

use super::addresses::AddressSource;
use super::admin::{AdminRequest, AdminResponse};
use super::backup::BackupTarget;
use super::stream::PeerStream;
use super::{ANY_NODE, Admission, Handshake, HandshakeError, Peers, kafka};
use crate::limits;
use crate::shard::Shard;
use crate::shard::task_scope::TaskScope;

impl Peers {
    /// Admits a peer whose handshake has been validated, and records its advertised address. An unknown node
    /// becomes a joining node. Returns false if another process has taken the ID during the handshake.
    pub(super) fn admit_peer(
        self: &Rc<Self>,
        theirs: &Handshake,
        scope: &Rc<TaskScope>,
    ) -> Result<bool, HandshakeError> {
        let from = theirs.from;
        if from == self.config.node {
            return Err(HandshakeError::IdInUse { from, address: self.config.own_address.clone() });
        }
        if !self.known.borrow().contains_key(&from) {
            if theirs.address.is_empty() {
                return Err(HandshakeError::UnknownNode { from });
            }
            let mut joining = self.joining.borrow_mut();
            if joining.len() >= limits::PEERS_JOINING_MAX {
                return Err(HandshakeError::TooManyJoiningNodes(limits::PEERS_JOINING_MAX));
            }
            joining.insert(from);
            tracing::info!(
                peer = from.0,
                address = theirs.address,
                "connection from a node that is not yet a member"
            );
        }
        if self.outbound(from).is_some_and(|peer| {
            peer.process.borrow().holder().is_some_and(|holder| holder != theirs.incarnation)
        }) {
            return Ok(false);
        }
        self.add_peer(from, AddressSource::PeerItself, &theirs.address, scope);
        // A joining node had no address to probe, and becomes the holder of its ID only now.
        Ok(self
            .outbound(from)
            .is_some_and(|peer| self.decide_claim(&peer, theirs, None) == Admission::Accepted))
    }

    /// Rejects a join request whose node ID belongs to this node, or to a live peer at a different address.
    fn check_id_not_in_use(&self, theirs: &Handshake, shard: &Weak<Shard>) -> Result<(), HandshakeError> {
        let from = theirs.from;
        let in_use = |address: String| Err(HandshakeError::IdInUse { from, address });
        if from == self.config.node {
            return in_use(self.config.own_address.clone());
        }
        let elsewhere = self.outbound(from).filter(|known| !known.has_address(&theirs.address));
        let hosted = shard.upgrade().and_then(|shard| shard.hosted_node(self.config.node));
        let alive = hosted.is_some_and(|hosted| hosted.state.with_cluster_view(|view| view.is_alive(from)));
        match elsewhere.filter(|_| alive) {
            Some(known) => in_use(known.preferred_address()),
            None => Ok(()),
        }
    }

    /// Reads one admin request, executes it and sends the response.
    pub(super) async fn handle_admin_request(
        &self,
        stream: &mut PeerStream,
        requester: &Handshake,
        shard: &Weak<Shard>,
    ) -> Result<(), HandshakeError> {
        let received =
            tokio::time::timeout(limits::PEER_HANDSHAKE_TIMEOUT, AdminRequest::receive(stream)).await;
        let Ok(request) = received else { return Ok(()) };
        let request = request?;
        if let Err(error) = self.handshake_for(requester.from).check_level_support(requester) {
            let reason = match requester.from {
                ANY_NODE => format!("the cluster does not accept admin commands from {}", requester.support),
                _ => error.to_string(),
            };
            tracing::warn!(error = reason, "peer connection rejected");
            return Ok(AdminResponse::Rejected(reason).send(stream).await?);
        }
        let response = match request {
            AdminRequest::Backup => {
                let target = BackupTarget::own(self.config.node, shard);
                return BackupTarget::serve(target, AdminResponse::Accepted(Vec::new()), stream).await;
            }
            AdminRequest::Kafka => return kafka::serve(self.config.node, shard, stream).await,
            AdminRequest::RaiseLevel(level) => self.raise_level(level, shard).await,
            AdminRequest::Join => match self.check_id_not_in_use(requester, shard) {
                Ok(()) => self.handle_join(),
                Err(error) => AdminResponse::Rejected(error.to_string()),
            },
            request => self
                .handle_removal(request, shard)
                .await
                .unwrap_or_else(|| AdminResponse::Rejected("this node is stopping".to_owned())),
        };
        Ok(response.send(stream).await?)
    }

    async fn raise_level(&self, level: Level, shard: &Weak<Shard>) -> AdminResponse {
        let running = shard.upgrade().and_then(|shard| {
            Some((Rc::clone(&shard.hosted_node(self.config.node)?.broker), shard.clock().now_ms()))
        });
        let Some((broker, now_ms)) = running else {
            return AdminResponse::Rejected("this node is stopping".to_owned());
        };
        match broker
            .raise_cluster_level(level, false, now_ms + limits::RAISE_LEVEL_TIMEOUT.as_millis() as u64)
            .await
        {
            Ok(()) => AdminResponse::LevelRaised,
            Err(error) => AdminResponse::Rejected(error.to_string()),
        }
    }

    fn handle_join(&self) -> AdminResponse {
        let initial_members = self.initial_members.borrow().clone();
        if initial_members.is_empty() {
            return AdminResponse::Rejected(format!(
                "node {} has not joined a cluster yet",
                self.config.node
            ));
        }
        AdminResponse::Members { initial_members, nodes: self.member_addresses() }
    }

    /// Returns the addresses of the other members.
    pub(super) fn member_addresses(&self) -> BTreeMap<NodeId, String> {
        let known = self.known.borrow();
        let joining = self.joining.borrow();
        let members = known.iter().filter(|(node, _)| !joining.contains(node));
        members.map(|(node, known)| (*node, known.outbound.preferred_address())).collect()
    }

    /// Handles a request that starts, finishes or cancels a node removal. Returns `None` if this node is
    /// stopping.
    async fn handle_removal(&self, request: AdminRequest, shard: &Weak<Shard>) -> Option<AdminResponse> {
        let (broker, now_ms) = {
            let shard = shard.upgrade()?;
            (Rc::clone(&shard.hosted_node(self.config.node)?.broker), shard.clock().now_ms())
        };
        let deadline_after = |limit: Duration| now_ms + limit.as_millis() as u64;
        let outcome = match request {
            AdminRequest::Join | AdminRequest::RaiseLevel(_) | AdminRequest::Backup | AdminRequest::Kafka => {
                return None;
            }
            AdminRequest::StartRemoval(node) => broker
                .start_removal(node, deadline_after(limits::ADMIN_TIMEOUT))
                .await
                .map(AdminResponse::Accepted),
            AdminRequest::FinishRemoval(node) => {
                match broker.finish_removal(node, deadline_after(limits::REMOVAL_PROGRESS_INTERVAL)).await {
                    Ok(()) => Ok(AdminResponse::Removed),
                    Err(RemovalError::Unfinished(progress)) => {
                        Ok(AdminResponse::Pending(progress.to_string()))
                    }
                    Err(RemovalError::Controller(ControllerError::TimedOut { .. })) => {
                        Ok(AdminResponse::Pending(
                            "waiting for the controller; a majority of the nodes may be down".to_owned(),
                        ))
                    }
                    Err(error) => Err(error),
                }
            }
            AdminRequest::CancelRemoval(node) => broker
                .cancel_removal(node, deadline_after(limits::ADMIN_TIMEOUT))
                .await
                .map(|()| AdminResponse::Accepted(Vec::new())),
        };
        Some(outcome.unwrap_or_else(|error| AdminResponse::Rejected(error.to_string())))
    }
}
