//! Opens the data directories from which `restore` and `recover` make a cluster.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use chronik_log::{Disk, ReadOnlyDisk};
use chronik_node::offline::StoppedDirectory;
use chronik_recovery::{Source, Survivors};

use super::common::CommandResult;
use crate::output;

pub(super) fn source(path: &Path) -> Source {
    Source { name: path.display().to_string(), disk: Arc::new(ReadOnlyDisk::new(path)) }
}

/// Keeps nodes from starting on the directories until the result is dropped.
pub(super) fn lock_all(paths: &[PathBuf]) -> CommandResult<Vec<StoppedDirectory>> {
    let lock = |path: &PathBuf| {
        let in_use = || format!("{} is in use by a running node; stop that node", path.display());
        Ok(StoppedDirectory::open(path)?.ok_or_else(in_use)?)
    };
    paths.iter().map(lock).collect()
}

pub(super) fn print_dry_run(survivors: &Survivors) -> CommandResult {
    Ok(output::write_stdout(&format!("{}\nThis was a dry run; nothing has changed.\n", survivors.report()))?)
}

/// Recovering such disks is not an error, because their machines may be gone. Starting them loses less, though.
pub(super) fn warn_of_surviving_majority(survivors: &Survivors, disk: &dyn Disk) -> CommandResult {
    let (voters, owners) = (survivors.inventory().metadata_voters(disk)?, survivors.nodes());
    let available = voters.iter().filter(|voter| owners.contains(voter)).count();
    if voters.len() > 1 && 2 * available > voters.len() {
        output::write_stderr_line(format_args!(
            "WARNING: these disks are a majority of the old cluster ({available} of {} voters), which continues if \
             nodes start on them",
            voters.len()
        ));
    }
    Ok(())
}
