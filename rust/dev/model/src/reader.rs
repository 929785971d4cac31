//! The node that serves the reads. It drives the production gate as `replica/read_index`, `replica/status` and
//! `host/statuses` do, and takes the shortcut of a fetch session.
//!
//! The clock is always 0. A timeout is modeled by a call with the time `u64::MAX` or with a retry interval of 0.

use chronik_replica::gate::{
    Continuation, Decision, GateDeadline, GateResults, LeaderContact, LogPosition, NodeStatuses, ReadExtent,
    ReadGate, ReadIndex, RoundTarget, Ticket, Witnesses,
};
use chronik_wire::types::{NodeId, Offset, PartitionKey};

use crate::cluster::{PARTITION, State};
use crate::configurations::{Configuration, Reads};
use crate::network::Message;
use crate::raft::{Node, Replica};

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Read {
    /// The highest index that any leader had committed when the read arrived.
    required: u8,
    /// The entry that had been acknowledged before its commit by then.
    acknowledged: Option<LogPosition>,
    ticket: Ticket,
}

/// What released a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Cause {
    Statuses,
    Round,
    /// The response to a round after which another one had started.
    LateRound,
    /// The replica applied the read index.
    Apply,
    Shortcut,
    SoleVoter,
    /// The read continues an earlier one, without the gate.
    Continuation,
}

/// A read that has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Pass {
    pub(crate) cause: Cause,
    pub(crate) required: u8,
    pub(crate) applied: u8,
    /// The acknowledged entry that the read must cover. `None` for a pass that only allows a read of the backlog.
    pub(crate) acknowledged: Option<LogPosition>,
}

/// What a fetch session keeps for the partition.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Session {
    /// The witnesses at the time when the last read passed the gate.
    witnesses: Option<Witnesses>,
    /// Whether a status was reported as changed since that read entered the gate. This is the mark on a `Watch`.
    is_changed: bool,
    /// The read that waits for the witnesses, outside the gate.
    waiting: Option<Read>,
}

/// A consumer that reads the log from its start, one entry per fetch.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Backlog {
    position: u8,
    continuation: Option<Continuation>,
    /// What the read had to observe when it began.
    required: u8,
}

impl Backlog {
    /// Reads the next entry, if there is one.
    fn read(&mut self, applied: u8) -> ReadExtent {
        self.position = applied.min(self.position + 1);
        let [next, high_watermark] = [self.position, applied].map(|index| Offset(index.into()));
        ReadExtent { next, high_watermark, last_stable_offset: None }
    }
}

pub(crate) fn new_gate() -> ReadGate<Read> {
    ReadGate::new(1)
}

pub(crate) fn node_id(node: Node) -> NodeId {
    NodeId(node.into())
}

impl State {
    pub(crate) fn local(&self) -> &Replica {
        &self.group[usize::from(self.reader)]
    }

    pub(crate) fn has_waiting_reads(&self) -> bool {
        self.gate.needs_group() || self.is_awaiting_statuses()
    }

    pub(crate) fn is_awaiting_statuses(&self) -> bool {
        self.gate.next_ticket(Ticket::default()).is_some()
            || self.session.as_ref().is_some_and(|session| session.waiting.is_some())
    }

    pub(crate) fn update_local_statuses<R>(&mut self, change: impl FnOnce(&mut NodeStatuses) -> R) -> R {
        self.statuses[usize::from(self.reader)].update(change)
    }

    /// Returns a predicate for the nodes that the reader considers alive.
    fn liveness(&self) -> impl Fn(NodeId) -> bool + use<> {
        let down = self.down;
        move |peer| !down.iter().any(|node| node_id(node) == peer)
    }

    pub(crate) fn mark_session(&mut self, changed: &[PartitionKey]) {
        self.session.iter_mut().for_each(|session| session.is_changed |= changed.contains(&PARTITION));
    }

    pub(crate) fn on_read(&mut self, configuration: &Configuration) {
        let ticket = self.statuses[usize::from(self.reader)].ticket();
        let read = Read { required: self.committed, acknowledged: self.acknowledged, ticket };
        if self.try_continue(read) {
            return;
        }
        match &mut self.session {
            Some(session) => session.waiting = Some(read),
            None => self.enter_gate(read, configuration.reads != Reads::RoundsOnly),
        }
        // A later first turn is covered by a read that arrives later, which has to observe at least as much.
        self.turn();
    }

    /// Serves a read of a backlog without the gate, if the production rule allows it. A result that reaches the end must
    /// observe everything that preceded its own arrival.
    fn try_continue(&mut self, read: Read) -> bool {
        let (Some(mut backlog), applied) = (self.backlog, self.local().applied) else { return false };
        let admitted = backlog.continuation.filter(|known| known.admits(Offset(backlog.position.into()), 0));
        let Some(next) = admitted.and_then(|known| known.advance(backlog.read(applied))) else {
            return false;
        };
        self.backlog = Some(Backlog { continuation: Some(next), ..backlog });
        let earlier = Read { required: backlog.required, acknowledged: None, ..read };
        self.record_pass(if backlog.position < applied { earlier } else { read }, Cause::Continuation);
        true
    }

