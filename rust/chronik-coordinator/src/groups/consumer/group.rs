//! Read-only queries on a consumer group (KIP-848): its state, its subscriptions, and who may commit or fetch
//! offsets.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::TopicId;

use crate::groups::offsets::{Committer, MEMBER_EPOCH_FROM};
use crate::groups::record::GroupRecord;
use crate::groups::state::{ConsumerGroup, Member, MemberState};

impl ConsumerGroup {
    /// Returns Kafka's name for the group's state.
    pub(crate) fn state_name(&self) -> &'static str {
        let reconciled =
            |member: &Member| member.state == MemberState::Stable && member.epoch == self.target_epoch;
        if self.members.is_empty() {
            "Empty"
        } else if self.epoch > self.target_epoch {
            "Assigning"
        } else if self.members.values().all(reconciled) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    /// Returns the topics that a member subscribes to, by name or by pattern.
    pub(crate) fn member_subscribed_topics<'a>(&'a self, member: &'a Member) -> BTreeSet<&'a str> {
        let metadata = &member.metadata;
        let named = metadata.subscribed_topic_names.iter().map(String::as_str);
        let pattern = metadata.subscribed_topic_regex.as_deref().and_then(|regex| self.patterns.get(regex));
        let matched = pattern.into_iter().flat_map(|resolved| resolved.topics.iter().map(String::as_str));
        named.chain(matched).collect()
    }

    /// Returns the topics that at least one member subscribes to.
    pub(crate) fn subscribed_topics(&self) -> BTreeSet<&str> {
        self.members.values().flat_map(|member| self.member_subscribed_topics(member)).collect()
    }

    /// Whether any member subscribes to `topic`.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        self.members.values().any(|member| self.member_subscribed_topics(member).contains(topic))
    }

    /// Checks that `committer` may commit offsets for these partitions.
    pub(crate) fn check_commit(
        &self,
        committer: &Committer<'_>,
        mut partitions: impl Iterator<Item = (TopicId, i32)>,
    ) -> Result<(), ErrorCode> {
        let &Committer { member_id, instance_id, generation: epoch, version, transactional } = committer;
        if epoch < 0 && self.members.is_empty() {
            return Ok(());
        }
        // Transactional producers that predate KIP-447 send no member id or epoch, so their commits are
        // accepted.
        if transactional && epoch < 0 && member_id.is_empty() && instance_id.is_none() {
            return Ok(());
        }
        let member = self.members.get(member_id).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        if !transactional && !member.is_classic() && version < MEMBER_EPOCH_FROM {
            return Err(ErrorCode::UNSUPPORTED_VERSION);
        }
        // A member that has not yet received its new epoch may commit for partitions that it has owned since
        // the epoch that it sends (KIP-1251).
        let owned_at_epoch = |(topic, partition)| {
            member.assignment_epoch(topic, partition).is_some_and(|assigned_at| epoch >= assigned_at)
        };
        match member.epoch == epoch
            || (epoch < member.epoch && partitions.all(owned_at_epoch))
            || is_injected(Mutant::OldGenerationCommits)
        {
            true => Ok(()),
            false if member.is_classic() || !committer.knows_new_group_errors() => {
                Err(ErrorCode::ILLEGAL_GENERATION)
            }
            false => Err(ErrorCode::STALE_MEMBER_EPOCH),
        }
    }

    /// Checks that a client may fetch offsets. A client that sends a member id or epoch must be a member at
    /// its current epoch.
    pub(crate) fn check_offset_fetch(&self, member_id: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        if member_id.is_none() && epoch < 0 {
            return Ok(());
        }
        let member = self.members.get(member_id.unwrap_or_default());
        let member = member.ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        if member.epoch == epoch { Ok(()) } else { Err(ErrorCode::STALE_MEMBER_EPOCH) }
    }

    /// Returns the tombstones that delete the group and its members, but not its offsets.
    pub(crate) fn tombstones(&self, group: &Arc<str>) -> Vec<GroupRecord> {
        let mut records = Vec::new();
        for member in self.members.keys() {
            records.push(GroupRecord::Current { group: group.clone(), member: member.clone(), value: None });
        }
        for member in self.targets.keys() {
            records.push(GroupRecord::Target { group: group.clone(), member: member.clone(), value: None });
        }
        records.push(GroupRecord::TargetEpoch { group: group.clone(), value: None });
        for member in self.members.keys() {
            records.push(GroupRecord::Member { group: group.clone(), member: member.clone(), value: None });
        }
        for pattern in self.patterns.keys() {
            records.push(GroupRecord::Pattern {
                group: group.clone(),
                pattern: pattern.clone(),
                value: None,
            });
        }
        records.push(GroupRecord::Epoch { group: group.clone(), value: None });
        records
    }
}
