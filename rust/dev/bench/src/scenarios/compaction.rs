//! Measures the speed of log compaction, and its effect on the latency of a concurrent producer in the same
//! cluster.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use bytes::Bytes;
use chronik_wire::batch::BatchBuilder;

use super::latency::produce;
use super::{Settings, format_ratio, median, summarize_ratios};
use crate::child::ChildServer;
use crate::client::Client;
use crate::error::BenchError;
use crate::latencies::Latencies;
use crate::machine::{CpuClock, CpuUsage};
use crate::paced;
use crate::report::{Row, TargetStatus};
use crate::requests::{ProduceFrame, build_batch};
use crate::topics;

/// The number of batches in one round's log. Its records have about 1 KiB, and each key occurs four times on
/// average.
const BATCHES: usize = 480;
const RECORDS_PER_BATCH: usize = 800;
const KEYS: u32 = 96_000;
const VALUE_BYTES: usize = 1_000;
/// Batches in flight while the log is filled.
const DEPTH: usize = 4;
/// Kept small, so that nearly all of the log is in closed segments.
const SEGMENT_BYTES: &str = "8388608";
/// The concurrent producer's requests per second.
const RATE: f64 = 1_000.0;
/// The number of the concurrent producer's requests between two checks for the end of the compaction.
const REQUESTS_PER_CHECK: u64 = 50;
/// The number of requests that measure the producer's latency without compaction.
const BASELINE_REQUESTS: u64 = 3_000;
const COMPACTIONS_COUNTER: &str = "compactions";
const NODES: u64 = 3;
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(120);
const MB_PER_S_MIN: f64 = 100.0;
const P99_RATIO_MAX: f64 = 2.0;

/// The results of one round.
struct Round {
    mb_per_s: f64,
    baseline: Latencies,
    during_compaction: Latencies,
    cpu: CpuUsage,
}

/// Reports the compaction speed, and the producer's p99 latency relative to its latency without compaction.
pub fn run(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    let mut server = settings.start_server(&["cluster"])?;
    let mut admin = Client::connect(server.address()?)?;
    let replicas = topics::create(&mut admin, "beside", 1, 3, &[])?;
    let mut producer = Client::connect(replicas.leader(0)?)?;
    let frame = ProduceFrame::new(&producer, "beside", 0, -1, &build_batch(1, 100)?)?;
    paced::open_loop(&mut producer, RATE, BASELINE_REQUESTS / 4, |client, _| produce(client, &frame))?;
    let mut rounds = Vec::new();
    for number in 0..settings.rounds {
        rounds.push(run_round(&mut server, &mut admin, (&mut producer, &frame), number)?);
    }
    let cpu = CpuUsage::mean(&rounds.iter().map(|round| round.cpu).collect::<Vec<_>>());
    let speed = summarize_ratios(rounds.iter().map(|round| (round.mb_per_s, 1.0)))?;
    let p99 = summarize_ratios(
        rounds.iter().map(|round| (round.during_compaction.p99_us(), round.baseline.p99_us())),
    )?;
    let row = |title: &str, measured: String| Row {
        cpu: cpu.format_cores(),
        marks: cpu.reliability_warnings(),
        ..Row::new(title, measured)
    };
    Ok(vec![
        Row {
            target: format!("≥ {MB_PER_S_MIN} MB/s"),
            status: TargetStatus::from_met(speed.median >= MB_PER_S_MIN),
            ..row(
                "compaction, records of 1 KiB, 25 % retained, on all 3 nodes",
                format!("{:.0} MB/s ({:.0}-{:.0})", speed.median, speed.low, speed.high),
            )
        },
        Row {
            baseline: format!(
                "without {:.1} µs",
                median(rounds.iter().map(|round| round.baseline.p99_us()))?
            ),
            ratio: format_ratio(p99),
            target: format!("≤ {P99_RATIO_MAX}"),
            status: TargetStatus::from_met(p99.median <= P99_RATIO_MAX),
            ..row(
                &format!("produce 100 B during compaction, open loop at {RATE}/s, p99"),
                format!("{:.1} µs", median(rounds.iter().map(|round| round.during_compaction.p99_us()))?),
            )
        },
    ])
}

