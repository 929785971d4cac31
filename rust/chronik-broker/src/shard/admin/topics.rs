//! Creates topics, for the request handlers, for automatic topic creation by Metadata, and for code that embeds a broker.
//!
//! A topic is reported as created only after every live node knows the leader of each of its partitions. The client's next
//! request therefore works on any node.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::limits::REPLICATION_FACTOR_DEFAULT;
use chronik_metadata::old_rules;
use chronik_metadata::{
    Action, CreateTopics, CreatedTopic, ItemError, MetaImage, NewTopic, ReplyBody, TopicDefaults,
};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{Offset, TopicId};

use crate::shard::errors;
use crate::shard::internal_rpc::controller::{ControllerClient, ControllerError};
use crate::shard::metadata::topics::is_internal;
use crate::state::cluster::shared_view::SharedView;
use crate::state::config::BrokerConfig;
use crate::state::fences::requester::Requester;
use crate::state::metadata::MetadataState;
use crate::state::runtime::{Runtime, random_u128};

/// The name and creation result of each topic, in request order.
pub type CreateTopicResults = Vec<(String, Result<CreatedTopic, ItemError>)>;

/// The name of Kafka's KRaft metadata log, which is reserved and cannot be used for a topic.
const METADATA_LOG: &str = "__cluster_metadata";

/// Rejects a name that differs from an existing topic's name only in `.` and `_`, because their metric names
/// would collide.
pub(crate) fn check_name_collision(image: &MetaImage, name: &str) -> Result<(), ItemError> {
    match image.find_colliding_topic(name) {
        Some(other) => {
            let message = format!(
                "Topic '{name}' collides with existing topic: {}. Names must differ in more than '.' and '_'.",
                other.name
            );
            Err(ItemError { code: ErrorCode::INVALID_TOPIC_EXCEPTION, message })
        }
        None => Ok(()),
    }
}

/// Rejects a new topic if it is internal, if its name collides with another topic's, or if its configs are
/// invalid.
pub(crate) fn check_new_topic(image: &MetaImage, topic: &NewTopic) -> Result<(), ItemError> {
    if topic.name == METADATA_LOG {
        let message = format!("Creation of internal topic {METADATA_LOG} is prohibited.");
        return Err(ItemError { code: ErrorCode::INVALID_REQUEST, message });
    }
    if is_internal(image, &topic.name) {
        let message = format!(
            "Creation of internal topic {} is prohibited. The brokers create it on first use.",
            topic.name
        );
        return Err(ItemError { code: ErrorCode::INVALID_TOPIC_EXCEPTION, message });
    }
    check_name_collision(image, &topic.name)?;
    check_new_topic_configs(topic)
}

/// Applies the rules for configs that the controller does not check.
pub(crate) fn check_new_topic_configs(topic: &NewTopic) -> Result<(), ItemError> {
    let configs = topic.configs.iter().filter_map(|(name, value)| Some((name.as_str(), value.as_deref()?)));
    chronik_metadata::check_additional_topic_rules(&configs.collect())
}

/// Creates topics, adds partitions and deletes topics through the controller.
pub(crate) struct TopicAdmin {
    pub(super) config: Arc<BrokerConfig>,
    pub(super) metadata: Arc<MetadataState>,
    pub(super) view: Arc<SharedView>,
    pub(super) controller: Rc<ControllerClient>,
    pub(super) runtime: Rc<dyn Runtime>,
}

impl TopicAdmin {
    pub(crate) fn new(
        config: Arc<BrokerConfig>,
        metadata: Arc<MetadataState>,
        view: Arc<SharedView>,
        controller: Rc<ControllerClient>,
        runtime: Rc<dyn Runtime>,
    ) -> TopicAdmin {
        TopicAdmin { config, metadata, view, controller, runtime }
    }

