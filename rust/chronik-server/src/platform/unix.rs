//! Signals, service notifications, paths and files on Linux and macOS.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, IsTerminal};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::{Path, PathBuf};

use tokio::signal::unix::{Signal, SignalKind, signal};

/// The environment variable that holds the user's home directory.
pub(crate) const HOME_VARIABLE: &str = "HOME";

/// Returns the name of this machine.
pub(crate) fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// The handlers for SIGTERM and SIGINT, which stop the server, and for SIGXFSZ, which is ignored.
pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    /// Handling SIGXFSZ makes a write beyond `ulimit -f` fail with an error, as on a full disk, instead of
    /// killing the process.
    _file_too_large: Signal,
}

impl Signals {
    pub(crate) fn listen() -> io::Result<Signals> {
        Ok(Signals {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            _file_too_large: signal(SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw()))?,
        })
    }

    /// Waits for a request to stop, and returns the reason to log.
    pub(crate) async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM received",
            _ = self.interrupt.recv() => "SIGINT received",
        }
    }
}

/// Sends a datagram to the service manager.
pub(crate) fn send_notification(socket: &OsStr, state: &str) -> io::Result<()> {
    UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &parse_socket_address(socket)?)?;
    Ok(())
}

/// Parses the socket address. On Linux, a leading `@` denotes an abstract socket, which has no file system
/// path.
fn parse_socket_address(socket: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = socket.as_encoded_bytes().strip_prefix(b"@") {
        return <SocketAddr as std::os::linux::net::SocketAddrExt>::from_abstract_name(name);
    }
    SocketAddr::from_pathname(socket)
}

/// Whether standard error is a terminal that interprets ANSI escape codes.
pub(crate) fn stderr_supports_escape_codes() -> bool {
    io::stderr().is_terminal()
}

/// Returns the absolute path of an existing file, with symbolic links resolved, in a form that suits messages.
pub(crate) fn resolve_path(path: &Path) -> io::Result<PathBuf> {
    path.canonicalize()
}

/// Creates a file that only its owner can access. Fails if it exists.
pub(crate) fn create_private_file(path: &Path) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(0o600).open(path)
}

pub(crate) fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Whether `path`, or else standard output, is known to be on the volume of `directory`.
pub(crate) fn is_on_volume_of(directory: &Path, path: Option<&Path>) -> bool {
    let device = |path: &Path| path.metadata().ok().as_ref().map(std::os::unix::fs::MetadataExt::dev);
    device(directory).is_some_and(|own| Some(own) == device(path.unwrap_or(Path::new("/dev/stdout"))))
}
