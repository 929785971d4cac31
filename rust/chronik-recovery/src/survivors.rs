//! Compares the surviving disks of one cluster, and chooses the best metadata and the best replica of each partition.
//! It changes nothing; `gather` copies the chosen replicas.
//!
//! As in an unclean election, the best log is the most up-to-date one in the sense of Raft (section 5.4.1 of the
//! paper): the highest last term, and then the highest last index. A corrupt replica is chosen only if no other has
//! entries. Replicas that the metadata no longer assigns are compared too, because their logs are from the same group.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_broker::stored::partition_of_directory;
use chronik_log::{
    Disk, Index, LogError, PartitionLog, Term, is_unwritten, journal, read_identity, read_owner,
    recovery_marker,
};
use chronik_metadata::Member;
use chronik_metadata::limits::UNCLEAN_ELECTION_TERM_GAP;
use chronik_wire::types::{DirectoryId, NodeId, PartitionKey};

use crate::error::RecoveryError;
use crate::gather::is_unfinished_copy;
use crate::inventory::{Condition, Inventory, PartitionData, metadata_directory};
use crate::logs::open_frozen;
use crate::progress::Progress;

/// The data directory of a stopped node.
#[derive(Debug, Clone)]
pub struct Source {
    /// The name of the directory in the report and in errors.
    pub name: String,
    pub disk: Arc<dyn Disk>,
}

/// A source with its identity.
#[derive(Debug)]
pub(crate) struct Survivor {
    pub(crate) source: Source,
    pub(crate) node: NodeId,
    pub(crate) directory: DirectoryId,
    /// The generations of its replica directories.
    replicas: BTreeMap<PartitionKey, Vec<u32>>,
}

/// A verified replica on one of the survivors.
#[derive(Debug)]
pub(crate) struct Candidate {
    /// The index of its survivor.
    pub(crate) survivor: usize,
    pub(crate) data: PartitionData,
    last_entry: (Term, Index),
}

/// The surviving disks of one cluster. The first one is the target, which becomes the new cluster.
#[derive(Debug)]
pub struct Survivors {
    pub(crate) all: Vec<Survivor>,
    /// The index of the survivor that has the most recent metadata.
    pub(crate) metadata_from: usize,
    /// What the target will hold.
    pub(crate) inventory: Inventory,
    /// The replicas of each partition of `inventory`, the best one first.
    pub(crate) candidates: Vec<Vec<Candidate>>,
}

/// The index of the target among the survivors.
pub(crate) const TARGET: usize = 0;

impl Survivors {
    /// Reads the metadata of all disks. The partitions count as lost until [`verify`](Self::verify) runs.
    ///
    /// # Errors
    /// A disk fails, has corrupt metadata or an unreplayed journal, belongs to another cluster, or is given twice.
    pub fn read(target: Source, others: Vec<Source>) -> Result<Survivors, RecoveryError> {
        let (first, mut inventory, mut newest) = Survivor::read(target)?;
        let (mut all, mut metadata_from) = (vec![first], TARGET);
        for source in others {
            let named = in_source(source.name.clone());
            let (survivor, found, last_entry) = Survivor::read_other(source).map_err(&named)?;
            if found.cluster_id() != inventory.cluster_id() {
                let (found, expected) = (found.cluster_id().to_owned(), inventory.cluster_id().to_owned());
                return Err(named(RecoveryError::ForeignSource { found, expected }));
            }
            if let Some(same) = all.iter().find(|other| other.directory == survivor.directory) {
                return Err(named(RecoveryError::RepeatedSource(same.source.name.clone())));
            }
            let term = inventory.term.max(found.term);
            if last_entry > newest {
                (inventory, newest, metadata_from) = (found, last_entry, all.len());
            }
            inventory.term = term;
            all.push(survivor);
        }
        inventory.node = all[TARGET].node;
        inventory.partitions.iter_mut().for_each(PartitionData::mark_missing);
        Ok(Survivors { all, metadata_from, inventory, candidates: Vec::new() })
    }

    /// Returns what the target will hold.
    pub fn inventory(&self) -> &Inventory {
        &self.inventory
    }

