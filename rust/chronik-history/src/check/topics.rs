//! The set of topics that Metadata shows: `meta-regress`.
//!
//! The life of a topic id has one beginning and one end. Once a creation was acknowledged, or somebody saw the topic,
//! every later answer shows it, until somebody asks to delete it; once it is gone, no later answer shows it.

use std::collections::{BTreeMap, BTreeSet};

use super::codes::no_key;
use super::findings::{Explanation, Findings};
use super::subjects::{EventId, Subjects};
use crate::operation::{Call, Operation};
use crate::report::Rule;
use crate::text::Text;

/// What is known of one topic id.
#[derive(Debug, Clone, Copy)]
struct Life {
    /// First proof that it exists.
    alive_ns: u64,
    alive_by: EventId,
    /// First proof that it is gone.
    gone: Option<(u64, EventId)>,
}

/// A successful answer to a Metadata request.
struct Shown<'a> {
    id: EventId,
    /// `None`: all topics.
    requested: Option<BTreeSet<&'a str>>,
    shown: BTreeSet<&'a str>,
    invoked_ns: u64,
    returned_ns: u64,
}

impl Shown<'_> {
    fn covers(&self, topic: &str) -> bool {
        self.requested.as_ref().is_none_or(|requested| requested.contains(topic))
    }

    fn shows(&self, topic: &str) -> bool {
        self.shown.contains(topic)
    }
}

/// Judges all Metadata answers.
pub(super) fn check_metadata(findings: &mut Findings<'_, '_>, subjects: &Subjects<'_>) {
    let listings = metadata_listings(subjects);
    if listings.is_empty() {
        return;
    }
    let lives = lives(subjects, &listings);
    for listing in &listings {
        for (topic, life) in &lives {
            check_topic_listing(findings, subjects, listing, topic, life);
        }
    }
}

fn metadata_listings<'a>(subjects: &Subjects<'a>) -> Vec<Shown<'a>> {
    let to_listing = |id: &EventId| {
        let event = subjects.event(*id);
        match &event.operation {
            Operation::Meta(Call { args, result: Some(result) }) if event.is_ok() => {
                let (invoked_ns, returned_ns) = (event.invoked_ns, event.returned_ns?);
                let set = |topics: &'a [Text]| topics.iter().map(Text::as_str).collect();
                let requested = args.topics.as_deref().map(set);
                Some(Shown { id: *id, requested, shown: set(&result.topics), invoked_ns, returned_ns })
            }
            _ => None,
        }
    };
    subjects.in_order.iter().filter_map(to_listing).collect()
}

fn lives<'a>(subjects: &Subjects<'a>, listings: &[Shown<'a>]) -> BTreeMap<&'a str, Life> {
    let mut lives: BTreeMap<&str, Life> = BTreeMap::new();
    let mut alive = |topic: &'a str, at_ns: u64, by: EventId| {
        let life = lives.entry(topic).or_insert(Life { alive_ns: at_ns, alive_by: by, gone: None });
        if at_ns < life.alive_ns {
            (life.alive_ns, life.alive_by) = (at_ns, by);
        }
    };
    for &id in &subjects.in_order {
        let event = subjects.event(id);
        if let (Operation::Create(Call { result: Some(result), .. }), true) =
            (&event.operation, event.is_ok())
        {
            alive(&result.topic_id, subjects.returned_ns(id), id);
        }
    }
    for listing in listings {
        listing.shown.iter().for_each(|topic| alive(topic, listing.returned_ns, listing.id));
    }
    for (topic, delete) in &subjects.deleted {
        let Some(life) = lives.get_mut(topic) else { continue };
        let event = subjects.event(*delete);
        let acknowledged = event.is_ok().then(|| (subjects.returned_ns(*delete), *delete));
        let missed = listings.iter().filter(|listing| {
            listing.invoked_ns > life.alive_ns && listing.covers(topic) && !listing.shows(topic)
        });
        // Missing although nobody had asked to delete it yet is an anomaly of its own and proves nothing.
        let missed = missed
            .map(|listing| (listing.returned_ns, listing.id))
            .filter(|(at_ns, _)| *at_ns >= event.invoked_ns);
        life.gone = missed.chain(acknowledged).min();
    }
    lives
}

fn check_topic_listing(
    findings: &mut Findings<'_, '_>,
    subjects: &Subjects<'_>,
    listing: &Shown<'_>,
    topic: &str,
    life: &Life,
) {
    let is_shown = listing.shows(topic);
    if let (true, Some((gone_ns, by))) = (is_shown, life.gone) {
        if gone_ns < listing.invoked_ns {
            findings.accuse(Rule::MetaRegress, &no_key(), &[by, listing.id], || Explanation {
                what: format!("Topic {topic} is listed, although it was deleted before the request"),
                expected: "a deleted topic stays deleted; a recreated topic has a new id".to_owned(),
            });
        }
        return;
    }
    let deleted_ns =
        subjects.deleted.get(topic).map_or(u64::MAX, |delete| subjects.event(*delete).invoked_ns);
    let must_be_shown =
        life.alive_ns < listing.invoked_ns && listing.returned_ns < deleted_ns && listing.covers(topic);
    if must_be_shown && !is_shown {
        findings.accuse(Rule::MetaRegress, &no_key(), &[life.alive_by, listing.id], || Explanation {
            what: format!(
                "Topic {topic} is not listed, although it existed before the request and was not deleted"
            ),
            expected: "the topic, or error 5 if the metadata cannot be confirmed".to_owned(),
        });
    }
}
