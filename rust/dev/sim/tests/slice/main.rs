//! A short version of `make sim` that runs in a few seconds.

mod clones;
mod convergence;
mod determinism;
mod disasters;
mod liveness;
mod schedules;
