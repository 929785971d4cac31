//! Mutants are bugs that tests inject into the broker at run time, to prove that the simulator, the
//! consistency checker and the directed tests detect them.
//!
//! This crate holds only their names. The faulty code is in the crate that it affects, behind a call to
//! [`is_injected`]. Without the Cargo feature `enabled`, which no release has, that function is the constant
//! `false` and costs nothing. With the feature, each thread can inject one mutant at a time.

mod mutant;
mod selection;

pub use mutant::Mutant;
pub use selection::{AVAILABLE, is_injected};
#[cfg(feature = "enabled")]
pub use selection::{InjectionGuard, inject};
