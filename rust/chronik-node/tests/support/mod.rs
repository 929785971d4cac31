//! A small Kafka client over real sockets, and helpers that wait for conditions.
#![allow(dead_code, unreachable_pub)]

use std::net::TcpStream;
use std::time::{Duration, Instant};

use chronik_node::kafka_client::{ClientError, ClientOptions, KafkaClient};
use chronik_node::{Cluster, ClusterOptions, NodeId};
use chronik_wire::api::Request;
use chronik_wire::batch::BatchBuilder;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::frame::FrameLimits;
use chronik_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use chronik_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use chronik_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use chronik_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

/// The timeout for every wait in these tests.
pub const TIMEOUT: Duration = Duration::from_secs(20);

/// One connection. Requests may be pipelined: `send` several, then `receive` as many.
pub struct Client(KafkaClient);

/// Converts a connection failure, which a test may expect, to an I/O error. Panics on a protocol error.
fn into_io_result<T>(result: Result<T, ClientError>) -> std::io::Result<T> {
    result.map_err(|error| match error {
        ClientError::Send(error) | ClientError::Receive(error) => error,
        ClientError::Closed => std::io::ErrorKind::UnexpectedEof.into(),
        other => panic!("{other}"),
    })
}

impl Client {
    pub fn connect(port: u16) -> Client {
        let options =
            ClientOptions { client_id: "test", timeout: TIMEOUT, frame_limits: FrameLimits::DEFAULT };
        Client(KafkaClient::connect(("127.0.0.1", port), options).expect("the node accepts connections"))
    }

    pub fn connect_to_node(cluster: &Cluster, node: NodeId) -> Client {
        Client::connect(cluster.node(node).expect("node").port)
    }

    pub fn send<R: Request>(&mut self, request: &R, version: i16) -> i32 {
        self.0.send(version, request).expect("request is sent")
    }

    pub fn receive_frame(&mut self) -> std::io::Result<&[u8]> {
        into_io_result(self.0.receive_frame())
    }

    pub fn receive<R: Request>(&mut self, version: i16) -> std::io::Result<(i32, R::Response)> {
        into_io_result(self.0.receive::<R>(version))
    }

    pub fn call<R: Request>(&mut self, request: &R, version: i16) -> std::io::Result<R::Response> {
        into_io_result(self.0.call(version, request))
    }

    pub fn stream(&self) -> &TcpStream {
        self.0.stream()
    }

    pub fn metadata(&mut self, topics: &[&str]) -> std::io::Result<MetadataResponse> {
        let named = topics
            .iter()
            .map(|name| MetadataRequestTopic { name: Some((*name).to_owned()), ..Default::default() });
        let request = MetadataRequest { topics: Some(named.collect()), ..Default::default() };
        self.call(&request, 9)
    }

    /// Produces one record to partition 0 with acks=all. Returns its offset or the Kafka error.
    pub fn produce(&mut self, topic: &str, value: &[u8]) -> std::io::Result<Result<i64, ErrorCode>> {
        let response = self.call(&produce_request(topic, value, -1), PRODUCE_VERSION)?;
        let partition = &response.responses[0].partition_responses[0];
        Ok(if partition.error_code == ErrorCode::NONE {
            Ok(partition.base_offset)
        } else {
            Err(partition.error_code)
        })
    }

    pub fn fetch(&mut self, topic: &str, offset: i64, max_wait_ms: i32) -> std::io::Result<PartitionData> {
        let response = self.call(&fetch_request(topic, offset, max_wait_ms), FETCH_VERSION)?;
        let topic = response.responses.into_iter().next().expect("one topic");
        Ok(topic.partitions.into_iter().next().expect("one partition"))
    }

