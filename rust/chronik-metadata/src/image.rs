//! The metadata image: the cluster metadata as of one offset of `__meta`.
//!
//! A published image is immutable and shared through an `Arc`. Keeping an image and deriving the next one are
//! both cheap, because consecutive images share the maps and topics that did not change.
//!
//! The image does not contain partition leaders, ISRs or broker liveness. Each Raft group tracks its own
//! leader and ISR, and each node has its own view of which nodes are alive.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_wire::coded::{Coded, coded_struct};
use chronik_wire::level::Level;
use chronik_wire::types::{DirectoryId, NodeId, Offset, PartitionIndex, PartitionKey, TopicId};

use crate::assignment::{Assignment, Member};
use crate::command::{
    Acl, BrokerRegistration, DelegationToken, Endpoint, QuotaEntity, QuotaValue, ScramCredential,
    ScramMechanism,
};
use crate::deletion::PendingDeletion;
use crate::limits;
use crate::policy::ClusterPolicy;
use crate::quorum::{self, QuorumMember, derive_member_generation};
use crate::shared_map::SharedMap;

/// A registered broker.
pub type Broker = BrokerRegistration;

/// The metadata of one topic. It is immutable: a change replaces it with a modified copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic {
    pub name: Arc<str>,
    /// A topic that is deleted and recreated gets a different id.
    pub id: TopicId,
    /// The assignments, by partition index.
    pub partitions: Vec<Assignment>,
    /// Configuration overrides.
    pub configs: BTreeMap<String, String>,
}
coded_struct!(Topic {
    name: Arc<str>,
    id: TopicId,
    partitions: Vec<Assignment>,
    configs: BTreeMap<String, String>,
});

impl Topic {
    /// Returns the assignment of a partition, or `None` if the index is out of range.
    pub fn partition(&self, index: PartitionIndex) -> Option<&Assignment> {
        self.partitions.get(usize::try_from(index.0).ok()?)
    }

    fn config_bytes(&self) -> usize {
        self.configs.iter().map(|(name, value)| 2 * String::BYTES_MIN + name.len() + value.len()).sum()
    }

    /// Returns the key and assignment of every partition, in index order.
    pub fn keyed_partitions(&self) -> impl Iterator<Item = (PartitionKey, &Assignment)> {
        (0..)
            .zip(&self.partitions)
            .map(|(index, assignment)| (PartitionKey::new(self.id, PartitionIndex(index)), assignment))
    }
}

/// The state of the cluster's metadata at one offset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetaImage {
    /// The offset of the last applied command, or [`Offset::UNKNOWN`] before the first.
    pub offset: Offset,
    /// The cluster id, or `None` until a command sets it.
    pub cluster_id: Option<String>,
    /// The cluster level, the version of the formats that nodes may write. It is V1 until a command raises
    /// it; a new cluster does so before its first broker registers.
    pub level: Level,
    /// The first producer id of the next block to allocate.
    pub next_producer_id: i64,
    /// The registered brokers by id, whether or not they are alive.
    pub brokers: Arc<BTreeMap<NodeId, Arc<Broker>>>,
    by_name: SharedMap<Arc<str>, Arc<Topic>>,
    by_id: SharedMap<TopicId, Arc<Topic>>,
    /// The deleted topics whose names cannot be used yet, by name.
    pub deletions: Arc<BTreeMap<String, PendingDeletion>>,
    pub losses: Arc<crate::losses::Losses>,
    broker_configs: Arc<BTreeMap<Option<NodeId>, BTreeMap<String, String>>>,
    group_configs: Arc<BTreeMap<String, BTreeMap<String, String>>>,
    /// The members of the metadata Raft group by node, including tombstones of removed brokers.
    quorum: Arc<BTreeMap<NodeId, QuorumMember>>,
    /// The brokers that are being removed, whose replicas are moving to other brokers.
    draining: Arc<BTreeSet<NodeId>>,
    /// Client quotas, by entity and quota name.
    pub quotas: Arc<BTreeMap<QuotaEntity, BTreeMap<String, QuotaValue>>>,
    pub acls: Arc<BTreeSet<Acl>>,
    /// SCRAM credentials, by user and mechanism.
    pub scram_credentials: Arc<BTreeMap<(String, ScramMechanism), ScramCredential>>,
    /// Delegation tokens, by id.
    pub delegation_tokens: Arc<BTreeMap<String, DelegationToken>>,
    /// The advertised addresses of named listeners, by broker and listener name.
    listeners: Arc<BTreeMap<NodeId, BTreeMap<String, Endpoint>>>,
    /// The startup settings that belong to the cluster.
    pub policy: Arc<ClusterPolicy>,
    partition_count: usize,
    topic_config_bytes: usize,
}

