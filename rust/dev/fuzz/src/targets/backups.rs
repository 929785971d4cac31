//! Fuzzes the restore of a backup file. Any input must yield an error or a disk on which a node may start, and may
//! create only the directories of replicas and `node`.

use std::sync::Arc;

use chronik_broker::check_identity_or_prepare_new_disk;
use chronik_broker::stored::partition_of_directory;
use chronik_log::{Disk, MemDisk};
use chronik_recovery::{BackupReader, NewCluster, Progress, begin_restore, restore};
use chronik_wire::types::DirectoryId;

use crate::FuzzOutcome;
use crate::memory::with_memory_limit;

const SAMPLES: [&[u8]; 2] = [
    include_bytes!("../../../../../tests/data/backups/version-1.backup"),
    include_bytes!("../../../../../tests/data/backups/version-2.backup"),
];
/// The length of the magic bytes and the version.
const HEADER_BYTES: usize = 16;
const BYTES_PER_INPUT_BYTE: usize = 256;
const SLACK_BYTES: usize = 16 << 20;

/// Restores the input after correcting its checksums, which mutations would rarely pass.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let file = with_valid_checksums(data);
    let Ok(backup) = BackupReader::open(file.as_slice()) else { return FuzzOutcome::Rejected };
    let disk: Arc<dyn Disk> = Arc::new(MemDisk::new());
    let cluster = NewCluster {
        cluster_id: "a".repeat(22),
        node: backup.header().node,
        directory: DirectoryId(1),
        now_ms: 0,
    };
    begin_restore(&*disk).expect("an empty disk");
    let restored =
        with_memory_limit("restoring a backup", BYTES_PER_INPUT_BYTE * data.len() + SLACK_BYTES, || {
            restore(backup, &disk, &cluster, true, &Progress::default())
        });
    for dir in disk.list_dirs().expect("a disk in memory") {
        assert!(dir == "node" || partition_of_directory(&dir).is_some(), "{dir}");
    }
    assert_eq!(check_identity_or_prepare_new_disk(&disk).is_ok(), restored.is_ok());
    if restored.is_ok() { FuzzOutcome::Accepted } else { FuzzOutcome::Rejected }
}

fn with_valid_checksums(data: &[u8]) -> Vec<u8> {
    let (mut file, mut start, mut crc) = (data.to_vec(), HEADER_BYTES, 0);
    while let Some(length) = data.get(start + 1..).and_then(<[u8]>::first_chunk) {
        let end = start + 5 + u32::from_be_bytes(*length) as usize;
        let Some(checksum) = file.get_mut(end..end + 4) else { break };
        crc = crc32c::crc32c_append(crc, &data[start..end]);
        checksum.copy_from_slice(&crc.to_be_bytes());
        start = end + 4;
    }
    file
}

/// Returns the stored sample of each format version.
pub fn seeds() -> Vec<Vec<u8>> {
    SAMPLES.map(<[u8]>::to_vec).into()
}
