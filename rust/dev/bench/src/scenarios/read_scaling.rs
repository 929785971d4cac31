//! Compares the read throughput of three nodes with that of one node, when each node has the same bandwidth.
//!
//! The nodes share this machine's cores, so a client quota limits each node to far less than the CPU could
//! serve. Every node enforces the quota independently. The same number of readers read the same log in two
//! modes. Without a rack, they all stay at the leader. With the nodes' racks, the leader
//! redirects them to the replica in their rack (KIP-392).

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::AlterClientQuotasRequest;
use chronik_wire::messages::alter_client_quotas::{EntityData, EntryData, OpData};

use crate::child::ChildServer;
use crate::client::{CLIENT_ID, Client};
use crate::error::BenchError;
use crate::figure::Figure;
use crate::requests::{FetchFrame, ProduceFrame, build_batch};
use crate::topics::{self, Broker};

const TOPIC: &str = "read-by-many";
const NODES: usize = 3;
const READERS_PER_RACK: usize = 2;
/// The quota of each node, equal to the bandwidth of a gigabit link.
const QUOTA_BYTES_PER_S: f64 = 125e6;
/// The fraction by which a node's rate may deviate from the quota before the measurement is invalid.
const QUOTA_TOLERANCE: f64 = 0.05;
/// The number of batches in the log, which the readers read cyclically. Each response holds exactly one
/// batch, so the bytes that a node sent follow from its fetch count.
const BATCHES: i64 = 128;
const RECORDS_PER_BATCH: i64 = 128;
const VALUE_BYTES: usize = 1_000;
/// How long each mode is measured in a round.
const WINDOW: Duration = Duration::from_secs(3);
/// How long to wait for the nodes to use up the quota's initial burst.
const THROTTLE_TIMEOUT: Duration = Duration::from_secs(60);
const THROTTLE_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The state that the reader threads share.
struct Readers {
    brokers: Vec<Broker>,
    leader: String,
    batch_bytes: usize,
    /// The record bytes received by all readers.
    received: AtomicU64,
    /// The number of readers whose latest response had a throttle time, which shows that their node has used
    /// up its burst.
    throttled: AtomicU64,
    stop: AtomicBool,
}

/// Read throughput in MB/s (10^6 bytes).
struct Rates {
    /// The total that the readers received.
    received: f64,
    /// The rate of each node, from its own counters.
    sent: Vec<f64>,
}

/// Reports the throughput of readers in three racks relative to readers at the leader.
pub fn run() -> Result<Vec<Figure>, BenchError> {
    let mut server = ChildServer::start(&["cluster"])?;
    let mut readers = set_quota_and_fill_topic(server.address()?)?;
    let racks: Vec<String> = readers.brokers.iter().map(|broker| broker.rack.clone()).collect();
    let leader_only = measure_read_rates(&mut server, &mut readers, &vec![String::new(); NODES])?;
    let rack_aware = measure_read_rates(&mut server, &mut readers, &racks)?;
    validate_rates(&leader_only, &rack_aware)?;
    let ratio = rack_aware.received / leader_only.received;
    Ok(vec![Figure::ratio("Read throughput from three racks, relative to the leader only", ratio)])
}

/// Sets the quota and writes the log.
fn set_quota_and_fill_topic(address: &str) -> Result<Readers, BenchError> {
    let mut admin = Client::connect(address)?;
    set_quota(&mut admin)?;
    let leader = topics::create(&mut admin, TOPIC, 1, 3, &[])?.leader(0)?.to_owned();
    let mut producer = Client::connect(&leader)?;
    let records = build_batch(RECORDS_PER_BATCH as usize, VALUE_BYTES)?;
    let frame = ProduceFrame::new(&producer, TOPIC, 0, -1, &records)?;
    for _ in 0..BATCHES {
        frame.produce(&mut producer)?;
    }
    Ok(Readers {
        brokers: topics::fetch_brokers(&mut admin)?,
        leader,
        batch_bytes: records.len(),
        received: AtomicU64::new(0),
        throttled: AtomicU64::new(0),
        stop: AtomicBool::new(false),
    })
}

fn set_quota(admin: &mut Client) -> Result<(), BenchError> {
    let entity = vec![EntityData { entity_type: "client-id".into(), entity_name: Some(CLIENT_ID.into()) }];
    let ops = vec![OpData { key: "consumer_byte_rate".into(), value: QUOTA_BYTES_PER_S, remove: false }];
    let request = AlterClientQuotasRequest { entries: vec![EntryData { entity, ops }], validate_only: false };
    let response = admin.call(admin.negotiate_version::<AlterClientQuotasRequest>(0)?, &request)?;
    match response.entries.first().map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |entry| entry.error_code) {
        ErrorCode::NONE => Ok(()),
        code => Err(BenchError::ErrorResponse { what: "AlterClientQuotas".into(), code }),
    }
}

/// Starts `READERS_PER_RACK` readers for each of `racks`, and measures the throughput once all are throttled.
fn measure_read_rates(
    server: &mut ChildServer,
    readers: &mut Readers,
    racks: &[String],
) -> Result<Rates, BenchError> {
    readers.throttled = AtomicU64::new(0);
    readers.stop = AtomicBool::new(false);
    let readers = &*readers;
    thread::scope(|scope| {
        let racks = racks.iter().flat_map(|rack| [rack; READERS_PER_RACK]);
        let running: Vec<_> = racks.map(|rack| scope.spawn(|| readers.read(rack))).collect();
        let rates = wait_until_throttled(readers, &running).and_then(|()| measure_window(server, readers));
        readers.stop.store(true, Ordering::Relaxed);
        // Return a reader's error first, because it is the cause of any error in `rates`.
        for reader in running {
            reader.join().map_err(|_| BenchError::Unexpected("a reader panicked".into()))??;
        }
        rates
    })
}

