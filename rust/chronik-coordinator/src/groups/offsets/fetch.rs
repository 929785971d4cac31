//! OffsetFetch, for one group.
//!
//! Behaviour: what nobody committed is -1 without an error, for a group that does not exist too; a partition with
//! offsets of an open transaction is unstable (UNSTABLE_OFFSET_COMMIT) for those who ask for stable offsets only; an
//! offset belongs to a topic id, so that a topic created anew under the name of a deleted one begins with none.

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

/// Reads committed offsets of one group.
pub(crate) fn fetch(
    state: &GroupsState,
    image: &MetaImage,
    request: OffsetFetchRequestGroup,
    require_stable: bool,
    knows_topics: bool,
) -> GroupReply {
    let group_id = request.group_id;
    let (member_id, epoch) = (request.member_id.as_deref(), request.member_epoch);
    let checked = match state.group(&group_id).map(|group| &group.membership) {
        Some(Membership::Consumer(consumer)) => consumer.check_fetch(member_id, epoch),
        Some(Membership::Streams(streams)) => streams.check_fetch(member_id, epoch),
        _ => Ok(()),
    };
    if let Err(error_code) = checked {
        let fetched = OffsetFetchResponseGroup { group_id, error_code, ..Default::default() };
        return GroupReply::OffsetFetch { fetched, in_doubt: false };
    }
    let nothing = Group::default();
    let offsets = &state.group(&group_id).unwrap_or(&nothing).offsets;
    let mut reader = Reader { offsets, image, require_stable, knows_topics, in_doubt: false };
    let topics = match request.topics {
        None => reader.all_topics(),
        Some(topics) => topics
            .into_iter()
            .map(|topic| {
                let name: Arc<str> = topic.name.as_str().into();
                let one = |partition: i32| reader.fetched(&name, topic.topic_id, partition);
                let partitions = topic.partition_indexes.into_iter().map(one).collect();
                OffsetFetchResponseTopics { name: topic.name, topic_id: topic.topic_id, partitions }
            })
            .collect(),
    };
    let in_doubt = reader.in_doubt;
    GroupReply::OffsetFetch {
        fetched: OffsetFetchResponseGroup { group_id, topics, ..Default::default() },
        in_doubt,
    }
}

/// What one request asks of a group's offsets.
struct Reader<'a> {
    offsets: &'a Offsets,
    image: &'a MetaImage,
    require_stable: bool,
    knows_topics: bool,
    in_doubt: bool,
}

impl Reader<'_> {
    fn all_topics(&mut self) -> Vec<OffsetFetchResponseTopics> {
        let mut by_topic: BTreeMap<&Arc<str>, BTreeSet<i32>> = BTreeMap::new();
        let offsets = self.offsets;
        for ((topic, partition), offset) in offsets.committed() {
            if self.is_of_now(topic, TopicId::ZERO, offset) {
                by_topic.entry(topic).or_default().insert(*partition);
            }
        }
        if self.require_stable {
            // What only an open transaction knows of is unstable as well.
            for (_, (topic, partition), _) in offsets.open() {
                by_topic.entry(topic).or_default().insert(*partition);
            }
        }
        let one = |(name, partitions): (&Arc<str>, BTreeSet<i32>)| OffsetFetchResponseTopics {
            name: name.to_string(),
            topic_id: TopicId::ZERO,
            partitions: partitions
                .into_iter()
                .map(|partition| self.fetched(name, TopicId::ZERO, partition))
                .collect(),
        };
        by_topic.into_iter().map(one).collect()
    }

    fn fetched(
        &mut self,
        topic: &Arc<str>,
        topic_id: TopicId,
        partition_index: i32,
    ) -> OffsetFetchResponsePartitions {
        let nothing = OffsetFetchResponsePartitions {
            partition_index,
            committed_offset: -1,
            committed_leader_epoch: -1,
            metadata: Some(String::new()),
            error_code: ErrorCode::NONE,
        };
        let at = (topic.clone(), partition_index);
        if self.require_stable
            && self.offsets.is_unstable(&at)
            && !is_injected(Mutant::UnstableOffsetsReturned)
        {
            return OffsetFetchResponsePartitions {
                error_code: ErrorCode::UNSTABLE_OFFSET_COMMIT,
                ..nothing
            };
        }
        match self.offsets.get(&at) {
            Some(offset) if self.is_of_now(topic, topic_id, offset) => OffsetFetchResponsePartitions {
                committed_offset: offset.offset,
                committed_leader_epoch: offset.leader_epoch,
                metadata: Some(offset.metadata.to_string()),
                ..nothing
            },
            _ => nothing,
        }
    }

    /// Whether an offset belongs to the topic that is meant: the one of that id, or else the one that has the name now.
    fn is_of_now(&mut self, name: &str, topic_id: TopicId, offset: &CommittedOffset) -> bool {
        if offset.topic_id == TopicId::ZERO || offset.topic_id == topic_id {
            return true;
        }
        if topic_id != TopicId::ZERO {
            return false;
        }
        let is_known = self.image.topic(name).is_some_and(|topic| topic.id == offset.topic_id);
        // Whoever committed may have known more of the cluster than this node does.
        self.in_doubt |= !is_known && !self.knows_topics;
        is_known || !self.knows_topics
    }
}
