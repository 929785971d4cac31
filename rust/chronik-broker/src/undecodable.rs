//! Remembers that a state machine of this node met data that it cannot decode, so that the node reports not ready.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use chronik_log::Index;
use chronik_replica::{Machine, MachineError};
use chronik_wire::types::Offset;

/// The first such error since the node started. Only a restart with another release can resolve it.
#[derive(Debug, Clone, Default)]
pub struct Undecodable(Arc<OnceLock<MachineError>>);

impl Undecodable {
    /// The error, if there was one.
    pub fn error(&self) -> Option<&MachineError> {
        self.0.get()
    }

    /// Wraps a state machine so that its errors are remembered here.
    pub(crate) fn watch(&self, machine: Box<dyn Machine>) -> Box<dyn Machine> {
        Box::new(WatchedMachine { machine, undecodable: self.clone() })
    }

    fn note(&self, error: &MachineError) {
        self.0.get_or_init(|| error.clone());
    }
}

struct WatchedMachine {
    machine: Box<dyn Machine>,
    undecodable: Undecodable,
}

impl Machine for WatchedMachine {
    fn apply(&mut self, batch: &Bytes, base_offset: Offset, index: Index) -> Result<(), MachineError> {
        self.machine.apply(batch, base_offset, index).inspect_err(|error| self.undecodable.note(error))
    }

    fn snapshot(&self) -> Bytes {
        self.machine.snapshot()
    }

    fn restore(&mut self, snapshot: &Bytes) -> Result<(), MachineError> {
        self.machine.restore(snapshot).inspect_err(|error| self.undecodable.note(error))
    }
}
