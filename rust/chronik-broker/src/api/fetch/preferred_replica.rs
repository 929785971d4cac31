//! Selects the follower that a consumer in a given rack should fetch from (KIP-392).
//!
//! A consumer that is redirected to a dead or lagging follower stops receiving records. A follower therefore
//! qualifies only if it is alive, active in the Raft group and in the ISR.

use chronik_replica::{ReadView, Role};
use chronik_wire::types::NodeId;

/// Returns the most caught-up qualifying follower in `rack`, or `None` if this node should serve the consumer
/// itself.
///
/// This node redirects consumers only if it is in another rack and is an established leader, that is, it has
/// applied an entry of its own term. `rack_of` must return `None` for nodes that are not alive.
pub(crate) fn select_preferred_replica(
    view: &ReadView,
    rack: &str,
    local_rack: Option<&str>,
    rack_of: impl Fn(NodeId) -> Option<String>,
) -> Option<NodeId> {
    if view.role != Role::Leader || !view.is_established_leader || rack.is_empty() || local_rack == Some(rack)
    {
        return None;
    }
    view.followers
        .iter()
        .filter(|follower| follower.active && follower.in_sync)
        .filter(|follower| rack_of(follower.node).as_deref() == Some(rack))
        .max_by_key(|follower| (follower.matched, std::cmp::Reverse(follower.node)))
        .map(|follower| follower.node)
}
