//! Measures the throughput of large batches that are replicated over TCP.

use crate::child::ChildServer;
use crate::client::Client;
use crate::concurrent_load::{ConnectionSpec, run_closed_loop};
use crate::error::BenchError;
use crate::figure::Figure;
use crate::requests::{ProduceFrame, build_large_batch};
use crate::topics;

/// About 0.4 GB per round, which fits in memory and takes long enough to time accurately.
const BATCHES_PER_ROUND: u64 = 400;
/// Requests in flight.
const DEPTH: usize = 4;

/// Reports the throughput of one connection to three nodes that have a thread each.
pub fn run() -> Result<Vec<Figure>, BenchError> {
    let server = ChildServer::start(&["servers"])?;
    // The first load is slower, because the process still has to allocate its memory.
    measure_mb_per_s(&server, "warm-up")?;
    let mb_per_s = measure_mb_per_s(&server, "measured")?;
    Ok(vec![Figure::new("Throughput of 1 MiB batches over TCP, one thread per node", mb_per_s, "MB/s")])
}

/// Produces large batches to a new topic, and deletes the topic.
fn measure_mb_per_s(server: &ChildServer, topic: &str) -> Result<f64, BenchError> {
    let mut admin = Client::connect(server.address()?)?;
    let address = topics::create(&mut admin, topic, 1, 3, &[])?.leader(0)?.to_owned();
    let frame = ProduceFrame::new(&Client::connect(&address)?, topic, 0, -1, &build_large_batch()?)?;
    let result = run_closed_loop(vec![ConnectionSpec { address, frame }], DEPTH, BATCHES_PER_ROUND)?;
    topics::delete(&mut admin, topic)?;
    Ok(result.mb_per_s())
}
