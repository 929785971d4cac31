//! Measures the speed of log compaction, and its effect on the latency of a concurrent producer in the same
//! cluster.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use bytes::Bytes;
use chronik_wire::batch::BatchBuilder;

use crate::child::ChildServer;
use crate::client::Client;
use crate::error::BenchError;
use crate::figure::Figure;
use crate::latencies::Latencies;
use crate::paced;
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

/// Reports the compaction speed, and the producer's p99 latency relative to its latency without compaction.
pub fn run() -> Result<Vec<Figure>, BenchError> {
    let mut server = ChildServer::start(&["cluster"])?;
    let mut admin = Client::connect(server.address()?)?;
    let leaders = topics::create(&mut admin, "beside", 1, 3, &[])?;
    let mut producer = Client::connect(leaders.leader(0)?)?;
    let frame = ProduceFrame::new(&producer, "beside", 0, -1, &build_batch(1, 100)?)?;
    paced::open_loop(&mut producer, RATE, BASELINE_REQUESTS / 4, |client| frame.produce(client))?;
    let topic = "compacted";
    let bytes = fill_topic(&mut admin, topic)?;
    let baseline = paced::open_loop(&mut producer, RATE, BASELINE_REQUESTS, |client| frame.produce(client))?;
    let mut during_compaction = Latencies::new();
    let expected_compactions = server.query_number("stats", COMPACTIONS_COUNTER)? + NODES;
    let begin = Instant::now();
    let mut produce_briefly = || {
        let part = paced::open_loop(&mut producer, RATE, REQUESTS_PER_CHECK, |client| frame.produce(client))?;
        during_compaction.merge(&part);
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
    let p99_ratio = during_compaction.p99_s() / baseline.p99_s();
    Ok(vec![
        Figure::new("Compaction at all three nodes concurrently", mb_per_s, "MB/s"),
        Figure::ratio("Producer p99 latency during compaction, relative to none", p99_ratio),
    ])
}

/// Creates and fills the topic to compact. Returns the number of batch bytes written.
fn fill_topic(admin: &mut Client, topic: &str) -> Result<usize, BenchError> {
    let configs = [("cleanup.policy", "compact"), ("segment.bytes", SEGMENT_BYTES)];
    let leaders = topics::create(admin, topic, 1, 3, &configs)?;
    let mut client = Client::connect(leaders.leader(0)?)?;
    let mut noise = 0x9e37_79b9_7f4a_7c15_u64;
    let (mut bytes, mut in_flight) = (0, VecDeque::new());
    for _ in 0..BATCHES {
        let frame = ProduceFrame::new(&client, topic, 0, -1, &keyed_batch(&mut noise)?)?;
        bytes += frame.batch_bytes;
        client.send_frame(&frame.bytes)?;
        in_flight.push_back(frame);
        if in_flight.len() == DEPTH {
            in_flight.pop_front().map_or(Ok(()), |frame| frame.receive_ack(&mut client))?;
        }
    }
    in_flight.iter().try_for_each(|frame| frame.receive_ack(&mut client))?;
    Ok(bytes)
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
