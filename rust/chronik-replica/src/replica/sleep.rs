//! Hibernation: a quiet group gets no ticks.
//!
//! A leader puts its group to sleep when every live member holds everything and nothing is pending. Members that
//! are down do not keep a group awake. Any proposal, barrier or message wakes it, and so does the death of the
//! leader's node. A barrier never relies on sleep: it always asks the leader, and asking wakes the group.

use chronik_log::{Index, Term};
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;

use super::{Replica, full_disk};
use crate::config::VoterStatus;
use crate::message::ReplicaMessage;
use crate::shared::Shared;

/// Whether the group sleeps here, and for how long it has been quiet.
#[derive(Debug, Default)]
pub(super) struct SleepState {
    asleep: bool,
    quiet_ticks: usize,
    /// When the first of these ticks came.
    quiet_since_ms: u64,
    /// A client has wanted something of the group since it last slept, and may want more.
    in_use: bool,
    /// Quiet for long enough: sleeps at the end of the next turn.
    due: bool,
}

impl SleepState {
    pub(super) fn is_asleep(&self) -> bool {
        self.asleep
    }

    pub(super) fn note_use(&mut self) {
        self.in_use = true;
    }

    pub(super) fn end_quiet(&mut self) {
        self.quiet_ticks = 0;
    }

    /// True if the group slept.
    pub(super) fn wake(&mut self) -> bool {
        std::mem::take(&mut self.asleep)
    }
}

/// A replica's tick: an idle one may miss the next, and a leader counts how long all has been quiet.
pub(super) fn tick(replica: &mut Replica, shared: &mut Shared) {
    if is_idle(replica, shared) {
        shared.awake.slow_down(replica.key(), &shared.config);
    }
    if shared.config.hibernate_after_ticks == 0 || !replica.member.leads() {
        return;
    }
    if !is_quiet(replica, shared) {
        return replica.member.sleep.end_quiet();
    }
    let sleep = &mut replica.member.sleep;
    if sleep.quiet_ticks == 0 {
        sleep.quiet_since_ms = shared.now_ms;
    }
    sleep.quiet_ticks += 1;
    if sleep.quiet_ticks >= shared.config.hibernate_after_ticks || has_nothing_to_wait_for(replica, shared) {
        replica.member.sleep.due = true;
        replica.member.mark_dirty(shared);
    }
}

/// Whether a client has wanted something of the group since it last slept, or it is one of the cluster's own.
pub(crate) fn is_in_use(replica: &Replica) -> bool {
    replica.member.sleep.in_use || replica.state.machine.is_some()
}

/// Whether nobody uses this replica, and it has no leader to replace.
fn is_idle(replica: &Replica, shared: &Shared) -> bool {
    !is_in_use(replica) && !replica.member.leader().is_some_and(|leader| shared.down.contains(&leader))
}

/// Whether no client has wanted anything of a quiet group, which was only elected or moved, and a heartbeat has
/// shown that everybody is there. Thousands may be elected at a time: a host that ticks them all has time for
/// nothing else.
fn has_nothing_to_wait_for(replica: &Replica, shared: &Shared) -> bool {
    let (sleep, in_sync) = (&replica.member.sleep, &replica.followers.in_sync);
    let quiet_ms = shared.now_ms.saturating_sub(sleep.quiet_since_ms);
    !sleep.in_use
        && sleep.quiet_ticks > shared.config.heartbeat_ticks
        && in_sync
            .iter(replica.settings.replica_lag_max_ms, shared.now_ms)
            .all(|node| in_sync.heard_within(node, quiet_ms, shared.now_ms))
}

/// The end of a turn: the word to sleep follows the turn's own messages, else it would be taken back by them.
pub(super) fn fall_asleep_if_due(replica: &mut Replica, shared: &mut Shared) {
    let due = std::mem::take(&mut replica.member.sleep.due);
    if !due || !replica.member.leads() || !is_quiet(replica, shared) {
        return;
    }
    let Replica { member, followers, settings, .. } = replica;
    let (lag_max_ms, now_ms) = (settings.replica_lag_max_ms, shared.now_ms);
    followers.in_sync.freeze(lag_max_ms, now_ms);
    let checksum = member.checksum.current().filter(|_| shared.level >= Level::V2);
    let message = ReplicaMessage::Sleep { term: member.term(), index: member.applied(), checksum };
    // A voter outside the ISR stays awake. If its responses were lost, its pre-vote wakes this leader again.
    for node in member.others().filter(|node| !followers.is_missing(*node, lag_max_ms, member, now_ms)) {
        shared.send(node, member.key(), message.clone());
    }
    fall_asleep(replica, shared);
}

/// Wakes a hibernating leader for a response from a voter that it had given up on, so that the voter rejoins the ISR.
pub(super) fn wake_for_missing_voter(replica: &mut Replica, from: NodeId, shared: &mut Shared) {
    let Replica { member, followers, settings, .. } = replica;
    if member.sleep.asleep
        && member.leads()
        && followers.is_missing(from, settings.replica_lag_max_ms, member, shared.now_ms)
    {
        member.wake_up(shared);
    }
}

