//! Metadata (key 3), versions 0-13.
//!
//! Passes the metadata read gate, so the response reflects every change that was acknowledged before the
//! request, and UNKNOWN_TOPIC_OR_PARTITION is never stale. Only live brokers are listed. If automatic topic
//! creation is allowed, missing topics are created and the response is sent once they are usable. On the
//! pinned address, the response lists only this node. A node with a stalled disk forwards the request.
//!
//! If the gate fails, the response lists the other brokers so that the client can try one of them. A known topic keeps its
//! partitions, because a group would otherwise assign none of them, but they have no leader. An unknown topic gets
//! LEADER_NOT_AVAILABLE. A request for all topics closes the connection instead, because the response has no field for that
//! error. So does a request for an unknown topic after a restart, when the node may not have replayed the topic's creation.
//! A client of the pinned address has no other broker, so it is still sent this node as the leader of the topics with
//! consistency `tail` or `local`, whose history this node can serve.
//!
//! Versions:
//!
//! - 0: an empty topic list requests all topics.
//! - 1: racks and controller id; a null topic list requests all topics.
//! - 2: cluster id.
//! - 4: `allow_auto_topic_creation`, which is implicitly true in earlier versions.
//! - 5: offline replicas.
//! - 7: leader epochs.
//! - 8: authorized operations.
//! - 9: flexible.
//! - 10: topic ids in the response.
//! - 12: topics can be requested by id.
//! - 13: top-level error code. It is never set, because chronik never needs a client to rebootstrap.
//!
//! Tests: tests/metadata.rs.

use std::collections::{BTreeMap, HashSet};

use chronik_metadata::{ReadConsistency, Topic};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::{RequestedTopics, TopicNameOrId};
use chronik_wire::messages::common::OPERATIONS_UNKNOWN;
use chronik_wire::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker,
    MetadataResponsePartition, MetadataResponseTopic,
};
use chronik_wire::types::TopicId;

use super::{Context, HandlerResult};
use crate::api::authorization::operations::{authorized_cluster_operations, authorized_topic_operations};
use crate::api::interception::{finish_interception, intercept};
use crate::api::metadata_view::{ListedPartition, MetadataView};
use crate::api::permissions::Permissions;
use crate::limits;
use crate::shard::admin::topics::{check_name_collision, topic_with_defaults};
use crate::shard::metadata::topics::{is_internal, missing_topic_error};
use crate::state::cluster::view::ClusterView;
use crate::state::connection::CloseReason;
use crate::state::interception::faults::Faults;
use crate::state::interception::subject::Subject;

const NULL_MEANS_ALL_FROM: i16 = 1;
const CREATION_FLAG_FROM: i16 = 4;
const TOPICS_BY_ID_FROM: i16 = 12;

/// A topic as identified in the request.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum RequestedTopic {
    Name(String),
    Id(TopicId),
    /// The entry has neither a name nor an id, or has an id that this API version does not allow.
    Invalid,
}

impl RequestedTopic {
    fn id(&self) -> Option<TopicId> {
        match self {
            RequestedTopic::Id(id) => Some(*id),
            _ => None,
        }
    }
}

/// The errors of topics that could not be created automatically, by topic name.
type CreationErrors = BTreeMap<String, ErrorCode>;

