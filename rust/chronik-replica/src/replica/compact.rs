//! Compaction at one replica: what was decided is carried out by a job that runs elsewhere (see `host/log_tasks`), and
//! members far behind get its result.

use chronik_log::compaction::{AbortedRecords, CompactionDone, CompactionJob};
use chronik_log::{DiskError, LogError};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::Offset;

use super::Replica;
use super::disk_budget::is_disk_full;
use crate::disk_space::DiskSpace;
use crate::shared::{Shared, WorkQueues};

impl Replica {
    /// Asks for a job if the plan in force is not carried out here.
    pub(super) fn request_compaction_job(&self, queues: &mut WorkQueues) {
        if !self.member.is_stopped() && !self.state.compaction.is_plan_executed(self.log()) {
            queues.uncompacted.insert(self.key());
        }
    }

    /// The job that carries out the plan in force. Not while a member fetches the files that it would replace.
    pub(crate) fn take_compaction_job(&mut self, shared: &mut Shared) -> Option<CompactionJob> {
        let member = &self.member;
        // A member with a full disk may never finish, and must not stop compaction here.
        let is_prefix_in_transfer =
            member.snapshot_receivers().any(|node| member.space_of(node) == DiskSpace::Available);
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

    /// The job ended. What damage it met is told to whoever reads there; what it could not write is tried again.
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
            // The log went another way meanwhile.
            Ok(false) => {}
            // The log may have dropped the file since the job began. It is checked only if the log still needs it.
            Err(LogError::Disk(DiskError::NotFound { file })) => {
                self.recheck_segment(&file, &mut shared.queues)
            }
            Err(error) if is_disk_full(&error) => member.disk_budget.record_disk_full(&shared.env),
            Err(error) => self.stop_on_log_error("background log task failed", &error, shared),
        }
    }

    /// Aborted transactions whose markers are compacted away are remembered for nobody: their records went with them,
    /// here and wherever a snapshot of this state is installed together with this log. Or else the list would only
    /// grow.
    fn forget_compacted_aborts(&mut self) {
        let tombstones_below = self.log().compacted().map(|compacted| compacted.tombstones_below);
        if let Some(tombstones_below) =
            tombstones_below.filter(|_| !is_injected(Mutant::CompactedAbortsReported))
        {
            self.state.aborted.forget_below(tombstones_below);
        }
    }
}
