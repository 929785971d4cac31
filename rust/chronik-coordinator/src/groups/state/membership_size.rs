//! Measures the part of a membership that one record changes, so that the cost does not depend on the size of the group.
//!
//! The constants include the allocator's overhead and the spare capacity of maps.

use std::sync::Arc;

use chronik_wire::codec::Message;

use super::Membership;
use super::footprint::Footprint;
use crate::groups::partitions::PartitionSet;
use crate::groups::record::GroupRecord;
use crate::groups::record_codec::encode_with_prefix;
use crate::groups::streams_tasks::Assignment;
use crate::groups::{ShareGroupRecord as Share, StreamsGroupRecord as Streams};

/// An entry in a group's map of members or targets, with its timers.
const MEMBER_BYTES: usize = 600;
const CLASSIC_MEMBER_BYTES: usize = 100;
/// The first node of a non-empty set of partitions.
const SET_BYTES: usize = 500;
/// A topic in such a set.
const TOPIC: Footprint = Footprint { records: 0, stored: 24, memory: 140 };
/// A partition in such a set, averaged over the sets with and without an epoch and an owner for each one.
const PARTITION: Footprint = Footprint { records: 0, stored: 8, memory: 90 };
/// The ratio of the decoded to the encoded size of a message that consists of short strings.
const DECODED_FACTOR: usize = 3;

/// Returns the member id or pattern that a record changes, or `None` if it changes the group as a whole.
pub(super) fn changed_part(record: &GroupRecord) -> Option<Arc<str>> {
    match record {
        GroupRecord::Member { member, .. }
        | GroupRecord::Target { member, .. }
        | GroupRecord::Current { member, .. }
        | GroupRecord::Share(
            Share::Member { member, .. } | Share::Target { member, .. } | Share::Current { member, .. },
        )
        | GroupRecord::Streams(
            Streams::Member { member, .. } | Streams::Target { member, .. } | Streams::Current { member, .. },
        ) => Some(member.clone()),
        GroupRecord::Pattern { pattern, .. } => Some(pattern.clone()),
        _ => None,
    }
}

/// Measures a part that [`changed_part`] has returned. The footprint of a membership is the sum of all its parts.
pub(super) fn measure(membership: &Membership, part: Option<&str>) -> Footprint {
    let Some(id) = part else { return measure_group(membership) };
    let entries = match membership {
        Membership::None | Membership::Classic(_) => [None; 3],
        Membership::Consumer(group) => [
            group
                .members
                .get(id)
                .map(|member| message(&member.metadata) + set(&member.assigned) + set(&member.revoking)),
            group.targets.get(id).map(set),
            group.patterns.get(id).map(|pattern| Footprint::texts(&pattern.topics)),
        ],
        Membership::Share(group) => [
            group.members.get(id).map(|member| message(&member.metadata) + set(&member.assigned)),
            group.targets.get(id).map(set),
            None,
        ],
        Membership::Streams(group) => [
            group
                .members
                .get(id)
                .map(|member| message(&member.metadata) + tasks(&member.assigned) + tasks(&member.revoking)),
            group.targets.get(id).map(tasks),
            None,
        ],
    };
    let with_id = |entry: Footprint| {
        entry
            + Footprint {
                records: 1,
                stored: (entry.records + 1) * id.len(),
                memory: MEMBER_BYTES + id.len(),
            }
    };
    entries.into_iter().flatten().map(with_id).sum()
}

fn measure_group(membership: &Membership) -> Footprint {
    let epochs = Footprint { records: 2, stored: 0, memory: 0 };
    match membership {
        Membership::None => Footprint::default(),
        Membership::Classic(group) => {
            let members = group.members.iter().map(|member| {
                let names = [&member.member_id, &member.client_id, &member.client_host];
                Footprint::texts(names.into_iter().chain(&member.group_instance_id))
                    + Footprint::texts([&member.subscription, &member.assignment])
                    + Footprint::memory(CLASSIC_MEMBER_BYTES)
            });
            let names = group.protocol.iter().chain(&group.leader).chain([&group.protocol_type]);
            Footprint { records: 1, ..Footprint::texts(names) + members.sum() }
        }
        Membership::Consumer(_) => epochs,
        Membership::Share(group) => epochs + message(&group.partition_metadata_value()),
        Membership::Streams(group) => epochs + group.topology.as_deref().map(message).unwrap_or_default(),
    }
}

fn message(value: &impl Message) -> Footprint {
    let stored = encode_with_prefix(0, value, 0).len();
    Footprint { records: 1, stored, memory: DECODED_FACTOR * stored }
}

fn set<K: Ord + Clone>(set: &PartitionSet<K>) -> Footprint {
    let entries = set
        .iter_by_key()
        .map(|(_, partitions)| TOPIC + std::iter::repeat_n(PARTITION, partitions.len()).sum());
    Footprint::memory(if set.is_empty() { 0 } else { SET_BYTES }) + entries.sum()
}

fn tasks(Assignment { active, standby, warmup }: &Assignment) -> Footprint {
    let roles = [active, standby, warmup].into_iter();
    roles.map(|tasks| set(tasks) + Footprint::texts(tasks.iter_by_key().map(|(id, _)| id.as_bytes()))).sum()
}
