//! Derives from the history which fetches continue a read, and how old their watermarks may therefore be (P3).
//!
//! A result is *cut short* if it is not empty and ends below the end that it reports. A fetch *continues* if its result
//! is cut short, and it starts where a recent such result of the same client, node and isolation level has ended. It must
//! then reflect what was known when the read began, and what was known two round trips and a slack before its own
//! invocation. No round trip is longer than the slowest fetch of the read, which has waited for one.

use foldhash::HashMap;

use super::indexed_history::{EventId, IndexedHistory, PartitionEvents};
use crate::operation::Isolation;

/// A read, up to one of its results.
#[derive(Clone, Copy)]
struct Read {
    began_ns: u64,
    slowest_fetch_ns: u64,
    returned_ns: u64,
}

/// Returns, for each continuing fetch, the time whose state it must reflect.
pub(super) fn date_continuing_fetches(
    history: &IndexedHistory<'_>,
    partition: &PartitionEvents,
    slack_ns: u64,
) -> HashMap<EventId, u64> {
    let (mut reads, mut dates) = (HashMap::<_, Read>::default(), HashMap::default());
    let age_ns_max = |read: &Read| read.slowest_fetch_ns.saturating_mul(2).saturating_add(slack_ns);
    for fetch in history.successful_fetches(partition) {
        let (event, next) = (fetch.event, fetch.next_offset());
        if next <= fetch.args.offset || fetch.reported_end().is_none_or(|end| next >= end) {
            continue;
        }
        let is_committed = fetch.args.isolation == Isolation::ReadCommitted;
        let ending_at =
            |offset: i64| (event.process.as_str(), event.client.as_str(), event.node, is_committed, offset);
        let mut read = Read {
            began_ns: event.invoked_ns,
            slowest_fetch_ns: fetch.returned_ns.saturating_sub(event.invoked_ns),
            returned_ns: fetch.returned_ns,
        };
        let is_recent =
            |earlier: &&Read| event.invoked_ns.saturating_sub(earlier.returned_ns) <= age_ns_max(earlier);
        if let Some(earlier) = reads.get(&ending_at(fetch.args.offset)).filter(is_recent) {
            dates
                .insert(fetch.id, earlier.began_ns.max(event.invoked_ns.saturating_sub(age_ns_max(earlier))));
            read.began_ns = earlier.began_ns;
            read.slowest_fetch_ns = read.slowest_fetch_ns.max(earlier.slowest_fetch_ns);
        }
        reads.insert(ending_at(next), read);
    }
    dates
}
