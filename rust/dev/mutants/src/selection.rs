//! Which mutant is planted in this thread.

use crate::Mutant;

/// Whether mutants are compiled in.
pub const AVAILABLE: bool = cfg!(feature = "planted");

#[cfg(feature = "planted")]
thread_local! {
    static INJECTED: std::cell::Cell<Option<Mutant>> = const { std::cell::Cell::new(None) };
}

/// Whether `mutant` is the bug planted in this thread.
#[cfg(not(feature = "planted"))]
#[inline(always)]
pub const fn is_injected(_: Mutant) -> bool {
    false
}

/// Whether `mutant` is the bug planted in this thread.
#[cfg(feature = "planted")]
pub fn is_injected(mutant: Mutant) -> bool {
    INJECTED.get() == Some(mutant)
}

/// The bug is there until this is dropped.
#[cfg(feature = "planted")]
#[must_use = "the mutant is removed when this guard is dropped"]
#[derive(Debug)]
pub struct InjectionGuard(Option<Mutant>);

/// Plants a bug in this thread.
#[cfg(feature = "planted")]
pub fn inject(mutant: Mutant) -> InjectionGuard {
    InjectionGuard(INJECTED.replace(Some(mutant)))
}

#[cfg(feature = "planted")]
impl Drop for InjectionGuard {
    fn drop(&mut self) {
        INJECTED.set(self.0);
    }
}
