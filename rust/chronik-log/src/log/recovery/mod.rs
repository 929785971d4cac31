//! Crash recovery: opens a log, rebuilds its in-memory state, and truncates an incomplete last write.
//!
//! A synced entry may have been acknowledged, and a Raft quorum may depend on this copy. Recovery must
//! therefore never drop one silently. When it finds invalid bytes, it has to distinguish two causes:
//!
//! - A *torn write* is left by a power failure before the sync completed. This replica never acknowledged the
//!   entry, so the log is truncated before it.
//! - Anything else is *corruption*. Opening fails with [`LogError::Corrupt`], and the replica must be
//!   restored from its peers, unless it can be [repaired](PartitionLog::open_for_replica).
//!
//! # Steps
//! 1. Read the state file, the snapshot before the first entry, and the compacted prefix.
//! 2. Scan the segments in order, verifying CRCs and rebuilding the sparse indexes and the term table. Bytes
//!    that a valid index file describes are skipped, and a background job verifies them later.
//! 3. At the first invalid entry, truncate the log or fail, by the rule below.
//! 4. Check that the log reaches the highest index that is known to have been synced.
//! 5. Remove leftover files. This happens only now, because the files of a corrupt log may be the last copy
//!    of its records.
//! 6. Sync the recovered entries, if fsync is enabled; see [`sync_recovered`](super::sync_recovered).
//!
//! # Torn write or corruption
//! The log is truncated only if both of these conditions hold.
//!
//! First, nothing on disk shows that the entry was synced. The state file and every entry header store
//! `synced_through`, the last index that was known to be synced when they were written. Recovery also
//! searches the bytes after the invalid entry for such headers. Index files and the [last-segment
//! record](crate::last_segment) are further evidence, because they are written only after the entries that
//! they refer to are durable.
//!
//! Second, a power failure can explain the bytes: the file ends early, a sector reads as zeros, or a segment
//! is empty or missing; see [`torn_write`](super::torn_write). This condition protects the entries of the most
//! recent sync, which may be acknowledged although no later write has recorded that sync yet.
//!
//! # Example
//! A replica syncs entries 1 to 5. It then appends entries 6 to 8, whose headers have `synced_through = 5`,
//! and loses power before the next sync.
//!
//! | found at restart | result | reason |
//! |---|---|---|
//! | the file ends inside entry 7 | truncated after entry 6 | both conditions hold |
//! | entry 3 has a zeroed sector | `Corrupt` | the header of entry 6 shows that entry 3 was synced |
//! | entry 7 has a flipped bit | `Corrupt` | a torn write does not flip bits |
//!
//! One case cannot be detected. If entries 6 to 8 were synced, nothing recorded that sync, and the disk later
//! zeroes one of their sectors or shortens the file, recovery mistakes that for a torn write.
//!
//! # Missing files
//! A missing file with synced data is corruption too. The state file identifies the first entry and the last
//! segment, and the segments between them must be contiguous. Offsets between the log start offset and the
//! first entry must be in the compacted prefix, whose manifest lists its files.

mod scan;

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::Offset;

use super::PartitionLog;
use super::compacted::CompactedState;
use super::dir::LogDir;
use super::leftovers::Leftovers;
use super::recovery_report::RecoveryReport;
use super::segments::{RecoveredSegments, Segments};
use super::snapshots::Snapshots;
use super::state_store::StateStore;
use crate::checksummed::BitErrors;
use crate::compaction::{self, MANIFEST_FILE, Manifest, Prefix};
use crate::config::LogConfig;
use crate::dir_listing::DirListing;
use crate::disk::{Disk, DiskError, DiskFile};
use crate::error::LogError;
use crate::frozen::FrozenLog;
use crate::index_file;
use crate::last_segment::LastSegment;
use crate::search;
use crate::segment::{self, Segment};
use crate::segment_header::SegmentId;
use crate::snapshot::{self, SnapshotMetadata};
use crate::state::{LogState, STATE_FILE, StateFile};
use crate::tail::TailCache;
use crate::terms::TermTable;
use crate::{Index, Term};

