//! What the coordinator is told: everything it does not know yet, one write at a time.
//!
//! While a write is under way what happens next gathers for the one after it, so that many calls cost one record of the
//! coordinator's log. The writes are numbered; a call counts when the write with its number does.

use chronik_wire::types::Offset;

use super::window::{InFlightWindow, Persisted, RecordRun, RecordState};
use crate::share::delivery::{DeliveryState, StateBatch};

/// One write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateWrite {
    /// Its number.
    pub number: u64,
    /// The first record that is not done once this is written.
    pub start: Offset,
    /// How many records from there on are done.
    pub complete_count: i64,
    /// What is new of records from there on.
    pub batches: Vec<StateBatch>,
}

/// What the coordinator knows and is being told.
#[derive(Debug, Clone)]
pub(super) struct WriteTracker {
    /// The start that the coordinator knows.
    persisted_start: i64,
    /// The number that the next write will have.
    next: u64,
    /// The write under way, and the start it tells.
    in_flight: Option<(u64, i64)>,
}

impl WriteTracker {
    /// Begins with a start that the coordinator knows.
    pub(super) fn new(persisted_start: i64) -> WriteTracker {
        WriteTracker { persisted_start, next: 1, in_flight: None }
    }

    /// The number that the next write will have.
    pub(super) fn next_number(&self) -> u64 {
        self.next
    }

    /// What is to be written now; `None` if there is nothing, or a write is under way.
    pub(super) fn take(&mut self, window: &mut InFlightWindow) -> Option<StateWrite> {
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
        window.update(window.start()..window.end(), |run| {
            let unwritten = matches!(run.state, RecordState::Available | RecordState::Complete(_))
                && run.persisted == Persisted::No;
            unwritten.then(|| RecordRun { persisted: Persisted::Writing(number), ..run.clone() })
        });
        self.in_flight = Some((number, start));
        Some(StateWrite { number, start: Offset(start), complete_count, batches })
    }

    /// The write under way is done, or could not be done. What was to count with it counts, or is with its members
    /// again; their time goes on. Says whether there may be more to be had than before.
    pub(super) fn on_write_complete(&mut self, window: &mut InFlightWindow, succeeded: bool) -> bool {
        let Some((number, start)) = self.in_flight.take() else { return false };
        let mut released_any = false;
        window.update(window.start()..window.end(), |run| match (&run.state, run.persisted) {
            (RecordState::Acknowledging { target, write, .. }, _) if *write == number && succeeded => {
                released_any |= *target == DeliveryState::Available;
                Some(RecordRun {
                    state: RecordState::from_delivery_state(*target),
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

    /// The number of the write under way.
    pub(super) fn in_flight_number(&self) -> Option<u64> {
        self.in_flight.map(|(number, _)| number)
    }

    /// Whether there is anything the coordinator does not know and no write under way tells it.
    pub(super) fn has_unwritten_changes(&self, window: &InFlightWindow) -> bool {
        let number = self.next;
        let sent_start = self.in_flight.map_or(self.persisted_start, |(_, start)| start);
        sent_start < window.start()
            || window.runs().any(|(_, run)| match &run.state {
                RecordState::Acknowledging { write, .. } => *write == number,
                RecordState::Acquired(_) => false,
                RecordState::Available | RecordState::Complete(_) => run.persisted == Persisted::No,
            })
    }
}

impl RecordState {
    /// What is so of a record in that state that nobody has.
    pub(super) fn from_delivery_state(state: DeliveryState) -> RecordState {
        if state.is_final() { RecordState::Complete(state) } else { RecordState::Available }
    }
}

impl RecordRun {
    /// The state to be told, unless the coordinator knows it or there is none yet.
    fn state_to_persist(&self) -> Option<DeliveryState> {
        match (&self.state, self.persisted) {
            (RecordState::Acknowledging { target, .. }, _) => Some(*target),
            (RecordState::Available, Persisted::No) => Some(DeliveryState::Available),
            (RecordState::Complete(state), Persisted::No) => Some(*state),
            (RecordState::Available | RecordState::Complete(_) | RecordState::Acquired(_), _) => None,
        }
    }
}
