//! Files, memory, timers and socket options on Windows.

#![expect(unsafe_code, reason = "Win32 calls that neither std nor socket2 wraps")]

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::os::windows::io::AsRawSocket;
use std::path::{Path, PathBuf};
use std::ptr;
use std::time::Duration;

use socket2::Socket;
use tokio::net::{TcpSocket, TcpStream};
use windows_sys::Win32::Foundation::FILETIME;
use windows_sys::Win32::Media::{timeBeginPeriod, timeEndPeriod};
use windows_sys::Win32::Networking::WinSock::{
    SIO_TCP_INITIAL_RTO, SOCKET, TCP_INITIAL_RTO_DEFAULT_RTT, TCP_INITIAL_RTO_NO_SYN_RETRANSMISSIONS,
    TCP_INITIAL_RTO_PARAMETERS, WSAIoctl,
};
use windows_sys::Win32::System::SystemInformation::{GlobalMemoryStatusEx, MEMORYSTATUSEX};
use windows_sys::Win32::System::Threading::{GetCurrentThread, GetThreadTimes};

/// A Windows client retries a refused connection for about two seconds.
pub(crate) const BOUND_PORT_REFUSES_CONNECTIONS: bool = false;
pub(crate) const BIND_DETECTS_OVERLAP: bool = false;

/// The default period is 15.6 ms, which is longer than many of the broker's timers.
const TIMER_PERIOD_MS: u32 = 1;

/// The file inherits the access control list of its directory.
pub(crate) fn create_private_file(path: &Path) -> io::Result<File> {
    File::create(path)
}

/// The directory inherits the access control list of its parent.
pub(crate) fn create_private_directory(path: &Path) -> io::Result<()> {
    fs::create_dir_all(path)
}

/// Windows has no such limit.
pub(crate) fn raise_descriptor_limit(_requested: u64) -> u64 {
    u64::MAX
}

/// Does not set `SO_REUSEADDR`, which on Windows would allow binding a port that is in use.
pub(crate) fn bind_listener(socket: &Socket, address: SocketAddr) -> io::Result<()> {
    if address.is_ipv6() && address.ip().is_unspecified() {
        // Accept IPv4 clients too, as Linux and macOS do by default.
        socket.set_only_v6(false)?;
    }
    // Windows has no privileged ports. It denies access to those that are held exclusively or reserved by Hyper-V.
    socket.bind(&address.into()).map_err(|error| match error.kind() {
        ErrorKind::PermissionDenied => io::Error::new(ErrorKind::AddrInUse, error),
        _ => error,
    })
}

pub(crate) fn set_unacknowledged_timeout(_: &Socket, _: Duration) -> io::Result<()> {
    Ok(())
}

pub(crate) fn set_unsent_bytes_limit(_: &Socket, _: u32) -> io::Result<()> {
    Ok(())
}

pub(crate) async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    if address.ip().is_loopback() {
        disable_syn_retransmissions(&socket);
    }
    socket.connect(address).await
}

/// The result advances in steps of about 16 ms.
pub(crate) fn thread_cpu_time() -> Duration {
    let [mut created, mut exited, mut kernel, mut user] = [FILETIME::default(); 4];
    // SAFETY: the handle of the current thread is always valid, and the outputs point to live structures.
    unsafe { GetThreadTimes(GetCurrentThread(), &mut created, &mut exited, &mut kernel, &mut user) };
    let ticks = |time: FILETIME| (u64::from(time.dwHighDateTime) << 32) | u64::from(time.dwLowDateTime);
    Duration::from_nanos(100 * (ticks(kernel) + ticks(user)))
}

/// Makes a refused connection fail immediately. An error is ignored, because the connect timeout still applies.
fn disable_syn_retransmissions(socket: &TcpSocket) {
    let parameters = TCP_INITIAL_RTO_PARAMETERS {
        Rtt: TCP_INITIAL_RTO_DEFAULT_RTT as u16,
        MaxSynRetransmissions: TCP_INITIAL_RTO_NO_SYN_RETRANSMISSIONS as u8,
    };
    let mut output_bytes = 0;
    // SAFETY: the socket is open, the input is a live structure of the given size, and the call is synchronous and
    // has no output buffer.
    unsafe {
        WSAIoctl(
            socket.as_raw_socket() as SOCKET,
            SIO_TCP_INITIAL_RTO,
            ptr::from_ref(&parameters).cast(),
            size_of_val(&parameters) as u32,
            ptr::null_mut(),
            0,
            &mut output_bytes,
            ptr::null_mut(),
            None,
        );
    }
}

pub(crate) fn physical_memory_bytes() -> Option<u64> {
    let mut status = MEMORYSTATUSEX { dwLength: size_of::<MEMORYSTATUSEX>() as u32, ..Default::default() };
    // SAFETY: the output points to a live structure whose length field is set.
    (unsafe { GlobalMemoryStatusEx(&mut status) } != 0).then_some(status.ullTotalPhys)
}

/// Drops the slash before the drive letter of `file:///C:/keys.json` (RFC 8089, appendix E.2).
pub(crate) fn path_from_url(path: &str) -> PathBuf {
    path.strip_prefix('/').filter(|rest| Path::new(rest).is_absolute()).unwrap_or(path).into()
}

pub(crate) struct PreciseTimers;

impl PreciseTimers {
    pub(crate) fn request() -> PreciseTimers {
        // SAFETY: the call takes an integer and accesses no memory of the caller.
        unsafe { timeBeginPeriod(TIMER_PERIOD_MS) };
        PreciseTimers
    }
}

impl Drop for PreciseTimers {
    fn drop(&mut self) {
        // SAFETY: the call takes an integer and accesses no memory of the caller.
        unsafe { timeEndPeriod(TIMER_PERIOD_MS) };
    }
}

pub(crate) fn return_free_memory() {}

pub(crate) fn set_heap_slack(_: usize) {}
