//! Measures the throughput of large batches. It compares replication factor 3 with 1, replication factor 1
//! with the null broker, and replication over TCP with a plain loopback stream.

use super::limits::measure_stream_bytes_per_s;
use super::{Settings, format_ratio, median, summarize_ratios};
use crate::child::ChildServer;
use crate::client::Client;
use crate::concurrent_load::{ConnectionSpec, run_closed_loop};
use crate::error::BenchError;
use crate::machine::{CpuClock, CpuUsage};
use crate::report::{Row, TargetStatus};
use crate::requests::{ProduceFrame, build_large_batch};
use crate::topics;

/// About 0.4 GB per round, which fits in memory and takes long enough to time accurately.
pub(super) const BATCHES_PER_ROUND: u64 = 400;
/// Requests in flight.
const DEPTH: usize = 4;
const STREAM_BYTES: u64 = 1 << 30;

/// Produces `batches` large batches to a new topic, deletes the topic, and returns the throughput.
pub(super) fn measure_throughput(
    server: &ChildServer,
    number: usize,
    replication_factor: i16,
    batches: u64,
) -> Result<Sample, BenchError> {
    let topic = format!("throughput-rf{replication_factor}-{number}");
    let mut admin = Client::connect(server.address()?)?;
    let replicas = topics::create(&mut admin, &topic, 1, replication_factor, &[])?;
    let leader = replicas.leader(0)?;
    let frame = ProduceFrame::new(&Client::connect(leader)?, &topic, 0, -1, &build_large_batch()?)?;
    let clock = CpuClock::read(Some(server.pid()));
    let result = run_closed_loop(vec![ConnectionSpec { address: leader.to_owned(), frame }], DEPTH, batches)?;
    let cpu = clock.usage();
    topics::delete(&mut admin, &topic)?;
    Ok(Sample { mb_per_s: result.mb_per_s(), cpu })
}

/// The throughput and CPU usage of one configuration in one round.
#[derive(Clone, Copy)]
pub(super) struct Sample {
    pub(super) mb_per_s: f64,
    pub(super) cpu: CpuUsage,
}

/// One sample of every configuration, taken consecutively.
struct Round {
    null: Sample,
    single: Sample,
    replicated: Sample,
    over_tcp: Sample,
    servers: Sample,
    stream_mb_per_s: f64,
}

/// Runs all configurations in alternating rounds and reports their ratios.
pub fn run(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    let null = settings.start_server(&["null"])?;
    let sink = settings.start_server(&["sink"])?;
    let inproc = settings.start_server(&["cluster"])?;
    let tcp = settings.start_server(&["cluster", "--transport", "tcp"])?;
    let servers = settings.start_server(&["servers"])?;
    // Warm up: the first round is slower because each process still has to allocate its memory.
    for (server, replication_factor) in [(&null, 1), (&inproc, 1), (&inproc, 3), (&tcp, 3), (&servers, 3)] {
        measure_throughput(server, usize::MAX, replication_factor, BATCHES_PER_ROUND)?;
    }
    let mut rounds = Vec::new();
    for number in 0..settings.rounds {
        rounds.push(Round {
            null: measure_throughput(&null, number, 1, BATCHES_PER_ROUND)?,
            single: measure_throughput(&inproc, number, 1, BATCHES_PER_ROUND)?,
            replicated: measure_throughput(&inproc, number, 3, BATCHES_PER_ROUND)?,
            stream_mb_per_s: measure_stream_bytes_per_s(sink.address()?, STREAM_BYTES)? / 1e6,
            servers: measure_throughput(&servers, number, 3, BATCHES_PER_ROUND)?,
            over_tcp: measure_throughput(&tcp, number, 3, BATCHES_PER_ROUND)?,
        });
    }
    let row = |title: &str,
               limit_name: &str,
               measured: fn(&Round) -> Sample,
               limit_mb_per_s: fn(&Round) -> f64,
               target: f64|
     -> Result<Row, BenchError> {
        let cpu: Vec<CpuUsage> = rounds.iter().map(|round| measured(round).cpu).collect();
        let cpu = CpuUsage::mean(&cpu);
        let ratio =
            summarize_ratios(rounds.iter().map(|round| (measured(round).mb_per_s, limit_mb_per_s(round))))?;
        Ok(Row {
            title: format!("1 MiB batches, acks=all, memory, {title}"),
            measured: format!("{:.0} MB/s", median(rounds.iter().map(|round| measured(round).mb_per_s))?),
            baseline: format!("{limit_name} {:.0} MB/s", median(rounds.iter().map(limit_mb_per_s))?),
            ratio: format_ratio(ratio),
            target: format!("≥ {target}"),
            status: TargetStatus::from_met(ratio.median >= target),
            cpu: cpu.format_cores(),
            marks: cpu.reliability_warnings(),
        })
    };
    let third_of_stream = |round: &Round| round.stream_mb_per_s / 3.0;
    Ok(vec![
        row("RF 3, in process", "own RF 1", |round| round.replicated, |round| round.single.mb_per_s, 0.6)?,
        row("RF 1", "null broker", |round| round.single, |round| round.null.mb_per_s, 0.5)?,
        row(
            "RF 3, TCP, all nodes on one thread",
            "stream / 3",
            |round| round.over_tcp,
            third_of_stream,
            0.6,
        )?,
        row("RF 3, TCP, a thread for each node", "stream / 3", |round| round.servers, third_of_stream, 0.8)?,
    ])
}
