//! CreateTopics (key 19), versions 2-7.
//!
//! Any node accepts the request and passes it to the controller. Each topic succeeds or fails independently.
//! The response is sent once every live node knows the leader of every new partition. If the timeout expires
//! after the topic was created, the error is REQUEST_TIMED_OUT and the message says that the topic exists.
//! With `validate_only`, the request is checked against the current metadata after passing the metadata read
//! gate, and nothing is changed.
//!
//! Versions:
//!
//! - 4: -1 selects the default partition count and replication factor.
//! - 5: flexible; the response includes the topic's configuration.
//! - 6: a client that has exceeded its `controller_mutation_rate` quota gets THROTTLING_QUOTA_EXCEEDED.
//!   Earlier versions only get a throttle time.
//! - 7: topic ids.
//!
//! Tests: tests/topics.rs, tests/administration/quotas.rs.

use std::collections::{BTreeMap, HashSet};

use chronik_metadata::config_catalogue;
use chronik_metadata::{CreatedTopic, ItemError, MetaImage, NewTopic, Topic};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfigs, CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse,
};
use chronik_wire::types::{NodeId, PartitionIndex, TopicId};

use super::{Context, HandlerResult};
use crate::api::admin::throttling::MutationQuota;
use crate::shard::admin::configs::warn_of_ineffective_configs;
use crate::shard::admin::topics::{check_new_topic, check_new_topic_configs};
use crate::shard::coordinators::topics::InternalTopic;

const CONFIGS_IN_RESPONSE_FROM: i16 = 5;
const QUOTA_ERRORS_FROM: i16 = 6;

pub(crate) async fn handle(
    context: Context,
    request: CreateTopicsRequest,
) -> HandlerResult<CreateTopicsResponse> {
    let deadline_ms = context.deadline_ms(request.timeout_ms);
    let mut topics: Vec<NewTopic> = request.topics.into_iter().map(to_new_topic).collect();
    for topic in &mut topics {
        if let Some(internal) = InternalTopic::named(&topic.name) {
            internal.complete_definition(topic, &context.broker.node.config, &context.broker.node.image());
        }
    }
    let mut mutations = MutationQuota::for_request(&context, QUOTA_ERRORS_FROM);
    let admitted: Vec<Result<(), ItemError>> =
        topics.iter().map(|topic| precheck_topic(&context, topic, &mut mutations)).collect();
    let throttle_time_ms = mutations.throttle_time_ms();
    let creatable = topics.iter().zip(&admitted).filter(|(_, admitted)| admitted.is_ok());
    let creatable = creatable.map(|(topic, _)| topic.clone()).collect();
    let outcomes = context
        .broker
        .topics
        .create(&context.connection.requester, creatable, request.validate_only, deadline_ms)
        .await;
    let mut outcomes = outcomes.into_iter().map(|(_, outcome)| outcome);
    let image = context.broker.node.image();
    let results = topics.iter().zip(admitted).map(|(topic, admitted)| {
        match admitted.and_then(|()| next_outcome(&mut outcomes)) {
            Ok(created) => {
                if !request.validate_only {
                    warn_of_ineffective_configs(
                        &topic.name,
                        topic.configs.iter().map(|(name, _)| name.as_str()),
                    );
                }
                success_result(&context, &image, topic, &created)
            }
            Err(error) => error_result(topic, error),
        }
    });
    // If a topic is listed twice, both entries are rejected, but the response lists the topic only once.
    let mut seen = HashSet::new();
    let results = results.filter(|result| seen.insert(result.name.clone()));
    Ok(Some(CreateTopicsResponse { throttle_time_ms, topics: results.collect() }))
}

