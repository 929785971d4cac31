//! The metadata image: what every node knows about the cluster at one offset of `__meta`.
//!
//! Role: an immutable image, handed out behind an `Arc`, cheap to keep and cheap to succeed (maps
//! and topics are shared with the next image unless they changed). Owns the lookups. It does not
//! know who leads a partition, who is in sync or who is alive: that is each Raft group's and each
//! node's own knowledge.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_wire::level::Level;
use chronik_wire::types::{DirectoryId, NodeId, Offset, PartitionIndex, PartitionKey, TopicId};

use crate::assignment::{Assignment, Member};
use crate::codec::{Coded, coded_struct};
use crate::command::{
    Acl, BrokerRegistration, DelegationToken, Endpoint, QuotaEntity, QuotaValue, ScramCredential,
    ScramMechanism,
};
use crate::limits;
use crate::quorum::{self, QuorumMember, metadata_generation};
use crate::shared_map::SharedMap;

/// A registered broker.
pub type Broker = BrokerRegistration;

/// A topic. Immutable: a change makes a new one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic {
    /// Its name.
    pub name: Arc<str>,
    /// Its identity. A recreated topic has another one.
    pub id: TopicId,
    /// Its partitions, by index.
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
    /// The assignment of one partition.
    pub fn partition(&self, index: PartitionIndex) -> Option<&Assignment> {
        self.partitions.get(usize::try_from(index.0).ok()?)
    }

    fn config_bytes(&self) -> usize {
        self.configs.iter().map(|(name, value)| 2 * String::BYTES_MIN + name.len() + value.len()).sum()
    }

    /// The keys of all partitions with their assignments, by index.
    pub fn keyed_partitions(&self) -> impl Iterator<Item = (PartitionKey, &Assignment)> {
        (0..)
            .zip(&self.partitions)
            .map(|(index, assignment)| (PartitionKey::new(self.id, PartitionIndex(index)), assignment))
    }
}

/// The state of the cluster's metadata at one offset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetaImage {
    /// The offset of the last command applied; [`Offset::UNKNOWN`] before the first.
    pub offset: Offset,
    /// The cluster's id, once it has one.
    pub cluster_id: Option<String>,
    /// The cluster level. It is V1 until a command raises it; a new cluster does so before its first registration.
    pub level: Level,
    /// The first producer id not yet handed out in a block.
    pub next_producer_id: i64,
    /// Registered brokers by id, alive or not.
    pub brokers: Arc<BTreeMap<NodeId, Arc<Broker>>>,
    by_name: SharedMap<Arc<str>, Arc<Topic>>,
    by_id: SharedMap<TopicId, Arc<Topic>>,
    broker_configs: Arc<BTreeMap<Option<NodeId>, BTreeMap<String, String>>>,
    group_configs: Arc<BTreeMap<String, BTreeMap<String, String>>>,
    /// Who belongs to the metadata group, by broker.
    quorum: Arc<BTreeMap<NodeId, QuorumMember>>,
    /// Brokers that are being emptied.
    draining: Arc<BTreeSet<NodeId>>,
    /// Quotas of clients, by whom they are for.
    pub quotas: Arc<BTreeMap<QuotaEntity, BTreeMap<String, QuotaValue>>>,
    /// Access control entries.
    pub acls: Arc<BTreeSet<Acl>>,
    /// SCRAM credentials, by user and mechanism.
    pub scram_credentials: Arc<BTreeMap<(String, ScramMechanism), ScramCredential>>,
    /// Delegation tokens, by id.
    pub delegation_tokens: Arc<BTreeMap<String, DelegationToken>>,
    /// Addresses of the brokers' named listeners.
    listeners: Arc<BTreeMap<NodeId, BTreeMap<String, Endpoint>>>,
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
            broker_configs: Arc::default(),
            group_configs: Arc::default(),
            quorum: Arc::default(),
            draining: Arc::default(),
            quotas: Arc::default(),
            acls: Arc::default(),
            scram_credentials: Arc::default(),
            delegation_tokens: Arc::default(),
            listeners: Arc::default(),
            partition_count: 0,
            topic_config_bytes: 0,
        }
    }
}

/// No overrides; what a resource without an entry has.
static NO_OVERRIDES: BTreeMap<String, String> = BTreeMap::new();

