//! Writes records to the dead-letter queue of a share group (KIP-1191).
//!
//! The broker writes with its own permissions, so the topic must have opted in and have the configured prefix. Errors
//! are texts for the log, with their remedy. The share-partition leader retries after every error.

use std::rc::Rc;

use bytes::Bytes;
use chronik_coordinator::share::{DeadLetter, ShareKey};
use chronik_metadata::NewTopic;
use chronik_metadata::group_settings::{BrokerValues, ShareSettings};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use chronik_wire::types::{LeaderEpoch, PartitionIndex, PartitionKey};
use tokio::sync::Mutex;

use super::dead_letter_batch::DeadLetterTemplate;
use super::log_read::{ShareLogBatches, ShareLogRead, read_log};
use crate::limits;
use crate::shard::admin::topics::{TopicAdmin, check_new_topic, topic_with_defaults};
use crate::shard::cold_reads::LogReader;
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::controller::ControllerClient;
use crate::shard::internal_rpc::peer_calls::{Callee, Leader};
use crate::shard::internal_rpc::peer_requests::{PeerRequests, RequestOrigin};
use crate::shard::{blocking, response_memory};
use crate::state::fences::requester::Requester;

const PRODUCE_VERSION: i16 = 13;
const ENABLE_KEY: &str = "errors.deadletterqueue.group.enable";
const PREFIX_KEY: &str = "errors.deadletterqueue.topic.name.prefix";
const AUTO_CREATE_KEY: &str = "errors.deadletterqueue.auto.create.topics.enable";

/// Writes the dead letters of one shard's share-partitions.
pub(crate) struct DeadLetterWriter {
    pub(crate) context: ShardContext,
    pub(crate) controller: Rc<ControllerClient>,
    pub(crate) topics: Rc<TopicAdmin>,
    pub(crate) logs: Rc<LogReader>,
    pub(crate) peers: Rc<PeerRequests>,
    /// Held while a letter may be far larger than a usual batch, so that a shard has only one of them in memory.
    pub(crate) large_copies: Mutex<()>,
}

impl DeadLetterWriter {
    /// Writes one batch from the start of `letters`, and returns the letters that may now be archived.
    pub(super) async fn write(
        &self,
        id: &ShareKey,
        epoch: LeaderEpoch,
        mut letters: Vec<DeadLetter>,
    ) -> Result<Vec<DeadLetter>, String> {
        let ShardContext { node, runtime, .. } = &self.context;
        // Stale metadata could lack the queue, and the letters would be discarded.
        self.controller.pass_metadata_gate(self.deadline_ms()).await.map_err(|error| error.to_string())?;
        let image = node.image();
        let settings =
            ShareSettings::resolve(&image, node.config.node, &node.config.broker_config, &id.group);
        let (Some(name), Some(source)) = (settings.dead_letter_topic, image.topic_by_id(id.topic)) else {
            return Ok(letters);
        };
        if *source.name == *name {
            // These records are in the queue already, and their letters would be rejected endlessly.
            return Ok(letters);
        }
        self.check_name_and_create(&name).await?;
        let (destination, bytes_max) = self.find_destination(&name, id.partition)?;
        let bytes_max = bytes_max.min(node.config.memory.entry_bytes_max());
        let may_be_large = settings.copies_dead_letters && bytes_max > 2 * limits::DEAD_LETTER_BYTES_MAX;
        let _turn = if may_be_large { Some(self.large_copies.lock().await) } else { None };
        let originals = if settings.copies_dead_letters {
            self.read_originals(id, epoch, &mut letters)
                .await
                .map_err(|code| format!("cannot read the records: {code}"))?
        } else {
            ShareLogBatches::default()
        };
        let template = DeadLetterTemplate {
            group: id.group.clone(),
            topic: source.name.clone(),
            partition: id.partition,
            timestamp_ms: runtime.wall_ms(),
            bytes_max,
        };
        // Decompression can take long.
        let built = blocking::run(&**runtime, move || {
            let ShareLogBatches { batches, memory: _charged, .. } = originals;
            (template.build(&letters, batches), letters)
        });
        let ((batch, uncopied), mut letters) = built.await.ok_or("the node is stopping")?;
        letters.truncate(batch.len());
        let batch = batch.build().map_err(|error| error.to_string())?;
        let _charged = response_memory::charge(&node.config.memory, batch.len());
        self.produce(destination, batch)
            .await
            .map_err(|error| format!("the write to {name:?} failed with {error}"))?;
        if let Some(first) = uncopied.first().filter(|_| settings.copies_dead_letters) {
            self.report(id, &format!(
                "{} dead letters from offset {} on have only headers, because their records are deleted or exceed \
                 max.message.bytes={bytes_max} of {name:?}", uncopied.len(), first.0));
        }
        Ok(letters)
    }

    /// Logs and counts a problem with the dead letters of a share-partition.
    pub(super) fn report(&self, id: &ShareKey, problem: &str) {
        let image = self.context.node.image();
        let topic = image.topic_by_id(id.topic).map_or("", |topic| &topic.name);
        let message = format!("share group {:?}, partition {topic}-{}: {problem}", id.group, id.partition);
        self.context.node.config.reached_limits.record("dead_letters", message);
    }

