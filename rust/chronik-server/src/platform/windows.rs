//! Console events, paths and files on Windows.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, IsTerminal};
use std::os::windows::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use tokio::signal::windows::{self as console, CtrlBreak, CtrlC, CtrlClose, CtrlShutdown};
use windows_sys::Win32::Storage::FileSystem::FILE_FLAG_BACKUP_SEMANTICS;

pub(crate) const HOME_VARIABLE: &str = "USERPROFILE";

/// The handlers for the console events that stop the server.
pub(crate) struct Signals {
    ctrl_c: CtrlC,
    ctrl_break: CtrlBreak,
    close: CtrlClose,
    shutdown: CtrlShutdown,
}

impl Signals {
    pub(crate) fn listen() -> io::Result<Signals> {
        Ok(Signals {
            ctrl_c: console::ctrl_c()?,
            ctrl_break: console::ctrl_break()?,
            close: console::ctrl_close()?,
            shutdown: console::ctrl_shutdown()?,
        })
    }

    pub(crate) async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.ctrl_c.recv() => "Ctrl-C received",
            _ = self.ctrl_break.recv() => "Ctrl-Break received",
            _ = self.close.recv() => "the console is closing",
            _ = self.shutdown.recv() => "the system is shutting down",
        }
    }
}

pub(crate) fn send_notification(_socket: &OsStr, _state: &str) -> io::Result<()> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "Windows has no systemd; unset NOTIFY_SOCKET"))
}

/// Also enables the escape codes, which a Windows console does not interpret by default.
pub(crate) fn stderr_supports_escape_codes() -> bool {
    io::stderr().is_terminal() && anstyle_query::windows::enable_ansi_colors() == Some(true)
}

/// Omits the `\\?\` prefix that `Path::canonicalize` adds.
pub(crate) fn resolve_path(path: &Path) -> io::Result<PathBuf> {
    dunce::canonicalize(path)
}

/// The file inherits the access control list of its directory.
pub(crate) fn create_private_file(path: &Path) -> io::Result<File> {
    File::create_new(path)
}

pub(crate) fn sync_directory(path: &Path) -> io::Result<()> {
    File::options().write(true).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path)?.sync_all()
}

/// Whether `path` is on the drive of `directory`. The drive of standard output, which `None` selects, is unknown.
pub(crate) fn is_on_volume_of(directory: &Path, path: Option<&Path>) -> bool {
    let drive = |path: &Path| Some(path.canonicalize().ok()?.components().next()?.as_os_str().to_owned());
    drive(directory).is_some_and(|own| Some(own) == path.and_then(drive))
}

/// Returns the name of this machine.
pub(crate) fn host_name() -> String {
    std::env::var("COMPUTERNAME").unwrap_or_else(|_| "localhost".to_owned())
}
