//! Opening a log: segments are taken as their index files describe them, and what those lack is read.
//!
//! An index file vouches that what it describes was durable to the last byte; a job reads that later, beside the log.
//! Without one, indexes and term table are rebuilt from the entries. The one question that
//! matters then is what to do with bytes that are no valid entry. If anything proves that the entry that belongs
//! there was synced once, it was promised: [`LogError::Corrupt`]. The proof is a number that the state file and
//! every later entry carry: the index up to which the log was known to be synced when they were written.
//!
//! Nothing says so of the entries of the last sync, and they may be all that was acknowledged. But a power cut
//! leaves traces of its own: a file that ends too early, or a sector that reads as zeros. Only such bytes are a
//! torn tail, and the log is cut before them; any other damage is [`LogError::Corrupt`], too. What remains is
//! damage to the last sync that looks like a lost sector.
//!
//! A missing file is corruption too. The state file names the first entry and the [last segment](crate::last_segment),
//! and only a compacted prefix explains a log start offset below the first entry. Leftovers are removed only after the
//! log has proved complete, because the files of a corrupt log may be the last copy of its records.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::Offset;

use super::compacted::CompactedState;
use super::dir::LogDir;
use super::leftovers::Leftovers;
use super::recovery_report::RecoveryReport;
use super::segments::{RecoveredSegments, Segments};
use super::snapshots::Snapshots;
use super::state_store::StateStore;
use super::{PartitionLog, torn_write};
use crate::compaction::{self, MANIFEST_FILE, Manifest, Prefix};
use crate::config::LogConfig;
use crate::dir_listing::DirListing;
use crate::disk::{Disk, DiskError, DiskFile};
use crate::entry::{ENTRY_HEADER_BYTES, EntryHeader};
use crate::error::LogError;
use crate::index_file::{self, SegmentSummary};
use crate::last_segment::LastSegment;
use crate::limits::SCAN_WINDOW_BYTES;
use crate::reader::{ReadFault, SegmentReader};
use crate::search;
use crate::segment::{self, Segment};
use crate::segment_header::{SEGMENT_HEADER_BYTES, SegmentHeader, SegmentId};
use crate::snapshot::{self, SnapshotMetadata};
use crate::sparse_index::SparseIndex;
use crate::state::{LogState, STATE_FILE, StateFile};
use crate::tail::TailCache;
use crate::terms::TermTable;
use crate::{Index, Term};

impl PartitionLog {
    /// Opens the log in directory `dir`, recovering what is there. Nothing is created before the first write.
    ///
    /// The log may be [dirty](Self::dirty) then: what it says was read, and a power cut may still take the vote in it
    /// back.
    ///
    /// A torn tail that was never synced is cut. [`LogError::Corrupt`] if bytes that were synced are damaged
    /// or missing: then the log must be fetched from the peers.
    pub fn open(disk: Arc<dyn Disk>, dir: &str, config: Arc<LogConfig>) -> Result<PartitionLog, LogError> {
        recover(disk, dir, config, false)
    }

    /// Opens a log that is [registered](crate::ReplicaRegistry::add). As [`open`](Self::open), but a missing directory
    /// or state file is [`LogError::Corrupt`].
    pub fn open_existing(
        disk: Arc<dyn Disk>,
        dir: &str,
        config: Arc<LogConfig>,
    ) -> Result<PartitionLog, LogError> {
        recover(disk, dir, config, true)
    }
}

/// Where the entries end that can be used, and why.
struct InvalidData {
    ordinal: usize,
    position: u64,
    reason: &'static str,
    /// Whether a power cut before the sync may have left this.
    may_be_torn: bool,
}

