//! The clients of the model: producers, readers, a group member and an operator. Each client runs one
//! operation at a time.

use super::world::{JITTER_NS_MAX, NODES, Options, World};
use crate::event::{Event, Role, Status};
use crate::operation::{
    ACKS_ALL, AssignArgs, BeginArgs, Call, CommitArgs, EARLIEST, EndArgs, FaultArgs, FetchArgs, FetchResult,
    InitArgs, InitResult, Isolation, LATEST, ListArgs, ListResult, MetaArgs, MetaResult, OffsetFetchArgs,
    OffsetFetchResult, Operation, Producer, SendArgs, SendResult,
};
use crate::text::Text;

/// The maximum number of records in one fetch response.
const RECORDS_MAX: usize = 8;

/// The behaviour of a client, with the state that it needs.
#[derive(Debug)]
enum ClientKind {
    /// Sends with `acks=all`, without idempotence and without retries.
    PlainProducer,
    /// Sends with a producer id and with one sequence number per partition.
    IdempotentProducer { id: i64, sequences: Vec<i32> },
    /// Sends in transactions; `open` is the current transaction. Obtains a producer id first, and
    /// occasionally a new one between transactions.
    TransactionalProducer { id: Option<i64>, sequences: Vec<i32>, open: Option<usize> },
    /// Reads one partition continuously, from its log start offset.
    SequentialReader { partition_index: usize, isolation: Isolation, position: Option<i64> },
    /// Sends random Fetch, ListOffsets and Metadata requests.
    RandomReader,
    /// Commits and fetches the offsets of a group. `committed` holds the last commit that took effect in each
    /// partition.
    OffsetCommitter { committed: Vec<i64> },
    /// Advances log start offsets and records faults.
    Operator,
}

#[derive(Debug)]
pub(super) struct Client {
    name: Text,
    /// The time at which the client's latest operation returns.
    busy_until_ns: u64,
    kind: ClientKind,
}

impl Client {
    fn new(name: impl Into<Text>, kind: ClientKind) -> Self {
        Self { name: name.into(), busy_until_ns: 600_000, kind }
    }

    pub(super) fn create_all(options: &Options) -> Vec<Self> {
        let partitions = options.partitions.max(1);
        let mut clients = vec![
            Self::new("plain", ClientKind::PlainProducer),
            Self::new("asks-1", ClientKind::RandomReader),
            Self::new("asks-2", ClientKind::RandomReader),
            Self::new("asks-3", ClientKind::RandomReader),
            Self::new("member", ClientKind::OffsetCommitter { committed: vec![-1; partitions] }),
            Self::new("operator", ClientKind::Operator),
        ];
        for id in 0..2 {
            let kind = ClientKind::IdempotentProducer { id, sequences: vec![0; partitions] };
            clients.push(Self::new(format!("idempotent-{id}"), kind));
        }
        for number in 0..if options.transactions { 2 } else { 0 } {
            let kind =
                ClientKind::TransactionalProducer { id: None, sequences: vec![0; partitions], open: None };
            clients.push(Self::new(format!("transactional-{number}"), kind));
        }
        for partition_index in 0..partitions {
            for isolation in [Isolation::ReadUncommitted, Isolation::ReadCommitted] {
                let kind = ClientKind::SequentialReader { partition_index, isolation, position: None };
                clients.push(Self::new(format!("reader-{partition_index}-{isolation:?}"), kind));
            }
        }
        clients
    }

    pub(super) fn final_reader(busy_until_ns: u64) -> Self {
        Self { name: "last-reader".into(), busy_until_ns, kind: ClientKind::Operator }
    }

