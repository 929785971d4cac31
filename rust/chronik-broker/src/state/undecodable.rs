//! Records that a state machine of this node encountered data that it cannot decode, so that the node reports
//! itself as not ready.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use chronik_log::Index;
use chronik_replica::{StateMachine, StateMachineError};
use chronik_wire::types::Offset;

/// The first decoding error since the node started. Only a restart with another release can resolve it.
#[derive(Debug, Clone, Default)]
pub struct Undecodable(Arc<OnceLock<StateMachineError>>);

impl Undecodable {
    /// Returns the error, if there was one.
    pub fn error(&self) -> Option<&StateMachineError> {
        self.0.get()
    }

    /// Wraps a state machine so that its errors are recorded here.
    pub(crate) fn wrap_state_machine(&self, state_machine: Box<dyn StateMachine>) -> Box<dyn StateMachine> {
        Box::new(WatchedStateMachine { state_machine, undecodable: self.clone() })
    }

    fn record_first_error(&self, error: &StateMachineError) {
        self.0.get_or_init(|| error.clone());
    }
}

struct WatchedStateMachine {
    state_machine: Box<dyn StateMachine>,
    undecodable: Undecodable,
}

impl StateMachine for WatchedStateMachine {
    fn apply(&mut self, batch: &Bytes, base_offset: Offset, index: Index) -> Result<(), StateMachineError> {
        self.state_machine
            .apply(batch, base_offset, index)
            .inspect_err(|error| self.undecodable.record_first_error(error))
    }

    fn snapshot(&self) -> Bytes {
        self.state_machine.snapshot()
    }

    fn defer_snapshot(&self) -> Option<chronik_log::StateEncoder> {
        self.state_machine.defer_snapshot()
    }

    fn stored_bytes(&self) -> usize {
        self.state_machine.stored_bytes()
    }

    fn restore(&mut self, snapshot: &Bytes) -> Result<(), StateMachineError> {
        self.state_machine.restore(snapshot).inspect_err(|error| self.undecodable.record_first_error(error))
    }
}
