//! The set of all clients of a run. The plan determines which clients exist. Once the workload closes,
//! clients finish their current operation and start no new one.

use std::cell::{Cell, Ref, RefCell};
use std::future::Future;
use std::rc::Rc;

use chronik_history::History;
use chronik_wire::types::NodeId;

use super::copiers::{self, COPIERS_GROUP};
use super::group_consumers::{self, CLASSIC_GROUP, CONSUMER_PROTOCOL_GROUP};
use super::members::GroupMember;
use super::observations::{HistoryCheckpoint, Observations};
use super::probe::Probe;
use super::size_limits::SizeLimits;
use super::table::{self, Table};
use super::transactions::{self, TransactionalProducer};
use super::users::{self, User, UserWrites};
use super::{
    Client, Topic, TopicPartition, admin, committers, consumer, library_consumer, library_producer, producer,
    readers, schemas, sessions, share_consumer, unclean_elections, wide,
};
use crate::environment::Environment;
use crate::plan::{ClusterPlan, Plan, WorkloadPlan};
use crate::random::Random;

/// Number of idle partitions per producer that writes to them.
const IDLE_PARTITIONS_PER_WRITER: usize = 6;

/// The state that all clients of a run share.
pub(crate) struct Workload {
    pub(super) env: Rc<Environment>,
    pub(super) plan: WorkloadPlan,
    pub(super) cluster: ClusterPlan,
    pub(super) size_limits: SizeLimits,
    pub(crate) observations: Observations,
    /// The nodes that clients know at the start.
    bootstrap_nodes: Vec<NodeId>,
    /// The bootstrap nodes, plus the nodes learned from Metadata responses.
    known_nodes: RefCell<Vec<NodeId>>,
    seed: u64,
    closing: Cell<bool>,
    /// Number of clients that are still running.
    active_clients: Cell<usize>,
    /// Number of times that the cluster was restored from a snapshot. It is part of client names, which keeps
    /// them unique.
    restore_count: Cell<u64>,
}

impl Workload {
    /// Creates a workload without clients.
    pub(crate) fn new(env: &Rc<Environment>, bootstrap_nodes: Vec<NodeId>, plan: &Plan) -> Rc<Workload> {
        Rc::new(Workload {
            env: Rc::clone(env),
            plan: plan.workload.clone(),
            cluster: plan.cluster.clone(),
            size_limits: SizeLimits::of(plan),
            observations: Observations::new(env, &plan.cluster),
            known_nodes: RefCell::new(bootstrap_nodes.clone()),
            bootstrap_nodes,
            seed: plan.seed,
            closing: Cell::new(false),
            active_clients: Cell::new(0),
            restore_count: Cell::new(0),
        })
    }

