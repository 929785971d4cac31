//! Keeps the set of peers in line with the cluster metadata.
//!
//! A node starts with its configured peers and with those that it learned of when it joined. It then follows
//! the metadata: it dials each registered node, adding the registered address to the candidates, and
//! disconnects from each removed node.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use chronik_broker::NodeState;
use chronik_metadata::MetaImage;
use chronik_wire::types::NodeId;

use super::addresses::AddressSource;
use super::admin::{self, AdminRequest, AdminResponse};
use super::{ANY_NODE, Peers, hash_identifier};
use crate::limits;
use crate::network::address::HostPort;
use crate::shard::task_scope::TaskScope;

/// Updates the peers whenever the metadata image changes, until the node stops.
pub(crate) async fn keep_peers_in_sync(peers: Rc<Peers>, state: Arc<NodeState>, scope: Rc<TaskScope>) {
    scope.spawn(discover_peers(Rc::clone(&peers), Arc::clone(&state), Rc::clone(&scope)));
    let mut images = state.subscribe_image();
    let mut registered = BTreeSet::new();
    loop {
        let image = Arc::clone(&images.borrow_and_update());
        peers.sync_with_metadata(&state, &image, &mut registered, &scope);
        if images.changed().await.is_err() {
            return;
        }
    }
}

impl Peers {
    fn sync_with_metadata(
        self: &Rc<Self>,
        state: &NodeState,
        image: &MetaImage,
        registered: &mut BTreeSet<NodeId>,
        scope: &Rc<TaskScope>,
    ) {
        self.cluster_id.set(image.cluster_id.as_deref().map_or(0, hash_identifier));
        self.set_initial_members(state.membership.initial_members());
        for (node, broker) in image.brokers.iter().filter(|(node, _)| **node != self.config.node) {
            self.joining.borrow_mut().remove(node);
            self.removed.borrow_mut().remove(node);
            if let Some(peer) = &broker.peer {
                let address = HostPort { host: peer.host.clone(), port: peer.port };
                self.add_peer(*node, AddressSource::OtherNodes, &address.to_string(), scope);
            }
        }
        let removed_nodes: Vec<NodeId> =
            registered.iter().filter(|node| !image.brokers.contains_key(node)).copied().collect();
        removed_nodes.into_iter().for_each(|node| self.on_peer_removed(node));
        *registered = image.brokers.keys().copied().filter(|node| *node != self.config.node).collect();
        // Also drop initial members that left before this node started. They are still in its configuration.
        let members = state.membership.other_nodes(image);
        let obsolete = |node: &&NodeId| !members.contains(node) && !self.joining.borrow().contains(node);
        let obsolete: Vec<NodeId> = self.known.borrow().keys().filter(obsolete).copied().collect();
        for node in obsolete {
            self.forget_peer(node);
        }
    }
}

/// Learns peer addresses by sending join requests to the configured join addresses, until this node has
/// registered. This is needed on a restart too, because the addresses that the node learned when it first
/// started may not have been persisted.
///
/// From the second round on, the known peers are queried as well. While this node was down, other nodes,
/// including the leader, may have moved to addresses that it does not know.
async fn discover_peers(peers: Rc<Peers>, state: Arc<NodeState>, scope: Rc<TaskScope>) {
    let mut addresses = peers.config.join_addresses.clone();
    while !state.membership.is_registered() {
        for address in &addresses {
            let response = admin::send_request(
                address,
                peers.handshake_for(ANY_NODE),
                &peers.config.security,
                &AdminRequest::Join,
            )
            .await;
            if let Ok((_, AdminResponse::Members { nodes, .. })) = response {
                for (node, address) in nodes.iter().filter(|(node, _)| **node != peers.config.node) {
                    peers.add_peer(*node, AddressSource::OtherNodes, address, &scope);
                }
            }
        }
        tokio::time::sleep(limits::PEER_DISCOVERY_INTERVAL).await;
        addresses.clone_from(&peers.config.join_addresses);
        addresses.extend(peers.known.borrow().values().map(|known| known.outbound.preferred_address()));
    }
}
