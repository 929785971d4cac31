//! Checks failure detection for blackholed nodes. No connection closes, so the other nodes must rely on their
//! timeouts.

use chronik_wire::types::NodeId;

use crate::coverage::CoverageCounters;
use crate::simulation::links::Links;
use crate::simulation::servers::Servers;

/// Checks, when a blackhole ends, that no node has considered the blackholed node alive for much longer than
/// the peer timeout.
pub(super) fn check_failure_detection(
    servers: &mut Servers,
    links: &Links,
    fault: usize,
    blackholed: NodeId,
    coverage: &CoverageCounters,
    now_us: u64,
) {
    let (mut is_considered_dead, mut violation) = (false, None);
    for (id, node) in servers.running().filter(|(id, _)| !servers.is_frozen(*id)) {
        // A node that joined after the fault began is not affected by it.
        let Some(since_us) = links.blackholed_since_us((blackholed, id), fault) else { continue };
        is_considered_dead |= !node.broker.node().with_cluster_view(|view| view.is_alive(blackholed));
        if node.has_missed_peer_timeout(blackholed, since_us, now_us) {
            violation =
                Some(format!("node {id} considers node {blackholed} alive, blackholed since {since_us} us"));
        }
    }
    if is_considered_dead {
        coverage.record_rare_path("silent_nodes_given_up");
    }
    if let Some(text) = violation {
        servers.auditor.report_violation(text);
    }
}