    /// Starts every client of the plan.
    pub(crate) fn start(self: &Rc<Self>, topics: &[Topic], random: &mut Random) {
        let partitions_where = |is_for_copies: bool| {
            topics
                .iter()
                .filter(move |topic| topic.is_copier_output() == is_for_copies && topic.is_in_history())
                .flat_map(Topic::topic_partitions)
        };
        let all_partitions: Rc<[TopicPartition]> = partitions_where(false).collect();
        let partitions: Rc<[TopicPartition]> =
            partitions_where(false).filter(|partition| !partition.is_idle()).collect();
        let outputs: Vec<TopicPartition> = partitions_where(true).collect();
        let mut number = 0;
        let mut client = |name: &str, home: Option<NodeId>| {
            number += 1;
            let suffix = match self.restore_count.get() {
                0 => String::new(),
                suffix => format!("-again{suffix}"),
            };
            Client::new(self, &format!("{name}-{number}{suffix}"), home, random.fork(number))
                .with_drawn_options()
        };
        for _ in 0..self.plan.writers {
            self.spawn_client(producer::produce_without_retries(
                client("writer", None),
                Rc::clone(&partitions),
            ));
        }
        for index in 0..self.plan.idempotent_writers {
            if let Some(partition) = partitions.get(index % partitions.len().max(1)) {
                self.spawn_client(producer::produce_idempotently(
                    client("idempotent", None),
                    partition.clone(),
                ));
            }
        }
        for node in &self.bootstrap_nodes {
            for _ in 0..self.plan.end_readers {
                self.spawn_client(readers::poll_log_end(
                    client("end-reader", Some(*node)),
                    Rc::clone(&partitions),
                ));
            }
            for _ in 0..self.plan.session_readers {
                self.spawn_client(sessions::poll_with_fetch_session(
                    client("session-reader", Some(*node)),
                    Rc::clone(&partitions),
                ));
            }
            for _ in 0..self.plan.scanners {
                self.spawn_client(readers::scan_partitions_repeatedly(
                    client("scanner", Some(*node)),
                    Rc::clone(&partitions),
                ));
            }
        }
        for _ in 0..self.plan.consumers {
            self.spawn_client(consumer::consume(client("consumer", None), Rc::clone(&partitions)));
        }
        for number in 0..self.plan.transactional_writers {
            let transactional_id: Rc<str> = Rc::from(format!("app{number}"));
            for _ in 0..if self.plan.rivals { 2 } else { 1 } {
                let (id, partitions) = (Rc::clone(&transactional_id), Rc::clone(&partitions));
                self.spawn_client(transactions::run_transactions(
                    client("transactional", None),
                    id,
                    partitions,
                ));
            }
        }
        if self.plan.topic_churn {
            self.spawn_client(admin::churn_topic(client("admin", None)));
        }
        for _ in 0..self.plan.members {
            let member =
                GroupMember::new(client("member", None), CLASSIC_GROUP, false, Rc::clone(&partitions));
            self.spawn_client(group_consumers::consume(member));
        }
        for _ in 0..self.plan.newer_members {
            let member = GroupMember::new(
                client("newer-member", None),
                CONSUMER_PROTOCOL_GROUP,
                true,
                Rc::clone(&partitions),
            );
            self.spawn_client(group_consumers::consume(member));
        }
        if self.plan.members + self.plan.newer_members + self.plan.copiers > 0 {
            for node in &self.bootstrap_nodes {
                let watcher = client("offset-reader", Some(*node));
                self.spawn_client(group_consumers::poll_committed_offsets(watcher, Rc::clone(&partitions)));
            }
        }
        if self.plan.deletes_records {
            self.spawn_client(admin::delete_records_periodically(
                client("deleter", None),
                Rc::clone(&all_partitions),
            ));
        }
        for number in 0..self.plan.copiers {
            let reader = client("copier", None);
            let writer = Client::new(self, &reader.name, None, reader.random.fork(1)).with_drawn_options();
            let member =
                GroupMember::new(reader, COPIERS_GROUP, self.plan.newer_copiers, Rc::clone(&partitions));
            let producer = TransactionalProducer::new(
                writer,
                Rc::from(format!("copier{number}")),
                Rc::clone(&partitions),
            );
            self.spawn_client(copiers::run_copier(member, producer, outputs.clone()));
        }
        for guarded in
            topics.iter().filter(|topic| topic.is_for_sasl_users()).flat_map(Topic::topic_partitions)
        {
            let writes = UserWrites::new(guarded.clone(), partitions[0].clone());
            for user in User::ALL {
                self.spawn_client(users::run_user(client("user", None), user, Rc::clone(&writes)));
            }
            self.spawn_client(users::churn_password_and_acls(client("operator", None)));
            self.spawn_client(users::audit_user_writes(client("user-reader", None), writes));
            // This client takes no number, so that the other clients of a saved plan keep their random choices.
            let name = format!("revoker{}", self.restore_count.get());
            let revoker = Client::new(self, &name, None, Random::new(self.seed ^ self.restore_count.get()));
            self.spawn_client(users::revoke_and_probe(revoker, guarded));
        }
        for _ in 0..self.plan.registry_clients {
            self.spawn_client(schemas::use_registry(client("registry-client", None)));
        }
        if self.plan.unclean_elections {
            self.spawn_client(unclean_elections::write_and_elect(client("elector", None)));
        }
        if let Some(plan) = &self.plan.progress {
            for node in plan.nodes.iter().copied().map(NodeId) {
                self.spawn_client(
                    Probe { client: client("probe", Some(node)), node, plan: plan.clone() }.run(),
                );
            }
        }
        self.start_wide_clients(&all_partitions, &mut client);
        for _ in 0..self.plan.leader_ack_writers {
            self.spawn_client(producer::produce_and_read_back(
                client("leader-ack-writer", None),
                Rc::clone(&partitions),
            ));
        }
        for _ in 0..self.plan.committers {
            self.spawn_client(committers::commit_asynchronously(
                client("committer", None),
                partitions[0].clone(),
            ));
        }
        for table in
            topics.iter().filter(|topic| topic.is_table()).flat_map(Topic::topic_partitions).map(Table::new)
        {
            for node in &self.bootstrap_nodes {
                self.spawn_client(table::read_table_repeatedly(
                    client("table-reader", Some(*node)),
                    Rc::clone(&table),
                ));
            }
            self.spawn_client(table::write_table(client("table-writer", None), table));
        }
        self.start_library_clients(&partitions, |name| client(name, None).with_one_pinned_address());
    }

