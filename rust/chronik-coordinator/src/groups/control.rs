//! Commands with which tests control and inspect the members of a group: forced rebalances, evictions, and the
//! subscribed topics.
//!
//! Tests: tests/api/test_group_control.py.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::classic::{ClassicGroup, ClassicState};
use super::classic_groups::ClassicGroups;
use super::consumer;
use super::context::Context;
use super::request::GroupControlError;
use super::state::{GroupsState, Membership};

/// Starts a rebalance of a classic or KIP-848 group. A classic group that is already preparing one continues with it.
pub(super) fn rebalance(
    ctx: &mut Context<'_>,
    classics: &mut ClassicGroups,
    name: &Arc<str>,
) -> Result<(), GroupControlError> {
    if ctx.state.share_group(name).is_some() || ctx.state.streams_group(name).is_some() {
        return Err(GroupControlError::NotAConsumerGroup);
    }
    select_members(ctx.state, classics, name, None)?;
    if ctx.state.consumer_group(name).is_some() {
        consumer::force_rebalance(ctx, name);
    } else {
        classics.update_or_create(ctx, name, |group, ctx| {
            if group.state() != ClassicState::PreparingRebalance {
                group.prepare_rebalance(ctx);
            }
        });
    }
    Ok(())
}

/// Returns the topics that the members of a group of any type subscribe to, sorted.
pub(super) fn subscribed_topics(state: &GroupsState, classics: &ClassicGroups, name: &str) -> Vec<String> {
    let topics = match state.group(name).map(|group| &group.membership) {
        Some(Membership::Consumer(group)) => group.subscribed_topics(),
        Some(Membership::Share(group)) => group.subscribed_topics(),
        Some(Membership::Streams(group)) => group.subscribed_topics(),
        Some(Membership::None | Membership::Classic(_)) | None => {
            return classics.get(name).into_iter().flat_map(ClassicGroup::offered_topics).collect();
        }
    };
    topics.into_iter().map(str::to_owned).collect()
}

/// Returns the ids of the members that have `client_id`, or of all members if it is `None`. Fails if there
/// are none.
pub(super) fn select_members(
    state: &GroupsState,
    classics: &ClassicGroups,
    name: &str,
    client_id: Option<&str>,
) -> Result<Vec<Arc<str>>, GroupControlError> {
    let members = member_and_client_ids(state, classics, name);
    if members.is_empty() {
        return Err(GroupControlError::NoMembers);
    }
    let matching = members.iter().filter(|(_, client)| client_id.is_none_or(|id| id == client.as_str()));
    let selected: Vec<Arc<str>> = matching.map(|(id, _)| Arc::clone(id)).collect();
    if selected.is_empty() {
        let known: BTreeSet<&String> = members.iter().map(|(_, client)| *client).collect();
        return Err(GroupControlError::UnknownClient { known: known.into_iter().cloned().collect() });
    }
    Ok(selected)
}

/// Returns the member id and client id of every member, in a group of any type.
fn member_and_client_ids<'a>(
    state: &'a GroupsState,
    classics: &'a ClassicGroups,
    name: &str,
) -> Vec<(&'a Arc<str>, &'a String)> {
    match state.group(name).map(|group| &group.membership) {
        Some(Membership::Consumer(group)) => {
            group.members.iter().map(|(id, member)| (id, &member.metadata.client_id)).collect()
        }
        Some(Membership::Share(group)) => {
            group.members.iter().map(|(id, member)| (id, &member.metadata.client_id)).collect()
        }
        Some(Membership::Streams(group)) => {
            group.members.iter().map(|(id, member)| (id, &member.metadata.client_id)).collect()
        }
        Some(Membership::None | Membership::Classic(_)) | None => {
            let members = classics.get(name).into_iter().flat_map(|group| group.members());
            members.map(|(id, member)| (id, &member.client_id)).collect()
        }
    }
}
