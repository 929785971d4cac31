//! Closed-loop load over many connections: each keeps a number of requests in flight until the round's requests are
//! used up. One thread, so that the generator never takes more than one core from what it measures.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use crate::error::BenchError;
use crate::latencies::Latencies;
use crate::requests::ProduceFrame;

/// Largest answer to a produce.
const RESPONSE_BYTES_MAX: usize = 64 << 10;
/// Longest round.
const ROUND_TIMEOUT: Duration = Duration::from_secs(120);

/// One connection's part of the load.
#[derive(Debug, Clone)]
pub struct ConnectionSpec {
    /// Whom it connects to.
    pub address: String,
    /// What it sends, again and again.
    pub frame: ProduceFrame,
}

/// What a round came to.
#[derive(Debug, Clone)]
pub struct LoadResult {
    /// Requests acknowledged without an error.
    pub acks: u64,
    /// Requests answered with an error.
    pub errors: u64,
    /// Batch bytes acknowledged.
    pub bytes: u64,
    /// From the first send to the last answer.
    pub elapsed: Duration,
    /// Latency of each request.
    pub latencies: Latencies,
}

impl LoadResult {
    /// Acknowledged requests per second.
    pub fn acks_per_s(&self) -> f64 {
        self.acks as f64 / self.elapsed.as_secs_f64()
    }

    /// Acknowledged batch bytes per second, in units of 10^6.
    pub fn mb_per_s(&self) -> f64 {
        self.bytes as f64 / 1e6 / self.elapsed.as_secs_f64()
    }
}

/// Sends `requests` requests over all lanes, `depth` at a time on each. Any error answer fails the round: a fast peer
/// may be answering errors.
pub fn closed_loop(
    connections: Vec<ConnectionSpec>,
    depth: usize,
    requests: u64,
) -> Result<LoadResult, BenchError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(BenchError::io("starting the generator's runtime"))?;
    let result = runtime.block_on(async {
        let run = run_connections(connections, depth, requests);
        tokio::time::timeout(ROUND_TIMEOUT, run).await
    });
    let result = result
        .map_err(|_| BenchError::Unexpected(format!("a round took longer than {ROUND_TIMEOUT:?}")))??;
    if result.errors > 0 {
        let text = format!("{} of {} requests failed", result.errors, requests);
        return Err(BenchError::Unexpected(text));
    }
    Ok(result)
}

async fn run_connections(
    connections: Vec<ConnectionSpec>,
    depth: usize,
    requests: u64,
) -> Result<LoadResult, BenchError> {
    let mut connected = Vec::new();
    for connection in connections {
        let stream = TcpStream::connect(&connection.address)
            .await
            .map_err(BenchError::io(format!("connecting to {}", connection.address)))?;
        stream.set_nodelay(true).map_err(BenchError::io("setting TCP_NODELAY"))?;
        connected.push((stream, connection.frame));
    }
    let remaining = Arc::new(AtomicU64::new(requests));
    let start = Instant::now();
    let mut tasks = JoinSet::new();
    for (stream, frame) in connected {
        tasks.spawn(run_connection(stream, frame, depth, Arc::clone(&remaining)));
    }
    let mut total =
        LoadResult { acks: 0, errors: 0, bytes: 0, elapsed: Duration::ZERO, latencies: Latencies::new() };
    while let Some(joined) = tasks.join_next().await {
        let result = joined
            .map_err(|error| BenchError::Unexpected(format!("a connection's task failed: {error}")))??;
        total.acks += result.acks;
        total.errors += result.errors;
        total.bytes += result.bytes;
        total.latencies.merge(&result.latencies);
    }
    total.elapsed = start.elapsed();
    Ok(total)
}

struct ConnectionResult {
    acks: u64,
    errors: u64,
    bytes: u64,
    latencies: Latencies,
}

async fn run_connection(
    mut stream: TcpStream,
    frame: ProduceFrame,
    depth: usize,
    remaining: Arc<AtomicU64>,
) -> Result<ConnectionResult, BenchError> {
    let mut result = ConnectionResult { acks: 0, errors: 0, bytes: 0, latencies: Latencies::new() };
    let mut sent = VecDeque::with_capacity(depth);
    let mut input = Vec::with_capacity(RESPONSE_BYTES_MAX);
    loop {
        while sent.len() < depth && claim_request(&remaining) {
            sent.push_back(Instant::now());
            stream.write_all(&frame.bytes).await.map_err(BenchError::io("sending a batch"))?;
        }
        if sent.is_empty() {
            return Ok(result);
        }
        let read = stream.read_buf(&mut input).await.map_err(BenchError::io("waiting for a response"))?;
        if read == 0 {
            return Err(BenchError::Unexpected("the peer closed the connection".into()));
        }
        let mut consumed = 0;
        while let Some(response) = next_response(input.get(consumed..).unwrap_or_default())? {
            consumed += 4 + response.len();
            let Some(at) = sent.pop_front() else {
                return Err(BenchError::Unexpected("received a response without a request".into()));
            };
            result.latencies.record(at.elapsed());
            if frame.is_success(response) {
                result.acks += 1;
                result.bytes += frame.batch_bytes as u64;
            } else {
                result.errors += 1;
            }
        }
        input.drain(..consumed);
    }
}

fn claim_request(remaining: &AtomicU64) -> bool {
    remaining.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |remaining| remaining.checked_sub(1)).is_ok()
}

fn next_response(input: &[u8]) -> Result<Option<&[u8]>, BenchError> {
    let Some(length) = input.first_chunk::<4>() else { return Ok(None) };
    match usize::try_from(i32::from_be_bytes(*length)) {
        Ok(length) if length <= RESPONSE_BYTES_MAX => Ok(input.get(4..4 + length)),
        _ => Err(BenchError::Unexpected("the response has an invalid length".into())),
    }
}
