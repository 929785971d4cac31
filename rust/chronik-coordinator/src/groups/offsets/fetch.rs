//! OffsetFetch, for one group.
//!
//! A partition without a committed offset returns -1 and no error, even if the group does not exist. If the
//! client requires stable offsets, a partition with an offset in an open transaction returns
//! UNSTABLE_OFFSET_COMMIT (KIP-447). An offset is tied to a topic id, so a topic that is deleted and
//! recreated starts without offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::offset_fetch::{
    OffsetFetchRequestGroup, OffsetFetchResponseGroup, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopics,
};
use chronik_wire::types::TopicId;

use crate::groups::request::GroupReply;
use crate::groups::state::{CommittedOffset, Group, GroupsState, Membership, Offsets};

/// Returns the committed offsets of one group.
pub(crate) fn fetch(
    state: &GroupsState,
    image: &MetaImage,
    request: OffsetFetchRequestGroup,
    require_stable: bool,
    metadata_is_current: bool,
) -> GroupReply {
    let group_id = request.group_id;
    let (member_id, epoch) = (request.member_id.as_deref(), request.member_epoch);
    let checked = match state.group(&group_id).map(|group| &group.membership) {
        Some(Membership::Consumer(consumer)) => consumer.check_offset_fetch(member_id, epoch),
        Some(Membership::Streams(streams)) => streams.check_offset_fetch(member_id, epoch),
        _ => Ok(()),
    };
    if let Err(error_code) = checked {
        let response = OffsetFetchResponseGroup { group_id, error_code, ..Default::default() };
        return GroupReply::OffsetFetch { response, needs_current_metadata: false };
    }
    let empty_group = Group::default();
    let offsets = &state.group(&group_id).unwrap_or(&empty_group).offsets;
    let mut reader =
        OffsetReader { offsets, image, require_stable, metadata_is_current, needs_current_metadata: false };
    let topics = match request.topics {
        None => reader.fetch_all_topics(),
        Some(topics) => topics
            .into_iter()
            .map(|topic| {
                let name: Arc<str> = topic.name.as_str().into();
                let fetch_partition =
                    |partition: i32| reader.fetch_partition(&name, topic.topic_id, partition);
                let partitions = topic.partition_indexes.into_iter().map(fetch_partition).collect();
                OffsetFetchResponseTopics { name: topic.name, topic_id: topic.topic_id, partitions }
            })
            .collect(),
    };
    let needs_current_metadata = reader.needs_current_metadata;
    GroupReply::OffsetFetch {
        response: OffsetFetchResponseGroup { group_id, topics, ..Default::default() },
        needs_current_metadata,
    }
}

/// Reads a group's offsets for one request.
struct OffsetReader<'a> {
    offsets: &'a Offsets,
    image: &'a MetaImage,
    require_stable: bool,
    metadata_is_current: bool,
    needs_current_metadata: bool,
}

impl OffsetReader<'_> {
    fn fetch_all_topics(&mut self) -> Vec<OffsetFetchResponseTopics> {
        let mut by_topic: BTreeMap<&Arc<str>, BTreeSet<i32>> = BTreeMap::new();
        let offsets = self.offsets;
        for ((topic, partition), offset) in offsets.committed() {
            if self.matches_topic_id(topic, TopicId::ZERO, offset) {
                by_topic.entry(topic).or_default().insert(*partition);
            }
        }
        if self.require_stable {
            // Include partitions whose only offset is in an open transaction, so that they are reported as
            // unstable.
            for (_, (topic, partition), _) in offsets.in_open_transactions() {
                by_topic.entry(topic).or_default().insert(*partition);
            }
        }
        let fetch_topic = |(name, partitions): (&Arc<str>, BTreeSet<i32>)| OffsetFetchResponseTopics {
            name: name.to_string(),
            topic_id: TopicId::ZERO,
            partitions: partitions
                .into_iter()
                .map(|partition| self.fetch_partition(name, TopicId::ZERO, partition))
                .collect(),
        };
        by_topic.into_iter().map(fetch_topic).collect()
    }

    fn fetch_partition(
        &mut self,
        topic: &Arc<str>,
        topic_id: TopicId,
        partition_index: i32,
    ) -> OffsetFetchResponsePartitions {
        let no_offset = OffsetFetchResponsePartitions {
            partition_index,
            committed_offset: -1,
            committed_leader_epoch: -1,
            metadata: Some(String::new()),
            error_code: ErrorCode::NONE,
        };
        let key = (topic.clone(), partition_index);
        if self.require_stable
            && self.offsets.is_unstable(&key)
            && !is_injected(Mutant::UnstableOffsetsReturned)
        {
            return OffsetFetchResponsePartitions {
                error_code: ErrorCode::UNSTABLE_OFFSET_COMMIT,
                ..no_offset
            };
        }
        match self.offsets.get(&key) {
            Some(offset) if self.matches_topic_id(topic, topic_id, offset) => OffsetFetchResponsePartitions {
                committed_offset: offset.offset,
                committed_leader_epoch: offset.leader_epoch,
                metadata: Some(offset.metadata.to_string()),
                ..no_offset
            },
            _ => no_offset,
        }
    }

    /// Whether an offset may belong to the requested topic: the one with `topic_id` or, if that is zero, the
    /// one that currently has this name. An offset without a topic id always matches. Sets
    /// `needs_current_metadata` if the image may be too old to decide.
    fn matches_topic_id(&mut self, name: &str, topic_id: TopicId, offset: &CommittedOffset) -> bool {
        if offset.topic_id == TopicId::ZERO || offset.topic_id == topic_id {
            return true;
        }
        if topic_id != TopicId::ZERO {
            return false;
        }
        let is_known = self.image.topic(name).is_some_and(|topic| topic.id == offset.topic_id);
        // This node's metadata may be older than the committer's, so a mismatch counts only if the metadata
        // is known to be current.
        self.needs_current_metadata |= !is_known && !self.metadata_is_current;
        is_known || !self.metadata_is_current
    }
}
