//! An operator who writes to a partition with few replicas, and requests an unclean election whenever writes
//! fail. The partition may lose records, so it is not in the history. Instead the operator checks at the end
//! that it lost only what the elections reported.

use std::rc::Rc;

use chronik_metadata::limits::UNCLEAN_ELECTION_TERM_GAP;
use chronik_wire::api::Request;
use chronik_wire::batch::{BatchBuilder, split_batches};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use chronik_wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use chronik_wire::messages::fetch::PartitionData;
use chronik_wire::types::{NodeId, TopicId};

use super::requests::{self, LIST_OFFSETS_VERSION};
use super::{Client, TopicPartition};
use crate::plan::REBUILT_TOPIC;

// These versions identify a topic by its name.
const CREATE_VERSION: i16 = 7;
const PRODUCE_VERSION: i16 = 11;
const FETCH_VERSION: i16 = 12;
const ELECT_VERSION: i16 = 2;
const WRITE_TIMEOUT_MS: i32 = 500;
const ADMIN_TIMEOUT_MS: i32 = 1_500;
const RESPONSE_TIMEOUT_US: u64 = 2_000_000;
/// Time after the last fault within which every node learns of the last election, in microseconds.
const SETTLE_US: u64 = 6_000_000;

/// A record that was acknowledged and read back.
#[derive(Debug)]
struct Written {
    offset: i64,
    value: String,
    /// The number of elections before the group that accepted the record.
    elections: usize,
}

struct Operator {
    client: Client,
    partition: TopicPartition,
    /// The node that is assumed to lead the partition.
    node: NodeId,
    attempts: u64,
    /// For each election that succeeded, the first offset that it may have lost.
    reported_losses: Vec<i64>,
}

pub(super) async fn write_and_elect(client: Client) {
    let partition = TopicPartition::new(&Rc::from(REBUILT_TOPIC), TopicId(0), 0);
    let mut operator =
        Operator { client, partition, node: NodeId(1), attempts: 0, reported_losses: Vec::new() };
    while !operator.create_topic().await {
        operator.client.back_off().await;
    }
    let mut written = Vec::new();
    while !operator.client.is_closing() {
        written.extend(operator.write_or_elect().await);
        operator.client.pause_between_requests().await;
    }
    operator.client.sleep(SETTLE_US).await;
    let last = loop {
        match operator.write_or_elect().await {
            Some(last) => break last,
            None => operator.client.back_off().await,
        }
    };
    written.retain(|record| operator.must_survive(record, last.elections));
    while !written.is_empty() {
        if operator.verify_next(&mut written).await.is_none() {
            operator.node = operator.client.random_node();
            operator.client.back_off().await;
        }
    }
}

impl Operator {
    async fn send<R: Request>(&self, version: i16, request: &R) -> Option<R::Response> {
        self.client.send_with_timeout(RESPONSE_TIMEOUT_US, self.node, false, version, request).await.ok()
    }

    async fn create_topic(&mut self) -> bool {
        // With a size limit, new replicas start from snapshots.
        let retention_bytes = if self.client.random.chance(300) { "2000" } else { "-1" };
        let configs = [
            ("internal.segment.bytes", "1000"),
            ("retention.ms", "-1"),
            ("retention.bytes", retention_bytes),
        ];
        let config = |(name, value): (&str, &str)| CreatableTopicConfig {
            name: name.into(),
            value: Some(value.into()),
        };
        let topic = CreatableTopic {
            name: REBUILT_TOPIC.to_owned(),
            num_partitions: 1,
            // Few enough replicas to lose their majority while the metadata keeps its own.
            replication_factor: if self.client.workload.known_nodes().len() > 3 { 3 } else { 2 },
            configs: configs.map(config).into(),
            ..CreatableTopic::default()
        };
        let request =
            CreateTopicsRequest { topics: vec![topic], timeout_ms: ADMIN_TIMEOUT_MS, ..Default::default() };
        self.node = self.client.random_node();
        let code = self.send(CREATE_VERSION, &request).await.map(|response| response.topics[0].error_code);
        matches!(code, Some(ErrorCode::NONE | ErrorCode::TOPIC_ALREADY_EXISTS))
    }

