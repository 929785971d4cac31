//! Measures the latency that the read gate adds. It alternates between follower fetches at the end of the log
//! with and without the gate.

use super::limits::measure_round_trips;
use super::{Settings, format_ratio, median, summarize_ratios};
use crate::child::ChildServer;
use crate::client::Client;
use crate::error::BenchError;
use crate::latencies::{Latencies, Spread};
use crate::machine::CpuClock;
use crate::paced;
use crate::report::{Row, TargetStatus};
use crate::requests::{FetchFrame, ProduceFrame, build_batch};
use crate::topics;

const REQUESTS_PER_ROUND: u64 = 2_000;
const WARM_UP_REQUESTS: u64 = 500;
/// The topic configuration that enables or disables the read gate.
const CONSISTENCY_CONFIG: &str = "chronik.read.consistency";
/// The counter of ReadIndex rounds, which shows whether fetches went through the read gate.
const ROUNDS_COUNTER: &str = "read_gate_rounds";
/// The target for the added latency with the in-process transport, in microseconds.
const INPROC_US_MAX: f64 = 30.0;
/// The target for the added latency over TCP, in loopback round trips.
const TCP_ROUND_TRIPS_MAX: f64 = 2.5;

/// Fetches from a follower at the end of one topic's log.
struct TailFetcher {
    client: Client,
    request: Vec<u8>,
    error_code_position: usize,
}

impl TailFetcher {
    fn new(server: &ChildServer, consistency: &str) -> Result<TailFetcher, BenchError> {
        let topic = format!("gate-{consistency}");
        let mut admin = Client::connect(server.address()?)?;
        let replicas = topics::create(&mut admin, &topic, 1, 3, &[(CONSISTENCY_CONFIG, consistency)])?;
        let mut producer = Client::connect(replicas.leader(0)?)?;
        let frame = ProduceFrame::new(&producer, &topic, 0, -1, &build_batch(1, 100)?)?;
        producer.send_frame(&frame.bytes)?;
        let response = producer.receive_frame()?;
        let end = frame.base_offset(response).filter(|_| frame.is_success(response)).map(|offset| offset + 1);
        let end = end.ok_or_else(|| BenchError::Unexpected("a Produce request failed".into()))?;
        let client = Client::connect(replicas.follower(0)?)?;
        let mut fetch = FetchFrame::new(&client, &topic, 0, end)?;
        fetch.request.max_wait_ms = 0;
        fetch.request.min_bytes = 0;
        let mut fetcher = TailFetcher {
            client,
            request: fetch.encode()?.to_vec(),
            error_code_position: fetch.error_code_position(),
        };
        fetcher.wait_for_high_watermark(end)?;
        Ok(fetcher)
    }

    /// Waits until the follower reports `end` as its high watermark. The follower learns of the commit after
    /// the producer does, and without the read gate it may reject the offset until then.
    fn wait_for_high_watermark(&mut self, end: i64) -> Result<(), BenchError> {
        for _ in 0..1_000 {
            self.client.send_frame(&self.request)?;
            let response = self.client.receive_frame()?;
            let high_watermark =
                response.get(self.error_code_position + 2..).and_then(|rest| rest.first_chunk::<8>());
            if high_watermark.map(|bytes| i64::from_be_bytes(*bytes)) == Some(end) {
                return Ok(());
            }
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
        Err(BenchError::Unexpected(format!("the follower never reported the high watermark {end}")))
    }

    fn run_round(&mut self, count: u64) -> Result<Latencies, BenchError> {
        let (request, error_code_position) = (&self.request, self.error_code_position);
        paced::closed_loop(&mut self.client, count, |client| {
            client.send_frame(request)?;
            match client.receive_frame()?.get(error_code_position..error_code_position + 2) {
                Some([0, 0]) => Ok(()),
                other => Err(BenchError::Unexpected(format!(
                    "a fetch at the tail failed with error code bytes {other:?}"
                ))),
            }
        })
    }
}

/// Runs the comparison with the nodes connected by `transport`, which is `inproc` or `tcp`.
pub fn run(settings: &Settings, transport: &str) -> Result<Vec<Row>, BenchError> {
    let mut server = settings.start_server(&["cluster", "--transport", transport])?;
    let echo_server = settings.start_server(&["echo"])?;
    let mut echo = Client::connect_raw(echo_server.address()?)?;
    let (mut with_gate, mut without_gate) =
        (TailFetcher::new(&server, "linearizable")?, TailFetcher::new(&server, "local")?);
    with_gate.run_round(WARM_UP_REQUESTS)?;
    without_gate.run_round(WARM_UP_REQUESTS)?;
    let clock = CpuClock::read(Some(server.pid()));
    let mut rounds = Vec::new();
    let (mut gated_rounds, mut ungated_rounds) = (0, 0);
    for _ in 0..settings.rounds {
        let baseline = measure_round_trips(&mut echo, &with_gate.request, REQUESTS_PER_ROUND)?;
        let before = server.query_number("stats", ROUNDS_COUNTER)?;
        let gated = with_gate.run_round(REQUESTS_PER_ROUND)?;
        let between = server.query_number("stats", ROUNDS_COUNTER)?;
        let ungated = without_gate.run_round(REQUESTS_PER_ROUND)?;
        let after = server.query_number("stats", ROUNDS_COUNTER)?;
        gated_rounds += between - before;
        ungated_rounds += after - between;
        rounds.push((gated.p50_us(), ungated.p50_us(), baseline.p50_us()));
    }
    let cpu = clock.usage();
    let fetches = REQUESTS_PER_ROUND * settings.rounds as u64;
    if gated_rounds < fetches || ungated_rounds >= fetches {
        return Err(BenchError::Unexpected(format!(
            "{gated_rounds} gate rounds for {fetches} gated fetches and {ungated_rounds} for as many ungated ones: \
             the comparison is invalid"
        )));
    }
    let added = Spread::of(rounds.iter().map(|(gated, ungated, _)| gated - ungated));
    let added = added.ok_or_else(|| BenchError::Unexpected("no round was measured".into()))?;
    let trips =
        summarize_ratios(rounds.iter().map(|(gated, ungated, baseline)| (gated - ungated, *baseline)))?;
    let over_tcp = transport == "tcp";
    let is_met = if over_tcp { trips.median <= TCP_ROUND_TRIPS_MAX } else { added.median <= INPROC_US_MAX };
    Ok(vec![Row {
        title: format!("the gate at a follower's tail, {transport}, added to p50"),
        measured: format!(
            "{:.1} µs ({:.1}-{:.1}) on {:.1}",
            added.median,
            added.low,
            added.high,
            median(rounds.iter().map(|(_, ungated, _)| *ungated))?
        ),
        baseline: format!("round trip {:.1} µs", median(rounds.iter().map(|(.., baseline)| *baseline))?),
        ratio: format_ratio(trips),
        target: if over_tcp {
            format!("≤ {TCP_ROUND_TRIPS_MAX} trips")
        } else {
            format!("≤ {INPROC_US_MAX} µs")
        },
        status: TargetStatus::from_met(is_met),
        cpu: cpu.format_cores(),
        marks: cpu.reliability_warnings(),
    }])
}
