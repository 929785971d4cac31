//! From one generation of a classic group to the next, because members came, went, or were silent for too long.
//!
//! Behaviour: every member is asked to join again (REBALANCE_IN_PROGRESS in answers to heartbeats); once all have, or
//! the most patient one's time is up, who has not joined is out and the next generation stands; a group's first
//! rebalance waits a while for more members instead. Static members that did not join in time stay until their session
//! ends.

use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::error_code::ErrorCode;

use super::{ClassicGroup, ClassicState, join_error, sync_error};
use crate::groups::context::Context;
use crate::groups::timers::Timer;

impl ClassicGroup {
    /// Something about the members has changed.
    pub(super) fn rebalance_or_complete(&mut self, ctx: &mut Context<'_>) {
        if self.state == ClassicState::PreparingRebalance {
            self.complete_if_all_joined(ctx);
        } else {
            self.prepare_rebalance(ctx);
        }
    }

    /// Asks the members to join the next generation.
    pub(crate) fn prepare_rebalance(&mut self, ctx: &mut Context<'_>) {
        self.reject_parked_syncs(ctx, ErrorCode::REBALANCE_IN_PROGRESS);
        self.unsynced.clear();
        ctx.timers.cancel(&self.name, Timer::Sync);
        let is_initial = self.state == ClassicState::Empty;
        self.transition_to(ctx, ClassicState::PreparingRebalance);
        if is_initial {
            let delay_ms = ctx.config.classic.initial_rebalance_delay_ms;
            if delay_ms == 0 {
                self.complete_join(ctx);
                return;
            }
            self.new_member_added = false;
            self.initial_delay_left_ms = Some((self.members.rebalance_timeout_ms() - delay_ms).max(0));
            ctx.set_timer(&self.name, Timer::Rebalance, delay_ms);
            return;
        }
        self.initial_delay_left_ms = None;
        if self.all_joined() {
            self.complete_join(ctx);
        } else {
            ctx.set_timer(&self.name, Timer::Rebalance, self.members.rebalance_timeout_ms());
        }
    }

    /// Goes on if nobody else is waited for. A first rebalance takes its time.
    pub(super) fn complete_if_all_joined(&mut self, ctx: &mut Context<'_>) {
        let preparing = self.state == ClassicState::PreparingRebalance;
        if preparing && self.initial_delay_left_ms.is_none() && self.all_joined() {
            self.complete_join(ctx);
        }
    }

    /// The time to join is up.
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
            _ => self.complete_join(ctx),
        }
    }

    fn all_joined(&self) -> bool {
        self.pending.is_empty() && self.members.have_all_joined()
    }

    fn complete_join(&mut self, ctx: &mut Context<'_>) {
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
            // All are static and none has come: they still have their sessions.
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
            self.announce_generation(ctx);
        }
    }

    fn announce_generation(&mut self, ctx: &mut Context<'_>) {
        self.unsynced = self.members.all().keys().cloned().collect();
        for id in self.members.ids() {
            let Some(member) = self.members.get_mut(&id) else { continue };
            member.is_new = false;
            if let Some(request_id) = member.join.take() {
                self.respond_to_join(ctx, &id, request_id);
            }
            self.restart_session(ctx, &id);
        }
        ctx.set_timer(&self.name, Timer::Sync, self.members.rebalance_timeout_ms());
    }

    /// The time to fetch assignments is up.
    fn on_sync_timer(&mut self, ctx: &mut Context<'_>) {
        let late: Vec<Arc<str>> = std::mem::take(&mut self.unsynced).into_iter().collect();
        if late.is_empty() {
            return;
        }
        for id in late {
            self.remove_member(ctx, &id, ErrorCode::UNKNOWN_MEMBER_ID);
        }
        self.rebalance_or_complete(ctx);
    }

    /// Refuses the requests of members that wait for their assignment.
    pub(super) fn reject_parked_syncs(&mut self, ctx: &mut Context<'_>, error: ErrorCode) {
        for (_, member) in self.members.all_mut() {
            if let Some(request_id) = member.sync.take() {
                ctx.reply(request_id, sync_error(error));
            }
        }
    }

    /// Refuses the requests of members that wait for the next generation.
    pub(crate) fn reject_parked_requests(&mut self, ctx: &mut Context<'_>, error: ErrorCode) {
        for (id, member) in self.members.all_mut() {
            if let Some(request_id) = member.join.take() {
                ctx.reply(request_id, join_error(id, error));
            }
        }
        self.reject_parked_syncs(ctx, error);
    }

    /// Takes a member out, with an error for whatever it waits for. What follows from that is the caller's.
    pub(super) fn remove_member(&mut self, ctx: &mut Context<'_>, id: &Arc<str>, error: ErrorCode) {
        let Some(member) = self.members.remove(id) else { return };
        if let Some(request_id) = member.join {
            ctx.reply(request_id, join_error(id, error));
        }
        if let Some(request_id) = member.sync {
            ctx.reply(request_id, sync_error(error));
        }
        ctx.timers.cancel(&self.name, Timer::Session(id.clone()));
        self.unsynced.remove(id);
    }

    /// Those who are left go on without the others.
    pub(super) fn after_removal(&mut self, ctx: &mut Context<'_>) {
        match self.state {
            ClassicState::Empty => {}
            ClassicState::PreparingRebalance => self.complete_if_all_joined(ctx),
            ClassicState::CompletingRebalance | ClassicState::Stable => self.prepare_rebalance(ctx),
        }
    }

    /// A deadline of this group has come.
    pub(crate) fn on_timer(&mut self, ctx: &mut Context<'_>, timer: &Timer) {
        match timer {
            Timer::Rebalance => self.on_rebalance_timer(ctx),
            Timer::Sync => self.on_sync_timer(ctx),
            Timer::Session(_) if is_injected(Mutant::SessionsNeverEnd) => {}
            Timer::Session(id) => {
                self.remove_member(ctx, id, ErrorCode::UNKNOWN_MEMBER_ID);
                self.after_removal(ctx);
            }
            Timer::PendingMember(id) => {
                self.pending.remove(id);
                self.complete_if_all_joined(ctx);
            }
            Timer::Revocation(_) | Timer::ClassicJoin(_) | Timer::ClassicSync(_) => {}
        }
    }
}
