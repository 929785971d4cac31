//! Sets of partitions for assignments. They are keyed by topic or, for the tasks of a streams group, by
//! subtopology.

use std::collections::{BTreeMap, BTreeSet};

use chronik_wire::messages::group_records::AssignedTopicPartitions;
use chronik_wire::types::TopicId;

/// A set of partitions, keyed by topic id.
pub(crate) type Partitions = PartitionSet<TopicId>;

/// A set of partition numbers, grouped by a key such as a topic id. No key maps to an empty set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PartitionSet<K>(BTreeMap<K, BTreeSet<i32>>);

impl<K> Default for PartitionSet<K> {
    fn default() -> Self {
        PartitionSet(BTreeMap::new())
    }
}

impl Partitions {
    /// Builds the set from the lists in a record.
    pub(crate) fn from_record(lists: &[AssignedTopicPartitions]) -> Partitions {
        Partitions::from_lists(lists.iter().map(|list| (list.topic_id, list.partitions.as_slice())))
    }

    /// Converts the set to the lists of a record. The lists are sorted, so equal sets encode to equal bytes.
    pub(crate) fn to_record(&self) -> Vec<AssignedTopicPartitions> {
        let list = |(topic_id, partitions): (&TopicId, &BTreeSet<i32>)| AssignedTopicPartitions {
            topic_id: *topic_id,
            partitions: partitions.iter().copied().collect(),
        };
        self.0.iter().map(list).collect()
    }

    /// Iterates over the topics, each with its partitions.
    pub(crate) fn iter_by_topic(&self) -> impl Iterator<Item = (TopicId, &BTreeSet<i32>)> + '_ {
        self.0.iter().map(|(topic, partitions)| (*topic, partitions))
    }
}

impl<K: Ord + Clone> PartitionSet<K> {
    /// Builds the set from the lists in a record or request.
    pub(crate) fn from_lists<'a>(lists: impl IntoIterator<Item = (K, &'a [i32])>) -> Self {
        let flatten =
            |(key, list): (K, &'a [i32])| list.iter().map(move |partition| (key.clone(), *partition));
        lists.into_iter().flat_map(flatten).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the number of partitions across all keys.
    pub(crate) fn len(&self) -> usize {
        self.0.values().map(BTreeSet::len).sum()
    }

    pub(crate) fn contains(&self, key: &K, partition: i32) -> bool {
        self.0.get(key).is_some_and(|partitions| partitions.contains(&partition))
    }

    pub(crate) fn insert(&mut self, key: K, partition: i32) {
        self.0.entry(key).or_default().insert(partition);
    }

    /// Iterates over all partitions, sorted by key and partition number.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (K, i32)> + '_ {
        self.0
            .iter()
            .flat_map(|(key, partitions)| partitions.iter().map(|partition| (key.clone(), *partition)))
    }

    /// Iterates over the keys, each with its partitions.
    pub(crate) fn iter_by_key(&self) -> impl Iterator<Item = (&K, &BTreeSet<i32>)> + '_ {
        self.0.iter()
    }

    /// Returns the partitions for which `keep` is true.
    pub(crate) fn filtered(&self, mut keep: impl FnMut(&K, i32) -> bool) -> Self {
        self.iter().filter(|(key, partition)| keep(key, *partition)).collect()
    }

    pub(crate) fn union(&self, other: &Self) -> Self {
        self.iter().chain(other.iter()).collect()
    }

    /// Whether at least one partition is in both sets.
    pub(crate) fn intersects(&self, other: &Self) -> bool {
        self.iter().any(|(key, partition)| other.contains(&key, partition))
    }

    /// Whether every partition of this set is in the other.
    pub(crate) fn is_subset(&self, other: &Self) -> bool {
        self.iter().all(|(key, partition)| other.contains(&key, partition))
    }
}

impl<K: Ord + Clone> FromIterator<(K, i32)> for PartitionSet<K> {
    fn from_iter<I: IntoIterator<Item = (K, i32)>>(partitions: I) -> Self {
        let mut set = Self::default();
        for (key, partition) in partitions {
            set.insert(key, partition);
        }
        set
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_compare_and_combine() {
        let (a, b) = (TopicId(1), TopicId(2));
        let left: Partitions = [(b, 1), (a, 0), (a, 2)].into_iter().collect();
        let right: Partitions = [(a, 2)].into_iter().collect();
        assert_eq!(left.len(), 3);
        assert!(right.is_subset(&left) && !left.is_subset(&right) && left.intersects(&right));
        let others = left.filtered(|topic, partition| !right.contains(topic, partition));
        assert!(!others.intersects(&right));
        assert_eq!(others.union(&right), left);
        assert_eq!(Partitions::from_record(&left.to_record()), left);
        assert!(Partitions::from_lists([(a, &[][..])]).is_empty(), "a topic without partitions is omitted");
    }
}