    /// Creates each of `topics` independently, and waits until every live node can serve them. A topic
    /// without an id is assigned one. With `validate_only`, nothing is changed or proposed.
    ///
    /// A topic gets REQUEST_TIMED_OUT if it was created but some live node does not know its leaders by
    /// `deadline_ms`.
    pub(crate) async fn create(
        &self,
        requester: &Requester,
        mut topics: Vec<NewTopic>,
        validate_only: bool,
        deadline_ms: u64,
    ) -> CreateTopicResults {
        if topics.is_empty() {
            return CreateTopicResults::new();
        }
        for topic in topics.iter_mut().filter(|topic| topic.id == TopicId::ZERO) {
            topic.id = self.generate_topic_id();
            if is_injected(Mutant::TopicIdReused) {
                topic.id = TopicId(topic.name.bytes().fold(1, |id, byte| id << 8 | u128::from(byte)));
            }
        }
        let names: Vec<String> = topics.iter().map(|topic| topic.name.clone()).collect();
        let outcomes = if let Err(error) = self.confirm_cluster_size(&topics, deadline_ms).await {
            Err(error)
        } else {
            self.submit_creation((!validate_only).then_some(requester), topics, deadline_ms).await
        };
        match outcomes {
            Ok(outcomes) => outcomes,
            Err(error) => names.into_iter().map(|name| (name, Err(error.clone()))).collect(),
        }
    }

    /// Returns a random topic id that is not one of the reserved ids.
    fn generate_topic_id(&self) -> TopicId {
        loop {
            let id = TopicId(random_u128(&*self.runtime));
            if id != TopicId::ZERO && id != TopicId::META {
                return id;
            }
        }
    }

    /// Builds the action that creates `topics` with this node's defaults, with leaders among the nodes that
    /// it considers live.
    fn build_create_topics_action(&self, mut topics: Vec<NewTopic>) -> Action {
        let settings = self.config.settings(&self.metadata.image());
        if settings.rounds_up_replication_factor && self.has_three_nodes() {
            // A topic with a manual assignment keeps it.
            for topic in topics.iter_mut().filter(|topic| topic.assignments.is_empty()) {
                if matches!((topic.replication_factor, settings.default_replication_factor), (2, _) | (-1, 2))
                {
                    topic.replication_factor = 3;
                }
            }
        }
        let (image, size) = (self.metadata.image(), self.cluster_size());
        // The controller adds the missing replicas as nodes join. While the cluster starts, it rejects the topic instead.
        let is_complete = image.brokers.keys().filter(|node| !image.is_draining(**node)).count() == size;
        let may_grow = is_complete && !old_rules::fixes_default_replication_factor(image.level);
        let default_factor = self.default_replication_factor().min(if may_grow { usize::MAX } else { size });
        Action::CreateTopics(CreateTopics {
            topics,
            live: self.view.with(|view| view.live_nodes()),
            defaults: TopicDefaults {
                partitions: settings.num_partitions,
                replication_factor: default_factor as i16,
            },
        })
    }

    fn default_replication_factor(&self) -> usize {
        let configured = self.config.settings(&self.metadata.image()).default_replication_factor;
        usize::try_from(configured).unwrap_or(REPLICATION_FACTOR_DEFAULT)
    }

    /// Returns the number of nodes that are not being removed. It includes the initial members that have yet to
    /// register, so that a topic does not get too few replicas while its cluster starts.
    fn cluster_size(&self) -> usize {
        let image = self.metadata.image();
        let initial = self.config.voters.iter().filter(|node| !image.is_removed_from_cluster(**node));
        let unregistered = initial.filter(|node| !image.brokers.contains_key(node));
        unregistered.chain(image.brokers.keys()).filter(|node| !image.is_draining(**node)).count().max(1)
    }

    /// Passes the read gate if the cluster's size would cap the factor of a topic, because stale metadata may lack
    /// the nodes that have joined.
    async fn confirm_cluster_size(&self, topics: &[NewTopic], deadline_ms: u64) -> Result<(), ItemError> {
        let uses_default = |topic: &NewTopic| topic.replication_factor == -1 && topic.assignments.is_empty();
        if topics.iter().any(uses_default) && self.cluster_size() < self.default_replication_factor() {
            self.controller.pass_metadata_gate(deadline_ms).await.map_err(|error| {
                timeout_error(format!("The request timed out. The topic was not created, because {error}."))
            })?;
        }
        Ok(())
    }

    /// Whether a new partition can have three replicas.
    fn has_three_nodes(&self) -> bool {
        let image = self.metadata.image();
        image.brokers.keys().filter(|node| !image.is_draining(**node)).count() >= 3
    }

