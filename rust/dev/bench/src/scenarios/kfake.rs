//! Runs the same loads on chronik and on kfake, franz-go's fake broker for tests.
//!
//! kfake keeps a single in-memory copy of the data regardless of the replication factor, whereas chronik
//! replicates to three nodes.

use std::process::Command;

use super::comparison::{Comparison, Target};
use super::throughput::{BATCHES_PER_ROUND, measure_throughput};
use super::{Settings, latency};
use crate::child::ChildServer;
use crate::client::Client;
use crate::concurrent_load::{ConnectionSpec, LoadResult, run_closed_loop};
use crate::error::BenchError;
use crate::latencies::Latencies;
use crate::machine::{CpuClock, CpuUsage};
use crate::paced;
use crate::report::Row;
use crate::requests::{ProduceFrame, build_batch};
use crate::topics;

const TITLE: &str = "chronik compared with kfake";
const REQUESTS_PER_ROUND: u64 = 3_000;
const CONNECTIONS: usize = 64;
const MANY_REQUESTS_PER_ROUND: u64 = 30_000;

/// One of the two brokers, with a topic of one partition.
struct BrokerUnderTest {
    server: ChildServer,
    client: Client,
    frame: ProduceFrame,
    leader: String,
}

impl BrokerUnderTest {
    fn new(server: ChildServer, replication_factor: i16) -> Result<BrokerUnderTest, BenchError> {
        let mut admin = Client::connect(server.address()?)?;
        let leader = topics::create(&mut admin, "peer", 1, replication_factor, &[])?.leader(0)?.to_owned();
        let client = Client::connect(&leader)?;
        let frame = ProduceFrame::new(&client, "peer", 0, -1, &build_batch(1, 100)?)?;
        let mut broker = BrokerUnderTest { server, client, frame, leader };
        broker.measure_one_connection()?;
        Ok(broker)
    }

    fn measure_one_connection(&mut self) -> Result<Latencies, BenchError> {
        let frame = &self.frame;
        paced::closed_loop(&mut self.client, REQUESTS_PER_ROUND, |client| latency::produce(client, frame))
    }

    fn measure_many_connections(&self) -> Result<(LoadResult, CpuUsage), BenchError> {
        let connection = ConnectionSpec { address: self.leader.clone(), frame: self.frame.clone() };
        let clock = CpuClock::read(Some(self.server.pid()));
        let result = run_closed_loop(vec![connection; CONNECTIONS], 1, MANY_REQUESTS_PER_ROUND)?;
        Ok((result, clock.usage()))
    }
}

/// Compares the latency on one connection, the request rate on many connections, and the throughput of large
/// batches.
pub fn run(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    let Some(program) = &settings.kfake else {
        return Ok(vec![Row::skipped(TITLE, "", "needs --kfake")]);
    };
    let mut chronik = BrokerUnderTest::new(settings.start_server(&["cluster"])?, 3)?;
    let mut kfake = BrokerUnderTest::new(ChildServer::launch(Command::new(program), "starting kfake")?, 1)?;
    let (mut single, mut many, mut large, mut cpu) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for number in 0..settings.rounds {
        single.push((chronik.measure_one_connection()?.p50_us(), kfake.measure_one_connection()?.p50_us()));
        let (chronik_many, chronik_cpu) = chronik.measure_many_connections()?;
        cpu.push(chronik_cpu);
        many.push((chronik_many.acks_per_s(), kfake.measure_many_connections()?.0.acks_per_s()));
        let large_batches =
            |broker: &BrokerUnderTest| measure_throughput(&broker.server, number, 1, BATCHES_PER_ROUND);
        large.push((large_batches(&chronik)?.mb_per_s, large_batches(&kfake)?.mb_per_s));
    }
    let cpu = CpuUsage::mean(&cpu);
    let row = |title, unit, rounds: &[(f64, f64)], target| {
        let row = Comparison { title, unit, baseline: "kfake", target }.row(rounds)?;
        Ok(Row { cpu: cpu.format_cores(), marks: cpu.reliability_warnings(), ..row })
    };
    [
        row(
            "produce 100 B, RF 3, 1 connection, p50, compared with kfake",
            "µs",
            &single,
            Target::AtMost(1.0),
        ),
        row(
            "produce 100 B, RF 3, 64 connections, compared with kfake",
            "acks/s",
            &many,
            Target::AtLeast(1.5),
        ),
        row("1 MiB batches, RF 1, compared with kfake", "MB/s", &large, Target::AtLeast(2.0)),
    ]
    .into_iter()
    .collect()
}
