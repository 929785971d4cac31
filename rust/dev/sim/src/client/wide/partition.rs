//! A wide reader's state for one partition, and the recording of that partition's results in the history.

use chronik_history::{Call, EARLIEST, FetchArgs, FetchResult, Isolation, Operation, Status};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::fetch::PartitionData;
use chronik_wire::types::NodeId;

use super::request::FetchOptions;
use crate::client::observations::PendingOperation;
use crate::client::reads::history_fetch_result;
use crate::client::requests::decode_visible_records;
use crate::client::{Client, TopicPartition};

/// Maximum number of records before the observed end offset at which a reader starts.
const BACKLOG_RECORDS_MAX: u64 = 30;
/// Number of consecutive unchanged results after which a partition counts as idle.
const IDLE_AFTER_RESULTS: usize = 10;

/// The offsets in a successful result.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Watermarks {
    high_watermark: i64,
    last_stable_offset: i64,
    log_start: i64,
}

impl Watermarks {
    /// Returns the watermarks of a result, or `None` if it is an error.
    pub(super) fn of(data: &PartitionData) -> Option<Watermarks> {
        data.error_code.is_none().then_some(Watermarks {
            high_watermark: data.high_watermark,
            last_stable_offset: data.last_stable_offset,
            log_start: data.log_start_offset,
        })
    }

    /// Returns the offset below which an isolation level may read.
    pub(super) fn end(self, isolation: Isolation) -> i64 {
        match isolation {
            Isolation::ReadUncommitted => self.high_watermark,
            Isolation::ReadCommitted => self.last_stable_offset,
        }
    }
}

/// What a response contains for one partition.
pub(super) struct PartitionResult<'a> {
    /// `None` if the response omits the partition.
    pub(super) data: Option<&'a PartitionData>,
    pub(super) size_limited: bool,
    pub(super) bound_ms: Option<u64>,
}

/// A partition that a wide reader fetches.
pub(super) struct AssignedPartition {
    pub(super) partition: TopicPartition,
    position: i64,
    /// The fetch offset that the broker has; `None` if the partition is not in the session yet.
    sent_position: Option<i64>,
    /// The watermarks last sent; `None` before the first result and after an error.
    watermarks: Option<Watermarks>,
    has_failed: bool,
    /// Number of consecutive results that repeated the watermarks.
    unchanged_results: usize,
    /// Number of consecutive results without records although the position was below the end.
    deferred_results: usize,
    /// When the first of the consecutive responses that have left the partition out arrived, in microseconds.
    left_out_since_us: Option<u64>,
}

impl AssignedPartition {
    pub(super) fn new(client: &Client, partition: &TopicPartition) -> AssignedPartition {
        AssignedPartition {
            partition: partition.clone(),
            position: draw_position_near_end(client, partition),
            sent_position: None,
            watermarks: None,
            has_failed: false,
            unchanged_results: 0,
            deferred_results: 0,
            left_out_since_us: None,
        }
    }

    pub(super) fn position(&self) -> i64 {
        self.position
    }

    pub(super) fn is_new(&self) -> bool {
        self.sent_position.is_none()
    }

    /// Whether an incremental request must list the partition.
    pub(super) fn has_moved(&self) -> bool {
        self.sent_position != Some(self.position)
    }

    pub(super) fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Whether the last result repeated the watermarks of the one before.
    pub(super) fn is_unchanged(&self) -> bool {
        self.unchanged_results > 0
    }

    pub(super) fn high_watermark(&self) -> Option<i64> {
        self.watermarks.map(|watermarks| watermarks.high_watermark)
    }

    /// Whether the node has reported records at the position.
    pub(super) fn has_backlog(&self, isolation: Isolation) -> bool {
        self.watermarks.is_some_and(|watermarks| self.position < watermarks.end(isolation))
    }

    /// Discards what earlier responses have shown, because their session has ended.
    pub(super) fn forget_responses(&mut self) {
        (self.sent_position, self.watermarks, self.left_out_since_us) = (None, None, None);
        (self.unchanged_results, self.deferred_results) = (0, 0);
    }

    /// Moves to a random position. The observed end offset may be beyond the log of a lagging replica.
    pub(super) async fn seek(&mut self, client: &Client, node: NodeId) {
        let end = client.workload.observations.observed_end_offset(&self.partition);
        self.position = match client.random.below(20) {
            0 => end + 1_000,
            1 => client.list_offset(&self.partition, node, EARLIEST).await.unwrap_or(self.position),
            2..10 => draw_position_near_end(client, &self.partition),
            _ => end,
        };
        client.workload.observations.record_rare_path("wide_reader_seeks");
    }

