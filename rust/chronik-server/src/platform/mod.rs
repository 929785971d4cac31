//! The calls that differ between operating systems. Each submodule provides the same items, which are
//! documented in `unix`.

#[cfg(unix)]
mod unix;

#[cfg(unix)]
pub(crate) use unix::*;
