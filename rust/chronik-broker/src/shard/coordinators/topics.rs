//! The internal topics in which coordinators store their records. Each is created at the first lookup of one
//! of its coordinators, unless a client has created it in advance.

use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::limits::REPLICAS_MAX;
use chronik_metadata::{MetaImage, NewTopic, SCHEMAS_TOPIC, Topic};
use chronik_replica::MemoryUse;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{PartitionIndex, PartitionKey, TopicId};

use crate::shard::admin::topics::TopicAdmin;
use crate::shard::internal_rpc::controller::ControllerClient;
use crate::state::config::BrokerConfig;
use crate::state::fences::requester::Requester;
use crate::state::metadata::MetadataState;

/// The smallest value of `segment.bytes`.
const SEGMENT_BYTES_MIN: i64 = 1 << 20;

/// An internal topic that stores the state of one kind of coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InternalTopic {
    /// Groups and their committed offsets.
    ConsumerOffsets,
    /// The state of each transactional id.
    TransactionState,
    /// The delivery state of share-partitions.
    ShareGroupState,
    /// The Schema Registry.
    Schemas,
}

impl InternalTopic {
    /// Returns the share of the node's memory that holds the state of the topic's coordinators.
    pub(crate) fn memory_use(self) -> MemoryUse {
        if matches!(self, InternalTopic::Schemas) { MemoryUse::Schemas } else { MemoryUse::Coordinators }
    }

    const IDENTIFIED_BY_NAME: [InternalTopic; 3] =
        [InternalTopic::ConsumerOffsets, InternalTopic::TransactionState, InternalTopic::ShareGroupState];

    /// Returns the topic's name, which is the same as in Kafka if Kafka has the topic.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            InternalTopic::ConsumerOffsets => "__consumer_offsets",
            InternalTopic::TransactionState => "__transaction_state",
            InternalTopic::ShareGroupState => "__share_group_state",
            InternalTopic::Schemas => SCHEMAS_TOPIC,
        }
    }

    /// Returns the internal topic that `topic` is, if any.
    pub fn of(topic: &Topic) -> Option<InternalTopic> {
        InternalTopic::named(&topic.name).or((topic.id == TopicId::SCHEMAS).then_some(InternalTopic::Schemas))
    }

    /// Returns the internal topics that exist, each with the replication factor that `config` requests for it.
    pub(crate) fn configured_replication_factors<'a>(
        image: &'a MetaImage,
        config: &'a BrokerConfig,
    ) -> impl Iterator<Item = (&'a Arc<Topic>, usize)> {
        InternalTopic::IDENTIFIED_BY_NAME.into_iter().chain([InternalTopic::Schemas]).filter_map(|internal| {
            let topic = image.topic(internal.name())?;
            let [_, key, _] = InternalTopic::of(topic)?.broker_config_keys();
            let factor = image.resolve_broker_config(key, config.node, &config.broker_config)?.value?;
            Some((topic, REPLICAS_MAX.min(factor.trim().parse().ok()?)))
        })
    }

    /// Returns the topic of one of Kafka's coordinators that has this name.
    pub(crate) fn named(name: &str) -> Option<InternalTopic> {
        InternalTopic::IDENTIFIED_BY_NAME.into_iter().find(|found| found.name() == name)
    }

    /// Completes a client's request to create this topic with the coordinator's defaults. The topic is always compacted,
    /// because retention would delete the coordinator's state.
    pub(crate) fn complete_definition(
        self,
        requested: &mut NewTopic,
        config: &BrokerConfig,
        image: &MetaImage,
    ) {
        let mut defaults = self.default_definition(config, image);
        if requested.assignments.is_empty() && requested.partitions == -1 {
            requested.partitions = defaults.partitions;
        }
        if requested.assignments.is_empty() && requested.replication_factor == -1 {
            requested.replication_factor = defaults.replication_factor;
        }
        requested.configs.retain(|(key, _)| key != "cleanup.policy");
        defaults.configs.retain(|(key, _)| requested.configs.iter().all(|(given, _)| given != key));
        requested.configs.append(&mut defaults.configs);
    }

    fn default_definition(self, config: &BrokerConfig, image: &MetaImage) -> NewTopic {
        let read_number = |key: &str| {
            let resolved = image.resolve_broker_config(key, config.node, &config.broker_config)?;
            resolved.value?.trim().parse::<i64>().ok()
        };
        let [partitions, replicas, segment_bytes] = self.broker_config_keys().map(read_number);
        let brokers = image.brokers.keys().filter(|node| !image.is_draining(**node)).count().max(1) as i64;
        let replicas = replicas.unwrap_or(1).min(brokers);
        let min_isr = match self {
            InternalTopic::TransactionState => read_number("transaction.state.log.min.isr"),
            InternalTopic::ShareGroupState => read_number("share.coordinator.state.topic.min.isr"),
            InternalTopic::ConsumerOffsets | InternalTopic::Schemas => None,
        };
        let min_isr = min_isr.map(|count| count.min(replicas)).filter(|count| *count > replicas / 2 + 1);
        let configs = [
            ("cleanup.policy", Some("compact".to_owned())),
            ("compression.type", Some("producer".to_owned())),
            // Every committed record is on a Raft quorum anyway. A higher value inherited from the broker
            // could block the coordinators' writes when one replica is missing.
            ("min.insync.replicas", Some(min_isr.unwrap_or(1).to_string())),
            (segment_bytes_key(segment_bytes), segment_bytes.map(|bytes| bytes.to_string())),
        ];
        let (id, partitions) = match self {
            InternalTopic::Schemas => (TopicId::SCHEMAS, Some(1)),
            _ => (TopicId::ZERO, partitions),
        };
        NewTopic {
            name: self.name().to_owned(),
            id,
            partitions: partitions.and_then(|count| i32::try_from(count).ok()).unwrap_or(1),
            replication_factor: i16::try_from(replicas).unwrap_or(1),
            assignments: Vec::new(),
            configs: configs
                .into_iter()
                .filter_map(|(key, value)| value.map(|value| (key.to_owned(), Some(value))))
                .collect(),
        }
    }

    /// Returns the broker configuration keys for the topic's partition count, replication factor and segment
    /// size. `__schemas` is configured like `__consumer_offsets`, except that it always has one partition.
    const fn broker_config_keys(self) -> [&'static str; 3] {
        match self {
            InternalTopic::ConsumerOffsets | InternalTopic::Schemas => [
                "offsets.topic.num.partitions",
                "offsets.topic.replication.factor",
                "offsets.topic.segment.bytes",
            ],
            InternalTopic::TransactionState => [
                "transaction.state.log.num.partitions",
                "transaction.state.log.replication.factor",
                "transaction.state.log.segment.bytes",
            ],
            InternalTopic::ShareGroupState => [
                "share.coordinator.state.topic.num.partitions",
                "share.coordinator.state.topic.replication.factor",
                "share.coordinator.state.topic.segment.bytes",
            ],
        }
    }
}

