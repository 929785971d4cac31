//! The commands for disaster recovery: `backup`, `restore` and `recover`. They handle files, clocks and the old
//! cluster's nodes; `chronik-recovery` does the work.

mod backup;
mod backup_output;
mod backup_source;
mod common;
mod progress;
mod recover;
mod restore;
mod source_directories;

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
        /// Succeed even if some partitions are unavailable or corrupt, or if only one stopped node of several is copied
        #[arg(long)]
        allow_incomplete: bool,
    },
    /// Write a cluster with a new id into an empty data directory, from a backup or from the data directories of stopped
    /// nodes. The sources are only read. If the command is interrupted, repeat it.
    Restore {
        /// One backup, - for standard input, or all surviving data directories
        #[arg(required = true, value_name = "SOURCE")]
        sources: Vec<PathBuf>,
        /// Only verify the sources, and fail if they lack data
        #[arg(long)]
        dry_run: bool,
        /// Continue without the records that corruption has made unusable in all sources
        #[arg(long)]
        accept_loss: bool,
    },
    /// Like `restore` with this stopped node's data directory as the first source, but change that directory in place.
    /// This cannot be undone.
    #[command(hide = true)]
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
        DisasterCommand::Restore { sources, dry_run, accept_loss } => {
            restore::run(settings, sources, *dry_run, *accept_loss).map_err(|error| {
                let names: Vec<_> = sources.iter().map(|source| source.to_string_lossy()).collect();
                format!("cannot restore {}: {error}", names.join(", "))
            })
        }
        DisasterCommand::Recover { dry_run, discard_corrupt, from } => {
            recover::run(settings, from, *dry_run, *discard_corrupt)
                .map_err(|error| format!("cannot recover {directory}: {error}"))
        }
    }
}
