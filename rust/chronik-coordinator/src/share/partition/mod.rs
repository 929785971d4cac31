//! One share-partition at the leader of its partition: from which record on consumers are served, what was handed out
//! to whom until when, and what the coordinator does not know yet.
//!
//! The states of a record: free, held by a member (`acquire`), settled by what the member says or given back by time
//! (`acknowledge`), written down (`write`), behind the start and forgotten. Calls come with the rules in force and with
//! the broker clock.
//!
//! What must not happen here: reading a clock, waiting, knowing how records look or how a write is carried.

mod acknowledge;
mod acquire;
#[cfg(test)]
mod tests;
mod window;
mod write;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::Offset;

pub use self::acknowledge::{AcknowledgeOutcome, AcknowledgeType, Acknowledgement};
use self::acquire::Acquisition;
pub use self::acquire::{AcquireMode, AcquireRequest, AcquiredRange, LogBatchRange};
use self::window::{InFlightWindow, Persisted, RecordRun, RecordState};
pub use self::write::StateWrite;
use self::write::WriteTracker;
use super::delivery::{self, StateBatch};

/// The rules of a group, as they are configured now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeliveryRules {
    /// `share.record.lock.duration.ms`: how long a member may keep records.
    pub lock_duration_ms: i64,
    /// `share.delivery.count.limit`: how often a record is delivered before it is given up.
    pub delivery_count_max: i16,
    /// `share.partition.max.record.locks`: records of one partition that are not done.
    pub in_flight_records_max: i64,
}

/// The deliveries of one partition to one group.
#[derive(Debug, Clone)]
pub struct SharePartition {
    window: InFlightWindow,
    writes: WriteTracker,
}

impl SharePartition {
    /// Takes over where the coordinator's state ends. Records it says nothing of between others were handed out and
    /// came to no end; nobody has them now.
    pub fn load(start: Offset, batches: &[StateBatch]) -> SharePartition {
        let mut window = InFlightWindow::new(start.0);
        for batch in delivery::merge_batches(&[], batches, start) {
            window.extend(batch.first.0, RecordRun::NEW);
            let (state, delivery_count) =
                (RecordState::from_delivery_state(batch.state), batch.delivery_count);
            window.extend(batch.last.0 + 1, RecordRun { state, delivery_count, persisted: Persisted::Yes });
        }
        window.drop_complete_prefix();
        SharePartition { window, writes: WriteTracker::new(start.0) }
    }

    /// The first record that is not done.
    pub fn start(&self) -> Offset {
        Offset(self.window.start())
    }

    /// The record after the last that was handed out.
    pub fn end(&self) -> Offset {
        Offset(self.window.end())
    }

    /// Records that were handed out and are not done, those that may be had again included.
    pub fn in_flight_records(&self) -> i64 {
        self.window.incomplete_records()
    }

    /// How many different things are remembered: the measure of memory.
    pub fn run_count(&self) -> usize {
        self.window.run_count()
    }

    /// Whether a member has any record.
    pub fn has_acquired_records(&self) -> bool {
        self.window
            .runs()
            .any(|(_, run)| matches!(run.state, RecordState::Acquired(_) | RecordState::Acknowledging { .. }))
    }

    /// The log begins at `log_start` now: what was before it is gone, whoever had it.
    pub fn on_log_start(&mut self, log_start: Offset) {
        self.window.advance_start(log_start.0);
        self.window.drop_complete_prefix();
    }

    /// Where a fetch would have to read; `None` if there is nothing to be had: every record under way is with somebody,
    /// and there are as many as the rules allow.
    pub fn next_fetch_offset(&self, rules: &DeliveryRules) -> Option<Offset> {
        acquire::next_fetch_offset(&self.window, rules)
    }

    /// Hands out what was read from offset `from` on, in the order of the log. What lies between the batches was
    /// compacted away.
    pub fn acquire(
        &mut self,
        request: &AcquireRequest,
        from: Offset,
        batches: &[LogBatchRange],
        rules: &DeliveryRules,
        now_ms: i64,
    ) -> Vec<AcquiredRange> {
        Acquisition::new(&mut self.window, rules, request, now_ms).acquire_batches(from, batches)
    }

    /// The member was never given what it acquired: it may be had by others, and this time does not count.
    pub fn undo_acquire(&mut self, member: &str, ranges: &[AcquiredRange]) {
        acquire::undo_acquire(&mut self.window, member, ranges);
    }

    /// Takes what a member says. The calls' ranges must be in order.
    ///
    /// # Errors
    /// INVALID_RECORD_STATE: the member does not have one of the records, or has spoken of it already. INVALID_REQUEST:
    /// records that were never handed out, or another number of types than of records. Nothing has changed.
    pub fn acknowledge(
        &mut self,
        member: &str,
        acknowledgements: &[Acknowledgement],
        rules: &DeliveryRules,
        now_ms: i64,
    ) -> Result<AcknowledgeOutcome, ErrorCode> {
        acknowledge::acknowledge(
            &mut self.window,
            self.writes.next_number(),
            member,
            acknowledgements,
            rules,
            now_ms,
        )
    }

    /// The member has gone: what it has may be had again. Says whether it had anything.
    pub fn release(&mut self, member: &str, rules: &DeliveryRules) -> bool {
        acknowledge::release_locks(&mut self.window, rules, |lock| *lock.member == *member)
    }

    /// Time has passed: takes back what members have held for too long. Says whether there was anything.
    pub fn expire_locks(&mut self, rules: &DeliveryRules, now_ms: i64) -> bool {
        acknowledge::release_locks(&mut self.window, rules, |lock| lock.expires_ms <= now_ms)
    }

    /// When [`SharePartition::expire_locks`] has something to do next, on the broker clock.
    pub fn next_deadline_ms(&self) -> Option<i64> {
        acknowledge::next_deadline_ms(&self.window)
    }

    /// What is to be written now; `None` if there is nothing, or a write is under way.
    pub fn take_write(&mut self) -> Option<StateWrite> {
        self.writes.take(&mut self.window)
    }

    /// The write under way is done, or could not be done. What was to count with it counts, or is with its members
    /// again; their time goes on. Says whether there may be more to be had than before.
    pub fn on_write_complete(&mut self, succeeded: bool) -> bool {
        self.writes.on_write_complete(&mut self.window, succeeded)
    }

    /// The number of the write under way.
    pub fn in_flight_write(&self) -> Option<u64> {
        self.writes.in_flight_number()
    }

    /// Whether there is anything the coordinator does not know and no write under way tells it.
    pub fn has_unwritten_changes(&self) -> bool {
        self.writes.has_unwritten_changes(&self.window)
    }
}
