//! Runs log compaction on one replica.
//!
//! The leader decides each compaction and replicates the plan as a control entry. Every replica then executes
//! the plan in a background job (see `host/log_tasks`). A follower that is too far behind receives the
//! compacted files instead (see `prefix_transfer`).

use chronik_log::compaction::{
    AbortedRecords, CompactionDone, CompactionJob, CompactionPlan, CompactionResources,
};
use chronik_log::{DiskError, LogError};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::Offset;

use super::Replica;
use super::disk_budget::is_disk_full_or_transient;
use crate::disk_space::DiskSpace;
use crate::limits;
use crate::memory::MemoryUse;
use crate::shared::{Shared, WorkQueues};

impl Replica {
    /// Returns the latest applied plan if this replica has yet to execute it. While the settings turn compaction off, the
    /// plan is suspended.
    pub(super) fn pending_plan(&self) -> Option<CompactionPlan> {
        let compaction = &self.state.compaction;
        let is_pending = self.settings.compaction.is_some() && !compaction.is_plan_executed(self.log());
        compaction.current_plan().filter(|_| is_pending)
    }

    pub(super) fn request_compaction_job(&self, queues: &mut WorkQueues) {
        if !self.member.is_stopped() && self.pending_plan().is_some() {
            queues.uncompacted.insert(self.key());
        }
    }

    /// Requests the next job of a compaction once the files that the last one replaced are removed.
    pub(super) fn continue_compaction(&self, queues: &mut WorkQueues) {
        if !self.log().needs_snapshot_job() {
            self.request_compaction_job(queues);
        }
    }

    /// Returns the bytes that the current plan has yet to compact on this replica.
    pub fn compaction_backlog_bytes(&self) -> u64 {
        let (log, Some(plan)) = (self.log(), self.pending_plan()) else { return 0 };
        log.dirty_bytes_below(plan.up_to) + log.compacted_prefix_info().map_or(0, |prefix| prefix.size_bytes)
    }

    /// Returns the next job for the latest applied plan. Returns `None` while a follower may be fetching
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
        let plan = self.pending_plan()?;
        let aborted = self.state.aborted.in_range(Offset::ZERO, plan.up_to).map(|aborted| AbortedRecords {
            producer_id: aborted.producer,
            first: aborted.first,
            last: aborted.last,
        });
        let env = &shared.env;
        // A larger map saves passes. Other shards, which rarely compact large logs at the same time, share the rest.
        let memory = &env.config.memory;
        let map_bytes = (memory.available(MemoryUse::Compaction) / 8 * 7)
            .max(memory.share(MemoryUse::Compaction) / limits::COMPACTION_MAP_DIVISOR_MAX);
        let resources = CompactionResources {
            map_bytes,
            reserve_bytes: env.config.disk_reserve_bytes,
            unique_id: Some(env.ids.next()),
        };
        match self.log().begin_compaction(plan, aborted, resources) {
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
        let ends_pass = result.as_ref().is_ok_and(CompactionDone::ends_pass);
        match result.and_then(|done| member.log_mut().finish_compaction(done)) {
            Ok(true) => {
                shared.env.counters.compaction_passes.add(ends_pass.into());
                if self.state.compaction.is_plan_executed(self.log()) {
                    shared.env.counters.compactions.increment();
                    self.on_plan_executed(shared);
                }
                self.forget_compacted_aborts();
                self.request_snapshot_job(shared);
                self.continue_compaction(&mut shared.queues);
            }
            // The log changed while the job ran, so the result was discarded.
            Ok(false) => {}
            Err(error) if is_disk_full_or_transient(&error) => {
                member.disk_budget.record_disk_full(&shared.env);
                shared.env.config.reached_limits.record(
                    "compaction_space",
                    format_args!(
                        "compaction of {:?} cannot proceed and will be retried: {error}; free 1.5 times the \
                         size of a segment in addition to the disk reserve of {} bytes",
                        member.key(),
                        shared.env.config.disk_reserve_bytes
                    ),
                );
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
            self.producer_memory.set(self.state.producer_bytes());
        }
    }
}