    /// Records an event that takes effect at the current time, with a random node, invocation time and return
    /// time.
    pub(super) fn record_event(
        &mut self,
        world: &mut World,
        key: &Text,
        operation: Operation,
        status: Status,
        error: i16,
    ) {
        let invoked_ns =
            world.now_ns.saturating_sub(world.random.below(JITTER_NS_MAX)).max(self.busy_until_ns + 1);
        let returned_ns = (world.now_ns + world.random.below(JITTER_NS_MAX)).max(invoked_ns);
        let has_returned = status != Status::Info || world.random.chance(50);
        let mut event = Event::new_pending(invoked_ns, self.name.clone(), key.clone(), operation);
        event.node = Some(world.random.below(NODES) as i32 + 1);
        event.role = Some(if world.random.chance(33) { Role::Leader } else { Role::Follower });
        event.returned_ns = has_returned.then_some(returned_ns);
        event.error = error;
        event.status = status;
        self.busy_until_ns = returned_ns;
        world.history.push(event);
    }

    /// Records a `fault` event. It has no effect on the model.
    fn record_fault(&mut self, world: &mut World) {
        let args = FaultArgs { text: "isolate the leader".into(), ..FaultArgs::default() };
        self.record_event(world, &Text::default(), Operation::Fault(Call::new(args)), Status::Ok, 0);
    }

    /// Performs the client's next operation, unless the previous one is still in flight.
    pub(super) fn step(&mut self, world: &mut World) {
        if self.busy_until_ns >= world.now_ns {
            return;
        }
        let mut kind = std::mem::replace(&mut self.kind, ClientKind::Operator);
        match &mut kind {
            ClientKind::PlainProducer => {
                self.produce(world, None, None);
            }
            ClientKind::IdempotentProducer { id, sequences } => {
                self.produce(world, Some((*id, sequences)), None);
            }
            ClientKind::TransactionalProducer { id, sequences, open } => {
                self.step_transaction(world, id, sequences, open)
            }
            ClientKind::SequentialReader { partition_index, isolation, position } => {
                self.read_sequentially(world, *partition_index, *isolation, position)
            }
            ClientKind::RandomReader => self.send_random_read(world),
            ClientKind::OffsetCommitter { committed } => self.commit_or_fetch_offset(world, committed),
            ClientKind::Operator => self.inject_fault_or_delete_records(world),
        }
        self.kind = kind;
    }

    /// Commits the client's open transaction, if any, so that no transaction is open in the final phase.
    pub(super) fn commit_open_transaction(&mut self, world: &mut World) {
        if let ClientKind::TransactionalProducer { open, .. } = &mut self.kind
            && let Some(transaction) = open.take()
        {
            world.now_ns = world.now_ns.max(self.busy_until_ns) + 1_000;
            self.end_transaction(world, transaction, true, Status::Ok);
        }
    }

    fn produce(
        &mut self,
        world: &mut World,
        producer: Option<(i64, &mut Vec<i32>)>,
        transaction: Option<usize>,
    ) {
        let partition_index = world.random_partition();
        let values = world.new_values();
        let (id, mut sequence) = match producer {
            Some((id, sequences)) => (Some(id), sequences.get_mut(partition_index)),
            None => (None, None),
        };
        let producer_state = id.map(|id| Producer { id, epoch: 0, sequence: sequence.as_deref().copied() });
        let (status, error) = match world.random.below(20) {
            0 => (Status::Fail, 6),
            1 => (Status::Fail, 19),
            2 | 3 => (Status::Info, if world.random.chance(50) { 7 } else { 0 }),
            _ => (Status::Ok, 0),
        };
        let is_stored = status == Status::Ok || status == Status::Info && world.random.chance(50);
        let mut offset = None;
        if is_stored {
            offset = Some(world.partition(partition_index).append(&values, transaction));
            if let Some(sequence) = &mut sequence {
                **sequence += values.len() as i32;
            }
        }
        let name = transaction.and_then(|transaction| world.transactions.get(transaction).cloned());
        let args = SendArgs {
            values,
            acks: ACKS_ALL,
            producer: producer_state,
            transaction: name,
            ..SendArgs::default()
        };
        let result = (status == Status::Ok).then_some(SendResult { offset });
        let key = world.partition(partition_index).key.clone();
        self.record_event(world, &key, Operation::Send(Call { args, result }), status, error);
    }

