//! Compares the surviving disks of one cluster, and finds the metadata and the log of each partition for a new cluster.
//! It changes nothing; `gather` copies the logs.
//!
//! Replicas that the metadata no longer assigns are compared too, because their logs are from the same Raft group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_broker::stored::{directory_of_partition, partition_of_directory, read_labels, read_metadata};
use chronik_log::journal::ReplayedDisk;
use chronik_log::{
    Disk, DiskError, DiskHistory, FrozenLog, Index, InitialMembers, LogError, MemDisk, MergedLog,
    PartitionLog, SALVAGED_GENERATION_MIN, Term, is_marked_diverged, is_unwritten, read_identity, read_owner,
    recovery_marker,
};
use chronik_metadata::limits::UNCLEAN_ELECTION_TERM_GAP;
use chronik_metadata::{Member, MetaImage};
use chronik_replica::MemberId;
use chronik_wire::types::{DirectoryId, NodeId, Offset, PartitionKey};

use crate::choice::{Candidate, Choice, describe_lost_offsets};
use crate::error::RecoveryError;
use crate::inventory::{Condition, Inventory, PartitionData, metadata_directory};
use crate::logs::open_frozen;
use crate::progress::Progress;

/// The empty file that marks the directory of an unfinished copy.
pub(crate) const COPY_MARKER_FILE: &str = "copying";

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
    pub(crate) name: String,
    pub(crate) disk: ReplayedDisk,
    pub(crate) node: NodeId,
    directory: DirectoryId,
    initial_members: InitialMembers,
    metadata_files: Arc<FrozenLog>,
    /// The metadata log as it was before a start cut it, if the node has not recovered from that yet.
    uncut_metadata_files: Option<Arc<FrozenLog>>,
    /// The error describes the corruption of the metadata log.
    pub(crate) metadata: Result<Metadata, String>,
    /// The report of a recovery in place that was interrupted.
    pub(crate) unfinished_report: Option<String>,
    /// The generations of its replica directories.
    pub(crate) replicas: BTreeMap<PartitionKey, Vec<u32>>,
}

/// The result of a metadata log.
#[derive(Debug, Clone)]
pub(crate) struct Metadata {
    image: Arc<MetaImage>,
    last_entry: (Term, Index),
    term: Term,
}

/// The surviving disks of one cluster.
#[derive(Debug)]
pub struct Survivors {
    pub(crate) all: Vec<Survivor>,
    /// The nodes of all sources, including those that are no longer needed.
    nodes: Vec<NodeId>,
    /// The index of the survivor that has the most recent metadata, unless that is merged.
    pub(crate) metadata_from: Option<usize>,
    /// The offsets of the metadata log that no survivor can supply.
    pub(crate) lost_metadata: Option<String>,
    /// The topics whose directories know more than the metadata log.
    pub(crate) labelled: BTreeSet<Arc<str>>,
    /// What the new cluster will hold. Its node is that of the first survivor.
    pub(crate) inventory: Inventory,
    /// The origin of each partition of `inventory`.
    pub(crate) choices: Vec<Choice>,
    /// The paths of the logs that have diverged, or whose topic the metadata lacks.
    pub(crate) unused: Vec<String>,
}

impl Survivors {
    /// Reads the metadata of all disks. The partitions count as lost until [`verify`](Self::verify) runs.
    ///
    /// # Errors
    /// A disk fails, belongs to another cluster or is given twice, or no disk has usable metadata.
    pub fn read(sources: Vec<Source>) -> Result<Survivors, RecoveryError> {
        let (mut all, mut nodes) = (Vec::<Survivor>::new(), Vec::new());
        for source in sources {
            let named = in_source(source.name.clone());
            let survivor = Survivor::read(source).map_err(&named)?;
            nodes.push(survivor.node);
            if !all.first().is_some_and(Survivor::has_all_copies) {
                all.iter().try_for_each(|earlier| survivor.check_combines_with(earlier)).map_err(&named)?;
                all.push(survivor);
            }
        }
        let intact = || {
            all.iter()
                .enumerate()
                .filter_map(|(index, found)| Some((Some(index), found.metadata.clone().ok()?)))
        };
        let (merged, lost_metadata) = merge_corrupt_metadata(&all)?.unzip();
        let best = intact()
            .chain(merged.map(|merged| (None, merged)))
            .rev()
            .max_by_key(|(_, found)| found.last_entry);
        let (metadata_from, best) = best.ok_or(RecoveryError::EmptySource)?;
        let term = intact().map(|(_, found)| found.term).fold(best.term, Term::max);
        let mut labels = Vec::new();
        for survivor in all.iter().filter(|_| !all[0].has_all_copies()) {
            labels.extend(
                read_labels(&survivor.disk)?.into_iter().filter(|label| label.offset > best.image.offset),
            );
        }
        // A log that was missing shows its loss only by such labels.
        let lost_metadata = (lost_metadata.flatten())
            .or_else(|| labels.first().map(|_| format!("all offsets from {}", best.image.offset.0 + 1)));
        let (metadata_end, labelled) =
            (best.image.offset, labels.iter().map(|label| Arc::clone(&label.name)).collect());
        let image = Arc::new(best.image.with_labelled_topics(labels, nodes[0]));
        let mut inventory = Inventory::of_image(image, nodes[0], None, term).map_err(|_| {
            all.iter()
                .find_map(|found| found.metadata.clone().err())
                .map_or(RecoveryError::EmptySource, RecoveryError::CorruptMetadata)
        })?;
        inventory.metadata_end = metadata_end;
        inventory.partitions.iter_mut().for_each(PartitionData::mark_missing);
        let unused = find_unused_logs(&all, &inventory.image)?;
        Ok(Survivors {
            all,
            nodes,
            metadata_from,
            lost_metadata,
            labelled,
            inventory,
            choices: Vec::new(),
            unused,
        })
    }