pub(crate) async fn handle(
    mut context: Context,
    request: MetadataRequest,
) -> HandlerResult<MetadataResponse> {
    if request.topics.as_ref().is_some_and(|topics| topics.len() > limits::METADATA_TOPICS_MAX) {
        return Err(CloseReason::TooManyItems("too many topics in Metadata request"));
    }
    let requested = requested_topics(&request, context.version);
    let faults = intercept(&mut context, ApiKey::Metadata, &|image| {
        Subject::from_request(image, &request, &interception_topics(requested.as_deref()))
    })
    .await;
    if !faults.has_errors()
        && let Some(mut response) = context.forward_if_stalled(&request).await
    {
        for broker in &mut response.brokers {
            context.use_client_listener(broker.node_id, &mut broker.host, &mut broker.port);
        }
        finish_interception(&context, &faults).await?;
        return Ok(Some(response));
    }
    let mut metadata = MetadataView::for_request(&context).await;
    let by_id: Option<Vec<TopicId>> =
        requested.as_ref().map(|requested| requested.iter().filter_map(RequestedTopic::id).collect());
    let mut topics: Vec<_> = match requested {
        None if !metadata.has_passed_gate => {
            return Err(CloseReason::CannotRespond(
                "cannot confirm that the topic list is current; use another node",
            ));
        }
        None => {
            let known = metadata.image.topics();
            known.map(|topic| describe_topic(&context, &request, topic)).collect()
        }
        Some(requested) => {
            let creation_errors =
                auto_create_topics(&context, &request, &mut metadata, &requested, &faults).await;
            let results = requested.iter().map(|requested| {
                describe_requested_topic(&context, &request, &metadata, requested, &creation_errors)
            });
            results.collect()
        }
    };
    let is_unknown = |topic: &MetadataResponseTopic| topic.error_code == ErrorCode::LEADER_NOT_AVAILABLE;
    if !metadata.has_passed_gate
        && !context.broker.node.membership.has_caught_up()
        && topics.iter().any(is_unknown)
    {
        return Err(CloseReason::CannotRespond(
            "this node has not loaded its topics since it started; use another node",
        ));
    }
    if faults.has_errors() {
        // Inject errors only into topics. The brokers stay in the response, because the client needs them to
        // retry.
        for topic in &mut topics {
            let Some(error_code) = faults.error_for(topic.name.as_deref().unwrap_or_default(), None) else {
                continue;
            };
            *topic = MetadataResponseTopic {
                error_code,
                name: topic.name.take(),
                topic_id: topic.topic_id,
                ..MetadataResponseTopic::default()
            };
        }
    }
    hide_unauthorized_topics(&context.permissions, &mut topics, by_id.as_deref());
    let controller = context.broker.controller.controller_node().await;
    let (brokers, controller_id) = context.broker.node.view.with(|view| {
        add_partitions(&context, &metadata, view, &mut topics);
        (list_brokers(&metadata, view), metadata.controller_id(view, controller))
    });
    if context.version == 0 {
        topics.iter_mut().flat_map(|topic| &mut topic.partitions).for_each(omit_offline_replicas);
    }
    finish_interception(&context, &faults).await?;
    Ok(Some(MetadataResponse {
        brokers,
        cluster_id: metadata.image.cluster_id.clone(),
        controller_id,
        topics,
        cluster_authorized_operations: authorized_cluster_operations(
            &context.permissions,
            request.include_cluster_authorized_operations,
        ),
        ..MetadataResponse::default()
    }))
}

/// Returns the requested topics without duplicates, or `None` if the request is for all topics.
fn requested_topics(request: &MetadataRequest, version: i16) -> Option<Vec<RequestedTopic>> {
    let topics = request.topics.as_ref()?;
    if topics.is_empty() && version < NULL_MEANS_ALL_FROM {
        return None;
    }
    let mut seen = HashSet::new();
    let to_requested = |topic: &MetadataRequestTopic| match &topic.name {
        _ if topic.topic_id != TopicId::ZERO && version >= TOPICS_BY_ID_FROM => {
            RequestedTopic::Id(topic.topic_id)
        }
        Some(name) if topic.topic_id == TopicId::ZERO => RequestedTopic::Name(name.clone()),
        _ => RequestedTopic::Invalid,
    };
    Some(topics.iter().map(to_requested).filter(|requested| seen.insert(requested.clone())).collect())
}

/// Hides the topics that the client may not describe. In a request for all topics (`requested_ids` is
/// `None`), they are omitted. Otherwise they get TOPIC_AUTHORIZATION_FAILED, which for a topic requested by
/// name does not reveal whether it exists.
fn hide_unauthorized_topics(
    permissions: &Permissions,
    topics: &mut Vec<MetadataResponseTopic>,
    requested_ids: Option<&[TopicId]>,
) {
    let Some(requested_ids) = requested_ids else {
        return topics
            .retain(|topic| topic.name.as_deref().is_none_or(|name| permissions.can_describe_topic(name)));
    };
    let is_denied = |topic: &MetadataResponseTopic| {
        topic.name.as_deref().is_some_and(|name| permissions.authorize_describe_topic(name).is_err())
    };
    for topic in topics.iter_mut().filter(|topic| is_denied(topic)) {
        let by_id = requested_ids.contains(&topic.topic_id);
        *topic = MetadataResponseTopic {
            error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            name: topic.name.take().filter(|_| !by_id),
            topic_id: if by_id { topic.topic_id } else { TopicId::ZERO },
            ..MetadataResponseTopic::default()
        };
    }
}

