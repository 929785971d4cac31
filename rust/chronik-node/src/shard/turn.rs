//! The turn: the one task that drives every host of a shard.
//!
//! It runs behind everything that was ready to run before it: connections have been read and requests appended, then
//! one pass takes a `ready()` of every dirty group, carries its messages, and goes round until nothing moves. In one
//! process an append is so replicated, committed and applied at the leader in one poll of this task. Then the answers
//! are written, and the followers hear of the commit.

use std::pin::{Pin, pin};
use std::rc::Rc;
use std::time::Duration;

use chronik_broker::PeerMessage;
use tokio::time::{Instant, Sleep};

use super::Shard;
use super::hosted::HostedNode;
use super::port::ShardEvent;
use crate::limits;
use crate::peers::SendMode;

/// Far enough not to matter, near enough not to overflow.
const NEVER: Duration = Duration::from_secs(86_400);

/// When the shard's timers are due next, in monotonic milliseconds.
struct NextTimers {
    /// `None` while every group sleeps.
    tick_ms: Option<u64>,
    peer_heartbeat_ms: u64,
    retention_ms: u64,
}

impl Shard {
    /// Drives the shard for as long as it exists.
    pub(super) async fn run(self: Rc<Self>) {
        let now_ms = self.config.clock.now_ms();
        let mut timers = NextTimers {
            tick_ms: None,
            peer_heartbeat_ms: now_ms + self.config.profile.peer_heartbeat_ms,
            retention_ms: now_ms + self.config.profile.retention_check_ms,
        };
        let mut timer = pin!(tokio::time::sleep(NEVER));
        loop {
            tokio::select! {
                biased;
                () = self.port.woken() => {}
                () = timer.as_mut() => {}
            }
            let now_ms = self.config.clock.now_ms();
            self.handle_events();
            self.run_timers(&mut timers, now_ms);
            if !self.turn(now_ms) {
                // Connections must not starve behind a busy shard.
                self.port.wake();
                tokio::task::yield_now().await;
            }
            self.check_waiters();
            self.set_timer(&mut timers, timer.as_mut());
            if timer.deadline() <= Instant::now() {
                // The turn took as long as the time to the next timer. Without this the timer would be there at once,
                // and turn follow turn with nobody else served.
                tokio::task::yield_now().await;
            }
        }
    }

    fn handle_events(self: &Rc<Self>) {
        for event in self.port.take_events() {
            match event {
                ShardEvent::Synced { node, incarnation, report } => {
                    if let Some(hosted) =
                        self.hosted(node).filter(|hosted| hosted.incarnation() == incarnation)
                    {
                        hosted.on_synced(report);
                    }
                }
                ShardEvent::LogTaskDone { node, incarnation, report } => {
                    if let Some(hosted) =
                        self.hosted(node).filter(|hosted| hosted.incarnation() == incarnation)
                    {
                        hosted.on_log_task_done(report);
                    }
                }
                ShardEvent::HostTask(node, task) => {
                    if let Some(hosted) = self.hosted(node) {
                        let _scope = hosted.scope.log_scope();
                        task(&mut hosted.host.borrow_mut());
                    }
                }
                ShardEvent::Deliver(from, to, message) => self.deliver(from, to, message),
                ShardEvent::Transmit(from, to, message, send_mode) => {
                    self.transmit(from, to, message, send_mode)
                }
                ShardEvent::Run(work) => work(self),
            }
        }
    }

    /// Ticks, heartbeats, retention, compaction and delayed messages whose time has come. After a pause each comes
    /// once, not as often as it was missed.
    fn run_timers(&self, timers: &mut NextTimers, now_ms: u64) {
        let hosted_nodes = self.hosted_nodes.borrow();
        let running = || hosted_nodes.iter().filter(|hosted| !hosted.scope.is_frozen());
        if timers.tick_ms.is_some_and(|at_ms| at_ms <= now_ms) {
            running().for_each(|hosted| hosted.tick(now_ms));
            timers.tick_ms =
                Some(next_due(timers.tick_ms.unwrap_or(now_ms), self.config.profile.tick_ms, now_ms));
        }
        if timers.peer_heartbeat_ms <= now_ms {
            let is_late = now_ms - timers.peer_heartbeat_ms > self.config.profile.peer_heartbeat_ms;
            running().for_each(|hosted| hosted.heartbeat(now_ms, is_late));
            timers.peer_heartbeat_ms =
                next_due(timers.peer_heartbeat_ms, self.config.profile.peer_heartbeat_ms, now_ms);
        }
        let wall_ms = self.config.clock.wall_ms();
        running().filter(|hosted| hosted.compaction_due_ms() <= now_ms).for_each(|hosted| {
            hosted.run_compaction(now_ms, wall_ms);
        });
        if timers.retention_ms <= now_ms {
            running().for_each(|hosted| hosted.run_retention(wall_ms));
            timers.retention_ms =
                next_due(timers.retention_ms, self.config.profile.retention_check_ms, now_ms);
        }
        drop(hosted_nodes);
        loop {
            // Not in the loop's head: what arrives may send again, onto the same table.
            let arrived = self.delayed.borrow_mut().pop(now_ms);
            let Some(delayed_message) = arrived else { break };
            self.transmit(
                delayed_message.from,
                delayed_message.to,
                delayed_message.message,
                SendMode::Immediate,
            );
        }
    }

