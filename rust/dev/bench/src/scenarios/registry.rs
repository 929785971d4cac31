//! Measures the Schema Registry of a three-node cluster: lookups, how registration scales with the number of
//! schemas, and what the registry adds to a start.

use std::ops::Range;
use std::time::Instant;

use super::startup::CLUSTER;
use super::{Settings, format_ratio, median, summarize_ratios};
use crate::child::ChildServer;
use crate::cluster::{ClusterArgs, with_context};
use crate::error::BenchError;
use crate::http_client::HttpClient;
use crate::latencies::Latencies;
use crate::machine::resident_bytes;
use crate::report::{Row, TargetStatus};

const LOOKUPS_PER_ROUND: usize = 2_000;
const LOOKUP_RATIO_MAX: f64 = 1.5;

const FEW_SCHEMAS: usize = 1_000;
const MANY_SCHEMAS: usize = 10_000;
/// The number of registrations that are timed before each of the two sizes is reached.
const TIMED_SCHEMAS: usize = 500;
/// Schemas that are registered before memory is first read, so that one-time allocations do not count.
const WARM_UP_SCHEMAS: usize = 10;
const GROWTH_RATIO_MAX: f64 = 1.25;

const STARTS_PER_ROUND: usize = 20;
const ADDED_START_MS_MAX: f64 = 2.0;

/// Compares a lookup by id with `/healthz`, each on a connection that stays open. The lookup passes the read
/// gate, at a follower as well as at the leader.
pub fn measure_lookup(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    let mut server = settings.start_server(&["cluster", "--http", "--schema-registry"])?;
    let mut registry = connect(&mut server, "registry")?;
    register(&mut registry, 0..FEW_SCHEMAS)?;
    // Connect only now, because the server closes an idle connection.
    let mut web = connect(&mut server, "http")?;
    let mut rounds = Vec::new();
    for _ in 0..settings.rounds {
        let (mut lookups, mut checks) = (Latencies::new(), Latencies::new());
        for number in 0..LOOKUPS_PER_ROUND {
            let path = format!("/schemas/ids/{}", 1 + number % FEW_SCHEMAS);
            timed(&mut lookups, || registry.call("GET", &path, ""))?;
            timed(&mut checks, || web.call("GET", "/healthz", ""))?;
        }
        rounds.push((lookups.p50_us(), checks.p50_us()));
    }
    Ok(vec![ratio_row("schema lookup by id, 3 nodes, p50", "/healthz", "µs", &rounds, LOOKUP_RATIO_MAX)?])
}

/// Compares the time of a registration and the memory per schema at 10,000 schemas with those at 1,000.
pub fn measure_growth(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    let (mut times, mut memory) = (Vec::new(), Vec::new());
    for _ in 0..settings.rounds {
        // Without a timeline, whose buffer would fill during the first registrations and count as theirs.
        let mut server = settings.start_server(&["cluster", "--schema-registry", "--no-timeline"])?;
        let mut registry = connect(&mut server, "registry")?;
        register(&mut registry, 0..WARM_UP_SCHEMAS)?;
        let initial_bytes = resident_bytes(server.pid())?;
        let mut grow = |from: usize, to: usize| {
            register(&mut registry, from..to - TIMED_SCHEMAS)?;
            let p50_us = register(&mut registry, to - TIMED_SCHEMAS..to)?.p50_us();
            let added_bytes = resident_bytes(server.pid())?.saturating_sub(initial_bytes);
            Ok::<_, BenchError>((p50_us, added_bytes as f64 / (to - WARM_UP_SCHEMAS) as f64))
        };
        let (few, many) = (grow(WARM_UP_SCHEMAS, FEW_SCHEMAS)?, grow(FEW_SCHEMAS, MANY_SCHEMAS)?);
        times.push((many.0, few.0));
        memory.push((many.1, few.1));
    }
    let (size, baseline) = (format!("at {MANY_SCHEMAS} schemas"), format!("at {FEW_SCHEMAS}"));
    Ok(vec![
        ratio_row(&format!("schema registration {size}, p50"), &baseline, "µs", &times, GROWTH_RATIO_MAX)?,
        ratio_row(&format!("memory per schema {size}, 3 nodes"), &baseline, "B", &memory, GROWTH_RATIO_MAX)?,
    ])
}

/// Compares the start of a cluster with and without the registry.
pub fn measure_start(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    let mut rounds = Vec::new();
    for _ in 0..settings.rounds {
        let (mut with, mut without) = (Latencies::new(), Latencies::new());
        for _ in 0..STARTS_PER_ROUND {
            for (latencies, schema_registry) in [(&mut with, true), (&mut without, false)] {
                let cluster = timed(latencies, || ClusterArgs { schema_registry, ..CLUSTER }.start())?;
                cluster.stop().map_err(with_context("stopping a cluster"))?;
            }
        }
        rounds.push((with.p50_us() / 1e3, without.p50_us() / 1e3));
    }
    let added_ms = median(rounds.iter().map(|(with, without)| with - without))?;
    Ok(vec![Row {
        baseline: format!("without {:.2} ms", median(rounds.iter().map(|(_, without)| *without))?),
        ratio: format_ratio(summarize_ratios(rounds)?),
        target: format!("≤ +{ADDED_START_MS_MAX} ms"),
        status: TargetStatus::from_met(added_ms <= ADDED_START_MS_MAX),
        ..Row::new("Cluster(3) start with the Schema Registry, p50", format!("{added_ms:+.2} ms"))
    }])
}

/// Connects to the URL that the server returns for `command`.
fn connect(server: &mut ChildServer, command: &str) -> Result<HttpClient, BenchError> {
    HttpClient::connect(&server.query(command)?.remove("url").unwrap_or_default())
}

/// Registers one new Avro schema of ten fields per number, each under a subject of its own.
fn register(registry: &mut HttpClient, numbers: Range<usize>) -> Result<Latencies, BenchError> {
    let fields: Vec<String> =
        (0..10).map(|index| format!(r#"{{"name":"field{index}","type":"long"}}"#)).collect();
    let mut latencies = Latencies::new();
    for number in numbers {
        let schema = format!(r#"{{"type":"record","name":"Event{number}","fields":[{}]}}"#, fields.join(","));
        let (path, body) =
            (format!("/subjects/topic-{number}-value/versions"), format!(r#"{{"schema":{schema:?}}}"#));
        timed(&mut latencies, || registry.call("POST", &path, &body))?;
    }
    Ok(latencies)
}

fn timed<T>(
    latencies: &mut Latencies,
    call: impl FnOnce() -> Result<T, BenchError>,
) -> Result<T, BenchError> {
    let began = Instant::now();
    let result = call()?;
    latencies.record(began.elapsed());
    Ok(result)
}

/// Returns the row for rounds that each consist of a measured value and its baseline.
fn ratio_row(
    title: &str,
    baseline: &str,
    unit: &str,
    rounds: &[(f64, f64)],
    max: f64,
) -> Result<Row, BenchError> {
    let ratio = summarize_ratios(rounds.iter().copied())?;
    Ok(Row {
        baseline: format!("{baseline} {:.0} {unit}", median(rounds.iter().map(|(_, baseline)| *baseline))?),
        ratio: format_ratio(ratio),
        target: format!("≤ {max}"),
        status: TargetStatus::from_met(ratio.median <= max),
        ..Row::new(title, format!("{:.0} {unit}", median(rounds.iter().map(|(value, _)| *value))?))
    })
}
