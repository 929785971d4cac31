//! Determines what a node must know about its cluster before it can start: the initial members, and which
//! nodes to contact.
//!
//! There are three cases. A node that has run before reads the initial members from its disk. A joining node
//! queries its join addresses until one responds. Any other node bootstraps a new cluster together with its
//! configured peers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use chronik_broker::stored::read_metadata;
use chronik_log::{Disk, InitialMembers, LogError, NodeIdentity};
use chronik_wire::types::{DirectoryId, NodeId};

use super::admin_client::{AdminClient, Members};
use super::options::{NodeOptions, addresses_of};
use crate::error::NodeError;
use crate::limits;
use crate::network::address::HostPort;
use crate::peers::tcp::PeerSecurity;
use crate::system::random::os_random_u64;

/// What a node knows about the members of its cluster at startup.
pub(super) struct StartupMembership {
    /// The nodes with which the cluster was or will be bootstrapped, sorted by ID.
    pub(super) initial_members: Vec<NodeId>,
    /// Nodes of the running cluster and the addresses of their peer listeners.
    pub(super) contacts: BTreeMap<NodeId, String>,
    /// Whether the disk is empty, and the node will try to bootstrap a cluster.
    pub(super) is_founding: bool,
}

/// Determines the initial members and the contacts of this node, and assigns a directory ID to a new disk.
///
/// A joining node stores the cluster's initial members on its disk, so that the disk can never bootstrap
/// another cluster.
pub(super) fn resolve_membership(
    options: &NodeOptions,
    disk: &Arc<dyn Disk>,
    own_address: Option<&HostPort>,
    security: &PeerSecurity,
) -> Result<StartupMembership, NodeError> {
    let node = options.node;
    let to_node_error = |error: LogError| NodeError::Start { node, problem: error.to_string() };
    let new_directory_id = DirectoryId((u128::from(os_random_u64()) << 64) | u128::from(os_random_u64()));
    chronik_broker::check_identity_or_prepare_new_disk(disk).map_err(to_node_error)?;
    let mut identity = NodeIdentity::open(Arc::clone(disk), new_directory_id, node).map_err(to_node_error)?;
    let own_address = own_address.map_or_else(String::new, HostPort::to_string);
    if !identity.initial_members().is_empty() {
        let initial_members = identity.initial_members().keys().copied().collect();
        let mut contacts = addresses_of(&options.peers);
        // A node whose join was rejected or interrupted has no metadata from which it could learn the addresses.
        if contacts.is_empty()
            && !options.join.is_empty()
            && read_metadata(disk).is_ok_and(|image| image.brokers.is_empty())
        {
            (_, contacts) = discover_cluster(options, own_address, security)?;
        }
        return Ok(StartupMembership { initial_members, contacts, is_founding: false });
    }
    if options.join.is_empty() {
        let initial_members: BTreeSet<NodeId> = options.peers.keys().copied().chain([node]).collect();
        return Ok(StartupMembership {
            initial_members: initial_members.into_iter().collect(),
            contacts: BTreeMap::new(),
            is_founding: true,
        });
    }
    let (initial_members, contacts) = discover_cluster(options, own_address, security)?;
    // The node learns the cluster level from the first heartbeat of a member.
    identity.set_initial_members(initial_members.clone(), identity.levels()).map_err(to_node_error)?;
    Ok(StartupMembership {
        initial_members: initial_members.into_keys().collect(),
        contacts,
        is_founding: false,
    })
}

/// Sends a join request to each join address in turn, and retries until a node responds or the join times
/// out. Returns the initial members and the addresses of the other nodes.
fn discover_cluster(
    options: &NodeOptions,
    own_address: String,
    security: &PeerSecurity,
) -> Result<(InitialMembers, BTreeMap<NodeId, String>), NodeError> {
    let mut client = AdminClient::with_security(&options.join, &options.cluster_name, security.clone())?;
    (client.handshake.from, client.handshake.address) = (options.node, own_address);
    let (started_at, mut logged) = (Instant::now(), String::new());
    loop {
        let error = match client.with_any_node(|_, members| Ok(members)) {
            Ok(Members { responder, initial, mut addresses }) => {
                let address = &addresses[&responder];
                tracing::info!(node = options.node.0, %address, peer = responder.0, "joining a cluster");
                addresses.remove(&options.node);
                return Ok((initial, addresses));
            }
            Err(error) => error,
        };
        if started_at.elapsed() >= limits::JOIN_TIMEOUT {
            let problem = format!("timed out joining the cluster; {error}");
            return Err(NodeError::Start { node: options.node, problem });
        }
        if error != logged {
            tracing::info!(node = options.node.0, "cannot join the cluster yet: {error}");
            logged = error;
        }
        std::thread::sleep(limits::JOIN_RETRY_BACKOFF);
    }
}
