//! The fuzz targets. Each one feeds arbitrary bytes to a part of chronik that handles external input, and
//! panics if a property is violated.
//!
//! The targets in [`TARGETS`] run in two ways, which call the same functions:
//!
//! - `tests/targets.rs` runs them on stable Rust in `make test-extended`. It uses their
//!   [seeds](Target::seeds), the inputs saved in `corpus/`, random mutations of both, and random bytes.
//! - The binaries in `fuzz/` run them under cargo-fuzz, which is coverage-guided.
//!
//! An input that causes a crash is saved in `corpus/`, and the fix gets a regression test next to the
//! affected code.
//!
//! Each target defines its own input format and properties. No target may panic or loop forever, and
//! some also check that memory use is proportional to the size of the input.

mod input;
mod memory;
mod messages;
pub mod targets;

pub use memory::peak_bytes;
pub use targets::TARGETS;

/// Whether the code under test accepted an input. Tests use it to check that a target's seeds get past the
/// initial validation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FuzzOutcome {
    /// The input was valid, and the target checked its properties.
    Accepted,
    /// The input was rejected cleanly.
    Rejected,
}

impl FuzzOutcome {
    /// Returns [`FuzzOutcome::Accepted`] if `accepted` is true, and [`FuzzOutcome::Rejected`] otherwise.
    fn accepted_if(accepted: bool) -> FuzzOutcome {
        if accepted { FuzzOutcome::Accepted } else { FuzzOutcome::Rejected }
    }
}

/// A fuzz target and its seed inputs.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The name of the target's binary in `fuzz/fuzz_targets` and of its directory in `corpus/`.
    pub name: &'static str,
    /// Runs the target on one input.
    ///
    /// # Panics
    /// If a property is violated.
    pub run: fn(&[u8]) -> FuzzOutcome,
    /// Returns well-formed inputs from which mutation can start.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// Returns the target with the given name.
pub fn find_target(name: &str) -> Option<&'static Target> {
    TARGETS.iter().find(|target| target.name == name)
}
