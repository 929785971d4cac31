//! Consumers that share partitions in a group. Some stall for longer than their session timeout and then try
//! to commit, some disappear without leaving the group, and some leave it cleanly.

use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_history::{EARLIEST, Text};
use chronik_wire::error_code::ErrorCode;

use super::copiers::COPIERS_GROUP;
use super::members::{AssignmentStatus, GroupMember, fetch_committed_offset};
use super::{Client, TopicPartition};

/// The IDs of the two groups: one uses the classic protocol, the other the consumer protocol (KIP-848).
pub(super) const CLASSIC_GROUP: &str = "classic";
pub(super) const CONSUMER_PROTOCOL_GROUP: &str = "newer";

/// Maximum time for which a member stalls without heartbeats, in microseconds. It is twice the session
/// timeout.
const STALL_US_MAX: u64 = 3_000_000;

/// Reads the partitions assigned to `member` and commits its positions until the workload closes.
pub(super) async fn consume(mut member: GroupMember) {
    let mut positions: BTreeMap<Text, i64> = BTreeMap::new();
    while !member.client.is_closing() {
        match member.join_or_heartbeat().await {
            AssignmentStatus::Unchanged => {}
            AssignmentStatus::Changed => positions.clear(),
            AssignmentStatus::Lost => {
                positions.clear();
                member.client.back_off().await;
                continue;
            }
        }
        for partition in member.owned_partitions().to_vec() {
            fetch_and_commit(&mut member, &partition, &mut positions).await;
            if !member.owned_partitions().contains(&partition) {
                break;
            }
        }
        if member.client.random.chance(30) {
            let for_us = member.client.random.below(STALL_US_MAX);
            member.client.sleep(for_us).await;
        } else if member.client.random.chance(15) {
            member.discard_membership();
        } else if member.client.random.chance(15) {
            member.leave().await;
        }
        member.client.pause_between_requests().await;
    }
    member.leave().await;
}

async fn fetch_and_commit(
    member: &mut GroupMember,
    partition: &TopicPartition,
    positions: &mut BTreeMap<Text, i64>,
) {
    let position = match positions.get(&partition.key) {
        Some(position) => *position,
        None => {
            let Some(offset) = fetch_start_offset(member, partition).await else { return };
            member.client.record_position(partition, offset);
            offset
        }
    };
    let node = member.client.random_node();
    match member.client.fetch(partition, node, position, 0, "").await {
        Ok(fetched) => {
            positions.insert(partition.key.clone(), fetched.next);
            if member.client.random.chance(40) {
                // Simulate slow processing, during which the group may reassign the partition.
                let for_us = member.client.random.below(STALL_US_MAX);
                member.client.sleep(for_us).await;
            }
            // The result is recorded in the history.
            let _ = member.commit_offset(partition, fetched.next).await;
        }
        Err(ErrorCode::OFFSET_OUT_OF_RANGE) => {
            positions.remove(&partition.key);
            // The records at the group's position have been deleted.
            if let Some(start) = member.client.list_offset(partition, node, EARLIEST).await {
                member.client.record_position(partition, start);
                positions.insert(partition.key.clone(), start);
            }
        }
        Err(_) => {}
    }
}

/// Returns the group's committed offset for a partition, or the log start offset if nothing is committed.
/// Returns `None` if a request fails.
async fn fetch_start_offset(member: &mut GroupMember, partition: &TopicPartition) -> Option<i64> {
    let require_stable = member.client.random.chance(500);
    match member.query_committed_offset(partition, require_stable).await? {
        ..0 => {
            let node = member.client.random_node();
            member.client.list_offset(partition, node, EARLIEST).await
        }
        committed => Some(committed),
    }
}

/// Repeatedly sends OffsetFetch to the client's home node, whether or not that node is the coordinator. A
/// deposed coordinator that is unaware of its replacement must not respond with stale offsets.
pub(super) async fn poll_committed_offsets(client: Client, partitions: Rc<[TopicPartition]>) {
    let Some(home) = client.home else { return };
    while !client.is_closing() {
        let Some(partition) = client.random.pick(&partitions) else { return };
        let group = *client
            .random
            .pick(&[CLASSIC_GROUP, CONSUMER_PROTOCOL_GROUP, COPIERS_GROUP])
            .unwrap_or(&CLASSIC_GROUP);
        let (pinned, require_stable) = (client.random.chance(300), client.random.chance(300));
        // The response is recorded in the history.
        let _ = fetch_committed_offset(&client, group, partition, (home, pinned), require_stable).await;
        client.pause_between_requests().await;
    }
}
