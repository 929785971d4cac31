//! Merges the records of several partitions into one page. The caller does the fetching: it repeats
//! [`Merge::next_fetch`] and [`Merge::on_fetch`] until there is nothing to fetch or the budget is spent.
//!
//! Records are ordered by *rank*: the timestamp, negated for newest first. Producers choose timestamps, so they need
//! not increase with the offset. A record's rank is therefore raised to that of the records before it in its partition.
//! This keeps each partition in offset order, which lets a single offset per partition describe where to resume.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use chronik_wire::batch::{BatchError, BatchHeader, BatchView};
use tokio::task::coop::consume_budget;
use tokio::time::Instant;

use super::filter::Filter;
use crate::api::decoder::Decoder;
use crate::api::log_reader::stream_records;
use crate::api::records::{Candidate, data_bytes};
use crate::limits;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    NewestFirst,
    OldestFirst,
}

impl Order {
    pub(super) fn reverse(self) -> Order {
        if self == Order::NewestFirst { Order::OldestFirst } else { Order::NewestFirst }
    }

    /// Returns the position before any record has been read.
    pub(super) fn start_position(self) -> i64 {
        self.reverse().end_position()
    }

    /// Returns the position after all records have been read.
    pub(super) fn end_position(self) -> i64 {
        if self == Order::NewestFirst { 0 } else { i64::MAX }
    }

    /// Returns the offsets that a scan at `position` has yet to read.
    pub(super) fn unread_offsets(self, offsets: &Range<i64>, position: i64) -> Range<i64> {
        if self == Order::NewestFirst { offsets.start..position } else { position..offsets.end }
    }

    /// Returns the position of a scan that has yet to read `unread`. This is the inverse of
    /// [`Order::unread_offsets`].
    pub(super) fn position_from_unread(self, unread: &Range<i64>) -> i64 {
        if self == Order::NewestFirst { unread.end } else { unread.start }
    }

    fn timestamp_sort_key(self, timestamp: i64) -> i64 {
        if self == Order::NewestFirst { timestamp.saturating_neg() } else { timestamp }
    }
}

/// A record on the page.
pub(super) struct Match {
    pub(super) partition: i32,
    pub(super) record: Candidate,
    offset: i64,
    rank: i64,
}

struct PartitionScan {
    unread: Range<i64>,
    /// No unread record has a lower rank.
    rank: i64,
    /// Kafka only reads forward, so a backward scan fetches from this many offsets below its position.
    step_back: i64,
    /// Whether a fetch from the partition has failed, or its next match does not fit on the page.
    is_suspended: bool,
}

pub(super) struct Merge {
    order: Order,
    filter: Filter,
    partitions: BTreeMap<i32, PartitionScan>,
    /// Sorted by rank; at most [`limits::RECORDS_MAX`].
    matches: Vec<Match>,
    decoded_bytes: usize,
    deadline: Instant,
    has_advanced: bool,
    note: Option<String>,
}

impl Merge {
    pub(super) fn new(
        order: Order,
        filter: Filter,
        unread: impl Iterator<Item = (i32, Range<i64>)>,
    ) -> Merge {
        let step_back = limits::RECORDS_MAX as i64;
        let scan = |unread| PartitionScan { unread, rank: i64::MIN, step_back, is_suspended: false };
        let partitions = unread.map(|(partition, unread)| (partition, scan(unread))).collect();
        Merge {
            order,
            filter,
            partitions,
            matches: Vec::new(),
            decoded_bytes: 0,
            deadline: Instant::now() + limits::SCAN_TIMEOUT,
            has_advanced: false,
            note: None,
        }
    }

    /// Returns the partition and offset to fetch next, or `None` if no unread record can get onto the page.
    pub(super) fn next_fetch(&self) -> Option<(i32, i64)> {
        let open = self.partitions.iter().filter(|(_, scan)| !scan.is_suspended && !scan.unread.is_empty());
        let (partition, scan) = open.min_by_key(|(_, scan)| scan.rank)?;
        let offset = match self.order {
            Order::NewestFirst => (scan.unread.end - scan.step_back).max(scan.unread.start),
            Order::OldestFirst => scan.unread.start,
        };
        self.has_space_for(scan.rank).then_some((*partition, offset))
    }

    /// Processes the batches that a fetch from `offset` has returned.
    pub(super) async fn on_fetch(
        &mut self,
        partition: i32,
        offset: i64,
        mut batches: Vec<BatchView>,
        decoder: &mut Decoder<'_>,
    ) {
        let order = self.order;
        let scan = self.partition_mut(partition);
        let end = scan.unread.end;
        // An empty response means that compaction has removed everything from `offset` on.
        let reached = batches.last().map_or(end, |batch| batch.header().last_offset().0 + 1).min(end);
        batches.retain(|batch| batch.header().base_offset.0 < end);
        if order == Order::NewestFirst {
            if reached < end {
                // The response was full before it reached the scan's position, so retry with a smaller
                // `step_back`. A step of 1 always reaches the position.
                scan.step_back = (reached - offset).min((end - offset) / 2).max(1);
                return;
            }
            let bytes: i64 = batches.iter().map(|batch| i64::from(batch.header().batch_length)).sum();
            if 2 * bytes < i64::from(limits::FETCH_BYTES) {
                scan.step_back = scan.step_back.saturating_mul(2);
            }
            batches.reverse();
        }
        for batch in &batches {
            self.add_batch(partition, batch, decoder).await;
            if self.partition_mut(partition).is_suspended || self.is_over_budget() {
                return;
            }
        }
        // This also skips the gaps that compaction leaves between batches.
        self.mark_offsets_read(partition, offset..reached);
    }

