//! What goes wrong on a [`MemDisk`](super::MemDisk), and when: plans that name an operation and the files it
//! concerns, and a power cut in the middle of a turn.
//!
//! Deterministic: an operation fails because of its place in the order of operations. Owns no file. A disk
//! without plans pays one relaxed load per operation.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use chronik_splitmix::SplitMix;
use parking_lot::Mutex;

use crate::disk::DiskError;
use crate::limits::FAULT_PLANS_MAX;

/// An operation that fails, and how.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DiskFault {
    /// Opening or creating a file fails, as it does when descriptors run out.
    Open,
    /// A read fails with an I/O error.
    Read,
    /// A read answers with the bytes of another place in the same file. Files too short to have another place are
    /// read as they are.
    MisdirectedRead,
    /// A write fails with an I/O error. The first half of an append has arrived all the same.
    Write,
    /// A sync fails, and the file refuses writes and syncs until the node restarts. What it should have written is
    /// seen until the power goes, and no later sync writes it: the system takes it for clean.
    Sync,
    /// The sync of a directory fails.
    SyncDir,
    /// A read that does not wait for the disk finds nothing in memory. Others are not concerned.
    ColdRead,
    /// A write in place fails for lack of space, as it does on a full copy-on-write file system.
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

/// Which files a fault concerns. The default is all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileScope {
    dir: Option<Box<str>>,
    suffix: Option<Box<str>>,
}

impl FileScope {
    /// Every file of the disk.
    pub fn everywhere() -> FileScope {
        FileScope::default()
    }

    /// Only the files of one directory.
    #[must_use]
    pub fn in_dir(self, dir: &str) -> FileScope {
        FileScope { dir: Some(dir.into()), ..self }
    }

    /// Only the files whose name ends like this: `.log` are segments, `.bin` snapshots, `state` holds the votes.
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

/// A fault to come: of the operations it concerns, `skip` succeed and the next `times` fail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultPlan {
    /// What fails.
    pub fault: DiskFault,
    /// Where.
    pub scope: FileScope,
    /// Operations that still succeed.
    pub skip: u32,
    /// Operations that fail after those.
    pub times: u32,
}

/// The plans of one disk, and its power.
#[derive(Debug, Default)]
pub(super) struct FaultInjector {
    /// Whether `state` has anything to say.
    armed: AtomicBool,
    state: Mutex<InjectorState>,
}

#[derive(Debug, Default)]
struct InjectorState {
    plans: Vec<FaultPlan>,
    /// Changes until the power goes; `None` while nothing threatens it.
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

    /// No more faults, nor a power cut that has not come yet.
    pub(super) fn clear(&self) {
        self.change_state(|state| {
            state.plans.clear();
            state.changes_left = state.changes_left.filter(|left| *left == 0);
        });
    }

    pub(super) fn fired_count(&self, fault: DiskFault) -> u64 {
        self.state.lock().fired_counts[fault as usize]
    }

    /// The power goes after so many changes more.
    pub(super) fn cut_power_after(&self, changes: u64) {
        self.change_state(|state| state.changes_left = Some(changes));
    }

    pub(super) fn restore_power(&self) {
        self.change_state(|state| state.changes_left = None);
    }

    pub(super) fn is_power_cut(&self) -> bool {
        self.armed.load(Ordering::Relaxed) && self.state.lock().changes_left == Some(0)
    }

    /// Counts an operation that changes the disk. Refused once the power is gone.
    pub(super) fn admit_change(&self, path: &str) -> Result<(), DiskError> {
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

    /// An operation that only looks at the disk. Refused once the power is gone.
    pub(super) fn admit_read(&self, path: &str) -> Result<(), DiskError> {
        if self.is_power_cut() {
            return Err(DiskError::Stale { file: path.to_owned() });
        }
        Ok(())
    }

    /// Whether this operation is one that a plan lets fail. Counts it.
    pub(super) fn should_fail(&self, fault: DiskFault, path: &str) -> bool {
        self.try_fire(fault, path).is_some()
    }

    /// Like [`plays`](Self::should_fail), with a generator for the details of the fault.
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

    /// Fails if a plan says so: what the operating system would answer.
    pub(super) fn check(&self, fault: DiskFault, action: &'static str, path: &str) -> Result<(), DiskError> {
        if !self.should_fail(fault, path) {
            return Ok(());
        }
        let code = match fault {
            DiskFault::Open => rustix::io::Errno::MFILE,
            _ => rustix::io::Errno::IO,
        };
        let source = io::Error::from_raw_os_error(code.raw_os_error());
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
