//! Requests that are encoded once and sent many times, with cheap checks of their responses.
//!
//! Only non-flexible versions are used. In those, the position of the error code depends only on the length
//! of the topic name, so a response can be checked by reading two bytes.

use bytes::Bytes;
use chronik_wire::batch::BatchBuilder;
use chronik_wire::messages::fetch::{FetchPartition, FetchTopic};
use chronik_wire::messages::produce::{PartitionProduceData, TopicProduceData};
use chronik_wire::messages::{FetchRequest, ProduceRequest};

use crate::client::{Client, encode};
use crate::error::BenchError;

/// The last non-flexible version of Produce.
const PRODUCE_VERSION_MAX: i16 = 8;
/// The last non-flexible version of Fetch.
const FETCH_VERSION_MAX: i16 = 11;
/// How long a broker may take to acknowledge, in milliseconds.
const PRODUCE_TIMEOUT_MS: i32 = 30_000;

/// A Produce request of one batch to one partition.
#[derive(Debug, Clone)]
pub struct ProduceFrame {
    /// The encoded request, including its length prefix.
    pub bytes: Bytes,
    /// The size of the record batch in the request.
    pub batch_bytes: usize,
    /// The byte position of the partition's error code in the response.
    error_code_position: usize,
}

impl ProduceFrame {
    /// Encodes a request in a version that `client`'s broker supports. `acks` is -1, 0 or 1, as in Kafka.
    pub fn new(
        client: &Client,
        topic: &str,
        partition: i32,
        acks: i16,
        batch: &Bytes,
    ) -> Result<ProduceFrame, BenchError> {
        let version = client.negotiate_version::<ProduceRequest>(PRODUCE_VERSION_MAX)?;
        let partition_data = vec![PartitionProduceData { index: partition, records: Some(batch.clone()) }];
        let topic_data =
            vec![TopicProduceData { name: topic.into(), partition_data, ..TopicProduceData::default() }];
        let request =
            ProduceRequest { transactional_id: None, acks, timeout_ms: PRODUCE_TIMEOUT_MS, topic_data };
        Ok(ProduceFrame {
            bytes: encode(version, 0, &request)?,
            batch_bytes: batch.len(),
            // Correlation id, topic count, name, partition count, partition number.
            error_code_position: 4 + 4 + 2 + topic.len() + 4 + 4,
        })
    }

    /// Whether the response reports no error.
    pub fn is_success(&self, response: &[u8]) -> bool {
        response.get(self.error_code_position..self.error_code_position + 2) == Some(&[0, 0])
    }

    /// Sends the request and checks that it was acknowledged.
    pub fn produce(&self, client: &mut Client) -> Result<(), BenchError> {
        client.send_frame(&self.bytes)?;
        self.receive_ack(client)
    }

    /// Waits for the next response and checks that it reports no error.
    pub fn receive_ack(&self, client: &mut Client) -> Result<(), BenchError> {
        if self.is_success(client.receive_frame()?) {
            return Ok(());
        }
        Err(BenchError::Unexpected("a Produce request failed".into()))
    }
}

/// A Fetch request for one partition, without a session.
#[derive(Debug, Clone)]
pub struct FetchFrame {
    /// The negotiated Fetch version.
    pub version: i16,
    /// The request, which callers may modify before they send it.
    pub request: FetchRequest,
}

impl FetchFrame {
    /// Creates a request in a version that `client`'s broker supports.
    pub fn new(client: &Client, topic: &str, partition: i32, offset: i64) -> Result<FetchFrame, BenchError> {
        let version = client.negotiate_version::<FetchRequest>(FETCH_VERSION_MAX)?;
        let partition = FetchPartition {
            partition,
            fetch_offset: offset,
            partition_max_bytes: 4 << 20,
            ..FetchPartition::default()
        };
        let topics =
            vec![FetchTopic { topic: topic.into(), partitions: vec![partition], ..FetchTopic::default() }];
        let request = FetchRequest { max_bytes: 4 << 20, min_bytes: 1, topics, ..FetchRequest::default() };
        Ok(FetchFrame { version, request })
    }

    /// Sets the fetch offset.
    pub fn set_offset(&mut self, offset: i64) {
        if let Some(partition) =
            self.request.topics.first_mut().and_then(|topic| topic.partitions.first_mut())
        {
            partition.fetch_offset = offset;
        }
    }
}

/// Builds a batch of `records` records with values of `value_bytes` each. The values are pseudorandom, so
/// that compression or deduplication cannot affect the result.
pub fn build_batch(records: usize, value_bytes: usize) -> Result<Bytes, BenchError> {
    let mut builder = BatchBuilder::new();
    let mut noise: u32 = 0x9e37_79b9;
    for _ in 0..records {
        let value: Vec<u8> = (0..value_bytes)
            .map(|_| {
                // Xorshift is cheap and gives the same values in every run.
                noise ^= noise << 13;
                noise ^= noise >> 17;
                noise ^= noise << 5;
                noise as u8
            })
            .collect();
        builder.push(wall_clock_ms(), None, Some(&value), &[]);
    }
    Ok(builder.build()?)
}

/// Builds a batch of 1 KiB records that is just below Kafka's default `max.message.bytes`. The output calls
/// it "1 MiB".
pub fn build_large_batch() -> Result<Bytes, BenchError> {
    build_batch(1_008, 1_024)
}

fn wall_clock_ms() -> i64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_batch_is_just_below_default_max_message_bytes() {
        let bytes = build_large_batch().unwrap().len();
        assert!((1_030_000..=1_048_588).contains(&bytes), "{bytes}");
    }

    #[test]
    fn batch_has_expected_size_and_valid_checksum() {
        let small = build_batch(1, 100).unwrap();
        assert!((160..200).contains(&small.len()), "{}", small.len());
        chronik_wire::batch::BatchView::parse(small).unwrap().verify_checksum().unwrap();
    }
}
