//! Backs up a running cluster: takes a cut, verifies its logs, and adds the metadata that a restore needs.
//!
//! The file looks like the backup of a node that has a replica of every partition. Its metadata assigns all partitions
//! to that node, under a generation that no log knows, and has no brokers.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_broker::stored::{directory_of_partition, metadata_state_machine};
use chronik_log::{Disk, FrozenLog, HardState, Index, LogError, MemDisk, PartitionLog, Snapshot, Term};
use chronik_metadata::MetaImage;
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::OfflineReplica;
use chronik_wire::level::Level;
use chronik_wire::types::{DirectoryId, NodeId, Offset, PartitionKey};

use super::Backup;
use super::cut::{Cut, has_commit_since, name_of, take_cut};
use super::nodes::{BackupNodes, Files, Sessions};
use crate::archive::BackupHeader;
use crate::error::RecoveryError;
use crate::inventory::metadata_directory;
use crate::limits::{BACKUP_ATTEMPTS_MAX, LISTED_PARTITIONS_MAX};
use crate::logs::{log_config, size_of_files};
use crate::progress::Progress;

type Logs = BTreeMap<PartitionKey, Arc<FrozenLog>>;

impl Backup {
    /// Takes a cut of the cluster that has the nodes `contacts`, and verifies it. The backup leaves out the partitions
    /// that have no intact replica that passes its read gate. It restores to the id `node`, and `now_ms` only dates it.
    ///
    /// # Errors
    /// The metadata is unavailable, or no attempt yields a valid cut.
    pub fn of_cluster(
        nodes: &mut dyn BackupNodes,
        contacts: &[NodeId],
        node: NodeId,
        now_ms: i64,
        progress: &Progress,
    ) -> Result<Backup, RecoveryError> {
        let (mut sessions, mut problem) = (Sessions::new(nodes), String::new());
        for _ in 0..BACKUP_ATTEMPTS_MAX {
            progress.begin("waiting for replicas", 0);
            let verified = take_cut(&mut sessions, contacts)?
                .and_then(|mut cut| Ok((verify(&mut sessions, &mut cut, progress)?, cut)));
            match verified {
                Ok((logs, cut)) => return assemble(&sessions, &cut, logs, node, now_ms, progress),
                Err(reason) => problem = reason,
            }
        }
        Err(RecoveryError::NoValidCut(problem))
    }
}

/// Reads every byte of the cut. A partition whose last replica is corrupt becomes unavailable. The error is the reason
/// why another cut is needed.
fn verify(sessions: &mut Sessions, cut: &mut Cut, progress: &Progress) -> Result<Logs, String> {
    let image = Arc::clone(&cut.metadata.image);
    let mut pinned: Vec<_> =
        cut.sources.iter().filter_map(|(key, source)| Some((*key, source.as_ref().ok()?.node))).collect();
    // The coordinators come first, because they show whether the cut is valid.
    pinned.sort_by_key(|(key, _)| !cut.coordinator_ends.contains_key(key));
    let listed: Vec<_> =
        pinned.into_iter().map(|(key, node)| (key, node, sessions.open_files(node, key))).collect();
    let size =
        |files: &Result<Files, String>| files.iter().flatten().map(|(_, file)| file.len()).sum::<u64>();
    progress.begin("verifying", listed.iter().map(|(_, _, files)| size(files)).sum());
    let (mut logs, mut replaceable) = (Logs::new(), None);
    for (key, node, files) in listed {
        let name = name_of(&image, key);
        let since =
            cut.coordinator_ends.get(&key).copied().filter(|_| !is_injected(Mutant::BackupIgnoresCommits));
        let verified = progress.count_as(size(&files), || {
            verify_log(&name, key, files?, since, progress).map_err(|error| describe_fault(&error))
        });
        match verified {
            Ok(Some(frozen)) => drop(logs.insert(key, frozen)),
            Ok(None) => return Err(format!("a transaction of {name} was committed during the cut")),
            Err(cause) if !sessions.has_pinned(node, key) => {
                return Err(format!("node {node} failed while {name} was verified ({cause})"));
            }
            Err(cause) => {
                sessions.mark_corrupt(key, node, cause);
                let replicas = image.assignment(key).map_or(&[][..], |assignment| &assignment.replicas);
                let causes = sessions.describe_failures(key, replicas, &BTreeMap::new());
                if replicas.iter().any(|other| !sessions.is_corrupt(key, *other)) {
                    // Continue, so that one more cut avoids all corrupt replicas of this one.
                    replaceable = Some(format!("{name} is corrupt ({causes})"));
                }
                cut.sources.insert(key, Err(causes));
            }
        }
    }
    replaceable.map_or(Ok(logs), Err)
}

