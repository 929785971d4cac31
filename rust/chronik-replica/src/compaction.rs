//! The replicated part of log compaction: the current compaction plan, and the timing of tombstone removal.
//!
//! The leader proposes a plan as a control entry, so all replicas apply the same plan at the same index. Each
//! replica then executes it in the background at its own pace; the result does not depend on when it does.
//! This state records what must be compacted, and each replica's log records what has been compacted.
//!
//! A tombstone must outlive the values that it deletes by `delete.retention.ms`, so that period begins with a second
//! entry, which confirms the compaction (see `replica/tombstones`).

use bytes::BytesMut;
use chronik_log::compaction::{CompactionPlan, CompactionRules};
use chronik_log::{PartitionLog, compaction::CompactedInfo};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::codec::{DecodeError, Reader, put_unsigned_varlong, put_varlong};
use chronik_wire::types::Offset;

use crate::limits;

/// The start of the `delete.retention.ms` period for the tombstones and transaction markers below an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TombstoneMark {
    pub(crate) below: Offset,
    /// The wall-clock time, in milliseconds.
    pub(crate) since_ms: i64,
}

impl TombstoneMark {
    pub(crate) fn encode(self, out: &mut BytesMut) {
        put_varlong(out, self.below.0);
        put_varlong(out, self.since_ms);
    }

    pub(crate) fn decode(reader: &mut Reader) -> Result<TombstoneMark, DecodeError> {
        Ok(TombstoneMark { below: Offset(reader.read_varlong()?), since_ms: reader.read_varlong()? })
    }
}

/// The current compaction plan and the tombstone marks. Part of the replicated state, and stored in snapshots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CompactionState {
    current_plan: Option<CompactionPlan>,
    /// When a plan was proposed. Nothing ages from it, but it is part of the snapshot format.
    proposed: Option<TombstoneMark>,
    /// When the replicas had executed a plan.
    confirmed: Option<TombstoneMark>,
}

impl CompactionState {
    /// Returns the most recently applied plan, if any.
    pub(crate) fn current_plan(&self) -> Option<CompactionPlan> {
        self.current_plan
    }

    /// Applies a plan that the leader proposed at wall-clock time `now_ms`. A plan that repeats the current
    /// one, or has a lower `up_to` or `tombstones_below`, is stale and is ignored.
    pub(crate) fn apply_plan(&mut self, plan: CompactionPlan, now_ms: i64) {
        let is_stale = |current: CompactionPlan| {
            plan.up_to < current.up_to || plan.tombstones_below < current.tombstones_below || plan == current
        };
        if self.current_plan.is_some_and(is_stale) {
            return;
        }
        self.current_plan = Some(plan);
        if self.proposed.is_none_or(|mark| plan.tombstones_below >= mark.below) {
            self.proposed = Some(TombstoneMark { below: plan.up_to, since_ms: now_ms });
        }
    }

    pub(crate) fn confirmed(&self) -> Option<TombstoneMark> {
        self.confirmed
    }

    /// Returns the offset below which a compaction is confirmed.
    pub(crate) fn confirmed_end(&self) -> Offset {
        self.confirmed.map_or(Offset::ZERO, |mark| mark.below)
    }

    pub(crate) fn confirm(&mut self, mark: TombstoneMark) {
        if mark.below > self.confirmed_end() {
            self.confirmed = Some(mark);
        }
    }

    /// Whether a confirmation up to `end` is useful now: `log` has tombstones for it, and none that still await the
    /// expiry of the current mark, which it would replace.
    pub(crate) fn needs_confirmation(&self, log: &PartitionLog, end: Offset) -> bool {
        let Some(compacted) = log.compacted_prefix_info() else { return false };
        let confirmed_end = self.confirmed_end();
        end > confirmed_end
            && compacted
                .removable_from
                .is_some_and(|first| first < end && first.max(compacted.tombstones_below) >= confirmed_end)
    }

    /// Returns the offset below which tombstones may be removed, because consumers have had
    /// `delete_retention_ms` to read them since they were first compacted. Only one mark is tracked at a
    /// time, so tombstones that are compacted after the current mark can be kept about twice as long.
    fn tombstone_removal_limit(&self, now_ms: i64, rules: &CompactionRules) -> Offset {
        let mark =
            if is_injected(Mutant::TombstonesAgeFromProposal) { self.proposed } else { self.confirmed };
        let current_limit = self.current_plan.map_or(Offset::ZERO, |plan| plan.tombstones_below);
        let limit_ms = i64::try_from(rules.delete_retention_ms).unwrap_or(i64::MAX);
        let expired_mark = mark.filter(|mark| now_ms.saturating_sub(mark.since_ms) >= limit_ms);
        expired_mark.map_or(current_limit, |mark| current_limit.max(mark.below))
    }

