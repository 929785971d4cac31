//! A member of a share group (KIP-932), at an ordinary or a pinned address. It reads one partition, accepts most records
//! and releases some. [`Deliveries`](super::deliveries::Deliveries) checks that the group skips no record.

use std::rc::Rc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsRequestTopic,
};
use chronik_wire::messages::fetch::PartitionData as FetchedPartition;
use chronik_wire::messages::find_coordinator::FindCoordinatorRequest;
use chronik_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use chronik_wire::messages::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, PartitionData, ShareFetchRequest,
};
use chronik_wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use chronik_wire::types::NodeId;

use super::requests::{FETCH_BYTES, decode_visible_records};
use super::route::{Route, WRITE_TIMEOUT_US};
use super::{Client, TopicPartition};
use crate::sockets::CallError;

const GROUP: &str = "sharers";
const ALTER_VERSION: i16 = 1;
const FIND_VERSION: i16 = 4;
const HEARTBEAT_VERSION: i16 = 1;
const FETCH_VERSION: i16 = 1;
const DESCRIBE_VERSION: i16 = 0;
const GROUP_RESOURCE: i8 = 32;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const RECORDS_MAX: i32 = 50;
const WAIT_MS: u64 = 500;
const HEARTBEAT_INTERVAL_US: u64 = 3_000_000;
/// The time for which a consumer reads its backlog at the end, so that the group passes the records that it has archived,
/// in microseconds.
const DRAIN_US: u64 = 3_000_000;
/// The time until which it then tries to get the group's start offset, in microseconds.
const FINISH_US: u64 = 8_000_000;

struct ShareConsumer {
    client: Client,
    route: Route,
    coordinator: Option<NodeId>,
    member_epoch: i32,
    /// The node of the share session, and the epoch of its next request.
    session: Option<(NodeId, i32)>,
    /// The acknowledgements for the next request of the session.
    acknowledgements: Vec<AcknowledgementBatch>,
}

/// Consumes one random partition until the workload closes.
pub(super) async fn consume(client: Client, partitions: Rc<[TopicPartition]>) {
    let Some(partition) = client.random.pick(&partitions).cloned() else { return };
    while !start_group_at_earliest_offset(&client).await {
        if client.is_closing() {
            return;
        }
        client.back_off().await;
    }
    let route = Route::new(partition);
    let mut consumer = ShareConsumer {
        client,
        route,
        coordinator: None,
        member_epoch: 0,
        session: None,
        acknowledgements: Vec::new(),
    };
    let mut heartbeat_us = 0;
    while !consumer.client.is_closing() {
        let now_us = consumer.client.workload.env.now_us();
        if now_us >= heartbeat_us || consumer.member_epoch == 0 {
            heartbeat_us = now_us + HEARTBEAT_INTERVAL_US;
            consumer.send_heartbeat().await;
        }
        if consumer.member_epoch > 0 && consumer.fetch().await {
            consumer.client.pause_between_requests().await;
        } else {
            consumer.client.back_off().await;
        }
    }
    consumer.finish().await;
}

