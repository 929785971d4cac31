//! Sends requests to the backup sessions of a cluster's nodes, and chooses the replica that serves each partition.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::{fmt, io};

use bytes::Bytes;
use chronik_broker::backup::{BackupRequest, BackupResponse, ReplicaPosition};
use chronik_broker::limits::{BACKUP_PARTITIONS_MAX, BACKUP_READ_BYTES_MAX};
use chronik_log::{DiskError, DiskFile, STATE_FILE};
use chronik_wire::types::{NodeId, Offset, PartitionKey};

const UNEXPECTED_RESPONSE: &str = "the node sent an unexpected response";

/// A call that reads from a pinned log, given a file name, a position and a length.
pub type PinnedReader = Arc<dyn Fn(&str, u64, u32) -> Result<Bytes, String> + Send + Sync>;

/// The transport to the backup sessions of a cluster.
pub trait BackupNodes {
    /// Sends each request to its node, all concurrently, and returns the responses in the same order. No node occurs
    /// twice. A node without a session gets a new one, and an error ends the session.
    fn call(&mut self, requests: Vec<(NodeId, BackupRequest)>) -> Vec<Result<BackupResponse, String>>;

    /// Returns a reader of the log of `key` that the session on `node` has pinned.
    fn reader(&mut self, node: NodeId, key: PartitionKey) -> PinnedReader;
}

/// A replica that has passed its read gate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Source {
    pub(super) node: NodeId,
    pub(super) position: ReplicaPosition,
}

/// For each partition, its source, or a description of why each replica failed.
pub(super) type Sources = BTreeMap<PartitionKey, Result<Source, String>>;

/// The files of a log, by name.
pub(super) type Files = Vec<(String, Arc<dyn DiskFile>)>;

/// The sessions of one backup, and what it has learned about the nodes.
pub(super) struct Sessions<'a> {
    nodes: &'a mut dyn BackupNodes,
    /// The nodes that have failed in this attempt, with the cause. They get no further requests, so that each costs
    /// only one timeout.
    down: BTreeMap<NodeId, String>,
    /// The replicas that failed their verification, with the cause.
    corrupt: BTreeMap<(PartitionKey, NodeId), String>,
    /// The node that served each partition last. It is tried first, so that a lagging one delays only the first pass.
    preferred: BTreeMap<PartitionKey, NodeId>,
}

