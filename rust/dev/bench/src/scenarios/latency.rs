//! Compares the latency of small produce requests, and the end-to-end latency to a long-polling consumer,
//! with the loopback round trip.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bytes::Bytes;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::header::decode_response;
use chronik_wire::messages::FetchRequest;

use super::limits::measure_round_trips;
use super::{Settings, format_ratio, median, summarize_ratios};
use crate::client::Client;
use crate::error::BenchError;
use crate::latencies::Latencies;
use crate::machine::{CpuClock, CpuUsage};
use crate::paced::{self, wait_until};
use crate::report::{Row, TargetStatus};
use crate::requests::{FetchFrame, ProduceFrame, build_batch};
use crate::topics;

const REQUESTS_PER_ROUND: u64 = 3_000;
const WARM_UP_REQUESTS: u64 = 1_000;
/// The target for the CPU time of one produce request with replication over TCP, in microseconds.
const TCP_CPU_US_MAX: f64 = 80.0;
/// Rate of the open loop, per second.
const OPEN_RATE: f64 = 1_000.0;
/// Produce requests per second in the end-to-end measurement. The rate is low enough for the consumer's next
/// fetch to be waiting when a record arrives.
const END_TO_END_RATE: f64 = 400.0;
const END_TO_END_PER_ROUND: u64 = 400;
/// The `max_wait_ms` of the consumer's fetches.
const CONSUMER_WAIT_MS: i32 = 10_000;

/// Sends a Produce request and checks that it was acknowledged.
pub(super) fn produce(client: &mut Client, frame: &ProduceFrame) -> Result<(), BenchError> {
    client.send_frame(&frame.bytes)?;
    let response = client.receive_frame()?;
    if frame.is_success(response) {
        return Ok(());
    }
    Err(BenchError::Unexpected("a Produce request failed".into()))
}

/// Measures produce requests of 100 bytes with `acks=all` and replication factor 3 on one connection, in a
/// closed and an open loop.
pub fn run_produce(settings: &Settings, transport: &str) -> Result<Vec<Row>, BenchError> {
    let server = settings.start_server(&["cluster", "--transport", transport])?;
    let echo_server = settings.start_server(&["echo"])?;
    let mut echo = Client::connect_raw(echo_server.address()?)?;
    let mut admin = Client::connect(server.address()?)?;
    let replicas = topics::create(&mut admin, "produce-latency", 1, 3, &[])?;
    let mut client = Client::connect(replicas.leader(0)?)?;
    let frame = ProduceFrame::new(&client, "produce-latency", 0, -1, &build_batch(1, 100)?)?;
    paced::closed_loop(&mut client, WARM_UP_REQUESTS, |client| produce(client, &frame))?;
    measure_round_trips(&mut echo, &frame.bytes, WARM_UP_REQUESTS)?;

    let (clock, echo_clock) = (CpuClock::read(Some(server.pid())), CpuClock::read(Some(echo_server.pid())));
    let (mut closed, mut open) = (Vec::new(), Vec::new());
    for _ in 0..settings.rounds {
        let baseline = measure_round_trips(&mut echo, &frame.bytes, REQUESTS_PER_ROUND)?;
        let measured = paced::closed_loop(&mut client, REQUESTS_PER_ROUND, |client| produce(client, &frame))?;
        closed.push((measured, baseline));
    }
    let closed_cpu = clock.usage();
    let requests = settings.rounds as f64 * REQUESTS_PER_ROUND as f64;
    let [cpu_us, echo_cpu_us] =
        [clock, echo_clock].map(|clock| clock.server_cpu_time().as_secs_f64() * 1e6 / requests);
    let clock = CpuClock::read(Some(server.pid()));
    for _ in 0..settings.rounds {
        let count = OPEN_RATE as u64 / 2;
        let baseline = paced::open_loop(&mut echo, OPEN_RATE, count, |client, _| {
            client.send_frame(&frame.bytes)?;
            client.receive_frame().map(|_| ())
        })?;
        let measured = paced::open_loop(&mut client, OPEN_RATE, count, |client, _| produce(client, &frame))?;
        open.push((measured.latencies, baseline.latencies));
    }
    let open_cpu = clock.usage();
    let placement = settings.placement().label();
    let name =
        |kind: &str| format!("produce 100 B, acks=all, RF 3, {transport}, 1 connection, {placement}, {kind}");
    // The maximum ratios for p50 and p99. Replication over TCP adds two network hops, so its limits are
    // higher.
    let limits = if transport == "tcp" { (2.5, 4.0) } else { (1.5, 3.0) };
    let mut rows = compare_with_round_trip(&name("closed loop"), &closed, limits, closed_cpu)?;
    if transport == "tcp" {
        rows.push(cpu_row(&name("closed loop"), cpu_us, echo_cpu_us, closed_cpu));
    }
    rows.extend(compare_with_round_trip(
        &name(&format!("open loop at {OPEN_RATE}/s")),
        &open,
        limits,
        open_cpu,
    )?);
    Ok(rows)
}