/// Runs the checks that precede the call to the controller: the topic must not be reserved, its name must not
/// collide with another topic's, and its settings must be valid. Then charges its partitions to the client's
/// quota. An existing topic skips both steps.
fn precheck_topic(
    context: &Context,
    topic: &NewTopic,
    mutations: &mut MutationQuota<'_>,
) -> Result<(), ItemError> {
    let image = context.broker.node.image();
    if image.topic(&topic.name).is_some() {
        // The controller rejects an existing topic, so it is not charged to the quota.
        return Ok(());
    }
    match InternalTopic::named(&topic.name) {
        Some(_) => check_new_topic_configs(topic)?,
        None => check_new_topic(&image, topic)?,
    }
    let partitions = match usize::try_from(topic.partitions) {
        _ if !topic.assignments.is_empty() => topic.assignments.len(),
        Ok(partitions) => partitions,
        Err(_) => {
            let config = &context.broker.node.config;
            let settings = image.broker_settings(config.node, &config.broker_config);
            usize::try_from(settings.num_partitions).unwrap_or(1)
        }
    };
    mutations.try_charge(partitions)
}

fn next_outcome(
    outcomes: &mut impl Iterator<Item = Result<CreatedTopic, ItemError>>,
) -> Result<CreatedTopic, ItemError> {
    outcomes.next().unwrap_or_else(|| {
        let message = "unexpected response type from controller".to_owned();
        Err(ItemError { code: ErrorCode::UNKNOWN_SERVER_ERROR, message })
    })
}

fn to_new_topic(topic: CreatableTopic) -> NewTopic {
    let assignments = topic.assignments.into_iter().map(|assignment| {
        (PartitionIndex(assignment.partition_index), assignment.broker_ids.into_iter().map(NodeId).collect())
    });
    NewTopic {
        name: topic.name,
        id: TopicId::ZERO,
        partitions: topic.num_partitions,
        replication_factor: topic.replication_factor,
        assignments: assignments.collect(),
        configs: topic.configs.into_iter().map(|config| (config.name, config.value)).collect(),
    }
}

fn error_result(topic: &NewTopic, error: ItemError) -> CreatableTopicResult {
    CreatableTopicResult {
        name: topic.name.clone(),
        error_code: error.code,
        error_message: Some(error.message),
        ..CreatableTopicResult::default()
    }
}

fn success_result(
    context: &Context,
    image: &MetaImage,
    topic: &NewTopic,
    created: &CreatedTopic,
) -> CreatableTopicResult {
    let configs = if context.version >= CONFIGS_IN_RESPONSE_FROM {
        describe_topic_configs(context, image, topic)
    } else {
        Vec::new()
    };
    CreatableTopicResult {
        name: topic.name.clone(),
        topic_id: created.id,
        error_code: ErrorCode::NONE,
        error_message: None,
        topic_config_error_code: ErrorCode::NONE,
        num_partitions: created.partitions,
        replication_factor: created.replication_factor,
        configs: Some(configs),
    }
}

/// Returns the effective configuration of the topic. It is computed from the request instead of the stored
/// topic, so that it also works with `validate_only`.
fn describe_topic_configs(
    context: &Context,
    image: &MetaImage,
    topic: &NewTopic,
) -> Vec<CreatableTopicConfigs> {
    let overrides: BTreeMap<String, String> =
        topic.configs.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))).collect();
    let requested_topic =
        Topic { name: topic.name.as_str().into(), id: topic.id, partitions: Vec::new(), configs: overrides };
    let config = &context.broker.node.config;
    let resolved = config_catalogue::topic_keys().iter().filter_map(|key| {
        Some((
            key,
            image.resolve_topic_config(&requested_topic, key.name, config.node, &config.broker_config)?,
        ))
    });
    resolved
        .filter(|(key, resolved)| key.is_listed_if_unset() || resolved.is_set())
        .map(|(key, resolved)| CreatableTopicConfigs {
            name: key.name.to_owned(),
            value: resolved.value,
            read_only: false,
            config_source: resolved.source as i8,
            is_sensitive: key.sensitive,
        })
        .collect()
}
