//! Moves a member of a streams group one step from its current assignment towards its target.
//!
//! The member first revokes the tasks that are not in its target, and keeps its epoch until it stops
//! reporting them. It then moves to the assignment epoch and receives the target tasks that are available:
//!
//! - An active task is available if no other member has it as an active task and no other member of the same
//!   process has it in any role.
//! - A standby task is available if no other member of the same process has it in any role.
//!
//! As a result no task is processed twice, and no two threads open the same state directory. For example,
//! when a task moves from A to B, A's next response omits the task, A's following heartbeat confirms the
//! revocation, and only then does B receive it.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::groups::state::{MemberState, StreamsGroup, StreamsMember};
use crate::groups::streams_tasks::{Assignment, Task, Tasks};

/// Returns the member's state after one step, or `None` if nothing changes. `owned` holds the tasks that the
/// member reports, if the heartbeat includes them.
pub(super) fn reconcile_member(
    streams: &StreamsGroup,
    id: &Arc<str>,
    owned: Option<&Assignment>,
) -> Option<StreamsMember> {
    let member = streams.members.get(id)?;
    let epoch = match member.state {
        MemberState::Stable if member.epoch == streams.target_epoch => return None,
        MemberState::UnrevokedPartitions if still_owns_any(owned, &member.revoking) => return None,
        // The member has completed its revocation, but a newer target may require another one.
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

/// Whether the member still owns any of `tasks`. If the heartbeat omits the owned tasks, assume that it does.
fn still_owns_any(owned: Option<&Assignment>, tasks: &Assignment) -> bool {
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
    if !revoking.is_empty() && still_owns_any(owned, &revoking) {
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

/// The tasks that other members are assigned or are still revoking.
struct OwnedTasks {
    /// Active tasks in any process.
    active: BTreeSet<Task>,
    /// Tasks of any role in the reconciling member's process.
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

    /// Returns the tasks of `missing` that can be assigned now.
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
