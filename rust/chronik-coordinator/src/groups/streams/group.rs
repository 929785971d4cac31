//! Read-only queries on a streams group, including the validation of offset commits and fetches.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::TopicId;

use super::partition_counts::input_topics;
use crate::groups::offsets::{Committer, MEMBER_EPOCH_FROM};
use crate::groups::state::{MemberState, StreamsGroup, StreamsMember};
use crate::groups::streams_record::StreamsGroupRecord;

impl StreamsGroup {
    /// Returns Kafka's name for the group state.
    pub(crate) fn state_name(&self) -> &'static str {
        let reconciled =
            |member: &StreamsMember| member.state == MemberState::Stable && member.epoch == self.target_epoch;
        let topology_epoch = self.topology.as_ref().map(|topology| topology.epoch);
        if self.members.is_empty() {
            "Empty"
        } else if topology_epoch != Some(self.metadata.validated_topology_epoch) {
            "NotReady"
        } else if self.metadata.epoch > self.target_epoch {
            "Assigning"
        } else if self.members.values().all(reconciled) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    /// Returns the names of the topology's source, repartition and changelog topics.
    pub(crate) fn required_topics(&self) -> BTreeSet<&str> {
        let subtopologies = self.topology.iter().flat_map(|topology| &topology.subtopologies);
        let changelogs = subtopologies.clone().flat_map(|subtopology| &subtopology.state_changelog_topics);
        subtopologies.flat_map(input_topics).chain(changelogs.map(|topic| topic.name.as_str())).collect()
    }

    /// Returns the names of the source and repartition topics. A group without members subscribes to none.
    pub(crate) fn subscribed_topics(&self) -> BTreeSet<&str> {
        let topology = self.topology.iter().filter(|_| !self.members.is_empty());
        topology.flat_map(|topology| &topology.subtopologies).flat_map(input_topics).collect()
    }

    /// Checks that `committer` may commit offsets for `partitions`.
    pub(crate) fn check_commit(
        &self,
        committer: &Committer<'_>,
        mut partitions: impl Iterator<Item = (TopicId, i32)>,
        image: &MetaImage,
    ) -> Result<(), ErrorCode> {
        let &Committer { member_id, instance_id, generation: epoch, version, transactional } = committer;
        if epoch < 0 && self.members.is_empty() {
            return Ok(());
        }
        // Old transactional producers send no group metadata, so their commits cannot be validated and are
        // accepted.
        if transactional && epoch < 0 && member_id.is_empty() && instance_id.is_none() {
            return Ok(());
        }
        let member = self.members.get(member_id).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        if !transactional && version < MEMBER_EPOCH_FROM {
            return Err(ErrorCode::UNSUPPORTED_VERSION);
        }
        // A member with a stale epoch may commit partitions whose task it has owned since that epoch or
        // earlier (KIP-1251).
        let was_assigned = |(topic, partition)| {
            let subtopology =
                image.topic_by_id(topic).and_then(|topic| self.subtopology_for_source(&topic.name));
            let assigned_at =
                subtopology.and_then(|subtopology| member.assignment_epoch(&(subtopology, partition)));
            assigned_at.is_some_and(|assigned_at| epoch >= assigned_at)
        };
        match member.epoch == epoch || (epoch < member.epoch && partitions.all(was_assigned)) {
            true => Ok(()),
            false if !committer.knows_new_group_errors() => Err(ErrorCode::ILLEGAL_GENERATION),
            false => Err(ErrorCode::STALE_MEMBER_EPOCH),
        }
    }

    fn subtopology_for_source(&self, topic: &str) -> Option<Arc<str>> {
        let mut subtopologies = self.topology.iter().flat_map(|topology| &topology.subtopologies);
        let subtopology =
            subtopologies.find(|subtopology| input_topics(subtopology).any(|source| source == topic))?;
        Some(Arc::from(&*subtopology.subtopology_id))
    }

    /// Checks an offset fetch. A request that has a member ID or an epoch must match a member and its current
    /// epoch.
    pub(crate) fn check_offset_fetch(&self, member_id: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        if member_id.is_none() && epoch < 0 {
            return Ok(());
        }
        let member = self.members.get(member_id.unwrap_or_default());
        let member = member.ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        if member.epoch == epoch { Ok(()) } else { Err(ErrorCode::STALE_MEMBER_EPOCH) }
    }

    /// Returns the tombstones that delete the group and all of its members.
    pub(crate) fn tombstones(&self, group: &Arc<str>) -> Vec<StreamsGroupRecord> {
        let name = || group.clone();
        let mut records = Vec::new();
        for member in self.members.keys() {
            records.push(StreamsGroupRecord::Current { group: name(), member: member.clone(), value: None });
        }
        for member in self.targets.keys() {
            records.push(StreamsGroupRecord::Target { group: name(), member: member.clone(), value: None });
        }
        records.push(StreamsGroupRecord::TargetEpoch { group: name(), value: None });
        for member in self.members.keys() {
            records.push(StreamsGroupRecord::Member { group: name(), member: member.clone(), value: None });
        }
        records.push(StreamsGroupRecord::Topology { group: name(), value: None });
        records.push(StreamsGroupRecord::Epoch { group: name(), value: None });
        records
    }
}
