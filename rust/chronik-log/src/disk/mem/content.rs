//! The content of one in-memory file: reference-counted chunks, and an undo log of the changes that a power
//! cut would lose.
//!
//! A large append keeps the caller's `Bytes`, so three replicas in one process share one payload. Small
//! appends are packed into a slab. [`Content`] has no lock and no file name.

use std::collections::BTreeSet;

use bytes::Bytes;
use chronik_splitmix::SplitMix;
use parking_lot::Mutex;

use crate::limits::{PACKED_APPEND_BYTES_MAX, SECTOR_BYTES, SLAB_BYTES, UNSYNCED_OVERWRITES_MAX};

#[derive(Clone, Debug)]
struct Chunk {
    start: u64,
    bytes: Bytes,
}

impl Chunk {
    fn end(&self) -> u64 {
        self.start + self.bytes.len() as u64
    }

    /// Returns the part of this chunk in the file range `from..to`, or `None` if they do not overlap.
    fn slice(&self, from: u64, to: u64) -> Option<Chunk> {
        let (start, end) = (self.start.max(from), self.end().min(to));
        let range = usize::try_from(start.checked_sub(self.start)?).ok()?
            ..usize::try_from(end.checked_sub(self.start)?).ok()?;
        (start < end).then(|| Chunk { start, bytes: self.bytes.slice(range) })
    }
}

/// An undo record, which restores the durable bytes of a range that was overwritten or truncated.
#[derive(Debug)]
enum Undo {
    /// `sync_failed` is set if a sync of this range failed. As on Linux, the pages then count as clean, so no
    /// later sync writes them.
    Overwrite {
        start: u64,
        end: u64,
        old: Vec<Chunk>,
        sync_failed: bool,
    },
    Truncate {
        length: u64,
        old: Vec<Chunk>,
    },
}

impl Undo {
    fn has_failed_sync(&self) -> bool {
        matches!(self, Undo::Overwrite { sync_failed: true, .. })
    }
}

/// The content of a file, both as reads see it and as it would survive a power cut.
///
/// The durable content is the live content truncated to `clean_length`, with `undo` applied in reverse order.
#[derive(Debug, Default)]
pub(super) struct Content {
    /// Sorted and non-overlapping. Gaps read as zeros.
    chunks: Vec<Chunk>,
    /// Small appends at the end of the file that are not yet a chunk.
    slab: Vec<u8>,
    length: u64,
    clean_length: u64,
    undo: Vec<Undo>,
    /// The run of the node (its incarnation number) in which a sync of this file failed. Writes and syncs
    /// fail until the next simulated kill or crash.
    pub(super) sync_failed_in: Option<u64>,
}

impl Content {
    /// Returns a copy in which all bytes are synced. The chunks share their memory with the original.
    pub(super) fn synced_copy(&self) -> Content {
        Content {
            chunks: self.chunks.clone(),
            slab: self.slab.clone(),
            length: self.length,
            clean_length: self.length,
            ..Content::default()
        }
    }

    pub(super) fn length(&self) -> u64 {
        self.length
    }

    /// Returns the number of bytes appended since the last sync.
    pub(super) fn unsynced_bytes(&self) -> u64 {
        self.length - self.clean_length
    }

    /// Returns the length of the synced part of the file that has not been truncated since.
    pub(super) fn synced_bytes(&self) -> u64 {
        self.clean_length
    }

    pub(super) fn append(&mut self, buffers: &[Bytes], total: usize) {
        if total <= PACKED_APPEND_BYTES_MAX {
            if self.slab.len() + total > SLAB_BYTES {
                self.close_slab();
            }
            for buffer in buffers {
                self.slab.extend_from_slice(buffer);
            }
            self.length += total as u64;
            return;
        }
        self.close_slab();
        for buffer in buffers.iter().filter(|buffer| !buffer.is_empty()) {
            self.chunks.push(Chunk { start: self.length, bytes: buffer.clone() });
            self.length += buffer.len() as u64;
        }
    }