/// Whether nothing is pending here and every live member holds everything.
fn is_quiet(replica: &Replica, shared: &Shared) -> bool {
    let Replica { member, followers, .. } = replica;
    let last = member.last_index();
    let (lag_max_ms, silence_ms) = (replica.settings.replica_lag_max_ms, shared.silence_ms());
    let has_open_work = !replica.controls.is_empty()
        || replica.reassignment.is_moving()
        || replica.reassignment.is_arrival_unreported()
        || member.is_sending_snapshots()
        || full_disk::successor(replica, shared).is_some();
    is_settled(replica, last)
        && member.is_confirmed()
        && member.transferee().is_none()
        && !has_open_work
        && member.others().all(|node| {
            if let Some(heard) = followers.learners.heard_within(node, silence_ms, shared.now_ms) {
                // Whoever waits for its turn is called when it comes.
                let waits = shared.catch_up.waits(member.key(), node);
                return !heard || waits || followers.learners.holds(node) == Some(last);
            }
            if !member.is_voter(node) {
                // Heartbeats keep feeding a follower that is there and behind.
                let progress = member.progress(member.id_of(node));
                return progress.is_none_or(|progress| !progress.recent_active || progress.matched == last.0);
            }
            let in_sync = &followers.in_sync;
            if shared.down.contains(&node) || !in_sync.heard_within(node, silence_ms, shared.now_ms) {
                // One that is only cut off from here would win an election among sleepers.
                !in_sync.awaits(node, lag_max_ms, shared.now_ms)
            } else {
                member.matched(node) == last
            }
        })
}

/// Whether this replica has applied exactly up to `last`, its last entry, and nobody waits for anything.
fn is_settled(replica: &Replica, last: Index) -> bool {
    let member = &replica.member;
    member.last_index() == last
        && member.committed() == last
        && member.applied() == last
        && replica.readies.is_idle()
        && replica.barriers.is_idle()
        && replica.appends.is_idle()
        && !replica.divergence.is_undecided()
}

/// Whether this is a replica without a vote that lags, and nobody waits for it to catch up. Its entries will wake
/// it.
fn is_patient_learner(replica: &Replica, index: Index, shared: &Shared) -> bool {
    replica.member.voter_status(shared) == VoterStatus::Learner
        && replica.member.last_index() < index
        && replica.readies.is_idle()
        && replica.barriers.is_gate_idle()
}

/// The leader says that all is quiet. Believed only if it is true here.
pub(super) fn on_word(replica: &mut Replica, from: NodeId, term: Term, index: Index, shared: &mut Shared) {
    let member = &replica.member;
    let agrees = member.leader() == Some(from) && !member.leads() && member.term() == term;
    // Long polls do not keep a group awake: whatever would answer them arrives as a message.
    if agrees && (is_settled(replica, index) || is_patient_learner(replica, index, shared)) {
        fall_asleep(replica, shared);
        replica.member.report_changed_space(shared);
    }
}

fn fall_asleep(replica: &mut Replica, shared: &mut Shared) {
    let member = &mut replica.member;
    if !member.sleep.asleep {
        member.sleep = SleepState { asleep: true, ..SleepState::default() };
        member.free_buffers();
        replica.readies.free_buffers();
        replica.appends.free_buffers();
        shared.want_no_ticks(member.key());
        shared.counters.group_sleeps.increment();
    }
}

/// Whether news of a node will wake this group: it sleeps, and the node leads it or is looked after from here.
pub(crate) fn is_to_wake(replica: &Replica, node: NodeId) -> bool {
    let member = &replica.member;
    member.sleep.asleep && member.is_voter(node) && (member.leads() || member.leader() == Some(node))
}

/// A node went down: it is in sync no more. If it is certain and the node led, this member elects without waiting for a
/// timeout.
pub(crate) fn on_peer_down(replica: &mut Replica, node: NodeId, certain: bool, shared: &mut Shared) {
    let member = &mut replica.member;
    if member.is_stopped() || !member.is_voter(node) {
        return;
    }
    if member.leads() {
        if certain {
            replica.followers.in_sync.expel(node);
        } else {
            replica.followers.in_sync.doubt(node);
        }
        // A leader that slept on might be one without a majority.
        return member.wake_up(shared);
    }
    if member.leader() == Some(node) {
        member.wake_up(shared);
        if certain && !replica.readies.is_stalled() {
            member.elect_in_turn(shared);
        }
    }
}

/// A node came back: its leader looks after it. If it led, it may have forgotten that, and even that it was a
/// member.
pub(crate) fn on_peer_up(replica: &mut Replica, node: NodeId, shared: &mut Shared) {
    let member = &mut replica.member;
    let concerned = member.leads() || member.leader() == Some(node);
    if !member.is_stopped() && member.is_voter(node) && concerned {
        member.wake_up(shared);
    }
}
