//! Reads one partition from its leader with Kafka requests that are authorized with the HTTP client's ACLs.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use bytes::Bytes;
use chronik_wire::batch::{BatchError, BatchView, Record, RecordStream, split_batches};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use chronik_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use chronik_wire::types::NodeId;
use tokio::task::coop::consume_budget;

use crate::context::RequestContext;
use crate::response::HttpError;
use crate::{limits, partitions};

/// The last Fetch version that identifies topics by name.
const FETCH_VERSION: i16 = 12;
const LIST_OFFSETS_VERSION: i16 = 7;
const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;
pub(super) const LATEST: i64 = -1;
pub(super) const EARLIEST: i64 = -2;

/// Receives a record and whether it is a transaction marker. Returns `Break` to stop reading.
pub(super) trait RecordCallback: AsyncFnMut(&Record, bool) -> ControlFlow<()> {}
impl<F: AsyncFnMut(&Record, bool) -> ControlFlow<()>> RecordCallback for F {}

pub(super) struct LogReader<'a> {
    context: &'a RequestContext<'a>,
    topic: &'a str,
    partition: i32,
    pub(super) leader: NodeId,
}

/// The position that a read has reached.
pub(super) struct ReadProgress {
    pub(super) next_offset: i64,
    /// Explains why the read stopped early: a batch could not be decoded, or the byte limit was reached.
    pub(super) note: Option<String>,
    bytes: usize,
}

impl<'a> LogReader<'a> {
    pub(super) fn new(
        context: &'a RequestContext<'a>,
        topic: &'a str,
        partition: i64,
    ) -> Result<LogReader<'a>, HttpError> {
        let count = context.authorized_topic(topic)?.partitions.len();
        let error_for = |code| context.http_error(code, &format!("partition {partition} of topic {topic}"));
        let partition = i32::try_from(partition).ok().filter(|partition| (*partition as usize) < count);
        let partition = partition.ok_or_else(|| error_for(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION))?;
        let (leader, _) = partitions::leader_replica(context, topic, partition)
            .ok_or_else(|| error_for(ErrorCode::LEADER_NOT_AVAILABLE))?;
        Ok(LogReader { context, topic, partition, leader })
    }

    /// Creates a reader for a partition whose leader the caller has already looked up.
    pub(super) fn with_leader(
        context: &'a RequestContext<'a>,
        topic: &'a str,
        partition: i32,
        leader: NodeId,
    ) -> LogReader<'a> {
        LogReader { context, topic, partition, leader }
    }

    /// Returns the range from the log start offset to the high watermark.
    pub(super) async fn offset_range(&self) -> Result<Range<i64>, HttpError> {
        Ok(self.offset_for_timestamp(EARLIEST).await?..self.offset_for_timestamp(LATEST).await?)
    }

    /// Returns the first offset whose timestamp is at least `timestamp`, or a negative value if there is
    /// none. [`EARLIEST`] and [`LATEST`] select the log start offset and the high watermark.
    pub(super) async fn offset_for_timestamp(&self, timestamp: i64) -> Result<i64, HttpError> {
        let mut results =
            list_offsets(self.context, self.leader, self.topic, &[self.partition], timestamp).await?;
        let result = results.remove(&self.partition).unwrap_or(Err(ErrorCode::UNKNOWN_SERVER_ERROR));
        result.or_else(|code| self.check_error_code(code).map(|()| -1))
    }

    /// Passes the records in `offsets` to `on_record`. Stops early if the callback returns `Break`, a batch
    /// cannot be decoded, or more than [`limits::READ_BYTES_MAX`] bytes have been read.
    pub(super) async fn read(
        &self,
        offsets: Range<i64>,
        on_record: &mut impl RecordCallback,
    ) -> Result<ReadProgress, HttpError> {
        let mut progress = ReadProgress { next_offset: offsets.start, note: None, bytes: 0 };
        while progress.next_offset < offsets.end {
            let from = progress.next_offset;
            let batches = self.fetch(from).await?;
            if progress.process_batches(self.context, batches, offsets.end, on_record).await.is_break()
                || progress.next_offset == from
            {
                break;
            }
        }
        Ok(progress)
    }

    pub(super) async fn fetch(&self, fetch_offset: i64) -> Result<Bytes, HttpError> {
        Ok(self.send_fetch(fetch_offset, limits::FETCH_BYTES, READ_UNCOMMITTED).await?.records.to_bytes())
    }

    /// Whether a consumer with `read_committed` receives the record at `offset` now.
    pub(super) async fn is_committed(&self, offset: i64) -> Result<bool, HttpError> {
        // The response has the first batch whatever its size, unless that is beyond the last stable offset.
        let result = self.send_fetch(offset, 1, READ_COMMITTED).await?;
        let Some(Ok(batch)) = split_batches(result.records.to_bytes()).next() else { return Ok(false) };
        let header = batch.header();
        let mut aborted = result.aborted_transactions.iter().flatten();
        Ok(!header.attributes.is_transactional()
            || !aborted.any(|found| found.producer_id == header.producer_id && found.first_offset <= offset))
    }

    async fn send_fetch(
        &self,
        fetch_offset: i64,
        partition_max_bytes: i32,
        isolation_level: i8,
    ) -> Result<PartitionData, HttpError> {
        let partition = self.partition;
        let partitions =
            vec![FetchPartition { partition, fetch_offset, partition_max_bytes, ..Default::default() }];
        let topics = vec![FetchTopic { topic: self.topic.to_owned(), partitions, ..FetchTopic::default() }];
        let request = FetchRequest { topics, isolation_level, ..FetchRequest::default() };
        let mut response = self.context.send_request(self.leader, FETCH_VERSION, &request).await?;
        self.check_error_code(response.error_code)?;
        let result =
            response.responses.pop().and_then(|mut topic| topic.partitions.pop()).unwrap_or_default();
        self.check_error_code(result.error_code).map(|()| result)
    }

    fn check_error_code(&self, code: ErrorCode) -> Result<(), HttpError> {
        self.context.check_error_code(code, &format!("records of topic {}", self.topic))
    }
}