async fn start_group_at_earliest_offset(client: &Client) -> bool {
    let config = AlterableConfig {
        name: "share.auto.offset.reset".to_owned(),
        config_operation: 0,
        value: Some("earliest".to_owned()),
    };
    let resource = AlterConfigsResource {
        resource_type: GROUP_RESOURCE,
        resource_name: GROUP.to_owned(),
        configs: vec![config],
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    let response = client.send_request(client.bootstrap_node(), false, ALTER_VERSION, &request).await;
    response.is_ok_and(|response| response.responses.iter().all(|result| result.error_code.is_none()))
}

impl ShareConsumer {
    async fn finish(&mut self) {
        let env = Rc::clone(&self.client.workload.env);
        let started_us = env.now_us();
        while self.member_epoch > 0 && env.now_us() < started_us + DRAIN_US {
            if !self.fetch().await {
                self.client.back_off().await;
            } else if self.acknowledgements.is_empty() {
                break;
            }
        }
        while self.record_start_offset().await.is_none() && env.now_us() < started_us + FINISH_US {
            self.coordinator = None;
            self.client.back_off().await;
        }
    }

    async fn find_coordinator(&mut self) -> Option<NodeId> {
        if self.coordinator.is_none() {
            let request = FindCoordinatorRequest {
                coordinator_keys: vec![GROUP.to_owned()],
                ..FindCoordinatorRequest::default()
            };
            let node = self.client.bootstrap_node();
            let response = self.client.send_request(node, false, FIND_VERSION, &request).await.ok()?;
            let found = response.coordinators.first().filter(|found| found.error_code.is_none())?;
            self.coordinator = Some(NodeId(found.node_id));
        }
        self.coordinator
    }

    /// Joins the group or stays in it. The assignment is ignored, because any member may fetch any partition.
    async fn send_heartbeat(&mut self) {
        let Some(node) = self.find_coordinator().await else { return };
        let request = ShareGroupHeartbeatRequest {
            group_id: GROUP.to_owned(),
            member_id: self.client.name.to_string(),
            member_epoch: self.member_epoch,
            subscribed_topic_names: Some(vec![self.route.partition.topic.to_string()]),
            rack_id: None,
        };
        let response = self.client.send_request(node, false, HEARTBEAT_VERSION, &request).await;
        match response.map(|response| (response.error_code, response.member_epoch)) {
            Ok((ErrorCode::NONE, epoch)) => self.member_epoch = epoch,
            Ok((ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_MEMBER_EPOCH, _)) => self.member_epoch = 0,
            _ => self.coordinator = None,
        }
    }

    /// Acknowledges the previous records and fetches the next ones. Returns whether the request succeeded.
    async fn fetch(&mut self) -> bool {
        _ = self.route.refresh(&self.client, false).await;
        let Some(node) = self.route.leader else { return false };
        let epoch = self.session.take().filter(|(open, _)| *open == node).map_or(0, |(_, epoch)| epoch);
        let request = self.build_fetch_request(epoch);
        let (client, partition) = (&self.client, &self.route.partition);
        let (env, deliveries) = (&client.workload.env, &client.workload.observations.deliveries);
        let response =
            client.send_with_timeout(WRITE_TIMEOUT_US, node, client.is_pinned, FETCH_VERSION, &request).await;
        let response = match response {
            Ok(response) => response,
            Err(error) => {
                if error != CallError::ConnectionRefused {
                    deliveries.borrow_mut().record_lost_response(partition, env.now_us());
                }
                self.route.is_stale = true;
                return false;
            }
        };
        self.session = response.error_code.is_none().then_some((node, epoch + 1));
        let data =
            response.responses.into_iter().flat_map(|topic| topic.partitions).next().unwrap_or_default();
        let has_succeeded = response.error_code.is_none() && data.error_code.is_none();
        self.route.is_stale |= !has_succeeded;
        self.process(data);
        has_succeeded
    }

    fn build_fetch_request(&mut self, share_session_epoch: i32) -> ShareFetchRequest {
        let mut acknowledgement_batches = std::mem::take(&mut self.acknowledgements);
        // The records of an earlier session have been released.
        acknowledgement_batches.retain(|_| share_session_epoch > 0);
        let TopicPartition { topic_id, index: partition_index, .. } = self.route.partition;
        let partitions = vec![FetchPartition { partition_index, acknowledgement_batches }];
        ShareFetchRequest {
            group_id: Some(GROUP.to_owned()),
            member_id: Some(self.client.name.to_string()),
            share_session_epoch,
            max_wait_ms: WAIT_MS as i32,
            min_bytes: 1,
            max_bytes: FETCH_BYTES,
            max_records: RECORDS_MAX,
            batch_size: RECORDS_MAX,
            topics: vec![FetchTopic { topic_id, partitions }],
            ..ShareFetchRequest::default()
        }
    }

    /// Passes the acquired records to the application, and prepares their acknowledgements.
    fn process(&mut self, data: PartitionData) {
        let observations = &self.client.workload.observations;
        let fetched = FetchedPartition { records: data.records, ..FetchedPartition::default() };
        let (records, _) = decode_visible_records(&fetched, 0);
        for acquired in data.acquired_records {
            let (first_offset, last_offset) = (acquired.first_offset, acquired.last_offset);
            let delivered =
                records.iter().filter(|record| (first_offset..=last_offset).contains(&record.offset));
            observations.deliveries.borrow_mut().record_shared(&self.route.partition, delivered);
            observations.record_rare_path(if self.client.is_pinned {
                "pinned_share_fetches"
            } else {
                "share_fetches"
            });
            let acknowledge_types = vec![if self.client.random.chance(100) { RELEASE } else { ACCEPT }];
            self.acknowledgements.push(AcknowledgementBatch { first_offset, last_offset, acknowledge_types });
        }
    }

    /// Records the offset below which the group will deliver no further record.
    async fn record_start_offset(&mut self) -> Option<()> {
        let node = self.find_coordinator().await?;
        let partition = &self.route.partition;
        let topic = DescribeShareGroupOffsetsRequestTopic {
            topic_name: partition.topic.to_string(),
            partitions: vec![partition.index],
        };
        let group =
            DescribeShareGroupOffsetsRequestGroup { group_id: GROUP.to_owned(), topics: Some(vec![topic]) };
        let request = DescribeShareGroupOffsetsRequest { groups: vec![group] };
        let response = self.client.send_request(node, false, DESCRIBE_VERSION, &request).await.ok()?;
        let found = response.groups.first()?.topics.first()?.partitions.first()?;
        let observations = &self.client.workload.observations;
        found.error_code.is_none().then(|| {
            observations.record_rare_path("share_offsets_described");
            observations.deliveries.borrow_mut().record_share_start(partition, found.start_offset);
        })
    }
}
