//! The final phase of a schedule, in which every healthy replica is read from its log start offset to its
//! high watermark. The checker uses these reads to detect lost records, and transactions with the wrong outcome.

use std::rc::Rc;

use chronik_history::{EARLIEST, Isolation};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;

use super::{Client, TopicPartition, Workload};
use crate::random::Random;

/// Reads each partition at each of its listed nodes, and returns when all have been read to the end.
pub(crate) async fn read_all_replicas(
    workload: Rc<Workload>,
    replicas: Vec<(TopicPartition, Vec<NodeId>)>,
    mut random: Random,
) {
    for (partition, nodes) in &replicas {
        for node in nodes {
            let name = format!("final-{}-{}", node.0, partition.key);
            let client = Client::new(&workload, &name, Some(*node), random.fork(node.0 as u64));
            read_replica(&client, partition, *node, Isolation::ReadUncommitted).await;
            if workload.plan.transactional_writers + workload.plan.copiers > 0 {
                read_replica(&client, partition, *node, Isolation::ReadCommitted).await;
            }
        }
    }
}

async fn read_replica(client: &Client, partition: &TopicPartition, node: NodeId, isolation: Isolation) {
    let mut position = None;
    loop {
        let Some(offset) = position else {
            position = client.list_offset(partition, node, EARLIEST).await;
            match position {
                Some(start) => client.record_position(partition, start),
                None => client.back_off().await,
            }
            continue;
        };
        match client.fetch_with_isolation(partition, node, offset, 0, "", isolation).await {
            Ok(fetched) if fetched.next >= fetched.high_watermark => return,
            // An abandoned transaction is still open.
            Ok(fetched) if fetched.next == offset && isolation == Isolation::ReadCommitted => return,
            Ok(fetched) => position = Some(fetched.next),
            Err(ErrorCode::OFFSET_OUT_OF_RANGE) => position = None,
            Err(_) => client.back_off().await,
        }
    }
}
