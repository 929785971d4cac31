//! The marker files of logs that no replica uses, but that may hold the only copy of acknowledged records.
//!
//! A marker is an empty file in the log's directory, whose name gives the reason. A diverged log fails to open.
//! Opening any other log removes its marker, because the log is then in use again.

use crate::Term;
use crate::disk::{Disk, DiskError};
use crate::error::LogError;
use crate::label::LABEL_FILE;
use crate::state::{self, STATE_FILE};

/// Why a log is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetAsideReason {
    /// Its partition continued with other records, after an unclean election or a disk rollback.
    Diverged,
    /// The metadata lacks its topic, but may have lost the topic's creation.
    UnknownTopic,
    /// Another replica has taken its place, and the partition is not fully replicated yet.
    Replaced,
}

impl SetAsideReason {
    /// All reasons. If a log has several markers, the first one applies.
    pub const ALL: [SetAsideReason; 3] =
        [SetAsideReason::Diverged, SetAsideReason::UnknownTopic, SetAsideReason::Replaced];

    /// Returns the name of the marker file, which also names the reason in metrics and listings.
    pub fn name(self) -> &'static str {
        match self {
            SetAsideReason::Diverged => "diverged",
            SetAsideReason::UnknownTopic => "unknown-topic",
            SetAsideReason::Replaced => "replaced",
        }
    }

    pub(crate) fn of_marker(name: &str) -> Option<SetAsideReason> {
        SetAsideReason::ALL.into_iter().find(|reason| reason.name() == name)
    }
}

/// Durably marks the log in `dir`. The topic of a replaced log is no longer unknown.
///
/// # Errors
/// The disk fails.
pub fn mark_set_aside(disk: &dyn Disk, dir: &str, reason: SetAsideReason) -> Result<(), DiskError> {
    disk.create_dir(dir)?;
    disk.create_or_replace(dir, reason.name())?.sync()?;
    if reason == SetAsideReason::Replaced
        && set_aside_reason(disk, dir)? == Some(SetAsideReason::UnknownTopic)
    {
        disk.remove(dir, SetAsideReason::UnknownTopic.name())?;
    }
    disk.sync_dir(dir)
}

/// Returns the reason with which the log in `dir` is marked.
///
/// # Errors
/// The directory cannot be listed.
pub fn set_aside_reason(disk: &dyn Disk, dir: &str) -> Result<Option<SetAsideReason>, DiskError> {
    let names = disk.list(dir)?;
    Ok(SetAsideReason::ALL.into_iter().find(|reason| names.iter().any(|name| name == reason.name())))
}

/// Durably marks the log in `dir` as diverged.
///
/// # Errors
/// The disk fails.
pub fn mark_diverged(disk: &dyn Disk, dir: &str) -> Result<(), DiskError> {
    mark_set_aside(disk, dir, SetAsideReason::Diverged)
}

/// Whether the log in `dir` is marked as diverged.
///
/// # Errors
/// The directory cannot be listed.
pub fn is_marked_diverged(disk: &dyn Disk, dir: &str) -> Result<bool, DiskError> {
    Ok(set_aside_reason(disk, dir)? == Some(SetAsideReason::Diverged))
}

/// Lets a diverged log be opened again, after an unclean election has chosen it.
///
/// # Errors
/// The disk fails.
pub fn unmark_diverged(disk: &dyn Disk, dir: &str) -> Result<(), DiskError> {
    disk.remove(dir, SetAsideReason::Diverged.name())?;
    disk.sync_dir(dir)
}

/// Whether `dir` is missing or has only a state file, a label and markers, so that it has no records to preserve.
///
/// # Errors
/// The directory cannot be listed.
pub fn is_unwritten(disk: &dyn Disk, dir: &str) -> Result<bool, DiskError> {
    let has_no_records = |name: &String| {
        [STATE_FILE, LABEL_FILE].contains(&&**name) || SetAsideReason::of_marker(name).is_some()
    };
    Ok(disk.list(dir)?.iter().all(has_no_records))
}

/// Returns the total size of the files in `dir`.
///
/// # Errors
/// The disk fails.
pub fn directory_bytes(disk: &dyn Disk, dir: &str) -> Result<u64, DiskError> {
    disk.list(dir)?.iter().map(|name| Ok(disk.open(dir, name)?.len())).sum()
}

/// Returns the Raft term of the log in `dir`, which is 0 if its state file is missing or corrupt.
///
/// # Errors
/// The disk fails.
pub fn stored_term(disk: &dyn Disk, dir: &str) -> Result<Term, LogError> {
    match state::read(disk, dir) {
        Err(error) if error.corrupt_file().is_some() => Ok(Term::ZERO),
        state => Ok(state?.map_or(Term::ZERO, |state| state.hard.term)),
    }
}
