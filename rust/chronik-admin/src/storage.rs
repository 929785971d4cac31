//! The sizes of a node's replicas, its free disk space and its background tasks, from DescribeLogDirs.

use std::collections::BTreeMap;

use chronik_wire::messages::describe_log_dirs::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, WorkProgress,
};
use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::error::{Result, check_code};
use crate::partitions::TopicPartition;

/// The storage of several nodes, by node id.
pub(crate) type Storages = BTreeMap<i32, NodeStorage>;

#[derive(Debug, Default)]
pub(crate) struct NodeStorage {
    pub(crate) sizes: BTreeMap<TopicPartition, i64>,
    /// Only chronik nodes report their tasks.
    pub(crate) tasks: Vec<Task>,
    pub(crate) free_bytes: Option<i64>,
}

/// The progress of a background task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    pub(crate) node: i32,
    pub(crate) kind: String,
    pub(crate) topic: Option<String>,
    pub(crate) partition: Option<i32>,
    pub(crate) done: i64,
    pub(crate) total: i64,
    pub(crate) unit: String,
}

impl Task {
    pub(crate) fn key(&self) -> Option<TopicPartition> {
        Some(TopicPartition::new(self.topic.as_ref()?, self.partition?))
    }

    fn from_progress(WorkProgress { node, kind, topic, partition, done, total, unit }: WorkProgress) -> Task {
        let (topic, partition) = (!topic.is_empty()).then_some((topic, partition)).unzip();
        Task { node, kind, topic, partition, done, total, unit }
    }
}

pub(crate) fn read_storage(client: &mut Client, node: i32) -> Result<NodeStorage> {
    let request = DescribeLogDirsRequest { topics: None, include_progress: true, include_diagnosis: false };
    to_storage(client.request(node, &request)?)
}

pub(crate) fn to_storage(response: DescribeLogDirsResponse) -> Result<NodeStorage> {
    check_code(response.error_code, "reading sizes and progress", None)?;
    let mut sizes = BTreeMap::new();
    for topic in response.results.iter().flat_map(|directory| &directory.topics) {
        for replica in topic.partitions.iter().filter(|replica| !replica.is_future_key) {
            sizes.insert(TopicPartition::new(&topic.name, replica.partition_index), replica.partition_size);
        }
    }
    let free = response.results.iter().map(|directory| directory.usable_bytes).filter(|bytes| *bytes >= 0);
    let free_bytes = free.reduce(i64::saturating_add);
    Ok(NodeStorage {
        sizes,
        tasks: response.progress.into_iter().map(Task::from_progress).collect(),
        free_bytes,
    })
}

/// Returns the size of a node's replica, or 0 if it is unknown.
pub(crate) fn replica_size(storages: &Storages, node: i32, key: &TopicPartition) -> i64 {
    storages.get(&node).and_then(|storage| storage.sizes.get(key)).copied().unwrap_or(0)
}
