//! Determines who has written to a data directory, without changing it.

use std::path::Path;

use chronik_log::{Disk, DiskError, LogError, ReadOnlyDisk, read_identity};

const NODE_DIR: &str = "node";
/// An empty file that marks a directory that release 0.6 or later has created.
const MARKER: &str = "reads-kafka-variables";

/// Entries of which a directory of Apache Kafka has at least one, with KRaft or with ZooKeeper.
const KAFKA_ENTRIES: [&str; 3] =
    ["meta.properties", "__cluster_metadata-0", "recovery-point-offset-checkpoint"];

/// What a data directory contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DirectoryContents {
    /// No broker's data. The directory may be missing.
    Nothing,
    /// The directory is one of Apache Kafka's, or would be created in one.
    ApacheKafka,
    /// The data of a node that first ran with a release before 0.6, which ignored Kafka's variables.
    EarlierNode,
    /// The data of any other node.
    Node,
}

impl DirectoryContents {
    /// The error for [`DirectoryContents::ApacheKafka`], after the path.
    pub const KAFKA_ERROR: &str = "it belongs to Apache Kafka, whose files chronik cannot read; choose an empty \
         directory outside Kafka's, and copy the topics with MirrorMaker";

    /// Inspects `directory`.
    pub fn of(directory: &Path) -> DirectoryContents {
        let is_kafkas = |directory: &Path| KAFKA_ENTRIES.iter().any(|name| directory.join(name).exists());
        let identity = read_identity(&ReadOnlyDisk::new(directory));
        if matches!(identity, Ok(Some(_)) | Err(LogError::Corrupt { .. } | LogError::UnsupportedLevel { .. }))
        {
            let is_marked = directory.join(NODE_DIR).join(MARKER).exists();
            if is_marked { DirectoryContents::Node } else { DirectoryContents::EarlierNode }
        } else if is_kafkas(directory) || directory.parent().is_some_and(is_kafkas) {
            DirectoryContents::ApacheKafka
        } else {
            DirectoryContents::Nothing
        }
    }

    /// Whether a chronik node has used the directory.
    pub fn is_node(self) -> bool {
        matches!(self, DirectoryContents::EarlierNode | DirectoryContents::Node)
    }
}

/// Marks a disk without an identity as created by this release. The mark must be durable before the identity is, or
/// a crash would turn the disk into that of an [earlier node](DirectoryContents::EarlierNode).
///
/// # Errors
/// The disk fails.
pub fn mark_if_new(disk: &dyn Disk) -> Result<(), DiskError> {
    if !matches!(read_identity(disk), Ok(None)) {
        return Ok(());
    }
    disk.create_dir(NODE_DIR)?;
    disk.create_or_replace(NODE_DIR, MARKER)?.sync()?;
    disk.sync_dir(NODE_DIR)
}
