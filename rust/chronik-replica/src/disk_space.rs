//! Classifies the free space of a node's disk into three states, which decide which member should lead a
//! group (see `replica/disk_handover`).
//!
//! Followers report their state to the leader in the `priority` field of their Raft responses.

use chronik_log::Disk;

use crate::limits;

/// Which writes a disk still accepts. A state with more free space compares greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DiskSpace {
    /// Even writes to metadata and coordinator partitions are about to be rejected.
    Exhausted,
    /// Produce requests are rejected. Metadata and coordinator partitions can still write, using the free
    /// space that is reserved for them.
    Full,
    /// All writes are accepted.
    #[default]
    Available,
}

impl DiskSpace {
    pub(crate) fn to_raft_priority(self) -> i64 {
        match self {
            DiskSpace::Available => 0,
            DiskSpace::Full => -1,
            DiskSpace::Exhausted => -2,
        }
    }

    pub(crate) fn from_raft_priority(priority: i64) -> DiskSpace {
        match priority {
            0.. => DiskSpace::Available,
            -1 => DiskSpace::Full,
            _ => DiskSpace::Exhausted,
        }
    }
}

/// Holds the latest measurement of the free space on a host's disk.
#[derive(Debug, Default)]
pub(crate) struct DiskSpaceMonitor {
    space: DiskSpace,
    /// The size of the last append that was rejected since the disk became full.
    rejected_bytes: u64,
    next_check_ms: u64,
}

impl DiskSpaceMonitor {
    pub(crate) fn space(&self) -> DiskSpace {
        self.space
    }

    /// Measures the free space, unless the last measurement is recent.
    pub(crate) fn measure_if_due(&mut self, disk: &dyn Disk, reserve_bytes: u64, now_ms: u64) {
        if now_ms < self.next_check_ms {
            return;
        }
        self.next_check_ms = now_ms + limits::FREE_SPACE_CACHE_MS;
        // If the disk cannot be queried, the next write reports the real error.
        self.update_from_free_bytes(disk.available_bytes().ok().flatten().unwrap_or(u64::MAX), reserve_bytes);
    }

    /// Records that an append was rejected for lack of space. The disk counts as full until it has space for
    /// an append of that size.
    pub(crate) fn on_append_rejected(&mut self, bytes: usize) {
        self.rejected_bytes = bytes as u64;
        self.space = self.space.min(DiskSpace::Full);
    }

    fn update_from_free_bytes(&mut self, free_bytes: u64, reserve_bytes: u64) {
        // Hysteresis: leaving a state takes 25 % more free space than the threshold for entering it, so that
        // small changes do not move leadership back and forth.
        let is_below = |state: DiskSpace, bytes: u64| {
            free_bytes < if self.space <= state { bytes.saturating_add(bytes / 4) } else { bytes }
        };
        // The threshold is twice the free space at which metadata and coordinator partitions reject appends,
        // so that their leadership moves before an append fails.
        self.space = if is_below(DiskSpace::Exhausted, 2 * (reserve_bytes / limits::DISK_RESERVE_DIVISOR)) {
            DiskSpace::Exhausted
        } else if is_below(DiskSpace::Full, reserve_bytes)
            || free_bytes < reserve_bytes.saturating_add(self.rejected_bytes)
        {
            DiskSpace::Full
        } else {
            self.rejected_bytes = 0;
            DiskSpace::Available
        };
    }
}

#[cfg(test)]
mod tests {
    use super::DiskSpace::{Available, Exhausted, Full};
    use super::*;

    fn states_after<const N: usize>(monitor: &mut DiskSpaceMonitor, free_bytes: [u64; N]) -> [DiskSpace; N] {
        free_bytes.map(|free_bytes| {
            monitor.update_from_free_bytes(free_bytes, 64);
            monitor.space()
        })
    }

    #[test]
    fn leaving_a_state_requires_extra_free_space() {
        let states = states_after(&mut DiskSpaceMonitor::default(), [64, 63, 8, 7, 9, 10, 79, 80, 64]);
        assert_eq!(states, [Available, Full, Full, Exhausted, Exhausted, Full, Full, Available, Available]);
    }

    #[test]
    fn the_disk_is_full_until_a_rejected_append_would_fit() {
        let mut monitor = DiskSpaceMonitor::default();
        monitor.on_append_rejected(40);
        assert_eq!(states_after(&mut monitor, [103, 104, 70]), [Full, Available, Available]);
    }
}
