//! Measures the overhead of recording a cluster's timeline (its recent requests and state changes, kept for
//! debugging), and of scraping its metrics.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use chronik_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};

use crate::child::ChildServer;
use crate::client::Client;
use crate::concurrent_load::{ConnectionSpec, run_closed_loop};
use crate::error::BenchError;
use crate::figure::Figure;
use crate::latencies::median;
use crate::machine::cpu_seconds;
use crate::requests::{ProduceFrame, build_batch};
use crate::{coordinators, topics};

/// Each load is a name, the number of connections, the 100-byte records per batch, and the requests per sample.
const LOADS: [(&str, usize, usize, u64); 3] = [
    ("Throughput with a timeline, 1 connection, single records", 1, 1, 500),
    ("The same with 64 connections", 64, 1, 2_000),
    ("The same with 8 connections and batches of 16 KB", 8, 150, 400),
];
/// Many short samples are needed, because the overhead is smaller than the drift of the machine's speed
/// within a second.
const SAMPLES_PER_ROUND: usize = 20;
/// The samples that are discarded while the timeline's buffer fills.
const WARM_UP_SAMPLES: usize = 11;

const PARTITIONS: i32 = 10_000;
const SCRAPES_PER_ROUND: usize = 10;
/// The time allowed for the Raft groups to hibernate after their elections, and for the coordinator to become
/// active.
const SETTLE_TIME: Duration = Duration::from_secs(3);
const GROUP: &str = "readers";
const GROUP_KEY_TYPE: i8 = 0;
const COMMIT_VERSION: i16 = 8;

/// Compares the produce rate with and without a timeline, for each of `LOADS`.
pub fn measure_timeline() -> Result<Vec<Figure>, BenchError> {
    LOADS.into_iter().map(measure_timeline_overhead).collect()
}

fn measure_timeline_overhead(
    (name, connections, records, requests): (&'static str, usize, usize, u64),
) -> Result<Figure, BenchError> {
    let specs = |server: &ChildServer| {
        let leaders = topics::create(&mut Client::connect(server.address()?)?, "watched", 1, 3, &[])?;
        let leader = leaders.leader(0)?;
        let frame =
            ProduceFrame::new(&Client::connect(leader)?, "watched", 0, -1, &build_batch(records, 100)?)?;
        Ok::<_, BenchError>(vec![ConnectionSpec { address: leader.to_owned(), frame }; connections])
    };
    let servers =
        (ChildServer::start_pinned(&["cluster"])?, ChildServer::start_pinned(&["cluster", "--no-timeline"])?);
    let (with, without) = (specs(&servers.0)?, specs(&servers.1)?);
    let rate = |specs: &[ConnectionSpec]| {
        run_closed_loop(specs.to_vec(), 1, requests).map(|result| result.acks_per_s())
    };
    let samples = (0..WARM_UP_SAMPLES + SAMPLES_PER_ROUND).map(|_| Ok(rate(&with)? / rate(&without)?));
    let samples = samples.collect::<Result<Vec<_>, BenchError>>()?.split_off(WARM_UP_SAMPLES);
    Ok(Figure::ratio(name, median(samples)))
}

/// Measures the CPU time of scraping one node that has 10,000 partitions and a group with a committed offset
/// in each.
pub fn measure_metrics() -> Result<Vec<Figure>, BenchError> {
    let mut server = ChildServer::start(&["cluster", "--nodes", "1", "--http"])?;
    let mut client = Client::connect(server.address()?)?;
    topics::create(&mut client, "wide", PARTITIONS, 1, &[])?;
    coordinators::find_coordinator(&mut client, GROUP, GROUP_KEY_TYPE)?;
    std::thread::sleep(SETTLE_TIME);
    let partitions = (0..PARTITIONS)
        .map(|partition_index| OffsetCommitRequestPartition { partition_index, ..Default::default() });
    let topics = vec![OffsetCommitRequestTopic {
        name: "wide".into(),
        partitions: partitions.collect(),
        ..Default::default()
    }];
    client.call(
        COMMIT_VERSION,
        &OffsetCommitRequest { group_id: GROUP.into(), topics, ..Default::default() },
    )?;
    let url = server.query("http")?.remove("url").unwrap_or_default();
    let before = cpu_seconds(server.pid())?;
    let mut text = String::new();
    for _ in 0..SCRAPES_PER_ROUND {
        text = scrape(url.trim_start_matches("http://")).map_err(BenchError::io("scraping metrics"))?;
    }
    let cpu_s = (cpu_seconds(server.pid())? - before) / SCRAPES_PER_ROUND as f64;
    if !text.contains("chronik_group_lag_records{") {
        return Err(BenchError::Unexpected("the metrics do not include the group's lag".into()));
    }
    Ok(vec![Figure::new("CPU time of a metrics scrape", cpu_s, "s")])
}

fn scrape(address: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
    let mut text = String::new();
    stream.read_to_string(&mut text).map(|_| text)
}
