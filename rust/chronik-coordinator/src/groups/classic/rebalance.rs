//! The state transitions that take a classic group from one generation to the next. The parent module has an
//! example.
//!
//! Heartbeats return REBALANCE_IN_PROGRESS, which tells each member to rejoin. The join phase ends when all
//! members have rejoined or the rebalance timeout expires. Dynamic members that have not rejoined are then
//! removed, and the next generation starts. Static members that have not rejoined stay until their session
//! expires. The initial rebalance of an empty group instead waits `group.initial.rebalance.delay.ms` for more
//! members.

use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::error_code::ErrorCode;

use super::{ClassicGroup, ClassicState, join_error, sync_error_reply};
use crate::groups::context::Context;
use crate::groups::timers::Timer;

impl ClassicGroup {
    /// Reacts to a membership change: starts a rebalance or, if the join phase is in progress, checks whether
    /// it is complete.
    pub(super) fn start_or_advance_rebalance(&mut self, ctx: &mut Context<'_>) {
        if self.state == ClassicState::PreparingRebalance {
            self.complete_if_all_joined(ctx);
        } else {
            self.prepare_rebalance(ctx);
        }
    }

    /// Starts the join phase of a rebalance.
    pub(crate) fn prepare_rebalance(&mut self, ctx: &mut Context<'_>) {
        self.reject_parked_syncs(ctx, ErrorCode::REBALANCE_IN_PROGRESS);
        self.unsynced.clear();
        ctx.timers.cancel(&self.name, Timer::Sync);
        let is_initial = self.state == ClassicState::Empty;
        self.transition_to(ctx, ClassicState::PreparingRebalance);
        if is_initial {
            let delay_ms = ctx.config.classic.initial_rebalance_delay_ms;
            if delay_ms == 0 {
                self.complete_join_phase(ctx);
                return;
            }
            self.new_member_added = false;
            self.initial_delay_left_ms = Some((self.members.rebalance_timeout_ms() - delay_ms).max(0));
            ctx.set_timer(&self.name, Timer::Rebalance, delay_ms);
            return;
        }
        self.initial_delay_left_ms = None;
        if self.members.have_all_joined() {
            self.complete_join_phase(ctx);
        } else {
            ctx.set_timer(&self.name, Timer::Rebalance, self.members.rebalance_timeout_ms());
        }
    }

    /// Ends the join phase if every member has joined. An initial rebalance always waits for its delay instead.
    ///
    /// Kafka also waits for the pending member ids. One lost response would then stop the group for a session timeout.
    pub(super) fn complete_if_all_joined(&mut self, ctx: &mut Context<'_>) {
        let preparing = self.state == ClassicState::PreparingRebalance;
        if preparing && self.initial_delay_left_ms.is_none() && self.members.have_all_joined() {
            self.complete_join_phase(ctx);
        }
    }

    /// Ends the join phase. In an initial rebalance, extends the delay instead if more members have joined in
    /// the meantime and the rebalance timeout allows it.
    fn on_rebalance_timer(&mut self, ctx: &mut Context<'_>) {
        if self.state != ClassicState::PreparingRebalance {
            return;
        }
        match self.initial_delay_left_ms {
            Some(left_ms) if left_ms > 0 && self.new_member_added => {
                let delay_ms = ctx.config.classic.initial_rebalance_delay_ms.min(left_ms);
                self.new_member_added = false;
                self.initial_delay_left_ms = Some(left_ms - delay_ms);
                ctx.set_timer(&self.name, Timer::Rebalance, delay_ms);
            }
            _ => self.complete_join_phase(ctx),
        }
    }

    fn complete_join_phase(&mut self, ctx: &mut Context<'_>) {
        ctx.timers.cancel(&self.name, Timer::Rebalance);
        self.initial_delay_left_ms = None;
        let absent: Vec<Arc<str>> = self
            .members
            .all()
            .iter()
            .filter(|(_, member)| member.join.is_none() && member.instance_id.is_none())
            .map(|(id, _)| id.clone())
            .collect();
        for id in absent {
            self.remove_member(ctx, &id, ErrorCode::UNKNOWN_MEMBER_ID);
        }
        if !self.members.is_empty() && !self.members.elect_joined_leader() {
            // Only static members are left and none has rejoined. Keep waiting, because their sessions have
            // not expired.
            ctx.set_timer(&self.name, Timer::Rebalance, self.members.rebalance_timeout_ms());
            return;
        }
        self.generation = self.generation.checked_add(1).unwrap_or(1);
        self.protocol = self.members.select_protocol();
        if self.members.is_empty() {
            self.transition_to(ctx, ClassicState::Empty);
            ctx.write(self.to_record());
        } else {
            self.transition_to(ctx, ClassicState::CompletingRebalance);
            self.respond_to_joins_and_await_syncs(ctx);
        }
    }

