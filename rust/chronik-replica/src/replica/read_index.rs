//! The ReadIndex exchange, which makes reads linearizable on every replica (section 6.4 of the Raft
//! dissertation).
//!
//! A replica cannot tell from its own state whether it is up to date: a follower may lag, and a leader may
//! have been deposed without noticing. A request that reports the end of the log therefore waits in the read
//! gate until the replica has applied everything that was committed when the request arrived. This module
//! connects the gate and the request queue of [`crate::gate`] to Raft and to the other replicas.
//!
//! For a fetch at a follower:
//!
//! 1. The fetch enters the follower's [`ReadGate`].
//! 2. In its next turn, the follower starts a *round*: one ReadIndex request to the leader, with a new id,
//!    for all reads that wait by then. Reads that arrive later wait for the next round, because the leader
//!    may already have recorded its commit index.
//! 3. The leader adds the request to its [`ReadIndexQueue`]. Once an entry of its own term is committed, it
//!    opens one Raft read context for all queued requests. Raft records the commit index, for example 42, and
//!    sends heartbeats.
//! 4. A majority acknowledges the heartbeats, which proves that the leader had not been deposed. The leader
//!    responds with index 42.
//! 5. When the follower has applied entry 42, the reads of that round pass the gate.
//!
//! A read at the leader takes the same steps, but its request goes directly into the local queue. Only an
//! up-to-date leader that is the sole voter skips the exchange. Leases are not used, so correctness does not
//! depend on clocks.
//!
//! If a round is rejected, times out or is interrupted by a leader change, its reads move to the next round.
//! A read that has not passed by its deadline fails with a [`GateError`]; it is never served from stale
//! state.
//!
//! Followers do not use Raft's own `MsgReadIndex`, because Raft may drop such a request without a response.

use chronik_log::{Index, Term};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;
use raft::ReadState;
use tokio::sync::oneshot;

use super::raft_member::RaftMember;
use crate::config::GateMode;
use crate::gate::{
    GateError, GateErrorKind, GatePass, GateResults, ReadGate, ReadIndexOrigin, ReadIndexQueue,
    ReadIndexRequest, RoundTarget,
};
use crate::ids::{decode_read_context, encode_read_context};
use crate::limits;
use crate::message::{ReadIndexOutcome, ReplicaMessage};
use crate::shared::{Environment, Outbox, WorkQueues};

type GateSender = oneshot::Sender<Result<GatePass, GateError>>;

/// Both sides of the exchange on one replica: the local reads that wait in the gate, and the ReadIndex
/// requests that the replica holds while it is the leader.
pub(super) struct ReadIndexExchange {
    gate: ReadGate<GateSender>,
    queue: ReadIndexQueue,
}

impl ReadIndexExchange {
    pub(super) fn new(round_timeout_ms: u64) -> ReadIndexExchange {
        ReadIndexExchange { gate: ReadGate::new(round_timeout_ms), queue: ReadIndexQueue::default() }
    }

    /// Whether no local read and no ReadIndex request is pending.
    pub(super) fn is_idle(&self) -> bool {
        self.is_gate_idle() && self.queue.is_idle()
    }

    /// Whether no local read is pending.
    pub(super) fn is_gate_idle(&self) -> bool {
        self.gate.is_idle()
    }

    /// Returns the number of reads that wait in the gate.
    pub(super) fn waiting_count(&self) -> usize {
        self.gate.waiter_count()
    }

