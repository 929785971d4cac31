"""A single broker process for measurements, and helpers that observe its process and its disk."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from signal import SIGKILL
from typing import Protocol

from kafka import KafkaConsumer, TopicPartition
from kafka.errors import KafkaError

from chronik.testing import wait_for
from tests.support.ports import free_ports
from tests.tools.parity.listeners import Listeners

START_SECONDS = 600.0
# Short retry delays, so that a start-up time does not include the client's own exponential backoff.
FAST_RETRIES = {"reconnect_backoff_ms": 10, "reconnect_backoff_max_ms": 20, "retry_backoff_ms": 10}
IDLE_SECONDS, BUSY_SECONDS_MAX, SLOW_SYNC_SECONDS = 5.0, 120.0, 0.02
CLOCK_TICKS = os.sysconf("SC_CLK_TCK")


class Broker(Protocol):
    """The interface that measurements use for a chronik or Apache Kafka process."""

    address: str
    data: Path
    listeners: Listeners

    def start(self) -> int:
        """Starts the broker and returns its process ID. The broker may not be ready for requests yet."""

    def end(self, signal: int = SIGKILL) -> None:
        """Sends the signal to the process and waits until it has exited."""


class Chronik:
    """A `chronik-server` process, optionally with a limit on its file descriptors."""

    def __init__(
        self, data: Path, descriptors: int | None = None, settings: Mapping[str, str] | None = None, *flags: str
    ) -> None:
        (self._port,) = free_ports(1)
        self.address = f"127.0.0.1:{self._port}"
        self.data = data
        self.listeners = Listeners(settings or {}, PLAINTEXT=self._port)
        self._flags = flags
        self._descriptors = descriptors
        self._process: subprocess.Popen[bytes] | None = None

    def start(self) -> int:
        program = Path(sys.executable).parent / "chronik-server"
        command = [str(program), "--data-dir", str(self.data), *self._flags]
        for name, value in self.listeners.settings.items():
            command += ["--set", f"{name}={value}"]
        if self._descriptors:
            command = ["sh", "-c", f'ulimit -n {self._descriptors} && exec "$@"', "sh", *command]
        self._process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        return self._process.pid

    def end(self, signal: int = SIGKILL) -> None:
        if self._process is not None:
            self._process.send_signal(signal)
            self._process.wait()


def wait_until_served(broker: Broker, topic: str, index: int = 0) -> None:
    """Waits until a client can fetch a nonzero end offset of the partition."""
    partition = TopicPartition(topic, index)

    def is_served() -> bool:
        try:
            consumer = KafkaConsumer(
                bootstrap_servers=broker.address, api_version=(2, 6), request_timeout_ms=2_000, **FAST_RETRIES
            )
        except KafkaError:
            return False
        try:
            return consumer.end_offsets([partition])[partition] > 0
        except (KafkaError, KeyError):
            return False
        finally:
            consumer.close()

    wait_for(is_served, START_SECONDS, f"{topic} to be served")


def evict_from_page_cache(folder: Path) -> None:
    """Evicts the files under `folder` from the OS page cache, so that they have to be read from disk again."""
    for path in folder.rglob("*"):
        if path.is_file():
            file = os.open(path, os.O_RDONLY)
            os.fsync(file)
            os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
            os.close(file)


def wait_for_idle_disk(folder: Path, seconds_min: float = 0.0) -> None:
    """Waits until fsync has been fast for `IDLE_SECONDS`, and for at least `seconds_min` in total.

    A disk can stay busy for a while after files were deleted. The wait ends after `BUSY_SECONDS_MAX` in any case.
    """
    path = folder / "quiet"
    began = idle_since = time.monotonic()
    with path.open("wb", buffering=0) as file:
        while (now := time.monotonic()) - began < BUSY_SECONDS_MAX:
            if now - idle_since >= IDLE_SECONDS and now - began >= seconds_min:
                break
            file.write(b"x")
            os.fdatasync(file.fileno())
            if time.monotonic() - now > SLOW_SYNC_SECONDS:
                idle_since = time.monotonic()
            time.sleep(SLOW_SYNC_SECONDS / 10)
    path.unlink()


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / CLOCK_TICKS


def resident_bytes(pid: int) -> int:
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")
