//! `chronik-server dump`: prints the contents of a data directory without modifying it.
//!
//! `input` determines what kind of path was given, `overview` prints one line per partition, `partition`
//! prints the segments of a partition, `batch` prints its batches and records, `json` prints them for other programs,
//! and `text` formats values.
//! `chronik_log::inspect` reads the files, and the crates that write the internal topics decode their
//! records.

mod batch;
mod error;
mod input;
mod json;
mod overview;
mod partition;
#[cfg(test)]
mod tests;
pub(crate) mod text;

use std::collections::BTreeSet;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use chronik_broker::stored::{partition_of_directory, read_metadata};
use chronik_log::inspect::LogFiles;
use chronik_log::journal::ReplayedDisk;
use chronik_log::{Disk, LogError, Offset};
use chronik_metadata::MetaImage;
use chronik_wire::types::{PartitionKey, TopicId};
use clap::Args;

pub(crate) use error::DumpError;
use input::DumpInput;

/// The name under which the metadata partition is listed. No topic can have this name.
const METADATA_NAME: &str = "__meta";

/// The heading under which `--help` lists the options of `dump`, separately from the global options.
const HELP_HEADING: &str = "Dump options";

/// The maximum number of error messages that are remembered in order to suppress duplicates.
const REPORTED_ERRORS_MAX: usize = 10_000;

/// The options of `chronik-server dump`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub(crate) struct DumpOptions {
    /// A data directory, a partition directory or a segment file (default: the configured data directory)
    #[arg(value_name = "DIR")]
    pub(crate) path: Option<PathBuf>,
    /// Show the segments of this topic's partitions
    #[arg(help_heading = HELP_HEADING, long, value_name = "NAME")]
    topic: Option<String>,
    /// Show the segments of the partitions with this number
    #[arg(help_heading = HELP_HEADING, long, value_name = "NUMBER")]
    partition: Option<i32>,
    /// Also show record batches
    #[arg(help_heading = HELP_HEADING, long)]
    batches: bool,
    /// Also show records
    #[arg(help_heading = HELP_HEADING, long)]
    records: bool,
    /// Start at this offset
    #[arg(help_heading = HELP_HEADING, long, value_name = "OFFSET", default_value_t = 0)]
    from: i64,
    /// Maximum number of batches per partition, or of records with --records
    #[arg(help_heading = HELP_HEADING, long, value_name = "NUMBER")]
    limit: Option<u64>,
    /// Do not truncate long keys and values
    #[arg(help_heading = HELP_HEADING, long)]
    full: bool,
    /// Print only the records, as JSON lines that `chronik produce` reads back
    #[arg(help_heading = HELP_HEADING, long, conflicts_with = "batches")]
    json: bool,
}

impl DumpOptions {
    /// Whether each partition is printed in detail, instead of the overview.
    fn is_detailed(&self) -> bool {
        self.topic.is_some() || self.partition.is_some() || self.shows_batches() || self.json
    }

    fn shows_batches(&self) -> bool {
        self.batches || self.records
    }

    fn start_offset(&self) -> Offset {
        Offset(self.from)
    }
}

/// The result of a dump that ran to completion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DumpOutcome {
    /// No corruption was found in the data that was read.
    Clean,
    /// The number of corrupt or unreadable locations. The output lists each of them.
    Corrupt(u64),
}

/// Prints the data at `path` as `options` specify. It is not an error if the reader closes the output early,
/// as `head` does; the outcome then covers the corruption that was reported up to that point.
pub(crate) fn dump(
    options: &DumpOptions,
    path: &Path,
    out: &mut dyn Write,
) -> Result<DumpOutcome, DumpError> {
    let mut dump = Dumper { options, out, error_count: 0, reported_errors: BTreeSet::new() };
    match dump.print_path(path).and_then(|()| Ok(dump.out.flush()?)) {
        Err(DumpError::Output(error)) if error.kind() == ErrorKind::BrokenPipe => {}
        result => result?,
    }
    Ok(if dump.error_count == 0 { DumpOutcome::Clean } else { DumpOutcome::Corrupt(dump.error_count) })
}

/// The state of a dump in progress.
struct Dumper<'a> {
    options: &'a DumpOptions,
    out: &'a mut dyn Write,
    error_count: u64,
    /// The errors that were already printed. The tail of a log is read twice, when the log is opened and when
    /// its batches are printed, so the same error can occur twice.
    reported_errors: BTreeSet<String>,
}

/// The directory of a replica, and the partition that it belongs to.
struct ReplicaDirectory {
    dir: String,
    /// The topic name, or a placeholder if the name is unknown.
    topic: String,
    partition: i32,
}

