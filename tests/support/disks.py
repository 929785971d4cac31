"""Slow and hanging disks for server processes, on Linux. `disk_launcher.py` has the mechanism."""

import math
import subprocess
import sys
import tempfile
from collections.abc import Collection
from functools import cache
from pathlib import Path

from tests.support import disk_launcher
from tests.support.disk_launcher import DELAYS, OPERATIONS, READ, SYNC, WRITE
from tests.support.servers import Server

__all__ = ["NO_DISK_FAULTS", "READ", "SYNC", "WRITE", "Disk", "can_delay_disks"]

NO_DISK_FAULTS = "delaying disk operations needs seccomp notifications (Linux 5.5 on x86_64 or aarch64)"


class Disk:
    """Delays the disk operations of one server. The delays stay in effect when the server restarts."""

    def __init__(self, server: Server, operations: Collection[str]) -> None:
        """Prepares a server that has not started yet.

        Only the given `operations` can be delayed. Each of them costs two context switches even without a delay.
        """
        self._file = server.data.with_suffix(".delays")
        self._seconds = dict.fromkeys(operations, 0.0)
        server.command = [*_prepare_launcher(self._file, operations), *server.command]

    def delay(self, operation: str, seconds: float) -> None:
        """Adds `seconds` to each such operation. While reads are delayed, all of them miss the page cache."""
        assert operation in self._seconds, f"the disk was not prepared for delays of {operation!r}"
        self._seconds[operation] = seconds
        # The file must not be truncated, because the supervisor has mapped it.
        with self._file.open("r+b") as file:
            file.write(DELAYS.pack(*(self._seconds.get(name, 0.0) for name in OPERATIONS)))

    def stall(self, operation: str) -> None:
        """Makes each such operation hang until `recover`."""
        self.delay(operation, math.inf)

    def recover(self) -> None:
        """Removes all delays, which also resumes the operations that hang."""
        for operation in self._seconds:
            self.delay(operation, 0.0)


@cache
def can_delay_disks() -> bool:
    """Whether this system supports `Disk`. Emulators and some container runtimes do not."""
    if sys.platform != "linux":
        return False
    with tempfile.TemporaryDirectory() as folder:
        command = [*_prepare_launcher(Path(folder, "delays"), OPERATIONS), sys.executable, "-S", "-c", ""]
        return subprocess.run(command, capture_output=True, timeout=Server.timeout, check=False).returncode == 0


def _prepare_launcher(delays: Path, operations: Collection[str]) -> list[str | Path]:
    """Creates the file of delays, and returns the start of a command that obeys it."""
    delays.write_bytes(bytes(DELAYS.size))
    return [sys.executable, "-I", "-S", disk_launcher.__file__, delays, ",".join(operations)]