impl<'a> Sessions<'a> {
    pub(super) fn new(nodes: &'a mut dyn BackupNodes) -> Sessions<'a> {
        Sessions { nodes, down: BTreeMap::new(), corrupt: BTreeMap::new(), preferred: BTreeMap::new() }
    }

    /// Gives the nodes that have failed another chance.
    pub(super) fn begin_attempt(&mut self) {
        self.down.clear();
    }

    pub(super) fn is_down(&self, node: NodeId) -> bool {
        self.down.contains_key(&node)
    }

    pub(super) fn mark_corrupt(&mut self, key: PartitionKey, node: NodeId, cause: String) {
        self.corrupt.insert((key, node), cause);
    }

    pub(super) fn is_corrupt(&self, key: PartitionKey, node: NodeId) -> bool {
        self.corrupt.contains_key(&(key, node))
    }

    /// Whether `node` still has the session in which it pinned the log of `key`. The state file of a pinned log is
    /// in memory, so a failing disk does not affect the result.
    pub(super) fn has_pinned(&mut self, node: NodeId, key: PartitionKey) -> bool {
        let request = BackupRequest::Read { key, name: STATE_FILE.to_owned(), position: 0, length: 0 };
        !self.broadcast(&[node], &request).is_empty()
    }

    /// Sends `request` to all `nodes`, and returns those that have executed it.
    pub(super) fn broadcast(&mut self, nodes: &[NodeId], request: &BackupRequest) -> Vec<NodeId> {
        let responses = self.call(nodes.iter().map(|node| (*node, request.clone())).collect());
        responses.into_iter().filter(|(_, response)| response.is_ok()).map(|(node, _)| node).collect()
    }

    /// Has one of the `replicas` of each partition pass its read gate. Each round tries the next replica of the
    /// partitions that have no source yet.
    pub(super) fn pass_gates(
        &mut self,
        replicas: &BTreeMap<PartitionKey, Vec<NodeId>>,
        metadata_offset: Offset,
        pin: bool,
        rounds: usize,
    ) -> Sources {
        let (mut found, mut failures) = (BTreeMap::new(), BTreeMap::new());
        for round in 0..rounds {
            let mut queues: BTreeMap<NodeId, Vec<PartitionKey>> = BTreeMap::new();
            for (key, nodes) in replicas.iter().filter(|(key, _)| !found.contains_key(*key)) {
                if let Some(node) = self.choose(*key, nodes, round) {
                    queues.entry(node).or_default().push(*key);
                }
            }
            for (node, key, result) in self.send_gate_requests(&queues, metadata_offset, pin) {
                match result {
                    Ok(position) => drop(found.insert(key, Source { node, position })),
                    Err(cause) => drop(failures.insert((key, node), cause)),
                }
            }
        }
        self.preferred.extend(found.iter().map(|(key, source)| (*key, source.node)));
        let result = |(key, nodes): (&PartitionKey, &Vec<NodeId>)| {
            (*key, found.get(key).copied().ok_or_else(|| self.describe_failures(*key, nodes, &failures)))
        };
        replicas.iter().map(result).collect()
    }

    /// Describes why none of `nodes` serves a partition. `failures` has the causes that only the caller knows.
    pub(super) fn describe_failures(
        &self,
        key: PartitionKey,
        nodes: &[NodeId],
        failures: &BTreeMap<(PartitionKey, NodeId), String>,
    ) -> String {
        let describe = |node: &NodeId| {
            let replica = (key, *node);
            let cause = self.corrupt.get(&replica).or(self.down.get(node)).or(failures.get(&replica))?;
            Some(format!("node {node}: {cause}"))
        };
        nodes.iter().filter_map(describe).collect::<Vec<_>>().join("; ")
    }

    /// Returns the files of the log of `key` that `node` has pinned.
    pub(super) fn open_files(&mut self, node: NodeId, key: PartitionKey) -> Result<Files, String> {
        let response = self.call(vec![(node, BackupRequest::ListFiles(key))]).remove(&node);
        let Some(BackupResponse::Files(files)) = response.transpose()? else {
            return Err(self.down.get(&node).map_or(UNEXPECTED_RESPONSE, String::as_str).to_owned());
        };
        let read = self.nodes.reader(node, key);
        let open = |(name, length): (String, u64)| {
            let file = RemoteFile { node, name: name.clone(), length, read: Arc::clone(&read) };
            (name, Arc::new(file) as Arc<dyn DiskFile>)
        };
        Ok(files.into_iter().map(open).collect())
    }

    fn choose(&self, key: PartitionKey, nodes: &[NodeId], round: usize) -> Option<NodeId> {
        let is_usable = |node: &NodeId| !self.is_down(*node) && !self.is_corrupt(key, *node);
        let mut usable: Vec<NodeId> = nodes.iter().copied().filter(is_usable).collect();
        usable.sort_by_key(|node| self.preferred.get(&key) != Some(node));
        usable.get(round.checked_rem(usable.len())?).copied()
    }

    fn send_gate_requests(
        &mut self,
        queues: &BTreeMap<NodeId, Vec<PartitionKey>>,
        metadata_offset: Offset,
        pin: bool,
    ) -> Vec<(NodeId, PartitionKey, Result<ReplicaPosition, String>)> {
        let mut results = Vec::new();
        for number in
            0..queues.values().map(|keys| keys.len().div_ceil(BACKUP_PARTITIONS_MAX)).max().unwrap_or(0)
        {
            let chunk = |node: &NodeId| queues[node].chunks(BACKUP_PARTITIONS_MAX).nth(number);
            let request = |node: &NodeId| {
                Some((*node, BackupRequest::PassGates { keys: chunk(node)?.to_vec(), metadata_offset, pin }))
            };
            for (node, response) in self.call(queues.keys().filter_map(request).collect()) {
                let keys = chunk(&node).unwrap_or_default();
                let positions = match response {
                    Ok(BackupResponse::Positions(positions)) if positions.len() == keys.len() => positions,
                    other => {
                        vec![Err(other.err().unwrap_or_else(|| UNEXPECTED_RESPONSE.to_owned())); keys.len()]
                    }
                };
                results.extend(keys.iter().zip(positions).map(|(key, position)| (node, *key, position)));
            }
        }
        results
    }

    /// Returns the responses of the nodes that were not down before the call.
    fn call(
        &mut self,
        mut requests: Vec<(NodeId, BackupRequest)>,
    ) -> BTreeMap<NodeId, Result<BackupResponse, String>> {
        requests.retain(|(node, _)| !self.is_down(*node));
        let nodes: Vec<NodeId> = requests.iter().map(|(node, _)| *node).collect();
        let mut responses = BTreeMap::new();
        for (node, response) in nodes.into_iter().zip(self.nodes.call(requests)) {
            self.down.extend(response.as_ref().err().map(|cause| (node, cause.clone())));
            let flattened = match response {
                Ok(BackupResponse::Failed(cause)) => Err(cause),
                other => other,
            };
            responses.insert(node, flattened);
        }
        responses
    }
}

/// A pinned file on another node.
struct RemoteFile {
    node: NodeId,
    name: String,
    length: u64,
    read: PinnedReader,
}

impl RemoteFile {
    fn error(&self, action: &'static str, cause: impl Into<String>) -> DiskError {
        DiskError::Io { file: format!("{self:?}"), action, source: io::Error::other(cause.into()) }
    }
}

impl fmt::Debug for RemoteFile {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} from node {}", self.name, self.node)
    }
}

impl DiskFile for RemoteFile {
    fn len(&self) -> u64 {
        self.length
    }

