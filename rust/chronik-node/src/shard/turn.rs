//! The shard's event loop: the single task that drives every host (the replicas of one node) on the shard.
//! One iteration is a turn.
//!
//! The task is scheduled after everything that was ready before it, so connections have already been read and
//! their records appended. A turn then takes the Raft `ready()` of every group with pending work, delivers
//! the resulting messages, and repeats until no group makes progress.
//!
//! In an embedded cluster, an append is thus replicated, committed and applied on the leader within one poll
//! of this task. The turn then yields so that the responses are written, and the followers process the new
//! commit index afterwards.

use std::pin::{Pin, pin};
use std::rc::Rc;
use std::time::Duration;

use chronik_broker::PeerMessage;
use chronik_broker::Profile;
use chronik_transport::peers::SendMode;
use tokio::time::{Instant, Sleep};

use super::Shard;
use super::ShardEvent;
use super::hosted::HostedNode;
use super::port::NodeEvent;
use crate::limits;
use crate::telemetry::turns;

/// The sleep duration when no timer is due. It is long enough to cost nothing, and short enough not to
/// overflow an `Instant`.
const NEVER: Duration = Duration::from_secs(86_400);

/// The next deadlines of the shard's timers, in monotonic milliseconds.
struct NextTimers {
    /// `None` while no group needs ticks, for example because all of them are hibernating.
    tick_ms: Option<u64>,
    peer_heartbeat_ms: u64,
    retention_ms: u64,
}