    /// Passes over all nodes until nothing moves. False if something is left to do: once a node has applied something,
    /// answers are ready, and whoever has work then waits until they are written. That one comes first in the next
    /// turn: a node that was always passed over would fall behind.
    fn turn(&self, now_ms: u64) -> bool {
        let hosted_nodes = self.hosted_nodes.borrow();
        let first = self.next_node.take().min(hosted_nodes.len());
        let order = || (first..hosted_nodes.len()).chain(0..first);
        let running = || {
            order().map(|index| (index, &hosted_nodes[index])).filter(|(_, hosted)| !hosted.scope.is_frozen())
        };
        // A thawed node takes a little of its backlog per turn, so that its clients get in between.
        let mut backlogged = false;
        running().for_each(|(_, hosted)| backlogged |= hosted.drain_backlog_round());
        let mut has_responses = false;
        for _ in 0..limits::TURN_PASSES_MAX {
            let mut made_progress = false;
            for (index, hosted) in running() {
                if has_responses && hosted.host.borrow().is_dirty() {
                    self.next_node.set(index);
                    return false;
                }
                let applied = hosted.entries_applied();
                made_progress |= self.run_node_pass(hosted, now_ms);
                has_responses |= hosted.entries_applied() != applied;
            }
            if !made_progress {
                return !backlogged;
            }
        }
        false
    }

    /// One node's part of a pass. True if it did anything.
    fn run_node_pass(&self, hosted: &HostedNode, now_ms: u64) -> bool {
        let mut made_progress = false;
        if let Some(output) = hosted.turn(now_ms) {
            made_progress = true;
            hosted.counters.io.turns.add(1);
            for (to, key, message) in output.messages {
                self.send(hosted, to, PeerMessage::Replica(key, message), now_ms);
            }
        }
        for (to, message) in hosted.take_node_messages() {
            made_progress = true;
            self.send(hosted, to, PeerMessage::Node(message), now_ms);
        }
        made_progress
    }

    fn check_waiters(&self) {
        if self.waiters.borrow().is_empty() {
            return;
        }
        let waiters = self.waiters.take();
        for waiter in waiters {
            if waiter.done.is_closed() {
                continue;
            }
            if (waiter.is_satisfied)(self) {
                // The waiter may have gone between the check and now.
                let _ = waiter.done.send(());
            } else {
                self.waiters.borrow_mut().push(waiter);
            }
        }
    }

    fn set_timer(&self, timers: &mut NextTimers, mut timer: Pin<&mut Sleep>) {
        let hosted_nodes = self.hosted_nodes.borrow();
        let needs_ticks =
            hosted_nodes.iter().any(|hosted| !hosted.scope.is_frozen() && hosted.host.borrow().needs_ticks());
        if !needs_ticks {
            timers.tick_ms = None;
        } else if timers.tick_ms.is_none() {
            timers.tick_ms = Some(self.config.clock.now_ms() + self.config.profile.tick_ms);
        }
        let mut next_ms = timers.tick_ms;
        let mut include_deadline = |at_ms: Option<u64>| {
            next_ms = match (next_ms, at_ms) {
                (Some(a), Some(b)) => Some(a.min(b)),
                (a, b) => a.or(b),
            }
        };
        // Whoever listens for peers may get some.
        let may_have_peers =
            |hosted: &Rc<HostedNode>| hosted.state.config.voters.len() > 1 || hosted.peers.borrow().is_some();
        if hosted_nodes.len() > 1 || hosted_nodes.iter().any(may_have_peers) {
            include_deadline(Some(timers.peer_heartbeat_ms));
        }
        if !hosted_nodes.is_empty() {
            include_deadline(Some(timers.retention_ms));
        }
        let running = hosted_nodes.iter().filter(|hosted| !hosted.scope.is_frozen());
        include_deadline(running.map(|hosted| hosted.compaction_due_ms()).min());
        include_deadline(self.delayed.borrow().next_arrival());
        let deadline = match next_ms {
            Some(at_ms) => self.config.clock.instant_at(at_ms),
            None => Instant::now() + NEVER,
        };
        if timer.deadline() != deadline || timer.is_elapsed() {
            timer.as_mut().reset(deadline);
        }
    }
}

/// When a timer is due after this time: in step if possible, one interval from now after a pause.
fn next_due(due_ms: u64, interval_ms: u64, now_ms: u64) -> u64 {
    let on_schedule = due_ms + interval_ms;
    if on_schedule > now_ms { on_schedule } else { now_ms + interval_ms }
}
