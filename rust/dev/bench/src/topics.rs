//! Creates and deletes topics and waits for their leaders. It uses only the Kafka protocol, so it works with
//! any broker.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use chronik_wire::messages::metadata::MetadataRequestTopic;
use chronik_wire::messages::{CreateTopicsRequest, DeleteTopicsRequest, MetadataRequest};

use crate::client::Client;
use crate::error::BenchError;

/// How long to wait until every partition of a topic has a leader.
const LEADERS_TIMEOUT: Duration = Duration::from_secs(20);
const LEADERS_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The highest versions used, which are the last non-flexible ones. They identify topics by name.
const METADATA_VERSION_MAX: i16 = 8;
const CREATE_TOPICS_VERSION_MAX: i16 = 4;
const DELETE_TOPICS_VERSION_MAX: i16 = 3;

/// The broker addresses of a topic's leaders.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderAddresses {
    by_partition: Vec<String>,
}

impl LeaderAddresses {
    /// Returns the address of a partition's leader.
    pub fn leader(&self, partition: usize) -> Result<&str, BenchError> {
        let leader = self.by_partition.get(partition).map(String::as_str);
        leader.ok_or_else(|| BenchError::Unexpected(format!("the topic has no partition {partition}")))
    }
}

/// Creates a topic unless it exists, and waits until every partition has a leader.
pub fn create(
    client: &mut Client,
    name: &str,
    partitions: i32,
    replication_factor: i16,
    configs: &[(&str, &str)],
) -> Result<LeaderAddresses, BenchError> {
    let version = client.negotiate_version::<CreateTopicsRequest>(CREATE_TOPICS_VERSION_MAX)?;
    let configs = configs
        .iter()
        .map(|(name, value)| CreatableTopicConfig { name: (*name).into(), value: Some((*value).into()) })
        .collect();
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: partitions,
        replication_factor,
        configs,
        ..CreatableTopic::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, validate_only: false };
    let response = client.call(version, &request)?;
    let code = response.topics.first().map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |topic| topic.error_code);
    if code != ErrorCode::NONE && code != ErrorCode::TOPIC_ALREADY_EXISTS {
        return Err(BenchError::ErrorResponse { what: format!("CreateTopics of {name}"), code });
    }
    wait_for_leaders(client, name)
}

/// Deletes a topic, so that its memory and files do not affect the next round.
pub fn delete(client: &mut Client, name: &str) -> Result<(), BenchError> {
    let version = client.negotiate_version::<DeleteTopicsRequest>(DELETE_TOPICS_VERSION_MAX)?;
    let request = DeleteTopicsRequest {
        topic_names: vec![name.into()],
        timeout_ms: 30_000,
        ..DeleteTopicsRequest::default()
    };
    let response = client.call(version, &request)?;
    match response.responses.first().map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |topic| topic.error_code) {
        ErrorCode::NONE => Ok(()),
        code => Err(BenchError::ErrorResponse { what: format!("DeleteTopics of {name}"), code }),
    }
}

/// Waits until every partition of a topic has a leader, and returns the addresses of the leaders.
fn wait_for_leaders(client: &mut Client, name: &str) -> Result<LeaderAddresses, BenchError> {
    let deadline = Instant::now() + LEADERS_TIMEOUT;
    loop {
        if let Some(addresses) = fetch_leader_addresses(client, name)? {
            return Ok(addresses);
        }
        if Instant::now() > deadline {
            return Err(BenchError::Unexpected(format!(
                "topic {name} had no leaders within {LEADERS_TIMEOUT:?}"
            )));
        }
        std::thread::sleep(LEADERS_POLL_INTERVAL);
    }
}

/// A broker in a Metadata response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broker {
    /// The node id.
    pub id: i32,
    /// The advertised address, as `host:port`.
    pub address: String,
    /// The rack, or an empty string if the broker has none.
    pub rack: String,
}

/// Returns the brokers listed in the metadata of `client`'s broker.
pub fn fetch_brokers(client: &mut Client) -> Result<Vec<Broker>, BenchError> {
    let version = client.negotiate_version::<MetadataRequest>(METADATA_VERSION_MAX)?;
    let request = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
    let brokers = client.call(version, &request)?.brokers.into_iter().map(|broker| Broker {
        id: broker.node_id,
        address: format!("{}:{}", broker.host, broker.port),
        rack: broker.rack.unwrap_or_default(),
    });
    Ok(brokers.collect())
}

fn fetch_leader_addresses(client: &mut Client, name: &str) -> Result<Option<LeaderAddresses>, BenchError> {
    let version = client.negotiate_version::<MetadataRequest>(METADATA_VERSION_MAX)?;
    let topic = MetadataRequestTopic { name: Some(name.into()), ..MetadataRequestTopic::default() };
    let request = MetadataRequest { topics: Some(vec![topic]), ..MetadataRequest::default() };
    let response = client.call(version, &request)?;
    let addresses: BTreeMap<i32, String> = response
        .brokers
        .iter()
        .map(|broker| (broker.node_id, format!("{}:{}", broker.host, broker.port)))
        .collect();
    let Some(topic) = response.topics.first().filter(|topic| topic.error_code == ErrorCode::NONE) else {
        return Ok(None);
    };
    let mut partitions: Vec<_> = topic.partitions.iter().collect();
    partitions.sort_by_key(|partition| partition.partition_index);
    let mut by_partition = Vec::new();
    for partition in partitions {
        let Some(leader) = addresses.get(&partition.leader_id) else { return Ok(None) };
        by_partition.push(leader.clone());
    }
    Ok((!by_partition.is_empty()).then_some(LeaderAddresses { by_partition }))
}
