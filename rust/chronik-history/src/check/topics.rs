//! Checks the topics that Metadata responses list (rule `meta-regress`).
//!
//! A topic id is created once and deleted at most once. After its creation was acknowledged or a client saw
//! the topic, every later request that covers the topic must list it, until its deletion is requested. After
//! the topic is known to be deleted, no later response may list it.

use std::collections::{BTreeMap, BTreeSet};

use super::codes::empty_key;
use super::findings::{Explanation, Findings};
use super::indexed_history::{EventId, IndexedHistory};
use crate::operation::{Call, Operation};
use crate::report::Rule;
use crate::text::Text;

/// The times at which a topic id is known to have existed and to have been deleted.
#[derive(Debug, Clone, Copy)]
struct TopicLifetime {
    /// The time of the earliest proof that the topic exists.
    exists_since_ns: u64,
    exists_proved_by: EventId,
    /// The time and the event of the earliest proof that the topic has been deleted.
    deletion: Option<(u64, EventId)>,
}

/// A successful Metadata request and the topic ids that its response listed.
struct MetadataListing<'a> {
    id: EventId,
    /// The requested topic ids, or `None` for all topics.
    requested: Option<BTreeSet<&'a str>>,
    listed: BTreeSet<&'a str>,
    invoked_ns: u64,
    returned_ns: u64,
}

impl MetadataListing<'_> {
    fn was_topic_requested(&self, topic: &str) -> bool {
        self.requested.as_ref().is_none_or(|requested| requested.contains(topic))
    }

    fn lists_topic(&self, topic: &str) -> bool {
        self.listed.contains(topic)
    }
}

/// Checks all Metadata responses of a history.
pub(super) fn check_metadata(findings: &mut Findings<'_, '_>, history: &IndexedHistory<'_>) {
    let listings = metadata_listings(history);
    if listings.is_empty() {
        return;
    }
    let lifetimes = topic_lifetimes(history, &listings);
    for listing in &listings {
        for (topic, lifetime) in &lifetimes {
            check_topic_listing(findings, history, listing, topic, lifetime);
        }
    }
}

fn metadata_listings<'a>(history: &IndexedHistory<'a>) -> Vec<MetadataListing<'a>> {
    let to_listing = |id: &EventId| {
        let event = history.event(*id);
        match &event.operation {
            Operation::Meta(Call { args, result: Some(result) }) if event.is_ok() => {
                let (invoked_ns, returned_ns) = (event.invoked_ns, event.returned_ns?);
                let set = |topics: &'a [Text]| topics.iter().map(Text::as_str).collect();
                let requested = args.topics.as_deref().map(set);
                Some(MetadataListing {
                    id: *id,
                    requested,
                    listed: set(&result.topics),
                    invoked_ns,
                    returned_ns,
                })
            }
            _ => None,
        }
    };
    history.in_order.iter().filter_map(to_listing).collect()
}

fn topic_lifetimes<'a>(
    history: &IndexedHistory<'a>,
    listings: &[MetadataListing<'a>],
) -> BTreeMap<&'a str, TopicLifetime> {
    let mut lifetimes: BTreeMap<&str, TopicLifetime> = BTreeMap::new();
    let mut record_existence = |topic: &'a str, at_ns: u64, by: EventId| {
        let lifetime = lifetimes.entry(topic).or_insert(TopicLifetime {
            exists_since_ns: at_ns,
            exists_proved_by: by,
            deletion: None,
        });
        if at_ns < lifetime.exists_since_ns {
            (lifetime.exists_since_ns, lifetime.exists_proved_by) = (at_ns, by);
        }
    };
    for &id in &history.in_order {
        let event = history.event(id);
        if let (Operation::Create(Call { result: Some(result), .. }), true) =
            (&event.operation, event.is_ok())
        {
            record_existence(&result.topic_id, history.returned_ns(id), id);
        }
    }
    for listing in listings {
        listing.listed.iter().for_each(|topic| record_existence(topic, listing.returned_ns, listing.id));
    }
    for (topic, delete) in &history.deleted {
        let Some(lifetime) = lifetimes.get_mut(topic) else { continue };
        let event = history.event(*delete);
        let acknowledged = event.is_ok().then(|| (history.returned_ns(*delete), *delete));
        let missed = listings.iter().filter(|listing| {
            listing.invoked_ns > lifetime.exists_since_ns
                && listing.was_topic_requested(topic)
                && !listing.lists_topic(topic)
        });
        // A topic that is missing before its deletion was requested is an anomaly, not a proof of the
        // deletion.
        let missed = missed
            .map(|listing| (listing.returned_ns, listing.id))
            .filter(|(at_ns, _)| *at_ns >= event.invoked_ns);
        lifetime.deletion = missed.chain(acknowledged).min();
    }
    lifetimes
}

fn check_topic_listing(
    findings: &mut Findings<'_, '_>,
    history: &IndexedHistory<'_>,
    listing: &MetadataListing<'_>,
    topic: &str,
    lifetime: &TopicLifetime,
) {
    let is_listed = listing.lists_topic(topic);
    if let (true, Some((absent_since_ns, by))) = (is_listed, lifetime.deletion) {
        if absent_since_ns < listing.invoked_ns {
            findings.report(Rule::MetaRegress, &empty_key(), &[by, listing.id], || Explanation {
                what: format!("Topic {topic} is listed, although it was deleted before the request"),
                expected: "a deleted topic stays deleted; a recreated topic has a new id".to_owned(),
            });
        }
        return;
    }
    let deleted_ns = history.deleted.get(topic).map_or(u64::MAX, |delete| history.event(*delete).invoked_ns);
    let must_be_listed = lifetime.exists_since_ns < listing.invoked_ns
        && listing.returned_ns < deleted_ns
        && listing.was_topic_requested(topic);
    if must_be_listed && !is_listed {
        findings.report(Rule::MetaRegress, &empty_key(), &[lifetime.exists_proved_by, listing.id], || {
            Explanation {
                what: format!(
                    "Topic {topic} is not listed, although it existed before the request and was not deleted"
                ),
                expected: "the topic, or error 5 if the metadata cannot be confirmed".to_owned(),
            }
        });
    }
}
