//! Raises the limit on the file descriptors that this process may have open.

/// The number of descriptors that `select` supports (`FD_SETSIZE`). An embedded cluster does not raise the
/// limit above this, because it shares the process with other code, and Python's `select.select` fails for
/// higher descriptor numbers.
pub(crate) const SELECT_DESCRIPTORS_MAX: u64 = 1_024;

/// The highest limit that macOS grants, even when it reports the hard limit as unlimited (`OPEN_MAX`).
#[cfg(unix)]
const MACOS_OPEN_MAX: u64 = 10_240;

/// Raises the soft limit to `requested`, or as far as the system allows without privileges, and returns the
/// resulting limit. The default is 256 on macOS and 1,024 on most Linux systems, to protect programs that use
/// `select`.
#[cfg(unix)]
pub(crate) fn raise_limit(requested: u64) -> u64 {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

    let limit = getrlimit(Resource::Nofile);
    let current = limit.current.unwrap_or(u64::MAX);
    let allowed = requested.min(limit.maximum.unwrap_or(u64::MAX));
    for target in [allowed, MACOS_OPEN_MAX] {
        let raised = Rlimit { current: Some(target), maximum: limit.maximum };
        if target > current && target <= allowed && setrlimit(Resource::Nofile, raised).is_ok() {
            return target;
        }
    }
    current
}

/// Returns `u64::MAX`, because other systems have no such limit.
#[cfg(not(unix))]
pub(crate) fn raise_limit(_requested: u64) -> u64 {
    u64::MAX
}

/// Returns the soft limit.
pub(crate) fn current_limit() -> u64 {
    raise_limit(0)
}
