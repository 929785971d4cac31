//! The background job that runs a compaction. It is detached from the log: it reads only data that no longer
//! changes, and writes new files.
//!
//! Each pass has two stages. It first collects the keys of the dirty (not yet compacted) range, up to
//! `COMPACTION_KEYS_MAX` of them. It then copies the log up to the last batch whose keys were collected, and
//! omits the superseded records. The output of one pass is the compacted input of the next.

use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::batch::BatchView;
use chronik_wire::types::Offset;

use super::CompactionPlan;
use super::filter::{AbortedRanges, BatchFilter, collect_keys};
use super::keys::NewestOffsets;
use super::manifest::{MANIFEST_FILE, Manifest, PrefixId, file_name, segment_id};
use super::prefix::PrefixFile;
use super::writer::PrefixWriter;
use super::yielding::yield_cpu;
use crate::disk::Disk;
use crate::entry::{EntryHeader, EntryKind};
use crate::error::LogError;
use crate::limits::{COMPACTION_KEYS_MAX, SCAN_WINDOW_BYTES};
use crate::reader::{ReadFault, SegmentReader};
use crate::segment_header::{SEGMENT_HEADER_BYTES, SegmentId};
use crate::snapshot::TEMPORARY_SUFFIX;
use crate::terms::TermStart;

/// An input file of a job: a segment or a file of a compacted prefix.
#[derive(Clone, Debug)]
pub(crate) struct SourceFile {
    pub(crate) name: String,
    pub(crate) id: SegmentId,
    /// The number of bytes to read, fixed when the source is listed.
    pub(crate) size_bytes: u64,
    /// Whether the file belongs to a compacted prefix.
    pub(crate) compacted: bool,
}

/// The state of the log that a job needs, captured when the job is created.
pub(crate) struct CompactionInput {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: Box<str>,
    pub(crate) generation: u64,
    pub(crate) plan: CompactionPlan,
    pub(crate) log_start: Offset,
    /// The offset below which the log is already compacted.
    pub(crate) compacted_to: Offset,
    pub(crate) aborted: AbortedRanges,
    /// The files of the compacted prefix, then the segments, in offset order.
    pub(crate) sources: Vec<SourceFile>,
    pub(crate) terms: Vec<TermStart>,
    pub(crate) index_interval_bytes: u32,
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
    pub(crate) files: Vec<PrefixFile>,
}

enum Stage {
    CollectKeys,
    Copy { writer: Box<PrefixWriter>, pass_end: Offset },
    Finished,
}

/// A compaction in progress. It may be dropped at any time; its files are then removed when the log is next
/// opened.
pub struct CompactionJob {
    input: CompactionInput,
    stage: Stage,
    newest: NewestOffsets,
    cursor: SourceCursor,
    /// The end offset of the last batch whose keys were collected.
    keys_collected_to: Offset,
    /// The files that the previous pass of this job wrote.
    intermediate_files: Vec<String>,
    processed_bytes: u64,
}

impl std::fmt::Debug for CompactionJob {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "CompactionJob({}: up to {})", self.input.dir, self.input.plan.up_to)
    }
}

/// The job's read position in its source files.
#[derive(Default)]
struct SourceCursor {
    source_index: usize,
    position: u64,
    reader: Option<SegmentReader>,
}

impl CompactionJob {
    pub(crate) fn new(input: CompactionInput) -> CompactionJob {
        let keys_collected_to = input.compacted_to;
        CompactionJob {
            cursor: SourceCursor::at_first_segment(&input.sources),
            input,
            stage: Stage::CollectKeys,
            newest: NewestOffsets::default(),
            keys_collected_to,
            intermediate_files: Vec::new(),
            processed_bytes: 0,
        }
    }

    /// Returns the plan that this job runs.
    pub fn plan(&self) -> CompactionPlan {
        self.input.plan
    }

    /// Returns the number of bytes read, skipped and written so far.
    pub fn processed_bytes(&self) -> u64 {
        self.processed_bytes
    }

    /// Returns the progress of the current pass as `(bytes read, total bytes to read)`. The total counts the
    /// dirty segments twice, because they are read once for their keys and once to be copied.
    pub fn read_and_total_bytes(&self) -> (u64, u64) {
        let sources = &self.input.sources;
        let size = |source: &SourceFile| source.size_bytes;
        let all_bytes: u64 = sources.iter().map(size).sum();
        let compacted: u64 = sources.iter().filter(|source| source.compacted).map(size).sum();
        let position =
            sources.iter().take(self.cursor.source_index).map(size).sum::<u64>() + self.cursor.position;
        let total = 2 * all_bytes - compacted;
        let read = match self.stage {
            Stage::CollectKeys => position.saturating_sub(compacted),
            Stage::Copy { .. } => all_bytes - compacted + position,
            Stage::Finished => total,
        };
        (read.min(total), total)
    }

