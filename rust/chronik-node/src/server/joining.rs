//! What has to be known of the cluster before a node can start: the nodes it was bootstrapped with, and where to begin.
//!
//! A node that was there before has the list on its disk. One that joins asks the nodes it was told of until one
//! answers. Anyone else bootstraps the cluster together with its configured peers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use chronik_log::{Disk, InitialMembers, LogError, NodeIdentity, StoredLevels};
use chronik_wire::level::{Level, LevelSupport};
use chronik_wire::types::{DirectoryId, NodeId};

use super::{NodeOptions, addresses_of};
use crate::error::NodeError;
use crate::limits;
use crate::network::address::HostPort;
use crate::peers::tcp::admin::{self, AdminRequest, AdminResponse};
use crate::peers::tcp::{ANY_NODE, Handshake, PeerSecurity, key_of};
use crate::system::random::os_random_u64;

/// Whom a node begins with.
pub(super) struct Company {
    /// The nodes that the cluster was, or is to be, bootstrapped with, in order.
    pub(super) initial_members: Vec<NodeId>,
    /// Nodes of a running cluster and where they are called.
    pub(super) contacts: BTreeMap<NodeId, String>,
}

/// Finds out whom this node begins with. A disk that is new gets its id here, and one that joins a cluster is told of
/// the disks the cluster was bootstrapped with: it can never bootstrap another one.
pub(super) fn find_company(
    options: &NodeOptions,
    disk: &Arc<dyn Disk>,
    own_address: Option<&HostPort>,
    security: &PeerSecurity,
) -> Result<Company, NodeError> {
    let node = options.node;
    let unusable = |error: LogError| match (error, &options.data_dir) {
        (LogError::DiskOfAnotherNode { owner, .. }, Some(folder)) => NodeError::DataDirectory {
            path: folder.display().to_string(),
            problem: format!(
                "it belongs to node {owner}, but this is node {node}; start with node id {owner}, or give \
                 node {node} its own directory"
            ),
        },
        (error, _) => NodeError::Start { node, problem: error.to_string() },
    };
    let fresh = DirectoryId((u128::from(os_random_u64()) << 64) | u128::from(os_random_u64()));
    chronik_broker::check_identity(disk).map_err(unusable)?;
    let mut identity = NodeIdentity::open(Arc::clone(disk), fresh, node).map_err(unusable)?;
    if !identity.members().is_empty() {
        let initial_members = identity.members().keys().copied().collect();
        return Ok(Company { initial_members, contacts: addresses_of(&options.peers) });
    }
    if options.join.is_empty() {
        let initial_members: BTreeSet<NodeId> = options.peers.keys().copied().chain([node]).collect();
        return Ok(Company {
            initial_members: initial_members.into_iter().collect(),
            contacts: BTreeMap::new(),
        });
    }
    let own_address = own_address.map_or_else(String::new, HostPort::to_string);
    let (initial_members, contacts) = discover_cluster(options, own_address, security)?;
    // The node learns the cluster level from the first heartbeat of a member.
    identity.set_members(initial_members.clone(), identity.levels()).map_err(unusable)?;
    Ok(Company { initial_members: initial_members.into_keys().collect(), contacts })
}

/// Asks every address in turn until somebody says who belongs to the cluster.
fn discover_cluster(
    options: &NodeOptions,
    own_address: String,
    security: &PeerSecurity,
) -> Result<(InitialMembers, BTreeMap<NodeId, String>), NodeError> {
    let runtime = runtime()?;
    let own = admin_handshake(options.node, &options.cluster_name, own_address);
    let begun = Instant::now();
    let mut last = String::new();
    loop {
        let before = std::mem::take(&mut last);
        for address in options.join.iter().map(HostPort::to_string) {
            match runtime.block_on(admin::send_request(&address, own.clone(), security, &AdminRequest::Join))
            {
                Ok((there, AdminResponse::Members { initial_members, mut nodes })) => {
                    tracing::info!(node = options.node.0, %address, there = there.0, "joining a cluster");
                    nodes.insert(there, address);
                    nodes.remove(&options.node);
                    return Ok((initial_members, nodes));
                }
                Ok((_, AdminResponse::No(reason))) => last = format!("{address}: {reason}"),
                Ok(_) => last = format!("{address} sent an unexpected response"),
                Err(error) => last = format!("{address}: {error}"),
            }
        }
        if last != before {
            tracing::info!(node = options.node.0, "cannot join the cluster yet: {last}");
        }
        if begun.elapsed() >= limits::JOIN_TIMEOUT {
            let problem = format!("timed out joining the cluster; {last}");
            return Err(NodeError::Start { node: options.node, problem });
        }
        runtime.block_on(async { tokio::time::sleep(limits::JOIN_RETRY_BACKOFF).await });
    }
}

/// What somebody says of itself who is not a peer yet. Its incarnation is that of no node.
pub(super) fn admin_handshake(from: NodeId, cluster_name: &str, address: String) -> Handshake {
    Handshake {
        cluster_key: key_of(cluster_name),
        cluster_id: 0,
        from,
        to: ANY_NODE,
        incarnation: 0,
        address,
        removed: false,
        support: LevelSupport::CURRENT,
        levels: StoredLevels::at(Level::V1),
    }
}

pub(super) fn runtime() -> Result<tokio::runtime::Runtime, NodeError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|source| NodeError::System { what: "a timer", source })
}