    pub(super) fn write_at(&mut self, position: u64, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        self.close_slab();
        let end = position + bytes.len() as u64;
        self.mark_dirty_again(position, end);
        let old = self.remove_range(position, end);
        if position < self.clean_length {
            self.record_overwrite(position, end.min(self.clean_length), old);
        }
        let at = self.chunks.partition_point(|chunk| chunk.start < position);
        self.chunks.insert(at, Chunk { start: position, bytes: Bytes::copy_from_slice(bytes) });
        self.length = self.length.max(end);
    }

    pub(super) fn truncate(&mut self, length: u64) {
        if length >= self.length {
            self.length = length;
            return;
        }
        self.close_slab();
        self.mark_dirty_again(length, self.length);
        let mut old = self.remove_range(length, self.length);
        self.length = length;
        if length < self.clean_length {
            for chunk in &mut old {
                let keep = self.clean_length.saturating_sub(chunk.start).min(chunk.bytes.len() as u64);
                chunk.bytes.truncate(usize::try_from(keep).unwrap_or(usize::MAX));
            }
            self.undo.push(Undo::Truncate { length: self.clean_length, old });
            self.clean_length = length;
            self.limit_undo_log();
        }
    }

    /// Reads between `at_least` and `at_most` bytes at `position`. Returns `None` if the file ends before
    /// `at_least` bytes.
    pub(super) fn read(&self, position: u64, at_least: usize, at_most: usize) -> Option<Bytes> {
        if position + at_least as u64 > self.length {
            return None;
        }
        let slab_start = self.length - self.slab.len() as u64;
        if position >= slab_start {
            let from = usize::try_from(position - slab_start).ok()?;
            let rest = self.slab.get(from..)?;
            return Some(Bytes::copy_from_slice(&rest[..rest.len().min(at_most.max(at_least))]));
        }
        let at = self.chunks.partition_point(|chunk| chunk.end() <= position);
        if let Some(chunk) = self.chunks.get(at).filter(|chunk| chunk.start <= position) {
            let from = usize::try_from(position - chunk.start).ok()?;
            let available = chunk.bytes.len() - from;
            if available >= at_least {
                return Some(chunk.bytes.slice(from..from + available.min(at_most.max(at_least))));
            }
        }
        Some(self.copy_range(position, at_least))
    }

    pub(super) fn sync(&mut self) {
        self.clean_length = self.length;
        if !self.undo.is_empty() {
            self.undo.retain(Undo::has_failed_sync);
        }
    }

    /// Simulates a failed sync: the unsynced bytes are marked clean without being written. They stay readable
    /// until a power cut, and only a new write makes them dirty again.
    pub(super) fn fail_sync(&mut self) {
        for undo in &mut self.undo {
            if let Undo::Overwrite { sync_failed, .. } = undo {
                *sync_failed = true;
            }
        }
        if self.clean_length < self.length {
            let (start, end) = (self.clean_length, self.length);
            self.undo.push(Undo::Overwrite { start, end, old: Vec::new(), sync_failed: true });
            self.clean_length = self.length;
        }
    }

    /// Clears `sync_failed` for the range `from..to`, which is about to be overwritten or truncated.
    fn mark_dirty_again(&mut self, from: u64, to: u64) {
        if !self.undo.iter().any(Undo::has_failed_sync) {
            return;
        }
        let mut undo = Vec::with_capacity(self.undo.len() + 2);
        for record in self.undo.drain(..) {
            match record {
                Undo::Overwrite { start, end, old, sync_failed: true } => {
                    let (low, high) = (from.clamp(start, end), to.clamp(start, end));
                    for (start, end, sync_failed) in
                        [(start, low, true), (low, high, false), (high, end, true)]
                    {
                        if start < end {
                            let old = old.iter().filter_map(|chunk| chunk.slice(start, end)).collect();
                            undo.push(Undo::Overwrite { start, end, old, sync_failed });
                        }
                    }
                }
                other => undo.push(other),
            }
        }
        self.undo = undo;
    }

