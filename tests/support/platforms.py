"""Skip markers and process control for tests that also run on macOS and Windows."""

import errno
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

IS_WINDOWS = sys.platform == "win32"
# The `creationflags` of a process that a test interrupts. Windows sends Ctrl-C to all processes of a console.
OWN_CONSOLE = subprocess.CREATE_NO_WINDOW if IS_WINDOWS else 0

_SEND_CTRL_C = """
import ctypes, sys
kernel32 = ctypes.windll.kernel32
kernel32.FreeConsole()
assert kernel32.AttachConsole(int(sys.argv[1]))
kernel32.SetConsoleCtrlHandler(None, True)
assert kernel32.GenerateConsoleCtrlEvent(0, 0)
"""

if IS_WINDOWS:
    import _winapi
    import ctypes

    # Wine 8 aborts the process in this function. Without it, `shutil.copytree` reads and writes the files itself.
    vars(_winapi).pop("CopyFile2", None)
    # A CI runner may start the tests with Ctrl-C ignored, which child processes would inherit.
    ctypes.windll.kernel32.SetConsoleCtrlHandler(None, False)

FILE_NOT_FOUND = ctypes.FormatError(errno.ENOENT) if IS_WINDOWS else os.strerror(errno.ENOENT)


def skip_on_windows(reason: str) -> pytest.MarkDecorator:
    """`--strict-skips` recognizes these skips by the prefix of their message."""
    return pytest.mark.skipif(IS_WINDOWS, reason=f"needs Unix: {reason}")


needs_fork = skip_on_windows("Windows has no fork")
needs_signals = skip_on_windows("Windows has no POSIX signals; tests/windows covers Ctrl-C and termination")
needs_file_modes = skip_on_windows("Windows has inherited access control lists instead of file modes")
needs_socket_owners = pytest.mark.skipif(
    IS_WINDOWS and hasattr(ctypes.windll.ntdll, "wine_get_version"), reason="Wine lists no sockets of processes"
)
needs_proc = pytest.mark.skipif(sys.platform != "linux", reason="reads /proc, which only Linux has")


def interrupt(process: subprocess.Popen) -> None:
    """Sends Ctrl-C to a process that was started with `OWN_CONSOLE`."""
    if IS_WINDOWS:
        subprocess.run([sys.executable, "-S", "-c", _SEND_CTRL_C, str(process.pid)], check=True, timeout=60)
    else:
        process.send_signal(signal.SIGINT)


def request_stop(process: subprocess.Popen) -> None:
    """Requests the graceful shutdown of a process that was started with `OWN_CONSOLE`."""
    if IS_WINDOWS:
        interrupt(process)
    else:
        process.terminate()


def signal_this_process(number: int) -> None:
    """Delivers a signal to the current process. On Windows, `os.kill` would terminate it instead."""
    if IS_WINDOWS:
        signal.raise_signal(number)
    else:
        os.kill(os.getpid(), number)


def is_alive(pid: int) -> bool:
    """Whether a process is running. One that has exited, and whose status no parent has collected yet, is not."""
    if IS_WINDOWS:
        try:
            handle = _winapi.OpenProcess(_winapi.SYNCHRONIZE, False, pid)
        except OSError:
            return False
        is_running = _winapi.WaitForSingleObject(handle, 0) == _winapi.WAIT_TIMEOUT
        _winapi.CloseHandle(handle)
        return is_running
    if sys.platform == "linux":
        try:
            return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
        except OSError:
            return False
    state = subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], capture_output=True, text=True, check=False).stdout
    return state.strip()[:1] not in ("", "Z")
