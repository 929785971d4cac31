//! The broken brokers: bugs that can be planted at run time, to prove that the simulator and the checker find them.
//!
//! Without the feature `is_injected`, which no release has, [`is_injected`] is the constant `false` and costs nothing. With it,
//! one mutant can be chosen per thread. This crate holds names only, and whoever has the bug asks.

mod mutant;
mod selection;

pub use mutant::Mutant;
pub use selection::{AVAILABLE, is_injected};
#[cfg(feature = "planted")]
pub use selection::{InjectionGuard, inject};
