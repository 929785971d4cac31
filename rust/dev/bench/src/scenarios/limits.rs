//! Measures the limits of the machine, which serve as baselines for the other measurements in the same run.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use super::Settings;
use crate::client::{Client, connect_stream};
use crate::error::BenchError;
use crate::latencies::Latencies;
use crate::paced;
use crate::report::Row;

/// The size of each write in the loopback stream.
const STREAM_WRITE_BYTES: usize = 1 << 20;
/// The size of the append before each sync.
const SYNC_APPEND_BYTES: usize = 4 << 10;
/// The `f_type` that `statfs` reports for tmpfs.
const TMPFS_MAGIC: u64 = 0x0102_1994;
/// How long appends and syncs are measured.
const SYNC_TIME: Duration = Duration::from_millis(500);
/// The size of each memory copy, chosen to exceed the CPU caches.
const COPY_BYTES: usize = 64 << 20;

/// Sends `request` to the echo server `count` times in sequence, and returns the round-trip latencies.
pub fn measure_round_trips(echo: &mut Client, request: &[u8], count: u64) -> Result<Latencies, BenchError> {
    paced::closed_loop(echo, count, |client| {
        client.send_frame(request)?;
        client.receive_frame().map(|_| ())
    })
}

/// Measures the throughput of loopback TCP to a process that discards the data.
pub fn measure_stream_bytes_per_s(sink: &str, bytes: u64) -> Result<f64, BenchError> {
    let mut stream = connect_stream(sink)?;
    let buffer = vec![7; STREAM_WRITE_BYTES];
    let start = Instant::now();
    let mut sent = 0;
    while sent < bytes {
        stream.write_all(&buffer).map_err(BenchError::io("streaming"))?;
        sent += buffer.len() as u64;
    }
    stream.shutdown(std::net::Shutdown::Write).map_err(BenchError::io("streaming"))?;
    stream.read_exact(&mut [0]).map_err(BenchError::io("waiting for the sink"))?;
    Ok(sent as f64 / start.elapsed().as_secs_f64())
}

/// Returns the rate of sequential appends and syncs on one file in `directory`, derived from their median
/// latency.
pub fn measure_syncs_per_s(directory: &Path) -> Result<f64, BenchError> {
    let latencies = measure_sync_latencies(directory)?;
    Ok(1e6 / latencies.p50_us())
}

/// Measures the latency of a 4 KiB append followed by `fdatasync`.
pub fn measure_sync_latencies(directory: &Path) -> Result<Latencies, BenchError> {
    fs::create_dir_all(directory).map_err(BenchError::io(format!("creating {}", directory.display())))?;
    let path = directory.join(format!("sync-probe-{}", std::process::id()));
    let write_error = || BenchError::io(format!("writing {}", path.display()));
    let mut file = File::create(&path).map_err(write_error())?;
    let (buffer, mut latencies) = (vec![7; SYNC_APPEND_BYTES], Latencies::new());
    let end = Instant::now() + SYNC_TIME;
    while Instant::now() < end {
        let start = Instant::now();
        file.write_all(&buffer).map_err(write_error())?;
        file.sync_data().map_err(write_error())?;
        latencies.record(start.elapsed());
    }
    fs::remove_file(&path).map_err(write_error())?;
    Ok(latencies)
}

/// Whether `directory` is on tmpfs, where a sync does not reach a disk.
pub fn is_memory_file_system(directory: &Path) -> bool {
    rustix::fs::statfs(directory).is_ok_and(|fs| fs.f_type as u64 == TMPFS_MAGIC)
}

/// Measures the throughput of a memory copy between pages that are already mapped.
pub fn measure_copy_bytes_per_s() -> f64 {
    let source = vec![1_u8; COPY_BYTES];
    let mut target = vec![2_u8; COPY_BYTES];
    let start = Instant::now();
    let rounds: u32 = 10;
    for _ in 0..rounds {
        target.copy_from_slice(std::hint::black_box(&source));
        std::hint::black_box(&mut target);
    }
    f64::from(rounds) * COPY_BYTES as f64 / start.elapsed().as_secs_f64()
}

/// Measures the latency of a trivial system call, `getppid`.
pub fn measure_system_call_latencies() -> Latencies {
    let mut latencies = Latencies::new();
    for _ in 0..1_000 {
        // Time 100 calls together, because reading the clock costs about a tenth of a call.
        let start = Instant::now();
        for _ in 0..100 {
            std::hint::black_box(rustix::process::getppid());
        }
        latencies.record(start.elapsed() / 100);
    }
    latencies
}

/// Measures all limits and returns one row for each.
pub fn run(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    let echo = settings.start_server(&["echo"])?;
    let mut client = Client::connect_raw(echo.address()?)?;
    let mut request = vec![0; 200];
    request.splice(..4, 196_u32.to_be_bytes());
    measure_round_trips(&mut client, &request, 500)?;
    let round_trips = measure_round_trips(&mut client, &request, 5_000)?;
    let sink = settings.start_server(&["sink"])?;
    let stream = measure_stream_bytes_per_s(sink.address()?, 2 << 30)?;
    let syncs = measure_sync_latencies(&settings.data_dir)?;
    let disk = if is_memory_file_system(&settings.data_dir) { " (memory file system!)" } else { "" };
    Ok(vec![
        Row::new("loopback round trip, 200 B and 64 B", round_trips.to_string()),
        Row::new("loopback stream, 1 MiB writes", format!("{:.2} GB/s", stream / 1e9)),
        Row::new("memcpy, 64 MiB", format!("{:.2} GB/s", measure_copy_bytes_per_s() / 1e9)),
        Row::new("append 4 KiB + fdatasync", format!("{syncs}{disk}")),
        Row::new("system call", format!("{:.2} µs", measure_system_call_latencies().p50_us())),
    ])
}
