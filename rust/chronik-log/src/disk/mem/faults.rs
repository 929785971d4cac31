//! Fault injection for a [`MemDisk`](super::MemDisk): plans that fail given operations on given files, and
//! power cuts between any two operations.
//!
//! Injection is deterministic: whether an operation fails depends only on its position in the sequence of
//! operations. Until a fault is injected, each check costs one relaxed atomic load.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use chronik_splitmix::SplitMix;
use parking_lot::Mutex;

use crate::disk::{DiskError, platform};
use crate::limits::FAULT_PLANS_MAX;

/// A kind of injected disk fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DiskFault {
    /// Opening or creating a file fails with `EMFILE`, as when file descriptors run out.
    Open,
    /// A read fails with an I/O error.
    Read,
    /// A read returns the bytes from another position in the same file. If the file is too short to have
    /// another such position, the read is unaffected.
    MisdirectedRead,
    /// A write or truncation fails with an I/O error. A failed append still writes the first half of its
    /// bytes.
    Write,
    /// A sync fails, and the file rejects writes and syncs until the node restarts. The unsynced bytes stay
    /// readable until a power cut, but no later sync writes them, because they now count as clean.
    Sync,
    /// A directory sync fails.
    SyncDir,
    /// A non-blocking read misses the page cache. Blocking reads are unaffected.
    ColdRead,
    /// An in-place write fails for lack of space, as it does on a full copy-on-write file system.
    FullOnOverwrite,
}

impl DiskFault {
    const ALL: [DiskFault; 8] = [
        DiskFault::Open,
        DiskFault::Read,
        DiskFault::MisdirectedRead,
        DiskFault::Write,
        DiskFault::Sync,
        DiskFault::SyncDir,
        DiskFault::ColdRead,
        DiskFault::FullOnOverwrite,
    ];
}

/// Selects the files to which a fault applies. The default selects all files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileScope {
    dir: Option<Box<str>>,
    suffix: Option<Box<str>>,
}

impl FileScope {
    /// Selects every file on the disk.
    pub fn everywhere() -> FileScope {
        FileScope::default()
    }

    /// Restricts the scope to the files in one directory.
    #[must_use]
    pub fn in_dir(self, dir: &str) -> FileScope {
        FileScope { dir: Some(dir.into()), ..self }
    }

    /// Restricts the scope to file names that end with `suffix`, such as `.log` for segments, `.bin` for
    /// snapshots or `state` for the hard state.
    #[must_use]
    pub fn with_suffix(self, suffix: &str) -> FileScope {
        FileScope { suffix: Some(suffix.into()), ..self }
    }

    pub(super) fn matches(&self, path: &str) -> bool {
        let (dir, name) = path.split_once('/').unwrap_or((path, ""));
        self.dir.as_deref().is_none_or(|scope_dir| scope_dir == dir)
            && self.suffix.as_deref().is_none_or(|suffix| name.ends_with(suffix))
    }
}

/// A scheduled fault: of the matching operations, the first `skip` succeed and the next `times` fail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultPlan {
    /// The kind of fault, which also selects the operation.
    pub fault: DiskFault,
    /// The files to which the fault applies.
    pub scope: FileScope,
    /// The number of matching operations that succeed first.
    pub skip: u32,
    /// The number of matching operations that then fail.
    pub times: u32,
}

/// The pending fault plans and the scheduled power cut of one disk.
#[derive(Debug, Default)]
pub(super) struct FaultInjector {
    /// If false, `state` has no plan and no power cut, so operations can skip the lock.
    armed: AtomicBool,
    state: Mutex<InjectorState>,
}

#[derive(Debug, Default)]
struct InjectorState {
    plans: Vec<FaultPlan>,
    /// The number of mutating operations left before the power cut: `Some(0)` if the power is off, `None` if
    /// no cut is scheduled.
    changes_left: Option<u64>,
    fired_counts: [u64; DiskFault::ALL.len()],
}

impl FaultInjector {
    fn change_state(&self, change: impl FnOnce(&mut InjectorState)) {
        let mut state = self.state.lock();
        change(&mut state);
        let armed = !state.plans.is_empty() || state.changes_left.is_some();
        self.armed.store(armed, Ordering::Relaxed);
    }

    pub(super) fn inject(&self, plan: FaultPlan) {
        self.change_state(|state| {
            assert!(state.plans.len() < FAULT_PLANS_MAX, "at most {FAULT_PLANS_MAX} fault plans are allowed");
            state.plans.extend((plan.times > 0).then_some(plan));
        });
    }

