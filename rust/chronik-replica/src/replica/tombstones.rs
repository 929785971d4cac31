//! Makes tombstones and transaction markers outlive the records that they cancel by `delete.retention.ms`.
//!
//! Replicas compact at their own pace, and an old value is readable until the slowest one has removed it. The retention period
//! therefore begins with a `Compacted` entry, which the leader proposes when it and its followers have executed a plan:
//!
//! 1. A follower reports each finished compaction. At its periodic check, the leader requests the reports that it lacks.
//! 2. The leader does not wait for a follower that needs its compacted files, because those have no old values.
//! 3. A replica that applies the entry before it has compacted, such as a new one, serves no records below the entry's
//!    offset until it has.
//!
//! Every linearizable read after the entry sees it, so the third step alone is enough for safety, also for a reader that moves
//! between replicas. The first two keep that step rare.

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::{NodeId, Offset};

use super::Replica;
use crate::compaction::TombstoneMark;
use crate::entry::Control;
use crate::message::ReplicaMessage;
use crate::shared::{Environment, Shared};

impl Replica {
    /// Returns the offset below which this replica has no superseded records.
    fn compacted_end(&self) -> Offset {
        let log = self.log();
        log.compacted_prefix_info().map_or(Offset::ZERO, |prefix| prefix.up_to).max(log.log_start())
    }

    /// Whether a read from this offset could return a record whose tombstone has begun to age.
    pub(super) fn must_compact_before_reading(&self, from: Offset) -> bool {
        let confirmed_end = self.state.compaction.confirmed_end();
        from < confirmed_end
            && self.compacted_end() < confirmed_end
            && self.settings.compaction.is_some()
            && !is_injected(Mutant::LateCompactionServes)
    }

    /// Continues the confirmation after this replica has executed a plan.
    pub(super) fn on_plan_executed(&mut self, shared: &mut Shared) {
        self.report_compacted_end(shared);
        self.confirm_if_reported(shared);
    }

    pub(super) fn report_compacted_end(&self, Shared { outbox, .. }: &mut Shared) {
        if let Some(leader) = self.member.remote_leader() {
            outbox.send(leader, self.key(), ReplicaMessage::Compacted { end: self.compacted_end() });
        }
    }

    pub(super) fn on_follower_compacted(&mut self, follower: NodeId, end: Offset, shared: &mut Shared) {
        if self.member.is_leader() && self.member.other_members().any(|node| node == follower) {
            self.followers.compacted_ends.insert(follower, end);
            self.confirm_if_reported(shared);
        }
    }

    /// Runs a leader's periodic check: confirms a compaction, or requests the reports that are missing for that.
    pub(super) fn check_confirmation(&mut self, now_wall_ms: i64, shared: &mut Shared) {
        self.confirm_reported(shared.env.period_start_ms(now_wall_ms), shared);
        let (end, Shared { env, outbox, .. }) = (self.compacted_end(), shared);
        if self.may_confirm(end) {
            for (follower, _) in
                self.awaited_followers(env).into_iter().filter(|(_, reported)| *reported < end)
            {
                outbox.send(follower, self.key(), ReplicaMessage::CompactedRequest);
            }
        }
    }

    /// Confirms the leader's compaction without waiting for any follower.
    pub(super) fn confirm_own_compaction(&mut self, now_wall_ms: i64, shared: &mut Shared) {
        self.confirm(TombstoneMark { below: self.compacted_end(), since_ms: now_wall_ms }, shared);
    }

    /// Confirms a compaction between two periodic checks.
    fn confirm_if_reported(&mut self, shared: &mut Shared) {
        if let Some(now_wall_ms) = shared.env.wall_clock_ms() {
            self.confirm_reported(now_wall_ms, shared);
        }
    }

    fn confirm_reported(&mut self, since_ms: i64, shared: &mut Shared) {
        let end = self.compacted_end();
        if self.may_confirm(end) {
            let reported = self.awaited_followers(&shared.env).into_iter().map(|(_, reported)| reported);
            self.confirm(TombstoneMark { below: reported.fold(end, Offset::min), since_ms }, shared);
        }
    }

    fn confirm(&mut self, mark: TombstoneMark, Shared { env, queues, .. }: &mut Shared) {
        if self.may_confirm(mark.below) {
            self.propose_control(Control::Compacted(mark), env, queues);
        }
    }

    fn may_confirm(&self, end: Offset) -> bool {
        self.member.is_established_leader()
            && !self.controls.is_tombstone_mark_pending(self.applied_index())
            && self.state.compaction.needs_confirmation(self.log(), end)
    }

    /// Returns the followers that compact their own logs, with their last reports.
    fn awaited_followers(&self, env: &Environment) -> Vec<(NodeId, Offset)> {
        let isr = self.followers.isr_members(self.settings.replica_lag_max_ms, &self.member, env.now_ms);
        let needs_files = |node| self.member.matched_index(node).next() < self.log().first_index();
        let awaited = self.member.other_members().filter(|node| isr.contains(node) || !needs_files(*node));
        let ends = &self.followers.compacted_ends;
        awaited.map(|node| (node, ends.get(&node).copied().unwrap_or_default())).collect()
    }
}
