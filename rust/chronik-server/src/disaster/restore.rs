//! `chronik-server restore`. It contacts no node, so it can also copy a cluster that is still running elsewhere. If it
//! fails, it removes what it has written.

use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read};
use std::path::{Path, PathBuf};

use chronik_admin::format;
use chronik_log::{ReadOnlyDisk, recovery_marker};
use chronik_node::offline::{LockedDirectory, mark_for_restore};
use chronik_recovery::{
    BackupReader, NewCluster, RecoveryError, Survivors, begin_restore, reject_backup_loss, restore,
    verify_backup,
};

use super::common::{CommandResult, STANDARD_STREAM, describe_backup, new_cluster, print_outcome};
use super::progress::with_progress;
use super::source_directories::{lock_all, print_dry_run, source, warn_of_surviving_majority};
use crate::layers::Source;
use crate::output;
use crate::settings::Settings;

/// The entries that an empty data directory may have: the node's lock file, and what `mkfs` creates.
const IGNORED_ENTRIES: [&str; 3] = ["lock", "lost+found", crate::health_address::FILE_NAME];

const ACCEPT_LOSS: &str = "--accept-loss";

type Backup = BackupReader<Box<dyn Read>>;

pub(super) fn run(
    settings: &Settings,
    sources: &[PathBuf],
    dry_run: bool,
    accept_loss: bool,
) -> CommandResult {
    match sources.iter().find(|path| *path == Path::new(STANDARD_STREAM) || !path.is_dir()) {
        Some(path) if sources.len() > 1 => {
            Err(format!("{} is not a directory; pass one backup, or only data directories", path.display())
                .into())
        }
        Some(path) if dry_run => check_backup(path, accept_loss),
        Some(path) => fill_data_directory(settings, |target| {
            let backup = open_backup(path)?;
            let (cluster, description) =
                (new_cluster(settings, backup.header().node), describe_backup(backup.header()));
            check_free_space(target, backup.header().data_bytes)?;
            let report =
                with_progress(|progress| restore(backup, &target.disk, &cluster, accept_loss, progress))?;
            Ok((format!("Restored {description}.\n\n{report}"), cluster))
        }),
        None if dry_run => check_directories(sources, accept_loss),
        None => {
            check_outside(&settings.data_dir.value, sources)?;
            let _locks = lock_all(sources)?;
            fill_data_directory(settings, |target| {
                let survivors = verify_directories(sources)?;
                if !accept_loss {
                    reject_losses(&survivors)?;
                }
                let cluster = new_cluster(settings, survivors.inventory().node);
                let report = with_progress(|progress| survivors.restore(&target.disk, &cluster, progress))?;
                Ok((report, cluster))
            })
        }
    }
}

fn reject_losses(survivors: &Survivors) -> CommandResult {
    survivors.reject_losses(ACCEPT_LOSS)?;
    Ok(survivors.inventory().reject_incomplete("add the directory of another node")?)
}

fn check_backup(path: &Path, accept_loss: bool) -> CommandResult {
    let backup = open_backup(path)?;
    let description = describe_backup(backup.header());
    let warning = with_progress(|progress| verify_backup(backup, progress))?;
    if !accept_loss {
        reject_backup_loss(warning.as_deref())?;
    }
    let condition = warning.map_or("intact.".to_owned(), |warning| format!("readable.\n{warning}"));
    Ok(output::write_stdout(&format!("The backup of {description} is {condition}\n"))?)
}

fn check_directories(sources: &[PathBuf], accept_loss: bool) -> CommandResult {
    let _locks = lock_all(sources)?;
    let survivors = verify_directories(sources)?;
    print_dry_run(&survivors)?;
    if accept_loss { Ok(()) } else { reject_losses(&survivors) }
}

fn verify_directories(paths: &[PathBuf]) -> CommandResult<Survivors> {
    let mut survivors = Survivors::read(paths.iter().map(|path| source(path)).collect())?;
    warn_of_surviving_majority(&survivors, &ReadOnlyDisk::new(&paths[0]))?;
    with_progress(|progress| survivors.verify(progress))?;
    Ok(survivors)
}