    /// Reverts the ranges whose sync failed, because they never reached the disk. Called on a power cut.
    fn revert_failed_syncs(&mut self) {
        let mut at = 0;
        while at < self.undo.len() {
            if self.undo[at].has_failed_sync() {
                // Reverting out of order is safe: a newer overlapping change would have cleared
                // `sync_failed`.
                let undo = self.undo.remove(at);
                self.revert(undo);
            } else {
                at += 1;
            }
        }
    }

    pub(super) fn flip_bit(&mut self, byte: u64, bit: u8) -> bool {
        let Some(old) = self.read(byte, 1, 1) else { return false };
        let Some(value) = old.first() else { return false };
        self.close_slab();
        let flipped = value ^ (1 << (bit % 8));
        // This is media corruption, not a write, so it takes effect immediately and has no undo record.
        self.remove_range(byte, byte + 1);
        let at = self.chunks.partition_point(|chunk| chunk.start < byte);
        self.chunks.insert(at, Chunk { start: byte, bytes: Bytes::copy_from_slice(&[flipped]) });
        true
    }

    /// Simulates a power cut that loses all unsynced changes.
    pub(super) fn crash_dropping_unsynced(&mut self) {
        self.close_slab();
        self.revert_failed_syncs();
        self.truncate_to_clean_length();
        while let Some(undo) = self.undo.pop() {
            self.revert(undo);
        }
        self.clean_length = self.length;
    }

    /// Simulates a power cut during writeback, which keeps a random part of the unsynced changes.
    ///
    /// Truncations become durable in order, as in a file system journal. The data written between them
    /// becomes durable sector by sector, in any order.
    pub(super) fn crash_tearing_unsynced(&mut self, random: &mut SplitMix) {
        self.close_slab();
        self.revert_failed_syncs();
        let truncations: Vec<usize> =
            (0..self.undo.len()).filter(|at| matches!(self.undo[*at], Undo::Truncate { .. })).collect();
        let survivors = random_below(random, truncations.len() + 1);
        if let Some(first_undone) = truncations.get(survivors) {
            self.truncate_to_clean_length();
            while self.undo.len() > *first_undone
                && let Some(undo) = self.undo.pop()
            {
                self.revert(undo);
            }
        } else {
            self.tear_appends(random);
        }
        self.tear_overwrites(random);
        self.sync();
    }

    /// Tears the bytes appended since the last sync: the file may end anywhere among them, and any of their
    /// sectors may be lost.
    fn tear_appends(&mut self, random: &mut SplitMix) {
        let (clean, live) = (self.clean_length, self.length);
        let end = match random.below(3) {
            0 => clean,
            1 => live,
            _ => clean + random.below(live - clean + 1),
        };
        self.remove_range(end, live);
        self.length = end;
        // Vary the loss rate, so that some crashes lose almost no sector and others lose most.
        let lost_of_8 = random.below(8);
        for (from, to) in split_at_sectors(clean, end) {
            if random.below(8) < lost_of_8 {
                self.remove_range(from, to);
            }
        }
    }

    /// Tears the in-place writes since the last sync or truncation: each sector independently reverts to one
    /// of the states that it had since then.
    fn tear_overwrites(&mut self, random: &mut SplitMix) {
        let since =
            self.undo.iter().rposition(|undo| matches!(undo, Undo::Truncate { .. })).map_or(0, |at| at + 1);
        let overwrites: Vec<(u64, u64, Vec<Chunk>)> = self
            .undo
            .drain(since..)
            .filter_map(|undo| match undo {
                Undo::Overwrite { start, end, old, .. } => Some((start, end, old)),
                Undo::Truncate { .. } => None,
            })
            .collect();
        let touched: BTreeSet<u64> = overwrites
            .iter()
            .flat_map(|(start, end, _)| split_at_sectors(*start, *end))
            .map(|(from, _)| from - from % SECTOR_BYTES)
            .collect();
        for sector in touched {
            let sector_end = sector + SECTOR_BYTES;
            let overlaps = |(start, end, _): &&(u64, u64, Vec<Chunk>)| *start < sector_end && *end > sector;
            let undone = random_below(random, overwrites.iter().filter(overlaps).count() + 1);
            for (start, end, old) in overwrites.iter().filter(overlaps).rev().take(undone) {
                let (from, to) = ((*start).max(sector), (*end).min(sector_end));
                self.remove_range(from, to);
                let old: Vec<Chunk> = old.iter().filter_map(|chunk| chunk.slice(from, to)).collect();
                self.insert_chunks(from, old);
            }
        }
    }

