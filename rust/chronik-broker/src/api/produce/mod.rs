//! Transactional writes: the verification of a produced batch, and the appending of markers.

pub(crate) mod markers;
pub(crate) mod transactional;