/// Returns `None` if the log is that of a coordinator with a commit from `since` on.
fn verify_log(
    name: &str,
    key: PartitionKey,
    files: Files,
    since: Option<Offset>,
    progress: &Progress,
) -> Result<Option<Arc<FrozenLog>>, LogError> {
    let frozen = Arc::new(FrozenLog::from_files(name, files, &progress.done_bytes)?);
    let log = PartitionLog::open_existing(Arc::clone(&frozen) as Arc<dyn Disk>, name, log_config(false))?;
    let has_commit = since.map_or(Ok(false), |since| has_commit_since(&log, key, since))?;
    Ok((!has_commit).then_some(frozen))
}

/// Leaves out the remedy of a corrupt log, which is meant for the node.
fn describe_fault(error: &LogError) -> String {
    match error {
        LogError::Corrupt { file, position, reason } => format!("{file}, byte {position}: {reason}"),
        other => other.to_string(),
    }
}

fn assemble(
    sessions: &Sessions,
    cut: &Cut,
    mut verified: Logs,
    node: NodeId,
    now_ms: i64,
    progress: &Progress,
) -> Result<Backup, RecoveryError> {
    let image = &cut.metadata.image;
    let cluster_id = image.cluster_id.clone().ok_or(RecoveryError::NoCluster)?;
    let generation =
        |key| image.assignment(key).map_or(0, |assignment| assignment.last_generation.saturating_add(1));
    let (mut logs, mut missing, mut corruption) = (BTreeMap::new(), Vec::new(), None);
    for (key, assignment) in image.topics().flat_map(|topic| topic.keyed_partitions()) {
        if let Some(Err(causes)) = cut.sources.get(&key) {
            let name = name_of(image, key);
            if assignment.replicas.iter().any(|replica| sessions.is_corrupt(key, *replica)) {
                corruption.get_or_insert(format!("{name} is corrupt ({causes})"));
            }
            missing.push(format!("{name} ({causes})"));
            continue;
        }
        let log = verified.remove(&key).map_or_else(|| empty_log(progress), Ok)?;
        logs.insert(directory_of_partition(key, generation(key)), log);
    }
    // The restore replaces the directory id.
    let stored = image.for_new_cluster(&cluster_id, node, DirectoryId(0), generation);
    logs.insert(
        metadata_directory(),
        metadata_log(stored, node, Term(cut.metadata.position.term), progress)?,
    );
    let data_bytes = logs.values().map(|frozen| size_of_files(frozen)).sum();
    let warning = describe_missing(&missing, image.partition_count());
    let header =
        BackupHeader { level: Level::LATEST, node, instant_ms: now_ms, data_bytes, cluster_id, warning };
    let participants = image.brokers.keys().copied().filter(|node| !sessions.is_down(*node)).collect();
    Ok(Backup { header, corruption, logs, participants })
}

fn describe_missing(missing: &[String], total: usize) -> Option<String> {
    let listed = missing.get(..LISTED_PARTITIONS_MAX).unwrap_or(missing);
    let rest =
        (missing.len() > listed.len()).then(|| format!("\n  and {} more", missing.len() - listed.len()));
    (!missing.is_empty()).then(|| {
        format!(
            "WARNING: {} of {total} partitions have no replica that is intact and up to date. A restore creates them \
             empty:\n  {}{}",
            missing.len(),
            listed.join("\n  "),
            rest.unwrap_or_default()
        )
    })
}

/// Returns a log that has only a state file, which distinguishes an empty partition from a missing one.
fn empty_log(progress: &Progress) -> Result<Arc<FrozenLog>, LogError> {
    build_log(progress, |mut log| log.set_hard_state(HardState::default(), true))
}

/// Returns a log that consists of a snapshot of `image`, and whose offsets continue after those of the image.
fn metadata_log(
    image: MetaImage,
    node: NodeId,
    term: Term,
    progress: &Progress,
) -> Result<Arc<FrozenLog>, LogError> {
    build_log(progress, |mut log| {
        let end = Offset(image.offset.0 + 1);
        let (conf_state, state_machine, prefix) = Default::default();
        log.set_hard_state(HardState { term, ..HardState::default() }, true)?;
        log.install_snapshot(&Snapshot {
            index: Index(1),
            term,
            next_offset: end,
            log_start: end,
            conf_state,
            state_machine,
            prefix,
        })?;
        OfflineReplica::replace_with_snapshot(log, node, metadata_state_machine(image), term, end)
    })
}

fn build_log(
    progress: &Progress,
    write: impl FnOnce(PartitionLog) -> Result<(), LogError>,
) -> Result<Arc<FrozenLog>, LogError> {
    let (disk, dir) = (MemDisk::new(), "log");
    write(PartitionLog::open(Arc::new(disk.clone()), dir, log_config(false))?)?;
    Ok(Arc::new(FrozenLog::capture(&disk, dir, &progress.done_bytes)?))
}