fn recover(
    disk: Arc<dyn Disk>,
    dir: &str,
    config: Arc<LogConfig>,
    must_exist: bool,
) -> Result<PartitionLog, LogError> {
    let names = match DirListing::read(&*disk, dir) {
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
    let last_segment = LastSegment::read(state_file.file().map(Arc::as_ref), &state_path)?;
    // Registration has already synced the directory of a log that was never written.
    let is_new = state_file.file().is_none_or(|file| must_exist && file.is_empty() && !has_data);
    let mut recovery = Recovery::new(disk, dir, config, state)?;
    recovery.load_prefix(&names)?;
    recovery.check_start()?;
    recovery.list_segments(&names);
    recovery.known_synced = recovery.known_synced.max(last_segment.required_index(state.generation));
    if let Some(invalid) = recovery.scan()? {
        recovery.truncate_if_torn(invalid)?;
    }
    recovery.check_complete()?;
    if names.segments.iter().any(|(generation, first_index)| !state.has_segment(*generation, *first_index)) {
        // The state that does without them may be in the page cache alone.
        state_file.write(&state)?;
        state_file.prepare_sync().map_or(Ok(()), |file| file.sync())?;
    }
    recovery.remove_leftovers(&names)?;
    let snapshots = recovery.load_snapshots(&names.snapshots)?;
    recovery.finish(state_file, last_segment, snapshots, is_new)
}

/// Consecutive valid entries.
#[derive(Debug)]
pub(super) struct IntactRun {
    pub(super) last_index: Index,
    pub(super) offsets: Range<Offset>,
}

/// Reads the log that `state` describes up to its first missing or invalid entry. With `cut`, removes all that follows,
/// whether it was synced or not.
pub(super) fn scan_intact_run(
    disk: &Arc<dyn Disk>,
    dir: &str,
    state: LogState,
    truncate: bool,
) -> Result<IntactRun, LogError> {
    let mut recovery = Recovery::new(Arc::clone(disk), dir, Arc::default(), state)?;
    recovery.list_segments(&DirListing::read(&**disk, dir)?);
    if let Some(invalid) = recovery.scan()?.filter(|_| truncate) {
        recovery.truncate_at(invalid.ordinal, invalid.position)?;
    }
    Ok(IntactRun {
        last_index: recovery.next_index.prev(),
        offsets: recovery.first_offset..recovery.end_offset,
    })
}

struct Recovery {
    disk: Arc<dyn Disk>,
    dir: Box<str>,
    config: Arc<LogConfig>,
    state: LogState,
    first_offset: Offset,
    /// Segment files to scan, by first index; shrinks when damage is cut.
    files: Vec<Index>,
    /// Those of them that have an index file.
    indexed: BTreeSet<Index>,
    segments: Vec<Segment>,
    prefix: Option<Box<Prefix>>,
    terms: TermTable,
    next_index: Index,
    end_offset: Offset,
    last_term: Term,
    /// Largest index that anything on disk says was synced.
    known_synced: Index,
    /// First entry that a sync which failed may have left in the page cache and not on the disk.
    rewrite_from: Index,
    report: RecoveryReport,
}

impl Recovery {
    /// Sets out from the entry before the log.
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
            segments: Vec::new(),
            prefix: None,
            terms,
            next_index: state.first_index,
            end_offset: first_offset,
            last_term,
            known_synced: state.synced_through,
            rewrite_from: state.synced_through.next(),
            report: RecoveryReport::default(),
        })
    }

    /// Reads the compacted prefix back. Its manifest got its name when all of it was durable, so anything that is wrong
    /// with it is damage.
    fn load_prefix(&mut self, names: &DirListing) -> Result<(), LogError> {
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

    /// The log start offset and the first index are written together, so the records between them must be in the
    /// compacted prefix.
    fn check_start(&self) -> Result<(), LogError> {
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

    /// Lists the segments that count, and their index files.
    fn list_segments(&mut self, names: &DirListing) {
        let state = self.state;
        let first_index_if_current = |(generation, first_index): &(u64, Index)| {
            state.has_segment(*generation, *first_index).then_some(*first_index)
        };
        self.files = names.segments.iter().filter_map(first_index_if_current).collect();
        self.indexed = names.index_files.iter().filter_map(first_index_if_current).collect();
        // An index file is created after its segment is synced, and is removed before it.
        let without_segment = self.indexed.iter().rfind(|index| self.files.binary_search(index).is_err());
        self.known_synced = self.known_synced.max(without_segment.copied().unwrap_or(Index::ZERO));
    }

    /// Repeats removals that a crash may have undone.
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
            // They may be those of the manifest that a power cut would bring back.
            self.disk.sync_dir(&self.dir)?;
        }
        for name in obsolete.into_iter().chain(&names.temporary) {
            match self.disk.remove(&self.dir, name) {
                // The last job of a log that was closed has given it its name.
                Err(DiskError::NotFound { .. }) => {}
                removed => removed?,
            }
            self.report.leftover_files += 1;
        }
        Ok(())
    }

    /// Takes a segment as its index file describes it: all of it, or its beginning. `None` if there is no index file,
    /// or it is not this segment's: then the segment has to be read.
    fn load_indexed_segment(
        &mut self,
        first_index: Index,
        file: &dyn DiskFile,
    ) -> Result<Option<Segment>, LogError> {
        if !self.indexed.contains(&first_index) {
            return Ok(None);
        }
        let expected = self.expected_header(first_index);
        let name = index_file::file_name(self.state.generation, first_index);
        let may_grow = |summary: &SegmentSummary| {
            self.files.last() == Some(&first_index) || file.len() > summary.size_bytes
        };
        if let Some((summary, points, index_file)) =
            index_file::load(&self.disk, &self.dir, name.clone(), self.id(first_index))?
            && summary.header == expected
            && (is_injected(Mutant::IndexFileUnverified) || summary.matches_start_of_file(file)?)
            && let Some(index) = if may_grow(&summary) {
                SparseIndex::load_into_memory(&index_file)
            } else {
                Some(SparseIndex::backed_by_file(points, index_file))
            }
        {
            let segment = Segment::from_summary(&summary, index).following(self.segments.last());
            for start in &summary.terms {
                self.terms.record_entry(start.term, start.first_index, start.start_offset);
                self.last_term = start.term;
            }
            self.next_index = segment.next_index;
            self.end_offset = segment.end_offset;
            self.state.synced_through = self.state.synced_through.max(segment.last_index());
            self.known_synced = self.known_synced.max(segment.last_index());
            self.rewrite_from = self.rewrite_from.max(segment.next_index);
            self.report.skipped_segments += 1;
            return Ok(Some(segment));
        }
        self.report.rejected_index_files += 1;
        self.indexed.remove(&first_index);
        self.disk.remove(&self.dir, &name)?;
        Ok(None)
    }

    fn expected_header(&self, first_index: Index) -> SegmentHeader {
        SegmentHeader {
            first_index,
            base_offset: self.end_offset,
            previous_term: self.last_term,
            generation: self.state.generation,
        }
    }

    /// Reads all segments up to the first damage.
    fn scan(&mut self) -> Result<Option<InvalidData>, LogError> {
        for ordinal in 0..self.files.len() {
            if let Some(invalid) = self.scan_segment(ordinal)? {
                return Ok(Some(invalid));
            }
        }
        Ok(None)
    }

    /// Reads one segment, up to the first damage.
    fn scan_segment(&mut self, ordinal: usize) -> Result<Option<InvalidData>, LogError> {
        let first_index = self.files[ordinal];
        let invalid_at =
            |position, reason, may_be_torn| Ok(Some(InvalidData { ordinal, position, reason, may_be_torn }));
        if first_index != self.next_index {
            return invalid_at(0, "segment is not contiguous with the previous segment", true);
        }
        let file = self.open_file(first_index)?;
        let mut reader =
            SegmentReader::new(Arc::clone(&file), self.id(first_index), file.len(), SCAN_WINDOW_BYTES);
        let mut segment = match self.load_indexed_segment(first_index, &*file)? {
            Some(described) => described,
            None => {
                let header = match reader.read_bytes(0, SEGMENT_HEADER_BYTES) {
                    Ok(bytes) => SegmentHeader::decode(&bytes),
                    Err(fault) => Err(self.invalid_data_reason(fault)?),
                };
                match header {
                    Err(reason) => {
                        return invalid_at(
                            0,
                            reason,
                            torn_write::may_be_torn(&*file, 0, SEGMENT_HEADER_BYTES as u64)?,
                        );
                    }
                    Ok(header) if header != self.expected_header(first_index) => {
                        return invalid_at(0, "header belongs to a different segment", false);
                    }
                    Ok(_) => Segment::new(first_index, self.end_offset).following(self.segments.last()),
                }
            }
        };
        let mut invalid = None;
        loop {
            let position = segment.size_bytes;
            match self.scan_entry(&mut reader, position) {
                Ok(None) => break,
                Ok(Some(header)) => {
                    segment.record_entry(&header, self.config.index_interval_bytes);
                    self.terms.record_entry(header.term, header.index, header.base_offset);
                    self.next_index = segment.next_index;
                    self.end_offset = segment.end_offset;
                    self.last_term = header.term;
                    self.known_synced = self.known_synced.max(header.synced_through);
                    // What was written without fsync was never taken for clean by a failed one.
                    let skip_through =
                        if header.written_with_fsync { header.synced_through } else { header.index };
                    self.rewrite_from = self.rewrite_from.max(skip_through.next());
                }
                Err(fault) => {
                    let reason = self.invalid_data_reason(fault)?;
                    let stored_bytes = match reader.header(position) {
                        Ok(Some(header)) => header.stored_bytes(),
                        _ => ENTRY_HEADER_BYTES as u64,
                    };
                    invalid = invalid_at(
                        position,
                        reason,
                        torn_write::may_be_torn(&*file, position, stored_bytes)?,
                    )?;
                    break;
                }
            }
        }
        if segment.next_index == first_index && invalid.is_none() {
            invalid = invalid_at(segment.size_bytes, "segment has no entries", true)?;
        }
        self.segments.push(segment);
        Ok(invalid)
    }

    /// The next entry, if it is whole and follows the one before.
    fn scan_entry(
        &self,
        reader: &mut SegmentReader,
        position: u64,
    ) -> Result<Option<EntryHeader>, ReadFault> {
        let Some(header) = reader.header(position)? else { return Ok(None) };
        let follows = header.index == self.next_index
            && header.base_offset == self.end_offset
            && header.term >= self.last_term
            && header.synced_through < header.index;
        if !follows {
            return Err(ReadFault::Corrupt("entry is not contiguous with the previous entry"));
        }
        reader.data(position, &header)?;
        Ok(Some(header))
    }

    fn invalid_data_reason(&self, fault: ReadFault) -> Result<&'static str, LogError> {
        match fault {
            ReadFault::Corrupt(reason) => Ok(reason),
            ReadFault::Disk(error) => Err(error.into()),
        }
    }

    /// Cuts the log before the damage, unless the entry that belongs there may have been synced once.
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
        Err(LogError::corrupt(self.path(self.files[ordinal]), position, reason))
    }

    /// The largest synced index that any entry header says, in the rest of a file that may hold anything.
    fn find_synced_index(&self, first_index: Index, from: u64) -> Result<Index, LogError> {
        let file = self.open_file(first_index)?;
        let mut synced_through = Index::ZERO;
        search::visit_headers(&*file, self.id(first_index), from, |_, header| {
            if header.index >= self.next_index {
                synced_through = synced_through.max(header.synced_through.min(header.index.prev()));
            }
            ControlFlow::<()>::Continue(())
        })?;
        Ok(synced_through)
    }

    /// Removes the segments behind the damage, newest first, then cuts the damaged one.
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

    /// A log that ends cleanly may still have lost its end.
    fn check_complete(&self) -> Result<(), LogError> {
        let last = self.next_index.prev();
        if self.known_synced > last {
            let reason =
                format!("log ends at entry {last}, but was synced through entry {}", self.known_synced);
            return Err(LogError::corrupt(self.dir.as_ref(), 0, reason));
        }
        Ok(())
    }

    /// The snapshots that agree with the log; the others are removed.
    fn load_snapshots(&mut self, indexes: &[Index]) -> Result<Vec<SnapshotMetadata>, LogError> {
        let mut valid_snapshots = Vec::new();
        let before = self.state.first_index.prev();
        for index in indexes {
            let is_in_log = *index >= before && *index < self.next_index;
            let loaded = if is_in_log { Some(snapshot::load(&*self.disk, &self.dir, *index)) } else { None };
            match loaded {
                Some(Ok(snapshot)) if self.terms.term_at(*index) == snapshot.term => {
                    valid_snapshots.push(SnapshotMetadata::from(&snapshot));
                }
                Some(Err(error)) if !matches!(error, LogError::Corrupt { .. }) => return Err(error),
                _ => {
                    self.disk.remove(&self.dir, &snapshot::file_name(*index))?;
                    self.report.leftover_files += 1;
                }
            }
        }
        Ok(valid_snapshots)
    }

    /// Makes durable what was read, since Raft counts everything in the log as persisted from now on.
    fn finish(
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
            // Entries of that term survived and the term itself did not, so neither was synced, nor was a vote.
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
            tail: TailCache::default(),
            compacted,
            snapshots: Snapshots::new(snapshots),
            leftovers: Leftovers::new(),
            settled_through: Index(u64::MAX),
            recovery: self.report,
        };
        if log.log_start() < stored_log_start {
            // The records up to there were lost without fsync. New ones will take their offsets, and the next opening
            // must not take those for deleted.
            log.write_state(log.state.get())?;
        }
        if log.config.fsync && !is_new {
            log.sync_recovered_entries(self.rewrite_from)?;
        }
        Ok(log)
    }

    fn id(&self, first_index: Index) -> SegmentId {
        SegmentId { generation: self.state.generation, first_index }
    }

    fn open_file(&self, first_index: Index) -> Result<Arc<dyn DiskFile>, LogError> {
        Ok(self.disk.open(&self.dir, &segment::file_name(self.state.generation, first_index))?)
    }

    fn path(&self, first_index: Index) -> String {
        format!("{}/{}", self.dir, segment::file_name(self.state.generation, first_index))
    }
}