/// Returns the partition of an internal topic that `name` hashes to; `None` if the topic does not exist yet.
pub(super) fn coordinator_partition_of(
    image: &MetaImage,
    topic: InternalTopic,
    name: &str,
) -> Option<PartitionKey> {
    let topic = image.topic(topic.name())?;
    let count = i32::try_from(topic.partitions.len()).ok().filter(|count| *count > 0)?;
    let partition = chronik_coordinator::coordinator::partition_for(name, count);
    Some(PartitionKey::new(topic.id, PartitionIndex(partition)))
}

/// Returns all partitions of an internal topic; empty if the topic does not exist yet.
pub(crate) fn internal_topic_partitions(image: &MetaImage, topic: InternalTopic) -> Vec<PartitionKey> {
    let Some(topic) = image.topic(topic.name()) else { return Vec::new() };
    let indexes = (0..).take(topic.partitions.len());
    indexes.map(|partition| PartitionKey::new(topic.id, PartitionIndex(partition))).collect()
}

/// Returns the topic configuration key for a segment size. `segment.bytes` must be at least 1 MiB, but the
/// broker keys of the internal topics allow less.
fn segment_bytes_key(bytes: Option<i64>) -> &'static str {
    if bytes.is_some_and(|bytes| bytes < SEGMENT_BYTES_MIN) {
        "internal.segment.bytes"
    } else {
        "segment.bytes"
    }
}

/// Creates the internal topics on demand.
pub(super) struct InternalTopics {
    pub(super) config: Arc<BrokerConfig>,
    pub(super) metadata: Arc<MetadataState>,
    pub(super) controller: Rc<ControllerClient>,
    pub(super) topics: Rc<TopicAdmin>,
}

impl InternalTopics {
    /// Returns the coordinator partition for `name`. Creates the internal topic if it does not exist.
    ///
    /// # Errors
    /// COORDINATOR_NOT_AVAILABLE while the topic cannot be created, because the metadata quorum is
    /// unavailable or no broker is registered yet.
    pub(crate) async fn find_partition_or_create_topic(
        &self,
        topic: InternalTopic,
        name: &str,
        deadline_ms: u64,
    ) -> Result<PartitionKey, ErrorCode> {
        if let Some(key) = coordinator_partition_of(&self.metadata.image(), topic, name) {
            return Ok(key);
        }
        self.controller
            .pass_metadata_gate(deadline_ms)
            .await
            .map_err(|_| ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        if coordinator_partition_of(&self.metadata.image(), topic, name).is_none() {
            self.create_topic(topic, deadline_ms).await;
        }
        coordinator_partition_of(&self.metadata.image(), topic, name)
            .ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
    }

    /// Creates an internal topic. Of several concurrent callers one succeeds; the others get
    /// TOPIC_ALREADY_EXISTS and wait until the topic appears in the local image.
    pub(super) async fn create_topic(&self, topic: InternalTopic, deadline_ms: u64) {
        let new_topic = topic.default_definition(&self.config, &self.metadata.image());
        for (name, outcome) in
            self.topics.create(&Requester::ThisNode, vec![new_topic], false, deadline_ms).await
        {
            match outcome {
                Ok(_) => {
                    tracing::info!(node = self.config.node.0, topic = %name, "created internal topic")
                }
                Err(error) if error.code == ErrorCode::TOPIC_ALREADY_EXISTS => {
                    let exists = |image: &MetaImage| image.topic(topic.name()).is_some();
                    self.controller.await_image(deadline_ms, exists).await;
                }
                Err(error) if topic == InternalTopic::Schemas => {
                    tracing::warn!(node = self.config.node.0, topic = %name, error = error.message,
                        "cannot be created; no schema can be registered until it is");
                }
                Err(error) => {
                    tracing::warn!(node = self.config.node.0, topic = %name, error = error.message,
                        "cannot be created; groups and transactions have no coordinator until it is");
                }
            }
        }
    }
}
