//! How many files and connections this process may have open at once.

/// What `select` can handle. A process with other people's code in it is not taken above: Python's `select.select`
/// fails for a larger descriptor, and would get one only when 1,024 are open.
pub(crate) const SELECT_DESCRIPTORS_MAX: u64 = 1_024;

/// What macOS lets a process ask for although it names no limit (`OPEN_MAX`).
#[cfg(unix)]
const MACOS_OPEN_MAX: u64 = 10_240;

/// Raises the limit to `requested`, or as far as the system allows without privileges, and returns what holds then. macOS
/// begins with 256, most of Linux with 1,024, for the sake of programs that use `select`.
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

/// There is no such limit.
#[cfg(not(unix))]
pub(crate) fn raise_limit(_requested: u64) -> u64 {
    u64::MAX
}
