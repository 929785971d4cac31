//! Reports the set-aside logs of this node to an unclean election.
//!
//! A log is read only when an election first requests it. That verifies every byte, so the election never chooses a
//! copy that fails to open.

use std::rc::Rc;
use std::sync::Arc;

use chronik_log::{Disk, FrozenLog, LogConfig, LogError, PartitionLog, ReplicaId, SALVAGED_GENERATION_MIN};
use chronik_metadata::unclean_election::{RunningReplica, SurveyStatus};
use chronik_wire::types::PartitionKey;

use super::replica_queries::ReplicaQueries;
use crate::shard::blocking;
use crate::shard::directory_names::directory_name;

impl ReplicaQueries {
    /// Returns the most up-to-date set-aside log of a partition, or `Down` if this node has none.
    pub(super) fn best_set_aside_copy(self: &Rc<Self>, key: PartitionKey) -> SurveyStatus {
        let mut copies = self.set_aside.of_partition(key);
        copies.retain(|((_, generation), _)| *generation < SALVAGED_GENERATION_MIN);
        let statuses = copies.into_iter().map(|(replica, copy)| {
            copy.status.unwrap_or_else(|| {
                self.set_aside.update(replica, |copy| copy.status = Some(SurveyStatus::Unknown));
                self.runtime.spawn(Box::pin(Rc::clone(self).inspect(replica)));
                SurveyStatus::Unknown
            })
        });
        let rank = |status: &SurveyStatus| match status {
            SurveyStatus::Unknown => (true, None),
            SurveyStatus::Running(copy) => (false, Some(copy.last_entry)),
            SurveyStatus::Down | SurveyStatus::Failed => (false, None),
        };
        statuses.max_by_key(rank).unwrap_or(SurveyStatus::Down)
    }

    async fn inspect(self: Rc<Self>, replica: ReplicaId) {
        let (disk, incarnation) =
            (Arc::clone(self.hosts.own_host().borrow().disk()), self.config.incarnation);
        let status =
            match blocking::run(&*self.runtime, move || read_copy(&*disk, replica, incarnation)).await {
                Some(Ok(copy)) => Some(SurveyStatus::Running(Arc::new(copy))),
                Some(Err(error)) if !error.is_transient() => Some(SurveyStatus::Failed),
                _ => None,
            };
        self.set_aside.update(replica, |copy| copy.status = status);
    }
}

fn read_copy(
    disk: &dyn Disk,
    (key, generation): ReplicaId,
    incarnation: u64,
) -> Result<RunningReplica, LogError> {
    let dir = directory_name(key, generation);
    let frozen = Arc::new(FrozenLog::capture(disk, &dir, &Arc::default())?);
    let log = PartitionLog::open(frozen, &dir, Arc::new(LogConfig { fsync: false, ..LogConfig::default() }))?;
    let committed = log.hard_state().commit.clamp(log.first_index().prev(), log.last_index());
    Ok(RunningReplica {
        incarnation,
        generation,
        term: log.hard_state().term.0,
        last_entry: (log.term(log.last_index())?.0, log.last_index().0),
        applied: committed.0,
        high_watermark: log.offset_after_index(committed)?,
        log_end: log.log_end(),
        voters: Vec::new(),
        can_vote: false,
        is_reliable: false,
    })
}
