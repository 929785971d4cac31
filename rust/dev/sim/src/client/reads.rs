//! A client's read requests to one node: Fetch, ListOffsets and OffsetForLeaderEpoch. The responses are
//! recorded in the history.

use chronik_history::{
    AssignArgs, Call, Consistency, EpochEndArgs, EpochEndResult, FetchArgs, FetchResult, Isolation, LATEST,
    ListArgs, ListResult, Operation, Record, Status,
};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::fetch::PartitionData;
use chronik_wire::types::NodeId;

use super::admin::CHURNED_TOPIC;
use super::observations::PendingOperation;
use super::requests::{
    FETCH_VERSIONS, LIST_OFFSETS_VERSION, OFFSET_FOR_LEADER_EPOCH_VERSION, build_fetch_request,
    build_list_offsets_request, build_offset_for_leader_epoch_request, decode_visible_records,
};
use super::{Client, TopicPartition};

/// Maximum time for which a request waits at the read gate, where a replica confirms that it is up to date
/// before it serves a read, in milliseconds.
const GATE_CAP_MS: u64 = 5_000;
/// Latency bound of a request that waits only at the read gate, in milliseconds.
const GATED_BOUND_MS: u64 = GATE_CAP_MS + 500;

/// Returns the latency bound of a fetch, in milliseconds. However small its `max_wait_ms`, a fetch may wait at
/// the read gate for [`GATE_CAP_MS`]. The long poll runs concurrently.
pub(super) fn fetch_bound_ms(wait_ms: u64) -> u64 {
    wait_ms.max(GATED_BOUND_MS) + 500
}

/// The result of a successful fetch.
pub(super) struct FetchOutcome {
    pub(super) records: Vec<Record>,
    pub(super) next: i64,
    pub(super) high_watermark: i64,
    /// The preferred read replica that the broker returned (KIP-392).
    pub(super) preferred: Option<NodeId>,
}

/// The parameters of a fetch.
#[derive(Clone, Copy)]
pub(super) struct FetchOptions<'a> {
    pub(super) wait_ms: u64,
    pub(super) rack: &'a str,
    pub(super) isolation: Isolation,
    pub(super) version: i16,
}

impl Client {
    /// Fetches once with a random isolation level, and records the result.
    pub(super) async fn fetch(
        &self,
        partition: &TopicPartition,
        node: NodeId,
        offset: i64,
        wait_ms: u64,
        rack: &str,
    ) -> Result<FetchOutcome, ErrorCode> {
        let isolation =
            if self.random.chance(300) { Isolation::ReadCommitted } else { Isolation::ReadUncommitted };
        self.fetch_with_isolation(partition, node, offset, wait_ms, rack, isolation).await
    }

    /// Fetches once with the given isolation level, and records the result.
    pub(super) async fn fetch_with_isolation(
        &self,
        partition: &TopicPartition,
        node: NodeId,
        offset: i64,
        wait_ms: u64,
        rack: &str,
        isolation: Isolation,
    ) -> Result<FetchOutcome, ErrorCode> {
        let version = *self.random.pick(FETCH_VERSIONS).unwrap_or(&16);
        // This topic is recreated under the same name, so only its topic ID identifies it.
        let version = if &*partition.topic == CHURNED_TOPIC { 16 } else { version };
        self.fetch_with_options(partition, node, offset, FetchOptions { wait_ms, rack, isolation, version })
            .await
    }

    /// Fetches once, and records the result.
    pub(super) async fn fetch_with_options(
        &self,
        partition: &TopicPartition,
        node: NodeId,
        offset: i64,
        FetchOptions { wait_ms, rack, isolation, version }: FetchOptions<'_>,
    ) -> Result<FetchOutcome, ErrorCode> {
        let consistency = partition.consistency;
        let known_end = self.workload.observations.observed_end_offset(partition);
        let args = FetchArgs { offset, max_wait_ms: wait_ms, isolation, consistency, ..FetchArgs::default() };
        let pending = self.record_invocation(node, &partition.key, Operation::Fetch(Call::new(args)));
        let mut request = build_fetch_request(partition, offset, wait_ms as i32, rack);
        request.isolation_level = i8::from(isolation == Isolation::ReadCommitted);
        let response = self.send_request(node, false, version, &request).await;
        let bound_ms = self.workload.observations.latency_bound_ms(&pending, fetch_bound_ms(wait_ms));
        let data = response.ok().and_then(|response| {
            if response.error_code.is_error() {
                return None;
            }
            response.responses.into_iter().next()?.partitions.into_iter().next()
        });
        let Some(data) = data else {
            self.record_completion(&pending, 0, Status::Info, |_| ());
            return Err(ErrorCode::NETWORK_EXCEPTION);
        };
        let error = data.error_code;
        let (records, next) = decode_visible_records(&data, offset);
        let preferred = (data.preferred_read_replica >= 0).then_some(data.preferred_read_replica);
        let status = if error.is_none() { Status::Ok } else { Status::Fail };
        self.record_completion(&pending, error.0, status, |operation| {
            let Operation::Fetch(call) = operation else { return };
            call.args.bound_ms = bound_ms;
            call.result = Some(history_fetch_result(&data, records.clone(), next, preferred));
        });
        if error.is_error() {
            return Err(error);
        }
        self.workload.observations.record_end_offset(partition, data.high_watermark);
        self.workload.observations.advancing_fetches.update(|count| count + u64::from(next > Some(offset)));
        if preferred.is_none() && data.high_watermark < known_end {
            match consistency {
                Consistency::Linearizable => {}
                Consistency::Tail => self.workload.observations.record_rare_path("stale_tail_fetches"),
                Consistency::Local => self.workload.observations.record_rare_path("stale_local_fetches"),
            }
        }
        Ok(FetchOutcome {
            next: next.unwrap_or(offset).max(offset),
            records,
            high_watermark: data.high_watermark,
            preferred: preferred.map(NodeId),
        })
    }

