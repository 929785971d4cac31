"""A process and its descendants as one unit, on Linux and macOS."""

import contextlib
import os
import re
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import IO

from . import limits

assert sys.platform != "win32"

# The input of this shell ends when its owner exits, even after SIGKILL, which no handler could catch.
_GUARD = ["/bin/sh", "-c", 'read _; kill -s KILL -- "-$0"']


class ProcessGroup:
    """A process group that does not outlive this process."""

    def __init__(self, leader: int) -> None:
        """``leader`` is a child process that leads its own group."""
        self._id = leader
        self._guard: subprocess.Popen[bytes] | None = None
        # A minimal container image may have no shell. The group then ends only if this process exits normally.
        with contextlib.suppress(FileNotFoundError):
            self._guard = subprocess.Popen(
                [*_GUARD, str(leader)],
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                start_new_session=True,
            )

    def interrupt(self) -> None:
        """Does what Ctrl-C does in a terminal."""
        self._signal(signal.SIGINT)

    def terminate(self) -> None:
        """Requests all processes to exit."""
        self._signal(signal.SIGTERM)

    def kill(self) -> None:
        """Kills all processes."""
        self._signal(signal.SIGKILL)

    def close(self) -> None:
        """Kills all processes, and ends the guard."""
        self.kill()
        if self._guard is not None:
            with self._guard:
                self._guard.kill()

    def local_ports(self) -> set[int]:
        """Returns the local ports of the TCP sockets of all processes."""
        if sys.platform != "linux":
            return _ports_from_lsof("-g", self._id)
        members = []
        for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))):
            with contextlib.suppress(OSError):
                members += [pid] if os.getpgid(pid) == self._id else []
        return _ports_from_proc(members)

    def _signal(self, number: signal.Signals) -> None:
        # macOS reports a group of nothing but zombies as a missing permission.
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self._id, number)


def spawn_group(
    argv: Sequence[str], env: Mapping[str, str], cwd: str | None, output: int | IO[bytes]
) -> tuple[subprocess.Popen[bytes], ProcessGroup]:
    """Starts a process without input in a new group, which Ctrl-C does not reach. Both outputs go to ``output``."""
    # The process would inherit the signals that `command_runner` has blocked, and could not be terminated.
    blocked = signal.pthread_sigmask(signal.SIG_SETMASK, ())
    try:
        process = subprocess.Popen(
            argv,
            bufsize=0,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            cwd=cwd,
            env=env,
            start_new_session=True,
        )
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, blocked)
    return process, ProcessGroup(process.pid)


def local_ports(pid: int) -> set[int]:
    """Returns the local ports of the TCP sockets of one process."""
    return _ports_from_proc([pid]) if sys.platform == "linux" else _ports_from_lsof("-p", pid)


def _ports_from_proc(pids: Sequence[int]) -> set[int]:
    """Processes and their descriptors may disappear at any moment."""
    targets = set()
    for pid in pids:
        with contextlib.suppress(OSError):
            for descriptor in os.listdir(f"/proc/{pid}/fd"):
                with contextlib.suppress(OSError):
                    targets.add(os.readlink(f"/proc/{pid}/fd/{descriptor}"))
    ports = set()
    for table in (Path("/proc/net/tcp"), Path("/proc/net/tcp6")):
        with contextlib.suppress(FileNotFoundError):
            rows = (line.split() for line in table.read_text().splitlines()[1:])
            ports |= {int(row[1].rpartition(":")[2], 16) for row in rows if f"socket:[{row[9]}]" in targets}
    return ports


def _ports_from_lsof(selector: str, id: int) -> set[int]:
    command = ["lsof", "-nP", "-a", selector, str(id), "-iTCP", "-Fn"]
    with contextlib.suppress(OSError, subprocess.TimeoutExpired):
        listed = subprocess.run(command, capture_output=True, timeout=limits.PORT_LOOKUP_SECONDS, check=False)
        return {int(port) for port in re.findall(rb":(\d+)->", listed.stdout)}
    return set()