impl Default for MetaImage {
    fn default() -> Self {
        MetaImage {
            offset: Offset::UNKNOWN,
            cluster_id: None,
            level: Level::V1,
            next_producer_id: 0,
            brokers: Arc::default(),
            by_name: SharedMap::default(),
            by_id: SharedMap::default(),
            deletions: Arc::default(),
            losses: Arc::default(),
            broker_configs: Arc::default(),
            group_configs: Arc::default(),
            quorum: Arc::default(),
            draining: Arc::default(),
            quotas: Arc::default(),
            acls: Arc::default(),
            scram_credentials: Arc::default(),
            delegation_tokens: Arc::default(),
            listeners: Arc::default(),
            policy: Arc::default(),
            partition_count: 0,
            topic_config_bytes: 0,
        }
    }
}

/// The empty map that is returned for a resource without overrides.
static NO_OVERRIDES: BTreeMap<String, String> = BTreeMap::new();

impl MetaImage {
    /// Looks up a topic by name.
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.by_name.get(name)
    }

    /// Looks up a topic by id.
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.by_id.get(&id)
    }

    /// Returns all topics, sorted by name.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_name.iter().map(|(_, topic)| topic)
    }

    /// Returns the topics whose name is `name` or sorts after it, sorted by name.
    pub fn topics_from(&self, name: &str) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_name.iter_from(name).map(|(_, topic)| topic)
    }

    /// Returns the topics that were created, changed or deleted since `earlier`. The cost is proportional to
    /// their number. If a snapshot was restored between the two images, all topics count as changed.
    pub fn topics_changed_since(&self, earlier: &MetaImage) -> Vec<TopicId> {
        self.by_id.differing_keys(&earlier.by_id, Arc::ptr_eq)
    }

    /// Returns the first other topic whose name differs from `name` only in `.` versus `_`.
    pub fn find_colliding_topic(&self, name: &str) -> Option<&Arc<Topic>> {
        let is_in_use = |prefix: &String| {
            self.topics_from(prefix).next().is_some_and(|topic| topic.name.starts_with(prefix))
        };
        let mut parts = name.split(['.', '_']);
        // Only spellings that are a prefix of an existing topic name are extended, so that their number does
        // not grow exponentially.
        let mut spellings = vec![parts.next()?.to_owned()];
        for part in parts {
            let extended = spellings
                .iter()
                .flat_map(|start| ['.', '_'].map(|separator| format!("{start}{separator}{part}")));
            spellings = extended.filter(is_in_use).collect();
        }
        spellings.iter().filter(|spelling| *spelling != name).find_map(|spelling| self.topic(spelling))
    }

    pub fn topic_count(&self) -> usize {
        self.by_name.len()
    }

    /// Returns the total number of partitions of all topics.
    pub fn partition_count(&self) -> usize {
        self.partition_count
    }

    /// Returns the encoded size of the configuration overrides of all topics.
    pub(crate) fn topic_config_bytes(&self) -> usize {
        self.topic_config_bytes
    }

    /// Returns the assignment of a partition, if the partition exists.
    pub fn assignment(&self, key: PartitionKey) -> Option<&Assignment> {
        self.topic_by_id(key.topic)?.partition(key.partition)
    }

    /// Returns every partition that has a replica on `node`, sorted by topic name and partition index.
    pub fn partitions_on_node(
        &self,
        node: NodeId,
    ) -> impl Iterator<Item = (PartitionKey, &Arc<Topic>, &Assignment)> {
        self.topics().flat_map(move |topic| {
            topic
                .keyed_partitions()
                .filter(move |(_, assignment)| assignment.replicas.contains(&node))
                .map(move |(key, assignment)| (key, topic, assignment))
        })
    }

    /// Returns the address of `node` to advertise to a client that connected, to any broker, through
    /// `listener`. Falls back to the broker's default address if `listener` is `None` or the broker has no
    /// listener of that name.
    pub fn endpoint_of(&self, node: NodeId, listener: Option<&str>) -> Option<&Endpoint> {
        let named = listener.and_then(|name| self.listeners.get(&node)?.get(name));
        named.or_else(|| self.brokers.get(&node).map(|broker| &broker.endpoint))
    }

    /// Returns the addresses of a broker's named listeners, or `None` if it has only its default listener.
    pub fn listeners_of(&self, node: NodeId) -> Option<&BTreeMap<String, Endpoint>> {
        self.listeners.get(&node)
    }

    /// Returns the configuration overrides of one broker, or the cluster-wide overrides if `node` is `None`.
    pub fn broker_overrides(&self, node: Option<NodeId>) -> &BTreeMap<String, String> {
        self.broker_configs.get(&node).unwrap_or(&NO_OVERRIDES)
    }

    /// Whether both images result in the same broker settings on every node.
    pub fn has_same_broker_overrides(&self, other: &MetaImage) -> bool {
        self.broker_configs == other.broker_configs && self.policy == other.policy
    }

    /// Returns the configuration overrides of one group.
    pub fn group_overrides(&self, group: &str) -> &BTreeMap<String, String> {
        self.group_configs.get(group).unwrap_or(&NO_OVERRIDES)
    }

    /// Returns the ids of the groups that have configuration overrides, in sorted order.
    pub fn configured_groups(&self) -> impl ExactSizeIterator<Item = &str> {
        self.group_configs.keys().map(String::as_str)
    }

    /// Whether a broker is being removed. Automatic placement assigns no new replicas to a draining broker.
    pub fn is_draining(&self, node: NodeId) -> bool {
        self.draining.contains(&node)
    }

    /// Returns the target members of the metadata Raft group, each with whether it is a voter.
    /// `initial_members` are the nodes that the cluster was bootstrapped with; they are members even before
    /// they register.
    pub fn target_quorum(&self, initial_members: &[NodeId]) -> Vec<(Member, bool)> {
        // Removed brokers keep a tombstone in `quorum` but hold no replicas, so skip the scan of all
        // partitions for them.
        let holds_replicas =
            |node| self.brokers.contains_key(&node) && self.partitions_on_node(node).next().is_some();
        quorum::target_members(&self.quorum, initial_members, holds_replicas)
    }

    /// Returns the member of the metadata group on `node`, which is bound to the broker's admitted disk.
    /// Returns `None` if the broker is draining, was removed or has never registered.
    pub fn quorum_member(&self, node: NodeId) -> Option<Member> {
        self.quorum.get(&node).filter(|entry| !entry.is_leaving).map(|entry| entry.member)
    }

    /// Whether a node has been removed from the cluster. This distinguishes a removed initial member, which
    /// the other nodes no longer wait for, from one that has not registered yet.
    pub fn is_removed_from_cluster(&self, node: NodeId) -> bool {
        self.quorum.get(&node).is_some_and(|entry| entry.is_leaving) && !self.brokers.contains_key(&node)
    }

    /// Whether a node has been removed from the cluster and `directory` was its last disk.
    pub(crate) fn has_left_with_directory(&self, node: NodeId, directory: DirectoryId) -> bool {
        self.is_removed_from_cluster(node)
            && self.quorum.get(&node).is_some_and(|entry| entry.member.directory == directory)
    }

    /// Whether a broker is eligible to vote: it is registered with its admitted disk and is not draining. It
    /// may still be only a learner in the metadata group. A disk is admitted when the broker first registers
    /// with it, or later by a `ReadmitBroker` command.
    pub fn is_eligible_voter(&self, node: NodeId) -> bool {
        let admitted = self.quorum_member(node).map(|member| member.directory);
        self.brokers.get(&node).is_some_and(|broker| Some(broker.directory) == admitted)
    }

    /// Whether a broker has last registered with another disk than its admitted one.
    pub fn awaits_readmission(&self, node: NodeId) -> bool {
        self.quorum_member(node).is_some() && !self.is_eligible_voter(node)
    }

    /// Adds a registering broker to the metadata group if it is new or was removed earlier. An existing
    /// member stays bound to its admitted disk, even if the broker now has another.
    pub(crate) fn join_quorum(&mut self, broker: &Broker) {
        if self.quorum_member(broker.id).is_none() && !self.is_draining(broker.id) {
            self.put_in_quorum(broker, broker.votes);
        }
    }

    /// Replaces a broker's member of the metadata group with one on the disk that the broker is now
    /// registered with. Does nothing if that disk is already admitted or the broker is draining.
    pub(crate) fn readmit_to_quorum(&mut self, node: NodeId) {
        let Some(broker) = self.brokers.get(&node).cloned() else { return };
        let admitted_directory = self.quorum_member(node).map(|member| member.directory);
        if admitted_directory != Some(broker.directory) && !self.is_draining(node) {
            self.put_in_quorum(&broker, broker.votes);
        }
    }

    fn put_in_quorum(&mut self, broker: &Broker, initial_member: bool) {
        let generation = if initial_member { 0 } else { derive_member_generation(broker.directory) };
        let member = Member { node: broker.id, generation, directory: broker.directory };
        Arc::make_mut(&mut self.quorum).insert(broker.id, QuorumMember { member, is_leaving: false });
    }

    /// Marks a broker as leaving the metadata group. Its entry remains as a tombstone: without one, a removed
    /// initial member would be indistinguishable from one that has not registered yet.
    pub(crate) fn leave_quorum(&mut self, node: NodeId) {
        if let Some(entry) = Arc::make_mut(&mut self.quorum).get_mut(&node) {
            entry.is_leaving = true;
        }
    }

    pub(crate) fn set_draining(&mut self, node: NodeId) {
        self.leave_quorum(node);
        Arc::make_mut(&mut self.draining).insert(node);
    }

    /// Cancels the removal of a broker, which becomes the same member of the metadata group as before.
    pub(crate) fn clear_draining(&mut self, node: NodeId) {
        if let Some(entry) = Arc::make_mut(&mut self.quorum).get_mut(&node) {
            entry.is_leaving = false;
        }
        Arc::make_mut(&mut self.draining).remove(&node);
    }

    /// Records that a broker has been removed, along with its last disk, with which it may not register
    /// again. Evicts one tombstone if there are too many.
    pub(crate) fn record_removed_broker(&mut self, broker: &Broker) {
        Arc::make_mut(&mut self.draining).remove(&broker.id);
        if let Some(entry) = Arc::make_mut(&mut self.quorum).get_mut(&broker.id) {
            entry.is_leaving = true;
            entry.member.directory = broker.directory;
        }
        let removed = || {
            self.quorum
                .values()
                .map(|entry| entry.member)
                .filter(|member| self.is_removed_from_cluster(member.node))
        };
        if removed().count() > limits::REMOVED_BROKERS_MAX {
            // Evict the tombstone with the highest node id. Initial members that kept their disks (generation
            // 0) are never evicted; they usually have the lowest ids.
            let evicted = removed().rfind(|member| member.generation != 0);
            evicted.map(|member| Arc::make_mut(&mut self.quorum).remove(&member.node));
        }
    }

    pub(crate) fn quorum(&self) -> &BTreeMap<NodeId, QuorumMember> {
        &self.quorum
    }

    pub(crate) fn draining(&self) -> &BTreeSet<NodeId> {
        &self.draining
    }

    pub(crate) fn restore_quorum(
        &mut self,
        quorum: BTreeMap<NodeId, QuorumMember>,
        draining: BTreeSet<NodeId>,
    ) {
        (self.quorum, self.draining) = (Arc::new(quorum), Arc::new(draining));
    }

    /// Adds or replaces a topic in this copy of the image. Outside the controller, only tests build images.
    pub fn put_topic(&mut self, topic: Topic) {
        let topic = Arc::new(topic);
        self.partition_count += topic.partitions.len();
        self.topic_config_bytes += topic.config_bytes();
        let replaced = self.by_name.insert(topic.name.clone(), topic.clone());
        if let Some(old) = replaced {
            assert_eq!(old.id, topic.id, "replacing a topic must not change its id");
            self.partition_count -= old.partitions.len();
            self.topic_config_bytes -= old.config_bytes();
        }
        self.by_id.insert(topic.id, topic);
        assert_eq!(self.by_name.len(), self.by_id.len(), "every topic has one name and one id");
    }

    pub(crate) fn remove_topic(&mut self, name: &str) -> Option<Arc<Topic>> {
        let topic = self.by_name.remove(name)?;
        self.by_id.remove(&topic.id);
        self.partition_count -= topic.partitions.len();
        self.topic_config_bytes -= topic.config_bytes();
        assert_eq!(self.by_name.len(), self.by_id.len(), "every topic has one name and one id");
        Some(topic)
    }

    pub(crate) fn set_broker_overrides(&mut self, node: Option<NodeId>, configs: BTreeMap<String, String>) {
        let all = Arc::make_mut(&mut self.broker_configs);
        if configs.is_empty() {
            all.remove(&node);
        } else {
            all.insert(node, configs);
        }
    }

    pub(crate) fn set_listeners(&mut self, node: NodeId, endpoints: BTreeMap<String, Endpoint>) {
        let all = Arc::make_mut(&mut self.listeners);
        if endpoints.is_empty() {
            all.remove(&node);
        } else {
            all.insert(node, endpoints);
        }
    }

    pub(crate) fn listeners(&self) -> &BTreeMap<NodeId, BTreeMap<String, Endpoint>> {
        &self.listeners
    }

    /// Replaces the configuration overrides of a group in this copy of the image.
    pub fn set_group_overrides(&mut self, group: String, configs: BTreeMap<String, String>) {
        let all = Arc::make_mut(&mut self.group_configs);
        if configs.is_empty() {
            all.remove(&group);
        } else {
            all.insert(group, configs);
        }
    }

    pub(crate) fn set_quotas(&mut self, entity: QuotaEntity, quotas: BTreeMap<String, QuotaValue>) {
        let all = Arc::make_mut(&mut self.quotas);
        if quotas.is_empty() {
            all.remove(&entity);
        } else {
            all.insert(entity, quotas);
        }
    }

    pub(crate) fn group_configs(&self) -> &BTreeMap<String, BTreeMap<String, String>> {
        &self.group_configs
    }

    pub(crate) fn broker_configs(&self) -> &BTreeMap<Option<NodeId>, BTreeMap<String, String>> {
        &self.broker_configs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(name: &str, id: u128, partitions: usize) -> Topic {
        let assignment = Assignment::initial(vec![NodeId(1), NodeId(2)], &BTreeMap::new());
        Topic {
            name: name.into(),
            id: TopicId(id),
            partitions: vec![assignment; partitions],
            configs: BTreeMap::new(),
        }
    }

    #[test]
    fn lookups_and_counts_track_added_and_removed_topics() {
        let mut image = MetaImage::default();
        image.put_topic(topic("b", 7, 3));
        image.put_topic(topic("a", 9, 1));
        assert_eq!(image.topic("b").map(|t| t.id), Some(TopicId(7)));
        assert_eq!(image.topic_by_id(TopicId(9)).map(|t| &*t.name), Some("a"));
        assert_eq!((image.topic_count(), image.partition_count()), (2, 4));
        assert_eq!(image.topics().map(|t| &*t.name).collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!(image.topics_from("aa").map(|t| &*t.name).collect::<Vec<_>>(), ["b"]);
        assert_eq!(image.partitions_on_node(NodeId(2)).count(), 4);
        assert_eq!(image.partitions_on_node(NodeId(3)).count(), 0);
        assert!(image.assignment(PartitionKey::new(TopicId(7), PartitionIndex(2))).is_some());
        assert!(image.assignment(PartitionKey::new(TopicId(7), PartitionIndex(3))).is_none());
        assert!(image.assignment(PartitionKey::new(TopicId(7), PartitionIndex(-1))).is_none());

        image.remove_topic("b");
        assert_eq!((image.topic_count(), image.partition_count()), (1, 1));
        assert!(image.topic_by_id(TopicId(7)).is_none());
    }

    #[test]
    fn names_collide_if_they_differ_only_in_separators() {
        let mut image = MetaImage::default();
        for (id, name) in (1..).zip(["a.b_c", "a_b_c.d", "x"]) {
            image.put_topic(topic(name, id, 1));
        }
        let colliding = |name| image.find_colliding_topic(name).map(|topic| &*topic.name);
        assert_eq!(["a_b.c", "a.b.c_d"].map(colliding), [Some("a.b_c"), Some("a_b_c.d")]);
        assert_eq!(["a.b_c", "a_b", "a-b_c", "x", "x_"].map(colliding), [None; 5]);
    }

    #[test]
    fn cloned_image_is_unaffected_by_changes_and_shares_unchanged_data() {
        let mut image = MetaImage::default();
        image.put_topic(topic("a", 1, 1));
        let earlier = image.clone();
        image.put_topic(topic("b", 2, 1));
        assert_eq!(earlier.topic_count(), 1);
        assert_eq!(image.topics_changed_since(&earlier), [TopicId(2)]);
        let (before, after) = (earlier.topic("a").expect("a"), image.topic("a").expect("a"));
        assert!(Arc::ptr_eq(before, after), "an untouched topic is shared");
        assert!(Arc::ptr_eq(&earlier.brokers, &image.brokers), "an untouched map is shared");
    }
}
