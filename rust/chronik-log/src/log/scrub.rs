//! The log's side of scrubbing: lists the files to verify, creates their jobs, and repairs the files that
//! need no other replica.
//!
//! A job does not lock its file, so retention, compaction or a truncation can make it fail. A failure
//! therefore counts only if [`PartitionLog::is_scrub_current`] holds afterwards. The caller must also repeat
//! the job, because a read can overlap a write of the state file, the manifest or a snapshot.

use std::sync::Arc;

use super::PartitionLog;
use crate::disk::uncached_view_of;
use crate::error::LogError;
use crate::scrub_job::{ScrubFile, ScrubJob, ScrubWork};
use crate::{compaction, segment};

impl PartitionLog {
    /// Returns the files that recovery would read now.
    pub fn scrub_files(&self) -> Vec<ScrubFile> {
        let mut files = Vec::from_iter(self.state.exists().then_some(ScrubFile::State));
        if let Some(prefix) = self.compacted.prefix() {
            let listed = prefix.manifest.files.iter();
            files.push(ScrubFile::Manifest);
            files.extend(listed.map(|file| ScrubFile::Compacted { prefix: file.id, number: file.number }));
        }
        files.extend(self.snapshots.stored_indexes().map(ScrubFile::Snapshot));
        let generation = self.segments.generation();
        let first_indexes = self.segments.all().iter().map(|segment| segment.first_index);
        files.extend(first_indexes.map(|first_index| ScrubFile::Segment { generation, first_index }));
        files
    }

    /// Whether `file` still belongs to the log.
    pub fn has_file(&self, file: ScrubFile) -> bool {
        self.scrub_work(file).is_some()
    }

    /// Returns a job that verifies the current contents of `file`, or `None` if the file no longer belongs to
    /// the log or cannot be completed on the disk now.
    pub fn begin_scrub(&self, file: ScrubFile) -> Option<ScrubJob> {
        self.dir.flush().ok()?;
        Some(ScrubJob {
            work: self.scrub_work(file)?,
            disk: uncached_view_of(self.dir.disk()),
            dir: self.dir_name().into(),
            file,
            truncations: self.segments.truncation_count(),
        })
    }

    /// Like [`begin_scrub`](Self::begin_scrub), for a file in which a read has failed. The job uses the page cache as
    /// that read did, because the cached bytes may be the corrupt ones.
    pub fn begin_recheck(&self, file: ScrubFile) -> Option<ScrubJob> {
        Some(ScrubJob { disk: Arc::clone(self.dir.disk()), ..self.begin_scrub(file)? })
    }

    /// Returns the segment or compacted file that has the `path` of an error, if it still belongs to the log.
    pub fn file_at(&self, path: &str) -> Option<ScrubFile> {
        let name = path.rsplit(['/', '\\']).next()?;
        self.scrub_files().into_iter().find(|file| match *file {
            ScrubFile::Segment { generation, first_index } => {
                segment::file_name(generation, first_index) == name
            }
            ScrubFile::Compacted { prefix, number } => compaction::file_name(prefix, number) == name,
            _ => false,
        })
    }

    /// Verifies every byte of the log, including those that recovery has skipped. Blocks on the disk.
    ///
    /// # Errors
    /// The first file that is corrupt or unreadable.
    pub fn verify_all(&self) -> Result<(), LogError> {
        // Recovery has read the state file, and a bit that it has corrected loses nothing.
        let files = self.scrub_files().into_iter().filter(|file| *file != ScrubFile::State);
        for mut job in files.filter_map(|file| self.begin_scrub(file)) {
            while !job.step(u64::MAX)?.is_complete {}
        }
        Ok(())
    }

    /// Whether the job's file belongs to this log and cannot have been truncated since the job began.
    pub fn is_scrub_current(&self, job: &ScrubJob) -> bool {
        *job.dir == *self.dir_name()
            && job.truncations == self.segments.truncation_count()
            && self.has_file(job.file)
    }

    /// Repairs the `fault` that a job found in `file`, if that needs no other replica, and returns whether it
    /// did. The state file and the manifest are rewritten from memory, which blocks on the disk.
    ///
    /// # Errors
    /// The write fails.
    pub fn repair_locally(&mut self, file: ScrubFile, fault: &LogError) -> Result<bool, LogError> {
        self.dir.check_writable()?;
        // If the file is missing or unreadable, a write may fail too, and that would poison the log.
        let has_wrong_bytes = matches!(fault, LogError::Corrupt { .. });
        match file {
            ScrubFile::State if has_wrong_bytes => self.state.rewrite(&mut self.dir, self.config.fsync)?,
            ScrubFile::Manifest if has_wrong_bytes => self.compacted.rewrite_manifest(&mut self.dir)?,
            // Only the snapshot before the first entry is required. Forgetting another one keeps retention
            // from relying on it. Recovery removes the file; a job may be storing a new one under its name.
            ScrubFile::Snapshot(index)
                if index != self.first_index().prev() && fault.corrupt_file().is_some() =>
            {
                self.snapshots.remove(index);
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn scrub_work(&self, file: ScrubFile) -> Option<ScrubWork> {
        match file {
            ScrubFile::State => {
                self.state.exists().then(|| ScrubWork::State { sequence: self.state.sequence() })
            }
            ScrubFile::Manifest => self.compacted.prefix().map(|_| ScrubWork::Manifest),
            ScrubFile::Compacted { prefix: id, number } => {
                let prefix = self.compacted.prefix()?;
                Some(ScrubWork::Compacted(prefix.begin_file_check(prefix.find_file(id, number)?)))
            }
            ScrubFile::Snapshot(index) => {
                self.snapshots.is_stored(index).then_some(ScrubWork::Snapshot(index))
            }
            ScrubFile::Segment { generation, first_index } => {
                let segment = self.segments.all().get(self.segments.ordinal_of_index(first_index))?;
                ((generation, first_index) == (self.segments.generation(), segment.first_index)).then(|| {
                    ScrubWork::Segment { summary: Box::new(self.build_summary(segment)), progress: None }
                })
            }
        }
    }
}