/// Waits until all readers are throttled, which means that the nodes have used up the burst that a quota
/// allows after an idle period.
fn wait_until_throttled(
    readers: &Readers,
    running: &[ScopedJoinHandle<'_, Result<(), BenchError>>],
) -> Result<(), BenchError> {
    let deadline = Instant::now() + THROTTLE_TIMEOUT;
    while readers.throttled.load(Ordering::Relaxed) < running.len() as u64 {
        if Instant::now() > deadline || running.iter().any(ScopedJoinHandle::is_finished) {
            return Err(BenchError::Unexpected(format!(
                "the nodes did not reach their limit within {THROTTLE_TIMEOUT:?}: the machine is too slow or too busy"
            )));
        }
        thread::sleep(THROTTLE_POLL_INTERVAL);
    }
    Ok(())
}

fn measure_window(server: &mut ChildServer, readers: &Readers) -> Result<Rates, BenchError> {
    let begin = Instant::now();
    let (received, served) =
        (readers.received.load(Ordering::Relaxed), query_served_fetch_counts(server, readers)?);
    thread::sleep(WINDOW);
    let received = readers.received.load(Ordering::Relaxed) - received;
    let served =
        query_served_fetch_counts(server, readers)?.into_iter().zip(served).map(|(now, then)| now - then);
    let elapsed_s = begin.elapsed().as_secs_f64();
    let mb_per_s = |bytes: u64| bytes as f64 / 1e6 / elapsed_s;
    let sent = served.map(|fetches| mb_per_s(fetches * readers.batch_bytes as u64)).collect();
    Ok(Rates { received: mb_per_s(received), sent })
}

/// Returns how many fetches each node has served without an error, excluding redirects, from its own
/// counters.
fn query_served_fetch_counts(server: &mut ChildServer, readers: &Readers) -> Result<Vec<u64>, BenchError> {
    let count = |broker: &Broker| {
        let stats = server.query(&format!("stats {}", broker.id))?;
        let count = |name| stats.get(name).and_then(|count: &String| count.parse::<u64>().ok()).unwrap_or(0);
        Ok(count("fetches_served_as_leader") + count("fetches_served_as_follower"))
    };
    readers.brokers.iter().map(count).collect()
}

/// Checks that the ratio is meaningful: without racks, exactly one node served the readers and reached its
/// quota, and no node exceeded its quota in either mode.
fn validate_rates(leader_only: &Rates, rack_aware: &Rates) -> Result<(), BenchError> {
    let limit = QUOTA_BYTES_PER_S / 1e6;
    let (least, most) = (limit * (1.0 - QUOTA_TOLERANCE), limit * (1.0 + QUOTA_TOLERANCE));
    let is_single_node = leader_only.sent.iter().filter(|rate| **rate > 0.0).count() == 1;
    if !is_single_node
        || leader_only.received < least
        || leader_only.sent.iter().chain(&rack_aware.sent).any(|rate| *rate > most)
    {
        return Err(BenchError::Unexpected(format!(
            "with a limit of {limit} MB/s the nodes sent {:.1?} to readers at the leader and {:.1?} to readers in \
             racks: the comparison is invalid",
            leader_only.sent, rack_aware.sent
        )));
    }
    Ok(())
}

impl Readers {
    /// Fetches until `stop` is set. Like a client library, it starts at the leader, switches to the preferred
    /// read replica, and waits for the throttle time.
    fn read(&self, rack: &str) -> Result<(), BenchError> {
        let mut client = Client::connect(&self.leader)?;
        let mut fetch = FetchFrame::new(&client, TOPIC, 0, 0)?;
        fetch.request.rack_id = rack.to_owned();
        fetch.request.max_bytes = i32::try_from(self.batch_bytes).unwrap_or(i32::MAX);
        let (mut offset, mut throttled) = (0, false);
        while !self.stop.load(Ordering::Relaxed) {
            fetch.set_offset(offset);
            let response = client.call(fetch.version, &fetch.request)?;
            let partition = response.responses.first().and_then(|topic| topic.partitions.first());
            let partition = partition
                .ok_or_else(|| BenchError::Unexpected("the Fetch response has no partition".into()))?;
            if partition.error_code != ErrorCode::NONE {
                return Err(BenchError::ErrorResponse { what: "Fetch".into(), code: partition.error_code });
            }
            if partition.preferred_read_replica >= 0 {
                client = Client::connect(self.address(partition.preferred_read_replica)?)?;
                continue;
            }
            if partition.records.len() != self.batch_bytes {
                let text = format!("received {} bytes instead of one batch", partition.records.len());
                return Err(BenchError::Unexpected(text));
            }
            self.received.fetch_add(self.batch_bytes as u64, Ordering::Relaxed);
            offset = (offset + RECORDS_PER_BATCH) % (BATCHES * RECORDS_PER_BATCH);
            match (throttled, response.throttle_time_ms > 0) {
                (false, true) => self.throttled.fetch_add(1, Ordering::Relaxed),
                (true, false) => self.throttled.fetch_sub(1, Ordering::Relaxed),
                _ => 0,
            };
            throttled = response.throttle_time_ms > 0;
            thread::sleep(Duration::from_millis(response.throttle_time_ms.unsigned_abs().into()));
        }
        Ok(())
    }

    fn address(&self, node: i32) -> Result<&str, BenchError> {
        let broker = self.brokers.iter().find(|broker| broker.id == node);
        broker
            .map(|broker| broker.address.as_str())
            .ok_or_else(|| BenchError::Unexpected(format!("the metadata does not show node {node}")))
    }
}
