//! Interprets the files on a node's disk without a running broker, for offline tools and startup checks.

use std::sync::Arc;

use chronik_log::inspect::LogFiles;
use chronik_log::{Disk, EntryKind, LogError, Offset, is_marked_diverged, label};
use chronik_metadata::{Controller, MetaImage, TopicLabel};
pub use chronik_replica::describe_entry;
use chronik_replica::{StateMachine, state_machine_snapshot};
use chronik_wire::level::Level;
use chronik_wire::types::PartitionKey;

pub use crate::shard::coordinators::partition::offline_coordinator;
pub use crate::shard::coordinators::topics::InternalTopic;
use crate::shard::directory_names::{directory_name, parse_directory_name};
use crate::state::metadata::{MetadataState, MetadataStateMachine};

/// Returns the partition and the generation of the replica that a directory belongs to; `None` if the name is
/// not that of a replica directory.
pub fn partition_of_directory(directory: &str) -> Option<(PartitionKey, u32)> {
    parse_directory_name(directory)
}

/// Returns the name of the directory of a partition's replica with this generation.
pub fn directory_of_partition(key: PartitionKey, generation: u32) -> String {
    directory_name(key, generation)
}

/// Returns the label of a replica's directory, unless it is missing or corrupt.
///
/// # Errors
/// The disk fails.
pub fn read_label(disk: &dyn Disk, directory: &str) -> Result<Option<TopicLabel>, LogError> {
    Ok(label::read(disk, directory)?.and_then(|bytes| TopicLabel::decode(&bytes).ok()))
}

/// Returns the labels of all replicas on the disk that have not diverged.
///
/// # Errors
/// The disk fails.
pub fn read_labels(disk: &dyn Disk) -> Result<Vec<TopicLabel>, LogError> {
    let mut labels = Vec::new();
    for directory in disk.list_dirs()? {
        if parse_directory_name(&directory).is_some() && !is_marked_diverged(disk, &directory)? {
            labels.extend(read_label(disk, &directory)?);
        }
    }
    Ok(labels)
}

/// Returns a state machine of the metadata partition whose state is `image`.
pub fn metadata_state_machine(image: MetaImage) -> Box<dyn StateMachine> {
    let state = Arc::new(MetadataState::from(Controller::from_image(image)));
    Box::new(MetadataStateMachine { state, max_level: Level::LATEST })
}

/// Rebuilds the cluster metadata from this disk: the newest readable snapshot and the log entries after it.
///
/// All entries are applied, committed or not, because the commit index on the disk may lag, and a topic that
/// has a directory on this disk was created by one of them. Corrupt entries are skipped; inspecting the files
/// of the metadata partition reports them.
///
/// # Errors
/// The disk fails.
pub fn read_metadata(disk: &Arc<dyn Disk>) -> Result<Arc<MetaImage>, LogError> {
    let files = LogFiles::open(disk, &directory_name(PartitionKey::META, 0))?;
    let metadata = Arc::new(MetadataState::default());
    let mut state_machine = MetadataStateMachine { state: Arc::clone(&metadata), max_level: Level::LATEST };
    let mut restored = files.snapshot_indexes().iter().rev().filter_map(|index| {
        let snapshot = files.read_snapshot(*index).ok()?;
        let state = state_machine_snapshot(&snapshot).ok()??;
        state_machine.restore(&state).ok().map(|()| snapshot.next_offset)
    });
    let from = restored.next().unwrap_or(Offset::ZERO);
    for position in 0..files.segment_count() {
        if files.describe_segment(position)?.is_none_or(|segment| segment.end_offset <= from) {
            continue;
        }
        for found in files.open_segment_entries(position, from)?.into_iter().flatten().flatten() {
            // Skip batches that are already applied, because the metadata state machine accepts commands only
            // in increasing offset order.
            if found.entry.kind == EntryKind::Batch && found.entry.base_offset > metadata.image().offset {
                // Ignore a batch that does not decode. Unlike a replica, an offline reader continues and
                // shows everything that it can decode.
                let _ = state_machine.apply(&found.entry.data, found.entry.base_offset, found.entry.index);
            }
        }
    }
    Ok(metadata.image())
}

#[cfg(test)]
mod tests {
    use chronik_log::{Entry, Index, LogConfig, MemDisk, PartitionLog, Term};
    use chronik_metadata::{Action, Command, CommandId};
    use chronik_wire::batch::BatchBuilder;
    use chronik_wire::types::NodeId;

    use super::*;

    const IDS: [&str; 2] = ["MkU3OEVBNTcwNTJENDM2Qg", "NkU3OEVBNTcwNTJENDM2Qg"];

    #[test]
    fn reading_metadata_skips_corrupt_entries() {
        let disk = MemDisk::new();
        let dir = directory_name(PartitionKey::META, 0);
        let mut log =
            PartitionLog::open(Arc::new(disk.clone()), &dir, Arc::new(LogConfig::default())).unwrap();
        for (position, cluster_id) in IDS.into_iter().enumerate() {
            let id = CommandId { node: NodeId(1), incarnation: 1, sequence: position as u64 };
            let action = Action::SetClusterId { cluster_id: cluster_id.to_owned() };
            let command = Command { id, action }.encode().unwrap();
            let batch =
                BatchBuilder::new().base_offset(Offset(position as i64)).record(5, None, Some(&command));
            let data = batch.build().unwrap();
            log.append(&[Entry::new(Index(position as u64 + 1), Term(1), EntryKind::Batch, data)]).unwrap();
        }
        log.set_hard_state(log.hard_state(), true).unwrap();
        let dyn_disk: Arc<dyn Disk> = Arc::new(disk.clone());
        let image = read_metadata(&dyn_disk).unwrap();
        assert_eq!(
            (image.offset, image.cluster_id.as_deref()),
            (Offset(1), Some(IDS[0])),
            "the first cluster id is kept"
        );

        let name = disk.list(&dir).unwrap().into_iter().find(|name| name.ends_with(".log")).unwrap();
        assert!(disk.flip_bit(&dir, &name, 48 + 64 + 70, 1), "flips a bit in the first batch");
        assert_eq!(read_metadata(&dyn_disk).unwrap().cluster_id.as_deref(), Some(IDS[1]));
    }
}
