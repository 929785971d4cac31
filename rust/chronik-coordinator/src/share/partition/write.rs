//! Builds the state writes that a share-partition sends to its coordinator.
//!
//! Only one write is in flight at a time. Changes made in the meantime are collected for the next one, so
//! that many acknowledgements cost a single record in the coordinator's log. Writes are numbered, and an
//! acknowledgement takes effect when the write with its number succeeds.

use chronik_wire::types::Offset;

use super::window::{InFlightWindow, Persisted, RecordRun, RecordState};
use crate::share::delivery::{DeliveryState, StateBatch};

/// The changes to send to the share coordinator in one write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateWrite {
    /// The sequence number of the write, starting at 1.
    pub number: u64,
    /// The start offset after this write: the first record that is not complete.
    pub start: Offset,
    /// The number of complete records at or after `start`.
    pub complete_count: i64,
    /// The changed delivery states at or after `start`.
    pub batches: Vec<StateBatch>,
}

/// Tracks the persisted start offset and the in-flight write.
#[derive(Debug, Clone)]
pub(super) struct WriteTracker {
    /// The start offset that the coordinator has persisted.
    persisted_start: i64,
    /// The number of the next write.
    next: u64,
    /// The number and start offset of the in-flight write.
    in_flight: Option<(u64, i64)>,
}

impl WriteTracker {
    pub(super) fn new(persisted_start: i64) -> WriteTracker {
        WriteTracker { persisted_start, next: 1, in_flight: None }
    }

    /// Returns the number that the next write will have.
    pub(super) fn next_number(&self) -> u64 {
        self.next
    }

    /// Starts the next write. Returns `None` if there are no changes or a write is already in flight.
    pub(super) fn start_next_write(&mut self, window: &mut InFlightWindow) -> Option<StateWrite> {
        if self.in_flight.is_some() || !self.has_unwritten_changes(window) {
            return None;
        }
        let number = self.next;
        self.next += 1;
        let first_incomplete = window.runs().find(|(_, run)| !run.is_complete_after_write(number));
        let start = first_incomplete.map_or(window.end(), |(range, _)| range.start);
        let (mut complete_count, mut batches) = (0, Vec::<StateBatch>::new());
        for (range, run) in window.runs_in(start..window.end()) {
            if run.is_complete_after_write(number) {
                complete_count += range.end - range.start;
            }
            if let Some(state) = run.state_to_persist() {
                let (first, last) = (Offset(range.start), Offset(range.end - 1));
                batches.push(StateBatch { first, last, state, delivery_count: run.delivery_count });
            }
        }
        window.update_runs(window.start()..window.end(), |run| {
            let unwritten =
                !matches!(run.state, RecordState::Acquired(_) | RecordState::Acknowledging { .. })
                    && run.persisted == Persisted::No;
            unwritten.then(|| RecordRun { persisted: Persisted::Writing(number), ..run.clone() })
        });
        self.in_flight = Some((number, start));
        Some(StateWrite { number, start: Offset(start), complete_count, batches })
    }

    /// Completes the in-flight write. If it succeeded, its acknowledgements take effect; otherwise the
    /// records return to their members with the original lock deadlines. Returns whether more records may now
    /// be acquirable.
    pub(super) fn on_write_complete(&mut self, window: &mut InFlightWindow, succeeded: bool) -> bool {
        let Some((number, start)) = self.in_flight.take() else { return false };
        let mut released_any = false;
        window.update_runs(window.start()..window.end(), |run| match (&run.state, run.persisted) {
            (RecordState::Acknowledging { target, write, was_rejected, .. }, _)
                if *write == number && succeeded =>
            {
                released_any |= *target == DeliveryState::Available;
                Some(RecordRun {
                    state: match target {
                        DeliveryState::Archiving => RecordState::Archiving { was_rejected: *was_rejected },
                        _ => RecordState::from_delivery_state(*target),
                    },
                    persisted: Persisted::Yes,
                    ..*run
                })
            }
            (RecordState::Acknowledging { lock, write, .. }, _) if *write == number => {
                Some(RecordRun { state: RecordState::Acquired(lock.clone()), ..*run })
            }
            (_, Persisted::Writing(writing)) if writing == number => {
                let persisted = if succeeded { Persisted::Yes } else { Persisted::No };
                Some(RecordRun { persisted, ..run.clone() })
            }
            _ => None,
        });
        if succeeded {
            self.persisted_start = start;
            window.drop_complete_prefix();
        }
        released_any || succeeded
    }

    /// Returns the number of the in-flight write, if there is one.
    pub(super) fn in_flight_number(&self) -> Option<u64> {
        self.in_flight.map(|(number, _)| number)
    }

    /// Whether there are changes that are neither persisted nor part of the in-flight write.
    pub(super) fn has_unwritten_changes(&self, window: &InFlightWindow) -> bool {
        let number = self.next;
        let sent_start = self.in_flight.map_or(self.persisted_start, |(_, start)| start);
        sent_start < window.start()
            || window.runs().any(|(_, run)| match &run.state {
                RecordState::Acknowledging { write, .. } => *write == number,
                RecordState::Acquired(_) => false,
                RecordState::Available | RecordState::Archiving { .. } | RecordState::Complete(_) => {
                    run.persisted == Persisted::No
                }
            })
    }
}

impl RecordState {
    /// Converts a persisted state to the state of a record that no member holds.
    pub(super) fn from_delivery_state(state: DeliveryState) -> RecordState {
        match state {
            DeliveryState::Available => RecordState::Available,
            DeliveryState::Archiving => RecordState::Archiving { was_rejected: false },
            DeliveryState::Acknowledged | DeliveryState::Archived => RecordState::Complete(state),
        }
    }
}

impl RecordRun {
    /// Returns the state to include in the next write. Returns `None` if the state is already persisted or
    /// being written, or if a member holds the records.
    fn state_to_persist(&self) -> Option<DeliveryState> {
        match (&self.state, self.persisted) {
            (RecordState::Acknowledging { target, .. }, _) => Some(*target),
            (RecordState::Available, Persisted::No) => Some(DeliveryState::Available),
            (RecordState::Complete(state), Persisted::No) => Some(*state),
            (RecordState::Archiving { .. }, Persisted::No) => Some(DeliveryState::Archiving),
            (RecordState::Acquired(_), _) | (_, Persisted::Writing(_) | Persisted::Yes) => None,
        }
    }
}
