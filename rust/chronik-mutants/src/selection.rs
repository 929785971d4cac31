//! Tracks which mutant is injected in the current thread.

use crate::Mutant;

/// Whether mutants are compiled in.
pub const AVAILABLE: bool = cfg!(feature = "enabled");

#[cfg(feature = "enabled")]
thread_local! {
    static INJECTED: std::cell::Cell<Option<Mutant>> = const { std::cell::Cell::new(None) };
}

/// Returns false, because mutants are not compiled in.
#[cfg(not(feature = "enabled"))]
#[inline(always)]
pub const fn is_injected(_: Mutant) -> bool {
    false
}

/// Whether `mutant` is injected in the current thread.
#[cfg(feature = "enabled")]
pub fn is_injected(mutant: Mutant) -> bool {
    INJECTED.get() == Some(mutant)
}

/// Keeps a mutant injected. Dropping the guard restores the previous mutant, if any.
#[cfg(feature = "enabled")]
#[must_use = "the mutant is removed when this guard is dropped"]
#[derive(Debug)]
pub struct InjectionGuard(Option<Mutant>);

/// Injects `mutant` in the current thread until the returned guard is dropped.
#[cfg(feature = "enabled")]
pub fn inject(mutant: Mutant) -> InjectionGuard {
    InjectionGuard(INJECTED.replace(Some(mutant)))
}

#[cfg(feature = "enabled")]
impl Drop for InjectionGuard {
    fn drop(&mut self) {
        INJECTED.set(self.0);
    }
}
