//! `chronik-server backup`: writes the file, and reports what it lacks.

use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, IsTerminal, Write};
use std::path::{Path, PathBuf};

use chronik_recovery::{Backup, RecoveryError};

use super::backup_output::BackupOutput;
use super::backup_source::BackupSource;
use super::common::{CommandResult, STANDARD_STREAM, describe_backup};
use super::progress::with_progress;
use crate::settings::Settings;
use crate::{output, platform};

pub(super) fn run(settings: &Settings, path: &Path, allow_incomplete: bool) -> CommandResult {
    let is_streamed = path == Path::new(STANDARD_STREAM);
    if is_streamed && io::stdout().is_terminal() {
        return Err("standard output is a terminal; redirect it, or name a file".into());
    }
    let source = BackupSource::find(settings)?;
    let (data_dir, folder) = (&settings.data_dir.value, path.with_file_name("."));
    let backup = match is_streamed {
        true => write_to(&source, BackupOutput::new(io::stdout().lock(), None, data_dir), allow_incomplete)?,
        false => write_file(path, |file| {
            write_to(&source, BackupOutput::new(file, Some(&folder), data_dir), allow_incomplete)
        })?,
    };
    source.announce(&backup);
    let summary = format!("Backed up {}.", describe_backup(&backup.header));
    if is_streamed {
        output::write_stderr_line(summary);
    } else {
        output::write_stdout(&format!("{summary}\n"))?;
    }
    let Some(warning) = backup.header.warning else { return Ok(()) };
    output::write_stderr_line(warning);
    if allow_incomplete {
        return Ok(());
    }
    // A scheduled job sees only the exit code. The file is kept, because it is better than no backup.
    let remedy = source.remedy_for_missing_partitions();
    Err(format!(
        "the backup was written, but is incomplete or not current; {remedy}, or pass --allow-incomplete"
    )
    .into())
}

/// Writes the backup under a temporary name first, so that `path` is either complete or absent.
fn write_file(path: &Path, write: impl FnOnce(&File) -> CommandResult<Backup>) -> CommandResult<Backup> {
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
    let written = write(&file).and_then(|backup| {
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

fn write_to(
    source: &BackupSource,
    out: BackupOutput<impl Write>,
    allow_incomplete: bool,
) -> CommandResult<Backup> {
    with_progress(|progress| {
        let backup = source.capture(progress)?;
        if let Some(corruption) = backup.corruption.as_ref().filter(|_| !allow_incomplete) {
            return Err(format!("{corruption}; pass --allow-incomplete to back up everything else").into());
        }
        out.check_fits(backup.header.data_bytes).map_err(RecoveryError::Write)?;
        match backup.write(BufWriter::new(out), progress) {
            Err(RecoveryError::Log(error)) => Err(format!("{error}; try again").into()),
            written => Ok(written.map(|()| backup)?),
        }
    })
}
