//! A reader that uses one fetch session (KIP-227) for all partitions. By omitting a partition from a
//! response, the broker claims that the partition is unchanged. The reader records that claim as a response
//! with the previous watermarks, unless the response continues a backlog.

use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_history::{Call, FetchArgs, FetchResult, Isolation, Operation, Status, Text};
use chronik_wire::messages::fetch::{FetchRequest, PartitionData};

use super::backlogs::Backlogs;
use super::observations::PendingOperation;
use super::requests::{self, build_fetch_topic, decode_visible_records};
use super::{Client, TopicPartition};

/// A Fetch version that uses topic IDs.
const FETCH_VERSION: i16 = 16;
const FETCH_BYTES: i32 = 256 << 10;

/// The client's state for one partition of the session.
struct SessionPartition {
    partition: TopicPartition,
    position: i64,
    /// The fetch offset last sent to the broker; `None` if the partition is not in the session yet.
    sent_position: Option<i64>,
    /// The high watermark, last stable offset and log start offset of the last response, if it was
    /// successful.
    watermarks: Option<(i64, i64, i64)>,
}

impl SessionPartition {
    fn record_invocation(&self, client: &Client, wait_ms: u64) -> PendingOperation {
        let args = FetchArgs {
            offset: self.position,
            consistency: self.partition.consistency,
            max_wait_ms: wait_ms,
            ..FetchArgs::default()
        };
        let key: &Text = &self.partition.key;
        client.record_invocation(client.home.unwrap_or_default(), key, Operation::Fetch(Call::new(args)))
    }

    fn record_response(
        &mut self,
        client: &Client,
        pending: &PendingOperation,
        data: &PartitionData,
        is_full: bool,
    ) {
        let (records, next) = decode_visible_records(data, self.position);
        let status = if data.error_code.is_none() { Status::Ok } else { Status::Fail };
        let result = FetchResult {
            hw: Some(data.high_watermark),
            lso: Some(data.last_stable_offset),
            log_start: Some(data.log_start_offset),
            records,
            next,
            size_limited: is_full && data.records.is_empty(),
            ..FetchResult::default()
        };
        client.record_completion(pending, data.error_code.0, status, |operation| {
            if let Operation::Fetch(call) = operation {
                call.result = Some(result);
            }
        });
        self.watermarks = None;
        if data.error_code.is_none() {
            self.watermarks = Some((data.high_watermark, data.last_stable_offset, data.log_start_offset));
            client.workload.observations.record_end_offset(&self.partition, data.high_watermark);
            self.position = next.unwrap_or(self.position).max(self.position);
        }
    }

    fn record_omitted_from_response(&self, client: &Client, pending: &PendingOperation, is_full: bool) {
        let Some((hw, lso, log_start)) = self.watermarks else {
            // After an error there are no previous watermarks to repeat.
            return client.record_completion(pending, 0, Status::Info, |_| ());
        };
        let result = FetchResult {
            hw: Some(hw),
            lso: Some(lso),
            log_start: Some(log_start),
            size_limited: is_full,
            ..FetchResult::default()
        };
        client.record_completion(pending, 0, Status::Ok, |operation| {
            if let Operation::Fetch(call) = operation {
                call.result = Some(result);
            }
        });
    }
}

/// Repeatedly fetches all partitions from the client's home node in one session.
pub(super) async fn poll_with_fetch_session(client: Client, partitions: Rc<[TopicPartition]>) {
    let Some(home) = client.home else { return };
    let (mut session, mut epoch) = (0, 0);
    let (mut states, mut backlogs) = (initial_states(&partitions), Backlogs::default());
    while !client.is_closing() {
        for state in &mut states {
            // The position advances like a consumer's, and sometimes jumps to the highest end offset that any
            // client has seen.
            if client.random.chance(500) {
                state.position = client.workload.observations.observed_end_offset(&state.partition);
            }
        }
        let wait_ms = if client.random.chance(300) { client.random.below(400) } else { 0 };
        let changed: Vec<_> =
            states.iter().filter(|state| epoch == 0 || state.sent_position != Some(state.position)).collect();
        let topics =
            changed.iter().map(|state| build_fetch_topic(&state.partition, state.position)).collect();
        let request = FetchRequest {
            max_wait_ms: wait_ms as i32,
            min_bytes: 1,
            max_bytes: FETCH_BYTES,
            session_id: session,
            session_epoch: epoch,
            topics,
            ..FetchRequest::default()
        };
        let pending: Vec<PendingOperation> =
            states.iter().map(|state| state.record_invocation(&client, wait_ms)).collect();
        let response = client.send_request(home, false, FETCH_VERSION, &request).await.ok();
        let Some(response) = response.filter(|response| response.error_code.is_none()) else {
            pending.iter().for_each(|pending| client.record_completion(pending, 0, Status::Info, |_| ()));
            (session, epoch, states) = (0, 0, initial_states(&partitions));
            client.back_off().await;
            continue;
        };
        session = response.session_id;
        epoch = if session == 0 { 0 } else { epoch + 1 };
        let mut returned: BTreeMap<(u128, i32), PartitionData> = response
            .responses
            .into_iter()
            .flat_map(|topic| {
                let id = topic.topic_id.0;
                topic.partitions.into_iter().map(move |data| ((id, data.partition_index), data))
            })
            .collect();
        let record_bytes = returned.values().map(|data| data.records.len()).sum();
        let is_full = client.workload.size_limits.may_exclude_batch(
            record_bytes,
            FETCH_BYTES as usize,
            requests::FETCH_BYTES as usize,
        );
        let mut is_continuing = false;
        for SessionPartition { partition, position, .. } in &states {
            if let Some(data) = returned.get(&(partition.topic_id.0, partition.index)) {
                is_continuing |=
                    backlogs.record((home, partition), *position, Isolation::ReadUncommitted, data);
            }
        }
        for (state, pending) in states.iter_mut().zip(&pending) {
            state.sent_position = Some(state.position);
            match returned.remove(&(state.partition.topic_id.0, state.partition.index)) {
                Some(data) => state.record_response(&client, pending, &data, is_full),
                None if is_continuing => client.record_completion(pending, 0, Status::Info, |_| ()),
                None => state.record_omitted_from_response(&client, pending, is_full),
            }
        }
        client.pause_between_requests().await;
    }
}

fn initial_states(partitions: &[TopicPartition]) -> Vec<SessionPartition> {
    partitions
        .iter()
        .map(|partition| SessionPartition {
            partition: partition.clone(),
            position: 0,
            sent_position: None,
            watermarks: None,
        })
        .collect()
}
