//! Generates the histories of a correct model broker. Clients receive errors too, but only ones that are
//! true.
//!
//! Every operation takes effect at one instant between its invocation and its return, and the operations of
//! different clients overlap. The checker's tests verify that these histories have no anomalies, and its
//! benchmark uses them as input.

mod clients;
mod partition;

use crate::event::{Event, History, Role, Status};
use crate::operation::{
    Call, CreateArgs, CreateResult, DumpResult, FINAL_PHASE, FaultArgs, Isolation, NoFields, Operation,
    PhaseArgs, StateResult,
};
use crate::text::Text;
use chronik_splitmix::SplitMix;
use clients::Client;
use partition::Partition;

/// The parameters of a generated history.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// The random seed. The same options always produce the same history.
    pub seed: u64,
    /// The approximate number of events before the final phase.
    pub events: usize,
    /// The number of partitions; 0 is treated as 1.
    pub partitions: usize,
    /// Whether the history includes transactional producers.
    pub transactions: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self { seed: 1, events: 2_000, partitions: 2, transactions: true }
    }
}

/// The number of nodes in the model cluster.
const NODES: u64 = 3;

/// The maximum time between the instant at which an operation takes effect and its invocation or its return.
const JITTER_NS_MAX: u64 = 200_000;

/// Generates a history without anomalies.
pub fn generate(options: &Options) -> History {
    let mut world = World::new(options);
    let mut clients = Client::create_all(options);
    while world.history.events.len() < options.events {
        world.now_ns += world.random.below(50_000) + 1;
        let index = world.random.below(clients.len() as u64) as usize;
        if let Some(client) = clients.get_mut(index) {
            client.step(&mut world);
        }
    }
    clients.iter_mut().for_each(|client| client.commit_open_transaction(&mut world));
    world.run_final_phase();
    world.history
}

/// The model's seeded generator, with probabilities in percent.
#[derive(Debug)]
struct Random(SplitMix);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0.below(bound)
    }

    fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }
}

/// The state of the model: the clock, the partitions and the history recorded so far.
#[derive(Debug)]
struct World {
    now_ns: u64,
    random: Random,
    partitions: Vec<Partition>,
    value_count: u64,
    /// The last producer id assigned to a transactional producer. Ids below 10 are reserved for producers
    /// that are only idempotent.
    last_producer_id: i64,
    /// The names of the transactions begun so far.
    transactions: Vec<Text>,
    history: History,
}

impl World {
    fn new(options: &Options) -> Self {
        let mut world = Self {
            now_ns: 1_000_000,
            random: Random(SplitMix::new(options.seed)),
            partitions: Vec::new(),
            value_count: 0,
            last_producer_id: 9,
            transactions: Vec::new(),
            history: History::default(),
        };
        let mut create = Event::new_pending(
            0,
            "admin",
            "",
            Operation::Create(Call {
                args: CreateArgs { name: "orders".into(), ..CreateArgs::default() },
                result: Some(CreateResult { topic_id: "orders".into() }),
            }),
        );
        (create.returned_ns, create.status) = (Some(500_000), Status::Ok);
        world.history.push(create);
        for partition in 0..options.partitions.max(1) {
            world.partitions.push(Partition::new(format!("orders/{partition}").into()));
        }
        world
    }

    /// Returns the index of a random partition.
    fn random_partition(&mut self) -> usize {
        self.random.below(self.partitions.len() as u64) as usize
    }

    fn partition(&mut self, index: usize) -> &mut Partition {
        // Callers only pass indexes below the partition count, so indexing cannot panic.
        &mut self.partitions[index]
    }

    /// Returns one to three values that have not been sent before.
    fn new_values(&mut self) -> Vec<Text> {
        let count = self.random.below(3) + 1;
        (0..count)
            .map(|_| {
                self.value_count += 1;
                Text::from(format!("v{}", self.value_count))
            })
            .collect()
    }

    /// Records an event that takes effect at the current time, with a random node, invocation time and return
    /// time.
    fn record_event(
        &mut self,
        client: &mut Client,
        key: &Text,
        operation: Operation,
        status: Status,
        error: i16,
    ) {
        let invoked_ns =
            self.now_ns.saturating_sub(self.random.below(JITTER_NS_MAX)).max(client.busy_until_ns + 1);
        let returned_ns = (self.now_ns + self.random.below(JITTER_NS_MAX)).max(invoked_ns);
        let has_returned = status != Status::Info || self.random.chance(50);
        let mut event = Event::new_pending(invoked_ns, client.name.clone(), key.clone(), operation);
        event.node = Some(self.random.below(NODES) as i32 + 1);
        event.role = Some(if self.random.chance(33) { Role::Leader } else { Role::Follower });
        event.returned_ns = has_returned.then_some(returned_ns);
        event.error = error;
        event.status = status;
        client.busy_until_ns = returned_ns;
        self.history.push(event);
    }

    /// Records a `fault` event. It has no effect on the model.
    fn record_fault(&mut self, client: &mut Client) {
        let args = FaultArgs { text: "isolate the leader".into(), ..FaultArgs::default() };
        self.record_event(client, &Text::default(), Operation::Fault(Call::new(args)), Status::Ok, 0);
    }

    /// Begins the final phase, reads every partition to its end, and dumps every replica.
    fn run_final_phase(&mut self) {
        self.now_ns += 10 * JITTER_NS_MAX;
        let mut client = Client::final_reader(self.now_ns - 2 * JITTER_NS_MAX);
        let phase = Operation::Phase(Call::new(PhaseArgs { name: FINAL_PHASE.into() }));
        self.record_event(&mut client, &Text::default(), phase, Status::Ok, 0);
        for index in 0..self.partitions.len() {
            for isolation in [Isolation::ReadUncommitted, Isolation::ReadCommitted] {
                client.read_to_end(self, index, isolation);
            }
            for _ in 0..NODES {
                self.now_ns += 2 * JITTER_NS_MAX;
                self.record_dump(&mut client, index);
            }
        }
    }

    fn record_dump(&mut self, client: &mut Client, index: usize) {
        let partition = self.partition(index);
        let (key, log_start) = (partition.key.clone(), partition.log_start());
        let Some(snapshot) = partition.read(log_start, Isolation::ReadUncommitted, usize::MAX) else {
            return;
        };
        let result = DumpResult { log_start: snapshot.log_start, hw: snapshot.hw, records: snapshot.records };
        let dump = Operation::Dump(Call { args: NoFields {}, result: Some(result) });
        self.record_event(client, &key, dump, Status::Ok, 0);
        let state = StateResult { applied: snapshot.hw as u64, hash: snapshot.hw as u64 ^ 0x5EED };
        let state = Operation::State(Call { args: NoFields {}, result: Some(state) });
        self.record_event(client, &key, state, Status::Ok, 0);
    }
}
