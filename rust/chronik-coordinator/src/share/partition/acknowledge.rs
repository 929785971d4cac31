//! Handles acknowledgements, and releases records whose lock has expired or whose member has left.
//!
//! The acknowledgements of one call are applied all together or not at all. They take effect when the
//! coordinator has persisted them; until then the records can be neither acknowledged again nor acquired.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::Offset;

use super::DeliveryRules;
use super::window::{AcquisitionLock, InFlightWindow, Persisted, RecordRun, RecordState};
use crate::share::delivery::DeliveryState;
use crate::share::limits;

/// A member's acknowledgement of one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// The offset has no record.
    Gap,
    /// The record was processed successfully.
    Accept,
    /// The record was not processed and may be delivered again.
    Release,
    /// The record cannot be processed and must not be delivered again.
    Reject,
    /// The member is still processing the record and renews its lock.
    Renew,
}

impl AcknowledgeType {
    /// Parses Kafka's numeric code.
    pub fn from_code(number: i8) -> Option<AcknowledgeType> {
        match number {
            0 => Some(AcknowledgeType::Gap),
            1 => Some(AcknowledgeType::Accept),
            2 => Some(AcknowledgeType::Release),
            3 => Some(AcknowledgeType::Reject),
            4 => Some(AcknowledgeType::Renew),
            _ => None,
        }
    }
}

/// The acknowledgements of a range of consecutive offsets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Acknowledgement {
    /// The first offset.
    pub first: Offset,
    /// The last offset, inclusive.
    pub last: Offset,
    /// One type per offset, or a single type for the whole range.
    pub types: Vec<AcknowledgeType>,
}

/// When a valid set of acknowledgements takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AcknowledgeOutcome {
    /// Immediately; nothing needs to be persisted.
    Done,
    /// When the state write with this number succeeds.
    AwaitingWrite(u64),
}

/// Validates and applies a member's acknowledgements. Those that must be persisted become part of the write
/// `write_number`.
pub(super) fn acknowledge(
    window: &mut InFlightWindow,
    write_number: u64,
    member: &str,
    acknowledgements: &[Acknowledgement],
    rules: &DeliveryRules,
    now_ms: i64,
) -> Result<AcknowledgeOutcome, ErrorCode> {
    validate(window, member, acknowledgements)?;
    let mut needs_write = false;
    for ack in acknowledgements {
        for (first, end, kind) in ack.split_by_type() {
            window.update_runs(first..end, |run| {
                let RecordState::Acquired(lock) = &run.state else { return None };
                let target_state = rules.target_state(kind, run.delivery_count);
                needs_write |= target_state.is_some();
                let state = match target_state {
                    Some(target) => RecordState::Acknowledging {
                        lock: lock.clone(),
                        target,
                        write: write_number,
                        was_rejected: kind == AcknowledgeType::Reject,
                    },
                    None => RecordState::Acquired(AcquisitionLock {
                        expires_ms: now_ms.saturating_add(rules.lock_duration_ms),
                        ..lock.clone()
                    }),
                };
                Some(RecordRun { state, ..run.clone() })
            });
        }
    }
    Ok(if needs_write { AcknowledgeOutcome::AwaitingWrite(write_number) } else { AcknowledgeOutcome::Done })
}

/// Checks that the ranges are well-formed and ascending, that `member` has acquired their records, and that
/// applying them cannot split the window of in-flight records into more than `RUNS_MAX` runs (ranges in the
/// same state). Offsets below the start offset are ignored.
fn validate(
    window: &InFlightWindow,
    member: &str,
    acknowledgements: &[Acknowledgement],
) -> Result<(), ErrorCode> {
    let mut previous_last = i64::MIN;
    let mut more_runs = 0;
    for ack in acknowledgements {
        let length = ack.last.0.saturating_sub(ack.first.0).saturating_add(1);
        let has_matching_types = ack.types.len() == 1 || i64::try_from(ack.types.len()) == Ok(length);
        if length <= 0 || !has_matching_types {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        if ack.last.0 < window.start() {
            continue;
        }
        if ack.last.0 >= window.end() {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        let is_owned =
            |run: &RecordRun| matches!(&run.state, RecordState::Acquired(lock) if *lock.member == *member);
        let records = ack.first.0..ack.last.0 + 1;
        if ack.first.0 <= previous_last || !window.runs_in(records).all(|(_, run)| is_owned(run)) {
            return Err(ErrorCode::INVALID_RECORD_STATE);
        }
        previous_last = ack.last.0;
        more_runs += 2 + ack.types.array_windows().filter(|[earlier, later]| earlier != later).count();
    }
    if window.run_count() + more_runs > limits::RUNS_MAX {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    Ok(())
}

/// Returns the earliest expiry of an acquisition lock, on the broker clock.
pub(super) fn next_lock_expiry_ms(window: &InFlightWindow) -> Option<i64> {
    let locks = window.runs().filter_map(|(_, run)| match &run.state {
        RecordState::Acquired(lock) => Some(lock.expires_ms),
        _ => None,
    });
    locks.min()
}

/// Releases the records whose lock matches `should_release`. Returns whether there were any.
pub(super) fn release_locks(
    window: &mut InFlightWindow,
    rules: &DeliveryRules,
    should_release: impl Fn(&AcquisitionLock) -> bool,
) -> bool {
    let mut released_any = false;
    window.update_runs(window.start()..window.end(), |run| match &run.state {
        RecordState::Acquired(lock) if should_release(lock) => {
            released_any = true;
            let state = RecordState::from_delivery_state(rules.state_after_release(run.delivery_count));
            Some(RecordRun { state, persisted: Persisted::No, ..*run })
        }
        _ => None,
    });
    if released_any {
        window.drop_complete_prefix();
    }
    released_any
}

impl Acknowledgement {
    /// Splits the range into spans of one type each, as `(first offset, exclusive end, type)`.
    fn split_by_type(&self) -> Vec<(i64, i64, AcknowledgeType)> {
        if let [only] = self.types[..] {
            return vec![(self.first.0, self.last.0 + 1, only)];
        }
        let mut spans: Vec<(i64, i64, AcknowledgeType)> = Vec::new();
        for (offset, kind) in (self.first.0..).zip(&self.types) {
            match spans.last_mut() {
                Some((_, end, same)) if same == kind => *end = offset + 1,
                _ => spans.push((offset, offset + 1, *kind)),
            }
        }
        spans
    }
}

impl DeliveryRules {
    /// Returns the state that an acknowledgement leads to, or `None` if the member keeps the record.
    fn target_state(&self, kind: AcknowledgeType, delivery_count: i16) -> Option<DeliveryState> {
        match kind {
            AcknowledgeType::Accept => Some(DeliveryState::Acknowledged),
            AcknowledgeType::Gap => Some(DeliveryState::Archived),
            AcknowledgeType::Reject => Some(self.state_after_failure()),
            AcknowledgeType::Release => Some(self.state_after_release(delivery_count)),
            AcknowledgeType::Renew => None,
        }
    }

    /// Returns the state of a released record: available, or archived if it has reached the delivery limit.
    fn state_after_release(&self, delivery_count: i16) -> DeliveryState {
        if delivery_count >= self.delivery_count_max {
            self.state_after_failure()
        } else {
            DeliveryState::Available
        }
    }

    fn state_after_failure(&self) -> DeliveryState {
        if self.has_dead_letter_queue { DeliveryState::Archiving } else { DeliveryState::Archived }
    }
}