/// Returns the topics that interception rules are matched against.
fn interception_topics(requested: Option<&[RequestedTopic]>) -> RequestedTopics {
    let Some(requested) = requested else { return RequestedTopics::AllTopics };
    let name = |requested: &RequestedTopic| match requested {
        RequestedTopic::Name(name) => Some(TopicNameOrId::Name(name.clone())),
        RequestedTopic::Id(id) => Some(TopicNameOrId::Id(*id)),
        RequestedTopic::Invalid => None,
    };
    RequestedTopics::Topics(requested.iter().filter_map(name).collect())
}

/// Creates the topics that are requested by name and do not exist, if the request, the configuration and the
/// ACLs allow it, and then refreshes `metadata.image`. Returns the errors of those that could not be created.
async fn auto_create_topics(
    context: &Context,
    request: &MetadataRequest,
    metadata: &mut MetadataView,
    requested: &[RequestedTopic],
    faults: &Faults,
) -> CreationErrors {
    let client_allows = context.version < CREATION_FLAG_FROM || request.allow_auto_topic_creation;
    let settings = context.broker.node.settings();
    if !metadata.has_passed_gate || !client_allows || !settings.auto_create_topics {
        return CreationErrors::new();
    }
    let (mut creation_errors, mut missing) = (CreationErrors::new(), Vec::new());
    for requested in requested {
        let RequestedTopic::Name(name) = requested else { continue };
        if metadata.image.topic(name).is_some()
            || is_internal(&metadata.image, name)
            || faults.rejects(name, None)
        {
            continue;
        }
        // A client that may not describe a topic must not create it.
        if !context.permissions.can_describe_topic(name) {
            continue;
        }
        if let Err(code) = context.permissions.authorize_create_topic(name) {
            creation_errors.insert(name.clone(), code);
            continue;
        }
        match check_name_collision(&metadata.image, name) {
            Ok(()) => missing.push(topic_with_defaults(name.clone())),
            Err(error) => drop(creation_errors.insert(name.clone(), error.code)),
        }
    }
    if missing.is_empty() {
        return creation_errors;
    }
    let deadline_ms = context.arrived_ms + limits::INTERNAL_CALL_TIMEOUT_MS;
    let outcomes =
        context.broker.topics.create(&context.connection.requester, missing, false, deadline_ms).await;
    metadata.image = context.broker.node.image();
    let mut created_concurrently = Vec::new();
    for (name, outcome) in outcomes {
        let Err(error) = outcome else { continue };
        match metadata.image.topic(&name) {
            Some(topic) => created_concurrently.push(topic.id),
            None => {
                tracing::debug!(
                    node = context.broker.node.config.node.0,
                    topic = %name,
                    %error,
                    "automatic topic creation failed"
                );
                creation_errors.insert(name, auto_creation_error(error.code));
            }
        }
    }
    // These topics exist although this request's creation failed, usually because another client created them
    // concurrently. Wait until they are usable too.
    context
        .broker
        .controller
        .await_topics_locally(metadata.image.offset, &created_concurrently, deadline_ms)
        .await;
    creation_errors
}

/// Maps the error of an automatic creation to the code for the client. A timeout becomes
/// LEADER_NOT_AVAILABLE, which clients retry.
fn auto_creation_error(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::REQUEST_TIMED_OUT => ErrorCode::LEADER_NOT_AVAILABLE,
        code => code,
    }
}

fn describe_requested_topic(
    context: &Context,
    request: &MetadataRequest,
    metadata: &MetadataView,
    requested: &RequestedTopic,
    creation_errors: &CreationErrors,
) -> MetadataResponseTopic {
    let (found, absent_code) = match requested {
        RequestedTopic::Name(name) => {
            let absent_code = creation_errors.get(name).copied().unwrap_or_else(|| missing_topic_error(name));
            (metadata.image.topic(name), absent_code)
        }
        RequestedTopic::Id(id) => (metadata.image.topic_by_id(*id), ErrorCode::UNKNOWN_TOPIC_ID),
        RequestedTopic::Invalid => (None, ErrorCode::INVALID_REQUEST),
    };
    match found {
        Some(topic) if metadata.has_passed_gate || !is_injected(Mutant::UnconfirmedTopicHasNoPartitions) => {
            describe_topic(context, request, topic)
        }
        _ => {
            let code = if metadata.has_passed_gate { absent_code } else { ErrorCode::LEADER_NOT_AVAILABLE };
            topic_error(context, request, requested, code)
        }
    }
}