    /// Returns the plan that the leader should propose now, if there are more records to compact or
    /// tombstones to remove. The plan does not reach beyond `limit`, above which transactions may still be
    /// open or ISR members may lack entries.
    pub(crate) fn next_plan(
        &self,
        log: &PartitionLog,
        now_ms: i64,
        rules: &CompactionRules,
        limit: Offset,
    ) -> Option<CompactionPlan> {
        let allows_age = |age_ms: u64| log.config().can_reach_age(age_ms, now_ms);
        if !allows_age(rules.min_lag_ms) {
            return None;
        }
        let rules = &CompactionRules {
            max_lag_ms: rules.max_lag_ms.filter(|age_ms| allows_age(*age_ms)),
            delete_retention_ms: if allows_age(rules.delete_retention_ms) {
                rules.delete_retention_ms
            } else {
                u64::MAX
            },
            ..*rules
        };
        let tombstones_below = self.tombstone_removal_limit(now_ms, rules);
        let file_bytes = log.config().segment_bytes.clamp(1, limits::COMPACTED_FILE_BYTES_MAX);
        let current = self.current_plan;
        let new_end = log.due_compaction_end(now_ms, rules, limit);
        let new_end = new_end.filter(|up_to| current.is_none_or(|plan| *up_to > plan.up_to));
        if let Some(up_to) = new_end {
            return Some(CompactionPlan { up_to, tombstones_below, file_bytes });
        }
        let removable = log.compacted_prefix_info().and_then(|compacted| compacted.removable_from);
        let removes_tombstones = |plan: &CompactionPlan| {
            tombstones_below > plan.tombstones_below
                && removable.is_some_and(|first| first < tombstones_below)
        };
        current.filter(removes_tombstones).map(|plan| CompactionPlan { tombstones_below, ..plan })
    }

    /// Whether this replica's log has been compacted according to the current plan.
    pub(crate) fn is_plan_executed(&self, log: &PartitionLog) -> bool {
        let covers = |compacted: CompactedInfo, plan: &CompactionPlan| {
            compacted.up_to >= plan.up_to && compacted.tombstones_below >= plan.tombstones_below
        };
        self.current_plan.is_none_or(|plan| {
            plan.up_to <= log.log_start()
                || log.compacted_prefix_info().is_some_and(|compacted| covers(compacted, &plan))
        })
    }

    /// Encodes all but the confirmed mark, which snapshots store separately.
    pub(crate) fn encode(&self, out: &mut BytesMut) {
        let plan = self.current_plan.unwrap_or(CompactionPlan {
            up_to: Offset::UNKNOWN,
            tombstones_below: Offset::ZERO,
            file_bytes: 0,
        });
        encode_plan(&plan, out);
        self.proposed.unwrap_or(TombstoneMark { below: Offset::UNKNOWN, since_ms: 0 }).encode(out);
    }

    pub(crate) fn decode(reader: &mut Reader) -> Result<CompactionState, DecodeError> {
        let plan = decode_plan(reader)?;
        Ok(CompactionState {
            current_plan: (plan.up_to >= Offset::ZERO).then_some(plan),
            proposed: Some(TombstoneMark::decode(reader)?).filter(|mark| mark.below >= Offset::ZERO),
            confirmed: None,
        })
    }
}

/// Appends the encoded plan to `out`.
pub(crate) fn encode_plan(plan: &CompactionPlan, out: &mut BytesMut) {
    put_varlong(out, plan.up_to.0);
    put_varlong(out, plan.tombstones_below.0);
    put_unsigned_varlong(out, plan.file_bytes);
}

/// Reads what [`encode_plan`] wrote.
pub(crate) fn decode_plan(reader: &mut Reader) -> Result<CompactionPlan, DecodeError> {
    reader.set_context("compaction plan");
    Ok(CompactionPlan {
        up_to: Offset(reader.read_varlong()?),
        tombstones_below: Offset(reader.read_varlong()?),
        file_bytes: reader.read_unsigned_varlong()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(up_to: i64, tombstones_below: i64) -> CompactionPlan {
        CompactionPlan { up_to: Offset(up_to), tombstones_below: Offset(tombstones_below), file_bytes: 7 }
    }

    #[test]
    fn an_older_plan_changes_nothing() {
        let mut state = CompactionState::default();
        state.apply_plan(plan(50, 20), 1_000);
        let before = state;
        for stale_plan in [plan(40, 20), plan(60, 10), plan(50, 20)] {
            state.apply_plan(stale_plan, 2_000);
            assert_eq!(state, before);
        }
    }

    #[test]
    fn the_state_survives_the_round_trip() {
        let mut state = CompactionState::default();
        for _ in 0..2 {
            let mut out = BytesMut::new();
            state.encode(&mut out);
            assert_eq!(CompactionState::decode(&mut Reader::new(out.freeze())), Ok(state));
            state.apply_plan(plan(50, 0), 1_000);
        }
    }
}
