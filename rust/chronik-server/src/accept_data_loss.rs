//! Writes the file that makes the node's next start discard corrupt data, for `repair`. The hidden command
//! `chronik-server accept-data-loss` does so without a plan.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use chronik_broker::{ACCEPT_ALL, ACCEPT_DATA_LOSS};
use clap::Args;

use crate::output;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Args)]
pub(crate) struct AcceptDataLossOptions {
    /// Also accept it in partitions with three or more replicas, in the journal, and after a disk rollback or an
    /// unclean stop. This can discard acknowledged records on the other nodes too
    #[arg(long)]
    pub(crate) all: bool,
    /// Undo this command before the node has started
    #[arg(long, conflicts_with = "all")]
    pub(crate) cancel: bool,
}

/// Runs the command. The error is the message for the user.
pub(crate) fn run(options: AcceptDataLossOptions, data_dir: &Path) -> Result<(), String> {
    let outcome = change_marker(options, data_dir)?;
    output::write_stdout(&format!("At its next start, the node in {} {outcome}\n", data_dir.display()))
        .map_err(|error| format!("cannot write to standard output: {error}"))
}

/// Writes or removes the file, and returns what the next start will do.
pub(crate) fn change_marker(options: AcceptDataLossOptions, data_dir: &Path) -> Result<&'static str, String> {
    let (directory, name) = ACCEPT_DATA_LOSS;
    let (directory, shown) = (data_dir.join(directory), data_dir.display());
    // The node's identity is not checked, because it may be among the corrupt files.
    if !directory.is_dir() {
        return Err(format!("no node has used {shown}; check --data-dir"));
    }
    let file = directory.join(name);
    let (changed, outcome) = match options {
        AcceptDataLossOptions { cancel: true, .. } => (remove(&file), "will not discard corrupt data."),
        AcceptDataLossOptions { all: true, .. } => (
            write(&file, ACCEPT_ALL),
            "will discard all corrupt data, and vote even if it has lost records. Start or restart it, or undo this \
             with --cancel.",
        ),
        _ => (
            write(&file, ""),
            "will discard corrupt data that has fewer than three replicas. Start or restart it, or undo this with \
             --cancel.",
        ),
    };
    changed.map_err(|error| {
        format!("cannot change {}: {error}; run the command as the node's user", file.display())
    })?;
    Ok(outcome)
}

fn write(path: &Path, contents: &str) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(contents.as_bytes())?;
    file.sync_all()
}

fn remove(path: &Path) -> io::Result<()> {
    fs::remove_file(path)
        .or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
