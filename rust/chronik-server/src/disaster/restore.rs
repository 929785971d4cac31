//! `chronik-server restore`. If it fails, it removes what it has written.

use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read};
use std::path::{Path, PathBuf};

use chronik_admin::format;
use chronik_node::offline::LockedDirectory;
use chronik_recovery::{BackupReader, RecoveryError, restore};

use super::common::{
    CommandResult, STANDARD_STREAM, check_node_id, describe_backup, new_cluster, print_outcome,
};
use super::progress::with_progress;
use crate::layers::Source;
use crate::output;
use crate::settings::Settings;

/// The entries that an empty data directory may have: the node's lock file, and what `mkfs` creates.
const IGNORED_ENTRIES: [&str; 3] = ["lock", "lost+found", crate::health_address::FILE_NAME];

type Backup = BackupReader<Box<dyn Read>>;

pub(super) fn run(settings: &Settings, path: &Path, dry_run: bool) -> CommandResult {
    let backup = open_backup(path)?;
    let header = backup.header().clone();
    if dry_run {
        with_progress(|progress| backup.verify(progress))?;
        return Ok(output::write_stdout(&format!(
            "The backup of {} is intact.\n",
            describe_backup(&header)
        ))?);
    }
    check_node_id(settings, header.node)?;
    let directory = &settings.data_dir.value;
    check_empty(directory)?;
    let created: Vec<&Path> = directory.ancestors().take_while(|path| !path.exists()).collect();
    let locked = LockedDirectory::open(directory)?;
    // A node may have used the directory before it was locked.
    check_empty(directory)?;
    let cluster = new_cluster();
    let restored = check_free_space(&locked, header.data_bytes)
        .and_then(|()| Ok(chronik_node::mark_if_new(&*locked.disk)?))
        .and_then(|()| Ok(with_progress(|progress| restore(backup, &locked.disk, &cluster, progress))?));
    locked.disk.wait_for_removals();
    let report = restored.inspect_err(|_| remove_restored_files(locked, directory, &created))?;
    warn_of_kafka_variables(settings);
    print_outcome(&format!("Restored {}.\n\n{report}", describe_backup(&header)), header.node, &cluster)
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
