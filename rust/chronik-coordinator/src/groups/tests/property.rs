//! Property tests that run random clients of the classic and consumer protocols against small models.
//!
//! They check that:
//!
//! - no partition has two owners in one generation (classic) or at the same time (consumer);
//! - no commit from a superseded generation is accepted;
//! - a fetch returns the offset that was committed last.
//!
//! In addition, `TestBroker` checks after every input that the log matches the leader's state and that no
//! request gets two replies.

use super::*;
use proptest::prelude::*;

const CLIENTS: usize = 4;
const PARTITIONS: i32 = 4;

/// A random event in a classic group. The `usize` is a client index, the `i32` a partition, and the `i64` a
/// producer id or, for `Wait`, milliseconds.
#[derive(Debug, Clone)]
enum ClassicEvent {
    Join(usize),
    Sync(usize),
    /// All clients except the one with this index join and sync. An index of `CLIENTS` excludes none.
    Rebalance(usize),
    Heartbeat(usize),
    Leave(usize),
    /// The client restarts and loses its member id. A static member keeps its instance id.
    Restart(usize),
    Disconnect(usize),
    Commit(usize, i32),
    CommitInTransaction(i64, i32),
    Marker(i64, bool),
    Fetch(i32),
    Wait(i64),
    FailOver,
}

fn classic_events() -> impl Strategy<Value = Vec<ClassicEvent>> {
    let client = || 0..CLIENTS;
    let partition = || 0..PARTITIONS;
    let event = prop_oneof![
        6 => client().prop_map(ClassicEvent::Join),
        6 => client().prop_map(ClassicEvent::Sync),
        4 => (0..=CLIENTS).prop_map(ClassicEvent::Rebalance),
        4 => client().prop_map(ClassicEvent::Heartbeat),
        1 => client().prop_map(ClassicEvent::Leave),
        1 => client().prop_map(ClassicEvent::Restart),
        1 => client().prop_map(ClassicEvent::Disconnect),
        3 => (client(), partition()).prop_map(|(client, partition)| ClassicEvent::Commit(client, partition)),
        2 => (0_i64..3, partition())
            .prop_map(|(producer, partition)| ClassicEvent::CommitInTransaction(producer, partition)),
        1 => (0_i64..3, any::<bool>()).prop_map(|(producer, committed)| ClassicEvent::Marker(producer, committed)),
        2 => partition().prop_map(ClassicEvent::Fetch),
        2 => prop_oneof![Just(100_i64), Just(3_000), Just(11_000)].prop_map(ClassicEvent::Wait),
        1 => Just(ClassicEvent::FailOver),
    ];
    proptest::collection::vec(event, 1..120)
}

/// The state of a classic client. The `i32` is its generation.
#[derive(Debug, Clone)]
enum Phase {
    Unjoined,
    Joining(RequestId),
    Joined(JoinGroupResponse),
    Syncing(RequestId, i32),
    Stable(i32),
}

#[derive(Debug, Clone)]
struct Client {
    member_id: String,
    instance_id: Option<String>,
    phase: Phase,
}

/// The expected state, against which the coordinator's replies are checked.
#[derive(Debug, Default)]
struct Model {
    /// The client that owns each `(generation, partition)`.
    owners: BTreeMap<(i32, i32), usize>,
    /// The latest generation in which a client has synced successfully.
    stable_generation: i32,
    offsets: BTreeMap<i32, i64>,
    /// The offsets of open transactions, by producer and partition, each with the sequence number of its
    /// commit.
    pending_offsets: BTreeMap<i64, BTreeMap<i32, (i64, u64)>>,
    /// For each partition, the sequence number of the commit that set its offset.
    commit_sequences: BTreeMap<i32, u64>,
    commits: u64,
}

struct ClassicSimulation {
    broker: TestBroker,
    clients: Vec<Client>,
    model: Model,
    next_offset: i64,
}

