//! Guards the inputs of Raft.
//!
//! raft-rs forbids any input between `RawNode::ready` and the report that this `Ready` is written. A `Ready` that a
//! full disk has stalled stays outstanding for many turns. An input that can arrive meanwhile checks
//! [`RaftMember::accepts_input`](super::RaftMember::accepts_input), and is dropped or repeated later. All mutable
//! access passes through this type, so an input without that check stops the replica instead of corrupting its state.

use std::ops::{Deref, DerefMut};

use raft::{RawNode, Ready};

use crate::storage::LogStorage;

/// Raft's state machine, and the `Ready` that could not be written.
pub(super) struct Engine {
    raw: RawNode<LogStorage>,
    pub(super) stalled: Option<Box<Ready>>,
}

impl Engine {
    pub(super) fn new(raw: RawNode<LogStorage>) -> Engine {
        Engine { raw, stalled: None }
    }

    /// Returns the storage. It is not part of Raft's state, and retention must be able to free space in it.
    pub(super) fn mut_store(&mut self) -> &mut LogStorage {
        self.raw.mut_store()
    }
}

impl Deref for Engine {
    type Target = RawNode<LogStorage>;

    fn deref(&self) -> &RawNode<LogStorage> {
        &self.raw
    }
}

impl DerefMut for Engine {
    fn deref_mut(&mut self) -> &mut RawNode<LogStorage> {
        assert!(self.stalled.is_none(), "Raft received an input while a Ready was outstanding");
        &mut self.raw
    }
}
