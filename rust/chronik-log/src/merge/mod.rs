//! Combines the readable parts of several stopped replicas of one partition into a new log. The replicas are only read.
//!
//! The result follows the *history* of the most up-to-date replica. An entry of another replica is used only if it
//! provably belongs to that history, by the Log Matching Property (section 5.3 of the Raft paper): one leader wrote all
//! entries of a term, so two logs with entries of the same term are equal up to the earlier of those entries.
//!
//! If no replica has some entry, the log keeps one run of consecutive entries. It is the newest run that begins at
//! index 1 or after a snapshot, so that as few offsets as possible are assigned twice.

mod compacted;
mod scan;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::BytesMut;
use chronik_wire::types::Offset;

use self::scan::{Point, Run, ScannedLog, if_intact, open_tolerantly};
use crate::compaction::{MANIFEST_FILE, Manifest};
use crate::disk::{Disk, DiskFile};
use crate::error::LogError;
use crate::frozen::{FrozenLog, copy_file};
use crate::limits::SCAN_WINDOW_BYTES;
use crate::segment_header::{SegmentHeader, SegmentId};
use crate::state::{self, HardState, LogState};
use crate::{Index, Term, segment, snapshot};

type Files = Vec<(String, Arc<dyn DiskFile>)>;

/// The last entry of each term that is known to belong to the history.
type History = BTreeMap<Term, Point>;

/// The plan of a log that is made from several replicas. It keeps their files open.
#[derive(Debug)]
pub struct MergedLog {
    /// The offsets that the log has.
    pub offsets: Range<Offset>,
    /// The offsets that it would have without any corruption.
    pub expected_offsets: Range<Offset>,
    /// Whether a replica may have had further entries, whose offsets are unknown.
    pub has_unknown_end: bool,
    /// The term and index of the last entry.
    pub last_entry: (Term, Index),
    /// The highest term that any replica has seen.
    pub term: Term,
    start: Point,
    runs: Vec<Run>,
    /// The snapshot at `start` and the compacted prefix.
    whole_files: Files,
}

/// A compacted prefix of which every entry is intact on some replica.
struct IntactPrefix {
    manifest: Manifest,
    files: Files,
}

impl MergedLog {
    /// Reads all `replicas`, and chooses the source of each entry.
    ///
    /// # Errors
    /// A disk fails with another error than an unreadable sector.
    pub fn plan(replicas: &[Arc<FrozenLog>]) -> Result<MergedLog, LogError> {
        let mut logs = replicas.iter().map(ScannedLog::read).collect::<Result<Vec<_>, _>>()?;
        logs.sort_by_key(|log| (Reverse(log.last()), log.state.map(|state| state.log_start)));
        let head = logs.first().map_or(Point::ORIGIN, ScannedLog::last);
        let history = trace_history(&logs, head);
        let log_start = logs.iter().find_map(|log| log.state).map_or(Offset::ZERO, |state| state.log_start);

        let mut starts = BTreeMap::from([(Point::ORIGIN, None)]);
        for log in &logs {
            let is_in_history = |point: &&Point| history.get(&point.term).is_some_and(|last| last >= point);
            starts.extend(log.snapshots.iter().filter(is_in_history).map(|point| (*point, Some(&log.files))));
        }
        let all_runs = cover_history(&logs, &history)?;
        let (first, last) = newest_chain(&all_runs, &starts.keys().copied().collect::<Vec<_>>(), log_start);
        let prefix = find_prefix(&logs, &history, first, last)?;
        // Like retention, skip the entries whose records are deleted or compacted.
        let needed_from = prefix.as_ref().map_or(log_start, |prefix| prefix.manifest.up_to);
        let skippable = starts.range(first..=last).map(|(point, _)| *point);
        let start = skippable.rev().find(|point| point.offset <= needed_from).unwrap_or(first);
        let oldest =
            prefix.as_ref().map_or(start.offset, |prefix| prefix.manifest.log_start.min(start.offset));

        let mut whole_files = prefix.map_or_else(Vec::new, |prefix| prefix.files);
        if let Some(Some(log)) = starts.get(&start) {
            let name = snapshot::file_name(start.index);
            whole_files.push((name.clone(), log.open(&log.dir, &name)?));
        }
        let mut has_unknown_end = false;
        for log in &logs {
            has_unknown_end |= log.synced_through > head.index.max(log.last().index);
            // An entry has the same size on all replicas, so the size shows whether the others have all of the tail.
            if let Some((index, bytes)) = log.unreadable_tail.filter(|(index, _)| *index >= first.index) {
                has_unknown_end |= size_of(&slice(&all_runs, index.next(), head.index)?) < bytes;
            }
        }
        Ok(MergedLog {
            offsets: log_start.max(oldest).min(last.offset)..last.offset,
            expected_offsets: log_start..head.offset.max(log_start),
            has_unknown_end,
            last_entry: (last.term, last.index),
            term: logs.iter().filter_map(|log| Some(log.state?.hard.term)).fold(head.term, Term::max),
            start,
            runs: slice(&all_runs, start.index.next(), last.index)?,
            whole_files,
        })
    }

    /// Returns the approximate size of the log.
    pub fn size_bytes(&self) -> u64 {
        size_of(&self.runs) + self.whole_files.iter().map(|(_, file)| file.len()).sum::<u64>()
    }