impl ClassicSimulation {
    fn new(delay_ms: &str) -> ClassicSimulation {
        let broker = TestBroker::with_config(config_with_test_topics(&[(
            "group.initial.rebalance.delay.ms",
            delay_ms,
        )]));
        let client = |index: usize| Client {
            member_id: String::new(),
            // The last client is a static member.
            instance_id: (index == CLIENTS - 1).then(|| "s".to_owned()),
            phase: Phase::Unjoined,
        };
        ClassicSimulation {
            broker,
            clients: (0..CLIENTS).map(client).collect(),
            model: Model::default(),
            next_offset: 100,
        }
    }

    fn run(&mut self, event: &ClassicEvent) {
        match *event {
            ClassicEvent::Join(client) => self.join(client),
            ClassicEvent::Sync(client) => self.sync(client),
            ClassicEvent::Rebalance(excluded) => self.rebalance_all_but(excluded),
            ClassicEvent::Heartbeat(client) => self.heartbeat(client),
            ClassicEvent::Leave(client) => {
                let Client { member_id, instance_id, .. } = self.clients[client].clone();
                if !member_id.is_empty() {
                    self.broker.leave(&member_id, instance_id.as_deref());
                    self.clients[client].phase = Phase::Unjoined;
                    self.clients[client].member_id.clear();
                }
            }
            ClassicEvent::Restart(client) => {
                self.disconnect(client);
                self.clients[client].member_id.clear();
            }
            ClassicEvent::Disconnect(client) => self.disconnect(client),
            ClassicEvent::Commit(client, partition) => self.commit(client, partition),
            ClassicEvent::CommitInTransaction(producer, partition) => {
                self.commit_in_transaction(producer, partition)
            }
            ClassicEvent::Marker(producer, committed) => self.write_marker(producer, committed),
            ClassicEvent::Fetch(partition) => self.check_offset_fetch(partition),
            ClassicEvent::Wait(ms) => self.broker.advance_clock(ms),
            ClassicEvent::FailOver => {
                self.broker.fail_over();
                for client in &mut self.clients {
                    if matches!(client.phase, Phase::Joining(_) | Phase::Syncing(..)) {
                        client.phase = Phase::Unjoined;
                    }
                }
            }
        }
        (0..CLIENTS).for_each(|client| self.poll(client));
    }

    fn rebalance_all_but(&mut self, excluded: usize) {
        let participants = || (0..CLIENTS).filter(|client| *client != excluded);
        for step in [ClassicSimulation::join, ClassicSimulation::sync] {
            participants().for_each(|client| step(self, client));
            (0..CLIENTS).for_each(|client| self.poll(client));
            // Let the rebalance timeout expire, so that the coordinator stops waiting for members that do not
            // join.
            if participants().any(|client| matches!(self.clients[client].phase, Phase::Joining(_))) {
                self.broker.advance_clock(5_000);
                (0..CLIENTS).for_each(|client| self.poll(client));
            }
        }
    }

    fn disconnect(&mut self, client: usize) {
        self.clients[client].phase = Phase::Unjoined;
    }

    fn join(&mut self, client: usize) {
        if matches!(self.clients[client].phase, Phase::Joining(_) | Phase::Syncing(..)) {
            return;
        }
        let Client { member_id, instance_id, .. } = self.clients[client].clone();
        let request = JoinGroupRequest {
            member_id,
            group_instance_id: instance_id,
            session_timeout_ms: 10_000,
            rebalance_timeout_ms: 5_000,
            ..join_request()
        };
        self.clients[client].phase = Phase::Joining(self.broker.send_join(request));
    }

    /// Handles the reply to the client's pending JoinGroup or SyncGroup request, if it has arrived.
    fn poll(&mut self, client: usize) {
        match self.clients[client].phase {
            Phase::Joining(request_id) => match self.broker.take_reply(request_id) {
                Some(GroupReply::Join(joined)) => self.on_joined(client, joined),
                None => {}
                other => panic!("{other:?}"),
            },
            Phase::Syncing(request_id, generation) => match self.broker.take_reply(request_id) {
                Some(GroupReply::Sync(synced)) => self.on_synced(client, generation, &synced),
                None => {}
                other => panic!("{other:?}"),
            },
            Phase::Unjoined | Phase::Joined(_) | Phase::Stable(_) => {}
        }
    }