    fn truncate_to_clean_length(&mut self) {
        self.remove_range(self.clean_length, self.length);
        self.length = self.clean_length;
    }

    fn revert(&mut self, undo: Undo) {
        let (start, old) = match undo {
            Undo::Overwrite { start, end, old, .. } => {
                self.remove_range(start, end);
                (start, old)
            }
            Undo::Truncate { length, old } => {
                let start = self.length;
                self.length = length;
                self.clean_length = length;
                (start, old)
            }
        };
        self.insert_chunks(start, old);
    }

    /// Inserts `chunks` into an unoccupied range that begins at `start`.
    fn insert_chunks(&mut self, start: u64, chunks: Vec<Chunk>) {
        let at = self.chunks.partition_point(|chunk| chunk.start < start);
        self.chunks.splice(at..at, chunks.into_iter().filter(|chunk| !chunk.bytes.is_empty()));
    }

    fn record_overwrite(&mut self, start: u64, end: u64, mut old: Vec<Chunk>) {
        for chunk in &mut old {
            let keep = end.saturating_sub(chunk.start).min(chunk.bytes.len() as u64);
            chunk.bytes.truncate(usize::try_from(keep).unwrap_or(usize::MAX));
        }
        // Repeated overwrites of the same range need only the first undo record, which holds the durable
        // bytes.
        let is_recorded = self.undo.last().is_some_and(|undo| {
            matches!(
                undo,
                Undo::Overwrite { start: s, end: e, .. }
                    if *s == start && *e == end && !undo.has_failed_sync()
            )
        });
        if !is_recorded {
            // The state file of every idle replica keeps one undo record, so avoid spare capacity.
            old.shrink_to_fit();
            self.undo.reserve_exact(usize::from(self.undo.is_empty()));
            self.undo.push(Undo::Overwrite { start, end, old, sync_failed: false });
            self.limit_undo_log();
        }
    }

    fn limit_undo_log(&mut self) {
        if self.undo.len() > UNSYNCED_OVERWRITES_MAX {
            self.undo.remove(0);
        }
    }

    fn close_slab(&mut self) {
        if !self.slab.is_empty() {
            let bytes = Bytes::from(std::mem::take(&mut self.slab).into_boxed_slice());
            self.chunks.push(Chunk { start: self.length - bytes.len() as u64, bytes });
        }
    }

    /// Removes and returns the bytes in `start..end`, splitting chunks at the boundaries.
    fn remove_range(&mut self, start: u64, end: u64) -> Vec<Chunk> {
        if start >= end {
            return Vec::new();
        }
        let first = self.chunks.partition_point(|chunk| chunk.end() <= start);
        let last = self.chunks.partition_point(|chunk| chunk.start < end);
        let mut keep = Vec::new();
        let mut taken = Vec::new();
        for chunk in self.chunks.drain(first..last.max(first)) {
            let from = usize::try_from(start.saturating_sub(chunk.start)).unwrap_or(usize::MAX);
            let to = usize::try_from(end.min(chunk.end()) - chunk.start).unwrap_or(usize::MAX);
            let middle_start = chunk.start + from as u64;
            let tail_start = chunk.start + to as u64;
            if from > 0 {
                keep.push(Chunk { start: chunk.start, bytes: chunk.bytes.slice(..from) });
            }
            taken.push(Chunk { start: middle_start, bytes: chunk.bytes.slice(from..to) });
            if to < chunk.bytes.len() {
                keep.push(Chunk { start: tail_start, bytes: chunk.bytes.slice(to..) });
            }
        }
        self.chunks.splice(first..first, keep);
        taken
    }

