//! What a client asks of a log at one node: records, offsets, the ends of epochs. Each answer is written down.

use chronik_history::{
    AssignArgs, Call, EpochEndArgs, EpochEndResult, FetchArgs, FetchResult, Isolation, LATEST, ListArgs,
    ListResult, Operation, Record, Status,
};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::fetch::PartitionData;
use chronik_wire::types::NodeId;

use super::admin::CHURNED_TOPIC;
use super::observations::PendingOperation;
use super::requests::{
    FETCH_VERSIONS, LIST_OFFSETS_VERSION, OFFSET_FOR_LEADER_EPOCH_VERSION, fetch_request,
    list_offsets_request, offset_for_leader_epoch_request, visible_records,
};
use super::{Client, TopicPartition};

/// The longest a node may wait in the read gate, in milliseconds.
const GATE_CAP_MS: u64 = 5_000;
/// Bound of a request that only waits in the read gate.
const GATED_BOUND_MS: u64 = GATE_CAP_MS + 500;

/// What a successful fetch brought.
pub(super) struct FetchOutcome {
    pub(super) records: Vec<Record>,
    pub(super) next: i64,
    pub(super) high_watermark: i64,
    /// The replica that the broker prefers for this reader (KIP-392).
    pub(super) preferred: Option<NodeId>,
}

impl Client {
    /// Fetches once, now and then committed records alone, and writes down what came.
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

    /// The same with an isolation of the caller's choice.
    pub(super) async fn fetch_with_isolation(
        &self,
        partition: &TopicPartition,
        node: NodeId,
        offset: i64,
        wait_ms: u64,
        rack: &str,
        isolation: Isolation,
    ) -> Result<FetchOutcome, ErrorCode> {
        let args = FetchArgs { offset, max_wait_ms: wait_ms, isolation, ..FetchArgs::default() };
        let pending = self.record_invocation(node, &partition.key, Operation::Fetch(Call::new(args)));
        let mut request = fetch_request(partition, offset, wait_ms as i32, rack);
        request.isolation_level = i8::from(isolation == Isolation::ReadCommitted);
        let version = *self.random.pick(FETCH_VERSIONS).unwrap_or(&16);
        // This topic is recreated under its name, and only versions with ids say which of them is meant.
        let version = if &*partition.topic == CHURNED_TOPIC { 16 } else { version };
        let response = self.send_request(node, false, version, &request).await;
        let bound_ms =
            self.workload.observations.latency_bound_ms(&pending, wait_ms.max(GATED_BOUND_MS) + 500);
        let data = response.ok().flatten().and_then(|response| {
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
        let (records, next) = visible_records(&data, offset);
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
        self.workload.observations.confirm_end(partition, data.high_watermark);
        Ok(FetchOutcome {
            next: next.unwrap_or(offset).max(offset),
            records,
            high_watermark: data.high_watermark,
            preferred: preferred.map(NodeId),
        })
    }

    /// Asks for an offset by time and writes down what came.
    pub(super) async fn list_offset(
        &self,
        topic_partition: &TopicPartition,
        node: NodeId,
        timestamp: i64,
    ) -> Option<i64> {
        let args = ListArgs { timestamp, ..ListArgs::default() };
        let pending = self.record_invocation(node, &topic_partition.key, Operation::List(Call::new(args)));
        let response = self
            .send_request(
                node,
                false,
                LIST_OFFSETS_VERSION,
                &list_offsets_request(topic_partition, timestamp),
            )
            .await;
        let partition = response
            .ok()
            .flatten()
            .and_then(|response| response.topics.into_iter().next()?.partitions.into_iter().next());
        let response = partition.map(|found| (found.error_code, ListResult { offset: found.offset }));
        let result = self.record_gated_result(&pending, response, |operation, bound_ms, result| {
            let Operation::List(call) = operation else { return };
            call.args.bound_ms = bound_ms;
            call.result = result;
        })?;
        if timestamp == LATEST {
            self.workload.observations.confirm_end(topic_partition, result.offset);
        }
        Some(result.offset)
    }

    /// Asks where a leader epoch ends and writes down what came. False if there was no answer, or an error.
    pub(super) async fn query_epoch_end(
        &self,
        topic_partition: &TopicPartition,
        node: NodeId,
        epoch: i32,
    ) -> bool {
        let args = EpochEndArgs { epoch, ..EpochEndArgs::default() };
        let pending =
            self.record_invocation(node, &topic_partition.key, Operation::EpochEnd(Call::new(args)));
        let response = self
            .send_request(
                node,
                false,
                OFFSET_FOR_LEADER_EPOCH_VERSION,
                &offset_for_leader_epoch_request(topic_partition, epoch),
            )
            .await;
        let partition = response
            .ok()
            .flatten()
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

    /// Writes down how a request ended that only waits in the read gate. Returns the result, if it succeeded.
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

    /// Fetches with a leader epoch that may be older or newer than the broker's. The answer is not judged: nobody reads
    /// on from it.
    pub(super) async fn fetch_with_random_epochs(
        &self,
        topic_partition: &TopicPartition,
        node: NodeId,
        offset: i64,
    ) {
        let mut request = fetch_request(topic_partition, offset, 0, "");
        for partition in request.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            partition.current_leader_epoch = self.random.below(12) as i32;
            partition.last_fetched_epoch = self.random.below(12) as i32;
        }
        // The broker's counters show that it was refused.
        let _ = self.send_request(node, false, 12, &request).await;
    }

    /// Writes down that this client reads a place on from here.
    pub(super) fn record_position(&self, partition: &TopicPartition, position: i64) {
        let args = AssignArgs { position: Some(position) };
        let node = self.home.unwrap_or(NodeId(0));
        let pending = self.record_invocation(node, &partition.key, Operation::Assign(Call::new(args)));
        self.record_completion(&pending, 0, Status::Ok, |_| ());
    }
}

fn history_fetch_result(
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