    /// Adds a read to the gate. The receiver always gets a result, at the latest at `deadline_ms`.
    pub(super) fn enter_gate(
        &mut self,
        deadline_ms: u64,
        member: &mut RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> oneshot::Receiver<Result<GatePass, GateError>> {
        let (sender, receiver) = oneshot::channel();
        if member.is_stopped() {
            complete_read(sender, Err(GateErrorKind::Stopped), member, env);
        } else if member.has_left_group() {
            complete_read(sender, Err(GateErrorKind::Removed), member, env);
        } else if env.config.faults.gate == GateMode::Off || is_bypassed_by_mutant(member) {
            env.counters.read_gate_bypasses.increment();
            complete_read(sender, Ok(GatePass { waited: false, index: member.applied_index() }), member, env);
        } else if member.is_up_to_date_sole_voter() {
            // No other replica can become leader, so a sole voter needs no confirmation.
            env.counters.read_gate_rounds.increment();
            complete_read(sender, Ok(GatePass { waited: false, index: member.applied_index() }), member, env);
        } else {
            member.wake_for_client(env, queues);
            env.counters.read_gate_waits.increment();
            match self.gate.enter(sender, deadline_ms) {
                Ok(()) => member.mark_dirty(queues),
                Err(sender) => complete_read(sender, Err(GateErrorKind::Behind), member, env),
            }
        }
        receiver
    }

    /// Handles a change of role, leader or term: abandons the round in flight and rejects all queued
    /// ReadIndex requests.
    pub(super) fn on_leader_change(&mut self, member: &RaftMember, env: &Environment, outbox: &mut Outbox) {
        if self.gate.on_leader_change() {
            env.counters.read_gate_retries.increment();
            tracing::debug!(target: "chronik_raft::read_index", key = ?member.key(), term = member.term().0, leader = ?member.leader(), "round failed: role, leader or term changed");
        }
        self.reject_all_requests(member.leader(), member, env, outbox);
    }

    /// Starts a round if reads wait for one. On the leader, also opens a Raft read context for the queued
    /// requests.
    pub(super) fn start_rounds(
        &mut self,
        member: &mut RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
        queues: &mut WorkQueues,
    ) {
        let cap_ms = env.config.gate_cap_ms.min(limits::READ_INDEX_WAIT_MS_MAX);
        self.gate.clamp_deadlines(env.now_ms + cap_ms);
        self.queue.start_timeouts(env.now_ms);
        if self.gate.should_start_round(env.now_ms) {
            self.start_round(member, env, outbox);
        }
        if self.queue.needs_context() && member.is_leader() && member.has_committed_in_own_term() {
            let context = self.open_context(member, env);
            env.counters.read_index_calls.increment();
            member.request_read_index(context);
        }
        if is_injected(Mutant::OwnTermNotAwaited) && self.queue.needs_context() && member.is_leader() {
            let request_ctx = self.open_context(member, env);
            self.on_read_state(
                &ReadState { index: member.commit_index().0, request_ctx },
                member,
                env,
                outbox,
                queues,
            );
        }
    }

    /// Assigns a new read context to all queued requests that have none, and returns its bytes for Raft.
    fn open_context(&mut self, member: &RaftMember, env: &Environment) -> Vec<u8> {
        let mut number = env.ids.next();
        if is_injected(Mutant::ContextReused) {
            number = member.term().0;
        }
        self.queue.open_context(number);
        encode_read_context(member.node(), env.config.incarnation, number).to_vec()
    }

    fn start_round(&mut self, member: &RaftMember, env: &Environment, outbox: &mut Outbox) {
        let target = if member.is_leader() {
            RoundTarget::Local
        } else {
            match member.remote_leader() {
                Some(leader) => RoundTarget::Remote(leader),
                None => return,
            }
        };
        let id = env.ids.next();
        let expires_ms = self.gate.start_round(id, target, env.now_ms);
        env.counters.read_gate_rounds.increment();
        tracing::debug!(target: "chronik_raft::read_index", key = ?member.key(), id, ?target, "round started");
        let wait_ms = expires_ms.saturating_sub(env.now_ms);
        match target {
            RoundTarget::Remote(leader) => {
                let wait_ms = wait_ms.min(limits::READ_INDEX_WAIT_MS_MAX) as u32;
                outbox.send(
                    leader,
                    member.key(),
                    ReplicaMessage::ReadIndexRequest { request_id: id, wait_ms },
                    env.level,
                );
            }
            RoundTarget::Local => {
                let request = ReadIndexRequest { origin: ReadIndexOrigin::Local, request_id: id, wait_ms };
                if self.queue.submit(request).is_err() {
                    self.gate.on_rejection(id, env.now_ms);
                }
            }
        }
    }

    /// Queues a follower's ReadIndex request, or rejects it if this replica is not the leader or the queue is
    /// full.
    pub(super) fn on_request(
        &mut self,
        from: NodeId,
        (request_id, wait_ms): (u64, u32),
        member: &RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
        queues: &mut WorkQueues,
    ) {
        let request = ReadIndexRequest {
            origin: ReadIndexOrigin::Remote(from),
            request_id,
            wait_ms: u64::from(wait_ms).min(limits::READ_INDEX_WAIT_MS_MAX),
        };
        if !member.is_leader() {
            return reject_request(
                request,
                ReadIndexOutcome::NotLeader { hint: member.leader() },
                member,
                env,
                outbox,
            );
        }
        if !member.has_committed_in_own_term() {
            env.counters.barriers_parked.increment();
        }
        match self.queue.submit(request) {
            Ok(()) => member.mark_dirty(queues),
            Err(request) => reject_request(request, ReadIndexOutcome::NotReady, member, env, outbox),
        }
    }

    /// Handles the leader's ReadIndex response. A response that does not belong to the round in flight is
    /// ignored.
    pub(super) fn on_response(
        &mut self,
        from: NodeId,
        (request_id, outcome): (u64, ReadIndexOutcome),
        member: &RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        if self.gate.round_target() != Some(RoundTarget::Remote(from)) {
            return env.counters.barrier_answers_ignored.increment();
        }
        match outcome {
            ReadIndexOutcome::Ok { index, term, .. } => {
                self.on_round_confirmed(request_id, index, term, member, env, queues);
            }
            ReadIndexOutcome::NotLeader { .. } | ReadIndexOutcome::NotReady => {
                if self.gate.on_rejection(request_id, env.now_ms) {
                    env.counters.read_gate_retries.increment();
                    tracing::debug!(target: "chronik_raft::read_index", key = ?member.key(), id = request_id, ?outcome, "round rejected");
                } else {
                    env.counters.barrier_answers_ignored.increment();
                }
            }
        }
    }

    fn on_round_confirmed(
        &mut self,
        id: u64,
        index: Index,
        term: Term,
        member: &RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        let mut reached = member.applied_index();
        if is_injected(Mutant::CommittedNotApplied) {
            reached = member.commit_index();
        }
        match self.gate.on_response(id, index, reached) {
            Some(passed) => {
                tracing::debug!(target: "chronik_raft::read_index", key = ?member.key(), id, index = index.0, term = term.0, "round answered");
                complete_reads(passed, member, env);
                // Reads that arrived during this round need another turn to start the next one.
                member.mark_dirty(queues);
            }
            None => env.counters.barrier_answers_ignored.increment(),
        }
    }

    /// Responds to the requests of a read context, after Raft has confirmed that this replica was the leader
    /// when the context was opened.
    pub(super) fn on_read_state(
        &mut self,
        state: &ReadState,
        member: &RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
        queues: &mut WorkQueues,
    ) {
        let number = decode_read_context(member.node(), env.config.incarnation, &state.request_ctx);
        let Some(requests) = number.and_then(|number| self.queue.on_read_state(number)) else {
            return env.counters.barrier_answers_ignored.increment();
        };
        let (index, term) = (Index(state.index), member.term());
        for request in requests {
            match request.origin {
                ReadIndexOrigin::Local => {
                    self.on_round_confirmed(request.request_id, index, term, member, env, queues);
                }
                ReadIndexOrigin::Remote(node) => {
                    env.counters.barriers_served.increment();
                    let checkpoint = member.checksum.checkpoint(index).filter(|_| env.level >= Level::V2);
                    let outcome = ReadIndexOutcome::Ok { index, term, checkpoint };
                    let response =
                        ReplicaMessage::ReadIndexResponse { request_id: request.request_id, outcome };
                    outbox.send(node, member.key(), response, env.level);
                }
            }
        }
    }

    /// Releases the reads whose read index is now applied.
    pub(super) fn on_applied(&mut self, member: &RaftMember, env: &Environment) {
        complete_reads(self.gate.on_applied(member.applied_index()), member, env);
    }

    /// Expires queued requests, the round in flight and waiting reads, and schedules a turn if a new round is
    /// due.
    pub(super) fn tick(
        &mut self,
        member: &RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
        queues: &mut WorkQueues,
    ) {
        for request in self.queue.take_expired(env.now_ms) {
            reject_request(request, ReadIndexOutcome::NotReady, member, env, outbox);
        }
        let (expired, round_timed_out) = self.gate.on_tick(env.now_ms, member.leader().is_some());
        if round_timed_out {
            env.counters.read_gate_retries.increment();
            tracing::debug!(target: "chronik_raft::read_index", key = ?member.key(), "round timed out");
        }
        complete_reads(expired, member, env);
        if self.gate.should_start_round(env.now_ms) {
            member.mark_dirty(queues);
        }
    }

    /// Fails all reads that wait in the gate.
    pub(super) fn fail_all_reads(&mut self, kind: GateErrorKind, member: &RaftMember, env: &Environment) {
        complete_reads(self.gate.fail_all(kind), member, env);
    }

    /// Rejects all queued ReadIndex requests with `NotLeader`.
    pub(super) fn reject_all_requests(
        &mut self,
        hint: Option<NodeId>,
        member: &RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
    ) {
        for request in self.queue.take_all() {
            reject_request(request, ReadIndexOutcome::NotLeader { hint }, member, env, outbox);
        }
    }
}

/// Whether a mutant (injected bug) lets reads skip the gate on this replica.
fn is_bypassed_by_mutant(member: &RaftMember) -> bool {
    (is_injected(Mutant::FollowerUngated) && !member.is_leader())
        || (is_injected(Mutant::LeaderUngated) && member.is_leader())
        || (is_injected(Mutant::HibernatingUngated) && member.hibernation.is_hibernating())
}

/// Fails a read immediately, as a stopped replica does.
pub(super) fn reject_read(
    member: &RaftMember,
    env: &Environment,
) -> oneshot::Receiver<Result<GatePass, GateError>> {
    let (sender, receiver) = oneshot::channel();
    complete_read(sender, Err(GateErrorKind::Stopped), member, env);
    receiver
}

/// Rejects `message` if it is a ReadIndex request. This is how a stopped replica responds.
pub(super) fn reject_request_while_stopped(
    from: NodeId,
    message: &ReplicaMessage,
    member: &RaftMember,
    env: &Environment,
    outbox: &mut Outbox,
) {
    if let ReplicaMessage::ReadIndexRequest { request_id, .. } = message {
        let request =
            ReadIndexRequest { origin: ReadIndexOrigin::Remote(from), request_id: *request_id, wait_ms: 0 };
        reject_request(request, ReadIndexOutcome::NotLeader { hint: None }, member, env, outbox);
    }
}

fn reject_request(
    request: ReadIndexRequest,
    outcome: ReadIndexOutcome,
    member: &RaftMember,
    env: &Environment,
    outbox: &mut Outbox,
) {
    // A local request needs no response: its round times out or ends with the leader change.
    if let ReadIndexOrigin::Remote(node) = request.origin {
        env.counters.barriers_refused.increment();
        let response = ReplicaMessage::ReadIndexResponse { request_id: request.request_id, outcome };
        outbox.send(node, member.key(), response, env.level);
    }
}

/// Sends the results to the reads that leave the gate.
fn complete_reads(results: GateResults<GateSender>, member: &RaftMember, env: &Environment) {
    for (sender, outcome) in results {
        complete_read(sender, outcome, member, env);
    }
}

fn complete_read(
    sender: GateSender,
    outcome: Result<GatePass, GateErrorKind>,
    member: &RaftMember,
    env: &Environment,
) {
    match &outcome {
        Ok(pass) => {
            debug_assert!(
                pass.index <= member.applied_index()
                    || is_injected(Mutant::ApplyNotAwaited)
                    || is_injected(Mutant::CommittedNotApplied),
                "a read passed the gate before entry {} was applied",
                pass.index
            );
            env.counters.read_gate_passes.increment();
        }
        Err(GateErrorKind::Behind | GateErrorKind::NoLeader) => {
            env.counters.read_gate_timeouts.increment();
        }
        Err(GateErrorKind::Removed | GateErrorKind::Stopped) => {}
    }
    // The result is discarded if the caller no longer waits.
    let _ = sender.send(outcome.map_err(|kind| GateError { kind, leader: member.leader() }));
}