    /// Copies a range that is not contained in a single chunk.
    fn copy_range(&self, position: u64, length: usize) -> Bytes {
        let mut out = vec![0; length];
        let end = position + length as u64;
        let first = self.chunks.partition_point(|chunk| chunk.end() <= position);
        let slab_chunk = Chunk {
            start: self.length - self.slab.len() as u64,
            bytes: if self.slab.is_empty() { Bytes::new() } else { Bytes::copy_from_slice(&self.slab) },
        };
        for chunk in self.chunks.iter().skip(first).chain([&slab_chunk]) {
            let from = chunk.start.max(position);
            let to = chunk.end().min(end);
            if from >= to {
                continue;
            }
            let source = (from - chunk.start) as usize..(to - chunk.start) as usize;
            let target = (from - position) as usize..(to - position) as usize;
            out[target].copy_from_slice(&chunk.bytes[source]);
            if chunk.end() >= end {
                break;
            }
        }
        Bytes::from(out)
    }
}

/// Splits the range `start..end` at sector boundaries.
fn split_at_sectors(start: u64, end: u64) -> impl Iterator<Item = (u64, u64)> {
    let mut from = start;
    std::iter::from_fn(move || {
        let to = (from - from % SECTOR_BYTES + SECTOR_BYTES).min(end);
        let range = (from < end).then_some((from, to));
        from = to;
        range
    })
}

/// Returns a random number in `0..bound`.
fn random_below(random: &mut SplitMix, bound: usize) -> usize {
    usize::try_from(random.below(bound as u64)).unwrap_or(0)
}

/// A file's content, independent of its name.
#[derive(Debug, Default)]
pub(super) struct Inode {
    pub(super) content: Mutex<Content>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_all(content: &Content) -> Vec<u8> {
        let length = usize::try_from(content.length()).unwrap();
        content.read(0, length, length).unwrap().to_vec()
    }

    fn append(content: &mut Content, bytes: &[u8]) {
        content.append(&[Bytes::copy_from_slice(bytes)], bytes.len());
    }

    #[test]
    fn large_appends_are_shared_and_small_ones_packed() {
        let mut content = Content::default();
        let large = Bytes::from(vec![7; PACKED_APPEND_BYTES_MAX + 1]);
        content.append(std::slice::from_ref(&large), large.len());
        let read = content.read(0, large.len(), large.len()).unwrap();
        assert_eq!(read.as_ptr(), large.as_ptr(), "a large append must not be copied");
        for _ in 0..10 {
            append(&mut content, b"0123456789");
        }
        assert_eq!(content.chunks.len(), 1, "small appends must share a slab");
        assert_eq!(content.read(large.len() as u64 + 95, 5, 100).unwrap(), Bytes::from_static(b"56789"));
        assert!(content.read(large.len() as u64 + 95, 6, 6).is_none());
    }

    #[test]
    fn power_cut_restores_the_synced_content() {
        let mut content = Content::default();
        append(&mut content, b"abcdefgh");
        content.sync();
        content.write_at(2, b"XY");
        content.write_at(2, b"ZZ");
        content.truncate(5);
        append(&mut content, b"new tail");
        content.truncate(4);
        append(&mut content, b"!");
        assert_eq!(read_all(&content), b"abZZ!");
        content.crash_dropping_unsynced();
        assert_eq!(read_all(&content), b"abcdefgh");
        content.crash_dropping_unsynced();
        assert_eq!(read_all(&content), b"abcdefgh");
    }

