//! The client of liveness mode (see `plan::liveness`), which reports every operation that takes longer than the bound.
//!
//! A probe behaves like a new client that knows only one node. It writes and reads a topic of its own, commits an
//! offset and changes the metadata, so it depends on the leaders of partitions, on a coordinator and on the controller.
//! Its operations are not part of the history.

use std::cell::RefCell;
use std::rc::Rc;

use chronik_history::LATEST;
use chronik_wire::api::Request;
use chronik_wire::batch::BatchBuilder;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use chronik_wire::messages::find_coordinator::FindCoordinatorRequest;
use chronik_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use chronik_wire::types::NodeId;

use super::group_requests::{GroupIdentity, build_offset_commit_request};
use super::requests::{
    LIST_OFFSETS_VERSION, METADATA_VERSION, PRODUCE_VERSION, build_list_offsets_request,
    build_metadata_request, build_produce_request,
};
use super::{Client, TopicPartition};
use crate::plan::ProgressPlan;

const CREATE_VERSION: i16 = 7;
const FIND_VERSION: i16 = 4;
const COMMIT_VERSION: i16 = 9;
const ALTER_VERSION: i16 = 1;
const TOPIC_RESOURCE: i8 = 2;
const TIMESTAMP_MS: i64 = 1_700_000_000_000;
/// Maximum pause between two rounds, in microseconds. Some pauses are long enough for the groups to hibernate.
const PAUSE_US_MAX: u64 = 3_000_000;
/// Maximum pause of a probe that only writes, in microseconds.
const QUICK_PAUSE_US_MAX: u64 = 10_000;

/// The result of one attempt; the error describes why it failed.
type Attempt<T> = Result<T, String>;

pub(super) struct Probe {
    pub(super) client: Client,
    pub(super) node: NodeId,
    pub(super) plan: ProgressPlan,
}

impl Probe {
    /// Runs rounds of operations until the workload closes or an operation exceeds the bound.
    pub(super) async fn run(self) {
        if let Err(violation) = self.run_rounds().await {
            self.client.report_violation(&violation);
        }
    }

    async fn run_rounds(&self) -> Result<(), String> {
        let partitions = self.create_topic().await?;
        let first_leaders = self.check_leaders_are_known(&partitions).await?;
        for (partition, first_leader) in partitions.iter().zip(first_leaders).cycle() {
            if self.client.is_closing() {
                break;
            }
            if self.plan.only_writes {
                self.write_through_failover(partition, first_leader).await?;
                continue;
            }
            self.complete("a write", async || self.produce(partition).await).await?;
            let leader = self.complete("a read", async || self.read_log_end(partition).await).await?;
            if self.plan.keeps_leaders && leader != first_leader {
                return Err(format!(
                    "leader and epoch of {} changed from {first_leader:?} to {leader:?}",
                    partition.key
                ));
            }
            self.complete("an offset commit", async || self.commit_offset(partition).await).await?;
            self.complete("a metadata change", async || self.alter_config(partition).await).await?;
            self.client.sleep(self.client.random.below(PAUSE_US_MAX)).await;
        }
        Ok(())
    }

    /// Checks that every node knows the leaders of a topic that has just been created (P9), and returns them with their
    /// epochs. No fault has begun yet.
    async fn check_leaders_are_known(&self, partitions: &[TopicPartition]) -> Attempt<Vec<(NodeId, i32)>> {
        let nodes = (1..=self.client.workload.bootstrap_node_count() as i32).map(NodeId);
        let mut leaders = Vec::new();
        for partition in partitions {
            for node in nodes.clone() {
                let known = self.leader_known_to(node, partition).await;
                known.map_err(|error| format!("at node {node}, after the topic was created: {error}"))?;
            }
            leaders.push(self.leader_of(partition).await?);
        }
        Ok(leaders)
    }

    /// Writes one batch, which may fail at first only if the partition has lost its leader (P10). Like a producer, the probe
    /// requests metadata only after a failure.
    async fn write_through_failover(
        &self,
        partition: &TopicPartition,
        first_leader: (NodeId, i32),
    ) -> Attempt<()> {
        let last_error = RefCell::new(None);
        let write = async || {
            if last_error.borrow().is_some() {
                return self.produce(partition).await;
            }
            let written = self.produce_at(first_leader.0, partition).await;
            written.inspect_err(|error| drop(last_error.replace(Some(error.clone()))))
        };
        self.complete("a write", write).await?;
        if let Some(error) = last_error.take()
            && self.leader_of(partition).await == Ok(first_leader)
        {
            return Err(format!(
                "a write to {} failed although its leader kept running: {error}",
                partition.key
            ));
        }
        self.client.sleep(self.client.random.below(QUICK_PAUSE_US_MAX)).await;
        Ok(())
    }

