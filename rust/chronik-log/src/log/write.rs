//! What changes a log: entries that Raft appends, replicated decisions about its beginning, snapshots, and
//! the jobs that run beside it.

use bytes::Bytes;
use chronik_wire::types::Offset;

use super::{
    PartitionLog, append, compact, compacted, install, retention, segment_jobs, snapshot_jobs, snapshots,
};
use crate::Index;
use crate::compaction::{
    self, AbortedRecords, CompactionDone, CompactionJob, CompactionPlan, CompactionRules, PrefixPlace,
};
use crate::entry::Entry;
use crate::error::LogError;
use crate::segment::Segment;
use crate::segment_job::{SegmentJob, SegmentReport};
use crate::snapshot::Snapshot;
use crate::snapshot_job::{SnapshotJob, SnapshotReport};
use crate::state::LogState;

impl PartitionLog {
    /// Appends contiguous entries. A suffix of the log that they replace is cut first, as Raft demands.
    ///
    /// Every batch must be one record batch whose base offset is the log end at its place. On
    /// [`LogError::InvalidEntry`] and what [passes](LogError::is_passing), such as a full disk, nothing was appended;
    /// any other error poisons the log.
    ///
    /// # Panics
    /// If the entries leave a gap, are not contiguous, go back in term, or replace committed entries.
    pub fn append(&mut self, entries: &[Entry]) -> Result<(), LogError> {
        append::append(self, entries)
    }

    /// Moves the log start, which never goes back. Call it when the replicated entry that says so is applied.
    pub fn set_log_start(&mut self, offset: Offset) -> Result<(), LogError> {
        let offset = offset.min(self.log_end());
        if offset <= self.log_start() {
            return Ok(());
        }
        // Not synced: a replay after a crash applies the entry again.
        self.write_state(LogState { log_start: offset, ..self.state.get() })
    }

    /// A new log start to propose: the end of the newest segment, up to `up_to`, whose batches are all older
    /// than `retention_ms`, or without which the log still holds `retention_bytes`. `None` for "keep all".
    ///
    /// The active segment counts by age, too, so that an idle partition empties in time.
    pub fn retention_candidate(
        &self,
        now_ms: i64,
        retention_ms: Option<u64>,
        retention_bytes: Option<u64>,
        up_to: Offset,
    ) -> Option<Offset> {
        retention::candidate(self, now_ms, retention_ms, retention_bytes, up_to)
    }

    /// Drops the segments whose offsets all lie below the log start or are compacted, as far as the snapshot at their
    /// end is there; returns how many went. [A job](Self::begin_snapshot_job) removes their files. Files of the
    /// compacted prefix below the log start go at once.
    ///
    /// If the active segment is such a one it is closed, so that
    /// [`wants_boundary_snapshot`](Self::wants_boundary_snapshot) asks for the snapshot that lets it go.
    pub fn drop_segments_below_log_start(&mut self) -> Result<usize, LogError> {
        retention::drop_segments(self)
    }

    /// The last index of the first closed segment, at or above `applied`, that has no snapshot yet.
    ///
    /// Ask after every append and stop applying there: the state as of that index exists only until the next
    /// entry is applied. Missing one costs disk space, since its segment is dropped only with a later one.
    pub fn wants_boundary_snapshot(&self, applied: Index) -> Option<Index> {
        let closed = self.segments.closed();
        let from = closed.partition_point(|segment| segment.last_index() < applied);
        closed[from..].iter().map(Segment::last_index).find(|index| !self.snapshots.is_taken(*index))
    }

    /// Has [a job](Self::begin_snapshot_job) store the replica's state as of an index of this log. Older snapshots that
    /// are neither at a boundary nor needed go then.
    ///
    /// # Panics
    /// If the snapshot contradicts the log.
    pub fn save_snapshot(&mut self, snapshot: &Snapshot) -> Result<(), LogError> {
        self.dir.check_writable()?;
        if self.snapshots.is_taken(snapshot.index) { Ok(()) } else { snapshots::save(self, snapshot) }
    }

    /// Whether [`begin_snapshot_job`](Self::begin_snapshot_job) brings one.
    pub fn wants_snapshot_job(&self) -> bool {
        snapshot_jobs::wants(self)
    }

    /// The job that removes the files of dropped segments and of a replaced prefix, and stores the snapshots that were
    /// saved; `None` if there is nothing to do. One at a time; the log goes on meanwhile.
    pub fn begin_snapshot_job(&mut self) -> Option<SnapshotJob> {
        snapshot_jobs::begin(self)
    }

    /// Takes note of what a job did, and drops the segments that waited for its snapshots. After an error that
    /// [passes](LogError::is_passing) the next job goes on; any other poisons the log.
    pub fn finish_snapshot_job(&mut self, report: SnapshotReport) -> Result<(), LogError> {
        snapshot_jobs::finish(self, report)
    }

    /// Runs these jobs at once, until none is wanted.
    pub fn run_snapshot_jobs(&mut self) -> Result<(), LogError> {
        snapshot_jobs::run_all(self)
    }

    /// Replaces the whole log by a state: it has no entry after the snapshot's index, and everything at or below
    /// it is committed. Durable when the call returns.
    ///
    /// # Panics
    /// If the snapshot lies below the commit index, or its compacted prefix was not
    /// [received](Self::receive_prefix).
    pub fn install_snapshot(&mut self, snapshot: &Snapshot) -> Result<(), LogError> {
        install::install(self, snapshot)
    }

