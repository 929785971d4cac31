//! Keeps a backup from filling the volume of the data directory, which would stop the node's writes.

use std::io::{self, Write};
use std::path::Path;

use chronik_admin::format;
use chronik_log::ReadOnlyDisk;
use chronik_recovery::limits::COPY_FREE_BYTES_MIN;

use crate::platform;

/// The destination of a backup.
pub(super) struct BackupOutput<W> {
    out: W,
    /// The data directory, if the destination shares its volume.
    shared: Option<ReadOnlyDisk>,
}

impl<W> BackupOutput<W> {
    /// `out` is a file in `folder`, or else standard output.
    pub(super) fn new(out: W, folder: Option<&Path>, data_dir: &Path) -> Self {
        BackupOutput {
            out,
            shared: platform::is_on_volume_of(data_dir, folder).then(|| ReadOnlyDisk::new(data_dir)),
        }
    }

    /// Fails if `bytes` more would leave the node too little space.
    pub(super) fn check_fits(&self, bytes: u64) -> io::Result<()> {
        let free = self.shared.as_ref().and_then(ReadOnlyDisk::volume_free_bytes);
        let Some(free) = free.filter(|free| free.saturating_sub(bytes) < COPY_FREE_BYTES_MIN) else {
            return Ok(());
        };
        let [free, bytes, kept] = [free, bytes, COPY_FREE_BYTES_MIN].map(format::size);
        Err(io::Error::other(format!(
            "the volume of the data directory has {free} free, and {bytes} more would leave the node less than {kept}; \
             write the backup to another volume"
        )))
    }
}

impl<W: Write> Write for BackupOutput<W> {
    /// Checks each write, because the node keeps writing too.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.check_fits(bytes.len() as u64)?;
        self.out.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
