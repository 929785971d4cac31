//! Runs log compaction on one replica.
//!
//! The leader decides each compaction and replicates the plan as a control entry. Every replica then executes
//! the plan in a background job (see `host/log_tasks`). A follower that is too far behind receives the
//! compacted files instead (see `prefix_transfer`).

use chronik_log::compaction::{AbortedRecords, CompactionDone, CompactionJob};
use chronik_log::{DiskError, LogError};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::Offset;

use super::Replica;
use super::disk_budget::is_disk_full_or_transient;
use crate::disk_space::DiskSpace;
use crate::shared::{Shared, WorkQueues};

impl Replica {
    /// Requests a compaction job if this replica has not executed the latest applied plan.
    pub(super) fn request_compaction_job(&self, queues: &mut WorkQueues) {
        if !self.member.is_stopped() && !self.state.compaction.is_plan_executed(self.log()) {
            queues.uncompacted.insert(self.key());
        }
    }

    /// Returns the job that executes the latest applied plan. Returns `None` while a follower may be fetching
    /// the files that the job would replace.
    pub(crate) fn take_compaction_job(&mut self, shared: &mut Shared) -> Option<CompactionJob> {
        let member = &self.member;
        // A follower with a full disk may never finish its transfer, so it must not block compaction on the
        // leader.
        let is_prefix_in_transfer =
            member.snapshot_receivers().any(|node| member.reported_space_of(node) == DiskSpace::Available);
        if member.is_stopped() || is_prefix_in_transfer {
            return None;
        }
        let plan = self.state.compaction.current_plan()?;
        let aborted = self.state.aborted.in_range(Offset::ZERO, plan.up_to).map(|aborted| AbortedRecords {
            producer_id: aborted.producer,
            first: aborted.first,
            last: aborted.last,
        });
        match self.log().begin_compaction(plan, aborted) {
            Ok(job) => job,
            Err(error) => {
                self.stop_on_log_error("cannot start compaction", &error, shared);
                None
            }
        }
    }

    /// Installs the result of a compaction job. If the disk was full or a file needs repair, the periodic check
    /// retries the job. Any other error stops the replica.
    pub(crate) fn on_compaction_done(
        &mut self,
        result: Result<CompactionDone, LogError>,
        shared: &mut Shared,
    ) {
        let member = &mut self.member;
        if member.is_stopped() {
            return;
        }
        match result.and_then(|done| member.log_mut().finish_compaction(done)) {
            Ok(true) => {
                shared.env.counters.compactions.increment();
                self.forget_compacted_aborts();
                self.request_compaction_job(&mut shared.queues);
                self.request_snapshot_job(shared);
            }
            // The log changed while the job ran, so the result was discarded.
            Ok(false) => {}
            Err(error) if is_disk_full_or_transient(&error) => {
                member.disk_budget.record_disk_full(&shared.env)
            }
            Err(error) => {
                // The log may have dropped a missing file since the job began.
                if !self.report_if_suspect(&error, shared)
                    && !matches!(error, LogError::Disk(DiskError::NotFound { .. }))
                {
                    self.stop_on_log_error("background log task failed", &error, shared);
                }
            }
        }
    }

    /// Forgets the aborted transactions whose markers compaction has removed; otherwise the list would grow
    /// without bound. Their records are gone too, both here and on any replica that installs a snapshot of
    /// this state with its compacted files.
    fn forget_compacted_aborts(&mut self) {
        let tombstones_below = self.log().compacted_prefix_info().map(|compacted| compacted.tombstones_below);
        if let Some(tombstones_below) =
            tombstones_below.filter(|_| !is_injected(Mutant::CompactedAbortsReported))
        {
            self.state.aborted.forget_below(tombstones_below);
        }
    }
}