    #[test]
    fn gaps_read_as_zeros_and_bits_flip_in_place() {
        let mut content = Content::default();
        content.write_at(0, b"ab");
        content.write_at(6, b"c");
        assert_eq!(read_all(&content), b"ab\0\0\0\0c");
        assert!(content.flip_bit(1, 0));
        assert!(content.flip_bit(3, 7));
        assert!(!content.flip_bit(7, 0));
        assert_eq!(read_all(&content), b"ac\0\x80\0\0c");
    }

    /// Returns the file's content after `write` and a torn crash, for each of 2,000 seeds.
    fn torn_outcomes(write: impl Fn(&mut Content)) -> Vec<Vec<u8>> {
        let outcome = |seed| {
            let mut content = Content::default();
            write(&mut content);
            content.crash_tearing_unsynced(&mut SplitMix::new(seed));
            assert_eq!(content.unsynced_bytes(), 0);
            read_all(&content)
        };
        assert_eq!(outcome(7), outcome(7), "the same seed must tear the same way");
        (0..2_000).map(outcome).collect()
    }

    #[test]
    fn torn_append_keeps_synced_bytes_and_any_subset_of_unsynced_sectors() {
        let torn = torn_outcomes(|content| {
            append(content, &[1; 700]);
            content.sync();
            append(content, &[2; 2500]);
        });
        let mut shapes = BTreeSet::new();
        for bytes in &torn {
            assert_eq!(&bytes[..700], &[1; 700][..]);
            for (from, to) in split_at_sectors(700, bytes.len() as u64) {
                let sector = &bytes[usize::try_from(from).unwrap()..usize::try_from(to).unwrap()];
                assert!(sector.iter().all(|byte| *byte == sector[0] && (*byte == 2 || *byte == 0)));
            }
            if bytes.len() == 3200 {
                shapes.insert([700, 1024, 1536, 2048, 2560, 3072].map(|at: usize| bytes[at]));
            }
        }
        assert_eq!(shapes.len(), 64, "every subset of the six sectors must come up");
        assert!(torn.iter().any(|bytes| bytes.len() == 700) && torn.iter().any(|bytes| bytes.len() == 999));
    }

    #[test]
    fn overwrites_of_different_sectors_survive_a_crash_independently() {
        let torn = torn_outcomes(|content| {
            content.write_at(0, b"a0");
            content.write_at(512, b"b0");
            content.sync();
            for (position, bytes) in [(0, b"a1"), (512, b"b1"), (0, b"a2"), (512, b"b2")] {
                content.write_at(position, bytes);
            }
        });
        let slots: BTreeSet<(Vec<u8>, Vec<u8>)> =
            torn.iter().map(|bytes| (bytes[..2].to_vec(), bytes[512..].to_vec())).collect();
        assert_eq!(
            slots.len(),
            9,
            "each slot as of any of its three writes, in every combination: {slots:?}"
        );
    }

    #[test]
    fn bytes_of_a_failed_sync_become_durable_only_if_rewritten() {
        let mut content = Content::default();
        append(&mut content, b"abcd");
        content.sync();
        content.write_at(0, b"XY");
        append(&mut content, b"efgh");
        content.fail_sync();
        assert_eq!(read_all(&content), b"XYcdefgh", "the bytes stay readable until a power cut");
        content.write_at(4, b"ef");
        append(&mut content, b"ij");
        content.sync();
        content.crash_dropping_unsynced();
        assert_eq!(read_all(&content), b"abcdef\0\0ij", "the second sync persists only later writes");
    }

    #[test]
    fn truncation_is_atomic_across_a_crash() {
        let torn = torn_outcomes(|content| {
            append(content, &[1; 2000]);
            content.sync();
            content.truncate(100);
            append(content, &[2; 50]);
        });
        for bytes in &torn {
            let tail_ok = bytes[100..].iter().all(|byte| *byte == 2 || *byte == 0);
            assert!(*bytes == [1; 2000] || (bytes.len() <= 150 && bytes[..100] == [1; 100] && tail_ok));
        }
        assert!(torn.iter().any(|bytes| bytes.len() == 2000) && torn.iter().any(|bytes| bytes.len() == 150));
    }
}
