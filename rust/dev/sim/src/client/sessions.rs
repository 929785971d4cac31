//! A reader with a fetch session (KIP-227) over all partitions. A partition that an answer leaves out is claimed to be
//! unchanged, and that claim is written down as an answer.

use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_history::{Call, FetchArgs, FetchResult, Operation, Status, Text};
use chronik_wire::messages::fetch::{FetchRequest, PartitionData};

use super::observations::Pending;
use super::requests::{fetch_topic, records_of};
use super::{Client, TopicPartition};

/// A version with topic ids.
const VERSION: i16 = 16;
const FETCH_BYTES: i32 = 256 << 10;

/// What the session last said about a partition.
struct Known {
    partition: TopicPartition,
    position: i64,
    /// As sent to the broker last; `None` if it does not know the partition.
    sent: Option<i64>,
    watermarks: Option<(i64, i64, i64)>,
}

impl Known {
    fn begin(&self, client: &Client, wait_ms: u64) -> Pending {
        let args = FetchArgs { offset: self.position, max_wait_ms: wait_ms, ..FetchArgs::default() };
        let key: &Text = &self.partition.key;
        client.invoked(client.home.unwrap_or_default(), key, Operation::Fetch(Call::new(args)))
    }

    fn take(&mut self, client: &Client, pending: &Pending, data: &PartitionData) {
        let (records, next) = records_of(data, self.position);
        let status = if data.error_code.is_none() { Status::Ok } else { Status::Fail };
        let result = FetchResult {
            hw: Some(data.high_watermark),
            lso: Some(data.last_stable_offset),
            log_start: Some(data.log_start_offset),
            records,
            next,
            ..FetchResult::default()
        };
        client.returned(pending, data.error_code.0, status, |operation| {
            if let Operation::Fetch(call) = operation {
                call.result = Some(result);
            }
        });
        self.watermarks = None;
        if data.error_code.is_none() {
            self.watermarks = Some((data.high_watermark, data.last_stable_offset, data.log_start_offset));
            client.crowd.observations.prove_end(&self.partition, data.high_watermark);
            self.position = next.unwrap_or(self.position).max(self.position);
        }
    }

    fn take_unchanged(&self, client: &Client, pending: &Pending) {
        let Some((hw, lso, log_start)) = self.watermarks else {
            // After an error the session has no watermarks that could be unchanged.
            return client.returned(pending, 0, Status::Info, |_| ());
        };
        let result = FetchResult {
            hw: Some(hw),
            lso: Some(lso),
            log_start: Some(log_start),
            ..FetchResult::default()
        };
        client.returned(pending, 0, Status::Ok, |operation| {
            if let Operation::Fetch(call) = operation {
                call.result = Some(result);
            }
        });
    }
}

/// Watches the ends of all partitions at one node in one session.
pub(super) async fn watch_all(client: Client, partitions: Rc<[TopicPartition]>) {
    let Some(home) = client.home else { return };
    let (mut session, mut epoch) = (0, 0);
    let mut known = fresh(&partitions);
    while !client.is_closing() {
        for one in &mut known {
            // The session moves on as a consumer does, and jumps to the proved end now and then.
            if client.random.chance(500) {
                one.position = client.crowd.observations.proved_end(&one.partition);
            }
        }
        let wait_ms = if client.random.chance(300) { client.random.below(400) } else { 0 };
        let changed: Vec<_> =
            known.iter().filter(|one| epoch == 0 || one.sent != Some(one.position)).collect();
        let topics = changed.iter().map(|one| fetch_topic(&one.partition, one.position)).collect();
        let request = FetchRequest {
            max_wait_ms: wait_ms as i32,
            min_bytes: 1,
            max_bytes: FETCH_BYTES,
            session_id: session,
            session_epoch: epoch,
            topics,
            ..FetchRequest::default()
        };
        let pending: Vec<Pending> = known.iter().map(|one| one.begin(&client, wait_ms)).collect();
        let response = client.send_request(home, false, VERSION, &request).await.ok().flatten();
        let Some(response) = response.filter(|response| response.error_code.is_none()) else {
            pending.iter().for_each(|pending| client.returned(pending, 0, Status::Info, |_| ()));
            (session, epoch, known) = (0, 0, fresh(&partitions));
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
        for (one, pending) in known.iter_mut().zip(&pending) {
            one.sent = Some(one.position);
            match returned.remove(&(one.partition.id.0, one.partition.partition)) {
                Some(data) => one.take(&client, pending, &data),
                None => one.take_unchanged(&client, pending),
            }
        }
        client.pause().await;
    }
}

fn fresh(partitions: &[TopicPartition]) -> Vec<Known> {
    partitions
        .iter()
        .map(|partition| Known { partition: partition.clone(), position: 0, sent: None, watermarks: None })
        .collect()
}
