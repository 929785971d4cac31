//! Admin clients. They create the topics of a run, repeatedly delete and recreate one additional topic, and
//! delete records from the start of logs.

use std::rc::Rc;

use chronik_history::{
    Call, Consistency, CreateArgs, CreateResult, DeleteArgs, EARLIEST, Event, ListArgs, ListResult, MetaArgs,
    MetaResult, Operation, Status, Text,
};
use chronik_wire::batch::BatchBuilder;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::level::Level;
use chronik_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use chronik_wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use chronik_wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use chronik_wire::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseTopic,
};
use chronik_wire::types::{NodeId, TopicId};

use super::batches::ValueGenerator;
use super::copiers::{COPIES_PARTITIONS, COPIES_TOPIC};
use super::join_all::join_all;
use super::leader_cache::LeaderCache;
use super::requests::{METADATA_VERSION, PRODUCE_VERSION, build_fetch_request, build_produce_request};
use super::table::TABLE_TOPIC;
use super::users::GUARDED_TOPIC;
use super::{Client, TopicPartition, Workload, producer};
use crate::plan::ClusterPlan;
use crate::random::Random;

const CREATE_VERSION: i16 = 7;
const DELETE_VERSION: i16 = 6;
const FETCH_BY_ID_VERSION: i16 = 16;
const DELETE_RECORDS_VERSION: i16 = 2;
const TIMEOUT_MS: i32 = 5_000;
/// The most attempts to delete the churned topic, before its client tries to create it again.
const DELETE_ATTEMPTS_MAX: u64 = 4;
/// Only closed segments are compacted, so those of the table must fill within a schedule.
const TABLE_SEGMENT_BYTES_MAX: u64 = 2_000;

/// The topic that is repeatedly deleted and recreated.
pub(super) const CHURNED_TOPIC: &str = "churned";

/// The topic that is written only rarely, and that only the wide readers poll.
pub(super) const IDLE_TOPIC: &str = "idle";

/// A topic that was created during setup.
pub(crate) struct Topic {
    name: Rc<str>,
    id: TopicId,
    partitions: i32,
    consistency: Consistency,
}

impl Topic {
    /// Whether this is the output topic of the copiers, which no other client writes to.
    pub(crate) fn is_copier_output(&self) -> bool {
        &*self.name == COPIES_TOPIC
    }

    /// Whether this is the topic of the authenticated users, whose writes are not recorded in the history.
    pub(crate) fn is_for_sasl_users(&self) -> bool {
        &*self.name == GUARDED_TOPIC
    }

    /// Whether this is the compacted topic whose keys are overwritten and deleted.
    pub(super) fn is_table(&self) -> bool {
        &*self.name == TABLE_TOPIC
    }

    pub(crate) fn is_in_history(&self) -> bool {
        !self.is_for_sasl_users() && !self.is_table()
    }

    pub(crate) fn topic_partitions(&self) -> impl Iterator<Item = TopicPartition> + '_ {
        (0..self.partitions).map(|partition| TopicPartition {
            consistency: self.consistency,
            ..TopicPartition::new(&self.name, self.id, partition)
        })
    }
}

