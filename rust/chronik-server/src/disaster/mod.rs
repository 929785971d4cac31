//! The commands for disaster recovery: `backup`, `restore` and `recover`. They handle files, clocks and the old
//! cluster's nodes; `chronik-recovery` does the work.

mod backup;
mod backup_source;
mod common;
mod progress;
mod recover;
mod restore;

use std::path::PathBuf;

use chronik_node::offline;
use clap::Subcommand;

use crate::settings::Settings;

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub(crate) enum DisasterCommand {
    /// Write a consistent, checksummed copy of a running cluster to a file, or of this node if no node runs.
    Backup {
        /// The file to create, or - for standard output
        file: PathBuf,
        /// Succeed even if some partitions are unavailable or corrupt, and leave them out
        #[arg(long)]
        allow_incomplete: bool,
    },
    /// Fill an empty data directory from a backup. A node that starts on it forms a new cluster.
    Restore {
        /// The backup, or - for standard input
        file: PathBuf,
        /// Only verify the backup
        #[arg(long)]
        dry_run: bool,
    },
    /// Make this stopped node the only member of a new cluster, after the majority of its cluster was lost
    /// permanently. Writes that no given disk had received are lost. This cannot be undone.
    Recover {
        /// Only report what would be kept and lost
        #[arg(long)]
        dry_run: bool,
        /// Keep only the readable part of each corrupt partition, instead of failing
        #[arg(long)]
        discard_corrupt: bool,
        /// The data directory of another stopped node, which is only read. Each partition is taken from its best
        /// replica. Repeat the flag for each surviving disk
        #[arg(long, value_name = "DIR")]
        from: Vec<PathBuf>,
    },
}

/// Runs a command. The error is the message for the user.
pub(crate) fn run(command: &DisasterCommand, settings: &Settings) -> Result<(), String> {
    offline::raise_open_file_limit();
    let directory = settings.data_dir.value.display();
    match command {
        DisasterCommand::Backup { file, allow_incomplete } => {
            backup::run(settings, file, *allow_incomplete).map_err(|error| format!("cannot back up: {error}"))
        }
        DisasterCommand::Restore { file, dry_run } => restore::run(settings, file, *dry_run)
            .map_err(|error| format!("cannot restore {}: {error}", file.display())),
        DisasterCommand::Recover { dry_run, discard_corrupt, from } => {
            recover::run(settings, from, *dry_run, *discard_corrupt)
                .map_err(|error| format!("cannot recover {directory}: {error}"))
        }
    }
}
