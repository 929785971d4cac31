//! Control entries that a leader has requested and not applied yet. These Raft entries move the log start
//! offset, date records, expire producers, start or confirm a compaction, or restart the log checksums.
//!
//! Each kind has its own slot, so a request never displaces one of another kind. Whether an entry is in
//! flight is derived from its index and the applied index: there is no flag that could outlive its operation.

use chronik_log::Index;
use chronik_mutants::{Mutant, is_injected};
use raft::eraftpb::Entry;

use crate::entry::{self, Control};

/// The state of one kind of control entry.
#[derive(Debug, Default)]
struct ControlSlot {
    /// The entry that waits to be proposed.
    /// Boxed, because nearly all slots of all replicas are empty.
    waiting: Option<Box<Control>>,
    /// The index of the last proposed entry of this kind.
    proposed_at: Index,
}

impl ControlSlot {
    fn is_pending(&self, applied: Index) -> bool {
        self.waiting.is_some() || applied < self.proposed_at
    }
}

/// The control entries that are pending during one leadership.
#[derive(Debug, Default)]
pub(super) struct PendingControls {
    log_start: ControlSlot,
    producer_clock: ControlSlot,
    producer_expiry: ControlSlot,
    compaction: ControlSlot,
    tombstone_mark: ControlSlot,
    checksum_restart: ControlSlot,
    write_time: ControlSlot,
}

impl PendingControls {
    /// Queues an entry. It replaces a waiting one of the same kind, except that the log start never moves back.
    pub(super) fn enqueue(&mut self, control: Control) {
        let slot = match control {
            Control::LogStart(_) => &mut self.log_start,
            Control::ProducerClock { .. } => &mut self.producer_clock,
            Control::ExpireProducers { .. } => &mut self.producer_expiry,
            Control::Compact { .. } => &mut self.compaction,
            Control::Compacted(_) => &mut self.tombstone_mark,
            Control::RestartChecksum => &mut self.checksum_restart,
            Control::WriteTime { .. } => &mut self.write_time,
        };
        slot.waiting = Some(Box::new(match (slot.waiting.take().map(|waiting| *waiting), control) {
            (Some(Control::LogStart(first)), Control::LogStart(second)) => {
                Control::LogStart(first.max(second))
            }
            (_, control) => control,
        }));
        if is_injected(Mutant::CompactionDisplaced)
            && self.log_start.waiting.is_some()
            && self.compaction.waiting.take().is_some()
        {
            self.compaction.proposed_at = Index(u64::MAX);
        }
    }

    /// Moves the waiting entries to the end of `entries`, which the caller proposes after `last_index`.
    pub(super) fn take_into(&mut self, entries: &mut Vec<Entry>, last_index: Index) {
        for slot in [
            &mut self.log_start,
            &mut self.producer_clock,
            &mut self.producer_expiry,
            &mut self.compaction,
            &mut self.tombstone_mark,
            &mut self.checksum_restart,
            &mut self.write_time,
        ] {
            let Some(control) = slot.waiting.take() else { continue };
            let mut entry = Entry { data: control.encode(), ..Entry::default() };
            entry::mark_control(&mut entry);
            entries.push(entry);
            slot.proposed_at = Index(last_index.0 + entries.len() as u64);
        }
    }

    fn slots(&self) -> [&ControlSlot; 7] {
        [
            &self.log_start,
            &self.producer_clock,
            &self.producer_expiry,
            &self.compaction,
            &self.tombstone_mark,
            &self.checksum_restart,
            &self.write_time,
        ]
    }

    /// Whether no entry waits to be proposed.
    pub(super) fn is_queue_empty(&self) -> bool {
        self.slots().iter().all(|slot| slot.waiting.is_none())
    }

    pub(super) fn is_log_start_pending(&self, applied: Index) -> bool {
        self.log_start.is_pending(applied)
    }

    pub(super) fn is_producer_expiry_pending(&self, applied: Index) -> bool {
        self.producer_clock.is_pending(applied) || self.producer_expiry.is_pending(applied)
    }

    pub(super) fn is_compaction_pending(&self, applied: Index) -> bool {
        self.compaction.is_pending(applied)
    }

    pub(super) fn is_tombstone_mark_pending(&self, applied: Index) -> bool {
        self.tombstone_mark.is_pending(applied)
    }

    pub(super) fn is_checksum_restart_pending(&self, applied: Index) -> bool {
        self.checksum_restart.is_pending(applied)
    }

    /// Whether an entry of any kind is not applied yet.
    pub(super) fn is_any_pending(&self, applied: Index) -> bool {
        self.slots().iter().any(|slot| slot.is_pending(applied))
    }
}