    /// Runs the job until it is done or has read and written at least `bytes` more bytes, always finishing
    /// the current batch. Blocks on the disk, and yields the CPU between reads, writes and groups of records.
    ///
    /// # Errors
    /// [`LogError::Corrupt`] if the log is corrupt, and [`LogError::DiskFull`] if there is no space for the
    /// new files. Any error ends the job and removes the files that it wrote.
    pub fn step(&mut self, bytes: u64) -> Result<CompactionProgress, LogError> {
        let result = self.run_step(bytes);
        if result.is_err() {
            self.abort();
        }
        result
    }

    fn run_step(&mut self, bytes: u64) -> Result<CompactionProgress, LogError> {
        let target_bytes = self.processed_bytes.saturating_add(bytes);
        while self.processed_bytes < target_bytes {
            let outcome = match &self.stage {
                Stage::CollectKeys => self.collect_next_keys()?,
                Stage::Copy { .. } => self.copy_next_batch()?,
                Stage::Finished => return Ok(CompactionProgress::Working),
            };
            match outcome {
                StepOutcome::Bytes(processed) => self.processed_bytes += processed,
                StepOutcome::KeysCollected => self.begin_copy(),
                StepOutcome::BatchesCopied => {
                    if let Some(outcome) = self.end_pass()? {
                        return Ok(CompactionProgress::Done(outcome));
                    }
                }
            }
        }
        Ok(CompactionProgress::Working)
    }

    /// Reads the next entry and, if it is a batch, collects its keys.
    fn collect_next_keys(&mut self) -> Result<StepOutcome, LogError> {
        if self.newest.len() >= COMPACTION_KEYS_MAX {
            return Ok(StepOutcome::KeysCollected);
        }
        let up_to = self.input.plan.up_to;
        let (header, batch) = match self.cursor.read_next(&self.input, self.keys_collected_to, up_to)? {
            NextEntry::Batch(header, batch) => (header, batch),
            NextEntry::Skipped(bytes) => return Ok(StepOutcome::Bytes(bytes)),
            NextEntry::End => return Ok(StepOutcome::KeysCollected),
        };
        collect_keys(&mut self.newest, &self.input.aborted, &batch);
        self.keys_collected_to = header.next_offset();
        Ok(StepOutcome::Bytes(header.stored_bytes()))
    }

    fn begin_copy(&mut self) {
        let input = &self.input;
        let pass_end = self.keys_collected_to;
        let id = self.prefix_id_at(pass_end);
        let (disk, file_bytes) = (Arc::clone(&input.disk), input.plan.file_bytes);
        let writer =
            Box::new(PrefixWriter::new(disk, &input.dir, id, file_bytes, input.index_interval_bytes));
        self.cursor = SourceCursor::default();
        self.stage = Stage::Copy { writer, pass_end };
    }

    /// Returns the id of the prefix that a pass ending at `pass_end` writes.
    fn prefix_id_at(&self, pass_end: Offset) -> PrefixId {
        (pass_end, self.input.plan.tombstones_below.min(pass_end))
    }

    /// Reads the next entry and, if it is a batch, copies its retained records.
    fn copy_next_batch(&mut self) -> Result<StepOutcome, LogError> {
        let Stage::Copy { writer, pass_end } = &mut self.stage else { return Ok(StepOutcome::BatchesCopied) };
        let (header, batch) = match self.cursor.read_next(&self.input, Offset::ZERO, *pass_end)? {
            NextEntry::Batch(header, batch) => (header, batch),
            NextEntry::Skipped(bytes) => return Ok(StepOutcome::Bytes(bytes)),
            NextEntry::End => return Ok(StepOutcome::BatchesCopied),
        };
        let filter = BatchFilter {
            newest: &self.newest,
            aborted: &self.input.aborted,
            up_to: *pass_end,
            tombstones_below: self.input.plan.tombstones_below,
            log_start: self.input.log_start,
        };
        let written = match filter.filter_batch(&batch) {
            Some(filtered) => {
                yield_cpu();
                writer.write(&header, filtered.batch, filtered.first_removable)?
            }
            None => 0,
        };
        Ok(StepOutcome::Bytes(header.stored_bytes() + written))
    }