    /// Cancels all plans and a scheduled power cut. A power cut that has already happened stays in effect.
    pub(super) fn clear(&self) {
        self.change_state(|state| {
            state.plans.clear();
            state.changes_left = state.changes_left.filter(|left| *left == 0);
        });
    }

    pub(super) fn fired_count(&self, fault: DiskFault) -> u64 {
        self.state.lock().fired_counts[fault as usize]
    }

    /// Schedules a power cut after `changes` more mutating operations.
    pub(super) fn cut_power_after(&self, changes: u64) {
        self.change_state(|state| state.changes_left = Some(changes));
    }

    pub(super) fn restore_power(&self) {
        self.change_state(|state| state.changes_left = None);
    }

    pub(super) fn is_power_cut(&self) -> bool {
        self.armed.load(Ordering::Relaxed) && self.state.lock().changes_left == Some(0)
    }

    /// Counts a mutating operation toward the power cut, or fails if the power is off.
    pub(super) fn count_write_and_check_power(&self, path: &str) -> Result<(), DiskError> {
        if !self.armed.load(Ordering::Relaxed) {
            return Ok(());
        }
        match &mut self.state.lock().changes_left {
            None => Ok(()),
            Some(0) => Err(DiskError::Stale { file: path.to_owned() }),
            Some(left) => {
                *left -= 1;
                Ok(())
            }
        }
    }

    /// Fails a read-only operation if the power is off.
    pub(super) fn check_power(&self, path: &str) -> Result<(), DiskError> {
        if self.is_power_cut() {
            return Err(DiskError::Stale { file: path.to_owned() });
        }
        Ok(())
    }

    /// Whether a plan fails this operation. Also advances the counters of the matching plans.
    pub(super) fn should_fail(&self, fault: DiskFault, path: &str) -> bool {
        self.try_fire(fault, path).is_some()
    }

    /// Works like [`should_fail`](Self::should_fail), but returns a random generator for the details of the
    /// fault if it fires.
    pub(super) fn try_fire(&self, fault: DiskFault, path: &str) -> Option<SplitMix> {
        if !self.armed.load(Ordering::Relaxed) {
            return None;
        }
        let mut state = self.state.lock();
        let mut fires = false;
        for plan in state.plans.iter_mut().filter(|plan| plan.fault == fault && plan.scope.matches(path)) {
            if plan.skip > 0 {
                plan.skip -= 1;
            } else if plan.times > 0 && !fires {
                plan.times -= 1;
                fires = true;
            }
        }
        if !fires {
            return None;
        }
        state.plans.retain(|plan| plan.times > 0);
        let count = &mut state.fired_counts[fault as usize];
        *count += 1;
        Some(SplitMix::new(*count))
    }

    /// Returns the error that the operating system would return, if a plan fails this operation.
    pub(super) fn fail_if_planned(
        &self,
        fault: DiskFault,
        action: &'static str,
        path: &str,
    ) -> Result<(), DiskError> {
        if !self.should_fail(fault, path) {
            return Ok(());
        }
        let code = match fault {
            DiskFault::Open => platform::OUT_OF_DESCRIPTORS_CODE,
            _ => platform::DEVICE_ERROR_CODE,
        };
        let source = io::Error::from_raw_os_error(code);
        Err(DiskError::Io { file: path.to_owned(), action, source })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scope_matches_by_directory_and_suffix() {
        let segments = FileScope::everywhere().in_dir("a").with_suffix(".log");
        assert!(segments.matches("a/1.log"));
        assert!(!segments.matches("b/1.log") && !segments.matches("a/state"));
        assert!(FileScope::everywhere().matches("a/state"));
    }

    #[test]
    fn plan_skips_then_fires_then_is_removed() {
        let faults = FaultInjector::default();
        let plan = FaultPlan { fault: DiskFault::Read, scope: FileScope::everywhere(), skip: 2, times: 2 };
        faults.inject(plan);
        let fired: Vec<bool> = (0..6).map(|_| faults.should_fail(DiskFault::Read, "a/b")).collect();
        assert_eq!(fired, [false, false, true, true, false, false]);
        assert_eq!((faults.fired_count(DiskFault::Read), faults.fired_count(DiskFault::Write)), (2, 0));
        assert!(faults.state.lock().plans.is_empty());
    }

    #[test]
    fn fault_discriminants_match_their_counter_indexes() {
        for (at, fault) in DiskFault::ALL.into_iter().enumerate() {
            assert_eq!(fault as usize, at);
        }
    }
}
