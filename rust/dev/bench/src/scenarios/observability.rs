//! Measures the overhead of recording a cluster's timeline (its recent requests and state changes, kept for
//! debugging), and of scraping its metrics.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use chronik_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};

use super::{Settings, format_ratio, median, summarize_ratios};
use crate::child::ChildServer;
use crate::client::Client;
use crate::concurrent_load::{ConnectionSpec, run_closed_loop};
use crate::error::BenchError;
use crate::machine::CpuClock;
use crate::report::{Row, TargetStatus};
use crate::requests::{ProduceFrame, build_batch};
use crate::{coordinators, topics};

/// Each load is the number of connections, the 100-byte records per batch, and the requests per sample.
const LOADS: [(usize, usize, u64); 3] = [(1, 1, 500), (64, 1, 2_000), (8, 150, 400)];
/// Many short samples are needed, because the overhead is smaller than the drift of the machine's speed
/// within a second.
const SAMPLES_PER_ROUND: usize = 20;
/// The samples that are discarded while the timeline's buffer fills.
const WARM_UP_SAMPLES: usize = 11;
const THROUGHPUT_RATIO_MIN: f64 = 0.97;

const PARTITIONS: i32 = 10_000;
const SCRAPES_PER_ROUND: usize = 10;
const SCRAPE_INTERVAL_S: f64 = 15.0;
const SCRAPE_CORES_MAX: f64 = 0.01;
/// The time allowed for the Raft groups to hibernate after their elections, and for the coordinator to become
/// active.
const SETTLE_TIME: Duration = Duration::from_secs(3);
const GROUP: &str = "readers";
const GROUP_KEY_TYPE: i8 = 0;
const COMMIT_VERSION: i16 = 8;

/// Compares the produce rate with and without a timeline, for each of `LOADS`.
pub fn measure_timeline(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    LOADS.into_iter().map(|load| measure_timeline_overhead(settings, load)).collect()
}

fn measure_timeline_overhead(
    settings: &Settings,
    (connections, records, requests): (usize, usize, u64),
) -> Result<Row, BenchError> {
    let specs = |server: &ChildServer| {
        let replicas = topics::create(&mut Client::connect(server.address()?)?, "watched", 1, 3, &[])?;
        let leader = replicas.leader(0)?;
        let frame =
            ProduceFrame::new(&Client::connect(leader)?, "watched", 0, -1, &build_batch(records, 100)?)?;
        Ok::<_, BenchError>(vec![ConnectionSpec { address: leader.to_owned(), frame }; connections])
    };
    let mut rounds = Vec::new();
    for _ in 0..settings.rounds {
        // Start new servers in each round, because two processes of the same binary differ in speed with
        // their memory layout.
        let servers =
            (settings.start_server(&["cluster"])?, settings.start_server(&["cluster", "--no-timeline"])?);
        let (with, without) = (specs(&servers.0)?, specs(&servers.1)?);
        let rate = |specs: &[ConnectionSpec]| {
            run_closed_loop(specs.to_vec(), 1, requests).map(|result| result.acks_per_s())
        };
        let samples = (0..WARM_UP_SAMPLES + SAMPLES_PER_ROUND).map(|_| Ok((rate(&with)?, rate(&without)?)));
        let samples = samples.collect::<Result<Vec<_>, BenchError>>()?.split_off(WARM_UP_SAMPLES);
        let without = median(samples.iter().map(|(_, without)| *without))?;
        rounds.push((without * summarize_ratios(samples)?.median, without));
    }
    let ratio = summarize_ratios(rounds.iter().copied())?;
    let title = format!("with a timeline, RF 3, {connections} connections, {records} x 100 B");
    Ok(Row {
        baseline: format!("without {:.0} acks/s", median(rounds.iter().map(|(_, without)| *without))?),
        ratio: format_ratio(ratio),
        target: format!("≥ {THROUGHPUT_RATIO_MIN}"),
        status: TargetStatus::from_met(ratio.median >= THROUGHPUT_RATIO_MIN),
        ..Row::new(&title, format!("{:.0} acks/s", median(rounds.iter().map(|(with, _)| *with))?))
    })
}

/// Measures the CPU time of scraping one node that has 10,000 partitions and a group with a committed offset
/// in each.
pub fn measure_metrics(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    let mut server = settings.start_server(&["cluster", "--nodes", "1", "--http"])?;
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
    let (clock, began, scrapes) =
        (CpuClock::read(Some(server.pid())), Instant::now(), settings.rounds * SCRAPES_PER_ROUND);
    let mut text = String::new();
    for _ in 0..scrapes {
        text = scrape(url.trim_start_matches("http://")).map_err(BenchError::io("scraping metrics"))?;
    }
    let usage = clock.usage();
    let cpu_s = usage.server_cores * began.elapsed().as_secs_f64() / scrapes as f64;
    if !text.contains("chronik_group_lag_records{") {
        return Err(BenchError::Unexpected("the metrics do not include the group's lag".into()));
    }
    let cores = cpu_s / SCRAPE_INTERVAL_S;
    let title = format!("a scrape every {SCRAPE_INTERVAL_S} s, {PARTITIONS} partitions with lag");
    Ok(vec![Row {
        baseline: format!("{:.0} ms of CPU, {} lines", cpu_s * 1e3, text.lines().count()),
        target: format!("≤ {} %", SCRAPE_CORES_MAX * 100.0),
        status: TargetStatus::from_met(cores <= SCRAPE_CORES_MAX),
        marks: usage.reliability_warnings(),
        ..Row::new(&title, format!("{:.2} % of a core", cores * 100.0))
    }])
}

fn scrape(address: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
    let mut text = String::new();
    stream.read_to_string(&mut text).map(|_| text)
}