    fn read_at(&self, position: u64, at_least: usize, at_most: usize) -> Result<Bytes, DiskError> {
        let available = usize::try_from(self.length.saturating_sub(position)).unwrap_or(usize::MAX);
        let length = at_least.max(at_most.min(available).min(BACKUP_READ_BYTES_MAX));
        let read_chunk = |from: usize| {
            let expected = (length - from).min(BACKUP_READ_BYTES_MAX);
            match (self.read)(&self.name, position + from as u64, expected as u32) {
                Ok(chunk) if chunk.len() == expected => Ok(chunk),
                other => Err(self.error("read", other.err().as_deref().unwrap_or(UNEXPECTED_RESPONSE))),
            }
        };
        let mut chunks =
            (0..length).step_by(BACKUP_READ_BYTES_MAX).map(read_chunk).collect::<Result<Vec<_>, _>>()?;
        Ok(if chunks.len() == 1 { chunks.remove(0) } else { chunks.concat().into() })
    }

    fn append(&self, _buffers: &[Bytes]) -> Result<u64, DiskError> {
        Err(self.error("append to", "the file is read-only"))
    }

    fn write_at(&self, _position: u64, _bytes: &[u8]) -> Result<(), DiskError> {
        Err(self.error("write", "the file is read-only"))
    }

    fn truncate(&self, _length: u64) -> Result<(), DiskError> {
        Err(self.error("truncate", "the file is read-only"))
    }

    fn sync(&self) -> Result<(), DiskError> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use chronik_wire::types::{PartitionIndex, TopicId};

    use super::*;

    /// Node 1 is down, node 2 is behind, and the other nodes pass every gate. Records the requests' sizes.
    #[derive(Default)]
    struct FakeNodes(Vec<(i32, usize)>);

    impl BackupNodes for FakeNodes {
        fn call(&mut self, requests: Vec<(NodeId, BackupRequest)>) -> Vec<Result<BackupResponse, String>> {
            let position =
                ReplicaPosition { term: 1, leader: None, log_start: Offset(0), high_watermark: Offset(0) };
            let respond = |(NodeId(node), request)| {
                let BackupRequest::PassGates { keys, .. } = request else { panic!("{request:?}") };
                self.0.push((node, keys.len()));
                match node {
                    1 => Err("connection refused".to_owned()),
                    2 => Ok(BackupResponse::Positions(vec![Err("behind".to_owned()); keys.len()])),
                    _ => Ok(BackupResponse::Positions(vec![Ok(position); keys.len()])),
                }
            };
            requests.into_iter().map(respond).collect()
        }

        fn reader(&mut self, _: NodeId, _: PartitionKey) -> PinnedReader {
            unreachable!("the tests read no files")
        }
    }

    fn key(index: usize) -> PartitionKey {
        PartitionKey::new(TopicId(7), PartitionIndex(index as i32))
    }

    #[test]
    fn replica_that_is_down_behind_or_corrupt_is_never_the_source() {
        let mut nodes = FakeNodes::default();
        let mut sessions = Sessions::new(&mut nodes);
        let replicas = BTreeMap::from([(key(0), [1, 2, 3].map(NodeId).to_vec())]);
        let pass = |sessions: &mut Sessions, rounds| {
            sessions
                .pass_gates(&replicas, Offset(0), true, rounds)
                .remove(&key(0))
                .unwrap()
                .map(|found| found.node)
        };
        assert_eq!(pass(&mut sessions, 3), Ok(NodeId(3)));
        assert_eq!(pass(&mut sessions, 1), Ok(NodeId(3)), "the previous source is tried first");
        sessions.mark_corrupt(key(0), NodeId(3), "CRC mismatch".to_owned());
        let causes = "node 1: connection refused; node 2: behind; node 3: CRC mismatch";
        assert_eq!(pass(&mut sessions, 3), Err(causes.to_owned()));
        assert_eq!(nodes.0.iter().filter(|(node, _)| *node == 1).count(), 1);
    }

    #[test]
    fn requests_have_a_bounded_number_of_partitions() {
        let mut nodes = FakeNodes::default();
        let replicas = (0..=BACKUP_PARTITIONS_MAX).map(|index| (key(index), vec![NodeId(3)])).collect();
        assert!(
            Sessions::new(&mut nodes).pass_gates(&replicas, Offset(0), false, 2).values().all(Result::is_ok)
        );
        assert_eq!(nodes.0, [(3, BACKUP_PARTITIONS_MAX), (3, 1)]);
    }

    #[test]
    fn large_read_is_split_and_a_short_response_is_an_error() {
        let content: Bytes = (0..3 * BACKUP_READ_BYTES_MAX).map(|at| (at % 251) as u8).collect();
        let (source, length) = (content.clone(), content.len());
        let read: PinnedReader = Arc::new(move |_, position, length| {
            assert!(length as usize <= BACKUP_READ_BYTES_MAX);
            Ok(source.slice(position as usize..source.len().min(position as usize + length as usize)))
        });
        let file = RemoteFile { node: NodeId(1), name: "file".to_owned(), length: length as u64, read };
        assert_eq!(file.read_at(5, length - 5, length).unwrap(), content[5..]);
        assert!(file.read_at(length as u64 - 1, 2, 2).is_err());
    }
}