    /// Decides on the waiting reads and sends the status requests that are due. A turn is an action of its own,
    /// because other shards can receive responses, and the replica can take steps, before it runs.
    pub(crate) fn turn(&mut self) {
        self.poll_session();
        let mut after = Ticket::default();
        while let Some(ticket) = self.gate.next_ticket(after) {
            after = ticket;
            let is_alive = self.liveness();
            match self.update_local_statuses(|statuses| statuses.decide(PARTITION, ticket, is_alive)) {
                Decision::Pending => {}
                Decision::Doubtful => self.fall_back(ticket),
                Decision::Confirmed(confirmation) => {
                    let applied = self.applied();
                    let results =
                        self.gate.update(|gate| gate.on_confirmed(ticket, confirmation.read_index, applied));
                    self.complete(results, Cause::Statuses);
                }
            }
        }
        self.send_requests(1);
    }

    pub(crate) fn send_requests(&mut self, retry_ms: u64) {
        for (peer, request) in self.update_local_statuses(|statuses| statuses.take_requests(0, retry_ms)) {
            self.network.send(Message::StatusRequest { peer: peer.0 as Node, request });
        }
    }

    pub(crate) fn fall_back(&mut self, ticket: Ticket) {
        self.gate.update(|gate| gate.fall_back(ticket));
        if self.left.rounds == 0 {
            self.expire(|read| read.ticket == ticket);
        }
    }

    pub(crate) fn expire(&mut self, is_expired: impl Fn(&Read) -> bool) {
        self.gate.update(|gate| gate.take_expired(0, LeaderContact::InContact, is_expired));
    }

    /// Fails the reads that arrived before the latest commit, so that newer ones stay in the gate without them.
    pub(crate) fn expire_old_reads(&mut self) {
        let committed = self.committed;
        self.expire(|read| read.required < committed);
    }

    /// Starts a round, whose id is the number of rounds that are left.
    pub(crate) fn start_round(&mut self, leader: Node) {
        let (id, target) = (self.left.rounds, self.round_target(leader));
        self.gate.update(|gate| gate.start_round(id.into(), target, 0));
        self.network.send(Message::RoundRequest { peer: leader, id });
    }

    pub(crate) fn on_round_response(&mut self, peer: Node, id: u8, index: Option<ReadIndex>) {
        let (round, applied) = ((id.into(), self.round_target(peer)), self.applied());
        let Some(index) = index else {
            self.gate.update(|gate| gate.on_rejection(round, 0));
            return;
        };
        let results = self.gate.update(|gate| gate.on_response(round, index, applied));
        let cause = if id == self.left.rounds { Cause::Round } else { Cause::LateRound };
        self.complete(results.unwrap_or_default(), cause);
    }

    /// Notifies the gate of a step of the local replica.
    pub(crate) fn on_local_step(&mut self, before: &Replica) {
        let applied = self.applied();
        if self.gate.needs_group() && (before.term, before.leader) != (self.local().term, self.local().leader)
        {
            self.gate.update(ReadGate::on_leader_change);
        }
        if self.gate.is_awaiting_apply() && before.applied != self.local().applied {
            let results = self.gate.update(|gate| gate.on_applied(applied));
            self.complete(results, Cause::Apply);
        }
    }

    fn enter_gate(&mut self, read: Read, has_ticket: bool) {
        if self.local().is_up_to_date_sole_voter() {
            return self.pass(read, Cause::SoleVoter);
        }
        let ticket = has_ticket.then_some(read.ticket);
        let entered = self.gate.update(|gate| gate.enter(read, ticket, GateDeadline::at(u64::MAX)));
        assert!(entered.is_ok(), "the gate has capacity for the reads of a model");
    }

    fn poll_session(&mut self) {
        let Some(Session { witnesses, is_changed, waiting: Some(read) }) = self.session.clone() else {
            return;
        };
        match witnesses.as_ref().filter(|_| !is_changed) {
            Some(known) => {
                let is_alive = self.liveness();
                if self
                    .update_local_statuses(|statuses| statuses.poll_witnesses(known, read.ticket, is_alive))
                {
                    self.session = Some(Session { witnesses, is_changed, waiting: None });
                    self.pass(read, Cause::Shortcut);
                }
            }
            None => {
                self.session = Some(Session::default());
                self.enter_gate(read, true);
            }
        }
    }

    fn complete(&mut self, results: GateResults<Read>, cause: Cause) {
        for (read, pass) in results.into_iter().filter_map(|(read, result)| Some((read, result.ok()?))) {
            let Some(entry) = pass.acknowledged else {
                self.pass(read, cause);
                continue;
            };
            self.record_pass(Read { acknowledged: None, ..read }, cause);
            let (applied, deadline) = (self.applied(), GateDeadline::at(u64::MAX));
            let results = self.gate.update(|gate| gate.await_acknowledged(read, entry, applied, deadline));
            self.complete(results, cause);
        }
    }

    fn record_pass(&mut self, Read { required, acknowledged, .. }: Read, cause: Cause) {
        self.passes.push(Pass { cause, required, applied: self.local().applied, acknowledged });
    }

    fn pass(&mut self, read: Read, cause: Cause) {
        self.record_pass(read, cause);
        let applied = self.local().applied;
        if let Some(backlog) = &mut self.backlog {
            (backlog.continuation, backlog.required) =
                (Continuation::begin(backlog.read(applied), 0, 0), read.required);
        }
        if let Some(session) = self.session.as_mut().filter(|_| cause != Cause::Shortcut) {
            session.witnesses = self.statuses[usize::from(self.reader)].witnesses(PARTITION);
        }
    }

    fn applied(&self) -> LogPosition {
        self.local().position(self.local().applied)
    }

    fn round_target(&self, leader: Node) -> RoundTarget {
        if leader == self.reader { RoundTarget::Local } else { RoundTarget::Remote(node_id(leader)) }
    }
}
