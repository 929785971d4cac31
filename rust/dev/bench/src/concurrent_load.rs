//! Closed-loop load over many connections. Each connection keeps a fixed number of requests in flight until
//! all requests of the round are sent.
//!
//! All connections share one thread, so that the load generator takes at most one core from the server.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use crate::error::BenchError;
use crate::requests::ProduceFrame;

/// The maximum size of a Produce response.
const RESPONSE_BYTES_MAX: usize = 64 << 10;
const ROUND_TIMEOUT: Duration = Duration::from_secs(120);

/// The destination and the request of one connection.
#[derive(Debug, Clone)]
pub struct ConnectionSpec {
    /// The address of the broker.
    pub address: String,
    /// The request that the connection sends repeatedly.
    pub frame: ProduceFrame,
}

/// The result of one round, over all connections.
#[derive(Debug, Clone)]
pub struct LoadResult {
    /// Requests acknowledged without an error.
    pub acks: u64,
    /// Requests that failed with an error code.
    pub errors: u64,
    /// Batch bytes acknowledged.
    pub bytes: u64,
    /// The time from the first request to the last response.
    pub elapsed: Duration,
}

impl LoadResult {
    /// Returns the acknowledged requests per second.
    pub fn acks_per_s(&self) -> f64 {
        self.acks as f64 / self.elapsed.as_secs_f64()
    }

    /// Returns the acknowledged batch bytes in MB/s (10^6 bytes).
    pub fn mb_per_s(&self) -> f64 {
        self.bytes as f64 / 1e6 / self.elapsed.as_secs_f64()
    }
}

/// Sends `requests` requests in total, with up to `depth` in flight on each connection. Any error response
/// fails the round, because a broker that only returns errors would appear fast.
pub fn run_closed_loop(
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
    let mut total = LoadResult { acks: 0, errors: 0, bytes: 0, elapsed: Duration::ZERO };
    while let Some(joined) = tasks.join_next().await {
        let result = joined
            .map_err(|error| BenchError::Unexpected(format!("a connection's task failed: {error}")))??;
        total.acks += result.acks;
        total.errors += result.errors;
        total.bytes += result.bytes;
    }
    total.elapsed = start.elapsed();
    Ok(total)
}

struct ConnectionResult {
    acks: u64,
    errors: u64,
    bytes: u64,
}

async fn run_connection(
    mut stream: TcpStream,
    frame: ProduceFrame,
    depth: usize,
    remaining: Arc<AtomicU64>,
) -> Result<ConnectionResult, BenchError> {
    let mut result = ConnectionResult { acks: 0, errors: 0, bytes: 0 };
    let mut in_flight = 0;
    let mut input = Vec::with_capacity(RESPONSE_BYTES_MAX);
    loop {
        while in_flight < depth && claim_request(&remaining) {
            in_flight += 1;
            stream.write_all(&frame.bytes).await.map_err(BenchError::io("sending a batch"))?;
        }
        if in_flight == 0 {
            return Ok(result);
        }
        let read = stream.read_buf(&mut input).await.map_err(BenchError::io("waiting for a response"))?;
        if read == 0 {
            return Err(BenchError::Unexpected("the peer closed the connection".into()));
        }
        let mut consumed = 0;
        while let Some(response) = peek_response_frame(input.get(consumed..).unwrap_or_default())? {
            consumed += 4 + response.len();
            if in_flight == 0 {
                return Err(BenchError::Unexpected("received a response without a request".into()));
            }
            in_flight -= 1;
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

fn peek_response_frame(input: &[u8]) -> Result<Option<&[u8]>, BenchError> {
    let Some(length) = input.first_chunk::<4>() else { return Ok(None) };
    match usize::try_from(i32::from_be_bytes(*length)) {
        Ok(length) if length <= RESPONSE_BYTES_MAX => Ok(input.get(4..4 + length)),
        _ => Err(BenchError::Unexpected("the response has an invalid length".into())),
    }
}
