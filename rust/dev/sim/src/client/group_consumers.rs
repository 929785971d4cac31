//! Consumers that share partitions in a group. Some sleep for longer than their session and then commit as if nothing
//! had happened, some vanish without leaving the group, and some leave it.

use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_history::{EARLIEST, Text};
use chronik_wire::error_code::ErrorCode;

use super::copiers::COPIERS_GROUP;
use super::members::{AssignmentStatus, GroupMember, fetch_committed_offset};
use super::{Client, TopicPartition};

/// The groups, by the protocol that their members speak.
pub(super) const CLASSIC_GROUP: &str = "classic";
pub(super) const CONSUMER_PROTOCOL_GROUP: &str = "newer";

/// Longest sleep of a member that sends no heartbeats meanwhile, in microseconds: about two sessions.
const STALL_US_MAX: u64 = 3_000_000;

/// Reads what its group gives it, and commits how far it has come.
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
        for partition in member.owned().to_vec() {
            fetch_and_commit(&mut member, &partition, &mut positions).await;
            if !member.owned().contains(&partition) {
                break;
            }
        }
        if member.client.random.chance(30) {
            let for_us = member.client.random.below(STALL_US_MAX);
            member.client.sleep(for_us).await;
        } else if member.client.random.chance(15) {
            member.reset();
        } else if member.client.random.chance(15) {
            member.leave().await;
        }
        member.client.pause().await;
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
            let Some(offset) = start_offset(member, partition).await else { return };
            member.client.record_position(partition, offset);
            offset
        }
    };
    let node = member.client.random_node();
    match member.client.fetch(partition, node, position, 0, "").await {
        Ok(fetched) => {
            positions.insert(partition.key.clone(), fetched.next);
            if member.client.random.chance(40) {
                // Processing takes long: the group may have given the partition to somebody else meanwhile.
                let for_us = member.client.random.below(STALL_US_MAX);
                member.client.sleep(for_us).await;
            }
            // What became of it is written down.
            let _ = member.commit(partition, fetched.next).await;
        }
        Err(ErrorCode::OFFSET_OUT_OF_RANGE) => {
            positions.remove(&partition.key);
            // Retention has deleted what the group was to read next.
            if let Some(start) = member.client.list_offset(partition, node, EARLIEST).await {
                member.client.record_position(partition, start);
                positions.insert(partition.key.clone(), start);
            }
        }
        Err(_) => {}
    }
}

/// Where the group's reading of a place goes on; `None` if nobody could say.
async fn start_offset(member: &mut GroupMember, partition: &TopicPartition) -> Option<i64> {
    let require_stable = member.client.random.chance(500);
    match member.committed_offset(partition, require_stable).await? {
        ..0 => {
            let node = member.client.random_node();
            member.client.list_offset(partition, node, EARLIEST).await
        }
        committed => Some(committed),
    }
}

/// Asks one node for the groups' offsets, whether it coordinates them or not. It may have been deposed and not know it:
/// then it must not answer from what it remembers.
pub(super) async fn poll_committed_offsets(client: Client, partitions: Rc<[TopicPartition]>) {
    let Some(home) = client.home else { return };
    while !client.is_closing() {
        let Some(partition) = client.random.pick(&partitions) else { return };
        let group = *client
            .random
            .pick(&[CLASSIC_GROUP, CONSUMER_PROTOCOL_GROUP, COPIERS_GROUP])
            .unwrap_or(&CLASSIC_GROUP);
        let (pinned, require_stable) = (client.random.chance(300), client.random.chance(300));
        // What is answered is written down.
        let _ = fetch_committed_offset(&client, group, partition, (home, pinned), require_stable).await;
        client.pause().await;
    }
}
