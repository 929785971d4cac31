//! Measures a cluster with many idle partitions.

use std::time::{Duration, Instant};

use crate::child::ChildServer;
use crate::client::Client;
use crate::error::BenchError;
use crate::figure::Figure;
use crate::machine::cpu_seconds;
use crate::topics;

/// The time allowed for the Raft groups to hibernate after their elections.
const SETTLE_TIME: Duration = Duration::from_secs(4);
/// CPU time is counted in ticks of 10 ms, so five seconds give a resolution of 0.2 % of a core.
const MEASURE_TIME: Duration = Duration::from_secs(5);
const PARTITIONS: i32 = 10_000;

/// Reports the time to create the partitions, and their CPU usage afterwards.
pub fn run() -> Result<Vec<Figure>, BenchError> {
    let server = ChildServer::start(&["cluster"])?;
    let mut admin = Client::connect(server.address()?)?;
    let begin = Instant::now();
    topics::create(&mut admin, "idle", PARTITIONS, 3, &[])?;
    let created_s = begin.elapsed().as_secs_f64();
    drop(admin);
    std::thread::sleep(SETTLE_TIME);
    let (before, begin) = (cpu_seconds(server.pid())?, Instant::now());
    std::thread::sleep(MEASURE_TIME);
    let cores = (cpu_seconds(server.pid())? - before) / begin.elapsed().as_secs_f64();
    Ok(vec![
        Figure::new("Creating 10,000 partitions, until every node knows all leaders", created_s, "s"),
        Figure::new("CPU use of 10,000 idle partitions", cores * 100.0, "% of a core"),
    ])
}
