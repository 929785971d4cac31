"""Keeps partitions busy with raw Produce requests, and counts every error, which a client library would retry."""

import threading
from collections import Counter, deque
from collections.abc import Mapping
from contextlib import suppress
from itertools import cycle

from chronik import ChronikError
from chronik.testing import Connection, encode_batch, wait_for

# Long enough that a request on a slow disk or link does not time out.
REQUEST_SECONDS = 120
METADATA_SECONDS = 2.0
RETRY_SECONDS = 0.1


class WriteLoad:
    """Writes to the leader of each partition, on one connection per partition, until the `with` block ends."""

    def __init__(
        self,
        addresses: Mapping[int, str],
        topic: str,
        partitions: int,
        *,
        value_bytes: int = 100,
        in_flight: int = 1,
        pause_seconds: float = 0.0,
    ) -> None:
        """Each request has one record. A writer pauses for `pause_seconds` after each response."""
        self._addresses, self._topic = addresses, topic
        self._batch = encode_batch([bytes(value_bytes)])
        self._in_flight, self._pause_seconds = in_flight, pause_seconds
        self._stop = threading.Event()
        self._connections: dict[int, Connection] = {}
        self._errors: list[Counter[str]] = [Counter() for _ in range(partitions)]
        self.acknowledged = [0] * partitions
        """The number of acknowledged records, by partition."""
        self._threads = [threading.Thread(target=self._run, args=[index], daemon=True) for index in range(partitions)]

    def __enter__(self) -> WriteLoad:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        for connection in list(self._connections.values()):
            connection.abort()
        for thread in self._threads:
            thread.join()

    @property
    def errors(self) -> Counter[str]:
        """The failed requests and connections, by their error."""
        return sum((errors.copy() for errors in self._errors), Counter())

    def wait_for_writes(self, count: int, timeout: float) -> None:
        """Waits until every partition has acknowledged `count` more records."""
        goals = [before + count for before in self.acknowledged]

        def is_reached() -> bool:
            return all(now >= goal for now, goal in zip(self.acknowledged, goals, strict=True))

        wait_for(is_reached, timeout, f"{count} more writes to every partition of {self._topic}")

    def _run(self, partition: int) -> None:
        for address in cycle(self._addresses.values()):
            if leader := self._find_leader(address, partition):
                try:
                    error = self._write_until_error(leader, partition)
                except ChronikError as exception:
                    error = type(exception).__name__
                if not self._stop.is_set():
                    self._errors[partition][error] += 1
            if self._stop.wait(RETRY_SECONDS):
                return

    def _find_leader(self, address: str, partition: int) -> str | None:
        with suppress(ChronikError), Connection(address, timeout=METADATA_SECONDS) as connection:
            for found in connection.metadata([self._topic]).topics[0].partitions:
                if found.index == partition:
                    return self._addresses.get(found.leader)
        return None

    def _write_until_error(self, leader: str, partition: int) -> str:
        options = {"partition": partition, "timeout_ms": REQUEST_SECONDS * 1_000}
        pending: deque[int] = deque()
        with Connection(leader, timeout=REQUEST_SECONDS) as connection:
            self._connections[partition] = connection
            while not self._stop.wait(self._pause_seconds):
                while len(pending) < self._in_flight:
                    pending.append(connection.start_produce(self._topic, self._batch, **options))
                if code := connection.finish_produce(pending.popleft()).error_code:
                    return f"error code {code}"
                self.acknowledged[partition] += 1
        return "stopped"
