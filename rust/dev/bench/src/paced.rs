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

/// Sends `count` requests at `rate` per second.
pub fn open_loop(
    client: &mut Client,
    rate: f64,
    count: u64,
    mut exchange: impl FnMut(&mut Client) -> Result<(), BenchError>,
) -> Result<Latencies, BenchError> {
    let mut latencies = Latencies::new();
    let start = Instant::now();
    for number in 0..count {
        let scheduled = start + Duration::from_secs_f64(number as f64 / rate);
        wait_until(scheduled);
        exchange(client)?;
        latencies.record(scheduled.elapsed());
    }
    Ok(latencies)
}

/// Sleeps until `at`. It does not spin, because on a small machine that would take the server's core. The
/// wake-up delay is therefore part of every open-loop latency.
fn wait_until(at: Instant) {
    let remaining = at.saturating_duration_since(Instant::now());
    if !remaining.is_zero() {
        thread::sleep(remaining);
    }
}
