//! Simulates nodes that run different releases. The previous release is the current broker, limited to a
//! lower cluster level.

use chronik_log::UnsyncedPolicy;
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;

use super::crashes;
use crate::coverage::CoverageCounters;
use crate::simulation::servers::Servers;

/// Stops a node and installs the release that supports up to `max_level`. Returns false if that release is
/// already installed.
pub(super) fn install_release(servers: &mut Servers, id: NodeId, max_level: Level) -> bool {
    if servers.get(id).is_none_or(|server| server.max_level == max_level) {
        return false;
    }
    servers.kill(id, UnsyncedPolicy::Keep);
    servers.update_each(&[id], |server| server.max_level = max_level)
}

/// Starts the installed release. If it rejects the disk, the operator returns to the current release.
pub(super) fn start_installed_release(servers: &mut Servers, id: NodeId, coverage: &CoverageCounters) {
    crashes::restart(servers, id);
    if servers.get(id).is_some_and(|server| !server.can_release_open_disk()) {
        coverage.record_rare_path("rollbacks_rejected");
        if servers.node(id).is_some() {
            servers
                .auditor
                .report_violation(format!("node {id} runs the previous release on a disk of a higher level"));
        }
        install_release(servers, id, Level::LATEST);
        servers.start(id);
    }
}

/// Returns whether the peer handshake would connect two nodes. Reports a violation if the cluster level rose
/// while one of the nodes runs the previous release.
pub(in crate::simulation) fn check_release_compatibility(
    servers: &mut Servers,
    (from, to): (NodeId, NodeId),
) -> bool {
    let is_previous = |id: &NodeId| servers.get(*id).is_some_and(|server| server.max_level < Level::LATEST);
    let Some((previous, other)) = [(from, to), (to, from)].into_iter().find(|(id, _)| is_previous(id)) else {
        return true;
    };
    let Some(levels) =
        servers.node(other).map(|node| *node.broker.node().membership.subscribe_levels().borrow())
    else {
        return true;
    };
    // A node that has lost its disk no longer knows which cluster level is required and can start on the
    // previous release, so nodes whose disk ever failed are exempt.
    let has_run_without_data_loss = servers.node(previous).is_some()
        && servers.get(previous).is_some_and(|server| !server.disk.has_ever_failed());
    // A removed node runs until the operator stops it.
    let is_removed = servers.newest_image().is_some_and(|image| image.is_removed_from_cluster(previous));
    if levels.active > Level::OLDEST && has_run_without_data_loss && !is_removed {
        servers
            .auditor
            .report_violation(format!("the level rose although node {previous} runs the previous release"));
    }
    levels.required <= Level::OLDEST
}