/// Describes a topic without its partitions, which [`add_partitions`] adds.
fn describe_topic(context: &Context, request: &MetadataRequest, topic: &Topic) -> MetadataResponseTopic {
    MetadataResponseTopic {
        error_code: ErrorCode::NONE,
        name: Some(topic.name.to_string()),
        topic_id: topic.id,
        is_internal: topic.is_internal(),
        partitions: Vec::new(),
        topic_authorized_operations: authorized_topic_operations(
            &context.permissions,
            request.include_topic_authorized_operations,
            &topic.name,
        ),
    }
}

fn topic_error(
    context: &Context,
    request: &MetadataRequest,
    requested: &RequestedTopic,
    error_code: ErrorCode,
) -> MetadataResponseTopic {
    let (name, topic_id) = match requested {
        RequestedTopic::Name(name) => (Some(name.clone()), TopicId::ZERO),
        RequestedTopic::Id(id) => (None, *id),
        RequestedTopic::Invalid => (None, TopicId::ZERO),
    };
    // Topic names in the response are not nullable before version 12.
    let name = if context.version < TOPICS_BY_ID_FROM { Some(name.unwrap_or_default()) } else { name };
    let topic_authorized_operations = match requested {
        RequestedTopic::Name(name) => authorized_topic_operations(
            &context.permissions,
            request.include_topic_authorized_operations,
            name,
        ),
        _ => OPERATIONS_UNKNOWN,
    };
    MetadataResponseTopic { error_code, name, topic_id, topic_authorized_operations, ..Default::default() }
}

fn add_partitions(
    context: &Context,
    metadata: &MetadataView,
    view: &ClusterView,
    topics: &mut [MetadataResponseTopic],
) {
    for described in topics.iter_mut().filter(|described| described.error_code.is_none()) {
        if let Some(topic) = metadata.image.topic_by_id(described.topic_id) {
            let has_leaders = metadata.has_passed_gate || allows_stale_reads(context, metadata, topic);
            let describe =
                |listed: ListedPartition| if has_leaders { listed } else { listed.without_leader() }.into();
            described.partitions =
                metadata.list_partitions(view, topic, 0, usize::MAX).into_iter().map(describe).collect();
        }
    }
}

fn allows_stale_reads(context: &Context, metadata: &MetadataView, topic: &Topic) -> bool {
    let config = context.broker.topic_configs.get(&metadata.image, topic, &context.broker.node.config);
    context.connection.pinned && config.read_consistency != ReadConsistency::Linearizable
}

fn list_brokers(metadata: &MetadataView, view: &ClusterView) -> Vec<MetadataResponseBroker> {
    let listed = metadata.list_brokers(view, false).into_iter();
    listed
        .map(|listed| MetadataResponseBroker {
            node_id: listed.id.0,
            host: listed.endpoint.host,
            port: listed.endpoint.port.into(),
            rack: listed.rack,
        })
        .collect()
}

/// Clients of version 0 expect every replica to be among the listed brokers.
fn omit_offline_replicas(partition: &mut MetadataResponsePartition) {
    let MetadataResponsePartition { error_code, replica_nodes, isr_nodes, offline_replicas, .. } = partition;
    replica_nodes.retain(|node| !offline_replicas.contains(node));
    isr_nodes.retain(|node| !offline_replicas.contains(node));
    if error_code.is_none() && !offline_replicas.is_empty() {
        *error_code = ErrorCode::REPLICA_NOT_AVAILABLE;
    }
}

impl From<ListedPartition> for MetadataResponsePartition {
    fn from(listed: ListedPartition) -> Self {
        MetadataResponsePartition {
            error_code: listed.error_code,
            partition_index: listed.index,
            leader_id: listed.leader_id,
            leader_epoch: listed.leader_epoch,
            replica_nodes: listed.replicas,
            isr_nodes: listed.isr,
            offline_replicas: listed.offline,
        }
    }
}
