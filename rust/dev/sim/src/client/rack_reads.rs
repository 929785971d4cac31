//! Checks that a consumer with a rack is served in a healthy cluster. A leader and a distant follower must not
//! redirect the consumer to each other indefinitely (KIP-392).

use std::rc::Rc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;

use super::{Client, TopicPartition, Workload};
use crate::random::Random;

/// Maximum number of redirects before a consumer is served. One is normal, and an election may add a few.
const REDIRECTS_MAX: usize = 8;
/// The `max_wait_ms` of the fetches. It is shorter than the longest round trip between nodes.
const WAIT_MS: u64 = 100;

/// Fetches the end of each partition once from the rack of each of its listed nodes.
pub(crate) async fn read_from_every_rack(
    workload: Rc<Workload>,
    replicas: Vec<(TopicPartition, Vec<NodeId>)>,
    random: Random,
) {
    let client = Client::new(&workload, "rack-consumer", None, random);
    for (partition, nodes) in &replicas {
        for node in nodes {
            follow_redirects(&client, partition, nodes, &format!("rack-{}", node.0)).await;
        }
    }
}

async fn follow_redirects(client: &Client, partition: &TopicPartition, nodes: &[NodeId], rack: &str) {
    let offset = client.workload.observations.observed_end_offset(partition);
    let mut preferred = None;
    let mut redirects = 0;
    while redirects <= REDIRECTS_MAX {
        let Some(node) = preferred.take().or_else(|| client.random.pick(nodes).copied()) else { return };
        match client.fetch(partition, node, offset, WAIT_MS, rack).await {
            Ok(fetched) if fetched.preferred.is_some() => {
                preferred = fetched.preferred;
                redirects += 1;
            }
            // OFFSET_OUT_OF_RANGE comes from a replica that has passed the read gate.
            Ok(_) | Err(ErrorCode::OFFSET_OUT_OF_RANGE) => {
                return client.workload.observations.record_rare_path("distant_racks_served");
            }
            Err(_) => client.back_off().await,
        }
    }
    client.report_violation(&format!(
        "a consumer of {} in {rack} was redirected {redirects} times in a healthy cluster",
        partition.key
    ));
}
