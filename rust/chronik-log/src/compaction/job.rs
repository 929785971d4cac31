//! The work of a compaction, detached from the log: reads files that do not change any more, writes new ones.
//!
//! A pass first notes the keys of the part that was not compacted yet, as many as fit, and then copies the log up
//! to there without what they supersede. What a pass has written is the compacted part of the next one.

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

/// A file to read from.
#[derive(Clone, Debug)]
pub(crate) struct SourceFile {
    pub(crate) name: String,
    pub(crate) id: SegmentId,
    /// Bytes of it that count.
    pub(crate) size_bytes: u64,
    /// It is part of a compacted prefix.
    pub(crate) compacted: bool,
}

/// Everything a job starts from.
pub(crate) struct CompactionInput {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: Box<str>,
    pub(crate) generation: u64,
    pub(crate) plan: CompactionPlan,
    pub(crate) log_start: Offset,
    /// The log is compacted up to here.
    pub(crate) compacted_to: Offset,
    pub(crate) aborted: AbortedRanges,
    /// Compacted files first, in the order of their offsets.
    pub(crate) sources: Vec<SourceFile>,
    pub(crate) terms: Vec<TermStart>,
    pub(crate) index_interval_bytes: u32,
}

/// How far a job is.
#[derive(Debug)]
pub enum CompactionProgress {
    /// There is more to do.
    Working,
    /// The files and their manifest are durable; [`finish_compaction`](crate::PartitionLog::finish_compaction) makes
    /// them count.
    Done(CompactionDone),
}

/// A new compacted prefix, ready to take its place.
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

/// A compaction under way. May be dropped at any time; what it wrote is then removed when the log is next opened.
pub struct CompactionJob {
    input: CompactionInput,
    stage: Stage,
    newest: NewestOffsets,
    cursor: SourceCursor,
    /// End of the last batch whose keys were noted.
    keys_collected_to: Offset,
    /// Files that earlier passes of this job wrote.
    intermediate_files: Vec<String>,
    processed_bytes: u64,
}

impl std::fmt::Debug for CompactionJob {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "CompactionJob({}: up to {})", self.input.dir, self.input.plan.up_to)
    }
}

/// Where in the sources the job reads.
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

    /// The plan that it carries out.
    pub fn plan(&self) -> CompactionPlan {
        self.input.plan
    }

    /// Bytes that it has read, passed over and written so far.
    pub fn processed_bytes(&self) -> u64 {
        self.processed_bytes
    }

    /// How many bytes of its files the present pass has read, and how many it will: the part that is not compacted yet
    /// for its keys, then all of them to copy.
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

    /// Works until `bytes` were read and written, and to the end of the batch at hand; blocks on the disk, and lets
    /// other threads go first between its reads, writes and runs of records. After an error the job is over.
    ///
    /// [`LogError::Corrupt`] if the log is damaged, [`LogError::DiskFull`] if there is no room for the new files; what
    /// was written is removed then.
    pub fn step(&mut self, bytes: u64) -> Result<CompactionProgress, LogError> {
        let result = self.run_step(bytes);
        if result.is_err() {
            self.abort();
        }
        result
    }

    fn run_step(&mut self, bytes: u64) -> Result<CompactionProgress, LogError> {
        let target_bytes = self.processed_bytes + bytes;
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

    /// Notes the keys of one batch.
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

    /// The prefix that a pass up to `pass_end` writes.
    fn prefix_id_at(&self, pass_end: Offset) -> PrefixId {
        (pass_end, self.input.plan.tombstones_below.min(pass_end))
    }

    /// Copies what is left of one batch.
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

    /// The log is copied up to the end of this pass: either all is done, or the next pass goes on from there.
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
                    file.write_index_file(disk, dir, id, &*written);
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

    /// Removes what was written so far, as far as the disk lets it.
    fn abort(&mut self) {
        if let Stage::Copy { writer, .. } = std::mem::replace(&mut self.stage, Stage::Finished) {
            writer.discard();
        }
        for name in self.intermediate_files.drain(..) {
            let _ = self.input.disk.remove(&self.input.dir, &name);
        }
    }
}

/// Writes a manifest durably under a temporary name, which does not count: opening a log removes it.
pub(crate) fn write_manifest(
    disk: &dyn Disk,
    dir: &str,
    name: &str,
    manifest: &Manifest,
) -> Result<(), LogError> {
    let file = disk.create_or_replace(dir, name)?;
    let written = file.append(&[manifest.encode()]).and_then(|_| file.sync());
    if let Err(error) = written {
        // What cannot be removed now is removed when the log is opened.
        let _ = disk.remove(dir, name);
        return Err(error.into());
    }
    Ok(())
}

/// The temporary name of a manifest that a job writes. The log may write another meanwhile.
pub(crate) fn job_manifest_name(manifest: &Manifest) -> String {
    format!("{MANIFEST_FILE}-{}-{}{TEMPORARY_SUFFIX}", manifest.up_to.0, manifest.tombstones_below.0)
}

/// What one step of a stage did.
enum StepOutcome {
    Bytes(u64),
    KeysCollected,
    BatchesCopied,
}

enum NextEntry {
    Batch(EntryHeader, BatchView),
    /// This many bytes were passed over.
    Skipped(u64),
    End,
}

impl SourceCursor {
    /// At the first segment: its keys are the first that are not known to be distinct.
    fn at_first_segment(sources: &[SourceFile]) -> SourceCursor {
        SourceCursor {
            source_index: sources.iter().take_while(|source| source.compacted).count(),
            ..SourceCursor::default()
        }
    }

    /// The next entry: a batch between `from` and `up_to`, or something to be passed over.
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
        let Some(header) = reader.header(position).map_err(fault)? else {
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
        let data: Bytes = reader.data(position, &header).map_err(fault)?;
        yield_cpu();
        self.position = position + header.stored_bytes();
        let batch =
            BatchView::parse(data).map_err(|error| LogError::corrupt(path(), position, error.to_string()))?;
        Ok(NextEntry::Batch(header, batch))
    }
}
