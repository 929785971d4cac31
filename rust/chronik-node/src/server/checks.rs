//! The checks of a start that neither bind a port nor write a file. `chronik-server --check` runs the same ones.

use std::collections::BTreeMap;
use std::path::Path;

use chronik_broker::Profile;
use chronik_log::{ReadOnlyDisk, read_owner};
use chronik_metadata::config_catalogue;
use chronik_wire::types::NodeId;

use super::options::NodeOptions;
use super::second_cluster;
use crate::client_security::ClientSecurity;
use crate::error::NodeError;
use crate::network::address::HostPort;
use crate::network::kafka_listeners::{KafkaListener, kafka_listeners};
use crate::peers::tcp::PeerSecurity;
use crate::security_review::review_security;
use crate::system::data_dir::check_data_dir;

/// What the checks have parsed and loaded.
pub(super) struct CheckedOptions {
    pub(super) config: BTreeMap<String, String>,
    pub(super) warnings: Vec<String>,
    pub(super) profile: Profile,
    pub(super) named: Vec<KafkaListener>,
    pub(super) security: ClientSecurity,
    pub(super) peer_security: PeerSecurity,
}

pub(super) fn check(options: &NodeOptions) -> Result<CheckedOptions, NodeError> {
    options.validate()?;
    let (config, warnings) =
        config_catalogue::check_broker_config(&options.config).map_err(NodeError::InvalidConfig)?;
    let profile =
        options.profile.with_config(&config).map_err(|error| NodeError::InvalidOption(error.to_string()))?;
    let named = kafka_listeners(&config).map_err(NodeError::InvalidOption)?;
    review_security(&config, options.raft.is_some()).map_err(NodeError::InvalidConfig)?;
    let security = ClientSecurity::read(&config, None, &named).map_err(NodeError::InvalidOption)?;
    let peer_security = PeerSecurity::read(&config).map_err(NodeError::InvalidOption)?;
    check_listeners(options, &named).map_err(NodeError::InvalidOption)?;
    if let Some(directory) = &options.data_dir {
        check_directory(directory, options.node)?;
    }
    Ok(CheckedOptions { config, warnings, profile, named, security, peer_security })
}

/// Checks the listeners after the first, which `options` describes.
fn check_listeners(options: &NodeOptions, named: &[KafkaListener]) -> Result<(), String> {
    let pinned = options.pinned_port.map(|port| HostPort { port, ..options.kafka.clone() });
    let optional = [&pinned, &options.raft, &options.http, &options.schema_registry];
    let mut taken: Vec<&HostPort> = optional.into_iter().flatten().chain([&options.kafka]).collect();
    for KafkaListener { name, bind, advertised, .. } in named.iter().skip(1) {
        if advertised.is_none() && bind.is_unspecified() {
            return Err(format!(
                "listener {name} is bound to {bind}, which is not a routable address; set its address in \
                 advertised.listeners"
            ));
        }
        if taken.iter().any(|other| other.collides_with(bind)) {
            return Err(format!(
                "listener {name} is bound to {bind}, which this node also uses for another listener; change \
                 one of the ports"
            ));
        }
        taken.push(bind);
    }
    Ok(())
}

fn check_directory(directory: &Path, node: NodeId) -> Result<(), NodeError> {
    let failed = |problem| NodeError::DataDirectory { path: directory.display().to_string(), problem };
    check_data_dir(directory).map_err(failed)?;
    // A corrupt identity is reported when the node opens it.
    if let Ok(Some(owner)) = read_owner(&ReadOnlyDisk::new(directory))
        && owner != node
    {
        return Err(failed(format!(
            "it belongs to node {owner}, but this is node {node}; start with node id {owner}, or give node {node} \
             its own directory"
        )));
    }
    second_cluster::check_marker(directory).map_err(|problem| NodeError::Start { node, problem })
}
