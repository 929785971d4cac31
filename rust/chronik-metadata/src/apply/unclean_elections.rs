//! Records unclean elections. The `unclean_election` module decides whether a partition needs one.

use std::collections::BTreeMap;

use chronik_wire::types::{NodeId, TopicId};

use super::reassignments::{choose_replacement_broker, replica_counts_by_broker};
use crate::assignment::Assignment;
use crate::command::{ElectUnclean, UncleanElection};
use crate::controller_state::ControllerState;
use crate::image::{MetaImage, Topic};
use crate::old_rules;
use crate::reply::ReplyBody;

/// Applies each election that is not outdated. The proposer finds the outcome in the image.
pub(crate) fn elect(state: &mut ControllerState, command: &ElectUnclean) -> ReplyBody {
    let image = &state.image;
    let mut load = replica_counts_by_broker(image);
    let mut changed = BTreeMap::<TopicId, Topic>::new();
    for ((id, partition), election) in &command.elections {
        let (Some(topic), Ok(index)) = (image.topic_by_id(*id), usize::try_from(partition.0)) else {
            continue;
        };
        if topic.partitions.get(index).is_some_and(|assignment| is_current(image, assignment, election)) {
            let assignment = &mut changed.entry(*id).or_insert_with(|| Topic::clone(topic)).partitions[index];
            make_place_for_survivor(assignment, election.node, &command.live);
            move_off_dead_brokers(image, assignment, election.node, &command.live, &mut load);
            assignment.apply_unclean_election(*election, &image.brokers);
        }
    }
    changed.into_values().for_each(|topic| state.image.put_topic(topic));
    ReplyBody::Done
}

/// Whether the partition has gained no member and the survivor has not restarted since the survey. Of two
/// concurrent elections, only the first passes.
fn is_current(image: &MetaImage, assignment: &Assignment, election: &UncleanElection) -> bool {
    let is_valid_survivor = if old_rules::elects_only_members(image.level) {
        assignment.member(election.node).is_some_and(|member| member.generation == election.generation)
    } else {
        // The survivor can also be a set-aside log or a new, empty one, on any node.
        election.generation <= election.first_generation
    };
    assignment.last_generation.checked_add(1) == Some(election.first_generation)
        && is_valid_survivor
        && image.brokers.get(&election.node).is_some_and(|broker| broker.incarnation == election.incarnation)
}

/// Gives a survivor that has no replica the place of a target replica, preferably of one on a dead broker.
fn make_place_for_survivor(assignment: &mut Assignment, survivor: NodeId, live: &[NodeId]) {
    let displaced = assignment.target_nodes().into_iter().max_by_key(|node| !live.contains(node));
    if let Some(displaced) = displaced.filter(|_| assignment.member(survivor).is_none()) {
        assignment.substitute_node(displaced, survivor);
    }
}

/// Moves the target replicas of dead brokers to live ones where possible. They start empty in either place.
fn move_off_dead_brokers(
    image: &MetaImage,
    assignment: &mut Assignment,
    survivor: NodeId,
    live: &[NodeId],
    load: &mut BTreeMap<NodeId, usize>,
) {
    let is_live = |node: &NodeId| *node == survivor || live.contains(node);
    for dead in assignment.target_nodes().into_iter().filter(|node| !is_live(node)) {
        let remaining: Vec<NodeId> = assignment.replicas.iter().copied().filter(is_live).collect();
        if let Some(spare) = choose_replacement_broker(image, &remaining, live, load).filter(is_live) {
            assignment.substitute_node(dead, spare);
            *load.entry(spare).or_default() += 1;
        }
    }
}
