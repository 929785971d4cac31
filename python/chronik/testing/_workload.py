"""The base class of the background clients of a recording, and the state that they share."""

import random
import threading
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from ..errors import AddressError, ClusterTimeoutError
from .connection import Connection
from .history import History

READ_TIMEOUT_SECONDS = 15.0
"""Longer than any read takes on a running node, so that the response is recorded even if the node was briefly
frozen.
"""
WRITE_TIMEOUT_SECONDS = 1.5
"""A writer that receives no response within this time looks up the leader again."""
BACKOFF_SECONDS = 0.01


@dataclass(frozen=True)
class Target:
    """A node and one of its addresses. Clients of a ``pinned`` address read from this node even if it is a follower."""

    node: int
    address: str
    pinned: bool = False


class SharedState:
    """The state that the clients of a recording share: targets, observed end offsets, counters and stop signals."""

    def __init__(self, history: History, targets: Sequence[Target], topic: str, partitions: int) -> None:
        """Starts with all end offsets and counters at 0."""
        self.history = history
        self.targets = tuple(targets)
        self.topic = topic
        self.partitions = range(partitions)
        self.stop_requested = threading.Event()
        self.abandoned = threading.Event()
        self._lock = threading.Lock()
        self._ends: Counter[int] = Counter()
        self._counts: Counter[str] = Counter()
        self.failures: list[str] = []

    def end_offset(self, partition: int) -> int:
        """Returns the highest end offset that any client has observed. No later read may report a lower one."""
        return self._ends[partition]

    def observe_end_offset(self, partition: int, end: int) -> None:
        """Records that a response has shown the partition to extend at least to the offset ``end``."""
        with self._lock:
            self._ends[partition] = max(self._ends[partition], end)

    def increment(self, name: str) -> None:
        """Adds 1 to a counter."""
        with self._lock:
            self._counts[name] += 1

    def counter(self, name: str) -> int:
        """Returns the value of a counter."""
        return self._counts[name]

    def report_failure(self, text: str) -> None:
        """Reports a failure that the history does not show, such as an exception in a client thread."""
        with self._lock:
            self.failures.append(text)


class WorkloadClient(threading.Thread):
    """A client thread that calls ``step`` repeatedly until the recording ends. It reconnects after a lost
    connection.
    """

    request_timeout_seconds = READ_TIMEOUT_SECONDS

    def __init__(self, shared: SharedState, name: str, seed: int) -> None:
        """Creates the client without starting it."""
        super().__init__(name=f"chronik-history-{name}", daemon=True)
        self.shared = shared
        self.client = name
        self.random = random.Random(f"{name}-{seed}")
        self._connections: dict[str, Connection] = {}
        self._connections_lock = threading.Lock()
        """Only the client's own thread sends requests, but another thread may abort the connections."""

    def run(self) -> None:
        """Calls ``step`` until the recording ends. Connection errors and timeouts are expected and do not stop it."""
        try:
            while not self.shared.stop_requested.is_set():
                try:
                    self.step()
                except AddressError, ClusterTimeoutError:
                    self.back_off()
        except Exception as error:
            # A dead client would silently weaken the check, so the recording's waits and `finish` raise this failure.
            self.shared.report_failure(f"client {self.client} failed: {error!r}")
        finally:
            self.close()

    def step(self) -> None:
        """Sends one request or a few, and records them in the history."""
        raise NotImplementedError

    def connection(self, target: Target) -> Connection:
        """Returns the connection to a target, and opens it if necessary."""
        connection = self._connections.get(target.address)
        if connection is None:
            connection = Connection(target.address, timeout=self.request_timeout_seconds, client_id=self.client)
            with self._connections_lock:
                self._connections[target.address] = connection
                if self.shared.abandoned.is_set():
                    connection.abort()
        return connection

    def disconnect(self, target: Target) -> None:
        """Closes the connection to a target, because a late response may still arrive on it."""
        with self._connections_lock:
            connection = self._connections.pop(target.address, None)
        if connection is not None:
            connection.close()

    def close(self) -> None:
        """Closes all connections."""
        with self._connections_lock:
            for connection in self._connections.values():
                connection.close()
            self._connections.clear()

    def interrupt(self) -> None:
        """Aborts the client's requests in flight from another thread. The caller must set ``abandoned`` first."""
        with self._connections_lock:
            for connection in self._connections.values():
                connection.abort()

    def back_off(self) -> None:
        """Waits briefly after a failure, unless the recording has been abandoned."""
        self.shared.abandoned.wait(BACKOFF_SECONDS)