    /// Sends a ListOffsets request and records the result. Returns `None` if the request fails.
    pub(super) async fn list_offset(
        &self,
        topic_partition: &TopicPartition,
        node: NodeId,
        timestamp: i64,
    ) -> Option<i64> {
        let args = ListArgs { timestamp, consistency: topic_partition.consistency, ..ListArgs::default() };
        let pending = self.record_invocation(node, &topic_partition.key, Operation::List(Call::new(args)));
        let response = self
            .send_request(
                node,
                false,
                LIST_OFFSETS_VERSION,
                &build_list_offsets_request(topic_partition, timestamp),
            )
            .await;
        let partition = response
            .ok()
            .and_then(|response| response.topics.into_iter().next()?.partitions.into_iter().next());
        let response = partition.map(|found| (found.error_code, ListResult { offset: found.offset }));
        let result = self.record_gated_result(&pending, response, |operation, bound_ms, result| {
            let Operation::List(call) = operation else { return };
            call.args.bound_ms = bound_ms;
            call.result = result;
        })?;
        if timestamp == LATEST {
            self.workload.observations.record_end_offset(topic_partition, result.offset);
        }
        Some(result.offset)
    }

    /// Sends an OffsetForLeaderEpoch request and records the result. Returns whether the request succeeded.
    pub(super) async fn query_epoch_end(
        &self,
        topic_partition: &TopicPartition,
        node: NodeId,
        epoch: i32,
    ) -> bool {
        let args =
            EpochEndArgs { epoch, consistency: topic_partition.consistency, ..EpochEndArgs::default() };
        let pending =
            self.record_invocation(node, &topic_partition.key, Operation::EpochEnd(Call::new(args)));
        let response = self
            .send_request(
                node,
                false,
                OFFSET_FOR_LEADER_EPOCH_VERSION,
                &build_offset_for_leader_epoch_request(topic_partition, epoch),
            )
            .await;
        let partition = response
            .ok()
            .and_then(|response| response.topics.into_iter().next()?.partitions.into_iter().next());
        let response = partition.map(|found| {
            let result = EpochEndResult { epoch: found.leader_epoch, offset: found.end_offset };
            (found.error_code, result)
        });
        let result = self.record_gated_result(&pending, response, |operation, bound_ms, result| {
            let Operation::EpochEnd(call) = operation else { return };
            call.args.bound_ms = bound_ms;
            call.result = result;
        });
        result.is_some()
    }

    /// Records the outcome of a request that waits only at the read gate. Returns the result if the request
    /// succeeded.
    fn record_gated_result<T: Clone>(
        &self,
        pending: &PendingOperation,
        response: Option<(ErrorCode, T)>,
        set_result: impl FnOnce(&mut Operation, Option<u64>, Option<T>),
    ) -> Option<T> {
        let bound_ms = self.workload.observations.latency_bound_ms(pending, GATED_BOUND_MS);
        let Some((error, result)) = response else {
            self.record_completion(pending, 0, Status::Info, |_| ());
            return None;
        };
        let (status, result) =
            if error.is_none() { (Status::Ok, Some(result)) } else { (Status::Fail, None) };
        self.record_completion(pending, error.0, status, |operation| {
            set_result(operation, bound_ms, result.clone())
        });
        result
    }

    /// Fetches with random leader epochs, which may be older or newer than the broker's, to exercise epoch
    /// validation. The response is not recorded, because no client continues from it.
    pub(super) async fn fetch_with_random_epochs(
        &self,
        topic_partition: &TopicPartition,
        node: NodeId,
        offset: i64,
    ) {
        // The rack keeps a recorded fetch from continuing this read.
        let mut request = build_fetch_request(topic_partition, offset, 0, "nowhere");
        for partition in request.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            partition.current_leader_epoch = self.random.below(12) as i32;
            partition.last_fetched_epoch = self.random.below(12) as i32;
        }
        // Rejections show up in the broker's counters.
        let _ = self.send_request(node, false, 12, &request).await;
    }

    /// Records that this client continues to read a partition from `position`.
    pub(super) fn record_position(&self, partition: &TopicPartition, position: i64) {
        let args = AssignArgs { position: Some(position) };
        let node = self.home.unwrap_or(NodeId(0));
        let pending = self.record_invocation(node, &partition.key, Operation::Assign(Call::new(args)));
        self.record_completion(&pending, 0, Status::Ok, |_| ());
    }
}

pub(super) fn history_fetch_result(
    data: &PartitionData,
    records: Vec<Record>,
    next: Option<i64>,
    preferred: Option<i32>,
) -> FetchResult {
    FetchResult {
        hw: Some(data.high_watermark),
        lso: Some(data.last_stable_offset),
        log_start: Some(data.log_start_offset),
        records,
        next,
        preferred,
        ..FetchResult::default()
    }
}
