//! Fuzzes the loading of Raft snapshots: the log's snapshot encoding, the replica state inside it, and the
//! start of a replica from it.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use chronik_log::{Entry, EntryKind, HardState, LogConfig, MemDisk, PartitionLog, Snapshot};
use chronik_metadata::Controller;
use chronik_replica::{
    Host, HostConfig, Index, ReplicaCounters, ReplicaError, ReplicaSpec, StateMachine, StateMachineError,
    Term, TopicSettings,
};
use chronik_wire::codec::put_unsigned_varlong;
use chronik_wire::types::{NodeId, Offset, PartitionIndex, PartitionKey, TopicId};

use crate::FuzzOutcome;
use crate::input::Input;
use crate::memory::with_memory_limit;

const DIR: &str = "topic-0";
const KEY: PartitionKey = PartitionKey::new(TopicId(7), PartitionIndex(0));
const CHECKSUM_AT: usize = 8;
/// The fixed memory allowance for a host, its Raft groups and an in-memory disk.
const HOST_BYTES: usize = 1 << 20;

/// Loads a snapshot. The first byte selects whether the rest is an encoded snapshot, or the voters and the
/// state from which a replica starts.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut input = Input::new(data);
    match input.byte() % 2 {
        0 => decode_snapshot(input.rest()),
        _ => start_replica(input),
    }
}

/// Fixes the checksum of `bytes` and decodes them as a snapshot. If they decode, encoding must reproduce
/// them.
fn decode_snapshot(bytes: &[u8]) -> FuzzOutcome {
    let mut bytes = BytesMut::from(bytes);
    if bytes.len() >= CHECKSUM_AT + 4 {
        let checksum = crc32c::crc32c(&bytes[CHECKSUM_AT + 4..]);
        bytes[CHECKSUM_AT..CHECKSUM_AT + 4].copy_from_slice(&checksum.to_be_bytes());
    }
    let bytes = bytes.freeze();
    match with_memory_limit("a snapshot", 4096, || Snapshot::decode(&bytes)) {
        Ok(snapshot) => {
            assert_eq!(snapshot.encode(), bytes);
            FuzzOutcome::Accepted
        }
        Err(_) => FuzzOutcome::Rejected,
    }
}

/// Starts a replica with a controller as its state machine, from a snapshot whose voters and state come from
/// the input.
fn start_replica(mut input: Input<'_>) -> FuzzOutcome {
    let voters = usize::from(input.byte());
    let conf_state = Bytes::copy_from_slice(input.take(voters));
    let machine = Bytes::copy_from_slice(input.rest());
    let allowed = HOST_BYTES + 64 * machine.len();
    let disk = MemDisk::new();
    write_log_with_snapshot(&disk, conf_state, machine.clone());
    let restored = Rc::new(RefCell::new(None));
    let started = with_memory_limit("starting from a snapshot", allowed, || {
        let mut host = Host::new(
            HostConfig::for_test(NodeId(1)),
            Arc::new(disk.clone()),
            Arc::new(ReplicaCounters::default()),
            Arc::new(|| {}),
        );
        host.create_replica(replica_spec(&restored)).map(|()| host)
    });
    match started {
        Ok(mut host) => {
            host.on_tick(10);
            host.turn(10);
            let replica = host.replica(KEY).expect("it has just been created");
            assert_eq!(replica.stop_reason(), None);
            assert!(replica.high_watermark() >= Offset(0));
            if let Some(state) = restored.borrow_mut().take() {
                let controller = Controller::restore(&state).expect("it was restored a moment ago");
                assert_eq!(controller.snapshot(), state, "the snapshot encoding is not canonical");
            }
            FuzzOutcome::Accepted
        }
        Err(error) => {
            // Only the two errors below mean that the input was rejected. Any other fails the target, because
            // the host catches a panic and returns it as `ReplicaError::Stopped`.
            let is_expected =
                matches!(error, ReplicaError::Snapshot { .. } | ReplicaError::StateMachine { .. });
            assert!(is_expected, "expected a snapshot or state machine error, got: {error}");
            FuzzOutcome::Rejected
        }
    }
}

