//! Connects a replica's read gate and ReadIndex queue to Raft and to the other replicas. The header of
//! [`crate::gate`] describes the protocol, which follows section 6.4 of the Raft dissertation.
//!
//! A read at the leader takes the same steps as one at a follower, but its request goes directly into the local
//! queue. Followers do not use Raft's own `MsgReadIndex`, because Raft may drop such a request without a response.

use chronik_log::{Index, Term};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::NodeId;
use raft::ReadState;
use tokio::sync::oneshot;

use super::raft_member::RaftMember;
use crate::config::GateMode;
use crate::gate::{
    Confirmation, GateDeadline, GateError, GateErrorKind, GatePass, GateResults, LeaderContact, LogPosition,
    ReadGate, ReadIndex, ReadIndexOrigin, ReadIndexQueue, ReadIndexRequest, RoundTarget, Ticket,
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
    /// The last entry that this replica has acknowledged as a leader without waiting for its commit.
    acknowledged: LogPosition,
    /// When to request the entries that reads are waiting for. `None` until a tick has found such reads.
    request_entries_ms: Option<u64>,
}

impl ReadIndexExchange {
    pub(super) fn new(round_timeout_ms: u64) -> ReadIndexExchange {
        ReadIndexExchange {
            gate: ReadGate::new(round_timeout_ms),
            queue: ReadIndexQueue::default(),
            acknowledged: LogPosition::default(),
            request_entries_ms: None,
        }
    }

    /// Makes later reads wait for an entry that this leader is about to acknowledge before its commit.
    pub(super) fn cover_acknowledged(&mut self, entry: LogPosition) {
        if !is_injected(Mutant::AcknowledgedNotPublished) {
            self.acknowledged = self.acknowledged.max(entry);
        }
    }

    /// Returns this leader's read index, given its commit index.
    pub(super) fn at_commit(&self, committed: Index, member: &RaftMember) -> ReadIndex {
        let is_ahead = self.acknowledged > LogPosition { term: member.term(), index: committed };
        ReadIndex { committed, acknowledged: is_ahead.then_some(self.acknowledged) }
    }

    /// Whether a local read or a ReadIndex request needs the group to be awake.
    pub(super) fn needs_group(&self) -> bool {
        self.gate.needs_group() || !self.queue.is_idle()
    }

    pub(super) fn is_awaiting_apply(&self) -> bool {
        self.gate.is_awaiting_apply()
    }

    /// Whether no local read is pending.
    pub(super) fn is_gate_idle(&self) -> bool {
        self.gate.is_idle()
    }

    /// Returns the number of reads that wait in the gate.
    pub(super) fn waiting_count(&self) -> usize {
        self.gate.waiter_count()
    }

