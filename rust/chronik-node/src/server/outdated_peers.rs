//! Keeps a server from starting next to a peer that runs below [`Level::OLDEST`].
//!
//! A start upgrades the data directory (`broker/shard/upgrade.rs`). The node could then neither work with such a peer nor
//! return to the earlier release, so this check runs before the start changes anything.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_broker::stored::read_metadata;
use chronik_log::{Disk, ReadOnlyDisk, read_levels};
use chronik_wire::level::Level;
use futures_util::future::join_all;

use super::admin_client::AdminClient;
use super::options::NodeOptions;
use crate::error::NodeError;
use crate::network::address::HostPort;
use crate::peers::tcp::{HandshakeError, PeerSecurity};

/// Fails if the node has yet to reach [`Level::OLDEST`], and a peer that responds runs below it.
pub(super) fn check(options: &NodeOptions, security: &PeerSecurity) -> Result<(), NodeError> {
    // The start itself reports a directory that cannot be read.
    let disk =
        options.data_dir.as_deref().map(|directory| Arc::new(ReadOnlyDisk::new(directory)) as Arc<dyn Disk>);
    let stored = disk.as_ref().and_then(|disk| read_levels(&**disk).ok().flatten());
    if stored.is_some_and(|stored| stored.active >= Level::OLDEST) {
        return Ok(());
    }
    let others = options.peers.iter().filter(|(node, _)| **node != options.node).map(|(_, address)| address);
    let mut addresses: BTreeSet<String> = others.chain(&options.join).map(HostPort::to_string).collect();
    // Nodes that joined later are only in the metadata.
    if let Some(image) = disk.filter(|_| stored.is_some()).and_then(|disk| read_metadata(&disk).ok()) {
        let others = image.brokers.values().filter(|broker| broker.id != options.node);
        let endpoints = others.filter_map(|broker| broker.peer.clone());
        addresses.extend(endpoints.map(|peer| HostPort { host: peer.host, port: peer.port }.to_string()));
    }
    let client = AdminClient::with_security(&[], &options.cluster_name, security.clone())?;
    let check_peer = async |address: &String| {
        let theirs = client.fetch_handshake(address).await;
        match theirs.and_then(|theirs| theirs.check_not_at_lower_level()) {
            Err(error @ (HandshakeError::PeerAtLowerLevel { .. } | HandshakeError::NoLevel)) => {
                Err(NodeError::OutdatedPeer {
                    node: options.node,
                    address: address.clone(),
                    problem: error.to_string(),
                })
            }
            _ => Ok(()),
        }
    };
    client.runtime.block_on(join_all(addresses.iter().map(check_peer))).into_iter().collect()
}
