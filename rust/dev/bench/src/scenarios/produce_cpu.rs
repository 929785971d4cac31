//! Measures the CPU time of a small produce request that is replicated over TCP.

use crate::child::ChildServer;
use crate::client::Client;
use crate::error::BenchError;
use crate::figure::Figure;
use crate::machine::cpu_seconds;
use crate::requests::{ProduceFrame, build_batch};
use crate::topics;

const REQUESTS_PER_ROUND: u64 = 3_000;
const WARM_UP_REQUESTS: u64 = 1_000;

/// Sends records of 100 bytes with `acks=all` on one connection, one at a time.
pub fn run() -> Result<Vec<Figure>, BenchError> {
    let server = ChildServer::start_pinned(&["cluster", "--transport", "tcp"])?;
    let leaders = topics::create(&mut Client::connect(server.address()?)?, "small", 1, 3, &[])?;
    let mut client = Client::connect(leaders.leader(0)?)?;
    let frame = ProduceFrame::new(&client, "small", 0, -1, &build_batch(1, 100)?)?;
    (0..WARM_UP_REQUESTS).try_for_each(|_| frame.produce(&mut client))?;
    let before = cpu_seconds(server.pid())?;
    (0..REQUESTS_PER_ROUND).try_for_each(|_| frame.produce(&mut client))?;
    let seconds = (cpu_seconds(server.pid())? - before) / REQUESTS_PER_ROUND as f64;
    Ok(vec![Figure::new("CPU time of a small produce over TCP, all nodes together", seconds, "s")])
}
