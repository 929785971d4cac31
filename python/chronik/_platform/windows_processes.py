"""A process and its descendants as one unit, on Windows. It provides the same names as ``posix_processes``."""

import contextlib
import ctypes
import re
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from ctypes import wintypes
from typing import IO

from . import limits

assert sys.platform == "win32"

from .windows import JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE, find_program, kernel32, set_job_flags  # noqa: E402

_PROCESS_TERMINATE = 0x1
_PROCESS_SET_QUOTA = 0x100
_PROCESS_QUERY_LIMITED_INFORMATION = 0x1000
# The protocol, the local and the remote address, the state in the user's language, and the process.
_NETSTAT_ROW = re.compile(rb"^\s*TCP\s+\S+:(\d+)\s.*\s(\d+)\s*$", re.MULTILINE)

kernel32.OpenProcess.restype = wintypes.HANDLE


class ProcessGroup:
    """A job object, which Windows terminates when this process exits."""

    def __init__(self, leader: int) -> None:
        """``leader`` is a child process that has just started."""
        self._job = wintypes.HANDLE(kernel32.CreateJobObjectW(None, None))
        set_job_flags(self._job, JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE)
        with _opened(leader, _PROCESS_TERMINATE | _PROCESS_SET_QUOTA) as process:
            kernel32.AssignProcessToJobObject(self._job, process)

    def terminate(self) -> None:
        """Kills all processes, because Windows has no request to exit that reaches every program."""
        self.kill()

    interrupt = terminate

    def kill(self) -> None:
        """Kills all processes."""
        kernel32.TerminateJobObject(self._job, 1)

    def close(self) -> None:
        """Kills all processes, and releases the job object."""
        self.kill()
        kernel32.CloseHandle(self._job)

    def local_ports(self) -> set[int]:
        """Returns the local ports of the TCP sockets of all processes."""
        return {port for port, pid in _list_sockets() if self._contains(pid)}

    def _contains(self, pid: int) -> bool:
        is_member = wintypes.BOOL()
        with _opened(pid, _PROCESS_QUERY_LIMITED_INFORMATION) as process:
            return bool(kernel32.IsProcessInJob(process, self._job, ctypes.byref(is_member)) and is_member.value)


def spawn_group(
    argv: Sequence[str], env: Mapping[str, str], cwd: str | None, output: int | IO[bytes]
) -> tuple[subprocess.Popen[bytes], ProcessGroup]:
    """Starts a process without input in a new group, which Ctrl-C does not reach. Both outputs go to ``output``."""
    process = subprocess.Popen(
        [find_program(argv[0]), *argv[1:]],
        bufsize=0,
        stdin=subprocess.DEVNULL,
        stdout=output,
        stderr=subprocess.STDOUT,
        cwd=cwd,
        env=env,
        creationflags=subprocess.CREATE_NEW_PROCESS_GROUP,
    )
    return process, ProcessGroup(process.pid)


def local_ports(pid: int) -> set[int]:
    """Returns the local ports of the TCP sockets of one process."""
    return {port for port, owner in _list_sockets() if owner == pid}


def _list_sockets() -> list[tuple[int, int]]:
    """Returns the local port and the process of every TCP socket."""
    command = ["netstat", "-ano"]
    with contextlib.suppress(OSError, subprocess.TimeoutExpired):
        listed = subprocess.run(command, capture_output=True, timeout=limits.PORT_LOOKUP_SECONDS, check=False)
        return [(int(port), int(pid)) for port, pid in _NETSTAT_ROW.findall(listed.stdout)]
    return []


@contextlib.contextmanager
def _opened(pid: int, access: int) -> Iterator[wintypes.HANDLE]:
    """Yields a handle of a process. It is null if the process has ended, and calls with it then fail."""
    process = wintypes.HANDLE(kernel32.OpenProcess(access, False, pid))
    try:
        yield process
    finally:
        kernel32.CloseHandle(process)
