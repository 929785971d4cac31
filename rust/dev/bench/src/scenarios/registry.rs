//! Measures the Schema Registry of a three-node cluster: lookups, how registration scales with the number of
//! schemas, and what the registry adds to a start.

use std::ops::Range;
use std::time::Instant;

use crate::child::ChildServer;
use crate::cluster::{ClusterArgs, PeerTransport, Storage, with_context};
use crate::error::BenchError;
use crate::figure::Figure;
use crate::http_client::HttpClient;
use crate::latencies::Latencies;
use crate::machine::resident_bytes;

const LOOKUPS_PER_ROUND: usize = 2_000;

const FEW_SCHEMAS: usize = 1_000;
const MANY_SCHEMAS: usize = 10_000;
/// The number of registrations that are timed before each of the two sizes is reached.
const TIMED_SCHEMAS: usize = 500;
/// Schemas that are registered before memory is first read, so that one-time allocations do not count.
const WARM_UP_SCHEMAS: usize = 10;

const STARTS_PER_ROUND: usize = 20;
const CLUSTER: ClusterArgs = ClusterArgs {
    nodes: 3,
    storage: Storage::Memory,
    data_dir: None,
    transport: PeerTransport::Inproc,
    no_timeline: false,
    http: false,
    schema_registry: false,
};

/// Measures a lookup by id on a connection that stays open. Every lookup passes the read gate.
pub fn measure_lookup() -> Result<Vec<Figure>, BenchError> {
    let mut server = ChildServer::start_pinned(&["cluster", "--schema-registry"])?;
    let mut registry = connect(&mut server)?;
    register(&mut registry, 0..FEW_SCHEMAS)?;
    let mut lookups = Latencies::new();
    for number in 0..LOOKUPS_PER_ROUND {
        let path = format!("/schemas/ids/{}", 1 + number % FEW_SCHEMAS);
        timed(&mut lookups, || registry.call("GET", &path, ""))?;
    }
    Ok(vec![Figure::new("Lookup by id, p50", lookups.p50_s(), "s")])
}

/// Measures the time of a registration at 1,000 and 10,000 schemas, and the memory per schema.
pub fn measure_growth() -> Result<Vec<Figure>, BenchError> {
    // Without a timeline, whose buffer would fill during the first registrations and count as theirs.
    let mut server = ChildServer::start_pinned(&["cluster", "--schema-registry", "--no-timeline"])?;
    let mut registry = connect(&mut server)?;
    register(&mut registry, 0..WARM_UP_SCHEMAS)?;
    let initial_bytes = resident_bytes(server.pid())?;
    let mut grow = |from: usize, to: usize| {
        register(&mut registry, from..to - TIMED_SCHEMAS)?;
        register(&mut registry, to - TIMED_SCHEMAS..to).map(|latencies| latencies.p50_s())
    };
    let (few_s, many_s) = (grow(WARM_UP_SCHEMAS, FEW_SCHEMAS)?, grow(FEW_SCHEMAS, MANY_SCHEMAS)?);
    let added_bytes = resident_bytes(server.pid())?.saturating_sub(initial_bytes);
    let bytes_per_schema = added_bytes as f64 / (MANY_SCHEMAS - WARM_UP_SCHEMAS) as f64;
    Ok(vec![
        Figure::new("Registration with 10,000 schemas, p50", many_s, "s"),
        Figure::ratio("The same, relative to 1,000 schemas", many_s / few_s),
        Figure::new("Memory per schema with 10,000 schemas, all three nodes", bytes_per_schema, "B"),
    ])
}

/// Compares the start of a cluster with and without the registry.
pub fn measure_start() -> Result<Vec<Figure>, BenchError> {
    let (mut with, mut without) = (Latencies::new(), Latencies::new());
    for _ in 0..STARTS_PER_ROUND {
        for (latencies, schema_registry) in [(&mut with, true), (&mut without, false)] {
            let cluster = timed(latencies, || ClusterArgs { schema_registry, ..CLUSTER }.start())?;
            cluster.stop().map_err(with_context("stopping a cluster"))?;
        }
    }
    Ok(vec![Figure::new("Time that the registry adds to a start, p50", with.p50_s() - without.p50_s(), "s")])
}

fn connect(server: &mut ChildServer) -> Result<HttpClient, BenchError> {
    HttpClient::connect(&server.query("registry")?.remove("url").unwrap_or_default())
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
