//! `/api/scan`: the records of several partitions, merged by timestamp and optionally filtered by a search.
//!
//! One request reads a bounded amount of data and returns a cursor. Following the cursors returns every matching record
//! exactly once, in offset order within each partition. `merge` decides what to read next and what to return, `filter`
//! matches records, `cursor` encodes positions, and this module sends the Kafka requests with the client's ACLs.

mod cursor;
mod filter;
mod merge;
mod whole_key;

use std::collections::BTreeMap;
use std::ops::Range;

use chronik_metadata::Topic;
use chronik_wire::batch::split_batches;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;
use serde_json::{Value, json};

use self::filter::Filter;
use self::merge::{Merge, Order};
use super::decoder::{Decoder, ProvidedSchemas};
use super::log_reader::{EARLIEST, LATEST, LogReader, list_offsets};
use crate::context::RequestContext;
use crate::request::Request;
use crate::response::{HttpError, Status};
use crate::{limits, partitions};

/// The leader and the offset range of a partition that is available for a scan.
struct ReadablePartition {
    leader: NodeId,
    offsets: Range<i64>,
    /// The first offset at or after the requested time, if a time was requested.
    at_time: Option<i64>,
}

pub(super) async fn scan_page(
    context: &RequestContext<'_>,
    request: &Request,
    provided: ProvidedSchemas,
) -> Result<Value, HttpError> {
    let topic = context.authorized_topic(&request.required_param("topic")?)?;
    let (order, filter) = (parse_order(request)?, Filter::from_request(request)?);
    let resumed = request.query_param("cursor").filter(|text| !text.is_empty());
    let resumed = resumed.map(|text| cursor::decode(&text)).transpose()?;
    let (offset, timestamp) = (request.number_param("offset")?, request.number_param("timestamp")?);
    let selected = selected_partitions(context, topic, request)?;
    let mut failures = BTreeMap::new();
    let logs = locate_partitions(context, topic, selected.clone(), timestamp, &mut failures).await;

    // A position is a boundary between offsets. A newest-first scan reads the offsets below it, and an
    // oldest-first scan those at and above it.
    let positions: BTreeMap<i32, i64> = selected
        .map(|partition| {
            let position = match &resumed {
                Some(resumed) => resumed.get(&partition).copied().unwrap_or(order.end_position()),
                None => offset
                    .or(logs.get(&partition).and_then(|log| log.at_time))
                    .unwrap_or(order.start_position()),
            };
            let offsets = logs.get(&partition).map_or(0..i64::MAX, |log| log.offsets.clone());
            (partition, position.min(offsets.end).max(offsets.start))
        })
        .collect();
    let unread = |order: Order, partition: i32| match logs.get(&partition) {
        Some(log) => order.unread_offsets(&log.offsets, positions[&partition]),
        None => order.unread_offsets(&(0..i64::MAX), positions[&partition]),
    };

    let ranges = logs.keys().map(|partition| (*partition, unread(order, *partition)));
    let mut merge = Merge::new(order, filter, ranges);
    let mut decoder = Decoder::new(context, &topic.name, provided);
    decoder.restart_timeout(limits::SEARCH_DECODE_TIMEOUT);
    while let Some((partition, offset)) = merge.next_fetch() {
        match LogReader::with_leader(context, &topic.name, partition, logs[&partition].leader)
            .fetch(offset)
            .await
        {
            Ok(bytes) => {
                let batches = split_batches(bytes).map_while(Result::ok).collect();
                merge.on_fetch(partition, offset, batches, &mut decoder).await;
            }
            Err(error) if error.status == Status::FORBIDDEN => return Err(error),
            Err(error) => {
                merge.suspend_failed_partition(partition);
                failures.insert(partition, error);
            }
        }
        if merge.has_advanced() && merge.is_over_budget() {
            break;
        }
    }
    if failures.len() == positions.len()
        && let Some((_, error)) = failures.pop_first()
    {
        return Err(error);
    }

    // An unavailable partition keeps its position, so that a later request reads it.
    let remaining = |partition| merge.unread_offsets(partition).unwrap_or_else(|| unread(order, partition));
    let cursor_of = |order: Order, unread: &dyn Fn(i32) -> Range<i64>| {
        let ranges = positions.keys().map(|partition| (*partition, unread(*partition)));
        let open = ranges.filter(|(_, range)| !range.is_empty());
        cursor::encode(open.map(|(partition, range)| (partition, order.position_from_unread(&range))))
    };
    let length = |range: Range<i64>| (range.end - range.start).max(0);
    let remaining_offsets: i64 = logs.keys().map(|partition| length(remaining(*partition))).sum();
    let initial_offsets: i64 = logs.keys().map(|partition| length(unread(order, *partition))).sum();
    decoder.restart_timeout(limits::DECODE_TIMEOUT);
    let mut records = Vec::new();
    for found in merge.matches() {
        let mut shown = found.record.to_json(&mut decoder).await;
        shown["partition"] = found.partition.into();
        records.push(shown);
    }
    let unavailable = failures.first_key_value().map(|(partition, error)| {
        let (failed, all) = (failures.len(), positions.len());
        format!("{failed} of {all} partitions could not be read; partition {partition}: {}", error.message)
    });
    Ok(json!({
        "partitions": positions.len(),
        "records": records,
        "scanned": initial_offsets - remaining_offsets,
        "remaining": remaining_offsets,
        "limit_reached": merge.next_fetch().is_some(),
        "cursor": cursor_of(order, &remaining),
        "reverse_cursor": cursor_of(order.reverse(), &|partition| unread(order.reverse(), partition)),
        "note": unavailable.as_deref().or(merge.decode_failure_note()),
    }))
}