impl MetaImage {
    /// The topic of that name.
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.by_name.get(name)
    }

    /// The topic of that id.
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.by_id.get(&id)
    }

    /// All topics, by name.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_name.iter().map(|(_, topic)| topic)
    }

    /// The topics from `name` on, that name included, by name.
    pub fn topics_from(&self, name: &str) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_name.iter_from(name).map(|(_, topic)| topic)
    }

    /// Whether both images have the very same topics. May say no where nothing of meaning differs.
    pub fn shares_topics_with(&self, other: &MetaImage) -> bool {
        self.by_id.is_copy_of(&other.by_id)
    }

    /// The topics that were created, changed or deleted since `earlier`. The cost depends on their number, unless one
    /// of the images was restored from a snapshot in between, in which case all topics count as changed.
    pub fn topics_changed_since(&self, earlier: &MetaImage) -> Vec<TopicId> {
        self.by_id.differing_keys(&earlier.by_id, Arc::ptr_eq)
    }

    /// The first other topic whose name differs from `name` only in `.` and `_`.
    pub fn colliding_topic(&self, name: &str) -> Option<&Arc<Topic>> {
        let is_in_use = |prefix: &String| {
            self.topics_from(prefix).next().is_some_and(|topic| topic.name.starts_with(prefix))
        };
        let mut parts = name.split(['.', '_']);
        // Only spellings with which an existing name begins are extended, so their number does not grow exponentially.
        let mut spellings = vec![parts.next()?.to_owned()];
        for part in parts {
            let extended = spellings
                .iter()
                .flat_map(|start| ['.', '_'].map(|separator| format!("{start}{separator}{part}")));
            spellings = extended.filter(is_in_use).collect();
        }
        spellings.iter().filter(|spelling| *spelling != name).find_map(|spelling| self.topic(spelling))
    }

    /// Number of topics.
    pub fn topic_count(&self) -> usize {
        self.by_name.len()
    }

    /// Number of partitions over all topics.
    pub fn partition_count(&self) -> usize {
        self.partition_count
    }

    /// The encoded size of the configuration overrides of all topics.
    pub(crate) fn topic_config_bytes(&self) -> usize {
        self.topic_config_bytes
    }

    /// Where a partition lives.
    pub fn assignment(&self, key: PartitionKey) -> Option<&Assignment> {
        self.topic_by_id(key.topic)?.partition(key.partition)
    }

    /// Every partition that `node` holds a replica of, by topic name and index.
    pub fn partitions_of(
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

    /// Where a client finds a broker that has come through `listener`, at whichever broker. The ordinary address is for
    /// clients of a listener without a name, and stands in where a broker has none of that name.
    pub fn endpoint_of(&self, node: NodeId, listener: Option<&str>) -> Option<&Endpoint> {
        let named = listener.and_then(|name| self.listeners.get(&node)?.get(name));
        named.or_else(|| self.brokers.get(&node).map(|broker| &broker.endpoint))
    }

    /// The addresses of a broker's named listeners; none if it has one listener only.
    pub fn listeners_of(&self, node: NodeId) -> Option<&BTreeMap<String, Endpoint>> {
        self.listeners.get(&node)
    }

    /// The configuration overrides of one broker, or with `None` the cluster-wide ones.
    pub fn broker_overrides(&self, node: Option<NodeId>) -> &BTreeMap<String, String> {
        self.broker_configs.get(&node).unwrap_or(&NO_OVERRIDES)
    }

    /// The configuration overrides of one group.
    pub fn group_overrides(&self, group: &str) -> &BTreeMap<String, String> {
        self.group_configs.get(group).unwrap_or(&NO_OVERRIDES)
    }

    /// The groups that have configuration overrides, by name.
    pub fn configured_groups(&self) -> impl ExactSizeIterator<Item = &str> {
        self.group_configs.keys().map(String::as_str)
    }

    /// Whether a broker is being emptied: it gets no new replica.
    pub fn is_draining(&self, node: NodeId) -> bool {
        self.draining.contains(&node)
    }

    /// The members that the metadata group shall consist of, and whether each has a vote. `initial_members` are the
    /// nodes that the cluster was bootstrapped with; they count before they have registered.
    pub fn target_quorum(&self, initial_members: &[NodeId]) -> Vec<(Member, bool)> {
        // Brokers that have left stay on record, and hold nothing: they need no scan of all partitions.
        let holds_replicas =
            |node| self.brokers.contains_key(&node) && self.partitions_of(node).next().is_some();
        quorum::target_members(&self.quorum, initial_members, holds_replicas)
    }

    /// The member of the metadata group that a broker was admitted as; `None` if it leaves or never registered.
    pub fn quorum_member(&self, node: NodeId) -> Option<Member> {
        self.quorum.get(&node).filter(|entry| !entry.is_leaving).map(|entry| entry.member)
    }

    /// Whether a node has left the cluster for good. An initial member is missed by nobody then, while one that has not
    /// registered yet is.
    pub fn has_left(&self, node: NodeId) -> bool {
        self.quorum.get(&node).is_some_and(|entry| entry.is_leaving) && !self.brokers.contains_key(&node)
    }

    /// Whether a node has left the cluster, and this was its disk.
    pub(crate) fn has_left_with_directory(&self, node: NodeId, directory: DirectoryId) -> bool {
        self.has_left(node) && self.quorum.get(&node).is_some_and(|entry| entry.member.directory == directory)
    }

    /// Whether a broker is registered with the disk that the cluster counts on: it was bootstrapped with it, took it in
    /// when the broker came, or has admitted it since.
    pub fn has_vote(&self, node: NodeId) -> bool {
        let admitted = self.quorum_member(node).map(|member| member.directory);
        self.brokers.get(&node).is_some_and(|broker| Some(broker.directory) == admitted)
    }

    /// A broker registered: the first time, or after it left, it gets its place in the metadata group.
    pub(crate) fn join_quorum(&mut self, broker: &Broker) {
        if self.quorum_member(broker.id).is_none() && !self.is_draining(broker.id) {
            self.put_in_quorum(broker, broker.votes);
        }
    }

    /// The disk a broker is registered with takes the place of the one it was admitted with.
    pub(crate) fn readmit_to_quorum(&mut self, node: NodeId) {
        let Some(broker) = self.brokers.get(&node).cloned() else { return };
        let admitted_directory = self.quorum_member(node).map(|member| member.directory);
        if admitted_directory != Some(broker.directory) && !self.is_draining(node) {
            self.put_in_quorum(&broker, broker.votes);
        }
    }

    fn put_in_quorum(&mut self, broker: &Broker, initial_member: bool) {
        let generation = if initial_member { 0 } else { metadata_generation(broker.directory) };
        let member = Member { node: broker.id, generation, directory: broker.directory };
        Arc::make_mut(&mut self.quorum).insert(broker.id, QuorumMember { member, is_leaving: false });
    }

    /// A broker is to leave the metadata group. It stays on record as having left: without a record an initial member
    /// would count as one that has not registered yet, whatever disk it was on in the end.
    pub(crate) fn leave_quorum(&mut self, node: NodeId) {
        if let Some(entry) = Arc::make_mut(&mut self.quorum).get_mut(&node) {
            entry.is_leaving = true;
        }
    }

    pub(crate) fn set_draining(&mut self, node: NodeId) {
        self.leave_quorum(node);
        Arc::make_mut(&mut self.draining).insert(node);
    }

    /// A broker's removal is cancelled: it is the member of the metadata group that it was before.
    pub(crate) fn clear_draining(&mut self, node: NodeId) {
        if let Some(entry) = Arc::make_mut(&mut self.quorum).get_mut(&node) {
            entry.is_leaving = false;
        }
        Arc::make_mut(&mut self.draining).remove(&node);
    }

    /// A broker is gone. The disk it had in the end is the one it does not come back on.
    pub(crate) fn record_removed_broker(&mut self, broker: &Broker) {
        Arc::make_mut(&mut self.draining).remove(&broker.id);
        if let Some(entry) = Arc::make_mut(&mut self.quorum).get_mut(&broker.id) {
            entry.is_leaving = true;
            entry.member.directory = broker.directory;
        }
        let removed =
            || self.quorum.values().map(|entry| entry.member).filter(|member| self.has_left(member.node));
        if removed().count() > limits::REMOVED_BROKERS_MAX {
            // Initial members that kept their disks are never forgotten, and they come first mostly.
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
        assert_eq!(image.partitions_of(NodeId(2)).count(), 4);
        assert_eq!(image.partitions_of(NodeId(3)).count(), 0);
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
        let colliding = |name| image.colliding_topic(name).map(|topic| &*topic.name);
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
