//! One partition on three nodes under a sequence of operations, against a model of what its clients know.
//!
//! The operations: produce, with and without sequence numbers, in transactions and to end them, repeat, move the log
//! start, hand leadership over, read through the gate; cut, crash with unsynced bytes lost or torn, restart, lose and
//! double messages, hold back syncs. At the end all is healed, and everything pending must finish. The simulator does
//! the same to whole clusters and for longer; here a coverage-guided search looks for the odd short sequence.

mod cluster;
mod model;
mod transactions;

use chronik_log::UnsyncedPolicy;
use chronik_replica::Faults;

use self::cluster::Cluster;
use self::model::Model;
use crate::FuzzOutcome;
use crate::input::Input;

/// Most operations of one input.
const OPERATIONS_MAX: usize = 80;
const NODES: usize = 3;
const PRODUCERS: usize = 3;
/// These bits of an operation make it one of transactions.
const TRANSACTIONAL: u8 = 0x30;
/// Simulated milliseconds until the healed partition must have finished everything.
const RECOVERY_TIMEOUT_MS: u64 = 20_000;

/// The input is a sequence of operations, each a byte and its operands.
pub fn run(data: &[u8]) -> FuzzOutcome {
    run_with_faults(Faults::default(), data)
}

fn run_with_faults(faults: Faults, data: &[u8]) -> FuzzOutcome {
    let mut input = Input::new(data);
    let mut cluster = Cluster::new(NODES, 300 + 4 * u64::from(input.byte()), faults);
    let mut model = Model::default();
    for _ in 0..OPERATIONS_MAX {
        if input.is_empty() {
            break;
        }
        run_operation(&mut input, &mut cluster, &mut model);
        collect_results(&mut cluster, &mut model);
    }
    heal_and_check(&mut cluster, &mut model);
    FuzzOutcome::accepted_if(model.acknowledged_count() > 0)
}

fn run_operation(input: &mut Input<'_>, cluster: &mut Cluster, model: &mut Model) {
    let operation = input.byte();
    let node = usize::from(operation >> 6) % NODES;
    if operation & TRANSACTIONAL == TRANSACTIONAL {
        return run_transactional_operation(operation, input, cluster, model);
    }
    match operation % 16 {
        0 => {
            let count = 1 + input.below(3);
            cluster.produce(node, model.next_batch(None, count));
        }
        1 => {
            let (producer, count) = (input.below(PRODUCERS), 1 + input.below(3));
            cluster.produce(node, model.next_batch(Some(producer), count));
        }
        2 => {
            if let Some(batch) = model.retry_batch(input.below(4)) {
                cluster.produce(node, batch);
            }
        }
        3 => {
            let leader = cluster.leader().unwrap_or(node);
            cluster.produce(leader, model.next_batch(Some(0), 1));
        }
        4 => cluster.step(input.below(16)),
        5 => cluster.run_until_idle(),
        6 | 7 => cluster.advance_ticks(1 + input.below(40)),
        8 => {
            let policy = match input.below(3) {
                0 => UnsyncedPolicy::Drop,
                1 => UnsyncedPolicy::Keep,
                _ => UnsyncedPolicy::Torn { seed: input.u64() },
            };
            cluster.crash(node, policy);
        }
        9 => cluster.restart(node),
        10 => cluster.isolate(node),
        11 => cluster.reconnect_all(),
        12 => cluster.drop_messages(),
        13 => cluster.duplicate_messages(),
        14 => match input.below(3) {
            0 => cluster.toggle_sync_stall(node),
            1 => cluster.move_log_start(node, input.byte()),
            _ => cluster.transfer_leader(node, input.below(NODES)),
        },
        _ => cluster.read(node, model.observed_offsets()),
    }
}

/// Writes in a producer's transaction, or has it ended; at the leader, or anywhere.
fn run_transactional_operation(
    operation: u8,
    input: &mut Input<'_>,
    cluster: &mut Cluster,
    model: &mut Model,
) {
    let (operands, any_node) = (input.byte(), usize::from(operation >> 6) % NODES);
    let producer = usize::from(operands) % PRODUCERS;
    let node = cluster.leader().filter(|_| operands < 200).unwrap_or(any_node);
    match operation % 4 {
        0 | 1 => {
            if let Some(batch) = model.next_transactional_batch(producer, 1 + usize::from(operands / 64)) {
                cluster.produce(node, batch);
            }
        }
        2 => cluster.write_marker(node, model.transactions.decide(producer, operands & 4 == 0)),
        _ => {
            if let Some(end) = model.transactions.last_end(producer) {
                cluster.write_marker(node, end);
            }
        }
    }
}

/// Hands the model what clients have been told.
fn collect_results(cluster: &mut Cluster, model: &mut Model) {
    for (number, outcome) in cluster.take_produce_outcomes() {
        model.record_outcome(number, outcome);
    }
    for (end, outcome) in cluster.take_marker_outcomes() {
        model.transactions.record_outcome(end, outcome);
    }
    for read in cluster.take_reads() {
        model.observe_read(&read);
    }
}

/// Heals everything: each answer must come, each replica must hold the same, and all of it must fit what clients know.
fn heal_and_check(cluster: &mut Cluster, model: &mut Model) {
    cluster.heal();
    let deadline_ms = cluster.now_ms() + RECOVERY_TIMEOUT_MS;
    while !cluster.has_converged() {
        assert!(cluster.now_ms() < deadline_ms, "no convergence after healing: {}", cluster.describe());
        cluster.advance_ticks(1);
        collect_results(cluster, model);
    }
    produce_until_acknowledged(cluster, model, deadline_ms);
    end_all_transactions(cluster, model, deadline_ms);
    cluster.advance_ticks(40);
    let contents: Vec<_> = (0..NODES).map(|node| cluster.content(node)).collect();
    assert!(contents.iter().all(|content| *content == contents[0]), "replicas differ: {contents:?}");
    model.check_final_content(&contents[0]);
    for node in 0..NODES {
        let read = cluster.read_local(node, model.observed_offsets());
        assert_eq!(read.stable, read.end, "a transaction stays open at node {node}");
        model.observe_read(&read);
        model.check_committed(&read);
    }
}

