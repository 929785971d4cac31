//! What the files of a node's disk mean, for a program that looks at them without a broker.

use std::sync::Arc;

use chronik_log::inspect::LogFiles;
use chronik_log::{Disk, EntryKind, LogError, Offset};
use chronik_metadata::MetaImage;
pub use chronik_replica::describe_entry;
use chronik_replica::{StateMachine, state_machine_snapshot};
use chronik_wire::level::Level;
use chronik_wire::types::PartitionKey;

use crate::metadata::state::{MetadataState, MetadataStateMachine};
use crate::partitions::reconcile::{directory_name, parse_directory_name};

/// The partition, and which of its replicas on this disk, whose directory has this name; `None` for any other name.
pub fn partition_of_directory(directory: &str) -> Option<(PartitionKey, u32)> {
    parse_directory_name(directory)
}

/// The cluster's metadata as far as this disk has it: the newest snapshot that can be read, and the log behind it.
///
/// All entries count, committed or not: the disk does not say at once how far the log was committed, and a topic that
/// somebody has a directory of was created by one of them. Damage is passed over; whoever looks at the files of the
/// metadata partition is told of it.
///
/// # Errors
/// The disk fails.
pub fn read_metadata(disk: &Arc<dyn Disk>) -> Result<Arc<MetaImage>, LogError> {
    let files = LogFiles::open(disk, &directory_name(PartitionKey::META, 0))?;
    let metadata = Arc::new(MetadataState::default());
    let mut state_machine = MetadataStateMachine { state: Arc::clone(&metadata), max_level: Level::LATEST };
    let mut restored = files.snapshots().iter().rev().filter_map(|index| {
        let snapshot = files.snapshot(*index).ok()?;
        let state = state_machine_snapshot(&snapshot).ok()??;
        state_machine.restore(&state).ok().map(|()| snapshot.next_offset)
    });
    let from = restored.next().unwrap_or(Offset::ZERO);
    for position in 0..files.segment_count() {
        if files.segment(position)?.is_none_or(|segment| segment.end_offset <= from) {
            continue;
        }
        for found in files.entries(position, from)?.into_iter().flatten().flatten() {
            // The controller takes commands in the order of their offsets only.
            if found.entry.kind == EntryKind::Batch && found.entry.base_offset > metadata.image().offset {
                // Unlike a replica, an offline reader shows whatever it can decode.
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
