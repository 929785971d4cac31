//! All clients of a run: who they are follows from the plan, and nobody begins anything new once it closes.

use std::cell::{Cell, Ref, RefCell};
use std::future::Future;
use std::rc::Rc;

use chronik_history::History;
use chronik_wire::types::NodeId;

use super::copiers::{self, COPIERS};
use super::group_consumers::{self, CLASSIC, NEWER};
use super::members::Member;
use super::observations::{Observations, Remembered};
use super::transactions::{self, Worker};
use super::users::{self, User, Writes};
use super::{Client, Topic, TopicPartition, admin, consumer, producer, readers, sessions};
use crate::plan::WorkloadPlan;
use crate::random::Random;
use crate::switchboard::Switchboard;

/// What all clients of a run share.
pub(crate) struct Crowd {
    pub(super) board: Rc<Switchboard>,
    pub(super) plan: WorkloadPlan,
    /// What they saw.
    pub(crate) observations: Observations,
    /// The nodes that clients begin with.
    nodes: Vec<NodeId>,
    /// These, and whom they have heard of since.
    known: RefCell<Vec<NodeId>>,
    closing: Cell<bool>,
    /// Clients that have not ended.
    active: Cell<usize>,
    /// How often the state of the cluster was put back: clients of each time have names of their own.
    era: Cell<u64>,
}

impl Crowd {
    /// Nobody yet. `slowest_per_mille` is how fast the slowest clock of a node runs.
    pub(crate) fn new(
        board: &Rc<Switchboard>,
        nodes: Vec<NodeId>,
        plan: WorkloadPlan,
        slowest_per_mille: u64,
    ) -> Rc<Crowd> {
        Rc::new(Crowd {
            board: Rc::clone(board),
            plan,
            observations: Observations::new(board, slowest_per_mille),
            known: RefCell::new(nodes.clone()),
            nodes,
            closing: Cell::new(false),
            active: Cell::new(0),
            era: Cell::new(0),
        })
    }

    /// Starts every client of the plan.
    pub(crate) fn start(self: &Rc<Self>, topics: &[Topic], random: &mut Random) {
        let of_copies = |is_for_copies: bool| {
            topics
                .iter()
                .filter(move |topic| topic.is_for_copies() == is_for_copies && !topic.is_for_users())
                .flat_map(Topic::topic_partitions)
        };
        let partitions: Rc<[TopicPartition]> = of_copies(false).collect();
        let outputs: Vec<TopicPartition> = of_copies(true).collect();
        let mut number = 0;
        let mut client = |name: &str, home: Option<NodeId>| {
            number += 1;
            let era = match self.era.get() {
                0 => String::new(),
                era => format!("-again{era}"),
            };
            Client::new(self, &format!("{name}-{number}{era}"), home, random.fork(number))
        };
        for _ in 0..self.plan.writers {
            self.run(producer::write(client("writer", None), Rc::clone(&partitions)));
        }
        for turn in 0..self.plan.idempotent_writers {
            if let Some(partition) = partitions.get(turn % partitions.len().max(1)) {
                self.run(producer::write_exactly_once(client("idempotent", None), partition.clone()));
            }
        }
        for node in &self.nodes {
            for _ in 0..self.plan.end_readers {
                self.run(readers::watch_the_end(client("end-reader", Some(*node)), Rc::clone(&partitions)));
            }
            for _ in 0..self.plan.session_readers {
                self.run(sessions::watch_all(client("session-reader", Some(*node)), Rc::clone(&partitions)));
            }
            for _ in 0..self.plan.scanners {
                self.run(readers::scan(client("scanner", Some(*node)), Rc::clone(&partitions)));
            }
        }
        for _ in 0..self.plan.consumers {
            self.run(consumer::follow(client("consumer", None), Rc::clone(&partitions)));
        }
        for number in 0..self.plan.transactional_writers {
            let transactional_id: Rc<str> = Rc::from(format!("app{number}"));
            for _ in 0..if self.plan.rivals { 2 } else { 1 } {
                let (id, partitions) = (Rc::clone(&transactional_id), Rc::clone(&partitions));
                self.run(transactions::transact(client("transactional", None), id, partitions));
            }
        }
        if self.plan.topic_churn {
            self.run(admin::churn(client("admin", None)));
        }
        for _ in 0..self.plan.members {
            let member = Member::new(client("member", None), CLASSIC, false, Rc::clone(&partitions));
            self.run(group_consumers::consume(member));
        }
        for _ in 0..self.plan.newer_members {
            let member = Member::new(client("newer-member", None), NEWER, true, Rc::clone(&partitions));
            self.run(group_consumers::consume(member));
        }
        if self.plan.members + self.plan.newer_members + self.plan.copiers > 0 {
            for node in &self.nodes {
                let watcher = client("offset-reader", Some(*node));
                self.run(group_consumers::watch_offsets(watcher, Rc::clone(&partitions)));
            }
        }
        if self.plan.deletes_records {
            self.run(admin::delete_records(client("deleter", None), Rc::clone(&partitions)));
        }
        for number in 0..self.plan.copiers {
            let reader = client("copier", None);
            let writer = Client::new(self, &reader.name, None, reader.random.fork(1));
            let member = Member::new(reader, COPIERS, self.plan.newer_copiers, Rc::clone(&partitions));
            let worker = Worker::new(writer, Rc::from(format!("copier{number}")), Rc::clone(&partitions));
            self.run(copiers::copy(member, worker, outputs.clone()));
        }
        for guarded in topics.iter().filter(|topic| topic.is_for_users()).flat_map(Topic::topic_partitions) {
            let writes = Writes::new(guarded, partitions[0].clone());
            for user in User::ALL {
                self.run(users::work(client("user", None), user, Rc::clone(&writes)));
            }
            self.run(users::change_users(client("operator", None)));
            self.run(users::watch_writes(client("user-reader", None), writes));
        }
    }

    fn run(self: &Rc<Self>, future: impl Future<Output = ()> + 'static) {
        self.active.set(self.active.get() + 1);
        let crowd = Rc::clone(self);
        self.board.spawn_client(Box::pin(async move {
            future.await;
            crowd.active.set(crowd.active.get() - 1);
        }));
    }

    /// No client begins anything new from now on.
    pub(crate) fn close(&self) {
        self.closing.set(true);
    }

    pub(super) fn is_closing(&self) -> bool {
        self.closing.get()
    }

    /// Clients that have not ended.
    pub(crate) fn active(&self) -> usize {
        self.active.get()
    }

    /// How many nodes clients begin with.
    pub(super) fn initial_nodes(&self) -> usize {
        self.nodes.len()
    }

    /// The nodes that clients know.
    pub(super) fn known_nodes(&self) -> Ref<'_, Vec<NodeId>> {
        self.known.borrow()
    }

    /// Nodes that a metadata answer names are among those asked from now on.
    pub(super) fn meet(&self, nodes: impl Iterator<Item = NodeId>) {
        let mut known = self.known.borrow_mut();
        for node in nodes {
            if !known.contains(&node) {
                known.push(node);
            }
        }
    }

    /// What came later has not happened, and all clients are gone. Returns the history up to now, which is complete.
    pub(crate) fn rewind(&self, to: &Remembered) -> History {
        self.board.dismiss_clients();
        self.active.set(0);
        self.era.set(self.era.get() + 1);
        self.observations.rewind(to)
    }
}