    /// Retries an operation until it succeeds. Fails if that takes longer than the bound.
    async fn complete<T>(&self, what: &str, attempt: impl AsyncFn() -> Attempt<T>) -> Result<T, String> {
        let env = &self.client.workload.env;
        let (started_us, mut last_error) = (env.now_us(), "none".to_owned());
        loop {
            let result = attempt().await.map_err(|error| last_error = error);
            if env.now_us() - started_us > self.plan.bound_ms * 1_000 {
                let (node, bound_ms) = (self.node, self.plan.bound_ms);
                return Err(format!(
                    "{what} through node {node} took over {bound_ms} ms; last error: {last_error}"
                ));
            }
            match result {
                Ok(value) => return Ok(value),
                Err(()) if self.plan.only_writes => self.client.sleep(QUICK_PAUSE_US_MAX).await,
                Err(()) => self.client.back_off().await,
            }
        }
    }

    async fn send<R: Request>(&self, node: NodeId, version: i16, request: &R) -> Attempt<R::Response> {
        let timeout_us = self.plan.request_timeout_ms * 1_000;
        let response = self.client.send_with_timeout(timeout_us, node, false, version, request).await;
        response.ok().ok_or_else(|| format!("node {node} did not respond"))
    }

    /// Creates a topic with as many partitions as there are nodes, so that every node leads one.
    async fn create_topic(&self) -> Attempt<Vec<TopicPartition>> {
        let name: Rc<str> = Rc::from(format!("probe{}", self.node));
        let nodes = self.client.workload.bootstrap_node_count() as i32;
        let topic = CreatableTopic {
            name: name.to_string(),
            num_partitions: nodes,
            replication_factor: nodes as i16,
            ..CreatableTopic::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 1_000, validate_only: false };
        let response = self.send(self.node, CREATE_VERSION, &request).await?;
        let created = &response.topics[0];
        check(created.error_code, self.node)?;
        Ok((0..nodes).map(|index| TopicPartition::new(&name, created.topic_id, index)).collect())
    }

    /// Returns the leader of a partition and its epoch. A client can use a leader only if it is listed as a broker.
    async fn leader_of(&self, partition: &TopicPartition) -> Attempt<(NodeId, i32)> {
        self.leader_known_to(self.node, partition).await
    }

    async fn leader_known_to(&self, node: NodeId, partition: &TopicPartition) -> Attempt<(NodeId, i32)> {
        let response = self.send(node, METADATA_VERSION, &build_metadata_request(partition)).await?;
        let mut listed = response.topics.iter().flat_map(|topic| &topic.partitions);
        let found = listed.find(|listed| listed.partition_index == partition.index);
        found
            .filter(|found| response.brokers.iter().any(|broker| broker.node_id == found.leader_id))
            .map(|found| (NodeId(found.leader_id), found.leader_epoch))
            .ok_or_else(|| format!("Metadata lists no leader of {}", partition.key))
    }

    async fn produce(&self, partition: &TopicPartition) -> Attempt<()> {
        self.produce_at(self.leader_of(partition).await?.0, partition).await
    }

    async fn produce_at(&self, leader: NodeId, partition: &TopicPartition) -> Attempt<()> {
        let batch = BatchBuilder::new().record(TIMESTAMP_MS, None, Some(&b"probe"[..]));
        let request = build_produce_request(partition, batch, self.plan.bound_ms as i32);
        let response = self.send(leader, PRODUCE_VERSION, &request).await?;
        check(response.responses[0].partition_responses[0].error_code, leader)
    }

    /// Passes the read gate at the leader, and returns the leader and its epoch.
    async fn read_log_end(&self, partition: &TopicPartition) -> Attempt<(NodeId, i32)> {
        let (leader, epoch) = self.leader_of(partition).await?;
        let request = build_list_offsets_request(partition, LATEST);
        let response = self.send(leader, LIST_OFFSETS_VERSION, &request).await?;
        check(response.topics[0].partitions[0].error_code, leader).map(|()| (leader, epoch))
    }

    async fn commit_offset(&self, partition: &TopicPartition) -> Attempt<()> {
        let group = partition.key.to_string();
        let request = FindCoordinatorRequest { coordinator_keys: vec![group.clone()], ..Default::default() };
        let found = self.send(self.node, FIND_VERSION, &request).await?.coordinators.remove(0);
        check(found.error_code, self.node)?;
        let identity = GroupIdentity { group, member_id: String::new(), generation: -1 };
        let (coordinator, request) =
            (NodeId(found.node_id), build_offset_commit_request(&identity, partition, 0));
        let response = self.send(coordinator, COMMIT_VERSION, &request).await?;
        check(response.topics[0].partitions[0].error_code, coordinator)
    }

    async fn alter_config(&self, partition: &TopicPartition) -> Attempt<()> {
        let value = Some(((1 << 30) + self.client.random.below(1 << 30)).to_string());
        let resource = AlterConfigsResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: partition.topic.to_string(),
            configs: vec![AlterableConfig { name: "retention.bytes".to_owned(), config_operation: 0, value }],
        };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
        check(self.send(self.node, ALTER_VERSION, &request).await?.responses[0].error_code, self.node)
    }
}

fn check(code: ErrorCode, node: NodeId) -> Attempt<()> {
    if code.is_none() { Ok(()) } else { Err(format!("node {node} returned {code}")) }
}