    /// Returns what the new cluster will hold.
    pub fn inventory(&self) -> &Inventory {
        &self.inventory
    }

    /// Returns the nodes that own the disks.
    pub fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    /// Reads every replica on every disk, and chooses the log of each partition.
    ///
    /// # Errors
    /// A disk fails.
    pub fn verify(&mut self, progress: &Progress) -> Result<(), RecoveryError> {
        let found = self.inventory.partitions.iter().map(|partition| self.find_replicas(partition, progress));
        let found = found.collect::<Result<Vec<_>, _>>()?;
        progress.begin("verifying", found.iter().flatten().map(|found| found.data.size_bytes).sum());
        let Survivors { all, inventory: Inventory { partitions, term, .. }, .. } = self;
        let mut raise_term = |seen: Term| *term = (*term).max(Term(seen.0 % UNCLEAN_ELECTION_TERM_GAP));
        self.choices.clear();
        for (partition, mut candidates) in partitions.iter_mut().zip(found) {
            let mut files = Vec::new();
            for Candidate { survivor, data, last_entry, .. } in &mut candidates {
                let Survivor { name, disk, node, .. } = &all[*survivor];
                let failed = |error: LogError| in_source(name.clone())(error.into());
                let frozen = Arc::new(
                    FrozenLog::capture(disk, &data.directory(), &progress.done_bytes).map_err(failed)?,
                );
                let member = MemberId { node: *node, generation: data.generation };
                if let Some(log) = data.verify(member, &frozen, progress).map_err(failed)? {
                    raise_term(log.hard_state().term);
                    *last_entry = Some(last_entry_of(&log).map_err(failed)?);
                }
                files.push(frozen);
            }
            let choice = progress.count_as(0, || Choice::make(partition, candidates, &files))?;
            choice.merged.iter().for_each(|merged| raise_term(merged.term));
            self.choices.push(choice);
        }
        Ok(())
    }

    /// Returns the unverified replicas of a partition with their sizes.
    fn find_replicas(
        &self,
        partition: &PartitionData,
        progress: &Progress,
    ) -> Result<Vec<Candidate>, RecoveryError> {
        let (mut found, assignment) = (Vec::new(), partition.assignment());
        for (survivor, Survivor { name, disk, node, directory, replicas, .. }) in self.all.iter().enumerate()
        {
            for &generation in replicas.get(&partition.key).into_iter().flatten() {
                let member = Member { node: *node, generation, directory: *directory };
                let is_voter = assignment.members.contains(&member) && !assignment.adding.contains(node);
                let condition = if is_voter { Condition::Intact } else { Condition::BeingAdded };
                let mut data = PartitionData { condition, generation, ..partition.clone() };
                let files =
                    data.capture(disk, progress).map_err(|error| in_source(name.clone())(error.into()))?;
                found.extend(files.map(|_| Candidate { survivor, data, is_voter, last_entry: None }));
            }
        }
        Ok(found)
    }
}

impl Survivor {
    fn read(Source { name, disk }: Source) -> Result<Survivor, RecoveryError> {
        if recovery_marker::is_restoring(&*disk)? {
            return Err(RecoveryError::RecoveringSource);
        }
        let node = read_owner(&*disk)?.ok_or(RecoveryError::EmptySource)?;
        let (directory, initial_members) = read_identity(&*disk)?.ok_or(RecoveryError::EmptySource)?;
        let (disk, dir) = (ReplayedDisk::open(disk)?, metadata_directory());
        if is_marked_diverged(&disk, &dir)? {
            return Err(RecoveryError::CorruptMetadata("it differs from that of the majority".to_owned()));
        }
        let metadata_files = Arc::new(FrozenLog::capture(&disk, &dir, &Arc::default())?);
        let metadata = match open_frozen(&metadata_files, &dir)? {
            Ok(log) => Ok(Metadata {
                image: read_metadata(&(Arc::clone(&metadata_files) as Arc<dyn Disk>))?,
                last_entry: last_entry_of(&log)?,
                term: log.hard_state().term,
            }),
            Err(cause) => Err(cause),
        };
        let uncut_metadata_files = capture_uncut_metadata(&disk)?;
        let (unfinished_report, replicas) = (recovery_marker::read(&disk)?, BTreeMap::new());
        let mut survivor = Survivor {
            name,
            disk,
            node,
            directory,
            initial_members,
            metadata_files,
            uncut_metadata_files,
            metadata,
            unfinished_report,
            replicas,
        };
        for dir in survivor.disk.list_dirs()? {
            if let Some((key, generation)) = partition_of_directory(&dir)
                && (survivor.has_all_copies() || !has_copy_marker(&survivor.disk, &dir)?)
            {
                survivor.replicas.entry(key).or_default().push(generation);
            }
        }
        Ok(survivor)
    }

