//! Chooses the replicas of a new partition. The choice is a pure function of the brokers, their racks and a
//! cursor.
//!
//! Leaders are assigned round-robin over a ring of the live brokers. The position is a cursor that the
//! controller advances for every new partition, so many single-partition topics are spread as evenly as one
//! topic with many partitions.
//!
//! Followers are the brokers after the leader in the same ring. Their starting point shifts by one on each
//! lap of the cursor, so that the load of a failed broker is spread over all the others. Brokers in racks
//! that the partition does not use yet are preferred.

use std::collections::{BTreeMap, BTreeSet};

use chronik_wire::level::Level;
use chronik_wire::types::NodeId;

use crate::old_rules;

/// The ring of brokers that replicas are assigned to.
#[derive(Debug)]
pub(crate) struct Placement<'a> {
    /// The live brokers, interleaved by rack. Leaders are chosen only from these.
    live: Vec<Candidate<'a>>,
    /// The other brokers. They become followers only if the live brokers are too few or add no unused rack.
    not_live: Vec<Candidate<'a>>,
}

#[derive(Debug, Clone, Copy)]
struct Candidate<'a> {
    node: NodeId,
    rack: Option<&'a str>,
}

impl<'a> Placement<'a> {
    /// Builds the ring from `brokers`, which yields ids and racks in ascending order of id. If none of them
    /// is in `live`, all count as live.
    pub(crate) fn new(
        brokers: impl Iterator<Item = (NodeId, Option<&'a str>)>,
        live: &[NodeId],
        level: Level,
    ) -> Self {
        let (alive, not_live): (Vec<_>, Vec<_>) = brokers
            .map(|(node, rack)| Candidate { node, rack })
            .partition(|candidate| live.contains(&candidate.node));
        let (alive, not_live) = if alive.is_empty() { (not_live, alive) } else { (alive, not_live) };
        Placement { live: interleave_racks(alive, level), not_live: interleave_racks(not_live, level) }
    }

    /// Returns the number of brokers, whether live or not.
    pub(crate) fn broker_count(&self) -> usize {
        self.live.len() + self.not_live.len()
    }

    /// Returns the replicas of the partition at `cursor`, with the designated leader first. `replica_count`
    /// must be between 1 and the number of brokers.
    pub(crate) fn choose_replicas(&self, cursor: u64, replica_count: usize) -> Vec<NodeId> {
        assert!(
            (1..=self.broker_count()).contains(&replica_count),
            "the caller has checked the replication factor"
        );
        let count = self.live.len();
        let (lap, position) = (cursor / count as u64, (cursor % count as u64) as usize);
        let others = count - 1;
        let shift = if others == 0 { 0 } else { (lap % others as u64) as usize };
        let after_leader = (0..others)
            .map(|step| (position + 1 + (shift + step) % others) % count)
            .chain(count..self.broker_count());

        let leader = self.broker_at(position);
        let mut replicas = vec![leader.node];
        let mut racks = BTreeSet::from([leader.rack]);
        let mut skipped = Vec::new();
        for candidate in after_leader.map(|index| self.broker_at(index)) {
            if replicas.len() == replica_count {
                break;
            }
            if racks.insert(candidate.rack) || candidate.rack.is_none() {
                replicas.push(candidate.node);
            } else {
                skipped.push(candidate.node);
            }
        }
        let missing = replica_count - replicas.len();
        replicas.extend(skipped.into_iter().take(missing));
        assert_eq!(replicas.len(), replica_count, "every broker is a candidate once");
        replicas
    }

    fn broker_at(&self, index: usize) -> Candidate<'a> {
        *self.live.iter().chain(&self.not_live).nth(index).expect("an index below broker_count")
    }
}

