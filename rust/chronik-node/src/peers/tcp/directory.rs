//! Whom a node calls: the nodes it was configured with or has heard of, and those that the metadata knows.
//!
//! Follows the metadata for as long as the node runs. Who has registered is called at the address it has registered;
//! who was removed is parted from.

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

/// Keeps the connections as the metadata says.
pub(crate) async fn follow_metadata(peers: Rc<Peers>, state: Arc<NodeState>, scope: Rc<TaskScope>) {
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
        *self.initial_members.borrow_mut() = state.membership.initial_members();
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
        // Initial members that left before this node was started are still in its configuration.
        let members = state.membership.other_nodes(image);
        let obsolete = |node: &&NodeId| !members.contains(node) && !self.joining.borrow().contains(node);
        let obsolete: Vec<NodeId> = self.known.borrow().keys().filter(obsolete).copied().collect();
        for node in obsolete {
            self.forget_peer(node);
        }
    }
}

/// Asks the nodes that this one was told to join who belongs to the cluster, until it belongs to it itself. What it was
/// told when it first started may be on no disk yet.
///
/// Its peers are asked as well once they have had the time to take it in: a node that was away may know none of the
/// places to which others have moved meanwhile, the leader among them.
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
        addresses.extend(peers.known.borrow().values().map(|known| known.outbound.address()));
    }
}