    /// Begins to receive the prefix that a manifest names, or goes on with it; says what is needed next, `None` if the
    /// log has everything: then a snapshot with this manifest may be installed.
    ///
    /// [`LogError::Corrupt`] if the bytes are no manifest.
    pub fn receive_prefix(&mut self, manifest: &Bytes) -> Result<Option<PrefixPlace>, LogError> {
        self.dir.check_writable()?;
        let manifest = compacted::decode_manifest(manifest, &self.dir)?;
        if self.compacted.covers(manifest.up_to, manifest.tombstones_below) {
            return Ok(None);
        }
        if !self.compacted.is_receiving(&manifest) {
            self.compacted.forget_incoming(&self.dir);
            self.ensure_created()?;
            self.compacted.receive(manifest);
        }
        Ok(self.compacted.wants())
    }

    /// Takes bytes of the prefix that is being received; says what is needed next, `None` if that is everything. Bytes
    /// of any other place are ignored. On [`LogError::DiskFull`] the piece may be asked for again.
    pub fn take_prefix_piece(
        &mut self,
        place: PrefixPlace,
        bytes: Bytes,
    ) -> Result<Option<PrefixPlace>, LogError> {
        self.dir.check_writable()?;
        self.compacted.take_piece(place, bytes, self.config.index_interval_bytes, &mut self.dir)?;
        Ok(self.compacted.wants())
    }

    /// Up to where the log should be compacted now, if it should: the end of a closed segment, not beyond `limit`,
    /// behind which a replica can start.
    pub fn compaction_candidate(
        &self,
        now_ms: i64,
        rules: &CompactionRules,
        limit: Offset,
    ) -> Option<Offset> {
        let (clean_end, clean_bytes) =
            self.compacted().map_or((Offset::ZERO, 0), |compacted| (compacted.up_to, compacted.size_bytes));
        let clean_end = clean_end.max(self.log_start());
        let closed = self.segments.closed().iter();
        let dirty = closed
            .skip_while(|segment| segment.end_offset <= clean_end)
            .take_while(|segment| segment.end_offset <= limit);
        let can_start_behind = |segment: &Segment| self.snapshots.is_taken(segment.last_index());
        compaction::candidate(now_ms, rules, clean_bytes, dirty, can_start_behind)
    }

    /// Closes the active segment if it holds batches and the first of them is older than `age_ms`, so that it can be
    /// compacted although nothing more is appended.
    pub fn roll_older_than(&mut self, now_ms: i64, age_ms: u64) {
        let is_aged =
            self.segments.active().is_some_and(|segment| compaction::is_aged(segment, now_ms, age_ms));
        if is_aged && self.config.allows_age(age_ms, now_ms) {
            self.segments.close_active();
        }
    }

    /// Whether the active segment holds records below `offset`.
    pub fn is_active_below(&self, offset: Offset) -> bool {
        self.segments.active().is_some_and(|segment| segment.has_batches() && segment.base_offset < offset)
    }

    /// Closes the active segment, so that it can be compacted. The next append begins a new one.
    pub fn roll(&mut self) {
        self.segments.close_active();
    }

    /// The job that carries out `plan`; `None` if that is done already. `aborted` are the transactions with records
    /// below the plan's end that were aborted. The log goes on meanwhile.
    ///
    /// # Panics
    /// If no batch of this log ends at the plan's `up_to`, or it is not committed.
    pub fn begin_compaction(
        &self,
        plan: CompactionPlan,
        aborted: impl IntoIterator<Item = AbortedRecords>,
    ) -> Result<Option<CompactionJob>, LogError> {
        compact::begin(self, plan, aborted)
    }

    /// Puts the result of a job in its place; false if the log went another way meanwhile and the result was thrown
    /// away. [Another job](Self::begin_snapshot_job) makes that durable and removes what it replaces.
    pub fn finish_compaction(&mut self, done: CompactionDone) -> Result<bool, LogError> {
        compact::finish(self, done)
    }

    /// What is to be done about a closed segment, the oldest first, or about the compacted prefix; `None` if there is
    /// nothing. The log goes on meanwhile.
    pub fn begin_segment_job(&self) -> Option<SegmentJob> {
        segment_jobs::begin(self)
    }

    /// Says that what lies behind `index` was written a moment ago; the caller moves it on as time passes. In a log
    /// that does not sync, segments rest until then: an index file needs a segment that is on the disk, and to sync one
    /// that was just written holds up whoever writes to the same file system.
    pub fn rest_behind(&mut self, index: Index) {
        self.rest_behind = index;
    }

    /// Whether [`begin_segment_job`](Self::begin_segment_job) may bring one.
    pub fn may_want_segment_job(&self) -> bool {
        segment_jobs::may_want(self)
    }

    /// A read met damage in `file`: if that is a segment or of the compacted prefix, a job shall read it. Whether it is
    /// one.
    pub fn recheck(&mut self, file: &str) -> bool {
        segment_jobs::recheck(self, file)
    }

    /// Removes all index files: the next opening reads everything.
    pub fn remove_index_files(&mut self) -> Result<(), LogError> {
        self.compacted.remove_index_files(&mut self.dir)?;
        self.segments.remove_index_files(&mut self.dir)
    }

    /// Takes note of what a job did. [`LogError::Corrupt`] if it found damage.
    pub fn finish_segment_job(&mut self, report: SegmentReport) -> Result<(), LogError> {
        segment_jobs::finish(self, report)
    }
}
