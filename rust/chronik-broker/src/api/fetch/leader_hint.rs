//! Leader hints (KIP-951). In newer API versions, an error response can name the partition's current leader
//! and its address, so that the client can retry there without a Metadata request.

use std::collections::BTreeSet;

use chronik_metadata::MetaImage;
use chronik_wire::messages::common::{LeaderIdAndEpoch, NodeEndpoint};
use chronik_wire::types::{NodeId, PartitionKey};

use crate::state::cluster::shared_view::SharedView;

/// Returns the id and epoch of the partition's leader, or -1 for both if this node knows no live leader.
pub(crate) fn current_leader_hint(view: &SharedView, key: PartitionKey) -> LeaderIdAndEpoch {
    match view.with(|view| view.live_leader(key)) {
        Some((leader, epoch)) => LeaderIdAndEpoch { leader_id: leader.0, leader_epoch: epoch.0 },
        None => LeaderIdAndEpoch::default(),
    }
}

/// Returns the endpoint of each distinct node in `hints`, as advertised to clients of `listener`.
pub(crate) fn leader_endpoints(
    image: &MetaImage,
    hints: &[LeaderIdAndEpoch],
    listener: Option<&str>,
) -> Vec<NodeEndpoint> {
    let leader_ids: BTreeSet<NodeId> = hints.iter().map(|hint| NodeId(hint.leader_id)).collect();
    leader_ids
        .into_iter()
        .filter_map(|id| image.brokers.get(&id))
        .map(|broker| {
            let endpoint = image.endpoint_of(broker.id, listener).unwrap_or(&broker.endpoint);
            NodeEndpoint {
                node_id: broker.id.0,
                host: endpoint.host.clone(),
                port: i32::from(endpoint.port),
                rack: broker.rack.clone(),
            }
        })
        .collect()
}
