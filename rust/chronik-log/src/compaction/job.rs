//! The background job that runs one pass of a compaction, or a part of one. It is detached from the log: it reads only
//! data that no longer changes, and writes new files.
//!
//! A job first collects the keys of the dirty (not yet compacted) range, until its key map is full. It then copies the
//! log up to the last batch whose keys were collected, and omits the superseded records.

use std::sync::Arc;

use chronik_wire::batch::{BatchView, without_records};
use chronik_wire::types::Offset;

use super::AbortedRecords;
use super::filter::{AbortedRanges, BatchFilter, collect_keys};
use super::keys::{MapSize, NewestOffsets};
use super::manifest::{MANIFEST_FILE, Manifest};
use super::oversized::OversizedBatch;
use super::prefix::PrefixFile;
use super::sources::{NextEntry, SourceCursor, SourceFile};
use super::writer::{Destination, PrefixWriter};
use crate::disk::{Disk, TEMPORARY_SUFFIX};
use crate::entry::EntryHeader;
use crate::error::LogError;
use crate::limits::COMPACTION_IO_BYTES;
use crate::terms::TermStart;

/// The bounds of a pass, and the progress of its installed parts. It is not stored: after a restart, a new pass
/// begins at the start of the log.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pass {
    pub(crate) up_to: Offset,
    pub(crate) tombstones_below: Offset,
    /// The end of the last batch that was filtered.
    pub(crate) filtered_to: Offset,
    /// The end of the last batch that was retained. The files below it are final.
    pub(crate) retained_to: Offset,
    /// The first tombstone or transaction marker that was retained.
    pub(crate) removable_from: Option<Offset>,
    /// Whether a batch was retained because it cannot be rewritten.
    pub(crate) has_unfiltered: bool,
}

/// The state of the log that a job needs, captured when the job is created.
pub(crate) struct CompactionInput {
    pub(crate) to: Arc<Destination>,
    pub(crate) generation: u64,
    pub(crate) pass: Pass,
    /// If the pass may be installed in parts, the number that makes the names of this job's files unique.
    pub(crate) part_id: Option<Offset>,
    pub(crate) map_size: MapSize,
    pub(crate) log_start: Offset,
    pub(crate) current: Option<Manifest>,
    pub(crate) aborted: Vec<AbortedRecords>,
    /// The files of the compacted prefix that the pass has not replaced yet, then the segments, in offset order.
    pub(crate) sources: Vec<SourceFile>,
    /// The index of the first segment in `sources`. The keys in the earlier files are already unique.
    pub(crate) first_dirty: usize,
    pub(crate) terms: Vec<TermStart>,
}

/// The result of one [`CompactionJob::step`].
#[derive(Debug)]
pub enum CompactionProgress {
    /// The job needs more steps.
    Working,
    /// The new files and their manifest are synced.
    /// [`finish_compaction`](crate::PartitionLog::finish_compaction) installs them.
    Done(CompactionDone),
}

/// A new compacted prefix that is ready to be installed.
#[derive(Debug)]
pub struct CompactionDone {
    pub(crate) generation: u64,
    pub(crate) manifest: Manifest,
    /// The files that the job wrote. Any other file of the manifest belongs to the current prefix.
    pub(crate) files: Vec<PrefixFile>,
    /// The id of the prefix that the job read.
    pub(crate) replaces: Option<(Offset, Offset)>,
    /// The pass, if it needs another part.
    pub(crate) unfinished: Option<Pass>,
}

impl CompactionDone {
    /// Whether this is a whole pass or its last part.
    pub fn ends_pass(&self) -> bool {
        self.unfinished.is_none()
    }
}

enum Stage {
    Start,
    CollectKeys { collected_to: Offset },
    Copy(Box<PrefixWriter>),
    Finished,
}

