//! Readers that are bound to one node regardless of its state. They expose stale reads, for example from a
//! deposed leader that is unaware of its replacement.

use std::rc::Rc;

use chronik_history::{EARLIEST, LATEST};
use chronik_wire::error_code::ErrorCode;

use super::{Client, TopicPartition};

/// Repeatedly queries the end of a log at the client's home node, with Fetch, ListOffsets and
/// OffsetForLeaderEpoch. Fetches start at or just before the highest end offset that any client has seen.
pub(super) async fn poll_log_end(client: Client, partitions: Rc<[TopicPartition]>) {
    let Some(home) = client.home else { return };
    while !client.is_closing() {
        let Some(partition) = client.random.pick(&partitions) else { return };
        let observed_end = client.workload.observations.observed_end_offset(partition);
        let succeeded = match client.random.below(10) {
            0..=2 => client.fetch(partition, home, (observed_end - 1).max(0), 0, "").await.is_ok(),
            3..=5 => client.fetch(partition, home, observed_end, 0, "").await.is_ok(),
            6 => {
                let wait_ms = 50 + client.random.below(900);
                client.fetch(partition, home, observed_end, wait_ms, "").await.is_ok()
            }
            7 if client.random.chance(300) => {
                client.fetch_with_random_epochs(partition, home, observed_end).await;
                true
            }
            7 | 8 => client.list_offset(partition, home, LATEST).await.is_some(),
            _ => {
                client.list_offset(partition, home, EARLIEST).await;
                let epoch = client.random.below(6) as i32;
                client.query_epoch_end(partition, home, epoch).await
            }
        };
        if succeeded {
            client.pause_between_requests().await;
        } else {
            client.back_off().await;
        }
    }
}

/// How many records before the highest observed end offset a partial scan starts.
const TAIL_SCAN_RECORDS: i64 = 100;

/// Repeatedly reads a partition to its end at the client's home node. Most scans start near the end, and the
/// others at the log start offset.
pub(super) async fn scan_partitions_repeatedly(client: Client, partitions: Rc<[TopicPartition]>) {
    let Some(home) = client.home else { return };
    while !client.is_closing() {
        let Some(partition) = client.random.pick(&partitions) else { return };
        let Some(start) = client.list_offset(partition, home, EARLIEST).await else {
            client.back_off().await;
            continue;
        };
        let mut position = start;
        if client.random.chance(900) {
            position =
                start.max(client.workload.observations.observed_end_offset(partition) - TAIL_SCAN_RECORDS);
        }
        client.record_position(partition, position);
        while !client.is_closing() {
            match client.fetch(partition, home, position, 0, "").await {
                Ok(fetched) if fetched.records.is_empty() => break,
                Ok(fetched) => position = fetched.next,
                // The records at this position have been deleted, so start a new scan.
                Err(ErrorCode::OFFSET_OUT_OF_RANGE) => break,
                Err(_) => client.back_off().await,
            }
        }
        client.pause_between_requests().await;
        client.pause_between_requests().await;
    }
}
