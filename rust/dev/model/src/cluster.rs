//! The state of the modeled cluster, the actions that are possible in a state, and their effects.

use chronik_mutants::{Mutant, is_injected};
use chronik_replica::gate::{LogPosition, NodeStatuses, ReadGate, Ticket};
use chronik_wire::types::{PartitionIndex, PartitionKey, TopicId};

use crate::configurations::{Bounds, Configuration, LastRead, Reads};
use crate::hashed::Hashed;
use crate::network::{Message, Network};
use crate::raft::{self, Entry, NODE_COUNT, Node, Nodes, Replica, Step};
use crate::reader::{Backlog, Pass, Read, Session, new_gate, node_id};

pub(crate) const PARTITION: PartitionKey = PartitionKey::new(TopicId::ZERO, PartitionIndex(1));
/// A partition without reads, whose changes advance the version of its node's statuses.
const OTHER_PARTITION: PartitionKey = PartitionKey::new(TopicId::ZERO, PartitionIndex(2));

thread_local! {
    static NO_STATUSES: Hashed<NodeStatuses> = Hashed::new(NodeStatuses::new(0));
}

#[derive(Clone, PartialEq, Hash)]
pub(crate) struct State {
    pub(crate) group: [Replica; NODE_COUNT],
    pub(crate) statuses: [Hashed<NodeStatuses>; NODE_COUNT],
    pub(crate) incarnations: [u8; NODE_COUNT],
    pub(crate) network: Network,
    pub(crate) reader: Node,
    pub(crate) gate: Hashed<ReadGate<Read>>,
    pub(crate) session: Option<Session>,
    pub(crate) backlog: Option<Backlog>,
    /// The peers that the reader considers down, whether or not they are.
    pub(crate) down: Nodes,
    /// What is left of the configuration's bounds.
    pub(crate) left: Bounds,
    /// The highest index that any leader has committed. Only the properties depend on it.
    pub(crate) committed: u8,
    /// The last entry that a leader has acknowledged before its commit. Only the properties depend on it.
    pub(crate) acknowledged: Option<LogPosition>,
    /// The reads that the last action has released.
    pub(crate) passes: Vec<Pass>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Action {
    Raft(Node, Step),
    Restart(Node),
    ChangeOtherPartition(Node),
    Deliver(Hashed<Message>),
    /// Delivers a message and leaves a duplicate in flight.
    DeliverCopy(Hashed<Message>),
    /// A voter receives and acknowledges the heartbeat of a read context.
    Acknowledge(Node, Hashed<Message>),
    // The remaining actions happen at the reader.
    Read,
    Turn,
    RetryStatusRequests,
    TimeOutStatuses(Ticket),
    StartRound(Node),
    TimeOutRound,
    ExpireOldReads,
    PeerDown(Node),
    PeerUp(Node),
}

impl Action {
    /// Returns the bound that the action counts toward, if any.
    fn bound<'a>(&self, bounds: &'a mut Bounds) -> Option<&'a mut u8> {
        Some(match self {
            Action::Raft(_, Step::Campaign) => &mut bounds.campaigns,
            Action::Raft(_, Step::Propose(Entry::Data)) => &mut bounds.writes,
            Action::Raft(_, Step::Propose(_)) => &mut bounds.changes,
            Action::Raft(_, Step::AcknowledgeWrite) => &mut bounds.early_acks,
            Action::Raft(_, Step::ForgetLeader) => &mut bounds.forgotten_leaders,
            Action::Restart(_) => &mut bounds.restarts,
            Action::ChangeOtherPartition(_) => &mut bounds.other_changes,
            Action::DeliverCopy(_) => &mut bounds.duplicates,
            Action::Read => &mut bounds.reads,
            Action::RetryStatusRequests => &mut bounds.retries,
            Action::StartRound(_) => &mut bounds.rounds,
            Action::ExpireOldReads => &mut bounds.expiries,
            Action::PeerDown(_) => &mut bounds.peers_down,
            _ => return None,
        })
    }
}

impl State {
    pub(crate) fn new(configuration: &Configuration, reader: Node) -> State {
        let mut state = State {
            group: std::array::from_fn(|node| Replica::new(node as Node)),
            statuses: std::array::from_fn(|_| Hashed::new(NodeStatuses::new(1))),
            incarnations: [1; NODE_COUNT],
            network: Network::default(),
            reader,
            gate: Hashed::new(new_gate()),
            session: (configuration.reads == Reads::Session).then(Session::default),
            backlog: (configuration.reads == Reads::Backlog).then(Backlog::default),
            down: Nodes::default(),
            left: configuration.bounds,
            committed: 1,
            acknowledged: None,
            passes: Vec::new(),
        };
        Nodes::ALL.iter().for_each(|node| state.publish(node, PARTITION));
        state
    }

