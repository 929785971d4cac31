//! Verifies the logs on a node's disk without changing them, and lists what the node has of each partition.

use std::ops::Range;
use std::sync::Arc;

use chronik_broker::stored::{directory_of_partition, read_metadata};
use chronik_log::{
    Disk, FrozenLog, LogError, PartitionLog, Term, is_marked_diverged, read_identity, read_owner,
};
use chronik_metadata::limits::UNCLEAN_ELECTION_TERM_GAP;
use chronik_metadata::{Assignment, MetaImage, Topic};
use chronik_replica::{MemberId, OfflineReplica};
use chronik_wire::types::{DirectoryId, NodeId, Offset, PartitionKey};

use crate::error::RecoveryError;
use crate::limits::LISTED_PARTITIONS_MAX;
use crate::logs::{open_frozen, size_of_files};
use crate::progress::Progress;

/// What a node's disk holds.
#[derive(Debug)]
pub struct Inventory {
    pub node: NodeId,
    /// The metadata after all entries of the node's metadata log.
    pub image: Arc<MetaImage>,
    /// The offset of the last of those entries.
    pub(crate) metadata_end: Offset,
    /// Every partition of the cluster, sorted by topic name and index.
    pub partitions: Vec<PartitionData>,
    /// The highest Raft term of any log, without the jumps of unclean elections.
    pub(crate) term: Term,
}

/// What a node has of one partition.
#[derive(Debug, Clone)]
pub struct PartitionData {
    pub key: PartitionKey,
    pub topic: Arc<Topic>,
    pub condition: Condition,
    /// The readable offsets.
    pub offsets: Range<Offset>,
    /// The generation of the node's replica, or an unused one if it has none.
    pub(crate) generation: u32,
    pub(crate) size_bytes: u64,
    /// Whether the log is from the backup of a running cluster, and thus complete and consistent with the others.
    pub(crate) is_from_cut: bool,
}

/// The state of a node's replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Condition {
    Intact,
    /// The replica is not a voter yet, so it may be far behind.
    BeingAdded,
    /// Only a part of the log is readable, for the given reason.
    Corrupt(String),
    /// The node has no replica.
    Missing,
}

impl PartitionData {
    /// Returns the name of the partition, such as `orders-0`.
    pub fn name(&self) -> String {
        format!("{}-{}", self.topic.name, self.key.partition)
    }

    pub(crate) fn directory(&self) -> String {
        directory_of_partition(self.key, self.generation)
    }

    pub(crate) fn assignment(&self) -> &Assignment {
        &self.topic.partitions[self.key.partition.0 as usize]
    }

    pub(crate) fn mark_missing(&mut self) {
        (self.condition, self.generation) =
            (Condition::Missing, self.assignment().last_generation.saturating_add(1));
    }

    /// Applies the entries of the replica's log, to find its members and producers.
    pub(crate) fn replay(&self, log: PartitionLog) -> Result<OfflineReplica, LogError> {
        let term = Term(log.hard_state().term.0 + 1);
        OfflineReplica::open(log, &self.assignment().initial_members, None, term)
    }

    /// Marks the replica as incomplete unless its own log shows that it became a voter. The metadata does not record
    /// when the replacement of a lost or corrupt replica has caught up.
    fn check_membership(&mut self, member: MemberId, log: PartitionLog) -> Result<PartitionLog, LogError> {
        if member == MemberId::initial(member.node) || self.is_from_cut {
            return Ok(log);
        }
        let replica = self.replay(log)?;
        if !replica.is_voter(member) {
            self.condition = Condition::BeingAdded;
        }
        Ok(replica.into_log())
    }

    /// Reads the files of `member`, to find their condition and their offsets. Returns `None` if they are corrupt.
    pub(crate) fn verify(
        &mut self,
        member: MemberId,
        frozen: &Arc<FrozenLog>,
        progress: &Progress,
    ) -> Result<Option<PartitionLog>, LogError> {
        progress.count_as(self.size_bytes, || match open_frozen(frozen, &self.directory())? {
            Ok(log) => {
                self.offsets = log.log_start()..log.log_end();
                self.check_membership(member, log).map(Some)
            }
            Err(cause) => {
                self.condition = Condition::Corrupt(cause);
                Ok(None)
            }
        })
    }

    /// Captures the files of the replica, or marks it as missing.
    pub(crate) fn capture(
        &mut self,
        disk: &dyn Disk,
        progress: &Progress,
    ) -> Result<Option<Arc<FrozenLog>>, LogError> {
        if self.condition == Condition::Missing {
            return Ok(None);
        }
        let frozen = FrozenLog::capture(disk, &self.directory(), &progress.done_bytes)?;
        if frozen.files().is_empty() || is_marked_diverged(disk, &self.directory())? {
            self.mark_missing();
            return Ok(None);
        }
        self.size_bytes = size_of_files(&frozen);
        Ok(Some(Arc::new(frozen)))
    }
}

impl Inventory {
    /// Reads the metadata of a disk. The replicas count as intact and empty until [`verify`](Self::verify) runs.
    ///
    /// # Errors
    /// The disk fails, belongs to no cluster, or has corrupt metadata.
    pub fn read(disk: &dyn Disk) -> Result<Inventory, RecoveryError> {
        let node = read_owner(disk)?.ok_or(RecoveryError::NoCluster)?;
        Ok(Inventory::capture_metadata(disk, node, &Progress::default())?.0)
    }

