//! File permissions, resource limits and socket options on Linux and macOS.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use socket2::Socket;
use tokio::net::TcpStream;

/// Whether a connection to a port that is bound but not listening fails immediately. macOS does not respond.
pub(crate) const BOUND_PORT_REFUSES_CONNECTIONS: bool = cfg!(target_os = "linux");
/// Whether a specific address and the wildcard address conflict when both are bound on the same port. With
/// `SO_REUSEADDR`, macOS allows both.
pub(crate) const BIND_DETECTS_OVERLAP: bool = cfg!(target_os = "linux");

// Data directories and snapshot files hold records and SCRAM keys, so only their owner may read them.
const PRIVATE_DIRECTORY: u32 = 0o700;
const PRIVATE_FILE: u32 = 0o600;
const GROUP_AND_OTHERS: u32 = 0o077;
const STICKY: u32 = 0o1000;
/// The subdirectory that every node creates at its first start.
const IDENTITY_DIRECTORY: &str = "node";

/// Creates or truncates a file. A new file is accessible only to its owner.
pub(crate) fn create_private_file(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(PRIVATE_FILE).open(path)
}

/// Creates a data directory that only its owner can access, or tries to restrict an existing one that is
/// empty and not sticky.
///
/// A directory with contents keeps its mode: it may be shared, or open to a backup user on purpose. New subdirectories
/// and files are private in any case, so a warning is needed only for data that an earlier release wrote.
pub(crate) fn create_private_directory(path: &Path) -> io::Result<()> {
    if let Some(parent) = path.parent().filter(|parent| !parent.exists()) {
        fs::create_dir_all(parent)?;
    }
    DirBuilder::new().recursive(true).mode(PRIVATE_DIRECTORY).create(path)?;
    let mode = fs::metadata(path)?.mode();
    if mode & GROUP_AND_OTHERS == 0 {
        return Ok(());
    }
    if mode & STICKY == 0 && fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none()) {
        // This fails for a volume that belongs to another user, which must still be usable.
        let _ = fs::set_permissions(path, Permissions::from_mode(PRIVATE_DIRECTORY));
    } else if fs::metadata(path.join(IDENTITY_DIRECTORY)).is_ok_and(|old| old.mode() & GROUP_AND_OTHERS != 0)
    {
        tracing::warn!(
            "other users can read the records and credentials in the data directory (mode {:o}); run: chmod -R \
             go-rwx {}",
            mode & 0o777,
            path.display()
        );
    }
    Ok(())
}

/// The highest limit that macOS grants, even when it reports the hard limit as unlimited (`OPEN_MAX`).
const MACOS_OPEN_MAX: u64 = 10_240;

/// Raises the soft limit to `requested`, or as far as the system allows without privileges, and returns the
/// resulting limit. The default is 256 on macOS and 1,024 on most Linux systems, to protect programs that use
/// `select`.
pub(crate) fn raise_descriptor_limit(requested: u64) -> u64 {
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

/// Binds a socket that will listen.
pub(crate) fn bind_listener(socket: &Socket, address: SocketAddr) -> io::Result<()> {
    // Connections of a previous incarnation may still be in TIME_WAIT, and must not prevent a restarted
    // node from binding its port.
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())
}

/// Sets `TCP_USER_TIMEOUT`, if the system has that option.
#[cfg(any(target_os = "linux", target_os = "android"))]
pub(crate) fn set_unacknowledged_timeout(socket: &Socket, limit: Duration) -> io::Result<()> {
    socket.set_tcp_user_timeout(Some(limit))
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
pub(crate) fn set_unacknowledged_timeout(_: &Socket, _: Duration) -> io::Result<()> {
    Ok(())
}

/// Sets `TCP_NOTSENT_LOWAT`, if the system has that option.
#[cfg(any(target_os = "linux", target_os = "android"))]
pub(crate) fn set_unsent_bytes_limit(socket: &Socket, bytes: u32) -> io::Result<()> {
    socket.set_tcp_notsent_lowat(bytes)
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
pub(crate) fn set_unsent_bytes_limit(_: &Socket, _: u32) -> io::Result<()> {
    Ok(())
}

pub(crate) async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    TcpStream::connect(address).await
}

/// Returns the CPU time that the calling thread has used.
pub(crate) fn thread_cpu_time() -> Duration {
    rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

/// Returns the size of the machine's memory. On macOS, this is the value of `hw.memsize`.
#[expect(unsafe_code, reason = "neither std nor rustix wraps sysconf")]
pub(crate) fn physical_memory_bytes() -> Option<u64> {
    // SAFETY: the call takes an integer and accesses no memory of the caller.
    let read = |name| u64::try_from(unsafe { libc::sysconf(name) }).ok();
    read(libc::_SC_PHYS_PAGES)?.checked_mul(read(libc::_SC_PAGESIZE)?)
}

/// Returns the free pages of the heap to the system. By itself, glibc returns only those at the end of a heap.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(unsafe_code, reason = "neither std nor rustix wraps malloc_trim")]
pub(crate) fn return_free_memory() {
    // SAFETY: the function is thread-safe, and changes no allocated memory.
    unsafe { libc::malloc_trim(0) };
}

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub(crate) fn return_free_memory() {}

/// Sets the free memory that glibc keeps at the end of each thread's heap, where [`return_free_memory`] does not
/// reach. This affects the whole process.
///
/// By itself, glibc keeps twice the largest buffer that was freed, up to 64 MiB. That can be too much for a small memory
/// limit. It is too little for a response of several buffers, whose pages would be returned and faulted in every time.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(unsafe_code, reason = "neither std nor rustix wraps mallopt")]
pub(crate) fn set_heap_slack(bytes: usize) {
    for (option, value) in [(libc::M_TRIM_THRESHOLD, bytes), (libc::M_MMAP_THRESHOLD, bytes / 2)] {
        // SAFETY: the call only sets a threshold that glibc itself adjusts while other threads allocate.
        unsafe { libc::mallopt(option, value as i32) };
    }
}

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub(crate) fn set_heap_slack(_: usize) {}

/// Converts the path component of a `file:` URL.
pub(crate) fn path_from_url(path: &str) -> PathBuf {
    path.into()
}

/// Keeps timers accurate to a millisecond until it is dropped. On Unix, they always are.
pub(crate) struct PreciseTimers;

impl PreciseTimers {
    pub(crate) fn request() -> PreciseTimers {
        PreciseTimers
    }
}