/// Orders brokers so that neighbours are in different racks where possible: the first broker of each rack,
/// then the second of each rack, and so on.
fn interleave_racks(brokers: Vec<Candidate<'_>>, level: Level) -> Vec<Candidate<'_>> {
    let mut racks: BTreeMap<Option<&str>, (usize, NodeId)> = BTreeMap::new();
    let mut ranked = Vec::with_capacity(brokers.len());
    for broker in brokers {
        let (rank, first_in_rack) = racks.entry(broker.rack).or_insert((0, broker.node));
        *rank += 1;
        let position = match broker.rack {
            None => (0, broker.node),
            Some(_) if old_rules::orders_ranks_by_broker(level) => (*rank, broker.node),
            // Followers are balanced only if every rank has the racks in the same order.
            Some(_) => (*rank, *first_in_rack),
        };
        ranked.push((position, broker));
    }
    ranked.sort_by_key(|(position, _)| *position);
    ranked.into_iter().map(|(_, broker)| broker).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn brokers_without_racks(count: i32) -> Vec<(NodeId, Option<&'static str>)> {
        (1..=count).map(|id| (NodeId(id), None)).collect()
    }

    fn count_leaders_and_replicas(
        placement: &Placement<'_>,
        partitions: u64,
        replicas: usize,
    ) -> (BTreeMap<NodeId, u64>, BTreeMap<NodeId, u64>) {
        let (mut leaders, mut all) = (BTreeMap::new(), BTreeMap::new());
        for cursor in 0..partitions {
            let placed = placement.choose_replicas(cursor, replicas);
            assert_eq!(
                placed.iter().collect::<BTreeSet<_>>().len(),
                replicas,
                "the replicas must be distinct"
            );
            *leaders.entry(placed[0]).or_default() += 1;
            for node in placed {
                *all.entry(node).or_default() += 1;
            }
        }
        (leaders, all)
    }

    #[test]
    fn replicas_are_balanced_if_ids_do_not_follow_the_racks() {
        let brokers = (0..).map(NodeId).zip(["a", "b", "b", "a", "c", "c"].map(Some));
        for (level, expected) in [(Level::V7, [9; 6]), (Level::V6, [7, 11, 7, 11, 9, 9])] {
            let (_, replicas) =
                count_leaders_and_replicas(&Placement::new(brokers.clone(), &[], level), 18, 3);
            assert_eq!(Vec::from_iter(replicas.into_values()), expected);
        }
    }

    #[test]
    fn leaders_and_replicas_are_balanced() {
        for brokers in 1..=7 {
            let placement = Placement::new(brokers_without_racks(brokers).into_iter(), &[], Level::V7);
            for replicas in 1..=brokers as usize {
                let laps = (brokers as u64 - 1).max(1);
                let partitions = brokers as u64 * laps;
                let (leaders, all) = count_leaders_and_replicas(&placement, partitions, replicas);
                assert!(leaders.values().all(|&n| n == laps), "{brokers} brokers: {leaders:?}");
                assert!(
                    all.values().all(|&n| n == laps * replicas as u64),
                    "{brokers} brokers, {replicas}: {all:?}"
                );
            }
        }
    }

    #[test]
    fn partitions_with_the_same_leader_get_different_followers() {
        let placement = Placement::new(brokers_without_racks(6).into_iter(), &[], Level::V7);
        let followers: BTreeSet<NodeId> =
            (0..5).map(|lap| placement.choose_replicas(lap * 6, 2)).map(|placed| placed[1]).collect();
        assert_eq!(followers.len(), 5);
    }

    #[test]
    fn replicas_use_every_rack_before_reusing_one() {
        let brokers = [(1, "a"), (2, "a"), (3, "b"), (4, "b"), (5, "c"), (6, "c")];
        let racks: BTreeMap<NodeId, &str> = brokers.iter().map(|&(id, rack)| (NodeId(id), rack)).collect();
        let placement =
            Placement::new(brokers.iter().map(|&(id, rack)| (NodeId(id), Some(rack))), &[], Level::V7);
        for cursor in 0..60 {
            let placed = placement.choose_replicas(cursor, 3);
            let used: BTreeSet<_> = placed.iter().map(|node| racks[node]).collect();
            assert_eq!(used.len(), 3, "{placed:?}");
            assert_eq!(placement.choose_replicas(cursor, 6).len(), 6);
        }
    }

    #[test]
    fn dead_brokers_never_lead_and_are_chosen_last_as_followers() {
        let placement = Placement::new(
            brokers_without_racks(4).into_iter(),
            &[NodeId(2), NodeId(3), NodeId(9)],
            Level::V7,
        );
        for cursor in 0..12 {
            let placed = placement.choose_replicas(cursor, 3);
            assert!([NodeId(2), NodeId(3)].contains(&placed[0]));
            assert!([NodeId(2), NodeId(3)].contains(&placed[1]));
            assert!([NodeId(1), NodeId(4)].contains(&placed[2]));
        }
    }
}