    fn step_transaction(
        &mut self,
        world: &mut World,
        id: &mut Option<i64>,
        sequences: &mut Vec<i32>,
        open: &mut Option<usize>,
    ) {
        let Some(producer_id) = id.filter(|_| open.is_some() || world.random.chance(90)) else {
            *id = Some(self.init_producer(world));
            sequences.fill(0);
            return;
        };
        match *open {
            None => {
                let transaction = world.transactions.len();
                let name = Text::from(format!("t{transaction}"));
                world.transactions.push(name.clone());
                let args = BeginArgs { transaction: name, transactional_id: self.name.clone() };
                self.record_event(world, &Text::default(), Operation::Begin(Call::new(args)), Status::Ok, 0);
                *open = Some(transaction);
            }
            Some(transaction) if world.random.chance(40) => {
                let commit = world.random.chance(60);
                let status = if world.random.chance(10) { Status::Info } else { Status::Ok };
                self.end_transaction(world, transaction, commit, status);
                *open = None;
            }
            Some(transaction) => self.produce(world, Some((producer_id, sequences)), Some(transaction)),
        }
    }

    /// Records an InitProducerId request and returns the new producer id.
    fn init_producer(&mut self, world: &mut World) -> i64 {
        world.last_producer_id += 1;
        let id = world.last_producer_id;
        let args = InitArgs { transactional_id: Some(self.name.clone()), bound_ms: None };
        let init = Operation::Init(Call { args, result: Some(InitResult { id, epoch: 0 }) });
        self.record_event(world, &Text::default(), init, Status::Ok, 0);
        id
    }

    fn end_transaction(&mut self, world: &mut World, transaction: usize, commit: bool, status: Status) {
        world.partitions.iter_mut().for_each(|partition| partition.end_transaction(transaction, commit));
        let Some(name) = world.transactions.get(transaction).cloned() else { return };
        let args = EndArgs { transaction: name, commit, bound_ms: None };
        self.record_event(world, &Text::default(), Operation::End(Call::new(args)), status, 0);
    }

    fn read_sequentially(
        &mut self,
        world: &mut World,
        partition_index: usize,
        isolation: Isolation,
        position: &mut Option<i64>,
    ) {
        let key = world.partition(partition_index).key.clone();
        let Some(from) = *position else {
            let start = world.partition(partition_index).log_start();
            let assign = Operation::Assign(Call::new(AssignArgs { position: Some(start) }));
            self.record_event(world, &key, assign, Status::Ok, 0);
            *position = Some(start);
            return;
        };
        match self.fetch(world, partition_index, from, isolation) {
            FetchOutcome::Next(next) => *position = Some(next),
            FetchOutcome::Retry => {}
            FetchOutcome::OutOfRange => *position = None,
        }
    }

    fn fetch(
        &mut self,
        world: &mut World,
        partition_index: usize,
        offset: i64,
        isolation: Isolation,
    ) -> FetchOutcome {
        let key = world.partition(partition_index).key.clone();
        let args = FetchArgs { offset, isolation, bound_ms: Some(500), ..FetchArgs::default() };
        let no_watermarks =
            FetchResult { hw: Some(-1), lso: Some(-1), log_start: Some(-1), ..FetchResult::default() };
        let (status, error, result, outcome) = match world.random.below(20) {
            0 => (Status::Fail, 78, Some(no_watermarks), FetchOutcome::Retry),
            1 => (Status::Fail, 6, Some(no_watermarks), FetchOutcome::Retry),
            2 => (Status::Info, 0, None, FetchOutcome::Retry),
            3 => (
                Status::Ok,
                0,
                Some(FetchResult { preferred: Some(2), ..FetchResult::default() }),
                FetchOutcome::Retry,
            ),
            _ => match world.partition(partition_index).read(offset, isolation, RECORDS_MAX) {
                None => (Status::Fail, 1, Some(no_watermarks), FetchOutcome::OutOfRange),
                Some(snapshot) => {
                    let result = FetchResult {
                        hw: Some(snapshot.hw),
                        lso: Some(snapshot.lso),
                        log_start: Some(snapshot.log_start),
                        records: snapshot.records,
                        next: Some(snapshot.next),
                        ..FetchResult::default()
                    };
                    (Status::Ok, 0, Some(result), FetchOutcome::Next(snapshot.next))
                }
            },
        };
        self.record_event(world, &key, Operation::Fetch(Call { args, result }), status, error);
        outcome
    }