    fn on_joined(&mut self, client: usize, joined: JoinGroupResponse) {
        match joined.error_code {
            ErrorCode::NONE => {
                self.clients[client].member_id = joined.member_id.clone();
                self.clients[client].phase = Phase::Joined(joined);
            }
            ErrorCode::MEMBER_ID_REQUIRED => {
                self.clients[client].member_id = joined.member_id;
                self.clients[client].phase = Phase::Unjoined;
                self.join(client);
                self.poll(client);
            }
            error => self.on_error(client, error),
        }
    }

    fn on_synced(&mut self, client: usize, generation: i32, synced: &SyncGroupResponse) {
        if synced.error_code != ErrorCode::NONE {
            self.on_error(client, synced.error_code);
            return;
        }
        for byte in &synced.assignment {
            let partition = i32::from(*byte);
            let owner = *self.model.owners.entry((generation, partition)).or_insert(client);
            assert_eq!(owner, client, "two owners of partition {partition} in generation {generation}");
        }
        self.model.stable_generation = self.model.stable_generation.max(generation);
        self.clients[client].phase = Phase::Stable(generation);
    }

    fn on_error(&mut self, client: usize, error: ErrorCode) {
        self.clients[client].phase = Phase::Unjoined;
        match error {
            ErrorCode::REBALANCE_IN_PROGRESS => {}
            ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::ILLEGAL_GENERATION | ErrorCode::FENCED_INSTANCE_ID => {
                self.clients[client].member_id.clear();
            }
            other => panic!("unexpected error: {other}"),
        }
    }

    fn sync(&mut self, client: usize) {
        let Phase::Joined(joined) = self.clients[client].phase.clone() else { return };
        let ids: Vec<&str> = joined.members.iter().map(|member| member.member_id.as_str()).collect();
        let mut assignments = Vec::new();
        for (index, id) in ids.iter().enumerate() {
            let is_assigned =
                |partition: &i32| usize::try_from(*partition).expect("small") % ids.len() == index;
            let assignment: String =
                (0..PARTITIONS).filter(is_assigned).map(|partition| char::from(partition as u8)).collect();
            assignments.push((*id, assignment));
        }
        let assignments: Vec<(&str, &str)> =
            assignments.iter().map(|(id, assignment)| (*id, assignment.as_str())).collect();
        let request = SyncGroupRequest {
            group_instance_id: self.clients[client].instance_id.clone(),
            ..super::sync_request(&joined, &assignments)
        };
        let request_id = self.broker.send(GroupCall::Sync(request), 5);
        self.clients[client].phase = Phase::Syncing(request_id, joined.generation_id);
    }

    fn heartbeat(&mut self, client: usize) {
        let Phase::Stable(generation) = self.clients[client].phase else { return };
        let error = self.broker.heartbeat_with(HeartbeatRequest {
            group_id: GROUP.to_owned(),
            generation_id: generation,
            member_id: self.clients[client].member_id.clone(),
            group_instance_id: self.clients[client].instance_id.clone(),
        });
        if error != ErrorCode::NONE {
            self.on_error(client, error);
        }
    }

    fn commit(&mut self, client: usize, partition: i32) {
        let Phase::Stable(generation) = self.clients[client].phase else { return };
        self.next_offset += 1;
        let request = OffsetCommitRequest {
            member_id: self.clients[client].member_id.clone(),
            group_instance_id: self.clients[client].instance_id.clone(),
            generation_id_or_member_epoch: generation,
            ..super::commit_request(partition, self.next_offset)
        };
        match self.broker.commit(request) {
            ErrorCode::NONE => {
                assert_eq!(
                    generation, self.model.stable_generation,
                    "accepted a commit from a superseded generation"
                );
                self.model.commits += 1;
                self.model.offsets.insert(partition, self.next_offset);
                self.model.commit_sequences.insert(partition, self.model.commits);
            }
            error => self.on_error(client, error),
        }
    }

