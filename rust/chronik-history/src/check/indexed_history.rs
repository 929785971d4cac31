//! An index of a history's events, sorted by invocation time and grouped by partition.

use std::collections::BTreeMap;

use foldhash::HashMap;

use crate::event::{Event, History};
use crate::operation::{Call, FINAL_PHASE, FetchArgs, FetchResult, Isolation, Operation};
use crate::text::Text;

/// The index of an event in [`History::events`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct EventId(pub(super) u32);

/// The events of one partition. Each list is sorted by invocation time.
#[derive(Debug, Default)]
pub(super) struct PartitionEvents {
    /// The partition, in the form `topic_id/partition`.
    pub(super) key: Text,
    pub(super) sends: Vec<EventId>,
    /// All fetches, including those that failed.
    pub(super) fetches: Vec<EventId>,
    pub(super) lists: Vec<EventId>,
    pub(super) epoch_ends: Vec<EventId>,
    pub(super) assigns: Vec<EventId>,
    pub(super) dumps: Vec<EventId>,
    pub(super) states: Vec<EventId>,
    /// The `join`, `commit`, `txn_offset_commit` and `offset_fetch` operations.
    pub(super) group_calls: Vec<EventId>,
}

impl PartitionEvents {
    pub(super) fn topic_id(&self) -> &str {
        topic_id(&self.key)
    }
}

/// Returns the topic id of a partition key, which is the part before the last slash.
pub(super) fn topic_id(key: &str) -> &str {
    key.rsplit_once('/').map_or(key, |(topic_id, _)| topic_id)
}

/// A history with its events sorted by invocation time and grouped by partition.
#[derive(Debug)]
pub(super) struct IndexedHistory<'a> {
    events: &'a [Event],
    /// All events, sorted by invocation time.
    pub(super) in_order: Vec<EventId>,
    /// The partitions, in the order of their first events.
    pub(super) partitions: Vec<PartitionEvents>,
    /// The `create` events of compacted topics, by topic id.
    pub(super) compacted: BTreeMap<&'a str, EventId>,
    /// The earliest `delete` event that may have succeeded, by topic id.
    pub(super) deleted: BTreeMap<&'a str, EventId>,
    /// The time at which the final phase began, if the history has one. In that phase all faults have been
    /// removed and every partition is read from start to end.
    pub(super) final_phase_ns: Option<u64>,
    /// The `current_at_ns` of the fetches that continue a read (see `continuations`).
    pub(super) continuing: HashMap<EventId, u64>,
}

impl<'a> IndexedHistory<'a> {
    pub(super) fn new(history: &'a History) -> Self {
        let events = &history.events[..];
        assert!(u32::try_from(events.len()).is_ok(), "a history has fewer than 2^32 events");
        let mut in_order: Vec<EventId> = (0..events.len() as u32).map(EventId).collect();
        in_order.sort_by_key(|id| events.get(id.0 as usize).map(|event| (event.invoked_ns, event.number)));
        let mut indexed = Self {
            events,
            in_order: Vec::new(),
            partitions: Vec::new(),
            compacted: BTreeMap::new(),
            deleted: BTreeMap::new(),
            final_phase_ns: None,
            continuing: HashMap::default(),
        };
        let mut partition_indexes: HashMap<&str, usize> = HashMap::default();
        for &id in &in_order {
            indexed.index_event(&mut partition_indexes, id);
        }
        indexed.in_order = in_order;
        indexed
    }

    fn index_event(&mut self, partition_indexes: &mut HashMap<&'a str, usize>, id: EventId) {
        let event = self.event(id);
        match &event.operation {
            Operation::Create(Call { args, result: Some(result) }) if args.compacted => {
                self.compacted.insert(&result.topic_id, id);
            }
            Operation::Delete(call) if event.status != crate::event::Status::Fail => {
                self.deleted.entry(&call.args.topic_id).or_insert(id);
            }
            Operation::Phase(call) if &*call.args.name == FINAL_PHASE => {
                self.final_phase_ns = Some(event.invoked_ns);
            }
            _ => {}
        }
        if event.key.is_empty() {
            return;
        }
        let index = *partition_indexes.entry(event.key.as_str()).or_insert_with(|| {
            self.partitions.push(PartitionEvents { key: event.key.clone(), ..PartitionEvents::default() });
            self.partitions.len() - 1
        });
        let Some(partition) = self.partitions.get_mut(index) else { return };
        match &event.operation {
            Operation::Send(_) => partition.sends.push(id),
            Operation::Fetch(_) => partition.fetches.push(id),
            Operation::List(_) => partition.lists.push(id),
            Operation::EpochEnd(_) => partition.epoch_ends.push(id),
            Operation::Assign(_) => partition.assigns.push(id),
            Operation::Dump(_) => partition.dumps.push(id),
            Operation::State(_) => partition.states.push(id),
            Operation::Join(_)
            | Operation::Commit(_)
            | Operation::TxnOffsetCommit(_)
            | Operation::OffsetFetch(_) => partition.group_calls.push(id),
            _ => {}
        }
    }