/// Decompresses the records of a batch one at a time.
pub(super) fn stream_records(
    context: &RequestContext<'_>,
    batch: &BatchView,
) -> Result<RecordStream, BatchError> {
    RecordStream::new(batch, context.state().config.memory.record_bytes_max(batch.bytes().len()))
}

/// Sends one ListOffsets request, and returns the offset or the error of each partition.
pub(super) async fn list_offsets(
    context: &RequestContext<'_>,
    leader: NodeId,
    topic: &str,
    partitions: &[i32],
    timestamp: i64,
) -> Result<BTreeMap<i32, Result<i64, ErrorCode>>, HttpError> {
    let partition =
        |index: &i32| ListOffsetsPartition { partition_index: *index, timestamp, ..Default::default() };
    let topics = vec![ListOffsetsTopic {
        name: topic.to_owned(),
        partitions: partitions.iter().map(partition).collect(),
    }];
    let request = ListOffsetsRequest { topics, ..ListOffsetsRequest::default() };
    let response = context.send_request(leader, LIST_OFFSETS_VERSION, &request).await?;
    let results = response.topics.into_iter().flat_map(|topic| topic.partitions).map(|result| {
        let offset = if result.error_code.is_error() { Err(result.error_code) } else { Ok(result.offset) };
        (result.partition_index, offset)
    });
    Ok(results.collect())
}

impl ReadProgress {
    async fn process_batches(
        &mut self,
        context: &RequestContext<'_>,
        batches: Bytes,
        end: i64,
        on_record: &mut impl RecordCallback,
    ) -> ControlFlow<()> {
        for batch in split_batches(batches).map_while(Result::ok) {
            let (first, last) = (batch.header().base_offset.0, batch.header().last_offset().0);
            if first >= end {
                self.next_offset = end;
                break;
            }
            match self.process_records(context, &batch, on_record).await {
                Ok(flow) => flow?,
                Err(error) => self.note = Some(format!("skipped offsets {first} to {last}: {error}")),
            }
            self.next_offset = last + 1;
            if self.bytes > limits::READ_BYTES_MAX && self.next_offset < end {
                self.note = Some(format!("reading stopped after {} MiB, at offset {last}", self.bytes >> 20));
            }
            if self.note.is_some() {
                return ControlFlow::Break(());
            }
        }
        ControlFlow::Continue(())
    }

    async fn process_records(
        &mut self,
        context: &RequestContext<'_>,
        batch: &BatchView,
        on_record: &mut impl RecordCallback,
    ) -> Result<ControlFlow<()>, BatchError> {
        for record in stream_records(context, batch)? {
            consume_budget().await;
            let record = record?;
            self.bytes += record.key.iter().chain(&record.value).map(Bytes::len).sum::<usize>();
            if record.offset.0 >= self.next_offset {
                self.next_offset = record.offset.0 + 1;
                if on_record(&record, batch.header().attributes.is_control()).await.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}