impl PartitionLog {
    /// Opens and recovers the log in `dir`. If there is none, returns an empty log, which creates its files
    /// at the first write. A torn write at the end of the log is truncated.
    ///
    /// The log may [need a sync](Self::needs_sync) afterwards, because the recovered vote may not be durable
    /// yet. The caller must sync before it acts on that vote.
    ///
    /// # Errors
    /// [`LogError::Corrupt`] if synced data is corrupt or missing, or the log is [marked as
    /// diverged](crate::mark_diverged). The replica must then be restored from its peers.
    pub fn open(disk: Arc<dyn Disk>, dir: &str, config: Arc<LogConfig>) -> Result<PartitionLog, LogError> {
        recover(disk, dir, config, OpenMode::MayCreate)
    }

    /// Opens a log that is [registered](crate::ReplicaRegistry::add). Unlike [`open`](Self::open), it reports
    /// a missing directory or state file as [`LogError::Corrupt`].
    pub fn open_existing(
        disk: Arc<dyn Disk>,
        dir: &str,
        config: Arc<LogConfig>,
    ) -> Result<PartitionLog, LogError> {
        recover(disk, dir, config, OpenMode::Existing)
    }

    /// Like [`open_existing`](Self::open_existing), for a replica that can be repaired from others. It accepts an entry
    /// that is corrupt if its header can be decoded, which has all that Raft needs in order to vote. So has the index
    /// file of a closed segment that is missing. Reading such an entry fails, and so does the background verification of its
    /// segment.
    pub fn open_for_replica(
        disk: Arc<dyn Disk>,
        dir: &str,
        config: Arc<LogConfig>,
    ) -> Result<PartitionLog, LogError> {
        recover(disk, dir, config, OpenMode::Repairable)
    }

    /// Like [`open_existing`](Self::open_existing), without changing the files. `fsync` is the setting of their node, because
    /// a blank state file is corrupt only if that node syncs.
    pub fn open_frozen(disk: &dyn Disk, dir: &str, fsync: bool) -> Result<PartitionLog, LogError> {
        recover_frozen(disk, dir, OpenMode::Frozen { fsync, is_repairable: false })
    }

    /// Like [`open_frozen`](Self::open_frozen), but accepts the entries that [`open_for_replica`](Self::open_for_replica)
    /// accepts.
    pub fn open_frozen_for_replica(
        disk: &dyn Disk,
        dir: &str,
        fsync: bool,
    ) -> Result<PartitionLog, LogError> {
        recover_frozen(disk, dir, OpenMode::Frozen { fsync, is_repairable: true })
    }
}