/// Every transaction is ended: aborted, unless a commit was decided before.
fn end_all_transactions(cluster: &mut Cluster, model: &mut Model, deadline_ms: u64) {
    for producer in 0..PRODUCERS {
        let mut end = model.transactions.decide(producer, false);
        while !model.transactions.has_ended(end) {
            if let Some(leader) = cluster.leader() {
                cluster.write_marker(leader, end);
            }
            cluster.advance_ticks(1);
            collect_results(cluster, model);
            assert!(
                cluster.now_ms() < deadline_ms,
                "no marker is written after healing: {}",
                cluster.describe()
            );
            end = model.transactions.last_end(producer).unwrap_or(end);
        }
    }
}

/// A partition that has healed takes new batches, once a transfer of leadership has been decided or given up.
fn produce_until_acknowledged(cluster: &mut Cluster, model: &mut Model, deadline_ms: u64) {
    loop {
        if let Some(leader) = cluster.leader() {
            let batch = model.next_batch(None, 1);
            cluster.produce(leader, batch);
            cluster.advance_ticks(1);
            collect_results(cluster, model);
            if model.is_acknowledged(batch.number) {
                return;
            }
        }
        assert!(cluster.now_ms() < deadline_ms, "no batch is accepted after healing: {}", cluster.describe());
        cluster.advance_ticks(4);
    }
}

/// A quiet run, and runs with each of the faults.
pub fn seeds() -> Vec<Vec<u8>> {
    const SETTLE: u8 = 5;
    const WRITE: u8 = TRANSACTIONAL;
    const END: u8 = TRANSACTIONAL + 2;
    const REPEAT: u8 = TRANSACTIONAL + 3;
    let produce = [3, 1, 0, 1, 0, 0, SETTLE, 3, SETTLE];
    let begin = [&[0, 6, 20][..], &produce].concat();
    let with = |middle: &[u8]| [&begin[..], middle, &[6, 39], &produce, &[15, 15 + 64, 15 + 128]].concat();
    vec![
        with(&[]),
        with(&[3, 4, 2, 10, 6, 39, 3, 11]),
        with(&[8, 0, 6, 39, 3, SETTLE, 9, 6, 39]),
        with(&[3, 4, 5, 8, 2, 1, 2, 3, 4, 5, 6, 7, 8, 8 + 64, 0, 8 + 128, 0, 9, 9 + 64, 9 + 128, 6, 39]),
        with(&[14, 0, 3, 4, 9, 2, 0, 13, SETTLE, 14, 0]),
        with(&[14, 1, 200, SETTLE, 14, 2, 1, 6, 39]),
        with(&[10 + 64, 3, 3, 3, 3, 3, 3, SETTLE, 14, 1, 255, SETTLE, 11, 6, 39, 12]),
        with(&[WRITE, 0, WRITE, 1, SETTLE, END, 0, END, 4 + 1, SETTLE, WRITE, 0, SETTLE, REPEAT, 0, 15 + 64]),
        with(&[WRITE, 0, END, 4, SETTLE, WRITE, 1, SETTLE, 10, 6, 39, END, 1, WRITE, 0, 11, 6, 39, 15]),
        with(&[WRITE, 0, END, 4, SETTLE, 8, 0, 8 + 64, 0, 8 + 128, 0, 9, 9 + 64, 9 + 128, 6, 39, END, 0]),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_replica::GateMode;
    use std::panic::catch_unwind;

    /// What the target is worth: without the read gate a follower that is cut off shows an old end.
    #[test]
    fn stale_read_is_detected_when_read_gate_is_disabled() {
        const THIRD: u8 = 2 << 6;
        let (ticks, produce, settle, isolate, read) = (6, 3, 5, 10, 15);
        let operations =
            [0, ticks, 20, produce, settle, isolate + THIRD, produce, settle, read + THIRD, ticks, 39];
        assert_eq!(run(&operations), FuzzOutcome::Accepted);
        let off = Faults { gate: GateMode::Off };
        assert!(catch_unwind(|| run_with_faults(off, &operations)).is_err(), "a stale read was not noticed");
    }

    /// The path of transactions is taken, and a reader of committed records is told apart from others.
    #[test]
    fn transactions_are_written_committed_and_aborted() {
        let mut cluster = Cluster::new(NODES, 2_000, Faults::default());
        let mut model = Model::default();
        cluster.advance_ticks(30);
        let leader = cluster.leader().expect("a healthy partition has a leader");
        let mut records = 0;
        for (producer, commit) in [(0, true), (1, false), (2, true)] {
            let batch = model.next_transactional_batch(producer, 2).expect("no marker is pending");
            cluster.produce(leader, batch);
            cluster.run_until_idle();
            collect_results(&mut cluster, &mut model);
            assert_eq!(
                cluster.read_local(1, model.observed_offsets()).committed.len(),
                records,
                "the records of an open transaction are hidden"
            );
            let end = model.transactions.decide(producer, commit);
            cluster.write_marker(leader, end);
            cluster.run_until_idle();
            collect_results(&mut cluster, &mut model);
            assert!(model.transactions.has_ended(end));
            records += if commit { 2 } else { 0 };
            assert_eq!(cluster.read_local(1, model.observed_offsets()).committed.len(), records);
        }
        heal_and_check(&mut cluster, &mut model);
    }
}
