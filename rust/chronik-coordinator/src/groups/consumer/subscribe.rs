//! Resolves the subscriptions of a consumer group's members, by name and by pattern, and detects changes to
//! the subscribed topics.
//!
//! A pattern subscribes each member only to the matching topics that this member may describe. The log stores the
//! topics that at least one of the pattern's members may describe, but not the members' permissions. A new coordinator
//! learns those from each member's next heartbeat. Until then, the member keeps the topics of its target assignment
//! and gets no others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_metadata::{MetaImage, Topic};
use chronik_wire::types::TopicId;

use crate::groups::context::Context;
use crate::groups::record::GroupRecord;
use crate::groups::state::{ConsumerGroup, Member, ResolvedPattern};
use crate::groups::topic_filter::TopicFilter;
use crate::pattern::Pattern;

/// Hashes the name, id and partition count of those topics that exist; returns 0 if none does. The hash is
/// stored in the log, so it uses 64-bit FNV-1a, which does not change between releases.
pub(crate) fn topics_hash<'a>(image: &MetaImage, names: impl IntoIterator<Item = &'a str>) -> i64 {
    const BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0000_0100_0000_01b3;
    let mut hash = BASIS;
    let mut has_topics = false;
    let mut update = |bytes: &[u8]| {
        for byte in bytes {
            hash = (hash ^ u64::from(*byte)).wrapping_mul(PRIME);
        }
    };
    for topic in names.into_iter().filter_map(|name| image.topic(name)) {
        has_topics = true;
        update(topic.name.as_bytes());
        update(&topic.id.0.to_be_bytes());
        update(&topic.partitions.len().to_be_bytes());
    }
    if has_topics { hash.cast_signed() } else { 0 }
}

/// Stores the filter from the heartbeat of a member that subscribes with a pattern.
pub(super) fn set_pattern_filter(
    ctx: &mut Context<'_>,
    group: &Arc<str>,
    id: &Arc<str>,
    filter: &TopicFilter,
) {
    let filters = ctx.pattern_filters.entry(group.clone()).or_default();
    if filters.insert(id.clone(), filter.clone()).is_none() && has_all_filters(ctx, group) {
        ctx.checked_image_offsets.remove(group);
    }
}

fn pattern_filter<'a>(ctx: &'a Context<'_>, group: &str, id: &str) -> Option<&'a TopicFilter> {
    ctx.pattern_filters.get(group)?.get(id)
}

/// Returns the id and the pattern of each member that has a pattern.
fn pattern_members(consumer: &ConsumerGroup) -> impl Iterator<Item = (&str, &str)> {
    consumer.members.iter().filter_map(|(id, member)| {
        let pattern = member.metadata.subscribed_topic_regex.as_deref();
        Some((&**id, pattern.filter(|pattern| !pattern.is_empty())?))
    })
}

/// Whether every member with a pattern has sent a heartbeat to this coordinator.
pub(super) fn has_all_filters(ctx: &Context<'_>, group: &str) -> bool {
    let mut members = ctx.state.consumer_group(group).into_iter().flat_map(pattern_members);
    members.all(|(id, _)| pattern_filter(ctx, group, id).is_some())
}

/// Resolves the members' patterns again, writes the results that have changed, and deletes unused patterns.
/// Returns whether any pattern is new or matches different topics than before.
pub(super) fn resolve_patterns(ctx: &mut Context<'_>, group: &Arc<str>) -> bool {
    let Some(consumer) = ctx.state.consumer_group(group) else { return false };
    let mut used: BTreeMap<&str, Vec<Option<&TopicFilter>>> = BTreeMap::new();
    for (id, text) in pattern_members(consumer) {
        used.entry(text).or_default().push(pattern_filter(ctx, group, id));
    }
    let mut changes: BTreeMap<Arc<str>, Option<ResolvedPattern>> = BTreeMap::new();
    for (text, filters) in &used {
        let known = consumer.patterns.get(*text);
        let is_visible = |name: &str| {
            filters.iter().any(|filter| match filter {
                Some(filter) => filter.allows(name),
                None => known.is_some_and(|known| {
                    known.topics.binary_search_by(|topic| topic.as_str().cmp(name)).is_ok()
                }),
            })
        };
        let resolved = resolve_pattern(ctx, text, is_visible);
        if known.is_none_or(|known| known.topics != resolved.topics) {
            changes.insert(Arc::from(*text), Some(resolved));
        }
    }
    for text in consumer.patterns.keys().filter(|text| !used.contains_key(&***text)) {
        changes.insert(text.clone(), None);
    }
    let mut matches_changed = false;
    for (pattern, resolved) in changes {
        matches_changed |= resolved.is_some();
        let value = resolved.map(|resolved| resolved.to_record());
        ctx.write(GroupRecord::Pattern { group: group.clone(), pattern, value });
    }
    matches_changed
}

/// Returns the topics that a pattern currently matches. Internal topics never match, to prevent accidental
/// subscriptions.
fn resolve_pattern(ctx: &Context<'_>, text: &str, is_visible: impl Fn(&str) -> bool) -> ResolvedPattern {
    let image = &ctx.config.topics;
    let pattern = Pattern::new(text);
    let matches =
        |name: &str| pattern.as_ref().is_some_and(|pattern| pattern.matches(name)) && is_visible(name);
    let topics = image
        .topics()
        .filter(|topic| !topic.is_internal() && matches(&topic.name))
        .map(|topic| topic.name.to_string())
        .collect();
    ResolvedPattern { topics, version: image.offset.0, timestamp_ms: ctx.inputs.wall_ms }
}

/// Returns the ids of the existing topics that may be assigned to a member.
pub(super) fn subscribed_topic_ids(ctx: &Context<'_>, group: &str, id: &str) -> BTreeSet<TopicId> {
    let Some(consumer) = ctx.state.consumer_group(group) else { return BTreeSet::new() };
    let Some(member) = consumer.members.get(id) else { return BTreeSet::new() };
    let filter = pattern_filter(ctx, group, id);
    let targeted: BTreeSet<TopicId> = target_topic_ids(consumer, id).collect();
    let is_visible = |topic: &Topic| match filter {
        Some(filter) => filter.allows(&topic.name),
        None => targeted.contains(&topic.id),
    };
    consumer
        .member_subscribed_topics(member)
        .into_iter()
        .filter_map(|name| ctx.config.topics.topic(name))
        .filter(|topic| is_named_by(member, topic) || is_visible(topic))
        .map(|topic| topic.id)
        .collect()
}

/// Whether a member's target has a topic from its pattern that the member may not describe.
pub(super) fn has_hidden_target(ctx: &Context<'_>, group: &str, id: &str, filter: &TopicFilter) -> bool {
    let Some(consumer) = ctx.state.consumer_group(group) else { return false };
    let Some(member) = consumer.members.get(id) else { return false };
    target_topic_ids(consumer, id)
        .filter_map(|topic| ctx.config.topics.topic_by_id(topic))
        .any(|topic| !filter.allows(&topic.name) && !is_named_by(member, topic))
}

fn target_topic_ids<'a>(consumer: &'a ConsumerGroup, id: &str) -> impl Iterator<Item = TopicId> + use<'a> {
    consumer.targets.get(id).into_iter().flat_map(|target| target.iter_by_topic().map(|(topic, _)| topic))
}

/// Whether the member subscribes to the topic by name. The names are sorted, and were authorized with their request.
fn is_named_by(member: &Member, topic: &Topic) -> bool {
    member.metadata.subscribed_topic_names.binary_search_by(|name| name.as_str().cmp(&topic.name)).is_ok()
}