impl Shard {
    /// Runs the event loop until the task is aborted.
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
                () = self.port.wait_for_wake() => {}
                () = timer.as_mut() => {}
            }
            let now_ms = self.config.clock.now_ms();
            turns::end_stretch();
            self.handle_events();
            self.run_timers(&mut timers, now_ms);
            if !self.run_turn(now_ms) {
                // Work remains. Yield first, so that a busy shard does not starve its connections.
                self.port.wake();
                tokio::task::yield_now().await;
            }
            self.check_waiters();
            self.set_timer(&mut timers, timer.as_mut());
            if timer.deadline() <= Instant::now() {
                // The next timer became due during the turn. Without a yield, the loop would run turn after
                // turn and starve the other tasks.
                tokio::task::yield_now().await;
            }
        }
    }

    fn handle_events(self: &Rc<Self>) {
        for event in self.port.take_events() {
            match event {
                ShardEvent::Node(NodeEvent::Synced { node, incarnation, report }) => {
                    if let Some(hosted) =
                        self.hosted_node(node).filter(|hosted| hosted.incarnation() == incarnation)
                    {
                        hosted.on_synced(report);
                    }
                }
                ShardEvent::Node(NodeEvent::LogTaskDone { node, incarnation, report }) => {
                    if let Some(hosted) =
                        self.hosted_node(node).filter(|hosted| hosted.incarnation() == incarnation)
                    {
                        hosted.on_log_task_done(*report);
                    }
                }
                ShardEvent::Node(NodeEvent::HostTask(node, task)) => {
                    if let Some(hosted) = self.hosted_node(node) {
                        let _scope = hosted.scope.enter_log_scope();
                        task(&mut hosted.host.borrow_mut());
                    }
                }
                ShardEvent::Deliver(from, to, message) => self.deliver(from, to, message),
                ShardEvent::Transmit(from, to, message, send_mode) => {
                    if let Some(hosted) = self.hosted_node(from) {
                        hosted.send_on_main_connection(to, message, send_mode);
                    }
                }
                ShardEvent::Run(work) => work(self),
            }
        }
    }

    /// Runs the ticks, heartbeats, compaction and retention checks that are due, and transmits the delayed
    /// messages that are due. After a stall, each timer fires once instead of once per missed interval.
    fn run_timers(&self, timers: &mut NextTimers, now_ms: u64) {
        let hosted_nodes = self.hosted_nodes.borrow();
        let running = || hosted_nodes.iter().filter(|hosted| !hosted.scope.is_frozen());
        if timers.tick_ms.is_some_and(|at_ms| at_ms <= now_ms) {
            running().for_each(|hosted| hosted.tick(now_ms));
            timers.tick_ms =
                Some(next_deadline_ms(timers.tick_ms.unwrap_or(now_ms), self.config.profile.tick_ms, now_ms));
        }
        if timers.peer_heartbeat_ms <= now_ms {
            let is_late = now_ms - timers.peer_heartbeat_ms > self.config.profile.peer_heartbeat_ms;
            running().for_each(|hosted| hosted.run_heartbeat(now_ms, is_late));
            running().for_each(|hosted| hosted.release_memory(now_ms));
            let Profile { peer_heartbeat_ms, peer_timeout_ms, .. } = self.config.profile;
            // Hibernating groups fail over when their leader's node expires, so that must not wait for the next interval.
            timers.peer_heartbeat_ms = running()
                .filter(|_| self.index == 0)
                .filter_map(|hosted| {
                    hosted.state.with_cluster_view(|view| view.next_expiry_ms(peer_timeout_ms))
                })
                .fold(next_deadline_ms(timers.peer_heartbeat_ms, peer_heartbeat_ms, now_ms), u64::min);
        }
        running().filter(|hosted| hosted.compaction_due_ms() <= now_ms).for_each(|hosted| {
            hosted.run_compaction(now_ms);
        });
        if timers.retention_ms <= now_ms {
            running().for_each(|hosted| hosted.run_retention());
            chronik_wire::batch::release_codec_contexts();
            timers.retention_ms =
                next_deadline_ms(timers.retention_ms, self.config.profile.retention_check_ms, now_ms);
        }
        drop(hosted_nodes);
        self.send_carried_messages(now_ms);
        loop {
            // This is not a `while let`, so that the borrow ends here: handling the message may add to the
            // same queue.
            let arrived = self.delayed.borrow_mut().pop_due(now_ms);
            let Some(delayed_message) = arrived else { break };
            self.transmit(
                delayed_message.from,
                delayed_message.to,
                delayed_message.message,
                SendMode::Immediate,
            );
        }
    }

    /// Sends the messages that links with a bandwidth limit have carried by now.
    fn send_carried_messages(&self, now_ms: u64) {
        let pop_due = || self.links.borrow_mut().limited.pop_due(now_ms * 1_000);
        for (from, to, message) in std::iter::from_fn(pop_due) {
            if let Some(hosted) = self.hosted_node(from) {
                self.send_past_limit(&hosted, to, message, now_ms);
            }
        }
    }

    /// Runs passes over all nodes until none makes progress. Returns false if work remains.
    ///
    /// Once a node has applied entries, responses are ready, so the turn ends early to let them be written.
    /// The node whose work was deferred runs first in the next turn, because a node that was always skipped
    /// would fall behind.
    fn run_turn(&self, now_ms: u64) -> bool {
        let hosted_nodes = self.hosted_nodes.borrow();
        let first = self.next_node.take().min(hosted_nodes.len());
        let order = || (first..hosted_nodes.len()).chain(0..first);
        let running = || {
            order().map(|index| (index, &hosted_nodes[index])).filter(|(_, hosted)| !hosted.scope.is_frozen())
        };
        // A thawed node drains only part of its backlog per turn, so that client requests are interleaved
        // with it.
        let mut backlogged = false;
        running().for_each(|(_, hosted)| backlogged |= hosted.drain_backlog_round());
        let mut has_responses = false;
        for _ in 0..limits::TURN_PASSES_MAX {
            let mut made_progress = false;
            for (index, hosted) in running() {
                if has_responses && hosted.host.borrow().needs_turn() {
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

    /// Runs one node's host and sends its outgoing messages. Returns true if the node did any work.
    fn run_node_pass(&self, hosted: &HostedNode, now_ms: u64) -> bool {
        let mut made_progress = false;
        if let Some(output) = hosted.run_turn(now_ms) {
            made_progress = true;
            hosted.counters.io.turns.add(1);
            for (to, key, message) in output.messages {
                self.send(hosted, to, PeerMessage::Replica(key, message), now_ms);
            }
            let mut congested = hosted.lanes.congested_peers();
            congested.extend(self.links.borrow().limited.congested_peers(hosted.node));
            hosted.host.borrow_mut().set_congested_peers(congested);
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
                // The send fails only if the waiter has timed out in the meantime.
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
        // A single node with a peer listener also needs heartbeats, because other nodes may join it.
        let may_have_peers =
            |hosted: &Rc<HostedNode>| hosted.state.config.voters.len() > 1 || hosted.peers.borrow().is_some();
        // The same timer releases memory.
        if hosted_nodes.len() > 1
            || hosted_nodes.iter().any(|hosted| may_have_peers(hosted) || hosted.has_memory_to_return())
        {
            include_deadline(Some(timers.peer_heartbeat_ms));
        }
        if !hosted_nodes.is_empty() {
            include_deadline(Some(timers.retention_ms));
        }
        let running = hosted_nodes.iter().filter(|hosted| !hosted.scope.is_frozen());
        include_deadline(running.map(|hosted| hosted.compaction_due_ms()).min());
        include_deadline(self.delayed.borrow().next_arrival_ms());
        include_deadline(self.links.borrow().limited.next_due_ms());
        let deadline = match next_ms {
            Some(at_ms) => self.config.clock.instant_at(at_ms),
            None => Instant::now() + NEVER,
        };
        if timer.deadline() != deadline || timer.is_elapsed() {
            timer.as_mut().reset(deadline);
        }
    }
}

/// Returns a timer's next deadline: one interval after the previous deadline, or one interval from now if
/// that has already passed.
fn next_deadline_ms(due_ms: u64, interval_ms: u64, now_ms: u64) -> u64 {
    let on_schedule = due_ms + interval_ms;
    if on_schedule > now_ms { on_schedule } else { now_ms + interval_ms }
}