    pub(super) fn event(&self, id: EventId) -> &'a Event {
        // Every `EventId` is created from an index into this slice, so indexing cannot panic.
        &self.events[id.0 as usize]
    }

    /// Returns the time at which the event returned, or `u64::MAX` if it never did.
    pub(super) fn returned_ns(&self, id: EventId) -> u64 {
        self.event(id).returned_ns.unwrap_or(u64::MAX)
    }

    /// Returns the successful fetches of a partition, sorted by invocation time.
    pub(super) fn successful_fetches<'b>(
        &'b self,
        partition: &'b PartitionEvents,
    ) -> impl Iterator<Item = SuccessfulFetch<'a>> + 'b {
        partition.fetches.iter().filter_map(|id| self.successful_fetch(*id))
    }

    /// Returns the event as a [`SuccessfulFetch`], or `None` if it is not a fetch that succeeded and has a
    /// result.
    pub(super) fn successful_fetch(&self, id: EventId) -> Option<SuccessfulFetch<'a>> {
        let event = self.event(id);
        match &event.operation {
            Operation::Fetch(Call { args, result: Some(result) }) if event.is_ok() => {
                let current_at_ns = self.continuing.get(&id).copied().unwrap_or(event.invoked_ns);
                Some(SuccessfulFetch {
                    id,
                    event,
                    args,
                    result,
                    returned_ns: event.returned_ns?,
                    current_at_ns,
                })
            }
            _ => None,
        }
    }

    /// Whether the partition's topic is compacted, so that records may disappear from the middle of its log.
    pub(super) fn is_compacted(&self, partition: &PartitionEvents) -> bool {
        self.compacted.contains_key(partition.topic_id())
    }
}

/// A fetch that succeeded, with its arguments and its result.
#[derive(Debug, Clone, Copy)]
pub(super) struct SuccessfulFetch<'a> {
    pub(super) id: EventId,
    pub(super) event: &'a Event,
    pub(super) args: &'a FetchArgs,
    pub(super) result: &'a FetchResult,
    pub(super) returned_ns: u64,
    /// The time whose state the watermarks must reflect. It is the invocation, unless the fetch continues a read.
    pub(super) current_at_ns: u64,
}

impl SuccessfulFetch<'_> {
    /// Whether the response only names a preferred read replica (KIP-392). Such a response has no records but
    /// does not imply that none exist.
    pub(super) fn is_redirect(&self) -> bool {
        self.result.records.is_empty() && self.result.preferred.is_some_and(|node| node >= 0)
    }

    /// Returns the offset from which the consumer fetches next.
    pub(super) fn next_offset(&self) -> i64 {
        let after_last =
            self.result.records.last().map_or(self.args.offset, |record| record.offset.saturating_add(1));
        self.result.next.map_or(after_last, |next| next.max(after_last))
    }

    /// Whether the response implies that there are no records at or above the fetch offset.
    pub(super) fn reports_end_of_log(&self) -> bool {
        let is_empty = self.result.records.is_empty() && self.next_offset() <= self.args.offset;
        let is_deferred =
            self.result.size_limited && self.reported_end().is_some_and(|end| self.args.offset < end);
        is_empty && !is_deferred && !self.is_redirect()
    }

    /// Returns the offset up to which the fetch may read, according to the response's own watermarks.
    pub(super) fn reported_end(&self) -> Option<i64> {
        match self.args.isolation {
            Isolation::ReadUncommitted => self.result.hw,
            Isolation::ReadCommitted => self.result.lso,
        }
    }
}