    fn start_library_clients(
        self: &Rc<Self>,
        partitions: &Rc<[TopicPartition]>,
        mut client: impl FnMut(&str) -> Client,
    ) {
        for _ in 0..self.plan.library_producers {
            self.spawn_client(library_producer::produce(client("library-producer"), Rc::clone(partitions)));
        }
        for _ in 0..self.plan.library_consumers {
            self.spawn_client(library_consumer::consume(client("library-consumer"), Rc::clone(partitions)));
        }
        for _ in 0..self.plan.share_consumers {
            self.spawn_client(share_consumer::consume(client("share-consumer"), Rc::clone(partitions)));
        }
    }

    /// Starts the wide readers and the writers of the idle topic.
    fn start_wide_clients(
        self: &Rc<Self>,
        partitions: &Rc<[TopicPartition]>,
        mut client: impl FnMut(&str, Option<NodeId>) -> Client,
    ) {
        for node in &self.bootstrap_nodes {
            for _ in 0..self.plan.wide_readers {
                self.spawn_client(wide::poll_many_partitions(
                    client("wide-reader", Some(*node)),
                    Rc::clone(partitions),
                ));
            }
        }
        let idle: Rc<[TopicPartition]> =
            partitions.iter().filter(|partition| partition.is_idle()).cloned().collect();
        for _ in 0..idle.len().div_ceil(IDLE_PARTITIONS_PER_WRITER) {
            self.spawn_client(producer::produce_rarely(client("rare-writer", None), Rc::clone(&idle)));
        }
    }

    fn spawn_client(self: &Rc<Self>, future: impl Future<Output = ()> + 'static) {
        self.active_clients.set(self.active_clients.get() + 1);
        let workload = Rc::clone(self);
        self.env.spawn_client(Box::pin(async move {
            future.await;
            workload.active_clients.set(workload.active_clients.get() - 1);
        }));
    }

    /// Signals all clients to finish their current operation and stop.
    pub(crate) fn request_stop(&self) {
        self.closing.set(true);
    }

    /// Stops all clients immediately. The results of their pending operations stay unknown. The recreated topic
    /// leaves the history, because no client will read or delete its last records.
    pub(crate) fn abort(&self) {
        self.rewind_to(&self.observations.checkpoint());
    }

    pub(super) fn is_closing(&self) -> bool {
        self.closing.get()
    }

    /// Returns the number of clients that are still running.
    pub(crate) fn active_client_count(&self) -> usize {
        self.active_clients.get()
    }

    pub(super) fn bootstrap_node_count(&self) -> usize {
        self.bootstrap_nodes.len()
    }

    pub(super) fn known_nodes(&self) -> Ref<'_, Vec<NodeId>> {
        self.known_nodes.borrow()
    }

    /// Adds the brokers of a Metadata response to the nodes that clients send requests to.
    pub(super) fn add_known_nodes(&self, nodes: impl Iterator<Item = NodeId>) {
        let mut known = self.known_nodes.borrow_mut();
        for node in nodes {
            if !known.contains(&node) {
                known.push(node);
            }
        }
    }

    /// Stops all clients and rewinds their observations to a checkpoint. Returns the full history from before
    /// the rewind.
    pub(crate) fn rewind_to(&self, checkpoint: &HistoryCheckpoint) -> History {
        self.env.stop_clients();
        self.active_clients.set(0);
        self.restore_count.set(self.restore_count.get() + 1);
        self.observations.deliveries.borrow_mut().rewind(self.env.now_us(), self.plan.share_consumers);
        self.observations.rewind_to(checkpoint)
    }
}