/// Builds the row for the CPU time of one produce request, summed over all nodes. The baseline is three times
/// the echo server's CPU time, because the nodes need at least three reads and three writes: the client's
/// request and response, and the append and its response at both the leader and one follower.
fn cpu_row(title: &str, cpu_us: f64, echo_cpu_us: f64, cpu: CpuUsage) -> Row {
    let baseline_us = 3.0 * echo_cpu_us;
    Row {
        title: format!("{title}, CPU time"),
        measured: format!("{cpu_us:.0} µs"),
        baseline: format!("3 echoes {baseline_us:.0} µs"),
        ratio: format!("{:.2}", cpu_us / baseline_us),
        target: format!("≤ {TCP_CPU_US_MAX} µs"),
        status: TargetStatus::from_met(cpu_us <= TCP_CPU_US_MAX),
        cpu: cpu.format_cores(),
        marks: cpu.reliability_warnings(),
    }
}

/// Builds the p50 and p99 rows. Each round is a pair of the measured latencies and those of the echo server.
fn compare_with_round_trip(
    title: &str,
    rounds: &[(Latencies, Latencies)],
    (p50_ratio_max, p99_ratio_max): (f64, f64),
    cpu: CpuUsage,
) -> Result<Vec<Row>, BenchError> {
    let mut rows = Vec::new();
    for (name, quantile, ratio_max) in [("p50", 0.5, p50_ratio_max), ("p99", 0.99, p99_ratio_max)] {
        let pairs = rounds
            .iter()
            .map(|(measured, baseline)| (measured.quantile_us(quantile), baseline.quantile_us(quantile)));
        let ratio = summarize_ratios(pairs.clone())?;
        rows.push(Row {
            title: format!("{title}, {name}"),
            measured: format!("{:.1} µs", median(pairs.clone().map(|(measured, _)| measured))?),
            baseline: format!("round trip {:.1} µs", median(pairs.map(|(_, baseline)| baseline))?),
            ratio: format_ratio(ratio),
            target: format!("≤ {ratio_max}"),
            status: TargetStatus::from_met(ratio.median <= ratio_max),
            cpu: cpu.format_cores(),
            marks: cpu.reliability_warnings(),
        });
    }
    Ok(rows)
}

/// Measures the time from the scheduled start of a produce request until a long-polling consumer receives the
/// record, at the leader and at a follower.
pub fn run_end_to_end(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    let server = settings.start_server(&["cluster"])?;
    let echo_server = settings.start_server(&["echo"])?;
    let mut echo = Client::connect_raw(echo_server.address()?)?;
    let mut rows = Vec::new();
    for (role, replica) in [("leader", 0), ("follower", 1)] {
        let topic = format!("end-to-end-{role}");
        let mut admin = Client::connect(server.address()?)?;
        let replicas = topics::create(&mut admin, &topic, 1, 3, &[])?;
        let mut producer = Client::connect(replicas.leader(0)?)?;
        let frame = ProduceFrame::new(&producer, &topic, 0, -1, &build_batch(1, 100)?)?;
        let address = if replica == 0 { replicas.leader(0)? } else { replicas.follower(0)? };
        let consumer = Consumer::start(address, &topic)?;
        measure_end_to_end(&mut producer, &frame, &consumer, 50)?;
        let clock = CpuClock::read(Some(server.pid()));
        let mut rounds = Vec::new();
        for _ in 0..settings.rounds {
            let baseline =
                paced::open_loop(&mut echo, END_TO_END_RATE, END_TO_END_PER_ROUND, |client, _| {
                    client.send_frame(&frame.bytes)?;
                    client.receive_frame().map(|_| ())
                })?;
            let measured = measure_end_to_end(&mut producer, &frame, &consumer, END_TO_END_PER_ROUND)?;
            rounds.push((measured, baseline.latencies));
        }
        let title =
            format!("produce -> long-polling consumer at the {role}, RF 3, open loop at {END_TO_END_RATE}/s");
        let mut quantile_rows = compare_with_round_trip(&title, &rounds, (2.5, 10.0), clock.usage())?;
        // Only the median has a target. The 99th percentile is informational.
        if let Some(p99) = quantile_rows.get_mut(1) {
            (p99.target, p99.status) = (String::new(), TargetStatus::None);
        }
        rows.extend(quantile_rows);
    }
    Ok(rows)
}