    /// Like [`read`](Self::read), and also returns the files of the metadata log.
    pub(crate) fn capture_metadata(
        disk: &dyn Disk,
        node: NodeId,
        progress: &Progress,
    ) -> Result<(Inventory, Arc<FrozenLog>), RecoveryError> {
        let dir = metadata_directory();
        let frozen = Arc::new(FrozenLog::capture(disk, &dir, &progress.done_bytes)?);
        if is_marked_diverged(disk, &dir)? {
            return Err(RecoveryError::CorruptMetadata("it differs from that of the majority".to_owned()));
        }
        let term = open_frozen(&frozen, &dir)?.map_err(RecoveryError::CorruptMetadata)?.hard_state().term;
        let image = read_metadata(&(Arc::clone(&frozen) as Arc<dyn Disk>))?;
        // A backup that is being restored has no identity.
        let directory = read_identity(disk)?.map(|(directory, _)| directory);
        Ok((Inventory::of_image(image, node, directory, term)?, frozen))
    }

    /// Lists the replicas that `image` assigns to `node`, whose disk is `directory`.
    pub(crate) fn of_image(
        image: Arc<MetaImage>,
        node: NodeId,
        directory: Option<DirectoryId>,
        term: Term,
    ) -> Result<Inventory, RecoveryError> {
        if image.cluster_id.is_none() {
            return Err(RecoveryError::NoCluster);
        }
        let mut partitions = Vec::new();
        for topic in image.topics() {
            for (key, assignment) in topic.keyed_partitions() {
                let is_on_new_disk = assignment
                    .member(node)
                    .zip(directory)
                    .is_some_and(|(member, own)| member.directory != own);
                let is_being_added = is_on_new_disk || assignment.adding.contains(&node);
                let mut partition = PartitionData {
                    key,
                    topic: Arc::clone(topic),
                    condition: if is_being_added { Condition::BeingAdded } else { Condition::Intact },
                    offsets: Offset::ZERO..Offset::ZERO,
                    generation: 0,
                    size_bytes: 0,
                    // A node registers before it gets a replica, but such a backup leaves out all nodes.
                    is_from_cut: image.brokers.is_empty(),
                };
                match assignment.member(node) {
                    Some(member) => partition.generation = member.generation,
                    None => partition.mark_missing(),
                }
                partitions.push(partition);
            }
        }
        Ok(Inventory { node, metadata_end: image.offset, image, partitions, term })
    }

    /// Reads every replica of a stopped node, to find its condition and its offsets.
    ///
    /// # Errors
    /// The disk fails.
    pub fn verify(&mut self, disk: &dyn Disk, progress: &Progress) -> Result<(), RecoveryError> {
        // The first pass only measures the logs. Keeping their files open would take too many descriptors.
        self.partitions.iter_mut().try_for_each(|partition| partition.capture(disk, progress).map(drop))?;
        progress.begin("verifying", self.size_bytes());
        for partition in &mut self.partitions {
            let Some(frozen) = partition.capture(disk, progress)? else { continue };
            // A restore under another node id has changed the generation of the directory.
            let generation = partition.assignment().member(self.node).map_or(0, |member| member.generation);
            let Some(log) = partition.verify(MemberId { node: self.node, generation }, &frozen, progress)?
            else {
                continue;
            };
            self.term = self.term.max(Term(log.hard_state().term.0 % UNCLEAN_ELECTION_TERM_GAP));
        }
        Ok(())
    }

    /// Returns the voters of the cluster's metadata group.
    ///
    /// # Errors
    /// The identity of the disk is unreadable.
    pub fn metadata_voters(&self, disk: &dyn Disk) -> Result<Vec<NodeId>, RecoveryError> {
        let (_, initial_members) = read_identity(disk)?.ok_or(RecoveryError::NoCluster)?;
        let members = self.image.target_quorum(&initial_members.into_keys().collect::<Vec<_>>());
        Ok(members.into_iter().filter(|(_, is_voter)| *is_voter).map(|(member, _)| member.node).collect())
    }

    pub fn cluster_id(&self) -> &str {
        self.image.cluster_id.as_deref().unwrap_or_default()
    }

    /// Returns the partitions of which there is no complete replica.
    pub fn incomplete_partitions(&self) -> impl Iterator<Item = &PartitionData> {
        self.partitions.iter().filter(|partition| partition.condition != Condition::Intact)
    }

    /// Checks that every partition is intact.
    ///
    /// # Errors
    /// A partition is missing, incomplete or corrupt. The message suggests `remedy`.
    pub fn reject_incomplete(&self, remedy: &'static str) -> Result<(), RecoveryError> {
        let mut all = self.incomplete_partitions().map(PartitionData::name);
        let mut listed: Vec<_> = all.by_ref().take(LISTED_PARTITIONS_MAX).collect();
        listed.extend(all.next().map(|_| "and more".to_owned()));
        if listed.is_empty() {
            return Ok(());
        }
        Err(RecoveryError::IncompletePartitions { partitions: listed.join(", "), remedy })
    }

    /// Fails if a replica is corrupt.
    pub(crate) fn reject_corruption(&self) -> Result<(), RecoveryError> {
        self.partitions.iter().try_for_each(|partition| match &partition.condition {
            Condition::Corrupt(cause) => {
                Err(RecoveryError::CorruptPartition { partition: partition.name(), cause: cause.clone() })
            }
            _ => Ok(()),
        })
    }

    pub(crate) fn size_bytes(&self) -> u64 {
        self.partitions.iter().map(|partition| partition.size_bytes).sum()
    }
}

pub(crate) fn metadata_directory() -> String {
    directory_of_partition(PartitionKey::META, 0)
}
