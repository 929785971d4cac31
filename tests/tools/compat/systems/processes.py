"""Runs a system's process, and stops it together with its children."""

import os
import signal
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .pipeline import CheckError

STOP_SECONDS = 60.0


@dataclass(frozen=True)
class Process:
    popen: subprocess.Popen[bytes]
    log: Path

    def check(self) -> None:
        """Raises `CheckError` if the process has exited."""
        if (status := self.popen.poll()) is not None:
            raise CheckError(f"{self.log.stem} exited with status {status}; see {self.log}")


@contextmanager
def running(
    command: Sequence[str | Path], log: Path, stop_signal: int = signal.SIGTERM, **options: Any
) -> Iterator[Process]:
    """Runs a command in a process group of its own until the block ends. `options` are passed to `Popen`."""
    with log.open("wb") as output:
        popen = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True, **options
        )
    try:
        yield Process(popen, log)
    finally:
        try:
            popen.send_signal(stop_signal)
            with suppress(subprocess.TimeoutExpired):
                popen.wait(STOP_SECONDS)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(popen.pid, signal.SIGKILL)
            popen.wait()