    /// Warns about the new topics with two replicas. Unlike in Kafka, they tolerate no failure, because a Raft group of
    /// two needs both members. On two nodes there is no remedy, and the cluster as a whole has the same limit.
    fn warn_of_two_replicas(&self, outcomes: &CreateTopicResults) {
        for (topic, outcome) in outcomes {
            if outcome.as_ref().is_ok_and(|created| created.replication_factor == 2) && self.has_three_nodes()
            {
                tracing::warn!(
                    topic,
                    "replication factor 2 tolerates no failure, not even a restart; run `chronik-server cluster \
                     rebalance --topic {topic} --replication-factor 3`, and set \
                     chronik.replication.factor.round.up=true for new topics"
                );
            }
        }
    }

    /// Sends the command for `requester`, and returns its results and the metadata offset that they reflect. Without a
    /// requester, it only computes the results from this node's metadata after passing the read gate.
    async fn call_controller(
        &self,
        requester: Option<&Requester>,
        topics: Vec<NewTopic>,
        deadline_ms: u64,
    ) -> Result<(CreateTopicResults, Offset), ItemError> {
        let action = self.build_create_topics_action(topics);
        let reply = match requester {
            Some(requester) => self.controller.call_for(requester, action, deadline_ms).await,
            None => self.controller.dry_run(action, deadline_ms).await,
        };
        let reply = reply.map_err(|error| errors::to_item_error(&error))?;
        match reply.body {
            ReplyBody::TopicsCreated(outcomes) => Ok((outcomes, reply.offset)),
            other => Err(errors::to_item_error(&ControllerError::from_unexpected_reply(&other))),
        }
    }

    async fn submit_creation(
        &self,
        requester: Option<&Requester>,
        mut topics: Vec<NewTopic>,
        deadline_ms: u64,
    ) -> Result<CreateTopicResults, ItemError> {
        let (mut outcomes, mut applied) =
            self.call_controller(requester, topics.clone(), deadline_ms).await?;
        let mut reserved: BTreeMap<_, _> = (outcomes.iter_mut())
            .filter(|(_, outcome)| outcome.as_ref().is_err_and(is_pending_deletion))
            .map(|(name, outcome)| (name.clone(), outcome))
            .collect();
        if !reserved.is_empty() {
            let mut updates: CreateTopicResults = Vec::new();
            let blocked = self.free_names(applied, reserved.keys(), deadline_ms).await;
            topics.retain(|topic| reserved.contains_key(&topic.name) && !blocked.contains_key(&topic.name));
            // If this call fails, its topics keep their retriable error.
            if !topics.is_empty()
                && let Ok(second) = self.call_controller(requester, topics, deadline_ms).await
            {
                (updates, applied) = second;
            }
            for (name, update) in blocked.into_iter().map(|(name, error)| (name, Err(error))).chain(updates) {
                reserved.remove(&name).into_iter().for_each(|outcome| *outcome = update.clone());
            }
        }
        if requester.is_none() {
            return Ok(outcomes);
        }
        self.warn_of_two_replicas(&outcomes);
        let ids: Vec<TopicId> =
            outcomes.iter().filter_map(|(_, outcome)| Some(outcome.as_ref().ok()?.id)).collect();
        if !self.controller.await_topics_on_live_nodes(applied, &ids, deadline_ms).await {
            for (_, outcome) in outcomes.iter_mut().filter(|(_, outcome)| outcome.is_ok()) {
                *outcome = Err(timeout_error(
                    "The request timed out. The topic was created, but not every broker knows its leaders yet.",
                ));
            }
        }
        Ok(outcomes)
    }
}

/// Whether the controller has rejected a topic because its deletion is pending. It has no other use for this code.
pub(super) fn is_pending_deletion(error: &ItemError) -> bool {
    error.code == ErrorCode::REQUEST_TIMED_OUT
}

pub(super) fn timeout_error(message: impl Into<String>) -> ItemError {
    ItemError { code: ErrorCode::REQUEST_TIMED_OUT, message: message.into() }
}

/// Returns a topic with the default partition count, replication factor and configs.
pub(crate) fn topic_with_defaults(name: String) -> NewTopic {
    NewTopic {
        name,
        id: TopicId::ZERO,
        partitions: -1,
        replication_factor: -1,
        assignments: Vec::new(),
        configs: Vec::new(),
    }
}