fn run_round(
    server: &mut ChildServer,
    admin: &mut Client,
    (producer, frame): (&mut Client, &ProduceFrame),
    number: usize,
) -> Result<Round, BenchError> {
    let topic = format!("compacted-{number}");
    let bytes = fill_topic(admin, &topic)?;
    let baseline = paced::open_loop(producer, RATE, BASELINE_REQUESTS, |client, _| produce(client, frame))?;
    let mut during_compaction = Latencies::new();
    let expected_compactions = server.query_number("stats", COMPACTIONS_COUNTER)? + NODES;
    let clock = CpuClock::read(Some(server.pid()));
    let begin = Instant::now();
    let mut produce_briefly = || {
        let part = paced::open_loop(producer, RATE, REQUESTS_PER_CHECK, |client, _| produce(client, frame))?;
        during_compaction.merge(&part.latencies);
        Ok::<(), BenchError>(())
    };
    // The server responds to the `advance` command only when the compaction has finished, so another thread
    // waits for the response while this one produces.
    std::thread::scope(|scope| {
        let advance = scope.spawn(|| server.query("advance"));
        while !advance.is_finished() {
            produce_briefly()?;
        }
        advance.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })?;
    while server.query_number("stats", COMPACTIONS_COUNTER)? < expected_compactions {
        if begin.elapsed() > COMPACTION_TIMEOUT {
            return Err(BenchError::Unexpected(format!(
                "{topic} was not compacted within {COMPACTION_TIMEOUT:?}"
            )));
        }
        produce_briefly()?;
    }
    let mb_per_s = bytes as f64 / 1e6 / begin.elapsed().as_secs_f64();
    let cpu = clock.usage();
    topics::delete(admin, &topic)?;
    Ok(Round { mb_per_s, baseline: baseline.latencies, during_compaction, cpu })
}

/// Creates and fills the topic to compact. Returns the number of batch bytes written.
fn fill_topic(admin: &mut Client, topic: &str) -> Result<usize, BenchError> {
    let configs = [("cleanup.policy", "compact"), ("segment.bytes", SEGMENT_BYTES)];
    let replicas = topics::create(admin, topic, 1, 3, &configs)?;
    let mut client = Client::connect(replicas.leader(0)?)?;
    let mut noise = 0x9e37_79b9_7f4a_7c15_u64;
    let (mut bytes, mut in_flight) = (0, VecDeque::new());
    for _ in 0..BATCHES {
        let frame = ProduceFrame::new(&client, topic, 0, -1, &keyed_batch(&mut noise)?)?;
        bytes += frame.batch_bytes;
        client.send_frame(&frame.bytes)?;
        in_flight.push_back(frame);
        if in_flight.len() == DEPTH {
            in_flight.pop_front().map_or(Ok(()), |frame| receive_ack(&mut client, &frame))?;
        }
    }
    in_flight.iter().try_for_each(|frame| receive_ack(&mut client, frame))?;
    Ok(bytes)
}

fn receive_ack(client: &mut Client, frame: &ProduceFrame) -> Result<(), BenchError> {
    if frame.is_success(client.receive_frame()?) {
        return Ok(());
    }
    Err(BenchError::Unexpected("a Produce request failed".into()))
}

/// Builds a batch whose keys are drawn pseudorandomly from `KEYS` distinct keys.
fn keyed_batch(noise: &mut u64) -> Result<Bytes, BenchError> {
    let mut builder = BatchBuilder::new();
    let mut value = [0; VALUE_BYTES];
    for _ in 0..RECORDS_PER_BATCH {
        // Xorshift is cheap and gives the same keys in every run.
        *noise ^= *noise << 13;
        *noise ^= *noise >> 7;
        *noise ^= *noise << 17;
        let key = format!("key-{:012}", *noise as u32 % KEYS);
        value.chunks_mut(8).for_each(|chunk| chunk.copy_from_slice(&noise.to_le_bytes()[..chunk.len()]));
        builder.push(0, Some(key.as_bytes()), Some(&value), &[]);
    }
    Ok(builder.build()?)
}
