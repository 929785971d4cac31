//! `chronik-server dump`: shows what a data directory holds, without changing a byte of it.
//!
//! `input` finds out what the path names, `overview` writes a line for each partition, `partition` the segments of one,
//! `batch` its batches and records, `text` the form of every value. The files are read by `chronik_log::inspect`, and
//! what the records of internal topics mean is said by those who write them.

mod batch;
mod input;
mod overview;
mod partition;
#[cfg(test)]
mod tests;
mod text;

use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use chronik_broker::stored::{partition_of_directory, read_metadata};
use chronik_log::inspect::LogFiles;
use chronik_log::{Disk, LogError, Offset};
use chronik_metadata::MetaImage;
use chronik_wire::types::{PartitionKey, TopicId};
use clap::Args;
use thiserror::Error;

use input::DumpInput;

/// What the metadata partition is called; no topic may have this name.
const METADATA_NAME: &str = "__meta";

/// Where the help lists these options, apart from those of every command.
const HELP_HEADING: &str = "Dump options";

/// Damaged places that are remembered, so that none of them is named twice.
const REPORTED_ERRORS_MAX: usize = 10_000;

/// What is to be shown.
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
}

impl DumpOptions {
    /// Whether partitions are shown one by one.
    fn is_detailed(&self) -> bool {
        self.topic.is_some() || self.partition.is_some() || self.shows_batches()
    }

    fn shows_batches(&self) -> bool {
        self.batches || self.records
    }

    fn start_offset(&self) -> Offset {
        Offset(self.from)
    }
}

/// How a dump ended that reached its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DumpOutcome {
    /// All bytes that were read are whole.
    Clean,
    /// So many places cannot be read; the output names them.
    Corrupt(u64),
}

/// Why there is nothing to show, or not to the end.
#[derive(Debug, Error)]
pub(crate) enum DumpError {
    /// The path, the topic or the partition is not there.
    #[error("{0}")]
    NotFound(String),
    /// The files cannot be read.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The output cannot be written.
    #[error("cannot write the output: {0}")]
    Output(#[from] io::Error),
}

/// Writes what the request asks for about the files at `path`. An output that is closed early, as by `head`, is no
/// error.
pub(crate) fn dump(
    options: &DumpOptions,
    path: &Path,
    out: &mut dyn Write,
) -> Result<DumpOutcome, DumpError> {
    let mut dump = Dumper { options, out, error_count: 0, reported_errors: BTreeSet::new() };
    match dump.print_path(path).and_then(|()| Ok(dump.out.flush()?)) {
        Err(DumpError::Output(error)) if error.kind() == ErrorKind::BrokenPipe => Ok(DumpOutcome::Clean),
        Err(error) => Err(error),
        Ok(()) if dump.error_count == 0 => Ok(DumpOutcome::Clean),
        Ok(()) => Ok(DumpOutcome::Corrupt(dump.error_count)),
    }
}

/// A dump on its way.
struct Dumper<'a> {
    options: &'a DumpOptions,
    out: &'a mut dyn Write,
    error_count: u64,
    /// What was named already: the end of a log is looked at first, and read with the other batches.
    reported_errors: BTreeSet<String>,
}

/// The directory of a partition.
struct ReplicaDirectory {
    dir: String,
    /// Name of the topic, or what stands for it.
    topic: String,
    partition: i32,
}

impl Dumper<'_> {
    fn print_path(&mut self, path: &Path) -> Result<(), DumpError> {
        match input::classify_path(path)? {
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
                self.print_partition(&identify_directory(&disk, dir)?, &files)
            }
            DumpInput::Segment { disk, dir, name } => {
                let files = LogFiles::open_file(&disk, &dir, &name)?.ok_or_else(|| {
                    DumpError::NotFound(format!(
                        "{name} is not a log segment; specify a data directory or a .log file"
                    ))
                })?;
                self.print_partition(&identify_directory(&disk, dir)?, &files)
            }
        }
    }

    /// The partitions that the request names.
    fn select_replicas<'r>(
        &self,
        replicas: &'r [ReplicaDirectory],
    ) -> Result<Vec<&'r ReplicaDirectory>, DumpError> {
        let DumpOptions { topic, partition, .. } = self.options;
        let matches_topic =
            |replica: &&ReplicaDirectory| topic.as_ref().is_none_or(|topic| *topic == replica.topic);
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

    /// Names damage, or another fault of one file, and counts it. Once.
    fn report_corruption(&mut self, error: &LogError) -> Result<(), DumpError> {
        let message = error.to_string();
        if self.reported_errors.contains(&message) {
            return Ok(());
        }
        self.error_count += 1;
        writeln!(self.out, "{message}")?;
        if self.reported_errors.len() < REPORTED_ERRORS_MAX {
            self.reported_errors.insert(message);
        }
        Ok(())
    }
}

/// All partitions on a disk, by topic name and number.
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

/// A directory that was named by itself; what lies beside it may tell the name of its topic.
fn identify_directory(disk: &Arc<dyn Disk>, dir: String) -> Result<ReplicaDirectory, DumpError> {
    let known = parse_replica_directory(dir.clone(), &*read_metadata(disk)?);
    Ok(known.unwrap_or_else(|| ReplicaDirectory { topic: dir.clone(), partition: 0, dir }))
}