    pub(super) fn suspend_failed_partition(&mut self, partition: i32) {
        self.partition_mut(partition).is_suspended = true;
        // Counts as progress, so that the time limit also ends a series of failing fetches.
        self.has_advanced = true;
    }

    /// Whether the scan has made any progress. If the caller stopped before that, it would return the same
    /// cursor again.
    pub(super) fn has_advanced(&self) -> bool {
        self.has_advanced
    }

    /// Whether the scan has used up the bytes or the time of one request.
    pub(super) fn is_over_budget(&self) -> bool {
        self.decoded_bytes > limits::READ_BYTES_MAX || Instant::now() >= self.deadline
    }

    pub(super) fn matches(&self) -> &[Match] {
        &self.matches
    }

    /// Returns the offsets of a partition that are neither on the page nor rejected by the filter.
    pub(super) fn unread_offsets(&self, partition: i32) -> Option<Range<i64>> {
        self.partitions.get(&partition).map(|scan| scan.unread.clone())
    }

    /// Describes the first batch, or else the first searched record, that could not be decoded.
    pub(super) fn decode_failure_note(&self) -> Option<&str> {
        self.note.as_deref().or(self.filter.note())
    }

    async fn add_batch(&mut self, partition: i32, batch: &BatchView, decoder: &mut Decoder<'_>) {
        let (order, header) = (self.order, batch.header());
        // Even the batch's `max_timestamp` is too old for the page, so suspend the partition without decoding
        // the batch.
        if order == Order::NewestFirst && !self.has_space_for(order.timestamp_sort_key(header.max_timestamp))
        {
            self.partition_mut(partition).is_suspended = true;
            return;
        }
        let Range { start: first, end } = offsets_of(header);
        let found = self.find_matches_in_batch(partition, batch, decoder).await.unwrap_or_else(|error| {
            let text = format!("skipped offsets {first} to {} of partition {partition}: {error}", end - 1);
            self.note.get_or_insert(text);
            VecDeque::new()
        });
        self.mark_offsets_read(partition, first..end);
        let mut rank = self.partition_mut(partition).rank;
        for found in found {
            rank = rank.max(found.rank);
            let index = self.matches.partition_point(|other| other.rank <= rank);
            self.matches.insert(index, Match { rank, ..found });
        }
        // Even without a match, the header shows up to which timestamp the partition has been read.
        let read_to = if order == Order::NewestFirst { header.max_timestamp } else { header.base_timestamp };
        self.partition_mut(partition).rank = rank.max(order.timestamp_sort_key(read_to));
        self.evict_overflow();
    }

    /// Returns the first unread matches of a batch in scan order, each with the rank of its own timestamp. It keeps one
    /// more than fit on a page, so that the caller detects an overflow.
    async fn find_matches_in_batch(
        &mut self,
        partition: i32,
        batch: &BatchView,
        decoder: &mut Decoder<'_>,
    ) -> Result<VecDeque<Match>, BatchError> {
        let (unread, is_marker) =
            (self.partition_mut(partition).unread.clone(), batch.header().attributes.is_control());
        let mut found = VecDeque::new();
        for record in stream_records(decoder.context, batch)? {
            consume_budget().await;
            let record = match record {
                Err(error @ BatchError::DecompressionBomb { .. }) => {
                    self.note.get_or_insert(format!("skipped a record of partition {partition}: {error}"));
                    continue;
                }
                record => record?,
            };
            self.decoded_bytes += limits::SCAN_RECORD_OVERHEAD_BYTES + data_bytes(&record);
            if !unread.contains(&record.offset.0) || !self.filter.matches(&record, is_marker, decoder).await {
                continue;
            }
            let (offset, rank) = (record.offset.0, self.order.timestamp_sort_key(record.timestamp));
            let next =
                Match { partition, record: Candidate::new(record, is_marker, decoder).await, offset, rank };
            match self.order {
                Order::NewestFirst => found.push_front(next),
                Order::OldestFirst => found.push_back(next),
            }
            found.truncate(limits::RECORDS_MAX + 1);
            if self.order == Order::OldestFirst && found.len() > limits::RECORDS_MAX {
                break;
            }
        }
        Ok(found)
    }

    /// Marks the offsets in `read`, and all that precede them in scan order, as read.
    fn mark_offsets_read(&mut self, partition: i32, read: Range<i64>) {
        self.has_advanced = true;
        let order = self.order;
        let unread = &mut self.partition_mut(partition).unread;
        match order {
            Order::NewestFirst => unread.end = unread.end.min(read.start).max(unread.start),
            Order::OldestFirst => unread.start = unread.start.max(read.end).min(unread.end),
        }
    }

    /// Removes the matches beyond one page and marks them as unread again.
    fn evict_overflow(&mut self) {
        let order = self.order;
        let overflow = self.matches.split_off(self.matches.len().min(limits::RECORDS_MAX));
        for Match { partition, offset, .. } in overflow {
            let scan = self.partition_mut(partition);
            scan.is_suspended = true;
            match order {
                Order::NewestFirst => scan.unread.end = scan.unread.end.max(offset + 1),
                Order::OldestFirst => scan.unread.start = scan.unread.start.min(offset),
            }
        }
    }

    fn has_space_for(&self, rank: i64) -> bool {
        self.matches.get(limits::RECORDS_MAX - 1).is_none_or(|last| rank < last.rank)
    }

    fn partition_mut(&mut self, partition: i32) -> &mut PartitionScan {
        self.partitions.get_mut(&partition).expect("the caller only fetches what next_fetch returns")
    }
}

fn offsets_of(header: &BatchHeader) -> Range<i64> {
    header.base_offset.0..header.last_offset().0 + 1
}
