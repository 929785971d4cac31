//! Read queries on one replica: a consistent view of its state, record batches, and offset lookups by
//! timestamp and by leader epoch.
//!
//! These functions do not enter the read gate. For a linearizable read, the caller passes the gate first and
//! then takes one [`ReadView`].

use bytes::Bytes;
use chronik_log::{FoundBatch, Index, LogError, Term};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::batch::{assert_batches_in_range, empty_marker_as_data};
use chronik_wire::types::{LeaderEpoch, NodeId, Offset};

use super::Replica;
use super::leader::FollowerProgress;
use super::transactions::{AbortedTransaction, ProducerState};
use crate::config::TopicSettings;
use crate::error::ReadError;
use crate::ids::epoch_of;
use crate::shared::Environment;

/// The role of a replica in its Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Raft considers the replica the leader. It may have been deposed without noticing; only a ReadIndex
    /// round rules that out.
    Leader,
    /// Any replica that is not the leader, including a candidate and a stopped replica.
    Follower,
}

/// The state of one replica at a single instant, so that all fields are consistent with each other.
#[derive(Clone, Debug)]
pub struct ReadView {
    /// Whether the replica is the leader or a follower.
    pub role: Role,
    /// The leader that this replica knows of.
    pub leader: Option<NodeId>,
    /// The term of the last applied entry.
    pub leader_epoch: LeaderEpoch,
    /// Whether the replica is the leader and has applied an entry of its own term.
    pub is_established_leader: bool,
    /// The index of the last applied entry.
    pub applied: Index,
    /// The offset after the last applied record.
    pub high_watermark: Offset,
    /// The offset up to which `read_committed` consumers may read, exclusive.
    pub last_stable_offset: Offset,
    /// The first readable offset.
    pub log_start: Offset,
    /// Whether the replica has stopped after a storage error or a violated invariant.
    pub stopped: bool,
    /// The current topic settings.
    pub settings: TopicSettings,
    /// The ISR, including this node, sorted by node id. Empty unless this replica is the leader.
    pub in_sync: Vec<NodeId>,
    /// The progress of the other members. Empty unless this replica is the leader.
    pub followers: Vec<FollowerProgress>,
}

/// The first batch at or after a timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampedOffset {
    /// Offset of the batch's first record.
    pub offset: Offset,
    /// The batch's largest timestamp, in milliseconds.
    pub timestamp_ms: i64,
}

/// The end of a leader epoch, as OffsetForLeaderEpoch returns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEnd {
    /// The largest epoch that is not above the requested one.
    pub epoch: LeaderEpoch,
    /// The offset after the last record of that epoch.
    pub end_offset: Offset,
}

impl Replica {
    pub(crate) fn view(&self, env: &Environment) -> ReadView {
        let is_leader = self.is_leader();
        let lag_max_ms = self.settings.replica_lag_max_ms;
        let (followers, in_sync) = if is_leader {
            let in_sync = self.followers.isr_members(lag_max_ms, &self.member, env.now_ms);
            (self.followers.progress(lag_max_ms, &self.member, env), in_sync)
        } else {
            Default::default()
        };
        ReadView {
            role: if is_leader { Role::Leader } else { Role::Follower },
            leader: self.leader(),
            leader_epoch: self.leader_epoch(),
            is_established_leader: self.member.is_established_leader(),
            applied: self.applied_index(),
            high_watermark: self.visible_end(),
            last_stable_offset: self.last_stable_offset(),
            log_start: self.log().log_start(),
            stopped: self.member.is_stopped(),
            settings: self.settings.clone(),
            in_sync,
            followers,
        }
    }

    /// Returns the offset up to which consumers may read: the high watermark, unless a mutant is active.
    fn visible_end(&self) -> Offset {
        if is_injected(Mutant::UncommittedVisible) { self.log().log_end() } else { self.high_watermark }
    }

    /// Returns the last stable offset, below which no record belongs to an open transaction. Like the high
    /// watermark, it is a function of the applied entries. It changes only together with the high watermark
    /// or the log start offset.
    pub fn last_stable_offset(&self) -> Offset {
        let end = self.visible_end();
        if is_injected(Mutant::OpenTransactionsVisible) {
            return end;
        }
        let first_unstable = self.state.producers.first_unstable_offset().unwrap_or(end);
        // An open transaction may begin below the log start offset, but those records are deleted.
        first_unstable.max(self.log().log_start()).min(end)
    }