    pub(super) fn record_invocation(
        &self,
        client: &Client,
        node: NodeId,
        options: &FetchOptions,
    ) -> PendingOperation {
        let args = FetchArgs {
            offset: self.position,
            isolation: options.isolation,
            consistency: self.partition.consistency,
            max_wait_ms: options.wait_ms,
            ..FetchArgs::default()
        };
        client.record_invocation(node, &self.partition.key, Operation::Fetch(Call::new(args)))
    }

    /// Records no read for a partition that a continuing response omits. `sent_us` is set unless the omission can also
    /// mean that the partition is unchanged. No partition is left out for longer than the request's `wait_ms`.
    pub(super) fn record_left_out(
        &mut self,
        client: &Client,
        pending: &PendingOperation,
        sent_us: Option<u64>,
        wait_ms: u64,
    ) {
        let observations = &client.workload.observations;
        (self.sent_position, self.unchanged_results) = (Some(self.position), 0);
        client.record_completion(pending, 0, Status::Info, |_| ());
        let Some(sent_us) = sent_us else { return };
        observations.record_rare_path("partitions_left_out");
        let since_us = *self.left_out_since_us.get_or_insert(client.workload.env.now_us());
        if sent_us > since_us + observations.on_slowest_clock((wait_ms + 1) * 1_000) {
            client.report_violation(&format!(
                "{} is left out for longer than {wait_ms} ms",
                self.partition.key
            ));
        }
    }

    /// Records the partition's result in the history, and advances the position.
    pub(super) fn record_result(
        &mut self,
        client: &Client,
        pending: &PendingOperation,
        result: &PartitionResult<'_>,
        isolation: Isolation,
    ) {
        let observations = &client.workload.observations;
        (self.sent_position, self.left_out_since_us) = (Some(self.position), None);
        let (error, fetched) = match (result.data, self.watermarks) {
            (Some(data), _) => {
                let (records, next) = decode_visible_records(data, self.position);
                (data.error_code, history_fetch_result(data, records, next, None))
            }
            (None, Some(watermarks)) => {
                observations.record_rare_path("session_partitions_omitted");
                (ErrorCode::NONE, unchanged_result(watermarks))
            }
            // `WideResponse` has reported this omission.
            (None, None) => return client.record_completion(pending, 0, Status::Info, |_| ()),
        };
        self.update(client, result.data.map_or(self.watermarks, Watermarks::of), fetched.next, isolation);
        if error == ErrorCode::OFFSET_OUT_OF_RANGE {
            self.position = observations.observed_end_offset(&self.partition);
        }
        let status = if error.is_none() { Status::Ok } else { Status::Fail };
        client.record_completion(pending, error.0, status, |operation| {
            let Operation::Fetch(call) = operation else { return };
            call.args.bound_ms = result.bound_ms;
            call.result = Some(FetchResult { size_limited: result.size_limited, ..fetched });
        });
    }

    /// Applies the watermarks of a result, and `next`, the offset after its last batch.
    fn update(
        &mut self,
        client: &Client,
        watermarks: Option<Watermarks>,
        next: Option<i64>,
        isolation: Isolation,
    ) {
        let observations = &client.workload.observations;
        let is_unchanged = watermarks.is_some() && watermarks == self.watermarks;
        if watermarks.is_some() && !is_unchanged && self.unchanged_results >= IDLE_AFTER_RESULTS {
            observations.record_rare_path("idle_partitions_changed");
        }
        self.unchanged_results = if is_unchanged { self.unchanged_results + 1 } else { 0 };
        (self.watermarks, self.has_failed) = (watermarks, watermarks.is_none());
        if next.is_none() && self.has_backlog(isolation) {
            self.deferred_results += 1;
            observations.record_rare_path("partitions_size_limited");
        } else {
            self.deferred_results = 0;
        }
        if let Some(high_watermark) = self.high_watermark() {
            observations.record_end_offset(&self.partition, high_watermark);
        }
        self.position = next.unwrap_or(self.position).max(self.position);
    }

    /// Checks that the session rotates its partitions (KIP-227). Each response with records moves at least one
    /// partition behind those that got none, so a partition comes first after `partition_count` responses.
    pub(super) fn check_not_starved(&self, client: &Client, partition_count: usize) {
        if self.deferred_results == 2 * partition_count + 1 {
            client.report_violation(&format!(
                "{} has a backlog, but got no records in {} consecutive responses of a session",
                self.partition.key, self.deferred_results
            ));
        }
    }
}

fn draw_position_near_end(client: &Client, partition: &TopicPartition) -> i64 {
    let end = client.workload.observations.observed_end_offset(partition);
    (end - client.random.below(BACKLOG_RECORDS_MAX).cast_signed()).max(0)
}

/// Returns the result that the omission of a partition stands for.
fn unchanged_result(watermarks: Watermarks) -> FetchResult {
    FetchResult {
        hw: Some(watermarks.high_watermark),
        lso: Some(watermarks.last_stable_offset),
        log_start: Some(watermarks.log_start),
        ..FetchResult::default()
    }
}
