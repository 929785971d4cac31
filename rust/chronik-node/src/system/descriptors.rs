//! Raises the limit on the file descriptors that this process may have open.

pub(crate) use crate::platform::raise_descriptor_limit as raise_limit;

/// The number of descriptors that `select` supports (`FD_SETSIZE`). An embedded cluster does not raise the
/// limit above this, because it shares the process with other code, and Python's `select.select` fails for
/// higher descriptor numbers.
pub(crate) const SELECT_DESCRIPTORS_MAX: u64 = 1_024;

/// Returns the soft limit.
pub(crate) fn current_limit() -> u64 {
    raise_limit(0)
}