fn measure_end_to_end(
    producer: &mut Client,
    frame: &ProduceFrame,
    consumer: &Consumer,
    count: u64,
) -> Result<Latencies, BenchError> {
    let mut latencies = Latencies::new();
    let start = Instant::now() + Duration::from_millis(5);
    for number in 0..count {
        let scheduled = start + Duration::from_secs_f64(number as f64 / END_TO_END_RATE);
        wait_until(scheduled);
        produce(producer, frame)?;
        let arrived = consumer.wait_for_arrival()?;
        latencies.record(arrived.saturating_duration_since(scheduled));
    }
    Ok(latencies)
}

/// A consumer that long-polls on its own thread and reports when each record arrives.
struct Consumer {
    arrivals: Receiver<Result<Instant, BenchError>>,
    _thread: JoinHandle<()>,
}

impl Consumer {
    fn start(address: &str, topic: &str) -> Result<Consumer, BenchError> {
        let mut client = Client::connect(address)?;
        let mut frame = FetchFrame::new(&client, topic, 0, 0)?;
        frame.request.max_wait_ms = CONSUMER_WAIT_MS;
        let (sender, arrivals) = channel();
        let thread = std::thread::spawn(move || {
            let mut next_offset = 0;
            // The thread exits after an error, or when a record arrives after the receiver was dropped.
            while let Ok(true) = report_arrival(&sender, poll_once(&mut client, &mut frame, &mut next_offset))
            {
            }
        });
        Ok(Consumer { arrivals, _thread: thread })
    }

    fn wait_for_arrival(&self) -> Result<Instant, BenchError> {
        let arrival = self.arrivals.recv_timeout(Duration::from_secs(30));
        arrival.map_err(|_| BenchError::Unexpected("the consumer got nothing within 30 s".into()))?
    }
}

/// Sends the arrival time or the error of a poll, if any, to the measuring thread. Returns false after an
/// error, and `Err` if sending fails because the receiver was dropped.
fn report_arrival(
    sender: &Sender<Result<Instant, BenchError>>,
    arrival: Result<Option<Instant>, BenchError>,
) -> Result<bool, ()> {
    match arrival {
        Ok(None) => Ok(true),
        Ok(Some(at)) => sender.send(Ok(at)).map(|()| true).map_err(|_| ()),
        Err(error) => sender.send(Err(error)).map(|()| false).map_err(|_| ()),
    }
}

/// Runs one long poll. Returns the time at which the record arrived, or `None` if the response was empty.
fn poll_once(
    client: &mut Client,
    frame: &mut FetchFrame,
    next_offset: &mut i64,
) -> Result<Option<Instant>, BenchError> {
    frame.set_offset(*next_offset);
    client.send_frame(&frame.encode()?)?;
    let frame_bytes = client.receive_frame()?;
    let at = Instant::now();
    let (_, response) = decode_response::<FetchRequest>(Bytes::copy_from_slice(frame_bytes), frame.version)?;
    let partition = response.responses.iter().flat_map(|topic| &topic.partitions).next();
    let Some(partition) = partition else { return Ok(None) };
    if partition.error_code != ErrorCode::NONE {
        return Err(BenchError::ErrorResponse { what: "a long poll".into(), code: partition.error_code });
    }
    if partition.records.is_empty() {
        return Ok(None);
    }
    *next_offset += 1;
    Ok(Some(at))
}
