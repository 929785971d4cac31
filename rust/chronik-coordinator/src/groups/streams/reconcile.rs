//! One step of a member from the tasks it has towards those it shall have.
//!
//! Behaviour: first it gives up what it shall not keep, and stays at its epoch until it no longer reports those tasks;
//! then it moves to the epoch of the target and gets what is free. An active task is free when nobody has it as one,
//! and nobody in the member's process has its state; a standby task when nobody else in the process has the task at
//! all. Thus no task is processed twice, and no two threads open one state directory.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::tasks::{Assignment, Task, Tasks};
use crate::groups::state::{MemberState, StreamsGroup, StreamsMember};

/// The member after its step; `None` if it has none to take. `owned` is what it reports to have, if it does.
pub(super) fn reconcile_member(
    streams: &StreamsGroup,
    id: &Arc<str>,
    owned: Option<&Assignment>,
) -> Option<StreamsMember> {
    let member = streams.members.get(id)?;
    let epoch = match member.state {
        MemberState::Stable if member.epoch == streams.target_epoch => return None,
        MemberState::UnrevokedPartitions if still_owns(owned, &member.revoking) => return None,
        // It has done what it was told, and may have to give up more.
        MemberState::UnrevokedPartitions => member.epoch.saturating_add(1).min(streams.target_epoch),
        MemberState::Unknown => streams.target_epoch,
        MemberState::Stable | MemberState::UnreleasedPartitions => member.epoch,
    };
    let next = next_member_state(streams, id, member, owned, epoch);
    let has_changed = next.epoch != member.epoch
        || next.state != member.state
        || next.assigned != member.assigned
        || next.revoking != member.revoking;
    has_changed.then_some(next)
}

/// Whether a member has any of these, as far as it says. Who says nothing has them.
fn still_owns(owned: Option<&Assignment>, tasks: &Assignment) -> bool {
    owned.is_none_or(|owned| owned.intersects(tasks))
}

fn next_member_state(
    streams: &StreamsGroup,
    id: &Arc<str>,
    member: &StreamsMember,
    owned: Option<&Assignment>,
    epoch: i32,
) -> StreamsMember {
    let empty = Assignment::default();
    let target = streams.targets.get(id).unwrap_or(&empty);
    let retained = member.assigned.intersection(target);
    let revoking = member.assigned.difference(target);
    if !revoking.is_empty() && still_owns(owned, &revoking) {
        return member.with_assignment(epoch, MemberState::UnrevokedPartitions, retained, revoking);
    }
    let missing = target.difference(&retained);
    if missing.is_empty() {
        return member.with_assignment(streams.target_epoch, MemberState::Stable, retained, empty);
    }
    let available = OwnedTasks::of_other_members(streams, id, member).available_tasks(&missing);
    let state = if available == missing { MemberState::Stable } else { MemberState::UnreleasedPartitions };
    member.with_assignment(streams.target_epoch, state, retained.union(&available), empty)
}

/// What other members have, or have yet to give up.
struct OwnedTasks {
    /// Active tasks, wherever.
    active: BTreeSet<Task>,
    /// Tasks of any kind in the member's own process.
    in_process: BTreeSet<Task>,
}

impl OwnedTasks {
    fn of_other_members(streams: &StreamsGroup, id: &Arc<str>, member: &StreamsMember) -> OwnedTasks {
        let mut owned = OwnedTasks { active: BTreeSet::new(), in_process: BTreeSet::new() };
        for (_, other) in streams.members.iter().filter(|(other, _)| *other != id) {
            for tasks in [&other.assigned, &other.revoking] {
                owned.active.extend(tasks.active.iter());
                if other.metadata.process_id == member.metadata.process_id {
                    owned.in_process.extend(tasks.tasks());
                }
            }
        }
        owned
    }

    /// Those that the member may have now.
    fn available_tasks(&self, missing: &Assignment) -> Assignment {
        let unused = |tasks: &Tasks| -> Tasks {
            tasks.iter().filter(|task| !self.in_process.contains(task)).collect()
        };
        Assignment {
            active: unused(&missing.active).iter().filter(|task| !self.active.contains(task)).collect(),
            standby: unused(&missing.standby),
            warmup: unused(&missing.warmup),
        }
    }
}
