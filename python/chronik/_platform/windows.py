"""Console events, child processes and standard streams on Windows. It provides the same names as ``posix``."""

import contextlib
import ctypes
import errno
import io
import msvcrt
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from ctypes import wintypes
from typing import TextIO
lazy import shutil
lazy import socket
lazy import subprocess

from .._common import clock
from . import limits

assert sys.platform == "win32"

END_OF_INPUT_KEYS = "Ctrl-Z and Enter"
STOP_SIGNAL = signal.SIGBREAK

_EXIT_INTERRUPTED = 130
_ENABLE_VIRTUAL_TERMINAL_PROCESSING = 0x4
_JOB_OBJECT_EXTENDED_LIMIT_INFORMATION = 9
_JOB_OBJECT_LIMIT_BREAKAWAY_OK = 0x800
JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE = 0x2000
_CURRENT_PROCESS = wintypes.HANDLE(-1)

# A private instance, because the function prototypes of `ctypes.windll` are shared with other libraries.
kernel32 = ctypes.WinDLL("kernel32")
kernel32.CreateJobObjectW.restype = wintypes.HANDLE


def call_after_fork(hook: Callable[[], None]) -> None:
    """Does nothing, because Windows has no fork."""


def wait_interruptibly(event: threading.Event) -> None:
    """Waits for the event in slices, because signal handlers do not run during a wait for a lock."""
    while not event.wait(limits.EVENT_POLL_SECONDS):
        pass


def abort_socket(connection: socket.socket) -> None:
    """Wakes a thread that is reading from the socket. After `shutdown`, it would still wait for the peer."""
    with contextlib.suppress(OSError):
        connection.close()


def configure_output(stream: TextIO) -> None:
    """Makes redirected text UTF-8 with LF line endings, like the records and JSON that the commands write as bytes."""
    if isinstance(stream, io.TextIOWrapper) and not is_terminal(stream):
        encoding = stream.encoding if os.environ.get("PYTHONIOENCODING") else "utf-8"
        stream.reconfigure(encoding=encoding, errors=stream.errors, newline="\n")


def is_terminal(stream: TextIO) -> bool:
    """Whether the stream is connected to a console. ``isatty`` is also true for the device NUL."""
    return _console_mode(stream) is not None


def supports_escape_codes(stream: TextIO) -> bool:
    """Enables ANSI escape codes if the stream is a console, and returns whether that succeeded."""
    if (mode := _console_mode(stream)) is None:
        return False
    return bool(kernel32.SetConsoleMode(_handle_of(stream.fileno()), mode | _ENABLE_VIRTUAL_TERMINAL_PROCESSING))


def _console_mode(stream: TextIO) -> int | None:
    mode = wintypes.DWORD()
    is_console = stream.isatty() and kernel32.GetConsoleMode(_handle_of(stream.fileno()), ctypes.byref(mode))
    return mode.value if is_console else None


def _handle_of(descriptor: int) -> wintypes.HANDLE:
    return wintypes.HANDLE(msvcrt.get_osfhandle(descriptor))


def is_broken_pipe(error: OSError) -> bool:
    """Whether a write failed because the reader has closed the pipe, which the C runtime reports as EINVAL."""
    is_from_write = error.filename is None and not error.winerror
    return isinstance(error, BrokenPipeError) or (error.errno == errno.EINVAL and is_from_write)


def read_input(descriptor: int, size: int, before_waiting: Callable[[], None]) -> bytes:
    """Reads up to ``size`` bytes from a file, pipe or console. Calls ``before_waiting`` if the read may block."""
    if os.isatty(descriptor) or _is_empty_pipe(descriptor):
        before_waiting()
        # `select` accepts only sockets, and Ctrl-C does not interrupt a read from a pipe.
        while _is_empty_pipe(descriptor):
            clock.sleep(limits.PIPE_POLL_SECONDS)
    # Unlike `os.read`, a file object converts console input to UTF-8 and treats Ctrl-Z as its end.
    with open(descriptor, "rb", buffering=0, closefd=False) as file:
        return file.read(size)


def _is_empty_pipe(descriptor: int) -> bool:
    available = wintypes.DWORD()
    is_open_pipe = kernel32.PeekNamedPipe(_handle_of(descriptor), None, 0, None, ctypes.byref(available), None)
    return bool(is_open_pipe) and available.value == 0


@contextlib.contextmanager
def command_runner() -> Iterator[Callable[[list[str], Mapping[str, str]], int]]:
    """Yields a function that runs a command with an environment and returns its exit status.

    The console sends Ctrl-C and Ctrl-Break to the command too. This process keeps running until the command has exited.
    """
    received: list[int] = []

    def run(words: list[str], environment: Mapping[str, str]) -> int:
        if received:
            return _EXIT_INTERRUPTED
        with _children_end_with_this_process():
            status = subprocess.call([find_program(words[0]), *words[1:]], env=environment, close_fds=False)
        # `sys.exit` takes a signed 32-bit number, but a status such as 0xC0000005 is reported as unsigned.
        return ctypes.c_int32(status).value

    with contextlib.ExitStack() as stack:
        for signum in (signal.SIGINT, signal.SIGBREAK):
            previous = signal.signal(signum, lambda number, _: received.append(number))
            stack.callback(signal.signal, signum, previous)
        yield run


def find_program(name: str) -> str:
    """Finds scripts such as ``npm.cmd`` or ``./gradlew.bat``, because ``CreateProcess`` only appends ``.exe``."""
    if not name:
        raise FileNotFoundError(name)
    return os.path.normpath(shutil.which(name) or name)


class _JobLimits(ctypes.Structure):
    """JOBOBJECT_EXTENDED_LIMIT_INFORMATION, with adjacent fields of the same type combined."""

    _fields_ = (
        ("time_limits", ctypes.c_int64 * 2),
        ("flags", wintypes.DWORD),
        ("working_set_limits", ctypes.c_size_t * 2),
        ("process_limit", wintypes.DWORD),
        ("affinity", ctypes.c_size_t),
        ("scheduling_classes", wintypes.DWORD * 2),
        ("io_counters", ctypes.c_uint64 * 6),
        ("memory_limits_and_peaks", ctypes.c_size_t * 4),
    )


def set_job_flags(job: wintypes.HANDLE, flags: int) -> None:
    """Replaces the limit flags of a job object."""
    value = _JobLimits(flags=flags)
    kernel32.SetInformationJobObject(
        job, _JOB_OBJECT_EXTENDED_LIMIT_INFORMATION, ctypes.byref(value), ctypes.sizeof(value)
    )


@contextlib.contextmanager
def _children_end_with_this_process() -> Iterator[None]:
    """Makes Windows terminate all new descendants if this process is terminated during the block.

    Termination cannot be caught and forwarded, unlike SIGTERM. Errors are ignored, so that the command also runs in a
    sandbox that forbids job objects.
    """
    job = wintypes.HANDLE(kernel32.CreateJobObjectW(None, None))
    set_job_flags(job, _JOB_OBJECT_LIMIT_BREAKAWAY_OK | JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE)
    kernel32.AssignProcessToJobObject(job, _CURRENT_PROCESS)
    try:
        yield
    finally:
        # Daemons that the command has started, such as Gradle's, may outlive it.
        set_job_flags(job, _JOB_OBJECT_LIMIT_BREAKAWAY_OK)
        kernel32.CloseHandle(job)
