//! A compacted topic that is used as a table. One client puts, overwrites and deletes keys, and a client at each node
//! repeatedly reads the whole topic. A read that takes less than `delete.retention.ms` must end with the true state.
//!
//! These operations are not part of the history, whose checker expects that no record is removed from within a log.
//! They avoid the pinned addresses, which could forward the fetches of one read to different replicas.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_wire::batch::BatchBuilder;
use chronik_wire::types::NodeId;

use super::batches::TIMESTAMP_MS;
use super::leader_cache::LeaderCache;
use super::requests::{PRODUCE_VERSION, build_fetch_request, build_produce_request};
use super::{Client, TopicPartition};

pub(super) const TABLE_TOPIC: &str = "table";
const FETCH_VERSION: i16 = 16;
const PRODUCE_TIMEOUT_MS: i32 = 2_000;
/// The number of keys at which the writer creates no further one.
const LIVE_KEYS_MAX: u64 = 30;
/// The size of a fetch, in bytes. It is small, so that compaction can run between the fetches of one read.
const FETCH_BYTES: (u64, u64) = (200, 2_000);
/// The number of pauses between fetches that add up to about `delete.retention.ms`.
const PAUSES_PER_RETENTION: u64 = 20;

/// One record of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Write {
    offset: i64,
    is_tombstone: bool,
}

#[derive(Default)]
struct KeyHistory {
    acknowledged: Vec<Write>,
    /// Whether a tombstone was sent but not acknowledged.
    may_be_deleted: bool,
}

/// The topic, and what has been written to it.
pub(super) struct Table {
    partition: TopicPartition,
    keys: RefCell<BTreeMap<Vec<u8>, KeyHistory>>,
}

impl Table {
    pub(super) fn new(partition: TopicPartition) -> Rc<Table> {
        Rc::new(Table { partition, keys: RefCell::default() })
    }

    /// Returns the offset after the last acknowledged write.
    fn acknowledged_end(&self) -> i64 {
        let keys = self.keys.borrow();
        keys.values().filter_map(|history| Some(history.acknowledged.last()?.offset + 1)).max().unwrap_or(0)
    }

    /// Describes a key that is wrong in `read`, which should have the last record of each key below the offset `end`.
    fn describe_wrong_key(&self, read: &BTreeMap<Vec<u8>, Write>, end: i64) -> Option<String> {
        self.keys.borrow().iter().find_map(|(key, history)| {
            let written = history.acknowledged.iter().rfind(|write| write.offset < end)?;
            let found = read.get(key);
            let is_right = match found.filter(|found| !found.is_tombstone) {
                Some(value) => value.offset >= written.offset,
                None => written.is_tombstone || history.may_be_deleted,
            };
            let key = String::from_utf8_lossy(key);
            (!is_right).then(|| format!("{found:?} for key {key}, whose last write is {written:?}"))
        })
    }
}

/// Writes each key a few times and then deletes it. A key is never used again.
pub(super) async fn write_table(client: Client, table: Rc<Table>) {
    let (mut live, mut leader) = (Vec::new(), LeaderCache::default());
    for number in (0_u64..).take_while(|_| !client.is_closing()) {
        let position = client.random.below(LIVE_KEYS_MAX) as usize;
        let is_tombstone = position < live.len() && client.random.chance(600);
        let key = match live.get(position) {
            Some(_) if is_tombstone => live.swap_remove(position),
            Some(key) => Vec::clone(key),
            None => {
                live.push(format!("{}:{number}", client.name).into_bytes());
                live[live.len() - 1].clone()
            }
        };
        let node = leader.get(&client, &table.partition).await;
        table.keys.borrow_mut().entry(key.clone()).or_default().may_be_deleted = is_tombstone;
        let batch = BatchBuilder::new().record(TIMESTAMP_MS, Some(&key), (!is_tombstone).then_some(b"value"));
        let request = build_produce_request(&table.partition, batch, PRODUCE_TIMEOUT_MS);
        let response =
            client.send_with_timeout(client.timeout_us(), node, false, PRODUCE_VERSION, &request).await;
        let result =
            response.ok().and_then(|mut response| response.responses.pop()?.partition_responses.pop());
        if let Some(result) = result.filter(|result| result.error_code.is_none()) {
            let mut keys = table.keys.borrow_mut();
            let history = keys.entry(key).or_default();
            history.acknowledged.push(Write { offset: result.base_offset, is_tombstone });
            history.may_be_deleted = false;
        } else {
            leader.invalidate();
        }
        client.pause_between_requests().await;
    }
}

/// Repeatedly reads the table at the client's home node, and checks it.
pub(super) async fn read_table_repeatedly(client: Client, table: Rc<Table>) {
    let (Some(node), env) = (client.home, &client.workload.env) else { return };
    let retention_ms = client.workload.plan.table_retention_ms;
    while !client.is_closing() {
        let (started_ms, acknowledged_end) = (env.now_us() / 1_000, table.acknowledged_end());
        let Some((read, end)) = read_table(&client, &table.partition, node).await else {
            client.back_off().await;
            continue;
        };
        let took_ms = env.now_us().div_ceil(1_000) - started_ms;
        if took_ms < retention_ms {
            client.workload.observations.record_rare_path("tables_compared");
            if let Some(wrong) = table.describe_wrong_key(&read, end.max(acknowledged_end)) {
                let when =
                    format!("in {took_ms} ms from {started_ms} ms on, with a retention of {retention_ms} ms");
                return env
                    .findings
                    .report("stale-table", format!("node {node} was read {when}, and gave {wrong}"));
            }
        }
        client.pause_between_requests().await;
    }
}

/// Returns the last record of each key, and the end of the log.
async fn read_table(
    client: &Client,
    partition: &TopicPartition,
    node: NodeId,
) -> Option<(BTreeMap<Vec<u8>, Write>, i64)> {
    let (mut read, mut position) = (BTreeMap::new(), 0);
    let fetch_bytes = client.random.between(FETCH_BYTES.0, FETCH_BYTES.1) as i32;
    while !client.is_closing() {
        let mut request = build_fetch_request(partition, position, 0, "");
        request.max_bytes = fetch_bytes;
        let response =
            client.send_with_timeout(client.timeout_us(), node, false, FETCH_VERSION, &request).await;
        let data =
            response.ok()?.responses.pop()?.partitions.pop().filter(|data| data.error_code.is_none())?;
        for batch in super::requests::complete_batches(&data) {
            batch.verify_checksum().expect("a fetched batch has a valid checksum");
            for record in batch.records().expect("a fetched batch can be decompressed") {
                let record = record.expect("a fetched record can be decoded");
                let write = Write { offset: record.offset.0, is_tombstone: record.value.is_none() };
                read.insert(record.key.expect("every record of the table has a key").to_vec(), write);
            }
            position = batch.header().next_offset().0;
        }
        if position >= data.high_watermark {
            return Some((read, position));
        }
        client
            .sleep(
                client.random.below(client.workload.plan.table_retention_ms * 1_000 / PAUSES_PER_RETENTION),
            )
            .await;
    }
    None
}