    /// Whether an interrupted recovery in place has already replaced the metadata, which it does after the copies.
    /// The other disks then belong to another cluster.
    pub(crate) fn has_all_copies(&self) -> bool {
        let is_replaced = self.metadata.as_ref().is_ok_and(|own| own.image.brokers.is_empty());
        self.unfinished_report.is_some() && self.cluster_id().is_some() && is_replaced
    }

    fn cluster_id(&self) -> Option<&str> {
        self.metadata.as_ref().ok()?.image.cluster_id.as_deref()
    }

    fn check_combines_with(&self, earlier: &Survivor) -> Result<(), RecoveryError> {
        if self.unfinished_report.is_some() {
            return Err(RecoveryError::RecoveringSource);
        }
        if self.directory == earlier.directory {
            return Err(RecoveryError::RepeatedSource(earlier.name.clone()));
        }
        let is_same_cluster = match self.cluster_id().zip(earlier.cluster_id()) {
            Some((own, other)) => own == other,
            // The random directory ids of its first nodes identify a cluster too.
            None => !self.initial_members.is_empty() && self.initial_members == earlier.initial_members,
        };
        let (found, first) = (self.cluster_id().unwrap_or("(unknown)").to_owned(), earlier.name.clone());
        if is_same_cluster { Ok(()) } else { Err(RecoveryError::ForeignSource { found, first }) }
    }
}

/// Returns the latest metadata log that a start has set aside. After the node has recovered, the cluster may have
/// continued with other entries, so the log is no longer used.
fn capture_uncut_metadata(disk: &dyn Disk) -> Result<Option<Arc<FrozenLog>>, LogError> {
    if !DiskHistory::load(disk).is_ok_and(|history| history.is_recovering) {
        return Ok(None);
    }
    let replicas = disk.list_dirs()?.into_iter().filter_map(|dir| partition_of_directory(&dir));
    let latest = replicas
        .filter(|(key, generation)| *key == PartitionKey::META && *generation >= SALVAGED_GENERATION_MIN)
        .max();
    let capture = |(key, generation)| {
        FrozenLog::capture(disk, &directory_of_partition(key, generation), &Arc::default())
    };
    Ok(latest.map(capture).transpose()?.map(Arc::new))
}

/// If a metadata log is corrupt or was cut, returns the result of all logs together, and the offsets that it lacks.
fn merge_corrupt_metadata(all: &[Survivor]) -> Result<Option<(Metadata, Option<String>)>, LogError> {
    if all.iter().all(|survivor| survivor.metadata.is_ok() && survivor.uncut_metadata_files.is_none()) {
        return Ok(None);
    }
    let files: Vec<_> = all
        .iter()
        .flat_map(|survivor| survivor.uncut_metadata_files.iter().chain([&survivor.metadata_files]))
        .cloned()
        .collect();
    let (merged, memory) = (MergedLog::plan(&files)?, Arc::new(MemDisk::new()) as Arc<dyn Disk>);
    merged.write(&*memory, &metadata_directory())?;
    let metadata =
        Metadata { image: read_metadata(&memory)?, last_entry: merged.last_entry, term: merged.term };
    // A snapshot has the effect of all entries before it.
    Ok(Some((metadata, describe_lost_offsets(&merged, &(Offset::ZERO..merged.offsets.end)))))
}

fn find_unused_logs(all: &[Survivor], image: &MetaImage) -> Result<Vec<String>, DiskError> {
    let mut unused = Vec::new();
    for Survivor { name, disk, .. } in all {
        for dir in disk.list_dirs()? {
            if let Some((key, _)) = partition_of_directory(&dir).filter(|(key, _)| *key != PartitionKey::META)
                && (image.assignment(key).is_none() || is_marked_diverged(disk, &dir)?)
                && !is_unwritten(disk, &dir)?
            {
                unused.push(format!("{name}/{dir}"));
            }
        }
    }
    Ok(unused)
}

pub(crate) fn has_copy_marker(disk: &dyn Disk, dir: &str) -> Result<bool, DiskError> {
    Ok(partition_of_directory(dir).is_some() && disk.list(dir)?.iter().any(|name| name == COPY_MARKER_FILE))
}

fn last_entry_of(log: &PartitionLog) -> Result<(Term, Index), LogError> {
    let index = log.last_index();
    Ok((if index.0 == 0 { Term(0) } else { log.term(index)? }, index))
}

/// Returns a function that adds the name of a source to an error.
fn in_source(name: String) -> impl Fn(RecoveryError) -> RecoveryError {
    move |cause| RecoveryError::InSource { name: name.clone(), cause: Box::new(cause) }
}