/// Writes a log with two entries and a snapshot at the first.
fn write_log_with_snapshot(disk: &MemDisk, conf_state: Bytes, state_machine: Bytes) {
    let config = Arc::new(LogConfig::default());
    let mut log = PartitionLog::open(Arc::new(disk.clone()), DIR, config).expect("an empty disk opens");
    let noop = |index| Entry::new(Index(index), Term(1), EntryKind::Noop, Bytes::new());
    log.append(&[noop(1), noop(2)]).expect("the disk has free space");
    let hard = HardState { term: Term(1), vote: 0, commit: Index(2) };
    log.set_hard_state(hard, true).expect("the disk has free space");
    let snapshot = Snapshot {
        index: Index(1),
        term: Term(1),
        next_offset: Offset(0),
        log_start: Offset(0),
        conf_state,
        state_machine,
        prefix: Bytes::new(),
    };
    log.queue_snapshot(&snapshot).expect("the disk has free space");
    log.run_snapshot_jobs().expect("the disk works");
    log.sync_now().expect("the disk works");
}

fn replica_spec(restored: &Rc<RefCell<Option<Bytes>>>) -> ReplicaSpec {
    ReplicaSpec {
        key: KEY,
        voters: vec![NodeId(1)],
        generation: 0,
        successor: None,
        voter_status: None,
        designated: NodeId(1),
        dir: DIR.to_owned(),
        log: Arc::new(LogConfig::default()),
        settings: TopicSettings::default(),
        state_machine: Some(Box::new(RecordingController { restored: Rc::clone(restored) })),
    }
}

/// A state machine that validates a snapshot as a controller's, and records the bytes that it restored.
struct RecordingController {
    restored: Rc<RefCell<Option<Bytes>>>,
}

impl StateMachine for RecordingController {
    fn apply(
        &mut self,
        _batch: &Bytes,
        _base_offset: Offset,
        _index: Index,
    ) -> Result<(), StateMachineError> {
        Ok(())
    }

    fn snapshot(&self) -> Bytes {
        Controller::new().snapshot()
    }

    fn restore(&mut self, snapshot: &Bytes) -> Result<(), StateMachineError> {
        Controller::restore(snapshot).map_err(|error| StateMachineError(error.to_string()))?;
        *self.restored.borrow_mut() = Some(snapshot.clone());
        Ok(())
    }
}

/// Returns an encoded snapshot, and replica states with and without producers and a controller.
pub fn seeds() -> Vec<Vec<u8>> {
    let snapshot = Snapshot {
        index: Index(40),
        term: Term(3),
        next_offset: Offset(120),
        log_start: Offset(7),
        conf_state: Bytes::from_static(b"voters"),
        state_machine: Bytes::from_static(b"state"),
        prefix: Bytes::new(),
    };
    let controller = Controller::new().snapshot();
    // The input of `start_replica` up to the state: the length of the members, node 1 as the only voter, and
    // no joining members. The Raft id of node 1 is 2.
    let members: &[u8] = &[1, 3, 1, 2, 0];
    // The parts of a replica state, written by hand. A producer table begins with a clock, a flag and a count.
    let version: &[u8] = &[3];
    let version_with_checksum: &[u8] = &[4, 0, 0, 0, 0, 0, 0, 0, 7];
    let no_producers: &[u8] = &[0, 0, 0];
    let one_producer: &[u8] = &[0, 0, 1, 14, 4, 1, 0, 1, 1, 0, 1, 0, 0, 0];
    let no_aborts_or_compaction: &[u8] = &[0, 1, 0, 0, 1, 0];
    let no_controller: &[u8] = &[0];
    let mut with_controller = BytesMut::from(&[1_u8][..]);
    put_unsigned_varlong(&mut with_controller, controller.len() as u64);
    with_controller.extend_from_slice(&controller);
    vec![
        [&[0][..], &snapshot.encode()].concat(),
        [members, version, no_producers, no_aborts_or_compaction, no_controller].concat(),
        [members, version, one_producer, no_aborts_or_compaction, no_controller].concat(),
        [members, version, no_producers, no_aborts_or_compaction, &with_controller[..]].concat(),
        [members, version_with_checksum, no_producers, no_aborts_or_compaction, no_controller].concat(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_seed_is_accepted() {
        for seed in seeds() {
            assert!(matches!(run(&seed), FuzzOutcome::Accepted), "{seed:?}");
        }
    }
}