/// Creates the topics of a plan, retrying until each one exists.
pub(crate) async fn create_topics(workload: Rc<Workload>, plan: ClusterPlan, random: Random) -> Vec<Topic> {
    let admin = Admin { client: Client::new(&workload, "admin", None, random) };
    let mut topics = Vec::new();
    let numbered = plan.topics.iter().enumerate();
    let mut requested: Vec<(Rc<str>, i32, TopicConfigs)> = numbered
        .map(|(number, partitions)| (Rc::from(format!("topic{number}")), *partitions, topic_configs(&plan)))
        .collect();
    if plan.idle_partitions > 0 {
        requested.push((Rc::from(IDLE_TOPIC), plan.idle_partitions, topic_configs(&plan)));
    }
    let mut modes = plan.consistency.iter().copied().take(requested.len());
    if workload.plan.copiers > 0 {
        // This topic has no size or time limit of its own, because the copies are counted at the end.
        let segments = vec![("internal.segment.bytes", plan.segment_bytes.to_string())];
        requested.push((Rc::from(COPIES_TOPIC), COPIES_PARTITIONS, segments));
    }
    if workload.plan.users {
        requested.push((Rc::from(GUARDED_TOPIC), 1, vec![("retention.ms", "-1".to_owned())]));
    }
    if workload.plan.table_retention_ms > 0 {
        let configs = vec![
            ("cleanup.policy", "compact".to_owned()),
            ("delete.retention.ms", workload.plan.table_retention_ms.to_string()),
            ("internal.segment.bytes", plan.segment_bytes.min(TABLE_SEGMENT_BYTES_MAX).to_string()),
        ];
        requested.push((Rc::from(TABLE_TOPIC), 1, configs));
    }
    let replicas = plan.replication_factor.unwrap_or(plan.nodes);
    for (name, partitions, mut configs) in requested {
        let consistency = modes.next().unwrap_or_default();
        configs.extend(consistency_config(consistency));
        loop {
            let node = admin.client.random_node();
            match admin.create_topic(node, &name, partitions, replicas, &configs).await {
                Ok(id) => {
                    topics.push(Topic { name, id, partitions, consistency });
                    break;
                }
                Err(ErrorCode::TOPIC_ALREADY_EXISTS) => {
                    if let Some(id) = admin.fetch_topic_id(node, &name).await {
                        topics.push(Topic { name, id, partitions, consistency });
                        break;
                    }
                }
                Err(_) => admin.client.back_off().await,
            }
        }
    }
    topics
}

