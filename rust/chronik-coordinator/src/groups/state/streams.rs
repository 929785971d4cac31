//! The hard state of a streams group (KIP-1071), as built from its records. Only the timers and
//! [`StreamsSoftState`](crate::groups::streams_soft_state::StreamsSoftState) are not stored in the log.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_wire::messages::streams_common::{TaskIds, Topology};
use chronik_wire::messages::streams_group_records::{
    OwnedTaskIds, StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue,
    StreamsGroupMetadataValue, StreamsGroupTargetAssignmentMemberValue,
    StreamsGroupTargetAssignmentMetadataValue,
};

use super::MemberState;
use crate::groups::epochs::FIRST_EPOCH;
use crate::groups::streams_record::StreamsGroupRecord;
use crate::groups::streams_tasks::{Assignment, Task, Tasks, tasks_to_lists};

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct StreamsGroup {
    /// The group epoch, and the state of the topics and settings when it was last bumped.
    pub(crate) metadata: StreamsGroupMetadataValue,
    /// The application's topology.
    pub(crate) topology: Option<Arc<Topology>>,
    /// The group epoch for which the target assignment was computed.
    pub(crate) target_epoch: i32,
    /// When the target assignment was computed, in milliseconds since the Unix epoch.
    pub(crate) target_timestamp_ms: i64,
    /// The members, by member id.
    pub(crate) members: BTreeMap<Arc<str>, StreamsMember>,
    /// The target assignment, by member id.
    pub(crate) targets: BTreeMap<Arc<str>, Assignment>,
}

impl Default for StreamsGroup {
    fn default() -> Self {
        StreamsGroup {
            metadata: StreamsGroupMetadataValue { epoch: FIRST_EPOCH, ..Default::default() },
            topology: None,
            target_epoch: FIRST_EPOCH,
            target_timestamp_ms: 0,
            members: BTreeMap::new(),
            targets: BTreeMap::new(),
        }
    }
}

/// A member of a streams group: one stream thread of the application.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct StreamsMember {
    /// The metadata that the member sent, such as its client id and process id.
    pub(crate) metadata: StreamsGroupMemberMetadataValue,
    /// The member epoch, which the member must send in its requests.
    pub(crate) epoch: i32,
    /// The previous member epoch, which the member sends if it missed a response.
    pub(crate) previous_epoch: i32,
    pub(crate) state: MemberState,
    /// The member's current assignment.
    pub(crate) assigned: Assignment,
    /// The tasks that the member has not yet revoked.
    pub(crate) revoking: Assignment,
    /// The epoch at which each active task in `assigned` and `revoking` was assigned.
    assignment_epochs: BTreeMap<Task, i32>,
}

/// Returns Kafka's code for a member state. Streams groups use different codes than consumer groups.
fn state_to_code(state: MemberState) -> i8 {
    match state {
        MemberState::Stable => 1,
        MemberState::UnrevokedPartitions => 2,
        MemberState::UnreleasedPartitions => 3,
        MemberState::Unknown => 127,
    }
}

fn state_from_code(code: i8) -> MemberState {
    match code {
        1 => MemberState::Stable,
        2 => MemberState::UnrevokedPartitions,
        3 => MemberState::UnreleasedPartitions,
        _ => MemberState::Unknown,
    }
}

impl StreamsMember {
    /// Returns the epoch at which an active task was assigned; `None` if the member neither has it nor is
    /// revoking it.
    pub(crate) fn assignment_epoch(&self, task: &Task) -> Option<i32> {
        self.assignment_epochs.get(task).copied()
    }

    /// Returns a copy of the member at `epoch` with a new assignment. Active tasks that are new to the member
    /// get `epoch` as their assignment epoch.
    pub(crate) fn with_assignment(
        &self,
        epoch: i32,
        state: MemberState,
        assigned: Assignment,
        revoking: Assignment,
    ) -> StreamsMember {
        let active = assigned.active.iter().chain(revoking.active.iter());
        let assigned_at = |task: Task| {
            let assigned_at = self.assignment_epoch(&task).unwrap_or(epoch);
            (task, assigned_at)
        };
        let assignment_epochs = active.map(assigned_at).collect();
        let (metadata, previous_epoch) = (self.metadata.clone(), self.epoch);
        StreamsMember { metadata, epoch, previous_epoch, state, assigned, revoking, assignment_epochs }
    }

    /// Returns the record value for the member's current assignment.
    pub(crate) fn to_record(&self) -> StreamsGroupCurrentMemberAssignmentValue {
        let active = |tasks: &Tasks| {
            let mut lists = tasks_to_record(tasks);
            for list in &mut lists {
                let subtopology: Arc<str> = Arc::from(&*list.subtopology_id);
                let epoch_of = |partition: &i32| self.assignment_epoch(&(subtopology.clone(), *partition));
                let epochs =
                    list.partitions.iter().map(|partition| epoch_of(partition).unwrap_or(self.epoch));
                list.assignment_epochs = Some(epochs.collect());
            }
            lists
        };
        StreamsGroupCurrentMemberAssignmentValue {
            member_epoch: self.epoch,
            previous_member_epoch: self.previous_epoch,
            state: state_to_code(self.state),
            active_tasks: active(&self.assigned.active),
            standby_tasks: tasks_to_record(&self.assigned.standby),
            warmup_tasks: tasks_to_record(&self.assigned.warmup),
            active_tasks_pending_revocation: active(&self.revoking.active),
            standby_tasks_pending_revocation: tasks_to_record(&self.revoking.standby),
            warmup_tasks_pending_revocation: tasks_to_record(&self.revoking.warmup),
        }
    }