    /// Returns the latest offset of partition 0 from ListOffsets at this node, or the Kafka error.
    pub fn latest_offset(&mut self, topic: &str) -> std::io::Result<Result<i64, ErrorCode>> {
        let partition = ListOffsetsPartition { timestamp: -1, ..Default::default() };
        let topic = ListOffsetsTopic { name: topic.to_owned(), partitions: vec![partition] };
        let request = ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() };
        let response = self.call(&request, 7)?;
        let partition = &response.topics[0].partitions[0];
        Ok(if partition.error_code == ErrorCode::NONE {
            Ok(partition.offset)
        } else {
            Err(partition.error_code)
        })
    }
}

pub const PRODUCE_VERSION: i16 = 9;
pub const FETCH_VERSION: i16 = 11;

pub fn produce_request(topic: &str, value: &[u8], acks: i16) -> ProduceRequest {
    let now = std::time::UNIX_EPOCH.elapsed().expect("a clock after 1970");
    let batch = BatchBuilder::new().record(now.as_millis() as i64, None, Some(value)).build().expect("batch");
    let data = PartitionProduceData { index: 0, records: Some(batch) };
    let topic = TopicProduceData { name: topic.to_owned(), partition_data: vec![data], ..Default::default() };
    ProduceRequest { acks, timeout_ms: 10_000, topic_data: vec![topic], ..Default::default() }
}

pub fn fetch_request(topic: &str, offset: i64, max_wait_ms: i32) -> FetchRequest {
    let partition =
        FetchPartition { fetch_offset: offset, partition_max_bytes: 1 << 20, ..Default::default() };
    let topic = FetchTopic { topic: topic.to_owned(), partitions: vec![partition], ..Default::default() };
    FetchRequest {
        max_wait_ms,
        min_bytes: 1,
        max_bytes: 50 << 20,
        session_epoch: -1,
        topics: vec![topic],
        ..Default::default()
    }
}

/// Waits until `condition` is true. Panics with `what` after `TIMEOUT`.
pub fn eventually(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting for: {what}");
        std::thread::yield_now();
    }
}

/// Produces a record to the current leader of partition 0, retrying until it is acknowledged. Returns its
/// offset.
pub fn produce_acked(cluster: &Cluster, topic: &str, value: &[u8]) -> i64 {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let leader = cluster.leader(topic, 0).expect("a leader");
        if let Ok(Ok(offset)) = Client::connect_to_node(cluster, leader).produce(topic, value) {
            return offset;
        }
        assert!(Instant::now() < deadline, "no acknowledged produce");
    }
}

pub fn start_cluster(configure: impl FnOnce(&mut ClusterOptions)) -> Cluster {
    let mut options = ClusterOptions::default();
    configure(&mut options);
    Cluster::start(options).expect("the cluster starts")
}

/// Starts a cluster with the topic "t", which has one partition and three replicas.
pub fn start_cluster_with_topic(configure: impl FnOnce(&mut ClusterOptions)) -> Cluster {
    let cluster = start_cluster(configure);
    cluster.create_topic("t", Some(1), Some(3), &Default::default()).expect("the topic is created");
    cluster
}

/// Asserts that no node has logged a warning or an error.
pub fn assert_no_warnings(cluster: &Cluster) {
    for node in cluster.node_ids() {
        let warnings: Vec<String> = cluster
            .node_logs(node, 0)
            .expect("logs")
            .into_iter()
            .filter(|line| line.level <= tracing::Level::WARN)
            .map(|line| line.to_string())
            .collect();
        assert!(warnings.is_empty(), "node {node} logged {warnings:?}");
    }
}

/// Creates a topic with one partition through the client's node.
pub fn create_topic(client: &mut Client, name: &str, replication_factor: i16) {
    use chronik_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
    let topic =
        CreatableTopic { name: name.to_owned(), num_partitions: 1, replication_factor, ..Default::default() };
    let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    let response = client.call(&request, 5).expect("a response");
    assert_eq!(response.topics[0].error_code, ErrorCode::NONE, "{:?}", response.topics[0].error_message);
}