    /// Adds a read to the gate. The receiver always gets a result, at the latest at the deadline.
    pub(super) fn enter_gate(
        &mut self,
        ticket: Ticket,
        deadline: GateDeadline,
        member: &mut RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> oneshot::Receiver<Result<GatePass, GateError>> {
        let (sender, receiver) = oneshot::channel();
        let local_pass = GatePass { waited: false, index: member.applied_index(), acknowledged: None };
        if member.is_stopped() {
            complete_read(sender, Err(GateErrorKind::Stopped), member, env);
        } else if member.has_left_group() {
            complete_read(sender, Err(GateErrorKind::Removed), member, env);
        } else if env.config.faults.gate == GateMode::Off || is_bypassed_by_mutant(member) {
            env.counters.read_gate_bypasses.increment();
            complete_read(sender, Ok(local_pass), member, env);
        } else if member.is_up_to_date_sole_voter() {
            // No other replica can become leader, so a sole voter needs no confirmation. It commits an entry as
            // soon as it has persisted it, and therefore before it acknowledges it.
            env.counters.read_gate_rounds.increment();
            complete_read(sender, Ok(local_pass), member, env);
        } else {
            env.counters.read_gate_waits.increment();
            let ticket = (env.config.faults.gate != GateMode::RoundsOnly).then_some(ticket);
            if let Err(sender) = self.gate.enter(sender, ticket, deadline) {
                complete_read(sender, Err(GateErrorKind::Behind), member, env);
            } else if ticket.is_none() {
                member.mark_in_use(env);
                member.mark_dirty(queues);
            }
        }
        receiver
    }

    /// Lets a read that has passed the gate wait for the outcome of the entry `acknowledged` of its pass.
    pub(super) fn await_acknowledged(
        &mut self,
        acknowledged: LogPosition,
        deadline: GateDeadline,
        member: &RaftMember,
        env: &Environment,
    ) -> oneshot::Receiver<Result<GatePass, GateError>> {
        let (sender, receiver) = oneshot::channel();
        env.counters.read_gate_waits.increment();
        env.counters.read_gate_commit_waits.increment();
        let results = self.gate.await_acknowledged(sender, acknowledged, applied_position(member), deadline);
        complete_reads(results, member, env);
        receiver
    }

    /// Returns the lowest ticket above `after` for which reads wait.
    pub(super) fn next_ticket(&self, after: Ticket) -> Option<Ticket> {
        self.gate.next_ticket(after)
    }

    /// Gives the reads with `ticket` the read index that the statuses have confirmed.
    pub(super) fn on_confirmed(
        &mut self,
        ticket: Ticket,
        Confirmation { read_index, term, .. }: Confirmation,
        member: &RaftMember,
        env: &Environment,
    ) {
        tracing::debug!(
            target: "chronik_raft::read_index",
            key = ?member.key(),
            ticket = ticket.0,
            index = read_index.committed.0,
            term = term.0,
            "round answered"
        );
        complete_reads(self.gate.on_confirmed(ticket, read_index, reached_position(member)), member, env);
    }

    /// Makes the reads with `ticket` wait for a ReadIndex round, and wakes the group for it.
    pub(super) fn fall_back(
        &mut self,
        ticket: Ticket,
        member: &mut RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        tracing::debug!(
            target: "chronik_raft::read_index",
            key = ?member.key(),
            ticket = ticket.0,
            "falling back to a round for this partition"
        );
        env.counters.read_gate_fallbacks.add(self.gate.fall_back(ticket) as u64);
        member.mark_in_use(env);
        member.mark_dirty(queues);
    }

    /// Handles a change of role, leader or term: repeats the round in flight and rejects all queued
    /// ReadIndex requests.
    pub(super) fn on_leader_change(&mut self, member: &RaftMember, env: &Environment, outbox: &mut Outbox) {
        if self.gate.on_leader_change() {
            env.counters.read_gate_retries.increment();
            tracing::debug!(
                target: "chronik_raft::read_index",
                key = ?member.key(),
                term = member.term().0,
                leader = ?member.leader(),
                "round failed: role, leader or term changed"
            );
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
        self.queue.start_timeouts(env.now_ms);
        if self.gate.should_start_round(env.now_ms) {
            self.clamp_deadlines(env);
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
            // A follower that has missed its leader's heartbeats would wait a round trip longer to learn of it again.
            let announced = || env.announcements.leader_of(member.key()).map(|announced| announced.leader);
            match member.remote_leader().or_else(announced).filter(|leader| *leader != env.config.node) {
                Some(leader) => RoundTarget::Remote(leader),
                None => return,
            }
        };
        let id = env.ids.next();
        let deadline_ms = self.gate.start_round(id, target, env.now_ms);
        env.counters.read_gate_rounds.increment();
        tracing::debug!(target: "chronik_raft::read_index", key = ?member.key(), id, ?target, "round started");
        let wait_ms = deadline_ms.saturating_sub(env.now_ms);
        match target {
            RoundTarget::Remote(leader) => {
                let wait_ms = wait_ms.min(limits::READ_INDEX_WAIT_MS_MAX) as u32;
                outbox.send(
                    leader,
                    member.key(),
                    ReplicaMessage::ReadIndexRequest { request_id: id, wait_ms },
                );
            }
            RoundTarget::Local => {
                let request = ReadIndexRequest { origin: ReadIndexOrigin::Local, request_id: id, wait_ms };
                if self.queue.submit(request).is_err() {
                    self.gate.on_rejection((id, target), env.now_ms);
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

    /// Handles the leader's ReadIndex response. A response that belongs to no unanswered round is ignored.
    pub(super) fn on_response(
        &mut self,
        from: NodeId,
        (request_id, outcome): (u64, ReadIndexOutcome),
        member: &RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        let round = (request_id, RoundTarget::Remote(from));
        match outcome {
            ReadIndexOutcome::Ok { index, term, .. } => {
                self.on_round_confirmed(round, index, term, member, env, queues);
            }
            ReadIndexOutcome::NotLeader { .. } | ReadIndexOutcome::NotReady => {
                if self.gate.on_rejection(round, env.now_ms) {
                    env.counters.read_gate_retries.increment();
                    tracing::debug!(
                        target: "chronik_raft::read_index",
                        key = ?member.key(),
                        id = request_id,
                        ?outcome,
                        "round rejected"
                    );
                } else {
                    env.counters.barrier_answers_ignored.increment();
                }
            }
        }
    }

    fn on_round_confirmed(
        &mut self,
        (id, target): (u64, RoundTarget),
        index: ReadIndex,
        term: Term,
        member: &RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        match self.gate.on_response((id, target), index, reached_position(member)) {
            Some(passed) => {
                tracing::debug!(
                    target: "chronik_raft::read_index",
                    key = ?member.key(),
                    id,
                    index = index.committed.0,
                    term = term.0,
                    "round answered"
                );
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
        let (index, term) = (self.at_commit(Index(state.index), member), member.term());
        for request in requests {
            match request.origin {
                ReadIndexOrigin::Local => {
                    self.on_round_confirmed(
                        (request.request_id, RoundTarget::Local),
                        index,
                        term,
                        member,
                        env,
                        queues,
                    );
                }
                ReadIndexOrigin::Remote(node) => {
                    env.counters.barriers_served.increment();
                    let checkpoint = member.checksum.checkpoint(index.committed);
                    let outcome = ReadIndexOutcome::Ok { index, term, checkpoint };
                    let response =
                        ReplicaMessage::ReadIndexResponse { request_id: request.request_id, outcome };
                    outbox.send(node, member.key(), response);
                }
            }
        }
    }

    /// Releases the reads whose read index is now applied.
    pub(super) fn on_applied(&mut self, member: &RaftMember, env: &Environment) {
        complete_reads(self.gate.on_applied(applied_position(member)), member, env);
        self.request_entries_ms.take_if(|_| !self.gate.is_awaiting_apply());
    }

    /// Rejects the queued ReadIndex requests that have expired.
    pub(super) fn tick_queue(&mut self, member: &RaftMember, env: &Environment, outbox: &mut Outbox) {
        for request in self.queue.take_expired(env.now_ms) {
            reject_request(request, ReadIndexOutcome::NotReady, member, env, outbox);
        }
    }

    /// Expires waiting reads, their wait for statuses and the round in flight, and schedules a turn if a new round
    /// is due.
    pub(super) fn tick_gate(
        &mut self,
        contact: LeaderContact,
        member: &mut RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        self.clamp_deadlines(env);
        complete_reads(self.gate.take_expired(env.now_ms, contact, GateSender::is_closed), member, env);
        for ticket in self.gate.overdue_tickets(env.now_ms, env.board.longest_round_trip_ms()) {
            self.fall_back(ticket, member, env, queues);
        }
        if self.gate.time_out_round(env.now_ms) {
            env.counters.read_gate_retries.increment();
            tracing::debug!(target: "chronik_raft::read_index", key = ?member.key(), "round timed out");
        }
        if self.gate.should_start_round(env.now_ms) {
            member.mark_dirty(queues);
        }
    }

    /// Whether reads have been waiting for entries since the previous tick, and these were not requested within
    /// the last round timeout.
    pub(super) fn should_request_entries(&mut self, env: &Environment) -> bool {
        let is_due = self.request_entries_ms.is_some_and(|due_ms| due_ms <= env.now_ms);
        self.request_entries_ms = match self.request_entries_ms {
            _ if !self.gate.is_awaiting_apply() => None,
            _ if is_due => Some(env.now_ms + env.config.round_trip_timeout_ms()),
            due_ms => due_ms.or(Some(env.now_ms)),
        };
        is_due && self.gate.is_awaiting_apply()
    }

    fn clamp_deadlines(&mut self, env: &Environment) {
        self.gate.clamp_deadlines(env.now_ms + env.config.gate_cap_ms.min(limits::READ_INDEX_WAIT_MS_MAX));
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

fn applied_position(member: &RaftMember) -> LogPosition {
    LogPosition { term: member.applied_term(), index: member.applied_index() }
}

/// Returns the entry up to which reads may pass: the last applied one, unless a mutant is active.
fn reached_position(member: &RaftMember) -> LogPosition {
    let applied = applied_position(member);
    if is_injected(Mutant::CommittedNotApplied) {
        LogPosition { index: member.commit_index(), ..applied }
    } else {
        applied
    }
}

/// Whether a mutant (injected bug) lets reads skip the gate on this replica.
fn is_bypassed_by_mutant(member: &RaftMember) -> bool {
    (is_injected(Mutant::FollowerUngated) && !member.is_leader())
        || (is_injected(Mutant::LeaderUngated) && member.is_leader())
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
        outbox.send(node, member.key(), response);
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
            assert!(
                pass.index <= member.applied_index()
                    || is_injected(Mutant::ApplyNotAwaited)
                    || is_injected(Mutant::CommittedNotApplied),
                "a read passed the gate before entry {} was applied",
                pass.index
            );
            env.counters.read_gate_passes.increment();
        }
        Err(GateErrorKind::Behind | GateErrorKind::NoLeader) if !sender.is_closed() => {
            env.counters.read_gate_timeouts.increment();
        }
        Err(_) => {}
    }
    // The result is discarded if the caller no longer waits.
    let _ = sender.send(outcome.map_err(|kind| GateError { kind, leader: member.leader() }));
}
