//! What a member says of records it has, and what becomes of those it says nothing of.
//!
//! One call is taken as a whole or not at all. It counts once it is written down; until then the records are neither
//! with the member nor to be had.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::Offset;

use super::DeliveryRules;
use super::window::{AcquisitionLock, InFlightWindow, Persisted, RecordRun, RecordState};
use crate::share::delivery::DeliveryState;
use crate::share::limits;

/// What a member says of one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// There is no such record.
    Gap,
    /// Done with it.
    Accept,
    /// Somebody else may have it.
    Release,
    /// Nobody should have it.
    Reject,
    /// Needs more time for it.
    Renew,
}

impl AcknowledgeType {
    /// The type of Kafka's number.
    pub fn from_number(number: i8) -> Option<AcknowledgeType> {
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

/// What a member says of neighbours.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Acknowledgement {
    /// The first of them.
    pub first: Offset,
    /// The last of them.
    pub last: Offset,
    /// One for each, or one for all.
    pub types: Vec<AcknowledgeType>,
}

/// How a call was taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AcknowledgeOutcome {
    /// Nothing has to be written down for it.
    Done,
    /// It counts with the write of this number.
    AwaitingWrite(u64),
}

/// Takes what a member says. What has to be written down for it counts with write number `number`.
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
        for (first, end, kind) in ack.spans() {
            window.update(first..end, |run| {
                let RecordState::Acquired(lock) = &run.state else { return None };
                let target_state = rules.target_state(kind, run.delivery_count);
                needs_write |= target_state.is_some();
                let state = match target_state {
                    Some(target) => {
                        RecordState::Acknowledging { lock: lock.clone(), target, write: write_number }
                    }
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

/// Whether a member may say that.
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
        more_runs += 2 + ack.types.windows(2).filter(|pair| pair.first() != pair.last()).count();
    }
    if window.run_count() + more_runs > limits::RUNS_MAX {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    Ok(())
}

/// When the first member has held records for too long, on the broker clock.
pub(super) fn next_deadline_ms(window: &InFlightWindow) -> Option<i64> {
    let locks = window.runs().filter_map(|(_, run)| match &run.state {
        RecordState::Acquired(lock) => Some(lock.expires_ms),
        _ => None,
    });
    locks.min()
}

/// Takes back what those members have whose locks are meant. Says whether there was anything.
pub(super) fn release_locks(
    window: &mut InFlightWindow,
    rules: &DeliveryRules,
    should_release: impl Fn(&AcquisitionLock) -> bool,
) -> bool {
    let mut released_any = false;
    window.update(window.start()..window.end(), |run| match &run.state {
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
    /// Neighbours of which the same is said: first, exclusive end, what.
    fn spans(&self) -> Vec<(i64, i64, AcknowledgeType)> {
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
    /// What becomes of a record; `None` if it stays with its member.
    fn target_state(&self, kind: AcknowledgeType, delivery_count: i16) -> Option<DeliveryState> {
        match kind {
            AcknowledgeType::Accept => Some(DeliveryState::Acknowledged),
            AcknowledgeType::Gap | AcknowledgeType::Reject => Some(DeliveryState::Archived),
            AcknowledgeType::Release => Some(self.state_after_release(delivery_count)),
            AcknowledgeType::Renew => None,
        }
    }

    /// What becomes of a record that nobody is done with.
    fn state_after_release(&self, delivery_count: i16) -> DeliveryState {
        if delivery_count >= self.delivery_count_max {
            DeliveryState::Archived
        } else {
            DeliveryState::Available
        }
    }
}
