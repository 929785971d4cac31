//! Makes a backup: verified logs that are then streamed to a file.
//!
//! The backup of a running cluster (`cluster`) takes one replica of each partition from any node (`nodes`), at a
//! consistent `cut`. The backup of a `stopped` node has the replicas in its data directory.

mod cluster;
mod cut;
mod nodes;
mod stopped;

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Arc;

use chronik_broker::backup::BackupRequest;
use chronik_log::FrozenLog;
use chronik_wire::types::NodeId;

pub use self::nodes::{BackupNodes, PinnedReader};
use crate::archive::{BackupHeader, BackupWriter};
use crate::error::RecoveryError;
use crate::progress::Progress;

/// The verified content of a backup.
#[derive(Debug)]
pub struct Backup {
    pub header: BackupHeader,
    /// Describes the first corruption because of which the backup lacks records.
    pub corruption: Option<String>,
    /// The logs, by their directory in the backup.
    logs: BTreeMap<String, Arc<FrozenLog>>,
    /// The nodes that are notified of the result.
    participants: Vec<NodeId>,
}

impl Backup {
    /// Writes the backup file. `progress` must be the one with which the backup was made.
    ///
    /// # Errors
    /// A log cannot be read, or the output fails.
    pub fn write(&self, out: impl Write, progress: &Progress) -> Result<(), RecoveryError> {
        progress.begin("copying", self.header.data_bytes);
        let mut writer = BackupWriter::new(out, &self.header)?;
        for (dir, frozen) in &self.logs {
            frozen.files().iter().try_for_each(|(name, file)| writer.write_file(dir, name, &**file))?;
        }
        writer.finish()
    }

    /// Notifies the nodes that the file is stored, for their logs and metrics. A failure does not affect the backup.
    pub fn announce(&self, nodes: &mut dyn BackupNodes) {
        let (data_bytes, is_complete) = (self.header.data_bytes, self.header.warning.is_none());
        nodes.call(
            self.participants
                .iter()
                .map(|node| (*node, BackupRequest::Finish { data_bytes, is_complete }))
                .collect(),
        );
    }
}