/// A compaction in progress. It may be dropped at any time; its files are then removed when the log is next
/// opened.
pub struct CompactionJob {
    input: CompactionInput,
    pass: Pass,
    stage: Stage,
    newest: NewestOffsets,
    oversized: Option<OversizedBatch>,
    aborted: AbortedRanges,
    cursor: SourceCursor,
    /// The last batch that was filtered, if none of its records was retained.
    last_removed: Option<(EntryHeader, BatchView)>,
    read_bytes: u64,
    total_read_bytes: u64,
    written_bytes: u64,
}

impl std::fmt::Debug for CompactionJob {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "CompactionJob({}: {:?})", self.input.to.dir, self.pass)
    }
}

impl CompactionJob {
    pub(crate) fn new(input: CompactionInput) -> CompactionJob {
        let reads = input.sources.iter().chain(&input.sources[input.first_dirty..]);
        CompactionJob {
            total_read_bytes: reads.map(|source| source.size_bytes).sum(),
            pass: input.pass,
            input,
            stage: Stage::Start,
            newest: NewestOffsets::default(),
            oversized: None,
            aborted: AbortedRanges::default(),
            cursor: SourceCursor::default(),
            last_removed: None,
            read_bytes: 0,
            written_bytes: 0,
        }
    }

    /// Returns the memory that a new job will use in addition to its current batch.
    pub fn memory_bytes(&self) -> usize {
        self.input.map_size.bytes() + size_of_val(&*self.input.aborted) + 4 * COMPACTION_IO_BYTES
    }

    /// Returns the number of bytes read, skipped and written so far.
    pub fn processed_bytes(&self) -> u64 {
        self.read_bytes + self.written_bytes
    }

    /// Returns the progress as `(bytes read, total bytes to read)`. The total counts the
    /// dirty segments twice, because they are read once for their keys and once to be copied.
    pub fn read_and_total_bytes(&self) -> (u64, u64) {
        (self.read_bytes, self.total_read_bytes)
    }

    /// Runs the job until it is done or has read and written at least `bytes` more bytes, always finishing
    /// the current batch. Blocks on the disk, and yields the CPU between reads, writes and groups of records.
    ///
    /// # Errors
    /// [`LogError::Corrupt`] if the log is corrupt, and [`LogError::DiskFull`] if there is no space for the
    /// new files. Any error ends the job and removes the files that it wrote.
    pub fn step(&mut self, bytes: u64) -> Result<CompactionProgress, LogError> {
        let result = self.run_step(bytes);
        if !matches!(result, Ok(CompactionProgress::Working))
            && let Stage::Copy(writer) = std::mem::replace(&mut self.stage, Stage::Finished)
        {
            // After a success, the result has taken the files.
            writer.discard();
        }
        result
    }

    fn run_step(&mut self, bytes: u64) -> Result<CompactionProgress, LogError> {
        let target_bytes = self.processed_bytes().saturating_add(bytes);
        while self.processed_bytes() < target_bytes {
            match self.stage {
                Stage::Start => {
                    self.newest = NewestOffsets::with_size(self.input.map_size);
                    self.aborted = AbortedRanges::new(std::mem::take(&mut self.input.aborted));
                    self.stage = Stage::CollectKeys { collected_to: Offset::ZERO };
                }
                Stage::CollectKeys { collected_to } => self.collect_next_keys(collected_to)?,
                Stage::Copy(_) => {
                    if let Some(done) = self.copy_next_batch()? {
                        return Ok(CompactionProgress::Done(done));
                    }
                }
                Stage::Finished => break,
            }
        }
        Ok(CompactionProgress::Working)
    }

    fn read_next(&mut self, first_source: usize) -> Result<NextEntry, LogError> {
        let CompactionInput { to, sources, .. } = &self.input;
        let next = self.cursor.read_next(&*to.disk, &to.dir, &sources[first_source..], self.pass.up_to)?;
        self.read_bytes += match &next {
            NextEntry::Batch(header, _) => header.stored_bytes(),
            NextEntry::Skipped(bytes) => *bytes,
            NextEntry::NextFile(_) | NextEntry::End => 0,
        };
        Ok(next)
    }