    /// Checks the prefix of the topic, and creates the topic if it is missing and the broker may do so.
    async fn check_name_and_create(&self, name: &str) -> Result<(), String> {
        let (config, image) = (&self.context.node.config, self.context.node.image());
        let broker = BrokerValues { image: &image, node: config.node, static_config: &config.broker_config };
        chronik_metadata::check_legal_topic_name(name).map_err(|error| error.message)?;
        let prefix = broker.text(PREFIX_KEY);
        if !name.starts_with(prefix.trim()) {
            return Err(format!(
                "topic {name:?} does not start with {prefix:?}; choose another name, or change {PREFIX_KEY}"
            ));
        }
        if image.topic(name).is_some() || !is_true(&broker.text(AUTO_CREATE_KEY)) {
            return Ok(());
        }
        let configs = [(ENABLE_KEY, "true"), ("message.timestamp.type", "CreateTime")];
        let configs = configs.map(|(key, value)| (key.to_owned(), Some(value.to_owned()))).into();
        let topic = NewTopic { configs, ..topic_with_defaults(name.to_owned()) };
        check_new_topic(&image, &topic).map_err(|error| error.message)?;
        match self.topics.create(&Requester::ThisNode, vec![topic], false, self.deadline_ms()).await.pop() {
            Some((_, Err(error))) => Err(format!("cannot create topic {name:?}: {}", error.message)),
            _ => Ok(()),
        }
    }

    /// Returns the partition for the letters from `source`, and the maximum size of a batch there.
    fn find_destination(&self, name: &str, source: PartitionIndex) -> Result<(PartitionKey, usize), String> {
        let (config, image) = (&self.context.node.config, self.context.node.image());
        let topic = image.topic(name).ok_or_else(|| {
            format!("topic {name:?} does not exist; create it with {ENABLE_KEY}=true, or set {AUTO_CREATE_KEY}=true")
        })?;
        let setting = |key| image.resolve_topic_config(topic, key, config.node, &config.broker_config)?.value;
        if !setting(ENABLE_KEY).is_some_and(|value| is_true(&value)) {
            return Err(format!("topic {name:?} does not accept dead letters; set {ENABLE_KEY}=true on it"));
        }
        let bytes_max = setting("max.message.bytes").and_then(|value| value.trim().parse().ok());
        let partition = PartitionIndex(source.0 % i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX));
        Ok((PartitionKey::new(topic.id, partition), bytes_max.unwrap_or(limits::DEAD_LETTER_BYTES_MAX)))
    }

    /// Reads batches from the first letter on, and removes the letters beyond them.
    async fn read_originals(
        &self,
        id: &ShareKey,
        epoch: LeaderEpoch,
        letters: &mut Vec<DeadLetter>,
    ) -> Result<ShareLogBatches, ErrorCode> {
        let Some(from) = letters.first().map(|letter| letter.offset) else { return Ok(Default::default()) };
        let (key, bytes_max) = (PartitionKey::new(id.topic, id.partition), limits::DEAD_LETTER_BYTES_MAX);
        let read = ShareLogRead { key, epoch, from, committed_only: false, bytes_max, at_least_one: true };
        let found = self.logs.read(key, move |host| read_log(host, read)).await;
        let found = found.map_err(|_| ErrorCode::NOT_LEADER_OR_FOLLOWER)??;
        let end = found.ranges.last().map_or(found.log_start.0, |range| range.last.0 + 1);
        letters.retain(|letter| letter.offset.0 < end);
        // A read returns nothing while memory is short.
        if letters.is_empty() { Err(ErrorCode::OFFSET_NOT_AVAILABLE) } else { Ok(found) }
    }

    async fn produce(&self, key: PartitionKey, batch: Bytes) -> Result<(), String> {
        let leader = self.context.node.with_cluster_view(|view| view.live_leader(key));
        let (leader, _) = leader.ok_or_else(|| ErrorCode::LEADER_NOT_AVAILABLE.to_string())?;
        let partition_data = vec![PartitionProduceData { index: key.partition.0, records: Some(batch) }];
        let request = ProduceRequest {
            transactional_id: None,
            acks: -1,
            timeout_ms: limits::SHARE_WRITE_MS as i32,
            topic_data: vec![TopicProduceData { name: String::new(), topic_id: key.topic, partition_data }],
        };
        let leader = Callee::Leader(Leader::of(key, leader), Requester::ThisNode);
        let response = self.peers.call(
            leader,
            RequestOrigin::default(),
            (PRODUCE_VERSION, &request),
            self.deadline_ms(),
        );
        // The frame has its own copy of the batch.
        drop(request);
        match response.await.and_then(|mut response| response.responses.pop()?.partition_responses.pop()) {
            Some(result) if result.error_code.is_none() => Ok(()),
            Some(result) => {
                Err(format!("{} {}", result.error_code, result.error_message.unwrap_or_default()))
            }
            None => Err(ErrorCode::REQUEST_TIMED_OUT.to_string()),
        }
    }

    fn deadline_ms(&self) -> u64 {
        self.context.runtime.now_ms() + limits::SHARE_WRITE_MS
    }
}

fn is_true(value: &str) -> bool {
    value.trim().eq_ignore_ascii_case("true")
}