    /// Completes a pass whose batches are all copied. Returns the result if the plan's end is reached, and
    /// otherwise prepares the next pass.
    fn end_pass(&mut self) -> Result<Option<CompactionDone>, LogError> {
        if let Stage::Copy { writer, .. } = &mut self.stage {
            writer.close_file()?;
        }
        let Stage::Copy { writer, pass_end } = std::mem::replace(&mut self.stage, Stage::Finished) else {
            return Ok(None);
        };
        let (mut files, removable_from) = writer.into_files();
        let id = self.prefix_id_at(pass_end);
        let names: Vec<String> = files.iter().map(|file| file_name(id, file.metadata.number)).collect();
        let superseded = std::mem::replace(&mut self.intermediate_files, names);
        superseded.iter().try_for_each(|name| self.input.disk.remove(&self.input.dir, name))?;
        let end = files.last().map(|file| file.segment.end_offset);
        if end != Some(pass_end) {
            let dir = self.input.dir.as_ref();
            return Err(LogError::corrupt(
                dir,
                0,
                format!("no batch ends at the compaction end offset {pass_end}"),
            ));
        }
        if pass_end == self.input.plan.up_to {
            let (disk, dir) = (&self.input.disk, &self.input.dir);
            let manifest = self.build_manifest(&files, removable_from);
            write_manifest(&**disk, dir, &job_manifest_name(&manifest), &manifest)?;
            for (file, name) in files.iter_mut().zip(self.intermediate_files.drain(..)) {
                if let Ok(written) = disk.open(dir, &name) {
                    file.write_index_file(disk, dir, &*written);
                }
            }
            return Ok(Some(CompactionDone { generation: self.input.generation, manifest, files }));
        }
        let source = |file: &PrefixFile| SourceFile {
            name: file_name(id, file.metadata.number),
            id: segment_id(id, file.metadata.number),
            size_bytes: file.metadata.size_bytes,
            compacted: true,
        };
        let segments = self.input.sources.drain(..).filter(|source| !source.compacted);
        self.input.sources = files.iter().map(source).chain(segments).collect();
        self.input.compacted_to = pass_end;
        self.newest.clear();
        self.cursor = SourceCursor::at_first_segment(&self.input.sources);
        self.stage = Stage::CollectKeys;
        Ok(None)
    }

    fn build_manifest(&self, files: &[PrefixFile], removable_from: Option<Offset>) -> Manifest {
        let input = &self.input;
        Manifest {
            up_to: input.plan.up_to,
            tombstones_below: input.plan.tombstones_below,
            log_start: input.log_start,
            removable_from,
            terms: input.terms.clone(),
            files: files.iter().map(|file| file.metadata).collect(),
        }
    }

    /// Ends the job and removes the files that it wrote, ignoring errors.
    fn abort(&mut self) {
        if let Stage::Copy { writer, .. } = std::mem::replace(&mut self.stage, Stage::Finished) {
            writer.discard();
        }
        for name in self.intermediate_files.drain(..) {
            let _ = self.input.disk.remove(&self.input.dir, &name);
        }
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

/// The outcome of processing one entry: the bytes processed, or the end of the stage.
enum StepOutcome {
    Bytes(u64),
    KeysCollected,
    BatchesCopied,
}

enum NextEntry {
    Batch(EntryHeader, BatchView),
    /// The number of bytes skipped; zero when the cursor moves to the next file.
    Skipped(u64),
    End,
}

impl SourceCursor {
    /// Returns a cursor at the first source that is not compacted. Key collection starts there, because the
    /// keys in the compacted files are already unique.
    fn at_first_segment(sources: &[SourceFile]) -> SourceCursor {
        SourceCursor {
            source_index: sources.iter().take_while(|source| source.compacted).count(),
            ..SourceCursor::default()
        }
    }

    /// Reads the next entry. Entries that are not batches, and batches below `from`, are skipped; a batch
    /// that extends past `up_to` ends the read.
    fn read_next(
        &mut self,
        input: &CompactionInput,
        from: Offset,
        up_to: Offset,
    ) -> Result<NextEntry, LogError> {
        let Some(source) = input.sources.get(self.source_index) else { return Ok(NextEntry::End) };
        let path = || format!("{}/{}", input.dir, source.name);
        let position = self.position.max(SEGMENT_HEADER_BYTES as u64);
        let fault = |fault| match fault {
            ReadFault::Disk(error) => error.into(),
            ReadFault::Corrupt(reason) => LogError::corrupt(path(), position, reason),
        };
        let reader = match &mut self.reader {
            Some(reader) => reader,
            none => {
                let file = input.disk.open(&input.dir, &source.name)?;
                none.insert(SegmentReader::new(file, source.id, source.size_bytes, SCAN_WINDOW_BYTES))
            }
        };
        let Some(header) = reader.read_header(position).map_err(fault)? else {
            *self = SourceCursor { source_index: self.source_index + 1, ..SourceCursor::default() };
            return Ok(NextEntry::Skipped(0));
        };
        let from = if source.compacted { from } else { from.max(input.compacted_to) };
        if header.kind != EntryKind::Batch || header.base_offset < from {
            self.position = position + header.stored_bytes();
            return Ok(NextEntry::Skipped(header.stored_bytes()));
        }
        if header.next_offset() > up_to {
            return Ok(NextEntry::End);
        }
        yield_cpu();
        let data: Bytes = reader.read_data(position, &header).map_err(fault)?;
        yield_cpu();
        self.position = position + header.stored_bytes();
        let batch =
            BatchView::parse(data).map_err(|error| LogError::corrupt(path(), position, error.to_string()))?;
        Ok(NextEntry::Batch(header, batch))
    }
}
