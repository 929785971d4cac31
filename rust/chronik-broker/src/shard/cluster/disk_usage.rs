//! Collects the free space and the replica sizes of nodes, for the check of a removal or a reassignment.

use chronik_metadata::MetaImage;
use chronik_metadata::removal::DiskUsage;
use chronik_wire::messages::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResult};
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};

use crate::shard::internal_rpc::peer_requests::PeerRequests;

/// The first version that reports the free disk space.
const DESCRIBE_LOG_DIRS_VERSION: i16 = 4;

/// Queries `nodes` concurrently, so that one that does not respond leaves the others their time. `own` is this node.
pub(crate) async fn collect(
    peers: &PeerRequests,
    own: NodeId,
    nodes: &[NodeId],
    image: &MetaImage,
    deadline_ms: u64,
) -> DiskUsage {
    let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
    let asked = [own].into_iter().chain(nodes.iter().copied().filter(|node| *node != own));
    let call = |node| (node, peers.call_node(node, DESCRIBE_LOG_DIRS_VERSION, &request, deadline_ms));
    let responses: Vec<_> = asked.map(call).collect();
    let mut usage = DiskUsage::default();
    for (node, response) in responses {
        match response.await.and_then(|mut response| response.results.pop()) {
            Some(disk) => add_disk(&mut usage, node, &disk, image),
            None => drop(usage.unresponsive.insert(node)),
        }
    }
    usage
}

fn add_disk(usage: &mut DiskUsage, node: NodeId, disk: &DescribeLogDirsResult, image: &MetaImage) {
    // A node without a volume reports -1.
    usage.free_bytes.extend(u64::try_from(disk.usable_bytes).map(|bytes| (node, bytes)));
    for described in &disk.topics {
        let Some(topic) = image.topic(&described.name) else { continue };
        for replica in &described.partitions {
            let key = PartitionKey::new(topic.id, PartitionIndex(replica.partition_index));
            usage.replica_bytes.insert((key, node), u64::try_from(replica.partition_size).unwrap_or(0));
        }
    }
}
