//! Removes entries from the segments: a conflicting suffix, the oldest segments, or all of them.

use chronik_wire::types::Offset;

use super::Segments;
use crate::Index;
use crate::config::LogConfig;
use crate::error::LogError;
use crate::index_file;
use crate::limits::SCAN_WINDOW_BYTES;
use crate::log::dir::LogDir;
use crate::log::walk::EntryFiles;
use crate::reader::SegmentReader;
use crate::segment;
use crate::segment_header::SEGMENT_HEADER_BYTES;

impl Segments {
    /// Opens the segment that will be truncated at `index`, and gives it a private copy if it has other hard
    /// links or readers. These steps can fail for lack of file descriptors or disk space, so they run before
    /// anything is changed.
    pub(in crate::log) fn prepare_truncation(
        &mut self,
        index: Index,
        dir: &mut LogDir,
    ) -> Result<(), LogError> {
        let before = self.segments.partition_point(|segment| segment.first_index < index);
        if let Some(ordinal) =
            before.checked_sub(1).filter(|ordinal| self.segments[*ordinal].next_index > index)
        {
            let file = self.open(ordinal, dir)?;
            dir.poison_unless_transient(file.copy_if_shared())?;
            self.segments[ordinal].file = Some(file);
        }
        Ok(())
    }

    /// Removes the entries from `index` on: first whole segments, newest first, then the end of the last
    /// remaining one. `end_offset` is the resulting log end offset.
    pub(in crate::log) fn truncate_from(
        &mut self,
        index: Index,
        end_offset: Offset,
        dir: &mut LogDir,
        config: &LogConfig,
    ) -> Result<(), LogError> {
        self.truncations += 1;
        self.unsynced = None;
        self.remove_segments_from(index, dir)?;
        if let Some(ordinal) = self.segments.len().checked_sub(1)
            && self.segments.get(ordinal).is_some_and(|segment| segment.next_index > index)
        {
            self.truncate_last(ordinal, index, dir, config)?;
        }
        self.next_index = index;
        self.end_offset = end_offset;
        Ok(())
    }

    fn remove_segments_from(&mut self, index: Index, dir: &mut LogDir) -> Result<(), LogError> {
        let mut removed_any = false;
        while let Some(segment) = self.segments.last().filter(|segment| segment.first_index >= index) {
            remove_files(self.generation, segment.first_index, dir)?;
            self.segments.pop();
            self.active = false;
            removed_any = true;
        }
        if removed_any {
            dir.sync()?;
        }
        Ok(())
    }

    /// Truncates the last segment before `index`, rebuilds its sparse index, and makes it the active segment.
    fn truncate_last(
        &mut self,
        ordinal: usize,
        index: Index,
        dir: &mut LogDir,
        config: &LogConfig,
    ) -> Result<(), LogError> {
        let file = self.open(ordinal, dir)?;
        let size_bytes = self.segments[ordinal].size_bytes;
        remove_index_file(self.generation, self.segments[ordinal].first_index, dir)?;
        let mut reader = SegmentReader::new(file.clone(), self.id(ordinal), size_bytes, SCAN_WINDOW_BYTES);
        self.segments[ordinal].reset_entries();
        let mut position = SEGMENT_HEADER_BYTES as u64;
        loop {
            let header = reader
                .read_header(position)
                .map_err(|fault| self.read_error(ordinal, position, fault, dir))?;
            let Some(header) = header.filter(|header| header.index < index) else { break };
            self.segments[ordinal].record_entry(&header, config.index_interval_bytes);
            position += header.stored_bytes();
        }
        let truncated = file.truncate(position).and_then(|()| file.sync());
        // The in-memory index is already truncated, so the log cannot continue even if the disk was only
        // full.
        truncated.inspect_err(|_| dir.poison())?;
        self.segments[ordinal].file = Some(file);
        self.active = true;
        Ok(())
    }

    /// Drops the `count` oldest segments from memory and returns the names of their files. `count` must be at
    /// least one.
    pub(in crate::log) fn drop_oldest(&mut self, count: usize) -> Vec<String> {
        self.first_offset = self.segments[count - 1].end_offset;
        let generation = self.generation;
        self.segments.drain(..count).flat_map(|segment| file_names(generation, segment.first_index)).collect()
    }

    /// Removes all segments for the installation of a snapshot. The log continues after `index`, at `offset`,
    /// in the new `generation`.
    pub(in crate::log) fn reset_to_snapshot(
        &mut self,
        generation: u64,
        index: Index,
        offset: Offset,
        dir: &mut LogDir,
    ) -> Result<(), LogError> {
        self.truncations += 1;
        self.unsynced = None;
        self.active = false;
        self.next_index = index.next();
        self.first_offset = offset;
        self.end_offset = offset;
        let old_generation = std::mem::replace(&mut self.generation, generation);
        let old_segments = std::mem::take(&mut self.segments);
        old_segments
            .into_iter()
            .try_for_each(|segment| remove_files(old_generation, segment.first_index, dir))
    }

    pub(in crate::log) fn remove_index_files(&self, dir: &mut LogDir) -> Result<(), LogError> {
        self.segments
            .iter()
            .try_for_each(|segment| remove_index_file(self.generation, segment.first_index, dir))
    }
}

/// Returns a segment's file names in removal order. The index file comes first, because recovery treats an
/// index file without its segment as data loss.
fn file_names(generation: u64, first_index: Index) -> [String; 2] {
    [index_file::file_name(generation, first_index), segment::file_name(generation, first_index)]
}

fn remove_files(generation: u64, first_index: Index, dir: &mut LogDir) -> Result<(), LogError> {
    let [index, entries] = file_names(generation, first_index);
    dir.remove_if_exists(&index)?;
    dir.remove(&entries)
}

fn remove_index_file(generation: u64, first_index: Index, dir: &mut LogDir) -> Result<(), LogError> {
    dir.remove_if_exists(&index_file::file_name(generation, first_index))
}