/// The configuration keys and values with which a topic is created.
type TopicConfigs = Vec<(&'static str, String)>;

fn consistency_config(consistency: Consistency) -> Option<(&'static str, String)> {
    let value = match consistency {
        Consistency::Linearizable => return None,
        Consistency::Tail => "tail",
        Consistency::Local => "local",
    };
    Some(("chronik.read.consistency", value.to_owned()))
}

fn topic_configs(plan: &ClusterPlan) -> TopicConfigs {
    let mut configs = vec![("internal.segment.bytes", plan.segment_bytes.to_string())];
    if plan.min_insync > 1 {
        configs.push(("min.insync.replicas", plan.min_insync.to_string()));
    }
    if plan.compacted {
        let policy = if plan.retention_bytes > 0 { "compact,delete" } else { "compact" };
        configs.push(("cleanup.policy", policy.to_owned()));
        configs.push(("min.cleanable.dirty.ratio", "0.05".to_owned()));
    }
    if plan.retention_bytes > 0 {
        configs.push(("retention.bytes", plan.retention_bytes.to_string()));
    }
    if plan.retention_ms > 0 {
        configs.push(("retention.ms", plan.retention_ms.to_string()));
    }
    configs
}

/// Repeatedly creates a topic, writes and reads a few batches, and deletes the topic. After each creation and
/// deletion it requests the topic's metadata from a random node. Once the topic is gone or its name is in use again, it tries the
/// old topic at every node.
pub(super) async fn churn_topic(client: Client) {
    let name: Rc<str> = Rc::from(CHURNED_TOPIC);
    let writer = Client::new(&client.workload, "churn-writer", None, client.random.fork(1));
    let mut values = ValueGenerator::default();
    let replicas =
        client.workload.cluster.replication_factor.unwrap_or(client.workload.bootstrap_node_count() as i32);
    let admin = Admin { client };
    let client = &admin.client;
    // The last topic, unless it is known to be gone or may have been deleted at cluster level 8.
    let mut unprobed = None;
    while !client.is_closing() {
        let Ok(id) = admin.create_topic(client.random_node(), &name, 1, replicas, &[]).await else {
            // The topic may exist from an earlier attempt whose response was lost.
            if let Some(id) = admin.fetch_topic_id(client.random_node(), &name).await {
                admin.delete_topic(client.random_node(), id).await;
            }
            client.back_off().await;
            continue;
        };
        admin.probe_deleted_topic(unprobed.take()).await;
        admin.query_and_record_metadata(client.random_node(), &name, id).await;
        // Limit the rate: thousands of recreations would cost time and find no more bugs than dozens.
        client.long_pause().await;
        let partition = TopicPartition::new(&name, id, 0);
        for _ in 0..client.random.below(8) {
            producer::produce_one_batch(&writer, &partition, &mut values).await;
            let end = client.workload.observations.observed_end_offset(&partition);
            // The response is recorded in the history, where the checker validates it.
            let _ = client.fetch(&partition, client.random_node(), (end - 1).max(0), 0, "").await;
        }
        unprobed = admin.has_latest_level().then(|| partition.clone());
        for _ in 0..client.random.between(1, DELETE_ATTEMPTS_MAX) {
            if admin.delete_topic(client.random_node(), id).await {
                admin.probe_deleted_topic(unprobed.take()).await;
                admin.query_and_record_metadata(client.random_node(), &name, id).await;
                // Fetch from the deleted topic, like a client that is unaware of the deletion.
                let _ = client.fetch(&partition, client.random_node(), 0, 0, "").await;
                break;
            }
            client.back_off().await;
        }
    }
}

/// Whether an event concerns the topic that is repeatedly recreated.
pub(super) fn is_about_churned_topic(event: &Event) -> bool {
    let is_churned = |topic: &Text| topic.starts_with(CHURNED_TOPIC);
    match &event.operation {
        Operation::Create(call) => is_churned(&call.args.name),
        Operation::Delete(call) => is_churned(&call.args.topic_id),
        Operation::Meta(call) => call.args.topics.iter().flatten().any(is_churned),
        _ => is_churned(&event.key),
    }
}

/// Maximum time between two DeleteRecords requests, in microseconds.
const DELETE_INTERVAL_US_MAX: u64 = 4_000_000;

/// Periodically advances the log start offset of a random partition with DeleteRecords.
pub(super) async fn delete_records_periodically(client: Client, partitions: Rc<[TopicPartition]>) {
    let mut leader = LeaderCache::default();
    let admin = Admin { client };
    let client = &admin.client;
    while !client.is_closing() {
        let Some(partition) = client.random.pick(&partitions).cloned() else { return };
        let node = leader.get(client, &partition).await;
        let end = client.workload.observations.observed_end_offset(&partition);
        let before = client.random.below(end.unsigned_abs() + 1).cast_signed();
        if admin.delete_records_before(&partition, node, before).await.is_none() {
            leader.invalidate();
        }
        let for_us = client.random.below(DELETE_INTERVAL_US_MAX);
        client.sleep(for_us).await;
    }
}

fn history_topic_id(name: &str, id: TopicId) -> Text {
    Text::from(format!("{name}-{:x}", id.0 >> 96))
}

/// A client that creates, deletes and describes topics, and deletes records.
struct Admin {
    client: Client,
}

impl Admin {
    fn has_latest_level(&self) -> bool {
        let watch = self.client.workload.env.replica_watch.borrow();
        self.client.workload.known_nodes().iter().all(|node| watch.level(*node) == Some(Level::LATEST))
    }

    /// Reports each node that still serves a read of a deleted topic, or acknowledges a write to it.
    async fn probe_deleted_topic(&self, partition: Option<TopicPartition>) {
        let (Some(partition), client) = (&partition, &self.client) else { return };
        client.workload.observations.record_rare_path("deletions_probed");
        let batch = BatchBuilder::new().record(0, None, Some(b"after the deletion"));
        let (write, read) =
            (build_produce_request(partition, batch, TIMEOUT_MS), build_fetch_request(partition, 0, 0, ""));
        let probe = async |node: NodeId| {
            let is_read =
                client.send_request(node, false, FETCH_BY_ID_VERSION, &read).await.is_ok_and(|response| {
                    response
                        .responses
                        .iter()
                        .flat_map(|topic| &topic.partitions)
                        .any(|data| data.error_code.is_none())
                });
            let is_written = (client.send_request(node, false, PRODUCE_VERSION, &write).await)
                .is_ok_and(|response| response.responses[0].partition_responses[0].error_code.is_none());
            if is_read || is_written {
                client.report(
                    "deleted-topic",
                    Vec::new(),
                    &format!("node {node} still serves {}", partition.key),
                );
            }
        };
        let mut probes: Vec<_> =
            client.workload.known_nodes().iter().map(|node| Box::pin(probe(*node))).collect();
        join_all(&mut probes).await;
    }

    async fn create_topic(
        &self,
        node: NodeId,
        name: &Rc<str>,
        partitions: i32,
        replicas: i32,
        configs: &[(&str, String)],
    ) -> Result<TopicId, ErrorCode> {
        let args = CreateArgs { name: Text::from(&**name), ..CreateArgs::default() };
        let pending =
            self.client.record_invocation(node, &Text::default(), Operation::Create(Call::new(args)));
        let configs = configs.iter().map(|(name, value)| CreatableTopicConfig {
            name: (*name).to_owned(),
            value: Some(value.clone()),
        });
        let request = CreateTopicsRequest {
            topics: vec![CreatableTopic {
                name: name.to_string(),
                num_partitions: partitions,
                replication_factor: replicas as i16,
                configs: configs.collect(),
                ..CreatableTopic::default()
            }],
            timeout_ms: TIMEOUT_MS,
            validate_only: false,
        };
        let response = self.client.send_request(node, false, CREATE_VERSION, &request).await;
        let Some(topic) = response.ok().and_then(|response| response.topics.into_iter().next()) else {
            self.client.record_completion(&pending, 0, Status::Info, |_| ());
            return Err(ErrorCode::NETWORK_EXCEPTION);
        };
        let error = topic.error_code;
        let status = match error {
            ErrorCode::NONE => Status::Ok,
            ErrorCode::TOPIC_ALREADY_EXISTS => Status::Fail,
            _ => Status::Info,
        };
        self.client.record_completion(&pending, error.0, status, |operation| {
            if let Operation::Create(call) = operation {
                call.result = error
                    .is_none()
                    .then(|| CreateResult { topic_id: history_topic_id(name, topic.topic_id) });
            }
        });
        if error.is_none() { Ok(topic.topic_id) } else { Err(error) }
    }

    /// Deletes a topic. Returns true if the topic is known not to exist any more.
    async fn delete_topic(&self, node: NodeId, id: TopicId) -> bool {
        let args = DeleteArgs { topic_id: history_topic_id(CHURNED_TOPIC, id), ..DeleteArgs::default() };
        let pending =
            self.client.record_invocation(node, &Text::default(), Operation::Delete(Call::new(args)));
        let request = DeleteTopicsRequest {
            topics: vec![DeleteTopicState { name: None, topic_id: id }],
            timeout_ms: TIMEOUT_MS,
            ..DeleteTopicsRequest::default()
        };
        let response = self.client.send_request(node, false, DELETE_VERSION, &request).await;
        let result = response.ok().and_then(|response| response.responses.into_iter().next());
        let Some(result) = result else {
            self.client.record_completion(&pending, 0, Status::Info, |_| ());
            return false;
        };
        let error = result.error_code;
        let gone = error == ErrorCode::UNKNOWN_TOPIC_ID;
        let status = if error.is_none() {
            Status::Ok
        } else if gone {
            Status::Fail
        } else {
            Status::Info
        };
        self.client.record_completion(&pending, error.0, status, |_| ());
        error.is_none() || gone
    }

    /// Deletes the records below `offset` and returns the new log start offset. The history records the
    /// request as a ListOffsets request for the earliest offset.
    async fn delete_records_before(
        &self,
        topic_partition: &TopicPartition,
        node: NodeId,
        offset: i64,
    ) -> Option<i64> {
        let args = ListArgs { timestamp: EARLIEST, ..ListArgs::default() };
        let pending =
            self.client.record_invocation(node, &topic_partition.key, Operation::List(Call::new(args)));
        let partition = DeleteRecordsPartition { partition_index: topic_partition.index, offset };
        let topic =
            DeleteRecordsTopic { name: topic_partition.topic.to_string(), partitions: vec![partition] };
        let request = DeleteRecordsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS };
        let response = self.client.send_request(node, false, DELETE_RECORDS_VERSION, &request).await.ok();
        let result =
            response.and_then(|response| response.topics.into_iter().next()?.partitions.into_iter().next());
        let start = result.filter(|result| result.error_code.is_none()).map(|result| result.low_watermark);
        // Without a successful response, the log start offset is unknown.
        let status = if start.is_some() { Status::Ok } else { Status::Info };
        self.client.record_completion(&pending, 0, status, |operation| {
            if let Operation::List(call) = operation {
                call.result = start.map(|offset| ListResult { offset });
            }
        });
        if start.is_some() {
            self.client.workload.observations.record_rare_path("records_deleted");
        }
        start
    }

    /// Returns the ID of a topic according to `node`.
    async fn fetch_topic_id(&self, node: NodeId, name: &str) -> Option<TopicId> {
        let topic = MetadataRequestTopic { topic_id: TopicId::ZERO, name: Some(name.to_owned()) };
        let request = MetadataRequest {
            topics: Some(vec![topic]),
            allow_auto_topic_creation: false,
            ..MetadataRequest::default()
        };
        let response = self.client.send_request(node, false, METADATA_VERSION, &request).await.ok()?;
        let topic = first_topic(response)?;
        topic.error_code.is_none().then_some(topic.topic_id)
    }

    /// Requests a topic's metadata from `node`, randomly by name or by ID, and records whether the node knows
    /// the topic.
    async fn query_and_record_metadata(&self, node: NodeId, name: &str, id: TopicId) {
        let args = MetaArgs { topics: Some(vec![history_topic_id(name, id)]), ..MetaArgs::default() };
        let pending = self.client.record_invocation(node, &Text::default(), Operation::Meta(Call::new(args)));
        let by_name = self.client.random.chance(500);
        let topic = if by_name {
            MetadataRequestTopic { topic_id: TopicId::ZERO, name: Some(name.to_owned()) }
        } else {
            MetadataRequestTopic { topic_id: id, name: None }
        };
        let request = MetadataRequest {
            topics: Some(vec![topic]),
            allow_auto_topic_creation: false,
            ..MetadataRequest::default()
        };
        let response = self.client.send_request(node, false, METADATA_VERSION, &request).await.ok();
        let Some(topic) = response.and_then(first_topic) else {
            self.client.record_completion(&pending, 0, Status::Info, |_| ());
            return;
        };
        let (known, status) = match topic.error_code {
            ErrorCode::NONE => (vec![history_topic_id(name, topic.topic_id)], Status::Ok),
            ErrorCode::UNKNOWN_TOPIC_ID | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => (Vec::new(), Status::Ok),
            _ => (Vec::new(), Status::Fail),
        };
        self.client.record_completion(
            &pending,
            if status == Status::Ok { 0 } else { topic.error_code.0 },
            status,
            |operation| {
                let Operation::Meta(call) = operation else { return };
                call.result = (status == Status::Ok).then_some(MetaResult { topics: known });
            },
        );
    }
}

/// Returns the first topic of a response. A node that cannot confirm its metadata lists no controller and no leaders, which
/// counts as an error of the topic.
fn first_topic(response: MetadataResponse) -> Option<MetadataResponseTopic> {
    let mut topic = response.topics.into_iter().next()?;
    if response.controller_id < 0 && topic.partitions.iter().all(|listed| listed.leader_id < 0) {
        topic.error_code = topic.partitions.first().map_or(topic.error_code, |listed| listed.error_code);
    }
    Some(topic)
}
