//! Selects the follower that a consumer in a given rack should fetch from (KIP-392).
//!
//! A consumer that is redirected to a dead or lagging follower stops receiving records. A follower therefore
//! qualifies only if it is alive, active in the Raft group and in the ISR, and can be expected to pass the read gate.

use std::collections::BTreeMap;

use chronik_replica::{FollowerProgress, ReadView};
use chronik_wire::types::NodeId;

/// The rack ids from which a preferred read replica is chosen (KIP-392).
#[derive(Debug, PartialEq)]
pub(crate) struct RackInfo {
    /// The `rack_id` of the Fetch request.
    pub(crate) client_rack: String,
    /// This node's `broker.rack`.
    pub(crate) local_rack: Option<String>,
    /// The rack of each live node that has one.
    pub(crate) live_node_racks: BTreeMap<NodeId, String>,
}

/// Returns the most caught-up qualifying follower in the client's rack, or `None` if this node should serve the
/// consumer itself. Only an established leader, one that has applied an entry of its own term, redirects consumers.
pub(super) fn select_preferred_replica(view: &ReadView, racks: &RackInfo) -> Option<NodeId> {
    followers_in_rack(view, racks)
        .filter(|follower| {
            view.is_established_leader && follower.active && follower.in_sync && follower.can_serve_reads
        })
        .max_by_key(|follower| (follower.matched, std::cmp::Reverse(follower.node)))
        .map(|follower| follower.node)
}

/// Returns the live followers in the client's rack, if this node is the leader and is in another rack.
pub(super) fn followers_in_rack<'a>(
    view: &'a ReadView,
    racks: &'a RackInfo,
) -> impl Iterator<Item = &'a FollowerProgress> {
    let rack = Some(&racks.client_rack);
    let is_closer = move |follower: &&FollowerProgress| {
        racks.local_rack.as_ref() != rack && racks.live_node_racks.get(&follower.node) == rack
    };
    view.followers.iter().filter(is_closer)
}