    fn commit_in_transaction(&mut self, producer: i64, partition: i32) {
        self.next_offset += 1;
        let error =
            self.broker.commit_in_transaction(txn_commit_request(producer, 0, partition, self.next_offset));
        assert_eq!(error, ErrorCode::NONE);
        self.model.commits += 1;
        let commit = (self.next_offset, self.model.commits);
        self.model.pending_offsets.entry(producer).or_default().insert(partition, commit);
    }

    fn write_marker(&mut self, producer: i64, committed: bool) {
        self.broker.write_marker(producer, 0, committed);
        let pending_offsets = self.model.pending_offsets.remove(&producer).unwrap_or_default();
        for (partition, (offset, sequence)) in pending_offsets.into_iter().filter(|_| committed) {
            if self
                .model
                .commit_sequences
                .get(&partition)
                .is_none_or(|commit_sequences| *commit_sequences < sequence)
            {
                self.model.offsets.insert(partition, offset);
                self.model.commit_sequences.insert(partition, sequence);
            }
        }
    }

    fn check_offset_fetch(&mut self, partition: i32) {
        let expected = self.model.offsets.get(&partition).copied().unwrap_or(-1);
        assert_eq!(self.broker.fetch_offset(partition, false), (expected, ErrorCode::NONE));
        let unstable = self.model.pending_offsets.values().any(|offsets| offsets.contains_key(&partition));
        let (_, error) = self.broker.fetch_offset(partition, true);
        assert_eq!(error == ErrorCode::UNSTABLE_OFFSET_COMMIT, unstable);
    }
}

/// A random event in a consumer group (KIP-848). The first number is a client index, or for `ChangeTopics` an
/// index into `TOPIC_SETS`.
#[derive(Debug, Clone)]
enum ConsumerEvent {
    Heartbeat(usize),
    /// The coordinator handles the client's heartbeat, but the response is lost.
    ResponseLost(usize),
    Leave(usize),
    /// The client loses its epoch and assignment, and later rejoins with the same member id.
    Restart(usize),
    Subscribe(usize, usize),
    ChangeTopics(usize),
    FailOver,
}

const SUBSCRIPTIONS: &[&[&str]] = &[&["t"], &["u"], &["t", "u"], &["t", "u", "later"]];
const TOPIC_SETS: &[&[(&str, u128, usize)]] = &[
    &[("t", 1, 4), ("u", 2, 2)],
    &[("t", 1, 6), ("u", 2, 2)],
    &[("t", 1, 6), ("later", 3, 3)],
    &[("t", 1, 6), ("u", 4, 3), ("later", 3, 3)],
];

fn consumer_events() -> impl Strategy<Value = Vec<ConsumerEvent>> {
    let client = || 0..CLIENTS;
    let event = prop_oneof![
        12 => client().prop_map(ConsumerEvent::Heartbeat),
        3 => client().prop_map(ConsumerEvent::ResponseLost),
        1 => client().prop_map(ConsumerEvent::Leave),
        1 => client().prop_map(ConsumerEvent::Restart),
        1 => (client(), 0..SUBSCRIPTIONS.len()).prop_map(|(client, topics)| ConsumerEvent::Subscribe(client, topics)),
        1 => (0..TOPIC_SETS.len()).prop_map(ConsumerEvent::ChangeTopics),
        1 => Just(ConsumerEvent::FailOver),
    ];
    proptest::collection::vec(event, 1..150)
}

struct ConsumerSimulation {
    broker: TestBroker,
    clients: Vec<Consumer>,
    image_offset: i64,
}

