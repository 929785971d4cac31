//! The `produce` command, which sends load to a running broker of any Kafka implementation.

use std::time::Instant;

use clap::Args;

use crate::client::Client;
use crate::concurrent_load::{self, ConnectionSpec};
use crate::error::BenchError;
use crate::latencies::Latencies;
use crate::machine::CpuClock;
use crate::paced;
use crate::requests::{ProduceFrame, build_batch};
use crate::topics;

/// The maximum number of connections in an open loop, which needs one thread per connection.
const OPEN_CONNECTIONS_MAX: usize = 256;

/// The options of the `produce` command.
#[derive(Debug, Clone, Args)]
pub struct ProduceArgs {
    /// Any broker of the cluster
    #[arg(long, value_name = "HOST:PORT")]
    pub bootstrap: String,
    /// Topic, created if missing
    #[arg(long, default_value = "chronik-bench")]
    pub topic: String,
    /// Partitions of a new topic
    #[arg(long, default_value_t = 1)]
    pub partitions: i32,
    /// Replicas of a new topic
    #[arg(long, default_value_t = -1)]
    pub replication_factor: i16,
    /// Records per batch
    #[arg(long, default_value_t = 1)]
    pub records: usize,
    /// Bytes of each record's value
    #[arg(long, default_value_t = 100)]
    pub value_bytes: usize,
    /// Required acknowledgements: 1 or -1
    #[arg(long, default_value_t = -1, allow_hyphen_values = true, value_parser = clap::value_parser!(i16).range(-1..=1))]
    pub acks: i16,
    /// Connections
    #[arg(long, default_value_t = 1)]
    pub connections: usize,
    /// Requests in flight per connection, closed loop
    #[arg(long, default_value_t = 1)]
    pub depth: usize,
    /// Requests per second over all connections: an open loop, measured from the scheduled time
    #[arg(long)]
    pub rate: Option<f64>,
    /// Requests to send
    #[arg(long, default_value_t = 10_000)]
    pub requests: u64,
}

/// Sends the load and returns a summary to print.
pub fn run_produce_load(args: &ProduceArgs) -> Result<String, BenchError> {
    if args.acks == 0 || args.connections == 0 || args.depth == 0 || args.rate.is_some_and(|rate| rate <= 0.0)
    {
        let text = "acks must be 1 or -1; connections, depth and rate must be above 0";
        return Err(BenchError::Unexpected(text.into()));
    }
    let mut admin = Client::connect(&args.bootstrap)?;
    let replicas = topics::create(&mut admin, &args.topic, args.partitions, args.replication_factor, &[])?;
    let batch = build_batch(args.records.max(1), args.value_bytes)?;
    let mut connections = Vec::new();
    for number in 0..args.connections {
        let partition = number % replicas.by_partition.len().max(1);
        let address = replicas.leader(partition)?.to_owned();
        let frame =
            ProduceFrame::new(&Client::connect(&address)?, &args.topic, partition as i32, args.acks, &batch)?;
        connections.push(ConnectionSpec { address, frame });
    }
    let clock = CpuClock::read(None);
    let text = match args.rate {
        None => {
            let result = concurrent_load::run_closed_loop(connections, args.depth, args.requests)?;
            let (acks, megabytes) = (result.acks_per_s(), result.mb_per_s());
            format!("closed loop: {acks:.0} acks/s, {megabytes:.1} MB/s; {}", result.latencies)
        }
        Some(rate) => run_open_loop(connections, rate, args.requests)?,
    };
    let usage = clock.usage();
    let marks = usage.reliability_warnings().join(", ");
    Ok(format!(
        "{text}\ngenerator {:.2} cores, others {:.2}; marks: {marks}",
        usage.client_cores, usage.other_cores
    ))
}

/// Runs an open loop with one thread per connection. The rate and the requests are divided evenly among them.
fn run_open_loop(connections: Vec<ConnectionSpec>, rate: f64, requests: u64) -> Result<String, BenchError> {
    if connections.len() > OPEN_CONNECTIONS_MAX {
        return Err(BenchError::Unexpected(format!(
            "an open loop has at most {OPEN_CONNECTIONS_MAX} connections"
        )));
    }
    let (rate_per_connection, requests_per_connection) =
        (rate / connections.len() as f64, requests / connections.len() as u64);
    let start = Instant::now();
    let threads: Vec<_> = connections
        .into_iter()
        .map(|connection| {
            std::thread::spawn(move || -> Result<Latencies, BenchError> {
                let mut client = Client::connect(&connection.address)?;
                let result = paced::open_loop(
                    &mut client,
                    rate_per_connection,
                    requests_per_connection,
                    |client, _| {
                        client.send_frame(&connection.frame.bytes)?;
                        if connection.frame.is_success(client.receive_frame()?) {
                            return Ok(());
                        }
                        Err(BenchError::Unexpected("a Produce request failed".into()))
                    },
                )?;
                Ok(result.latencies)
            })
        })
        .collect();
    let mut total = Latencies::new();
    for thread in threads {
        let joined =
            thread.join().map_err(|_| BenchError::Unexpected("a connection's thread panicked".into()))?;
        total.merge(&joined?);
    }
    let achieved = total.count() as f64 / start.elapsed().as_secs_f64();
    Ok(format!("open loop: offered {rate:.0}/s, achieved {achieved:.0}/s; {total}"))
}
