//! Compares an offset lookup by timestamp in a log of many segments with a lookup of the earliest offset,
//! which needs no search.

use bytes::Bytes;
use chronik_wire::batch::BatchBuilder;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::ListOffsetsRequest;
use chronik_wire::messages::list_offsets::{EARLIEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsTopic};

use crate::child::ChildServer;
use crate::client::Client;
use crate::error::BenchError;
use crate::figure::Figure;
use crate::paced;
use crate::requests::ProduceFrame;
use crate::topics;

const TOPIC: &str = "by-time";
/// The minimum that `segment.bytes` allows.
const SEGMENT_BYTES: &str = "1048576";
const SEGMENTS: i64 = 400;
/// Twenty batches fit into a segment.
const BATCHES: i64 = 20 * SEGMENTS;
const RECORDS_PER_BATCH: i64 = 50;
const VALUE_BYTES: usize = 1_000;
const LOOKUPS_PER_ROUND: u64 = 400;
const VERSION_MAX: i16 = 5;
/// The timestamp of the first record. It is far in the past, but is not one of the special values of
/// ListOffsets.
const FIRST_TIMESTAMP_MS: i64 = 1_000_000;

/// Fills the log and reports the ratio of the two median lookup latencies.
pub fn run() -> Result<Vec<Figure>, BenchError> {
    let server = ChildServer::start(&["cluster"])?;
    let mut admin = Client::connect(server.address()?)?;
    let configs = [("segment.bytes", SEGMENT_BYTES), ("retention.ms", "-1")];
    let leaders = topics::create(&mut admin, TOPIC, 1, 3, &configs)?;
    let mut client = Client::connect(leaders.leader(0)?)?;
    for number in 0..BATCHES {
        let frame =
            ProduceFrame::new(&client, TOPIC, 0, -1, &timestamped_batch(number * RECORDS_PER_BATCH)?)?;
        frame.produce(&mut client)?;
    }
    let direct = paced::closed_loop(&mut client, LOOKUPS_PER_ROUND, |client| {
        check_offset_lookup(client, EARLIEST_TIMESTAMP, 0)
    })?;
    let mut number = 0;
    let searched = paced::closed_loop(&mut client, LOOKUPS_PER_ROUND, |client| {
        // A large prime step spreads the lookups over the whole log, so that caches do not help.
        number = (number + 104_729) % (BATCHES * RECORDS_PER_BATCH);
        check_offset_lookup(client, FIRST_TIMESTAMP_MS + number, number)
    })?;
    let ratio = searched.p50_s() / direct.p50_s();
    Ok(vec![Figure::ratio("Offset lookup by timestamp in 400 segments, relative to the earliest", ratio)])
}

/// Requests the offset for `timestamp` and checks that it is `expected`.
fn check_offset_lookup(client: &mut Client, timestamp: i64, expected: i64) -> Result<(), BenchError> {
    let partition = ListOffsetsPartition { timestamp, ..ListOffsetsPartition::default() };
    let topic = ListOffsetsTopic { name: TOPIC.into(), partitions: vec![partition] };
    let request = ListOffsetsRequest { topics: vec![topic], ..ListOffsetsRequest::default() };
    let response = client.call(client.negotiate_version::<ListOffsetsRequest>(VERSION_MAX)?, &request)?;
    let found = response.topics.iter().flat_map(|topic| &topic.partitions).next();
    let found =
        found.ok_or_else(|| BenchError::Unexpected("the ListOffsets response has no partition".into()))?;
    match found.error_code {
        ErrorCode::NONE if found.offset == expected => Ok(()),
        ErrorCode::NONE => Err(BenchError::Unexpected(format!(
            "timestamp {timestamp} is at offset {expected}, and was found at {}",
            found.offset
        ))),
        code => Err(BenchError::ErrorResponse { what: "ListOffsets".into(), code }),
    }
}

/// Builds a batch that starts at offset `first`. The record at offset `n` has the timestamp
/// `FIRST_TIMESTAMP_MS + n`.
fn timestamped_batch(first: i64) -> Result<Bytes, BenchError> {
    let value = [b'v'; VALUE_BYTES];
    let mut builder = BatchBuilder::new();
    for number in first..first + RECORDS_PER_BATCH {
        builder.push(FIRST_TIMESTAMP_MS + number, None, Some(&value), &[]);
    }
    Ok(builder.build()?)
}