    /// Returns the nodes that own the disks.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.all.iter().map(|survivor| survivor.node).collect()
    }

    /// Reads every replica on every disk, and chooses the best one of each partition.
    ///
    /// # Errors
    /// A disk fails.
    pub fn verify(&mut self, progress: &Progress) -> Result<(), RecoveryError> {
        let found: Result<Vec<_>, _> = self
            .inventory
            .partitions
            .iter()
            .map(|partition| self.find_replicas(partition, progress))
            .collect();
        let found = found?;
        progress.begin("verifying", found.iter().flatten().map(|(_, data)| data.size_bytes).sum());
        let Survivors { all, inventory: Inventory { partitions, term, .. }, .. } = self;
        self.candidates.clear();
        for (partition, replicas) in partitions.iter_mut().zip(found) {
            let mut candidates = Vec::new();
            for (survivor, mut data) in replicas {
                let Survivor { source, node, .. } = &all[survivor];
                let failed = |error: LogError| in_source(source.name.clone())(error.into());
                let Some(log) = data.verify(*node, &*source.disk, progress).map_err(failed)? else {
                    continue;
                };
                *term = (*term).max(Term(log.hard_state().term.0 % UNCLEAN_ELECTION_TERM_GAP));
                candidates.push(Candidate { survivor, data, last_entry: last_entry(&log).map_err(failed)? });
            }
            candidates.sort_by_key(|candidate| std::cmp::Reverse(candidate.rank()));
            all[TARGET].adopt(partition, candidates.first());
            self.candidates.push(candidates);
        }
        Ok(())
    }

    /// Returns the unverified replicas of a partition with their sizes, each with the index of its survivor.
    fn find_replicas(
        &self,
        partition: &PartitionData,
        progress: &Progress,
    ) -> Result<Vec<(usize, PartitionData)>, RecoveryError> {
        let (mut found, assignment) = (Vec::new(), partition.assignment());
        for (index, Survivor { source, node, directory, replicas }) in self.all.iter().enumerate() {
            for &generation in replicas.get(&partition.key).into_iter().flatten() {
                let member = Member { node: *node, generation, directory: *directory };
                let is_voter = assignment.members.contains(&member) && !assignment.adding.contains(node);
                let condition = if is_voter { Condition::Intact } else { Condition::BeingAdded };
                let mut data = PartitionData { condition, generation, ..partition.clone() };
                data.capture(&*source.disk, progress)
                    .map_err(|error| in_source(source.name.clone())(error.into()))?;
                found.push((index, data));
            }
        }
        Ok(found)
    }
}

impl Survivor {
    /// Also returns the disk's own view of the cluster, and the position of the last entry of its metadata log.
    fn read(source: Source) -> Result<(Survivor, Inventory, (Term, Index)), RecoveryError> {
        let disk = &*source.disk;
        let node = read_owner(disk)?.ok_or(RecoveryError::NoCluster)?;
        let (directory, _) = read_identity(disk)?.ok_or(RecoveryError::NoCluster)?;
        let (inventory, frozen) = Inventory::capture_metadata(disk, node, &Progress::default())?;
        let log = open_frozen(&frozen, &metadata_directory())?.map_err(RecoveryError::CorruptMetadata)?;
        let mut replicas = BTreeMap::<_, Vec<_>>::new();
        for dir in disk.list_dirs()? {
            if let Some((key, generation)) = partition_of_directory(&dir)
                && !is_unwritten(disk, &dir)?
                && !is_unfinished_copy(disk, &dir)?
            {
                replicas.entry(key).or_default().push(generation);
            }
        }
        Ok((Survivor { source, node, directory, replicas }, inventory, last_entry(&log)?))
    }

    /// Like [`read`](Self::read), for a disk that is only read, so that nothing on it can be completed first.
    fn read_other(source: Source) -> Result<(Survivor, Inventory, (Term, Index)), RecoveryError> {
        if read_owner(&*source.disk)?.is_none() {
            return Err(RecoveryError::EmptySource);
        }
        if recovery_marker::read(&*source.disk)?.is_some() {
            return Err(RecoveryError::RecoveringSource);
        }
        if journal::is_replay_needed(&*source.disk)? {
            return Err(RecoveryError::UnreplayedJournal);
        }
        Survivor::read(source)
    }

    /// Makes `partition` describe the replica that this survivor, which is the target, will have.
    fn adopt(&self, partition: &mut PartitionData, best: Option<&Candidate>) {
        let own = self.replicas.get(&partition.key).into_iter().flatten().copied();
        let unused = own.fold(partition.assignment().last_generation, u32::max).saturating_add(1);
        match best {
            Some(best) if best.survivor == TARGET => *partition = best.data.clone(),
            // The copy gets a directory of its own, so that the replica that it replaces stays as it is.
            Some(best) => *partition = PartitionData { generation: unused, ..best.data.clone() },
            None => partition.generation = unused,
        }
    }
}

impl Candidate {
    pub(crate) fn is_corrupt(&self) -> bool {
        matches!(self.data.condition, Condition::Corrupt(_))
    }

    /// Of two equal logs, that of a voter is preferred, and then the one that needs no copy.
    fn rank(&self) -> impl Ord + use<> {
        let is_eligible = !self.is_corrupt() && self.last_entry.1.0 > 0;
        (is_eligible, self.last_entry, self.data.condition == Condition::Intact, self.survivor == TARGET)
    }
}

fn last_entry(log: &PartitionLog) -> Result<(Term, Index), LogError> {
    let index = log.last_index();
    Ok((if index.0 == 0 { Term(0) } else { log.term(index)? }, index))
}

/// Returns a function that adds the name of a source to an error.
pub(crate) fn in_source(name: String) -> impl Fn(RecoveryError) -> RecoveryError {
    move |cause| RecoveryError::InSource { name: name.clone(), cause: Box::new(cause) }
}
