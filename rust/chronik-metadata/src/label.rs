//! What a replica's directory records about its topic, and how topics are recovered from those labels when the metadata
//! log has lost them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::codec::DecodeError;
use chronik_wire::coded::{self, Coded, coded_struct};
use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, Offset, PartitionIndex, TopicId};

use crate::assignment::{Assignment, Member};
use crate::command::UncleanElection;
use crate::image::{MetaImage, Topic};
use crate::limits;
use crate::resolve::ConfigSource;

const VERSION: u8 = 1;
/// The settings that decide when records are removed.
const RETENTION_KEYS: [&str; 5] =
    ["cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms", "min.compaction.lag.ms"];

/// The metadata of one partition, as of a metadata offset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicLabel {
    pub offset: Offset,
    next_producer_id: i64,
    cluster_id: Option<String>,
    id: TopicId,
    pub name: Arc<str>,
    partition: PartitionIndex,
    partition_count: u32,
    assignment: Assignment,
    /// The encoding of an assignment omits its election.
    election: Option<UncleanElection>,
    overrides: BTreeMap<String, String>,
    /// The retention settings that the topic gets from dynamic broker settings or from the cluster's policy, which are
    /// lost with the log too.
    inherited: BTreeMap<String, String>,
}
coded_struct!(TopicLabel {
    offset: Offset,
    next_producer_id: i64,
    cluster_id: Option<String>,
    id: TopicId,
    name: Arc<str>,
    partition: PartitionIndex,
    partition_count: u32,
    assignment: Assignment,
    election: Option<UncleanElection>,
    overrides: BTreeMap<String, String>,
    inherited: BTreeMap<String, String>,
});

impl TopicLabel {
    /// Returns the label of each replica of `topic` on `node`, with the replica's partition and generation.
    pub fn of_replicas<'a>(
        image: &'a MetaImage,
        topic: &'a Topic,
        node: NodeId,
    ) -> impl Iterator<Item = (PartitionIndex, u32, TopicLabel)> + 'a {
        let inherited = image.inherited_retention(topic, node);
        topic.keyed_partitions().filter_map(move |(key, assignment)| {
            let generation = assignment.member(node)?.generation;
            let label = TopicLabel {
                offset: image.offset,
                next_producer_id: image.next_producer_id,
                cluster_id: image.cluster_id.clone(),
                id: topic.id,
                name: Arc::clone(&topic.name),
                partition: key.partition,
                partition_count: topic.partitions.len() as u32,
                assignment: Assignment {
                    displaced: Vec::new(),
                    unclean_election: None,
                    ..assignment.clone()
                },
                election: assignment.unclean_election,
                overrides: topic.configs.clone(),
                inherited: inherited.clone(),
            };
            Some((key.partition, generation, label))
        })
    }

    /// Whether both labels have the same content, whenever they were written.
    pub fn describes_same_state(&self, other: &TopicLabel) -> bool {
        *self == TopicLabel { offset: self.offset, next_producer_id: self.next_producer_id, ..other.clone() }
    }

    pub fn replicas(&self) -> &[NodeId] {
        &self.assignment.replicas
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![VERSION];
        self.put(&mut out);
        out
    }

    /// Decodes what [`TopicLabel::encode`] wrote.
    ///
    /// # Errors
    /// The bytes are not a label.
    pub fn decode(bytes: &Bytes) -> Result<TopicLabel, DecodeError> {
        let label: TopicLabel = coded::decode_versioned(bytes, VERSION, "topic label", usize::MAX)?;
        let has_partition = (0..label.partition_count.min(limits::PARTITIONS_PER_TOPIC_MAX as u32))
            .contains(&label.partition.0.cast_unsigned());
        has_partition.then_some(label).ok_or(DecodeError::inconsistent("the partition is out of range"))
    }
}

impl MetaImage {
    fn inherited_retention(&self, topic: &Topic, node: NodeId) -> BTreeMap<String, String> {
        let inherited = |key: &&str| {
            let resolved = self.resolve_topic_config(topic, key, node, &BTreeMap::new())?;
            // Without the node's own settings, a static value is one that the node has adopted.
            (!matches!(resolved.source, ConfigSource::DynamicTopic | ConfigSource::Default))
                .then_some(((*key).to_owned(), resolved.value?))
        };
        RETENTION_KEYS.iter().filter_map(inherited).collect()
    }

    /// Returns this image with the topics of `labels` added or updated. The caller passes only labels that may be more
    /// recent than the image. A topic whose retention came from a lost broker setting gets that value as an override.
    #[must_use]
    pub fn with_labelled_topics(&self, mut labels: Vec<TopicLabel>, node: NodeId) -> MetaImage {
        let mut image = self.clone();
        labels.sort_by_key(|label| label.offset);
        let mut by_topic = BTreeMap::<TopicId, Vec<&TopicLabel>>::new();
        for label in &labels {
            by_topic.entry(label.id).or_default().push(label);
            image.offset = image.offset.max(label.offset);
            image.next_producer_id = image.next_producer_id.max(label.next_producer_id);
            image.cluster_id = image.cluster_id.take().or_else(|| label.cluster_id.clone());
            // Only this level has labels.
            image.level = image.level.max(Level::OLDEST);
        }
        // A topic that was created again replaces its predecessor, so the oldest topic goes first.
        for label in &labels {
            if let Some(own) = by_topic.get(&label.id).filter(|own| std::ptr::eq(own[own.len() - 1], label)) {
                image.put_labelled_topic(label, own, node);
            }
        }
        image
    }