    pub(crate) fn actions(&self, configuration: &Configuration, actions: &mut Vec<Action>) {
        let is_waiting = self.has_waiting_reads();
        if self.left.reads == 0 && !is_waiting {
            return;
        }
        let mut left = self.left;
        let mut offer = |is_enabled: bool, action: Action| {
            if is_enabled && action.bound(&mut left).is_none_or(|left| *left > 0) {
                actions.push(action);
            }
        };
        // A learner that neither reads nor becomes a voter affects no read.
        let takes_part =
            |node: &Node| *node == self.reader || configuration.changes.contains(&Entry::Promote(*node));
        let nodes = Nodes::ALL.iter().filter(takes_part).fold(Nodes::VOTERS, Nodes::with);
        for node in nodes.iter() {
            let may_campaign = configuration.candidates.contains(&node);
            offer(
                may_campaign && raft::is_enabled(&self.group, node, Step::Campaign),
                Action::Raft(node, Step::Campaign),
            );
            let own = [
                Step::Propose(Entry::Data),
                Step::AcknowledgeWrite,
                Step::Commit,
                Step::Apply,
                Step::ForgetLeader,
            ];
            let changes = configuration.changes.iter().map(|change| Step::Propose(*change));
            let peers =
                nodes.without(node).iter().flat_map(|peer| [Step::VoteFor(peer), Step::AppendFrom(peer)]);
            for step in own.into_iter().chain(changes).chain(peers) {
                offer(raft::is_enabled(&self.group, node, step), Action::Raft(node, step));
            }
            offer(true, Action::Restart(node));
            if node != self.reader {
                offer(true, Action::ChangeOtherPartition(node));
                offer(
                    true,
                    if self.down.contains(node) { Action::PeerUp(node) } else { Action::PeerDown(node) },
                );
            }
        }
        for message in self.network.messages() {
            if let Message::Heartbeats { peer, term, acks, .. } = **message {
                for voter in
                    self.group[usize::from(peer)].voters().iter().filter(|node| !acks.contains(*node))
                {
                    let is_in_term = self.group[usize::from(voter)].term == term;
                    offer(is_in_term, Action::Acknowledge(voter, message.clone()));
                }
            } else {
                offer(true, Action::Deliver(message.clone()));
                offer(true, Action::DeliverCopy(message.clone()));
            }
        }
        // A session and the reader of a backlog have one fetch at a time.
        let is_possible = (self.session.is_none() && self.backlog.is_none()) || !is_waiting;
        offer(is_possible && (self.left.reads > 1 || self.allows(configuration.last_read)), Action::Read);
        offer(self.is_awaiting_statuses(), Action::Turn);
        offer(self.is_awaiting_statuses(), Action::RetryStatusRequests);
        offer(is_waiting, Action::ExpireOldReads);
        if self.left.rounds > 0 {
            if let Some(ticket) = self.gate.next_ticket(Ticket::default()) {
                offer(true, Action::TimeOutStatuses(ticket));
            }
            if let Some(leader) = self.local().leader {
                offer(self.gate.should_start_round(u64::MAX), Action::StartRound(leader));
            }
            offer(self.gate.needs_group(), Action::TimeOutRound);
        }
    }

    pub(crate) fn apply(&mut self, configuration: &Configuration, action: Action) {
        self.passes.clear();
        if let Some(left) = action.bound(&mut self.left) {
            *left -= 1;
        }
        match action {
            Action::Raft(node, step) => self.step_raft(configuration, node, step),
            Action::Restart(node) => self.restart(node),
            Action::ChangeOtherPartition(node) => self.publish(node, OTHER_PARTITION),
            Action::Deliver(message) => {
                self.network.remove(&message);
                self.receive(configuration, &message);
            }
            Action::DeliverCopy(message) => self.receive(configuration, &message),
            Action::Acknowledge(voter, message) => {
                self.network.remove(&message);
                if let Message::Heartbeats { peer, id, term, index, acks } = *message {
                    self.count_acks(peer, id, term, index, acks.with(voter));
                }
            }
            Action::Read => self.on_read(configuration),
            Action::Turn => self.turn(),
            Action::RetryStatusRequests => self.send_requests(0),
            Action::TimeOutStatuses(ticket) => self.fall_back(ticket),
            Action::StartRound(leader) => self.start_round(leader),
            Action::TimeOutRound => _ = self.gate.update(|gate| gate.time_out_round(u64::MAX)),
            Action::ExpireOldReads => self.expire_old_reads(),
            Action::PeerDown(node) => {
                self.down = self.down.with(node);
                let changed = self.update_local_statuses(|statuses| statuses.on_peer_down(node_id(node)));
                self.mark_session(&changed);
            }
            Action::PeerUp(node) => {
                self.down = self.down.without(node);
            }
        }
        if !self.needs_statuses() {
            // Merges the states that differ only in what can no longer affect a read.
            self.network.remove_status_messages();
            self.statuses = std::array::from_fn(|_| NO_STATUSES.with(Hashed::clone));
        }
    }

