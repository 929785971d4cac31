//! Derives the metadata of a new single-node cluster from that of a lost one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_wire::level::Level;
use chronik_wire::types::{DirectoryId, NodeId, PartitionKey};

use crate::assignment::{Assignment, DisplacedReplica, Member};
use crate::image::{MetaImage, Topic};
use crate::limits;

impl MetaImage {
    /// Returns the metadata of the cluster `cluster_id`, in which `node` has the only replica of every partition, on
    /// the disk `directory` and with the generation that `generation` returns. No broker is registered. The other
    /// replicas become vacancies, which brokers fill when they join.
    #[must_use]
    pub fn for_new_cluster(
        &self,
        cluster_id: &str,
        node: NodeId,
        directory: DirectoryId,
        generation: impl Fn(PartitionKey) -> u32,
    ) -> MetaImage {
        let mut image = self.clone();
        image.cluster_id = Some(cluster_id.to_owned());
        image.skip_lost_producer_ids();
        image.level = Level::LATEST;
        image.brokers = Arc::default();
        image.deletions = Arc::default();
        image.policy = Arc::new(self.policy.without_members());
        image.restore_quorum(BTreeMap::new(), BTreeSet::new());
        self.brokers.keys().for_each(|id| image.set_listeners(*id, BTreeMap::new()));
        for topic in self.topics() {
            let partitions = topic.keyed_partitions().map(|(key, old)| {
                with_sole_member(old, Member { node, generation: generation(key), directory })
            });
            image.put_topic(Topic { partitions: partitions.collect(), ..Topic::clone(topic) });
        }
        image
    }

    /// Returns how often this metadata has been the source of a new cluster. The skipped producer ids record that, in
    /// every release. A cluster that has assigned as many ids itself counts one more, which only skips more ids.
    pub fn recovery_count(&self) -> u32 {
        u32::try_from(self.next_producer_id / limits::LOST_PRODUCER_IDS_MAX).unwrap_or(u32::MAX)
    }
}

fn with_sole_member(old: &Assignment, member: Member) -> Assignment {
    let lost: BTreeSet<NodeId> =
        old.replicas.iter().copied().chain(old.vacancies()).filter(|node| *node != member.node).collect();
    let awaited = old.unfilled().filter(|from| *from == DisplacedReplica::NO_BROKER);
    let factor = old.replication_factor() + old.gained_replicas();
    let vacancies = lost.into_iter().take(factor.saturating_sub(1)).chain(awaited);
    Assignment {
        initial_members: old.initial_members.clone(),
        members: vec![member],
        last_generation: old.last_generation.max(member.generation),
        displaced: vacancies.map(|from| DisplacedReplica { from, successor: None }).collect(),
        ..Assignment::initial(vec![member.node], &BTreeMap::new())
    }
}