fn recover_frozen(disk: &dyn Disk, dir: &str, mode: OpenMode) -> Result<PartitionLog, LogError> {
    let frozen = Arc::new(FrozenLog::capture(disk, dir, &Arc::default())?);
    recover(frozen, dir, Arc::new(LogConfig { fsync: false, ..LogConfig::default() }), mode)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum OpenMode {
    MayCreate,
    Existing,
    Repairable,
    Frozen { fsync: bool, is_repairable: bool },
}

/// The location of the first invalid data that the scan found, and why it is invalid.
struct InvalidData {
    ordinal: usize,
    position: u64,
    reason: &'static str,
    /// Whether a power failure before the sync could have caused it.
    may_be_torn: bool,
}

fn recover(
    disk: Arc<dyn Disk>,
    dir: &str,
    config: Arc<LogConfig>,
    mode: OpenMode,
) -> Result<PartitionLog, LogError> {
    let must_exist = mode != OpenMode::MayCreate;
    if let Some(journal) = disk.journal() {
        // This process may have had a log of the same name, whose records must not be replayed into this one.
        journal.revoke(dir)?;
    }
    let mut names = match DirListing::read(&*disk, dir) {
        Err(error) if error.is_transient() && is_injected(Mutant::UnlistedLogIsEmpty) => {
            DirListing::default()
        }
        names => names?,
    };
    if names.has_diverged {
        return Err(LogError::corrupt(dir, 0, "the log has diverged from the majority of its replicas"));
    }
    let (mut state_file, state) = StateFile::open(&*disk, dir, names.has_state)?;
    let state_path = format!("{dir}/{STATE_FILE}");
    let has_data = !names.segments.is_empty() || !names.snapshots.is_empty() || names.has_manifest;
    if !names.has_state && has_data {
        return Err(LogError::corrupt(state_path, 0, "segments exist but the state file is missing"));
    }
    if !names.has_state && must_exist {
        return Err(LogError::corrupt(dir, 0, "this node created the replica, but its files are missing"));
    }
    let last_segment =
        LastSegment::read(state_file.file().map(Arc::as_ref), &state_path, BitErrors::Correct)?;
    // A log that was never written needs no sync, because `ReplicaRegistry::add` has synced its directory.
    let is_new = state_file.file().is_none_or(|file| must_exist && file.is_empty() && !has_data);
    if mode == OpenMode::Repairable {
        create_lost_segments(&*disk, dir, &state, &mut names)?;
    }
    let mut recovery = Recovery::new(disk, dir, config, state)?;
    recovery.accepts_corrupt_entries =
        matches!(mode, OpenMode::Repairable | OpenMode::Frozen { is_repairable: true, .. });
    recovery.load_compacted_prefix(&names)?;
    recovery.check_no_gap_at_log_start()?;
    recovery.select_current_segments(&names);
    recovery.known_synced = recovery.known_synced.max(last_segment.required_index(state.generation));
    if let Some(invalid) = recovery.scan_segments()? {
        recovery.truncate_if_torn(invalid)?;
    }
    recovery.check_reaches_synced_index()?;
    // A replica syncs its hard state no later than its first entry or snapshot. If the state is blank after
    // that, the disk has returned zeros for it, and the replica would forget its vote.
    let has_synced_data =
        recovery.known_synced > Index::ZERO || names.segments.iter().any(|(generation, _)| *generation > 0);
    let is_state_synced = recovery.config.fsync || matches!(mode, OpenMode::Frozen { fsync: true, .. });
    if must_exist && is_state_synced && state_file.is_blank() && has_synced_data {
        return Err(LogError::corrupt(
            state_path,
            0,
            "the log has synced entries, but its state reads as zeros",
        ));
    }
    if names.segments.iter().any(|(generation, first_index)| !state.has_segment(*generation, *first_index)) {
        // Sync the state before removing the segments that it excludes, because it may exist only in the page
        // cache.
        state_file.write(&state)?;
        state_file.prepare_sync().map_or(Ok(()), |file| file.sync())?;
    }
    recovery.remove_leftovers(&names)?;
    let snapshots = recovery.load_snapshots(&names.snapshots)?;
    recovery.into_log(state_file, last_segment, snapshots, is_new)
}

/// Creates an empty file for each closed segment that is missing but has an index file, for the repair to fill.
fn create_lost_segments(
    disk: &dyn Disk,
    dir: &str,
    state: &LogState,
    names: &mut DirListing,
) -> Result<(), LogError> {
    for id @ (generation, first_index) in names.index_files.iter().copied() {
        if let Err(position) = names.segments.binary_search(&id)
            && state.has_segment(generation, first_index)
            && names.segments.get(position).is_some_and(|(next, _)| *next == generation)
        {
            disk.create(dir, &segment::file_name(generation, first_index))?;
            names.segments.insert(position, id);
        }
    }
    Ok(())
}

/// Consecutive valid entries.
#[derive(Debug)]
pub(super) struct IntactRun {
    pub(super) last_index: Index,
    pub(super) offsets: Range<Offset>,
    pub(super) ends_at_invalid_data: bool,
}

/// Scans the log that `state` describes, up to its first missing or invalid entry. With `truncate`, also
/// removes everything from there on, even if it was synced.
pub(super) fn scan_intact_entries(
    disk: &Arc<dyn Disk>,
    dir: &str,
    state: LogState,
    truncate: bool,
) -> Result<IntactRun, LogError> {
    let mut recovery = Recovery::new(Arc::clone(disk), dir, Arc::default(), state)?;
    recovery.select_current_segments(&DirListing::read(&**disk, dir)?);
    let invalid = recovery.scan_segments()?;
    if let Some(invalid) = invalid.as_ref().filter(|_| truncate) {
        recovery.truncate_at(invalid.ordinal, invalid.position)?;
    }
    Ok(IntactRun {
        last_index: recovery.next_index.prev(),
        offsets: recovery.first_offset..recovery.end_offset,
        ends_at_invalid_data: invalid.is_some(),
    })
}

struct Recovery {
    disk: Arc<dyn Disk>,
    dir: Box<str>,
    config: Arc<LogConfig>,
    state: LogState,
    first_offset: Offset,
    /// The first index of each segment file to scan, ascending. Truncation removes elements.
    files: Vec<Index>,
    /// The first indexes of the segments that have an index file.
    indexed: BTreeSet<Index>,
    /// Those whose index file is invalid. It is removed only after the scan, because it may be the evidence of corruption.
    rejected_index_files: Vec<Index>,
    segments: Vec<Segment>,
    prefix: Option<Box<Prefix>>,
    terms: TermTable,
    next_index: Index,
    end_offset: Offset,
    last_term: Term,
    /// The highest index that anything on disk shows to have been synced.
    known_synced: Index,
    /// The first entry that a failed fsync may have left in the page cache only.
    rewrite_from: Index,
    accepts_corrupt_entries: bool,
    /// The entries that were accepted although they are corrupt.
    corrupt_entries: Vec<Index>,
    report: RecoveryReport,
}

impl Recovery {
    /// Initializes the scan from the snapshot before the first entry, if the log does not begin at index 1.
    fn new(
        disk: Arc<dyn Disk>,
        dir: &str,
        config: Arc<LogConfig>,
        state: LogState,
    ) -> Result<Recovery, LogError> {
        let before = state.first_index.prev();
        let mut terms = TermTable::default();
        let (mut first_offset, mut last_term) = (Offset::ZERO, Term::ZERO);
        if before > Index::ZERO {
            let base = snapshot::load(&*disk, dir, before).map_err(|error| match error {
                LogError::Disk(DiskError::NotFound { file }) => {
                    LogError::corrupt(file, 0, "the snapshot that precedes the first log entry is missing")
                }
                other => other,
            })?;
            terms.reset(before, base.term, base.next_offset);
            (first_offset, last_term) = (base.next_offset, base.term);
        }
        Ok(Recovery {
            disk,
            dir: dir.into(),
            config,
            state,
            first_offset,
            files: Vec::new(),
            indexed: BTreeSet::new(),
            rejected_index_files: Vec::new(),
            segments: Vec::new(),
            prefix: None,
            terms,
            next_index: state.first_index,
            end_offset: first_offset,
            last_term,
            known_synced: state.synced_through,
            rewrite_from: state.synced_through.next(),
            accepts_corrupt_entries: false,
            corrupt_entries: Vec::new(),
            report: RecoveryReport::default(),
        })
    }

    /// Loads the compacted prefix. Its manifest was published only after all its files were durable, so any
    /// defect is corruption and never a torn write.
    fn load_compacted_prefix(&mut self, names: &DirListing) -> Result<(), LogError> {
        if !names.has_manifest {
            return Ok(());
        }
        let manifest = Manifest::read(&*self.disk, &self.dir)?;
        let interval = self.config.index_interval_bytes;
        let prefix =
            Prefix::load(&self.disk, &self.dir, manifest, interval).map_err(|error| match error {
                LogError::Disk(DiskError::NotFound { file }) => {
                    LogError::corrupt(file, 0, "a compacted file is missing")
                }
                other => other,
            })?;
        self.terms.prepend(&prefix.manifest.terms, self.state.first_index.prev());
        self.prefix = Some(Box::new(prefix));
        Ok(())
    }

    /// Checks that the compacted prefix covers any offsets between the log start offset and the first entry.
    /// The state file stores both positions atomically, so a crash cannot explain a gap.
    fn check_no_gap_at_log_start(&self) -> Result<(), LogError> {
        let (log_start, first_offset) = (self.state.log_start, self.first_offset);
        let compacted_to = self.prefix.as_ref().map_or(Offset::ZERO, |prefix| prefix.manifest.up_to);
        if log_start.max(compacted_to) >= first_offset || is_injected(Mutant::MissingManifestIgnored) {
            return Ok(());
        }
        let reason = format!(
            "the manifest of the compacted offsets {log_start}..{first_offset} is missing or outdated"
        );
        Err(LogError::corrupt(format!("{}/{MANIFEST_FILE}", self.dir), 0, reason))
    }

    /// Selects the segments and index files that belong to the log according to the state file.
    fn select_current_segments(&mut self, names: &DirListing) {
        let state = self.state;
        let first_index_if_current = |(generation, first_index): &(u64, Index)| {
            state.has_segment(*generation, *first_index).then_some(*first_index)
        };
        self.files = names.segments.iter().filter_map(first_index_if_current).collect();
        self.indexed = names.index_files.iter().filter_map(first_index_if_current).collect();
        // An index file is created after its segment is synced and is removed before it. An index file
        // without its segment therefore shows that synced entries are missing.
        let without_segment = self.indexed.iter().rfind(|index| self.files.binary_search(index).is_err());
        self.known_synced = self.known_synced.max(without_segment.copied().unwrap_or(Index::ZERO));
    }

    /// Removes temporary files, and obsolete files whose removal a crash prevented or undid.
    fn remove_leftovers(&mut self, names: &DirListing) -> Result<(), LogError> {
        for (generation, first_index) in &names.segments {
            if !self.state.has_segment(*generation, *first_index) {
                self.disk.remove(&self.dir, &segment::file_name(*generation, *first_index))?;
                self.report.leftover_files += 1;
            }
        }
        for (generation, first_index) in &names.index_files {
            if !self.state.has_segment(*generation, *first_index)
                || names.segments.binary_search(&(*generation, *first_index)).is_err()
            {
                self.disk.remove(&self.dir, &index_file::file_name(*generation, *first_index))?;
            }
        }
        let mut current = self.prefix.as_ref().map(|prefix| prefix.file_names()).unwrap_or_default();
        current.extend(current.iter().map(|name| compaction::index_file_name(name)).collect::<Vec<_>>());
        let obsolete: Vec<&String> = names.compacted.iter().filter(|name| !current.contains(name)).collect();
        if !obsolete.is_empty() {
            // Make the current manifest durable first. A power failure could otherwise restore an older
            // manifest that needs these files.
            self.disk.sync_dir(&self.dir)?;
        }
        for name in obsolete.into_iter().chain(&names.temporary) {
            match self.disk.remove(&self.dir, name) {
                // A job that outlived the previous instance of this log has renamed the file since the
                // listing.
                Err(DiskError::NotFound { .. }) => {}
                removed => removed?,
            }
            self.report.leftover_files += 1;
        }
        Ok(())
    }

    /// Truncates the log before the invalid data if that is a torn write, and returns [`LogError::Corrupt`]
    /// otherwise. The module documentation describes the rule.
    fn truncate_if_torn(&mut self, invalid: InvalidData) -> Result<(), LogError> {
        let InvalidData { ordinal, position, reason, may_be_torn } = invalid;
        for at in ordinal..self.files.len() {
            let from = if at == ordinal { position } else { 0 };
            let synced_through = self.find_synced_index(self.files[at], from)?;
            self.known_synced = self.known_synced.max(synced_through);
        }
        let lost = self.next_index;
        if is_injected(Mutant::CorruptionTruncated) {
            self.known_synced = lost.prev();
            return self.truncate_at(ordinal, position);
        }
        let reason = if self.known_synced >= lost {
            format!(
                "{reason}, although entry {lost} had been synced (the log was synced through entry {})",
                self.known_synced
            )
        } else if !may_be_torn {
            format!("{reason}, and a torn write cannot explain this at entry {lost}")
        } else {
            return self.truncate_at(ordinal, position);
        };
        Err(LogError::corrupt(self.segment_path(self.files[ordinal]), position, reason))
    }

    /// Returns the highest `synced_through` in the valid entry headers from byte `from` of a segment file,
    /// whose other bytes may be arbitrary.
    fn find_synced_index(&self, first_index: Index, from: u64) -> Result<Index, LogError> {
        let file = self.open_file(first_index)?;
        let mut synced_through = Index::ZERO;
        search::visit_headers(&*file, self.segment_id(first_index), from, |_, header| {
            if header.index >= self.next_index {
                synced_through = synced_through.max(header.synced_through.min(header.index.prev()));
            }
            ControlFlow::<()>::Continue(())
        })?;
        Ok(synced_through)
    }

    /// Truncates the log at `position` of the segment at `ordinal`. Later segments are removed first, newest
    /// first, and so is this segment if it keeps no entry.
    fn truncate_at(&mut self, ordinal: usize, position: u64) -> Result<(), LogError> {
        let keeps_entries = self.segments.get(ordinal).is_some_and(|s| s.next_index > s.first_index);
        let kept = ordinal + usize::from(keeps_entries);
        for first_index in self.files.drain(kept..).rev() {
            if self.indexed.remove(&first_index) {
                self.disk.remove(&self.dir, &index_file::file_name(self.state.generation, first_index))?;
            }
            let name = segment::file_name(self.state.generation, first_index);
            self.report.truncated_bytes += self.disk.open(&self.dir, &name)?.len();
            self.disk.remove(&self.dir, &name)?;
        }
        self.segments.truncate(kept);
        self.disk.sync_dir(&self.dir)?;
        if keeps_entries {
            let file = self.open_file(self.files[ordinal])?;
            self.report.truncated_bytes += file.len() - position;
            file.truncate(position)?;
            file.sync()?;
        }
        Ok(())
    }

    /// Checks that the log reaches the highest synced index. A log without invalid bytes may still have lost
    /// whole entries or segments at its end.
    fn check_reaches_synced_index(&self) -> Result<(), LogError> {
        let last = self.next_index.prev();
        if self.known_synced > last {
            let reason =
                format!("log ends at entry {last}, but was synced through entry {}", self.known_synced);
            return Err(LogError::corrupt(self.dir.as_ref(), 0, reason));
        }
        Ok(())
    }

    /// Returns the snapshots that are valid and match the log's entries, and removes the others.
    fn load_snapshots(&mut self, indexes: &[Index]) -> Result<Vec<SnapshotMetadata>, LogError> {
        let mut valid_snapshots = Vec::new();
        let before = self.state.first_index.prev();
        for index in indexes.iter().rev() {
            let is_in_log = *index >= before && *index < self.next_index;
            // The replica starts from the newest snapshot. Scrubbing verifies large older ones.
            if is_in_log && !valid_snapshots.is_empty() {
                let size_bytes =
                    self.disk.open(&self.dir, &snapshot::file_name(*index)).map_or(0, |file| file.len());
                if size_bytes > crate::limits::SMALL_SNAPSHOT_BYTES_MAX {
                    valid_snapshots.push(SnapshotMetadata { index: *index, size_bytes });
                    continue;
                }
            }
            let loaded = if is_in_log { Some(snapshot::load(&*self.disk, &self.dir, *index)) } else { None };
            match loaded {
                Some(Ok(snapshot)) if self.terms.term_at(*index) == snapshot.term => {
                    valid_snapshots.push(SnapshotMetadata::from(&snapshot));
                }
                Some(Err(error)) if error.corrupt_file().is_none() => return Err(error),
                _ => {
                    self.disk.remove(&self.dir, &snapshot::file_name(*index))?;
                    self.report.leftover_files += 1;
                }
            }
        }
        valid_snapshots.reverse();
        Ok(valid_snapshots)
    }

    /// Builds the log from the recovered state. With fsync it also syncs the entries, because Raft treats all
    /// of them as persisted from now on.
    fn into_log(
        mut self,
        state_file: StateFile,
        last_segment: LastSegment,
        snapshots: Vec<SnapshotMetadata>,
        is_new: bool,
    ) -> Result<PartitionLog, LogError> {
        let last = self.next_index.prev();
        let newest = snapshots.last().map_or(Index::ZERO, |metadata| metadata.index);
        let hard = &mut self.state.hard;
        hard.commit = hard.commit.min(last).max(self.state.first_index.prev()).max(newest);
        if is_injected(Mutant::TailAssumedCommitted) {
            hard.commit = last;
        }
        if self.last_term > hard.term {
            // Entries of this term survived, but the hard state with this term did not. Its sync therefore
            // never completed, and no vote in this term was sent.
            hard.term = self.last_term;
            hard.vote = 0;
        }
        let stored_log_start = self.state.log_start;
        let oldest = match &self.prefix {
            Some(prefix) if prefix.manifest.up_to >= self.first_offset => {
                prefix.manifest.log_start.min(self.first_offset)
            }
            _ => self.first_offset,
        };
        self.state.log_start = stored_log_start.max(oldest).min(self.end_offset);
        let compacted = CompactedState::new(self.prefix, self.segments.first());
        let found = RecoveredSegments {
            generation: self.state.generation,
            segments: self.segments,
            next_index: self.next_index,
            first_offset: self.first_offset,
            end_offset: self.end_offset,
        };
        let dir = LogDir::new(self.disk, self.dir);
        let mut log = PartitionLog {
            segments: Segments::new(found, &dir)?,
            dir,
            config: self.config,
            state: StateStore::new(self.state, state_file, last_segment),
            terms: self.terms,
            write_times: Default::default(),
            tail: TailCache::default(),
            compacted,
            snapshots: Snapshots::new(snapshots),
            leftovers: Leftovers::new(),
            settled_through: Index(u64::MAX),
            postponed_sync: None,
            recovery: self.report,
        };
        if log.log_start() < stored_log_start {
            // Without fsync, a crash can lose records below the stored log start offset. New records will
            // reuse their offsets, so the lower value is stored to keep the next recovery from treating them
            // as deleted.
            log.write_state(log.state.get())?;
        }
        if log.config.fsync && !is_new {
            log.sync_recovered_entries(self.rewrite_from, &self.corrupt_entries)?;
        }
        log.assert_invariants();
        Ok(log)
    }

    fn segment_id(&self, first_index: Index) -> SegmentId {
        SegmentId { generation: self.state.generation, first_index }
    }

    fn open_file(&self, first_index: Index) -> Result<Arc<dyn DiskFile>, LogError> {
        Ok(self.disk.open(&self.dir, &segment::file_name(self.state.generation, first_index))?)
    }

    fn segment_path(&self, first_index: Index) -> String {
        format!("{}/{}", self.dir, segment::file_name(self.state.generation, first_index))
    }
}
