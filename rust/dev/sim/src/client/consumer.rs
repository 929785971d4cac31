//! A consumer that tries any node, unlike those in `library_consumer`. It has a rack, follows preferred read replicas
//! (KIP-392), backs off after errors, and resets its position after OFFSET_OUT_OF_RANGE.

use std::rc::Rc;

use chronik_history::EARLIEST;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;

use super::{Client, TopicPartition};

/// Reads one random partition from its log start offset until the workload closes.
pub(super) async fn consume(client: Client, partitions: Rc<[TopicPartition]>) {
    let Some(partition) = client.random.pick(&partitions).cloned() else { return };
    let rack = format!("rack-{}", client.random_node().0);
    let mut node = client.random_node();
    let mut position = None;
    while !client.is_closing() {
        let offset = match position {
            Some(offset) => offset,
            None => {
                let Some(start) = client.list_offset(&partition, node, EARLIEST).await else {
                    client.back_off().await;
                    node = client.random_node();
                    continue;
                };
                client.record_position(&partition, start);
                position = Some(start);
                start
            }
        };
        match client.fetch(&partition, node, offset, 300, &rack).await {
            Ok(fetched) => {
                position = Some(fetched.next);
                node = next_node(&client, node, fetched.preferred);
                client.pause_between_requests().await;
            }
            Err(ErrorCode::OFFSET_OUT_OF_RANGE) => position = None,
            Err(ErrorCode::OFFSET_NOT_AVAILABLE) => client.back_off().await,
            Err(_) => {
                client.back_off().await;
                node = client.random_node();
            }
        }
    }
}

fn next_node(client: &Client, node: NodeId, preferred: Option<NodeId>) -> NodeId {
    // Clients forget the preferred replica when their metadata expires.
    if client.random.chance(20) { client.random_node() } else { preferred.unwrap_or(node) }
}