impl ConsumerSimulation {
    fn run(&mut self, event: &ConsumerEvent) {
        match *event {
            ConsumerEvent::Heartbeat(client) => {
                let client = &mut self.clients[client];
                if client.send_heartbeat(&mut self.broker) != ErrorCode::NONE {
                    (client.epoch, client.owned) = (0, Vec::new());
                }
            }
            ConsumerEvent::ResponseLost(client) => {
                self.broker.consumer_heartbeat(self.clients[client].full_heartbeat_request());
            }
            ConsumerEvent::Leave(client) => {
                let client = &mut self.clients[client];
                let leave =
                    ConsumerGroupHeartbeatRequest { member_epoch: -1, ..client.full_heartbeat_request() };
                self.broker.consumer_heartbeat(leave);
                (client.epoch, client.owned) = (0, Vec::new());
            }
            ConsumerEvent::Restart(client) => {
                let client = &mut self.clients[client];
                (client.epoch, client.owned) = (0, Vec::new());
            }
            ConsumerEvent::Subscribe(client, topics) => {
                let topics = SUBSCRIPTIONS[topics].iter().map(|topic| (*topic).to_owned()).collect();
                self.clients[client].base_request.subscribed_topic_names = Some(topics);
            }
            ConsumerEvent::ChangeTopics(topic_set) => {
                self.image_offset += 1;
                let mut image = MetaImage::clone(&image_with_topics(TOPIC_SETS[topic_set]));
                image.offset = Offset(self.image_offset);
                self.broker.configure(GroupsConfig { topics: Arc::new(image), ..self.broker.config.clone() });
            }
            ConsumerEvent::FailOver => self.broker.fail_over(),
        }
        self.assert_exclusive_ownership();
    }

    /// Asserts that no partition has two owners, in the clients' view or in the coordinator's state.
    fn assert_exclusive_ownership(&self) {
        let mut owners: BTreeMap<(u128, i32), &str> = BTreeMap::new();
        for client in &self.clients {
            for partition in &client.owned {
                let other = owners.insert(*partition, &client.id);
                assert_eq!(other, None, "{partition:?} is also owned by {}", client.id);
            }
        }
        let Some(group) = self.broker.log.consumer_group(GROUP) else { return };
        let mut owners: BTreeMap<(TopicId, i32), &str> = BTreeMap::new();
        for (id, member) in &group.members {
            for partition in member.assigned.iter().chain(member.revoking.iter()) {
                assert_eq!(owners.insert(partition, id), None, "{partition:?} is also owned by {id}");
                assert_eq!(group.owner(partition.0, partition.1), Some(id));
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn classic_group_matches_model(events in classic_events(), delayed in any::<bool>()) {
        let mut simulation = ClassicSimulation::new(if delayed { "3000" } else { "0" });
        for event in &events {
            simulation.run(event);
        }
        for partition in 0..PARTITIONS {
            simulation.check_offset_fetch(partition);
        }
    }

    #[test]
    fn consumers_never_share_a_partition_and_eventually_converge(
        events in consumer_events(),
        range in any::<bool>(),
    ) {
        let assignors = if range { "range" } else { "uniform" };
        let mut simulation = ConsumerSimulation {
            broker: TestBroker::with_config(config_with_test_topics(&[("group.consumer.assignors", assignors)])),
            clients: (0..CLIENTS).map(|index| new_consumer(&format!("m{index}"), &["t"])).collect(),
            image_offset: 0,
        };
        for event in &events {
            simulation.run(event);
        }
        for round in 0..20 {
            for client in 0..CLIENTS {
                simulation.run(&ConsumerEvent::Heartbeat(client));
            }
            if round > 3 && simulation.broker.describe_consumer_group().group_state == "Stable" {
                break;
            }
        }
        let ConsumerSimulation { mut broker, clients, .. } = simulation;
        prop_assert_eq!(broker.describe_consumer_group().group_state, "Stable");
        let owned: BTreeSet<_> = clients.iter().flat_map(|client| client.owned.iter().copied()).collect();
        for topic in broker.config.topics.topics() {
            let is_subscribed = clients.iter().any(|client| {
                client.base_request.subscribed_topic_names.iter().flatten().any(|name| **name == *topic.name)
            });
            for partition in 0..i32::try_from(topic.partitions.len()).expect("few") {
                prop_assert_eq!(
                    owned.contains(&(topic.id.0, partition)),
                    is_subscribed,
                    "{}-{}",
                    topic.name,
                    partition
                );
            }
        }
    }
}
