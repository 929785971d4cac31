//! `chronik-server backup`. It only reads the data directory, so it needs no connection to the node.

use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use chronik_log::{Disk, ReadOnlyDisk};
use chronik_recovery::limits::{BACKUP_ATTEMPTS_MAX, REPLICATION_WAIT_MS};
use chronik_recovery::{Backup, BackupStart, Progress, RecoveryError};

use super::common::{CommandResult, STANDARD_STREAM, describe_backup, wall_ms};
use super::progress::with_progress;
use crate::settings::Settings;
use crate::{output, platform};

pub(super) fn run(settings: &Settings, path: &Path, allow_incomplete: bool) -> CommandResult {
    let disk: Arc<dyn Disk> = Arc::new(ReadOnlyDisk::new(&settings.data_dir.value));
    let is_streamed = path == Path::new(STANDARD_STREAM);
    if is_streamed && io::stdout().is_terminal() {
        return Err("standard output is a terminal; redirect it, or name a file".into());
    }
    let backup = if is_streamed { write_to(&disk, io::stdout().lock())? } else { write_file(&disk, path)? };
    let summary = format!("Backed up {}.", describe_backup(&backup.header));
    if is_streamed {
        output::write_stderr_line(summary);
    } else {
        output::write_stdout(&format!("{summary}\n"))?;
    }
    let Some(warning) = backup.inventory.missing_data_warning() else { return Ok(()) };
    output::write_stderr_line(warning);
    if allow_incomplete {
        return Ok(());
    }
    // A scheduled job sees only the exit code. The file is kept, because it is better than no backup.
    Err("the backup was written, but lacks partitions; give this node a replica of each, or pass --allow-incomplete".into())
}

/// Writes the backup under a temporary name first, so that `path` is either complete or absent.
fn write_file(disk: &Arc<dyn Disk>, path: &Path) -> CommandResult<Backup> {
    if path.symlink_metadata().is_ok() {
        return Err(format!("{} already exists; remove it, or choose another name", path.display()).into());
    }
    let mut partial = path.as_os_str().to_owned();
    partial.push(".partial");
    let partial = PathBuf::from(partial);
    let file = create_locked(&partial).map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => {
            format!("another backup is writing {}; choose another name", partial.display())
        }
        _ => format!("cannot create {}: {error}", path.display()),
    })?;
    let written = write_to(disk, &file).and_then(|backup| {
        file.sync_all().and_then(|()| fs::rename(&partial, path)).map_err(RecoveryError::Write)?;
        Ok(backup)
    });
    let backup = written.inspect_err(|_| drop(fs::remove_file(&partial)))?;
    // Backups often go to network file systems, some of which cannot sync a directory.
    let _ = platform::sync_directory(&path.with_file_name("."));
    Ok(backup)
}

/// Creates a private file, in place of one that an interrupted backup has left. The lock shows that it is in use.
fn create_locked(path: &Path) -> io::Result<File> {
    if File::open(path).is_ok_and(|leftover| leftover.try_lock().is_ok()) {
        fs::remove_file(path)?;
    }
    let file = platform::create_private_file(path)?;
    // On a file system without locks, the check above fails too, so the file is still safe.
    let _ = file.try_lock();
    Ok(file)
}

fn write_to(disk: &Arc<dyn Disk>, out: impl Write) -> Result<Backup, RecoveryError> {
    with_progress(|progress| {
        let backup = capture(disk, progress)?;
        backup.write(BufWriter::new(out), progress).map(|()| backup)
    })
}

fn capture(disk: &Arc<dyn Disk>, progress: &Progress) -> Result<Backup, RecoveryError> {
    let mut attempts = 0;
    loop {
        let start = BackupStart::read(disk)?;
        let instant_ms = wall_ms();
        std::thread::sleep(Duration::from_millis(REPLICATION_WAIT_MS >> attempts));
        attempts += 1;
        match Backup::capture(&**disk, &start, instant_ms, progress) {
            Err(RecoveryError::Overtaken(_)) if attempts < BACKUP_ATTEMPTS_MAX => {}
            result => return result,
        }
    }
}
