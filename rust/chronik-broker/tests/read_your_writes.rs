//! Randomized read-your-writes tests. Each round produces a record and, as soon as it is acknowledged, sends
//! Fetch and ListOffsets to every replica.
//!
//! Meanwhile leadership moves, links are cut in one direction and nodes freeze. A read may fail with a
//! retriable error, but must never return a stale end offset or omit the record.

use crate::harness::client::{PRODUCE_VERSION, produce_request, record_values, single_record};
use crate::harness::{Options, TestCluster};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{NodeId, PartitionKey};

const LATEST: i64 = -1;
const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
/// Each attempt takes at least 20 ms of simulated time, so this allows many election timeouts.
const PRODUCE_ATTEMPTS_MAX: usize = 1_000;

/// The results of one run: successful fetches per node, retriable errors, violations, and a bit for each node
/// that acknowledged a produce.
#[derive(Debug, Default)]
struct RunStats {
    served: [u64; 3],
    rejected: u64,
    stale: Vec<String>,
    leader_bits: u64,
}

struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound
    }
}

/// With a probability of one in `rounds_per_change`, cuts a link, freezes a node, transfers leadership or
/// heals all faults.
fn maybe_change_faults(
    cluster: &mut TestCluster,
    random: &mut Random,
    key: PartitionKey,
    rounds_per_change: u64,
) {
    if random.below(rounds_per_change) != 0 {
        return;
    }
    let node = NODES[random.below(3) as usize];
    let other = NODES[random.below(3) as usize];
    match random.below(5) {
        0 if node != other => cluster.cut_link(node, other),
        1 => {
            for frozen in NODES {
                cluster.thaw(frozen);
            }
            cluster.freeze(node);
        }
        2 => {
            // Ignore errors, because only the current leader can start a transfer.
            for from in NODES {
                let _ = cluster.node(from).host.borrow_mut().transfer_leader(key, node);
            }
        }
        _ => {
            cluster.heal_links();
            for frozen in NODES {
                cluster.thaw(frozen);
            }
        }
    }
}

/// Retries a produce until it is acknowledged, and returns its offset. Heals all faults after six failed
/// attempts.
fn produce_until_acknowledged(
    cluster: &mut TestCluster,
    key: PartitionKey,
    value: &str,
    stats: &mut RunStats,
) -> i64 {
    for attempt in 0..PRODUCE_ATTEMPTS_MAX {
        if attempt == 6 {
            cluster.heal_links();
            for node in NODES {
                cluster.thaw(node);
            }
        }
        let leader = NODES.into_iter().filter(|node| !cluster.is_frozen(*node)).find(|node| {
            cluster.node(*node).host.borrow().view(key).is_ok_and(|view| view.is_established_leader)
        });
        let Some(leader) = leader else {
            cluster.advance_ms(50);
            continue;
        };
        let pending = cluster.start_request(
            leader,
            false,
            PRODUCE_VERSION,
            &produce_request("t", 0, single_record(value), -1, 300),
        );
        if let Some(Ok(Some(response))) = cluster.run_unless_frozen(leader, pending) {
            let result = &response.responses[0].partition_responses[0];
            if result.error_code == ErrorCode::NONE {
                stats.leader_bits |= 1 << leader.0;
                return result.base_offset;
            }
        }
        cluster.advance_ms(20);
    }
    panic!(
        "{value:?} was not acknowledged in {PRODUCE_ATTEMPTS_MAX} attempts, although all faults were healed"
    )
}

fn check_read_on_every_node(cluster: &mut TestCluster, offset: i64, value: &str, stats: &mut RunStats) {
    for (index, node) in NODES.into_iter().enumerate() {
        if cluster.is_frozen(node) {
            continue;
        }
        let data = cluster.fetch(node, "t", offset, 0);
        match data.error_code {
            ErrorCode::NONE
                if data.high_watermark > offset
                    && record_values(&data).first().is_some_and(|v| v == value) =>
            {
                stats.served[index] += 1;
            }
            ErrorCode::OFFSET_NOT_AVAILABLE | ErrorCode::NOT_LEADER_OR_FOLLOWER => stats.rejected += 1,
            _ => stats.stale.push(format!("fetch of {offset} at {node:?}: {data:?}")),
        }
        match cluster.list_offset(node, "t", LATEST) {
            (ErrorCode::NONE, end) if end > offset => {}
            (ErrorCode::OFFSET_NOT_AVAILABLE | ErrorCode::NOT_LEADER_OR_FOLLOWER, _) => stats.rejected += 1,
            listed => stats.stale.push(format!("end after {offset} at {node:?}: {listed:?}")),
        }
    }
}

fn run(seed: u64, rounds: usize, rounds_per_change: u64, options: &Options) -> RunStats {
    let mut cluster = TestCluster::start(3, options);
    cluster.create_topic("t", 1, &[]);
    let key = cluster.partition_key("t", 0);
    let mut random = Random(seed);
    let mut stats = RunStats::default();
    for round in 0..rounds {
        maybe_change_faults(&mut cluster, &mut random, key, rounds_per_change);
        let value = format!("v{round}");
        let offset = produce_until_acknowledged(&mut cluster, key, &value, &mut stats);
        check_read_on_every_node(&mut cluster, offset, &value, &mut stats);
        if !stats.stale.is_empty() {
            break;
        }
    }
    stats
}

fn assert_served_without_faults(rounds: usize) {
    let stats = run(1, rounds, u64::MAX, &Options::default());
    assert_eq!(stats.stale, Vec::<String>::new());
    assert_eq!((stats.served, stats.rejected), ([rounds as u64; 3], 0));
}

fn assert_never_stale_under_faults(seeds: u64, rounds: usize) {
    let run_seed = |seed| {
        let stats = run(seed, rounds, 5, &Options::default());
        assert_eq!(stats.stale, Vec::<String>::new(), "seed {seed}");
        assert!(
            stats.served.iter().all(|served| *served > rounds as u64 * 8 / 100),
            "every replica has served: {stats:?}"
        );
        assert!(
            stats.rejected > 0 && stats.leader_bits.count_ones() > 1,
            "the faults had an effect: {stats:?}"
        );
    };
    std::thread::scope(|threads| {
        for seed in 0..seeds {
            threads.spawn(move || run_seed(seed));
        }
    });
}

#[test]
fn every_replica_returns_the_latest_acknowledged_record() {
    assert_served_without_faults(100);
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn every_replica_returns_the_latest_acknowledged_record_in_10_000_rounds() {
    assert_served_without_faults(10_000);
}

#[test]
fn under_faults_a_read_is_current_or_fails() {
    assert_never_stale_under_faults(1, 200);
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn under_faults_a_read_is_current_or_fails_in_10_000_rounds() {
    assert_never_stale_under_faults(8, 1_250);
}

#[test]
fn without_the_read_gate_the_same_faults_cause_stale_reads() {
    let options = Options { gate_off: true, ..Options::default() };
    let caught = (0..8).filter(|seed| !run(*seed, 1_250, 5, &options).stale.is_empty()).count();
    assert_eq!(caught, 8, "every seed notices that the gate is off");
}