    async fn write_or_elect(&mut self) -> Option<Written> {
        let written = self.write().await;
        if written.is_none() {
            self.node = self.client.random_node();
            let loss = self.elect().await;
            self.reported_losses.extend(loss);
        }
        written
    }

    async fn write(&mut self) -> Option<Written> {
        self.attempts += 1;
        let value = self.attempts.to_string();
        let batch = BatchBuilder::new().record(0, None, Some(value.as_bytes()));
        let request = requests::build_produce_request(&self.partition, batch, WRITE_TIMEOUT_MS);
        let response =
            self.send(PRODUCE_VERSION, &request).await?.responses.pop()?.partition_responses.pop()?;
        let offset = (response.error_code == ErrorCode::NONE).then_some(response.base_offset)?;
        let data = self.fetch(offset).await?;
        let epoch = split_batches(data.records.to_bytes()).next()?.ok()?.header().partition_leader_epoch;
        let elections = (u64::try_from(epoch.0).ok()? / UNCLEAN_ELECTION_TERM_GAP) as usize;
        let (records, _) = requests::decode_visible_records(&data, offset);
        (*records.first()?.value == *value).then_some(Written { offset, value, elections })
    }

    async fn fetch(&self, offset: i64) -> Option<PartitionData> {
        let request = requests::build_fetch_request(&self.partition, offset, WRITE_TIMEOUT_MS, "");
        self.send(FETCH_VERSION, &request).await?.responses.pop()?.partitions.pop()
    }

    /// Requests an election. If it is held, returns the first offset that it may have lost.
    async fn elect(&self) -> Option<i64> {
        let topic = TopicPartitions { topic: REBUILT_TOPIC.to_owned(), partitions: vec![0] };
        let request = ElectLeadersRequest {
            election_type: 1,
            topic_partitions: Some(vec![topic]),
            timeout_ms: ADMIN_TIMEOUT_MS,
            ..Default::default()
        };
        let result = self
            .send(ELECT_VERSION, &request)
            .await?
            .replica_election_results
            .pop()?
            .partition_result
            .pop()?;
        let message = result.error_message?;
        self.client.workload.env.print_event(|| format!("unclean election at node {}: {message}", self.node));
        if result.error_code != ErrorCode::NONE {
            return None;
        }
        let offset =
            message.split_once("from offset ").and_then(|(_, rest)| rest.split(' ').next()?.parse().ok());
        Some(offset.unwrap_or(i64::MAX))
    }

    /// Whether no election after the record has reported that it may be lost.
    fn must_survive(&self, record: &Written, elections: usize) -> bool {
        // If a response was lost, the other reports cannot be matched to their elections.
        let has_all_reports = self.reported_losses.len() == elections;
        record.elections == elections
            || has_all_reports
                && self.reported_losses.iter().skip(record.elections).all(|lost| record.offset < *lost)
    }

    /// Checks and removes the first records of `written`. Returns `None` if the node does not serve them.
    async fn verify_next(&self, written: &mut Vec<Written>) -> Option<()> {
        let offset = written.first()?.offset;
        let data = self.fetch(offset).await?;
        let request = requests::build_list_offsets_request(&self.partition, chronik_history::EARLIEST);
        let start = self.send(LIST_OFFSETS_VERSION, &request).await?.topics.pop()?.partitions.pop()?;
        if start.error_code.is_error()
            || ![ErrorCode::NONE, ErrorCode::OFFSET_OUT_OF_RANGE].contains(&data.error_code)
        {
            return None;
        }
        let (found, _) = requests::decode_visible_records(&data, offset);
        let count = written.len();
        written.retain(|record| {
            record.offset >= start.offset
                && !found.iter().any(|found| found.offset == record.offset && *found.value == *record.value)
        });
        if written.len() == count {
            self.client
                .report_violation(&format!("no unclean election reported the loss of {:?}", written[0]));
            written.clear();
        }
        Some(())
    }
}