impl Dumper<'_> {
    fn print_path(&mut self, path: &Path) -> Result<(), DumpError> {
        let mut input = input::classify_path(path)?;
        // The dump itself reports the files that cannot be read.
        if let Ok(mut replayed) = ReplayedDisk::open(Arc::clone(input.disk_mut())) {
            if let Some(problem) = replayed.corruption.take() {
                self.report_corruption(&LogError::CorruptJournal { problem })?;
            }
            *input.disk_mut() = Arc::new(replayed);
        }
        match input {
            DumpInput::DataDirectory(disk) if self.options.is_detailed() => {
                let image = read_metadata(&disk)?;
                for replica in self.select_replicas(&list_replicas(&disk, &image)?)? {
                    self.print_partition(replica, &LogFiles::open(&disk, &replica.dir)?)?;
                }
                Ok(())
            }
            DumpInput::DataDirectory(disk) => self.print_overview(&disk),
            DumpInput::Partition { disk, dir } => {
                let files = LogFiles::open(&disk, &dir)?;
                self.print_partition(&identify_replica_directory(&disk, dir)?, &files)
            }
            DumpInput::Segment { disk, dir, name } => {
                let files = LogFiles::open_file(&disk, &dir, &name)?.ok_or_else(|| {
                    DumpError::NotFound(format!(
                        "{name} is not a log segment; specify a data directory or a .log file"
                    ))
                })?;
                self.print_partition(&identify_replica_directory(&disk, dir)?, &files)
            }
        }
    }

    /// Returns the replicas that match `--topic` and `--partition`, or an error if either option matches
    /// nothing.
    fn select_replicas<'r>(
        &self,
        replicas: &'r [ReplicaDirectory],
    ) -> Result<Vec<&'r ReplicaDirectory>, DumpError> {
        let DumpOptions { topic, partition, .. } = self.options;
        let matches_topic = |replica: &&ReplicaDirectory| match topic {
            Some(topic) => *topic == replica.topic,
            // The records of internal topics cannot be produced again.
            None => !(self.options.json && replica.topic.starts_with("__")),
        };
        if let Some(topic) =
            topic.as_ref().filter(|_| !replicas.iter().any(|replica| matches_topic(&replica)))
        {
            let problem = format!("no replica of topic {topic} found; omit --topic to list all replicas");
            return Err(DumpError::NotFound(problem));
        }
        let matches_partition =
            |replica: &&ReplicaDirectory| partition.is_none_or(|number| number == replica.partition);
        let selected: Vec<_> = replicas.iter().filter(matches_topic).filter(matches_partition).collect();
        match partition {
            Some(number) if selected.is_empty() => Err(DumpError::NotFound(format!(
                "no replica of partition {number} found; omit --partition to list all replicas"
            ))),
            _ => Ok(selected),
        }
    }

    /// Prints a table and then the errors that were found while building it. The errors are reported even if
    /// the table cannot be written, so that a closed pipe does not make the outcome clean.
    fn print_table_and_errors(&mut self, table: &[String], errors: &[LogError]) -> Result<(), DumpError> {
        let written = table.iter().try_for_each(|line| writeln!(self.out, "{line}"));
        for error in errors {
            self.report_corruption(error)?;
        }
        Ok(written?)
    }

    /// Prints and counts a corruption or another error in a file, unless the same error was already reported.
    fn report_corruption(&mut self, error: &LogError) -> Result<(), DumpError> {
        let message = error.to_string();
        if self.reported_errors.contains(&message) {
            return Ok(());
        }
        self.error_count += 1;
        self.report(&message)?;
        if self.reported_errors.len() < REPORTED_ERRORS_MAX {
            self.reported_errors.insert(message);
        }
        Ok(())
    }

    /// Prints a problem where it was found in the output, or on standard error if the output is JSON.
    fn report(&mut self, problem: &str) -> std::io::Result<()> {
        if self.options.json {
            crate::output::write_stderr_line(format_args!("{problem}"));
            return Ok(());
        }
        writeln!(self.out, "{problem}")
    }
}

/// Returns all replicas on a disk, sorted by topic name and partition.
fn list_replicas(disk: &Arc<dyn Disk>, image: &MetaImage) -> Result<Vec<ReplicaDirectory>, DumpError> {
    let dirs = disk.list_dirs().map_err(LogError::from)?;
    let mut replicas: Vec<ReplicaDirectory> =
        dirs.into_iter().filter_map(|dir| parse_replica_directory(dir, image)).collect();
    replicas.sort_by(|a, b| (&a.topic, a.partition, &a.dir).cmp(&(&b.topic, b.partition, &b.dir)));
    Ok(replicas)
}

fn parse_replica_directory(dir: String, image: &MetaImage) -> Option<ReplicaDirectory> {
    let (PartitionKey { topic, partition }, _) = partition_of_directory(&dir)?;
    let name = match topic {
        TopicId::META => METADATA_NAME.to_owned(),
        id => image.topic_by_id(id).map_or_else(|| format!("unknown:{id}"), |topic| topic.name.to_string()),
    };
    Some(ReplicaDirectory { dir, topic: name, partition: partition.0 })
}

/// Identifies a partition directory that was given directly and may be a copy.
///
/// The topic name comes from the metadata partition in the parent directory, if there is one. If the
/// directory name cannot be parsed, it is used as the topic name.
fn identify_replica_directory(disk: &Arc<dyn Disk>, dir: String) -> Result<ReplicaDirectory, DumpError> {
    let known = parse_replica_directory(dir.clone(), &*read_metadata(disk)?);
    Ok(known.unwrap_or_else(|| ReplicaDirectory { topic: dir.clone(), partition: 0, dir }))
}