    /// Returns whole batches, starting with the one that contains `from` and ending at `up_to` or the high
    /// watermark, whichever is lower.
    pub(crate) fn read(
        &self,
        from: Offset,
        up_to: Offset,
        max_bytes: usize,
        at_least_one: bool,
    ) -> Result<Vec<Bytes>, ReadError> {
        self.require_running()?;
        let up_to = up_to.min(self.visible_end());
        if from < self.log().log_start() || from > self.visible_end() {
            return Err(self.out_of_range_error(from));
        }
        if self.must_compact_before_reading(from) {
            return Err(ReadError::NotCompacted(self.key()));
        }
        match self.log().read(from, up_to, max_bytes, at_least_one) {
            Ok(mut result) => {
                // Serve a marker that compaction has emptied as an empty data batch, because kafka-python
                // fails on an empty control batch. The conversion happens on read: every release must store
                // the same compacted bytes, so that replicas remain identical.
                for batch in result.batches.iter_mut().filter(|_| !is_injected(Mutant::EmptyMarkerServed)) {
                    if let Some(data) = empty_marker_as_data(batch) {
                        *batch = data;
                    }
                }
                assert_batches_in_range(&result.batches, from, up_to);
                Ok(result.batches)
            }
            Err(LogError::OutOfRange { .. }) => Err(self.out_of_range_error(from)),
            Err(error) => Err(ReadError::Storage(error)),
        }
    }

    fn out_of_range_error(&self, offset: Offset) -> ReadError {
        ReadError::OutOfRange {
            offset,
            log_start: self.log().log_start(),
            high_watermark: self.high_watermark,
        }
    }

    pub(crate) fn batch_for_timestamp(
        &self,
        timestamp_ms: i64,
        from: Offset,
        up_to: Offset,
    ) -> Result<Option<FoundBatch>, ReadError> {
        self.require_running()?;
        let up_to = up_to.min(self.high_watermark);
        self.log().find_batch_by_timestamp(timestamp_ms, from, up_to).map_err(ReadError::Storage)
    }

    pub(crate) fn batch_with_max_timestamp(&self, up_to: Offset) -> Result<Option<FoundBatch>, ReadError> {
        self.require_running()?;
        self.log().find_batch_with_max_timestamp(up_to.min(self.high_watermark)).map_err(ReadError::Storage)
    }

    pub(crate) fn epoch_end_offset(&self, epoch: LeaderEpoch) -> Result<Option<EpochEnd>, ReadError> {
        self.require_running()?;
        let Ok(term) = u64::try_from(epoch.0) else { return Ok(None) };
        let end =
            self.log().epoch_end_offset(Term(term), self.applied_index()).map_err(ReadError::Storage)?;
        Ok(end.map(|end| EpochEnd { epoch: epoch_of(end.epoch), end_offset: end.end_offset }))
    }

    pub(crate) fn log_start_epoch(&self) -> Option<LeaderEpoch> {
        self.log().log_start_term(self.applied_index()).map(epoch_of)
    }

    pub(crate) fn aborted_transactions(
        &self,
        from: Offset,
        up_to: Offset,
    ) -> Result<Vec<AbortedTransaction>, ReadError> {
        self.require_running()?;
        // A consumer skips a producer's records until it sees the abort marker, so omit transactions whose
        // markers compaction has removed.
        let tombstones_below =
            self.log().compacted_prefix_info().map_or(Offset::ZERO, |compacted| compacted.tombstones_below);
        let tombstones_below =
            if is_injected(Mutant::CompactedAbortsReported) { Offset::ZERO } else { tombstones_below };
        let aborted =
            self.state.aborted.in_range(from, up_to).filter(|aborted| aborted.last >= tombstones_below);
        Ok(aborted.map(AbortedTransaction::from).collect())
    }

    pub(crate) fn producers(&self) -> Result<Vec<ProducerState>, ReadError> {
        self.require_running()?;
        let producers = self.state.producers.iter();
        let to_producer_state = |(producer, status, last_sequence, last_timestamp_ms)| {
            ProducerState::new(producer, status, last_sequence, last_timestamp_ms)
        };
        Ok(producers.map(to_producer_state).collect())
    }

    fn require_running(&self) -> Result<(), ReadError> {
        if self.member.is_stopped() { Err(ReadError::Stopped(self.key())) } else { Ok(()) }
    }
}
