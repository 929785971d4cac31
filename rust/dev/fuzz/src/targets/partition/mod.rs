//! Fuzzes one partition on three nodes with a sequence of operations, and checks the results against a model
//! of what the clients have observed.
//!
//! The client operations are plain, idempotent and transactional produces, retries, transaction markers,
//! advancing the log start offset, leadership transfers, and reads through the read gate. The faults are
//! network partitions, crashes that lose or tear unsynced writes, restarts, lost and duplicated messages, and
//! stalled syncs. At the end all faults are healed, and every pending request must complete.
//!
//! The simulator tests whole clusters in the same way with longer runs. This target lets a coverage-guided
//! fuzzer search for short, unusual sequences.

mod cluster;
mod model;
mod transactions;

use chronik_log::UnsyncedPolicy;
use chronik_replica::Faults;

use self::cluster::Cluster;
use self::model::Model;
use crate::FuzzOutcome;
use crate::input::Input;

/// The maximum number of operations per input.
const OPERATIONS_MAX: usize = 80;
const NODES: i32 = 3;
const PRODUCERS: usize = 3;
/// An operation byte with both of these bits set is a transactional operation.
const TRANSACTIONAL: u8 = 0x30;
/// The simulated time within which the partition must finish all work after the faults are healed.
const RECOVERY_TIMEOUT_MS: u64 = 20_000;

/// Runs the input as a sequence of operations, each one byte followed by its operands. The first byte of the
/// input sets the segment size.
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
    let node = 1 + i32::from(operation >> 6) % NODES;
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
        9 => cluster.start_if_down(node),
        10 => cluster.world.isolate(node),
        11 => cluster.world.heal_network(),
        12 => cluster.world.queue.clear(),
        13 => cluster.world.queue.extend(cluster.world.queue.clone()),
        14 => match input.below(3) {
            0 => cluster.toggle_sync_stall(node),
            1 => cluster.move_log_start(node, input.byte()),
            _ => cluster.transfer_leader(node, 1 + input.below(NODES as usize) as i32),
        },
        _ => cluster.read(node, model.observed_offsets()),
    }
}

/// Produces within a transaction, ends the transaction, or repeats its last marker. The request usually goes
/// to the leader, and sometimes to an arbitrary node.
fn run_transactional_operation(
    operation: u8,
    input: &mut Input<'_>,
    cluster: &mut Cluster,
    model: &mut Model,
) {
    let (operands, any_node) = (input.byte(), 1 + i32::from(operation >> 6) % NODES);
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
            if let Some(end) = model.transactions.last_decision(producer) {
                cluster.write_marker(node, end);
            }
        }
    }
}

/// Passes the results of all completed requests to the model.
fn collect_results(cluster: &mut Cluster, model: &mut Model) {
    for (number, outcome) in cluster.take_produce_outcomes() {
        model.record_outcome(number, outcome);
    }
    for (end, outcome) in cluster.take_marker_outcomes() {
        model.transactions.record_marker_outcome(end, outcome);
    }
    for read in cluster.take_completed_reads() {
        model.check_and_record_read(&read);
    }
}

/// Heals all faults, then checks that every request completes and that all replicas have the same content,
/// which matches the model.
fn heal_and_check(cluster: &mut Cluster, model: &mut Model) {
    cluster.heal();
    let deadline_ms = cluster.world.now_ms + RECOVERY_TIMEOUT_MS;
    while !cluster.has_converged() {
        assert!(
            cluster.world.now_ms < deadline_ms,
            "no convergence after healing: {}",
            cluster.format_state()
        );
        cluster.advance_ticks(1);
        collect_results(cluster, model);
    }
    produce_until_acknowledged(cluster, model, deadline_ms);
    end_all_transactions(cluster, model, deadline_ms);
    cluster.advance_ticks(40);
    let contents: Vec<_> = (1..=NODES).map(|node| cluster.visible_records(node)).collect();
    assert!(contents.iter().all(|content| *content == contents[0]), "replicas differ: {contents:?}");
    model.check_final_content(&contents[0]);
    for node in 1..=NODES {
        let read = cluster.read_local(node, model.observed_offsets());
        assert_eq!(read.stable, read.end, "a transaction stays open at node {node}");
        model.check_and_record_read(&read);
        model.check_read_committed(&read);
    }
}

/// Ends every producer's transaction. It is aborted unless a commit was already decided.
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
                cluster.world.now_ms < deadline_ms,
                "no marker is written after healing: {}",
                cluster.format_state()
            );
            end = model.transactions.last_decision(producer).unwrap_or(end);
        }
    }
}

/// Produces until a batch is acknowledged. Retries are needed because a leadership transfer may still be in
/// progress.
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
        assert!(
            cluster.world.now_ms < deadline_ms,
            "no batch is accepted after healing: {}",
            cluster.format_state()
        );
        cluster.advance_ticks(4);
    }
}

/// Returns a run without faults, and runs with each kind of fault.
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

    /// Checks that the target can find real bugs: with the read gate disabled, an isolated follower returns a
    /// stale high watermark.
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

    /// Checks that the harness exercises transactions, and that a `read_committed` reader sees only committed
    /// records.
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
                cluster.read_local(2, model.observed_offsets()).committed.len(),
                records,
                "the records of an open transaction are hidden"
            );
            let end = model.transactions.decide(producer, commit);
            cluster.write_marker(leader, end);
            cluster.run_until_idle();
            collect_results(&mut cluster, &mut model);
            assert!(model.transactions.has_ended(end));
            records += if commit { 2 } else { 0 };
            assert_eq!(cluster.read_local(2, model.observed_offsets()).committed.len(), records);
        }
        heal_and_check(&mut cluster, &mut model);
    }
}
