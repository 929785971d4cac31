//! Compares the rate of small produce requests on disk with fsync to the rate of sequential `fdatasync`
//! calls. The nodes' shared thread is the bottleneck, not the disk.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use crate::child::ChildServer;
use crate::client::Client;
use crate::concurrent_load::{ConnectionSpec, run_closed_loop};
use crate::error::BenchError;
use crate::figure::Figure;
use crate::latencies::Latencies;
use crate::requests::{ProduceFrame, build_batch};
use crate::topics;

const CONNECTIONS: usize = 64;
const REQUESTS_PER_ROUND: u64 = 20_000;
/// The size of the append before each sequential sync.
const SYNC_APPEND_BYTES: usize = 4 << 10;
/// How long sequential syncs are measured.
const SYNC_TIME: Duration = Duration::from_millis(500);

/// Measures both rates in a new directory under `data_dir`.
pub fn run(data_dir: &Path) -> Result<Vec<Figure>, BenchError> {
    let directory = data_dir.join(format!("fsync-{}", std::process::id()));
    fs::create_dir_all(&directory).map_err(BenchError::io(format!("creating {}", directory.display())))?;
    let figures = measure(&directory);
    // Remove the files even if the measurement failed.
    let _ = fs::remove_dir_all(&directory);
    figures
}

fn measure(directory: &Path) -> Result<Vec<Figure>, BenchError> {
    let path = directory.join("cluster").display().to_string();
    let server = ChildServer::start(&["cluster", "--storage", "fsync", "--data-dir", &path])?;
    let leaders = topics::create(&mut Client::connect(server.address()?)?, "fsync", 1, 3, &[])?;
    let leader = leaders.leader(0)?;
    let frame = ProduceFrame::new(&Client::connect(leader)?, "fsync", 0, -1, &build_batch(1, 100)?)?;
    let connections = vec![ConnectionSpec { address: leader.to_owned(), frame }; CONNECTIONS];
    run_closed_loop(connections.clone(), 1, REQUESTS_PER_ROUND / 4)?;
    let syncs = time_syncs(&directory.join("sync-probe")).map_err(BenchError::io("timing syncs"))?;
    let acks_per_s = run_closed_loop(connections, 1, REQUESTS_PER_ROUND)?.acks_per_s();
    Ok(vec![
        Figure::new("Produce requests from 64 connections, on disk with fsync", acks_per_s, "/s"),
        Figure::ratio("The same, relative to sequential `fdatasync` calls", acks_per_s * syncs.p50_s()),
    ])
}

/// Measures the latency of an append followed by `fdatasync`.
fn time_syncs(path: &Path) -> io::Result<Latencies> {
    let (mut file, mut latencies) = (File::create(path)?, Latencies::new());
    let end = Instant::now() + SYNC_TIME;
    while Instant::now() < end {
        let start = Instant::now();
        file.write_all(&[7; SYNC_APPEND_BYTES])?;
        file.sync_data()?;
        latencies.record(start.elapsed());
    }
    Ok(latencies)
}