    /// Durably writes the log to `dir`, which must hold no log. All its entries count as committed.
    ///
    /// # Errors
    /// A disk fails, or a replica has changed since the plan.
    pub fn write(&self, disk: &dyn Disk, dir: &str) -> Result<(), LogError> {
        disk.create_dir(dir)?;
        self.whole_files.iter().try_for_each(|(name, file)| copy_file(&**file, disk, dir, name))?;
        let mut last = self.start;
        // No segment is larger than its source, so retention keeps its granularity.
        for runs in self.runs.chunk_by(|a, b| Arc::ptr_eq(&a.file, &b.file)) {
            last = write_segment(disk, dir, last, runs)?;
        }
        let state = LogState {
            hard: HardState { term: self.term, vote: 0, commit: last.index },
            log_start: self.offsets.start,
            first_index: self.start.index.next(),
            synced_through: last.index,
            generation: 0,
        };
        Ok(state::replace(disk, dir, &state)?)
    }
}

fn trace_history(logs: &[ScannedLog], head: Point) -> History {
    let mut history = History::from([(head.term, head)]);
    // One replica can supply the term that links another one to the history.
    for log in logs.iter().cycle().take(logs.len() * logs.len()) {
        for (term, point) in log.terms.range(..last_shared(log, &history).term) {
            history.entry(*term).and_modify(|known| *known = (*known).max(*point)).or_insert(*point);
        }
    }
    history
}

/// Returns the entry up to which `log` provably follows the history.
fn last_shared(log: &ScannedLog, history: &History) -> Point {
    let shared = log.terms.iter().rev().find_map(|(term, own)| Some(*own.min(history.get(term)?)));
    shared.unwrap_or(Point::ORIGIN)
}

/// Returns ascending runs that have each readable entry of the history once.
fn cover_history(logs: &[ScannedLog], history: &History) -> Result<Vec<Run>, LogError> {
    let mut found: Vec<&Run> = logs.iter().flat_map(|log| &log.runs).collect();
    found.sort_by_key(|run| (run.first, Reverse(run.last)));
    let mut cover = Vec::<Run>::new();
    for run in found {
        let Some(end) = history.get(&run.last.term) else { continue };
        cover.extend(run.slice(cover.last().map_or(Index::ZERO, |last| last.last.index.next()), end.index)?);
    }
    Ok(cover)
}

/// Returns the earliest of the ascending `starts` that leads into the newest consecutive entries, and their end.
fn newest_chain(runs: &[Run], starts: &[Point], log_start: Offset) -> (Point, Point) {
    let chain = runs.chunk_by(|a, b| a.last.index.next() == b.first).rev().find_map(|chain| {
        let (first, last) = (chain.first()?.first, chain.last()?.last);
        Some((*starts.iter().find(|start| (first..=last.index).contains(&start.index.next()))?, last))
    });
    let newest = starts.last().copied().unwrap_or(Point::ORIGIN);
    // The entries of a stale replica are useless if their records have been deleted since.
    chain.filter(|(_, last)| last.offset > log_start || *last >= newest).unwrap_or((newest, newest))
}

/// Returns the most recent compacted prefix that the entries between `first` and `last` continue.
fn find_prefix(
    logs: &[ScannedLog],
    history: &History,
    first: Point,
    last: Point,
) -> Result<Option<IntactPrefix>, LogError> {
    for log in logs {
        let (own, dir) = (&*log.files, &log.files.dir);
        let ends = first.offset..=last.min(last_shared(log, history)).offset;
        let manifest = if_intact(Manifest::read(own, dir))?;
        let Some(manifest) = manifest.filter(|manifest| ends.contains(&manifest.up_to)) else { continue };
        let mut files = Files::new();
        for ((name, id), expected) in manifest.files().zip(&manifest.files) {
            let copies: Vec<_> =
                logs.iter().filter_map(|other| open_tolerantly(&other.files, &name).ok()).collect();
            files.extend(
                compacted::merge(&copies, id, expected.size_bytes, expected.crc)?.map(|file| (name, file)),
            );
        }
        if files.len() == manifest.files.len() {
            files.push((MANIFEST_FILE.to_owned(), own.open(dir, MANIFEST_FILE)?));
            return Ok(Some(IntactPrefix { manifest, files }));
        }
    }
    Ok(None)
}

fn slice(runs: &[Run], first: Index, last: Index) -> Result<Vec<Run>, LogError> {
    runs.iter().filter_map(|run| run.slice(first, last).transpose()).collect()
}

fn size_of(runs: &[Run]) -> u64 {
    runs.iter().map(|run| run.size_bytes).sum()
}

/// Writes the segment that follows `before`, and returns its end. The checksum of an entry's header covers its
/// location, so the headers are encoded again.
fn write_segment(disk: &dyn Disk, dir: &str, before: Point, runs: &[Run]) -> Result<Point, LogError> {
    let (generation, first_index) = (0, before.index.next());
    let file = disk.create(dir, &segment::file_name(generation, first_index))?;
    let header =
        SegmentHeader { first_index, base_offset: before.offset, previous_term: before.term, generation };
    let (id, mut buffer) = (SegmentId { generation, first_index }, BytesMut::from(header.encode()));
    for run in runs {
        run.visit(|header, data| {
            if buffer.len() >= SCAN_WINDOW_BYTES {
                file.append(&[buffer.split().freeze()])?;
            }
            header.encode(id.location(file.len() + buffer.len() as u64), &mut buffer);
            buffer.extend_from_slice(&data);
            Ok(())
        })?;
    }
    file.append(&[buffer.freeze()])?;
    file.sync()?;
    Ok(runs.last().map_or(before, |run| run.last))
}