/// Runs `write`, which returns the report, on the empty data directory. The directory is marked before any source is
/// read, because that can take long.
fn fill_data_directory(
    settings: &Settings,
    write: impl FnOnce(&LockedDirectory) -> CommandResult<(String, NewCluster)>,
) -> CommandResult {
    let directory = &settings.data_dir.value;
    let created: Vec<&Path> = directory.ancestors().take_while(|path| !path.exists()).collect();
    let is_repeated = recovery_marker::is_restoring(&ReadOnlyDisk::new(directory)).unwrap_or(false);
    if !is_repeated {
        check_empty(directory)?;
        mark_for_restore(directory).map_err(|error| {
            format!("cannot write to {}: {error}; set --data-dir to another directory", directory.display())
        })?;
    }
    let locked = LockedDirectory::open(directory)?;
    begin_restore(&*locked.disk)?;
    chronik_node::mark_if_new(&*locked.disk)?;
    let written = write(&locked);
    locked.disk.wait_for_removals();
    // After an interruption the marker stays, so that still no node starts.
    let (report, cluster) = written.inspect_err(|_| {
        if !is_repeated {
            remove_restored_files(locked, directory, &created);
        }
    })?;
    warn_of_kafka_variables(settings);
    print_outcome(&report, &cluster)
}

fn check_outside(directory: &Path, sources: &[PathBuf]) -> CommandResult {
    let existing = std::path::absolute(directory)?
        .ancestors()
        .find_map(|path| path.canonicalize().ok())
        .unwrap_or_default();
    let is_around =
        |source: &&PathBuf| source.canonicalize().is_ok_and(|source| existing.starts_with(source));
    let Some(source) = sources.iter().find(is_around) else { return Ok(()) };
    let (directory, source) = (directory.display(), source.display());
    Err(format!(
        "the data directory {directory} is in the source {source}; set --data-dir to an empty directory \
         elsewhere"
    )
    .into())
}

/// A backup does not record whether its cluster ignored Kafka's variables, and their retention could delete its records.
fn warn_of_kafka_variables(settings: &Settings) {
    let sources = settings.kafka_config.values().map(|entry| &entry.source);
    let variables: Vec<String> = sources
        .filter(|source| matches!(source, Source::KafkaVariable(_)))
        .map(ToString::to_string)
        .collect();
    if !variables.is_empty() {
        output::write_stderr_line(format_args!(
            "chronik-server: the restored node will apply {}; if the original cluster ignored Kafka's variables, set \
             CHRONIK_KAFKA_VARIABLES=ignore before you start it",
            variables.join(", ")
        ));
    }
}

fn open_backup(path: &Path) -> Result<Backup, RecoveryError> {
    if path == Path::new(STANDARD_STREAM) {
        return Backup::open(Box::new(io::stdin().lock()));
    }
    let file = File::open(path).map_err(RecoveryError::Read)?;
    let metadata = file.metadata().map_err(RecoveryError::Read)?;
    let backup = Backup::open(Box::new(BufReader::new(file)))?;
    if metadata.is_file() && metadata.len() < backup.header().data_bytes {
        return Err(RecoveryError::Truncated(metadata.len()));
    }
    Ok(backup)
}

/// Returns the sorted entries of a directory, except the ignored ones.
fn list_contents(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths =
        fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.retain(|path| !IGNORED_ENTRIES.iter().any(|name| path.ends_with(name)));
    paths.sort();
    Ok(paths)
}

fn check_empty(directory: &Path) -> CommandResult {
    let problem = match list_contents(directory).as_deref() {
        Ok([]) => return Ok(()),
        // A restore was killed just before it created its marker.
        Ok([only])
            if only.ends_with(recovery_marker::DIR)
                && list_contents(only).is_ok_and(|found| found.is_empty()) =>
        {
            return Ok(());
        }
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Ok([first, ..]) => format!("is not empty: it contains {:?}", first.file_name().unwrap_or_default()),
        Err(error) => format!("cannot be read: {error}"),
    };
    Err(format!("the data directory {} {problem}; set --data-dir to an empty directory", directory.display())
        .into())
}

fn check_free_space(directory: &LockedDirectory, needed: u64) -> CommandResult {
    let Some(free) = directory.disk.available_bytes()?.filter(|free| *free < needed) else { return Ok(()) };
    let (needed, free) = (format::size(needed), format::size(free));
    Err(format!("the data needs {needed}, but the data directory has {free} free; use a larger volume")
        .into())
}

/// Empties the data directory again, and removes the directories that were `created` for it. Errors are ignored,
/// because the restore's own error matters more. The directory `node`, whose marker keeps a node from starting on
/// the rest, sorts last.
fn remove_restored_files(locked: LockedDirectory, directory: &Path, created: &[&Path]) {
    let emptied = list_contents(directory)
        .and_then(|contents| contents.iter().try_for_each(fs::remove_dir_all))
        .and_then(|()| fs::remove_file(directory.join("lock")));
    // Windows may not remove a directory while it or its lock file is open.
    drop(locked);
    let _ = emptied.and_then(|()| created.iter().try_for_each(fs::remove_dir));
}