    /// Reads the next entry and, if it is a batch, collects its keys.
    fn collect_next_keys(&mut self, collected_to: Offset) -> Result<(), LogError> {
        match self.read_next(self.input.first_dirty)? {
            NextEntry::Batch(header, batch) if header.next_offset() > self.input.log_start => {
                let records = batch.header().record_count as usize;
                if !self.newest.is_empty() && !self.newest.has_capacity_for(records) {
                    self.end_pass_at(collected_to);
                } else if collect_keys(&mut self.newest, &self.aborted, &batch) {
                    self.stage = Stage::CollectKeys { collected_to: header.next_offset() };
                } else {
                    self.oversized = Some(OversizedBatch::new(batch));
                    self.end_pass_at(header.next_offset());
                }
            }
            NextEntry::End => self.begin_copy(),
            _ => {}
        }
        Ok(())
    }

    /// This may also shorten a pass with installed parts, which were filtered with more keys.
    fn end_pass_at(&mut self, end: Offset) {
        self.pass.up_to = end;
        self.pass.tombstones_below = self.pass.tombstones_below.min(end);
        self.begin_copy();
    }

    fn begin_copy(&mut self) {
        let id = (self.pass.up_to, self.input.part_id.unwrap_or(self.pass.tombstones_below));
        self.cursor = SourceCursor::default();
        self.stage = Stage::Copy(Box::new(PrefixWriter::new(Arc::clone(&self.input.to), id)));
    }

    /// Reads the next entry and, if it is a batch, copies its retained records. Returns the result at the end of the
    /// pass or its part.
    fn copy_next_batch(&mut self) -> Result<Option<CompactionDone>, LogError> {
        let next = self.read_next(0)?;
        let CompactionJob {
            stage: Stage::Copy(writer), input, pass, newest, oversized, aborted, cursor, ..
        } = self
        else {
            return Ok(None);
        };
        let may_end_part =
            input.part_id.is_some() && pass.filtered_to > input.pass.filtered_to.max(input.log_start);
        match next {
            NextEntry::Batch(header, batch) => {
                let up_to = pass.up_to;
                let mut is_superseded = |key, offset| {
                    if let Some(oversized) = oversized.as_mut().filter(|batch| !batch.is_loaded(offset)) {
                        let following = batches_after(cursor.fork(), input, up_to);
                        oversized.load(newest, offset, std::iter::once(batch.clone()).chain(following));
                    }
                    newest.is_superseded(key, offset)
                };
                let mut filter = BatchFilter {
                    is_superseded: &mut is_superseded,
                    aborted,
                    tombstones_below: pass.tombstones_below,
                    log_start: input.log_start,
                    follows_unfiltered: pass.has_unfiltered,
                };
                pass.filtered_to = header.next_offset();
                self.last_removed = None;
                if let Some(retained) = filter.filter_batch(&batch) {
                    self.written_bytes += writer.write(&header, retained.batch)?;
                    pass.retained_to = pass.filtered_to;
                    pass.removable_from = pass.removable_from.or(retained.first_removable);
                    pass.has_unfiltered |= retained.is_unfiltered;
                } else {
                    self.last_removed = Some((header, batch));
                }
                return Ok(None);
            }
            NextEntry::NextFile(bytes) if may_end_part && !writer.has_space(bytes) => {}
            NextEntry::NextFile(_) | NextEntry::Skipped(_) => return Ok(None),
            NextEntry::End if pass.filtered_to == pass.up_to => {}
            NextEntry::End => {
                let reason = format!("no batch ends at the compaction end offset {}", pass.up_to);
                return Err(LogError::corrupt(&*input.to.dir, 0, reason));
            }
        }
        finish(input, *pass, self.last_removed.take(), writer).map(Some)
    }
}