    fn allows(&self, last_read: LastRead) -> bool {
        let is_behind = self.local().applied < self.committed;
        let has_new_commit =
            |replica: &Replica| replica.entries(replica.commit).iter().any(|(term, _)| *term > 1);
        match last_read {
            LastRead::Anytime => true,
            LastRead::WhenBehind => is_behind,
            LastRead::AfterElection => is_behind && self.group.iter().any(has_new_commit),
        }
    }

    fn needs_statuses(&self) -> bool {
        self.left.reads > 0 || self.is_awaiting_statuses()
    }

    fn step_raft(&mut self, configuration: &Configuration, node: Node, step: Step) {
        let before = self.group;
        raft::take_step(&mut self.group, node, step);
        while !configuration.lagging.contains(&node) && raft::is_enabled(&self.group, node, Step::Apply) {
            raft::take_step(&mut self.group, node, Step::Apply);
        }
        if step == Step::AcknowledgeWrite {
            self.acknowledged = Some(self.group[usize::from(node)].last_position());
        }
        self.committed = self.committed.max(self.group[usize::from(node)].commit);
        for node in Nodes::ALL.iter() {
            let (old, new) = (&before[usize::from(node)], &self.group[usize::from(node)]);
            let is_changed = old != new && (old.status(), old.members()) != (new.status(), new.members());
            if is_changed && self.needs_statuses() {
                self.publish(node, PARTITION);
            }
        }
        self.on_local_step(&before[usize::from(self.reader)]);
    }

    fn publish(&mut self, node: Node, key: PartitionKey) {
        let replica = if key == PARTITION { self.group[usize::from(node)] } else { Replica::new(node) };
        let others: Vec<_> = replica.members().without(node).iter().map(node_id).collect();
        self.statuses[usize::from(node)].update(|statuses| statuses.publish(key, replica.status(), &others));
        if node == self.reader {
            self.mark_session(&[key]);
        }
    }

    /// Messages from and to the earlier incarnation stay in flight.
    fn restart(&mut self, node: Node) {
        let position = usize::from(node);
        self.group[position].restart();
        self.incarnations[position] += 1;
        self.statuses[position] = Hashed::new(NodeStatuses::new(self.incarnations[position].into()));
        if node == self.reader {
            (self.gate, self.down) = (Hashed::new(new_gate()), Nodes::default());
            self.session.iter_mut().for_each(|session| *session = Session::default());
            self.backlog = self.backlog.map(|_| Backlog::default());
        }
    }

    fn receive(&mut self, configuration: &Configuration, message: &Message) {
        match *message {
            Message::StatusRequest { peer, request } => {
                let from = node_id(self.reader);
                let response = self.statuses[usize::from(peer)].update(|own| own.respond(from, request));
                let response = Message::StatusResponse { peer, response };
                // With one request per peer, a late response has the same effect as a late turn.
                if configuration.bounds.has_one_request_per_peer() {
                    self.receive(configuration, &response);
                } else {
                    self.network.send(response);
                }
            }
            Message::StatusResponse { peer, ref response } => {
                let changed =
                    self.update_local_statuses(|own| own.on_response(node_id(peer), response.clone()));
                if !is_injected(Mutant::StatusChangeUnmarked) {
                    self.mark_session(&changed.unwrap_or_default());
                }
            }
            Message::RoundRequest { peer, id } => {
                let leader = &self.group[usize::from(peer)];
                let (term, acks) = (leader.term, Nodes::default().with(peer));
                // A request that the leader would queue until its first commit is one that arrives later.
                match leader.read_index() {
                    Some(index) => self.count_acks(peer, id, term, index, acks),
                    None => self.network.send(Message::RoundResponse { peer, id, index: None }),
                }
            }
            Message::Heartbeats { .. } => unreachable!("heartbeats are acknowledged per voter"),
            Message::RoundResponse { peer, id, index } => self.on_round_response(peer, id, index),
        }
    }

    /// Responds to round `id` if a majority has confirmed the leader of `term`, or if its leadership has ended.
    fn count_acks(&mut self, peer: Node, id: u8, term: u8, index: u8, acks: Nodes) {
        let leader = &self.group[usize::from(peer)];
        self.network.send(if !leader.is_leader() || leader.term != term {
            Message::RoundResponse { peer, id, index: None }
        } else if leader.voters().has_majority(|voter| acks.contains(voter)) {
            Message::RoundResponse { peer, id, index: Some(leader.at_commit(index)) }
        } else {
            Message::Heartbeats { peer, id, term, index, acks }
        });
    }
}