fn parse_order(request: &Request) -> Result<Order, HttpError> {
    match request.query_param("order").as_deref() {
        None | Some("" | "newest") => Ok(Order::NewestFirst),
        Some("oldest") => Ok(Order::OldestFirst),
        Some(other) => {
            Err(Status::BAD_REQUEST
                .with_message(format!("invalid order {other:?}; expected newest or oldest")))
        }
    }
}

/// Returns the partition that the request names. If it names none, returns up to
/// [`limits::SCAN_PARTITIONS_MAX`] partitions, beginning with the query parameter `start`.
fn selected_partitions(
    context: &RequestContext<'_>,
    topic: &Topic,
    request: &Request,
) -> Result<Range<i32>, HttpError> {
    let (first, count) = match request.number_param("partition")? {
        Some(partition) => (partition, 1),
        None => (request.number_param("start")?.unwrap_or(0), limits::SCAN_PARTITIONS_MAX as i32),
    };
    let total = topic.partitions.len() as i32;
    match i32::try_from(first) {
        Ok(first) if first < total => Ok(first..total.min(first + count)),
        _ => {
            let what = format!("partition {first} of topic {}", topic.name);
            Err(context.http_error(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, &what))
        }
    }
}

/// Finds the leader and the offsets of each partition. Partitions for which that fails are added to `failures`.
async fn locate_partitions(
    context: &RequestContext<'_>,
    topic: &Topic,
    selected: Range<i32>,
    timestamp: Option<i64>,
    failures: &mut BTreeMap<i32, HttpError>,
) -> BTreeMap<i32, ReadablePartition> {
    let error = |code| context.http_error(code, &format!("records of topic {}", topic.name));
    let mut by_leader = BTreeMap::<NodeId, Vec<i32>>::new();
    for partition in partitions::statuses_for_topic(context, topic) {
        let index = partition.key.partition.0;
        match partition.leader {
            _ if !selected.contains(&index) => {}
            Some(leader) => by_leader.entry(leader).or_default().push(index),
            None => drop(failures.insert(index, error(ErrorCode::LEADER_NOT_AVAILABLE))),
        }
    }
    let mut logs = BTreeMap::new();
    for (leader, mut led) in by_leader {
        let mut offsets = BTreeMap::<i32, Vec<i64>>::new();
        for timestamp in [EARLIEST, LATEST].into_iter().chain(timestamp) {
            if led.is_empty() {
                break;
            }
            let response = list_offsets(context, leader, &topic.name, &led, timestamp).await;
            led.retain(|partition| {
                let result = response.as_ref().map_err(HttpError::clone).and_then(|results| {
                    results
                        .get(partition)
                        .copied()
                        .unwrap_or(Err(ErrorCode::UNKNOWN_SERVER_ERROR))
                        .map_err(error)
                });
                match result {
                    Ok(offset) => offsets.entry(*partition).or_default().push(offset),
                    Err(error) => drop(failures.insert(*partition, error)),
                }
                !failures.contains_key(partition)
            });
        }
        for partition in led {
            let found = &offsets[&partition];
            // ListOffsets returns -1 if all records are older than the timestamp.
            let at_time = found.get(2).map(|offset| if *offset < 0 { found[1] } else { *offset });
            logs.insert(partition, ReadablePartition { leader, offsets: found[0]..found[1], at_time });
        }
    }
    logs
}
