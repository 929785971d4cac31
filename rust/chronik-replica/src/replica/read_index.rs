//! The read gate at work: rounds out, answers in, and the leader's ReadIndex queue connected to raft.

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
use crate::ids::{context_number, read_context};
use crate::limits;
use crate::message::{ReadIndexOutcome, ReplicaMessage};
use crate::shared::{Environment, Outbox, WorkQueues};

type GateSender = oneshot::Sender<Result<GatePass, GateError>>;

/// Who waits at this replica to read, and what followers ask of it while it leads.
pub(super) struct ReadIndexExchange {
    gate: ReadGate<GateSender>,
    queue: ReadIndexQueue,
}

impl ReadIndexExchange {
    pub(super) fn new(round_timeout_ms: u64) -> ReadIndexExchange {
        ReadIndexExchange { gate: ReadGate::new(round_timeout_ms), queue: ReadIndexQueue::default() }
    }

    /// Whether nobody waits and nobody asks.
    pub(super) fn is_idle(&self) -> bool {
        self.is_gate_idle() && self.queue.is_idle()
    }

    /// Whether nobody waits here.
    pub(super) fn is_gate_idle(&self) -> bool {
        self.gate.is_idle()
    }

    /// How many wait here.
    pub(super) fn waiting_count(&self) -> usize {
        self.gate.waiter_count()
    }

    /// Lets a request into the gate. It is answered in any case, by `deadline_ms` at the latest.
    pub(super) fn enter(
        &mut self,
        deadline_ms: u64,
        member: &mut RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> oneshot::Receiver<Result<GatePass, GateError>> {
        let (sender, receiver) = oneshot::channel();
        if member.is_stopped() {
            complete_read(sender, Err(GateErrorKind::Stopped), member, env);
        } else if member.has_left() {
            complete_read(sender, Err(GateErrorKind::Removed), member, env);
        } else if env.config.faults.gate == GateMode::Off || is_bypassed_by_mutant(member) {
            env.counters.read_gate_bypasses.increment();
            complete_read(sender, Ok(GatePass { waited: false, index: member.applied() }), member, env);
        } else if member.is_up_to_date_sole_voter() {
            // A group with one voter needs nobody's word.
            env.counters.read_gate_rounds.increment();
            complete_read(sender, Ok(GatePass { waited: false, index: member.applied() }), member, env);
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

    /// Role, leader or term changed: the round in flight is void, and whoever asked this replica as leader is refused.
    pub(super) fn on_leader_change(&mut self, member: &RaftMember, env: &Environment, outbox: &mut Outbox) {
        if self.gate.on_leader_change() {
            env.counters.read_gate_retries.increment();
            tracing::debug!(target: "chronik_raft::read_index", key = ?member.key(), term = member.term().0, leader = ?member.leader(), "round failed: role, leader or term changed");
        }
        self.reject_all_requests(member.leader(), member, env, outbox);
    }

    /// Starts a round if somebody waits for one, and opens a read context if the queue has requests.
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
            member.read_index(context);
        }
        if is_injected(Mutant::OwnTermNotAwaited) && self.queue.needs_context() && member.is_leader() {
            let request_ctx = self.open_context(member, env);
            self.on_read_state(
                &ReadState { index: member.committed().0, request_ctx },
                member,
                env,
                outbox,
                queues,
            );
        }
    }

    /// A fresh read context for everything in the queue that waits for one.
    fn open_context(&mut self, member: &RaftMember, env: &Environment) -> Vec<u8> {
        let mut number = env.ids.next();
        if is_injected(Mutant::ContextReused) {
            number = member.term().0;
        }
        self.queue.open_context(number);
        read_context(member.node(), env.config.incarnation, number).to_vec()
    }

    fn start_round(&mut self, member: &RaftMember, env: &Environment, outbox: &mut Outbox) {
        let target = if member.is_leader() {
            RoundTarget::Local
        } else {
            match member.other_leader() {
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

    /// A follower asks.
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

    /// The leader answered, or refused. Answers to rounds that are not in flight are ignored.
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
                    tracing::debug!(target: "chronik_raft::read_index", key = ?member.key(), id = request_id, ?outcome, "round refused");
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
        let mut reached = member.applied();
        if is_injected(Mutant::CommittedNotApplied) {
            reached = member.committed();
        }
        match self.gate.on_response(id, index, reached) {
            Some(passed) => {
                tracing::debug!(target: "chronik_raft::read_index", key = ?member.key(), id, index = index.0, term = term.0, "round answered");
                complete_reads(passed, member, env);
                // Later arrivals are waiting for their own round.
                member.mark_dirty(queues);
            }
            None => env.counters.barrier_answers_ignored.increment(),
        }
    }

    /// Raft confirmed that this replica led when the context was opened.
    pub(super) fn on_read_state(
        &mut self,
        state: &ReadState,
        member: &RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
        queues: &mut WorkQueues,
    ) {
        let number = context_number(member.node(), env.config.incarnation, &state.request_ctx);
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

    /// The applied index moved: whoever waited for it passes.
    pub(super) fn on_applied(&mut self, member: &RaftMember, env: &Environment) {
        complete_reads(self.gate.on_applied(member.applied()), member, env);
    }

    /// Time passes in the gate and in the queue.
    pub(super) fn tick(
        &mut self,
        member: &RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
        queues: &mut WorkQueues,
    ) {
        for request in self.queue.on_tick(env.now_ms) {
            reject_request(request, ReadIndexOutcome::NotReady, member, env, outbox);
        }
        let (expired, round_timed_out) = self.gate.on_tick(env.now_ms, member.leader().is_some());
        if round_timed_out {
            env.counters.read_gate_retries.increment();
            tracing::debug!(target: "chronik_raft::read_index", key = ?member.key(), "round lost");
        }
        complete_reads(expired, member, env);
        if self.gate.should_start_round(env.now_ms) {
            member.mark_dirty(queues);
        }
    }

    /// Nobody can read here any more.
    pub(super) fn fail_all(&mut self, kind: GateErrorKind, member: &RaftMember, env: &Environment) {
        complete_reads(self.gate.fail_all(kind), member, env);
    }

    /// Leadership is not what it was: everything in the queue is refused.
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

/// The planted bugs that let a reader pass as it comes.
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

/// A stopped replica answers barriers with a refusal and nothing else.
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
    // The gate of this replica learns of a failed round by itself.
    if let ReadIndexOrigin::Remote(node) = request.origin {
        env.counters.barriers_refused.increment();
        let response = ReplicaMessage::ReadIndexResponse { request_id: request.request_id, outcome };
        outbox.send(node, member.key(), response, env.level);
    }
}

/// Answers requests that leave the gate.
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
        Ok(_) => env.counters.read_gate_passes.increment(),
        Err(GateErrorKind::Behind | GateErrorKind::NoLeader) => {
            env.counters.read_gate_timeouts.increment();
        }
        Err(GateErrorKind::Removed | GateErrorKind::Stopped) => {}
    }
    // A request that went away does not want its answer.
    let _ = sender.send(outcome.map_err(|kind| GateError { kind, leader: member.leader() }));
}