    fn respond_to_joins_and_await_syncs(&mut self, ctx: &mut Context<'_>) {
        self.unsynced = self.members.all().keys().cloned().collect();
        for id in self.members.ids() {
            let Some(member) = self.members.get_mut(&id) else { continue };
            member.is_new = false;
            if let Some(request_id) = member.join.take() {
                self.respond_to_join(ctx, &id, request_id);
            }
            self.restart_session_timer(ctx, &id);
        }
        ctx.set_timer(&self.name, Timer::Sync, self.members.rebalance_timeout_ms());
    }

    /// Removes the members that did not send SyncGroup within the rebalance timeout, and starts another
    /// rebalance.
    fn on_sync_timer(&mut self, ctx: &mut Context<'_>) {
        let late: Vec<Arc<str>> = std::mem::take(&mut self.unsynced).into_iter().collect();
        if late.is_empty() {
            return;
        }
        for id in late {
            self.remove_member(ctx, &id, ErrorCode::UNKNOWN_MEMBER_ID);
        }
        self.start_or_advance_rebalance(ctx);
    }

    /// Fails all parked SyncGroup requests with `error`.
    pub(super) fn reject_parked_syncs(&mut self, ctx: &mut Context<'_>, error: ErrorCode) {
        for (_, member) in self.members.all_mut() {
            if let Some(request_id) = member.sync.take() {
                ctx.reply(request_id, sync_error_reply(error));
            }
        }
    }

    /// Fails all parked JoinGroup and SyncGroup requests with `error`.
    pub(crate) fn reject_parked_requests(&mut self, ctx: &mut Context<'_>, error: ErrorCode) {
        for (id, member) in self.members.all_mut() {
            if let Some(request_id) = member.join.take() {
                ctx.reply(request_id, join_error(id, error));
            }
        }
        self.reject_parked_syncs(ctx, error);
    }

    /// Removes a member and fails its parked requests with `error`. It does not start or advance a rebalance;
    /// the caller must do that.
    pub(super) fn remove_member(&mut self, ctx: &mut Context<'_>, id: &Arc<str>, error: ErrorCode) {
        let Some(member) = self.members.remove(id) else { return };
        if let Some(request_id) = member.join {
            ctx.reply(request_id, join_error(id, error));
        }
        if let Some(request_id) = member.sync {
            ctx.reply(request_id, sync_error_reply(error));
        }
        ctx.timers.cancel(&self.name, Timer::Session(id.clone()));
        self.unsynced.remove(id);
    }

    /// Starts or advances a rebalance after members have been removed.
    pub(super) fn rebalance_after_removal(&mut self, ctx: &mut Context<'_>) {
        match self.state {
            ClassicState::Empty => {}
            ClassicState::PreparingRebalance => self.complete_if_all_joined(ctx),
            ClassicState::CompletingRebalance | ClassicState::Stable => self.prepare_rebalance(ctx),
        }
    }

    /// Handles an expired timer of this group.
    pub(crate) fn on_timer(&mut self, ctx: &mut Context<'_>, timer: &Timer) {
        match timer {
            Timer::Rebalance => self.on_rebalance_timer(ctx),
            Timer::Sync => self.on_sync_timer(ctx),
            Timer::Session(_) if is_injected(Mutant::SessionsNeverEnd) => {}
            Timer::Session(id) => {
                self.remove_member(ctx, id, ErrorCode::UNKNOWN_MEMBER_ID);
                self.rebalance_after_removal(ctx);
            }
            Timer::PendingMember(id) => {
                self.pending.remove(id);
            }
            Timer::Revocation(_) | Timer::ClassicJoin(_) | Timer::ClassicSync(_) => {}
        }
    }
}