    fn send_random_read(&mut self, world: &mut World) {
        let partition_index = world.random_partition();
        let isolation =
            if world.random.chance(50) { Isolation::ReadCommitted } else { Isolation::ReadUncommitted };
        if world.random.chance(60) {
            let hw = world.partition(partition_index).hw();
            let back = world.random.below(20) as i64;
            self.fetch(world, partition_index, (hw + 1 - back).max(0), isolation);
            return;
        }
        if world.random.chance(5) {
            let result = Some(MetaResult { topics: vec!["orders".into()] });
            let meta = Operation::Meta(Call { args: MetaArgs::default(), result });
            self.record_event(world, &Text::default(), meta, Status::Ok, 0);
            return;
        }
        let timestamp = if world.random.chance(80) { LATEST } else { EARLIEST };
        let partition = world.partition(partition_index);
        let offset = match (timestamp, isolation) {
            (EARLIEST, _) => partition.log_start(),
            (_, Isolation::ReadUncommitted) => partition.hw(),
            (_, Isolation::ReadCommitted) => partition.lso(),
        };
        let key = partition.key.clone();
        let args = ListArgs { timestamp, isolation, ..ListArgs::default() };
        let list = Operation::List(Call { args, result: Some(ListResult { offset }) });
        self.record_event(world, &key, list, Status::Ok, 0);
    }

    fn commit_or_fetch_offset(&mut self, world: &mut World, committed: &mut [i64]) {
        let partition_index = world.random_partition();
        let Some(last) = committed.get_mut(partition_index) else { return };
        let key = world.partition(partition_index).key.clone();
        if world.random.chance(50) {
            let args = OffsetFetchArgs { group: "group".into(), bound_ms: None };
            let fetch =
                Operation::OffsetFetch(Call { args, result: Some(OffsetFetchResult { offset: *last }) });
            self.record_event(world, &key, fetch, Status::Ok, 0);
            return;
        }
        // The offset may also decrease, because a consumer can seek backward.
        let offset = world.random.below(world.value_count + 1) as i64;
        let status = if world.random.chance(20) { Status::Info } else { Status::Ok };
        if status == Status::Ok || world.random.chance(50) {
            *last = offset;
        }
        let args = CommitArgs { group: "group".into(), generation: 1, offset, bound_ms: None };
        self.record_event(world, &key, Operation::Commit(Call::new(args)), status, 0);
    }

    fn inject_fault_or_delete_records(&mut self, world: &mut World) {
        if world.random.chance(50) {
            self.record_fault(world);
            return;
        }
        let partition_index = world.random_partition();
        let partition = world.partition(partition_index);
        let kept = 100;
        partition.advance_log_start(partition.hw() - kept);
    }

    /// Reads a partition from its log start offset to its high watermark or last stable offset, depending on
    /// `isolation`.
    pub(super) fn read_to_end(&mut self, world: &mut World, partition_index: usize, isolation: Isolation) {
        let mut position = world.partition(partition_index).log_start();
        let end = match isolation {
            Isolation::ReadUncommitted => world.partition(partition_index).hw(),
            Isolation::ReadCommitted => world.partition(partition_index).lso(),
        };
        while position < end {
            world.now_ns = world.now_ns.max(self.busy_until_ns) + 1_000;
            match self.fetch(world, partition_index, position, isolation) {
                FetchOutcome::Next(next) => position = next,
                FetchOutcome::Retry => {}
                FetchOutcome::OutOfRange => return,
            }
        }
    }
}

/// What a reader does after a fetch: continue at an offset, repeat the fetch, or reset its position.
enum FetchOutcome {
    Next(i64),
    Retry,
    OutOfRange,
}