    fn apply_assignment(&mut self, value: &StreamsGroupCurrentMemberAssignmentValue) {
        self.epoch = value.member_epoch;
        self.previous_epoch = value.previous_member_epoch;
        self.state = state_from_code(value.state);
        self.assigned = Assignment {
            active: tasks_from_record(&value.active_tasks),
            standby: tasks_from_record(&value.standby_tasks),
            warmup: tasks_from_record(&value.warmup_tasks),
        };
        self.revoking = Assignment {
            active: tasks_from_record(&value.active_tasks_pending_revocation),
            standby: tasks_from_record(&value.standby_tasks_pending_revocation),
            warmup: tasks_from_record(&value.warmup_tasks_pending_revocation),
        };
        let active = value.active_tasks.iter().chain(&value.active_tasks_pending_revocation);
        self.assignment_epochs = active.flat_map(|list| assignment_epochs(list, self.epoch)).collect();
    }
}

/// Returns the assignment epoch of each task in a list. If the record has no assignment epochs, the member
/// epoch is used.
fn assignment_epochs(list: &OwnedTaskIds, member_epoch: i32) -> impl Iterator<Item = (Task, i32)> {
    let subtopology: Arc<str> = Arc::from(&*list.subtopology_id);
    let epochs = list.assignment_epochs.iter().flatten().copied().chain(std::iter::repeat(member_epoch));
    list.partitions.iter().map(move |partition| (subtopology.clone(), *partition)).zip(epochs)
}

fn tasks_from_record(lists: &[OwnedTaskIds]) -> Tasks {
    Tasks::from_lists(lists.iter().map(|list| (Arc::from(&*list.subtopology_id), list.partitions.as_slice())))
}

/// Converts tasks to record lists without assignment epochs.
fn tasks_to_record(tasks: &Tasks) -> Vec<OwnedTaskIds> {
    let list = |TaskIds { subtopology_id, partitions }| OwnedTaskIds {
        subtopology_id,
        partitions,
        ..Default::default()
    };
    tasks_to_lists(tasks).into_iter().map(list).collect()
}

/// Returns the record value for a member's target assignment.
pub(crate) fn target_assignment_value(target: &Assignment) -> StreamsGroupTargetAssignmentMemberValue {
    StreamsGroupTargetAssignmentMemberValue {
        active_tasks: tasks_to_lists(&target.active),
        standby_tasks: tasks_to_lists(&target.standby),
        warmup_tasks: tasks_to_lists(&target.warmup),
    }
}

impl StreamsGroup {
    /// Returns the records that rebuild this group, for a snapshot.
    pub(crate) fn to_records(&self, group: &Arc<str>) -> Vec<StreamsGroupRecord> {
        let name = || group.clone();
        let target_epoch = StreamsGroupTargetAssignmentMetadataValue {
            assignment_epoch: self.target_epoch,
            assignment_timestamp: self.target_timestamp_ms,
        };
        let mut records = vec![
            StreamsGroupRecord::Epoch { group: name(), value: Some(self.metadata.clone()) },
            StreamsGroupRecord::TargetEpoch { group: name(), value: Some(target_epoch) },
        ];
        if let Some(topology) = &self.topology {
            records
                .push(StreamsGroupRecord::Topology { group: name(), value: Some(Topology::clone(topology)) });
        }
        for (id, member) in &self.members {
            let value = Some(member.metadata.clone());
            records.push(StreamsGroupRecord::Member { group: name(), member: id.clone(), value });
            let value = Some(member.to_record());
            records.push(StreamsGroupRecord::Current { group: name(), member: id.clone(), value });
        }
        for (id, target) in &self.targets {
            let value = Some(target_assignment_value(target));
            records.push(StreamsGroupRecord::Target { group: name(), member: id.clone(), value });
        }
        records
    }

    pub(super) fn apply(&mut self, record: StreamsGroupRecord) {
        match record {
            StreamsGroupRecord::Epoch { value: Some(value), .. } => self.metadata = value,
            // Handled by `Membership::apply_streams_record`.
            StreamsGroupRecord::Epoch { value: None, .. } => {}
            StreamsGroupRecord::Topology { value, .. } => self.topology = value.map(Arc::new),
            StreamsGroupRecord::TargetEpoch { value, .. } => {
                let value = value.unwrap_or_default();
                self.target_epoch = value.assignment_epoch;
                self.target_timestamp_ms = value.assignment_timestamp;
            }
            StreamsGroupRecord::Member { member, value: Some(value), .. } => {
                self.members.entry(member).or_default().metadata = value;
            }
            StreamsGroupRecord::Member { member, value: None, .. } => {
                self.members.remove(&member);
            }
            StreamsGroupRecord::Target { member, value: Some(value), .. } => {
                let StreamsGroupTargetAssignmentMemberValue { active_tasks, standby_tasks, warmup_tasks } =
                    &value;
                let target = Assignment::from_lists(active_tasks, standby_tasks, warmup_tasks);
                self.targets.insert(member, target);
            }
            StreamsGroupRecord::Target { member, value: None, .. } => {
                self.targets.remove(&member);
            }
            StreamsGroupRecord::Current { member, value: Some(value), .. } => {
                self.members.entry(member).or_default().apply_assignment(&value);
            }
            StreamsGroupRecord::Current { member, value: None, .. } => {
                // Clear only the assignment. The tombstone of the `Member` record removes the member.
                if let Some(member) = self.members.get_mut(&member) {
                    *member = StreamsMember {
                        metadata: std::mem::take(&mut member.metadata),
                        ..Default::default()
                    };
                }
            }
        }
    }
}
