//! `chronik-server level`: prints the release and level of every node, and raises the cluster level, which
//! determines the disk and peer formats that nodes may write.
//!
//! Like `remove`, it connects to the Raft listeners, so it needs the cluster's secret or a node certificate
//! instead of user credentials. A single node without a Raft listener is reached through its Kafka listener,
//! as in `health`.

use std::error::Error;

use chronik_broker::CLUSTER_LEVEL_FEATURE;
use chronik_node::{AdminClient, HostPort, NodeOptions, NodeRelease};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::level::Level;
use chronik_wire::messages::update_features::FeatureUpdateKey;
use chronik_wire::messages::{ApiVersionsRequest, UpdateFeaturesRequest};

use crate::health::{self, HealthError};
use crate::layers::Source;
use crate::settings::Settings;
use crate::{output, serve, table};

/// The first version of ApiVersions that lists features.
const API_VERSIONS_VERSION: i16 = 3;
const UPDATE_FEATURES_VERSION: i16 = 1;

/// Raises the cluster level if `raise` is set, then prints the state of the cluster.
pub(crate) fn run(settings: &Settings, raise: bool) -> Result<(), Box<dyn Error>> {
    let options = serve::node_options(settings);
    let addresses = raft_addresses(settings, &options);
    let report = if addresses.is_empty() {
        run_on_single_node(settings, raise)?
    } else {
        let mut client = AdminClient::new(&addresses, &options)?;
        if raise {
            client.raise_level()?;
        }
        let nodes = client.fetch_node_releases()?;
        format!("{}\n{}\n", format_node_table(&nodes), format_summary(&nodes))
    };
    Ok(output::write_stdout(&report)?)
}

/// Returns the Raft listeners through which a command reaches the cluster. A single node may have none.
pub(crate) fn raft_addresses(settings: &Settings, options: &NodeOptions) -> Vec<HostPort> {
    let mut addresses: Vec<HostPort> = options.join.iter().chain(options.peers.values()).cloned().collect();
    // Use the default Raft address only as a last resort, because it may belong to another cluster on this machine.
    if addresses.is_empty() || settings.raft.as_ref().is_some_and(|raft| raft.source != Source::Default) {
        // The options have 127.0.0.1 instead of `localhost`, for which the node's certificate may not be valid.
        addresses.extend(settings.raft_advertised.clone().or_else(|| options.raft.clone()));
    }
    addresses
}

fn format_node_table(nodes: &[NodeRelease]) -> String {
    let mut rows = vec![["node", "level", "release"].map(str::to_owned)];
    for NodeRelease { node, address, levels } in nodes {
        let (level, release) = match levels {
            Ok((support, stored)) => (stored.active.to_string(), support.to_string()),
            Err(error) => ("-".to_owned(), format!("not reachable at {address}: {error}")),
        };
        rows.push([node.to_string(), level, release]);
    }
    table::align_columns(&rows)
}

/// Describes the cluster level and what the operator can do next.
fn format_summary(nodes: &[NodeRelease]) -> String {
    let reachable = || nodes.iter().filter_map(|node| node.levels.as_ref().ok());
    let Some(stored) = reachable().map(|(_, stored)| *stored).reduce(chronik_log::StoredLevels::merged)
    else {
        return "No node is reachable.".to_owned();
    };
    let (level, latest) = (stored.active, Level::LATEST);
    let is_capable =
        |node: &&NodeRelease| node.levels.as_ref().is_ok_and(|(support, _)| support.includes(latest));
    let blocking_nodes: Vec<String> =
        nodes.iter().filter(|node| !is_capable(node)).map(|node| node.node.to_string()).collect();
    let next_step = if stored.required > level {
        format!(" A rise to level {} has begun and completes when all nodes support it.", stored.required)
    } else if level >= latest {
        String::new()
    } else if blocking_nodes.is_empty() {
        format!(
            " All nodes support level {latest}. It rises by itself, unless chronik.level.rise.delay.ms holds it; \
             --raise raises it now."
        )
    } else {
        format!(" To reach level {latest}, upgrade or start these nodes: {}.", blocking_nodes.join(", "))
    };
    format!("The cluster is at level {level}.{next_step}")
}

fn run_on_single_node(settings: &Settings, raise: bool) -> Result<String, Box<dyn Error>> {
    let describe_error = |error: HealthError| match error {
        HealthError::NoPlaintextListener => format!(
            "this node has neither a Raft listener nor a plaintext Kafka listener; use a Kafka admin client to \
             describe or update the feature {CLUSTER_LEVEL_FEATURE}"
        ),
        other => other.to_string(),
    };
    if raise {
        let feature = CLUSTER_LEVEL_FEATURE.to_owned();
        let update = FeatureUpdateKey {
            feature,
            max_version_level: Level::LATEST.0.cast_signed(),
            ..Default::default()
        };
        let request = UpdateFeaturesRequest { feature_updates: vec![update], ..Default::default() };
        let (_, response) =
            health::send_request(settings, UPDATE_FEATURES_VERSION, request).map_err(describe_error)?;
        if response.error_code != ErrorCode::NONE {
            let reason = response.error_message.unwrap_or_else(|| response.error_code.to_string());
            return Err(format!("cannot raise the level: {reason}").into());
        }
    }
    let request = ApiVersionsRequest::from_software("chronik-server");
    let (_, versions) =
        health::send_request(settings, API_VERSIONS_VERSION, request).map_err(describe_error)?;
    let feature = versions.finalized_features.iter().find(|feature| feature.name == CLUSTER_LEVEL_FEATURE);
    Ok(match feature {
        Some(feature) => format!("The cluster is at level {}.\n", feature.max_version_level),
        None => "The node reports no level: it presents an older Kafka release.\n".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use chronik_log::StoredLevels;
    use chronik_node::NodeId;
    use chronik_wire::level::LevelSupport;

    use super::*;

    #[test]
    fn summary_lists_the_nodes_that_prevent_raising_the_level() {
        let node = |id, levels| NodeRelease { node: NodeId(id), address: "host:1".to_owned(), levels };
        let previous = LevelSupport { max: Level::OLDEST, ..LevelSupport::CURRENT };
        let stored = StoredLevels::at(Level::OLDEST);
        let nodes = [
            node(1, Ok((LevelSupport::CURRENT, stored))),
            node(2, Ok((previous, stored))),
            node(3, Err("connection refused".to_owned())),
        ];
        assert!(format_summary(&nodes).ends_with("upgrade or start these nodes: 2, 3."));
        assert!(format_summary(&nodes[..1]).ends_with("--raise raises it now."));
        assert!(
            format_node_table(&nodes).contains("2     8      release 0.9.0, which supports only level 8\n")
        );
    }
}