    /// `labels` are those of one topic, in the order of their offsets up to `newest`.
    fn put_labelled_topic(&mut self, newest: &TopicLabel, labels: &[&TopicLabel], node: NodeId) {
        let known = self.remove_topic(&newest.name).filter(|known| known.id == newest.id);
        let mut partitions = known.map_or_else(Vec::new, |known| known.partitions.clone());
        // A partition without a label is assumed to be where it was created, next to the labelled one.
        let replicas = newest.assignment.replicas.clone();
        let members =
            newest.assignment.members.iter().map(|member| Member { generation: 0, ..*member }).collect();
        let assumed = Assignment { members, ..Assignment::initial(replicas, &BTreeMap::new()) };
        partitions.resize(partitions.len().max(newest.partition_count as usize), assumed);
        for label in labels {
            if let Some(assignment) = partitions.get_mut(label.partition.0 as usize) {
                let displaced = std::mem::take(&mut assignment.displaced);
                *assignment =
                    Assignment { displaced, unclean_election: label.election, ..label.assignment.clone() };
            }
        }
        let (name, configs) = (Arc::clone(&newest.name), newest.overrides.clone());
        let mut topic = Topic { name, id: newest.id, partitions, configs };
        let inherited = self.inherited_retention(&topic, node);
        let lost = newest.inherited.iter().filter(|(key, value)| inherited.get(*key) != Some(value));
        topic.configs.extend(lost.map(|(key, value)| (key.clone(), value.clone())));
        self.put_topic(topic);
    }

    /// Skips the producer ids that lost commands may have assigned.
    pub fn skip_lost_producer_ids(&mut self) {
        self.next_producer_id = self.next_producer_id.saturating_add(limits::LOST_PRODUCER_IDS_MAX);
    }
}

#[cfg(test)]
mod tests {
    use chronik_wire::types::DirectoryId;

    use super::*;
    use crate::policy::{ClusterPolicy, PolicyDeclaration};

    const NODE: NodeId = NodeId(1);

    fn image_with(offset: i64, id: u128, overrides: &[(&str, &str)]) -> MetaImage {
        let mut image = MetaImage::default();
        (image.offset, image.cluster_id) = (Offset(offset), Some("cluster".to_owned()));
        let partitions = vec![Assignment::initial(vec![NODE], &BTreeMap::new()); 3];
        let configs = overrides.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        image.put_topic(Topic { name: "orders".into(), id: TopicId(id), partitions, configs });
        image
    }

    fn labels_of(image: &MetaImage) -> Vec<TopicLabel> {
        let labels = TopicLabel::of_replicas(image, image.topic("orders").unwrap(), NODE);
        labels.map(|(.., label)| TopicLabel::decode(&label.encode().into()).unwrap()).collect()
    }

    #[test]
    fn one_label_recovers_its_topic_and_the_cluster_id() {
        let lost = image_with(9, 7, &[("cleanup.policy", "compact")]);
        let recovered = MetaImage::default().with_labelled_topics(labels_of(&lost).split_off(2), NODE);
        assert_eq!(recovered.topic("orders"), lost.topic("orders"));
        assert_eq!((recovered.offset, recovered.cluster_id), (lost.offset, lost.cluster_id));
    }

    #[test]
    fn the_newest_topic_of_a_name_wins() {
        let (old, new) = (image_with(3, 8, &[]), image_with(9, 7, &[]));
        let recovered = old.with_labelled_topics([labels_of(&new), labels_of(&old)].concat(), NODE);
        assert_eq!((recovered.topic_count(), recovered.topic("orders")), (1, new.topic("orders")));
    }

    #[test]
    fn retention_from_a_lost_broker_setting_becomes_an_override() {
        let mut lost = image_with(9, 7, &[]);
        lost.set_broker_overrides(None, [("log.retention.ms".to_owned(), "-1".to_owned())].into());
        let overrides = |image: &MetaImage| {
            image.with_labelled_topics(labels_of(&lost), NODE).topic("orders").unwrap().configs.clone()
        };
        assert_eq!(overrides(&MetaImage::default()), [("retention.ms".to_owned(), "-1".to_owned())].into());
        assert!(overrides(&lost).is_empty());
    }

    #[test]
    fn retention_that_a_restored_node_has_adopted_becomes_an_override() {
        let mut lost = image_with(9, 7, &[]);
        let settings = [("log.retention.ms".to_owned(), "-1".to_owned())].into();
        let founder =
            PolicyDeclaration { node: NodeId(2), directory: DirectoryId(1), is_founder: true, settings };
        let mut policy = ClusterPolicy::default();
        policy.declare(&founder, &[NodeId(2)].into()).unwrap();
        lost.policy = policy.without_members().into();
        let recovered = MetaImage::default().with_labelled_topics(labels_of(&lost), NODE);
        assert_eq!(recovered.topic("orders").unwrap().configs["retention.ms"], "-1");
    }
}
