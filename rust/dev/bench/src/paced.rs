//! Request loops on one blocking connection. The closed loop sends each request when the previous response
//! arrives, and the open loop sends at a fixed rate.
//!
//! The open loop schedules request `i` at `t0 + i / rate` and measures from that time, even if a slow
//! response delayed the send. A stall therefore counts for every request that it delayed, which avoids
//! coordinated omission.

use std::thread;
use std::time::{Duration, Instant};

use crate::client::Client;
use crate::error::BenchError;
use crate::latencies::Latencies;

/// Sends `count` requests sequentially. `exchange` sends one request and waits for its response.
pub fn closed_loop(
    client: &mut Client,
    count: u64,
    mut exchange: impl FnMut(&mut Client) -> Result<(), BenchError>,
) -> Result<Latencies, BenchError> {
    let mut latencies = Latencies::new();
    for _ in 0..count {
        let start = Instant::now();
        exchange(client)?;
        latencies.record(start.elapsed());
    }
    Ok(latencies)
}

/// The result of an open loop.
#[derive(Debug, Clone)]
pub struct OpenLoopResult {
    /// The time from each request's scheduled start to its response.
    pub latencies: Latencies,
    /// The requested rate, in requests per second.
    pub offered_per_s: f64,
    /// The achieved rate, in requests per second.
    pub achieved_per_s: f64,
}

/// Sends `count` requests at `rate` per second.
pub fn open_loop(
    client: &mut Client,
    rate: f64,
    count: u64,
    mut exchange: impl FnMut(&mut Client, u64) -> Result<(), BenchError>,
) -> Result<OpenLoopResult, BenchError> {
    let mut latencies = Latencies::new();
    let start = Instant::now();
    for number in 0..count {
        let scheduled = start + Duration::from_secs_f64(number as f64 / rate);
        wait_until(scheduled);
        exchange(client, number)?;
        latencies.record(scheduled.elapsed());
    }
    let achieved_per_s = count as f64 / start.elapsed().as_secs_f64();
    Ok(OpenLoopResult { latencies, offered_per_s: rate, achieved_per_s })
}

/// Sleeps until `at`. It does not spin, because on a small machine that would take the server's core. The
/// wake-up delay is therefore part of every open-loop latency, including the echo server's baseline.
pub(crate) fn wait_until(at: Instant) {
    let remaining = at.saturating_duration_since(Instant::now());
    if !remaining.is_zero() {
        thread::sleep(remaining);
    }
}