/// Reads ahead. An error only ends the batches, and the job reports it when it gets there itself.
fn batches_after(
    mut cursor: SourceCursor,
    CompactionInput { to, sources, .. }: &CompactionInput,
    up_to: Offset,
) -> impl Iterator<Item = BatchView> {
    std::iter::from_fn(move || {
        loop {
            match cursor.read_next(&*to.disk, &to.dir, sources, up_to).ok()? {
                NextEntry::Batch(_, batch) => return Some(batch),
                NextEntry::End => return None,
                NextEntry::Skipped(_) | NextEntry::NextFile(_) => {}
            }
        }
    })
}

/// Completes the job's files and writes their manifest.
fn finish(
    input: &CompactionInput,
    pass: Pass,
    last_removed: Option<(EntryHeader, BatchView)>,
    writer: &mut PrefixWriter,
) -> Result<CompactionDone, LogError> {
    let Destination { disk, dir, .. } = &*input.to;
    let ends_prefix = input.current.as_ref().is_none_or(|current| pass.filtered_to >= current.up_to);
    if let Some((header, batch)) = last_removed.filter(|_| ends_prefix) {
        if pass.filtered_to < pass.up_to {
            // The next part removes the empty batch again, so it must not be in a final file.
            writer.close_file()?;
        }
        let empty =
            without_records(&batch).map_err(|error| LogError::corrupt(&**dir, 0, error.to_string()))?;
        writer.write(&header, empty)?;
    }
    writer.close_file()?;
    let manifest = build_manifest(input, pass, writer.files());
    write_manifest(&**disk, dir, &job_manifest_name(&manifest), &manifest)?;
    Ok(CompactionDone {
        generation: input.generation,
        replaces: input.current.as_ref().map(Manifest::id),
        unfinished: (manifest.id() != (pass.up_to, pass.tombstones_below)).then_some(pass),
        files: writer.take_files(),
        manifest,
    })
}

/// Returns the current manifest, with the `written` files in the place of those that the job has filtered.
fn build_manifest(input: &CompactionInput, pass: Pass, written: &[PrefixFile]) -> Manifest {
    let current = input.current.as_ref();
    let (compacted_to, tombstones_below) = current.map(Manifest::id).unwrap_or_default();
    let up_to = compacted_to.max(pass.filtered_to);
    let old = current.into_iter().flat_map(|current| current.files.iter().copied());
    let before = old.clone().filter(|file| file.base_offset < input.pass.retained_to);
    let after = old.filter(|file| file.base_offset >= pass.filtered_to);
    // Only a lower bound is known for the files that were not read.
    let removable_after =
        current.and_then(|current| current.removable_from).map(|first| first.max(pass.filtered_to));
    Manifest {
        up_to,
        tombstones_below: tombstones_below.max(pass.tombstones_below.min(pass.filtered_to)),
        log_start: input.log_start,
        removable_from: pass.removable_from.or(removable_after.filter(|first| *first < up_to)),
        terms: input.terms.iter().copied().filter(|term| term.start_offset < up_to).collect(),
        files: before.chain(written.iter().map(|file| file.metadata)).chain(after).collect(),
    }
}

/// Writes and syncs a manifest under the temporary name `name`. It takes effect only when it is renamed;
/// until then, opening the log removes it.
pub(crate) fn write_manifest(
    disk: &dyn Disk,
    dir: &str,
    name: &str,
    manifest: &Manifest,
) -> Result<(), LogError> {
    let file = disk.create_or_replace(dir, name)?;
    let written = file.append(&[manifest.encode()]).and_then(|_| file.sync());
    if let Err(error) = written {
        // A file that cannot be removed now is removed when the log is next opened.
        let _ = disk.remove(dir, name);
        return Err(error.into());
    }
    Ok(())
}

/// Returns the temporary name for a job's manifest. The name includes the prefix id because the log may write
/// another temporary manifest at the same time.
pub(crate) fn job_manifest_name(manifest: &Manifest) -> String {
    format!("{MANIFEST_FILE}-{}-{}{TEMPORARY_SUFFIX}", manifest.up_to.0, manifest.tombstones_below.0)
}
