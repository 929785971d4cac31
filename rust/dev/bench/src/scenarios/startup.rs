//! Measures the start and stop of an in-process cluster, and topic creation in it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use chronik_node::Cluster;

use super::Settings;
use super::comparison::{Comparison, Target};
use crate::client::Client;
use crate::cluster::{ClusterArgs, PeerTransport, Storage, with_context};
use crate::error::BenchError;
use crate::latencies::Latencies;
use crate::machine::CpuClock;
use crate::report::{Row, TargetStatus};
use crate::topics;

const STARTS_PER_ROUND: usize = 20;
const TOPICS_PER_ROUND: usize = 40;
const START_P50_MS: f64 = 10.0;
const START_P99_MS: f64 = 30.0;
const CREATE_P50_MS: f64 = 2.0;
const FEW_TOPICS: usize = 300;
const MANY_TOPICS: usize = 3_000;
const NODES: usize = 3;

pub(super) const CLUSTER: ClusterArgs = ClusterArgs {
    no_timeline: false,
    http: false,
    schema_registry: false,
    nodes: NODES,
    storage: Storage::Memory,
    data_dir: None,
    transport: PeerTransport::Inproc,
    shards: 1,
};

/// Reports the latencies of starting a cluster, stopping it, and creating a topic.
pub fn run(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    let clock = CpuClock::read(None);
    let (mut starts, mut stops) = (Latencies::new(), Latencies::new());
    for _ in 0..STARTS_PER_ROUND * settings.rounds {
        let begin = Instant::now();
        let cluster = CLUSTER.start()?;
        starts.record(begin.elapsed());
        check_all_nodes_in_metadata(&cluster.bootstrap_servers())?;
        let begin = Instant::now();
        cluster.stop().map_err(with_context("stopping a cluster"))?;
        stops.record(begin.elapsed());
    }
    let creates = measure_topic_creation(TOPICS_PER_ROUND * settings.rounds)?;
    // The cluster runs in the load generator's process here, so the `client-bound` mark does not apply.
    let marks: Vec<&'static str> =
        clock.usage().reliability_warnings().into_iter().filter(|mark| *mark == "busy").collect();
    let row = |title: &str, value_us: f64, target_ms: Option<f64>| Row {
        target: target_ms.map_or_else(String::new, |target| format!("≤ {target} ms")),
        status: target_ms
            .map_or(TargetStatus::None, |target| TargetStatus::from_met(value_us <= target * 1e3)),
        marks: marks.clone(),
        ..Row::new(title, format!("{:.2} ms", value_us / 1e3))
    };
    Ok(vec![
        row("Cluster(3) start, all nodes in every Metadata, p50", starts.p50_us(), Some(START_P50_MS)),
        row("Cluster(3) start, all nodes in every Metadata, p99", starts.p99_us(), Some(START_P99_MS)),
        row("Cluster(3) stop, p50", stops.p50_us(), None),
        row("create a topic, RF 3, usable at every node, p50", creates.p50_us(), Some(CREATE_P50_MS)),
        row("create a topic, RF 3, usable at every node, p99", creates.p99_us(), None),
        compare_topic_counts(settings.rounds)?,
    ])
}

/// Checks that every node lists all nodes in its metadata. Otherwise a start that returns too early would
/// count as fast.
fn check_all_nodes_in_metadata(bootstrap: &str) -> Result<(), BenchError> {
    for address in bootstrap.split(',') {
        let listed = topics::fetch_brokers(&mut Client::connect(address)?)?.len();
        if listed != NODES {
            return Err(BenchError::Unexpected(format!(
                "{address} shows {listed} of {NODES} nodes after start"
            )));
        }
    }
    Ok(())
}

/// Times topic creation, and checks at every node that the topic can be used when the call returns.
fn measure_topic_creation(count: usize) -> Result<Latencies, BenchError> {
    let cluster = CLUSTER.start()?;
    let bootstrap = cluster.bootstrap_servers();
    let connected: Result<Vec<Client>, BenchError> = bootstrap.split(',').map(Client::connect).collect();
    let mut clients = connected?;
    let mut latencies = Latencies::new();
    for number in 0..count {
        let name = format!("created-{number}");
        latencies.record(time_creation(&cluster, &name)?);
        for client in &mut clients {
            if !topics::has_leaders(client, &name)? {
                return Err(BenchError::Unexpected(format!(
                    "topic {name} is not usable when its creation returns"
                )));
            }
        }
    }
    cluster.stop().map_err(with_context("stopping a cluster"))?;
    Ok(latencies)
}

/// Compares the creation of a topic in a cluster with many topics and in one with few.
fn compare_topic_counts(rounds: usize) -> Result<Row, BenchError> {
    let start_with = |count: usize| {
        let cluster = CLUSTER.start()?;
        (0..count).try_for_each(|number| time_creation(&cluster, &format!("existing-{number}")).map(drop))?;
        Ok::<_, BenchError>(cluster)
    };
    let (many, few) = (start_with(MANY_TOPICS)?, start_with(FEW_TOPICS)?);
    let p50_ms = |cluster: &Cluster| {
        let mut latencies = Latencies::new();
        for _ in 0..TOPICS_PER_ROUND {
            latencies.record(time_creation(cluster, "created")?);
            cluster.delete_topic("created").map_err(with_context("deleting a topic"))?;
        }
        Ok::<_, BenchError>(latencies.p50_us() / 1e3)
    };
    let pairs = (0..rounds).map(|_| Ok((p50_ms(&many)?, p50_ms(&few)?)));
    let comparison = Comparison {
        title: &format!("create a topic with {MANY_TOPICS} existing, p50"),
        unit: "ms",
        baseline: &format!("with {FEW_TOPICS}:"),
        target: Target::AtMost(1.5),
    };
    comparison.row(&pairs.collect::<Result<Vec<_>, BenchError>>()?)
}

fn time_creation(cluster: &Cluster, topic: &str) -> Result<Duration, BenchError> {
    let begin = Instant::now();
    cluster
        .create_topic(topic, Some(1), Some(NODES as i16), &BTreeMap::new())
        .map_err(with_context("creating a topic"))?;
    Ok(begin.elapsed())
}
