"""The reading clients of a recording.

While the workload runs, readers fetch near the end of the log, where stale reads appear. Afterwards, the final reads
scan every partition from its start, which reveals lost records.
"""

from collections.abc import Sequence

from .._common import clock
from ..errors import AddressError, ClusterTimeoutError
from ._recorded_connection import RecordedConnection, next_position
from ._workload import BACKOFF_SECONDS, READ_TIMEOUT_SECONDS, SharedState, Target, WorkloadClient
from .connection import Connection
from .responses import FetchResult

LATEST, EARLIEST = -1, -2
PROBE_BYTES = 4096
SCAN_BYTES = 1 << 16
FINAL_BYTES = 1 << 20
TAIL_WAITS_MS = (0, 20, 300)
SEEK_BACK_OFFSETS_MAX = 200
STALL_TIMEOUT_SECONDS = 60.0
FINAL_WAIT_MS = 500


class Reader(WorkloadClient):
    """Reads from one address, whether or not its node is the leader, and even while the node is isolated.

    It appears in the history as two clients: a consumer, whose fetches continue from its position, and a probe, whose
    requests are independent of each other.
    """

    def __init__(self, shared: SharedState, target: Target, seed: int) -> None:
        """Creates the reader without starting it."""
        super().__init__(shared, f"reader-{target.node}{'-pinned' if target.pinned else ''}", seed)
        self._target = target
        self._positions = dict.fromkeys(shared.partitions, -1)

    def step(self) -> None:
        """Sends one randomly chosen kind of read for a random partition."""
        partition = self.random.choice(self.shared.partitions)
        try:
            self.random.choice((self._probe_last_record, self._probe_end, self._list_offsets, self._consume))(partition)
        except AddressError, ClusterTimeoutError:
            self.disconnect(self._target)
            raise

    def _probe_last_record(self, partition: int) -> None:
        self._probe(partition, max(0, self.shared.end_offset(partition) - 1), 0)

    def _probe_end(self, partition: int) -> None:
        self._probe(partition, self.shared.end_offset(partition), self.random.choice(TAIL_WAITS_MS))

    def _probe(self, partition: int, offset: int, wait_ms: int) -> None:
        response = self._recorded_connection("-probe").fetch(
            self.shared.topic,
            offset,
            partition=partition,
            max_wait_ms=wait_ms,
            isolation=self.random.randint(0, 1),
            max_bytes=PROBE_BYTES,
        )
        self._after_fetch(partition, response)

    def _list_offsets(self, partition: int) -> None:
        timestamp = EARLIEST if self.random.random() < 0.1 else LATEST
        response = self._recorded_connection("-probe").list_offsets(
            self.shared.topic, timestamp, partition=partition, isolation=self.random.randint(0, 1)
        )
        if response.error_code == 0:
            self.shared.observe_end_offset(partition, response.offset)
        self._count_read(response.error_code)

    def _consume(self, partition: int) -> None:
        """Fetches from the current position, as a consumer does. Occasionally seeks to an offset near the end first."""
        connection = self._recorded_connection("")
        position = self._positions[partition]
        if position < 0 or self.random.random() < 0.02:
            position = max(0, self.shared.end_offset(partition) - self.random.randint(0, SEEK_BACK_OFFSETS_MAX))
            connection.assign(self.shared.topic, position, partition=partition)
            self._positions[partition] = position
        response = connection.fetch(self.shared.topic, position, partition=partition, max_bytes=SCAN_BYTES)
        self._positions[partition] = next_position(response, position)
        self._after_fetch(partition, response)

    def _recorded_connection(self, suffix: str) -> RecordedConnection:
        connection = self.connection(self._target)
        return RecordedConnection(connection, self.shared.history, self.client + suffix, self._target.node)

    def _after_fetch(self, partition: int, response: FetchResult) -> None:
        if response.error_code == 0:
            self.shared.observe_end_offset(partition, response.high_watermark)
        self._count_read(response.error_code)

    def _count_read(self, error_code: int) -> None:
        self.shared.increment(f"{'refusals' if error_code else 'reads'} at {self._target.node}")
        if error_code:
            self.back_off()


def run_final_reads(shared: SharedState, targets: Sequence[Target]) -> None:
    """Reads every replica of every partition with new clients, up to the highest end offset that a client has seen."""
    shared.history.begin("phase", client="final", args={"name": "final"}).ok()
    for target in targets:
        for partition in shared.partitions:
            _read_to_end(shared, target, partition)


def _read_to_end(shared: SharedState, target: Target, partition: int) -> None:
    client = f"final-{target.node}-{partition}"
    position, end = 0, shared.end_offset(partition)
    deadline = clock.monotonic() + STALL_TIMEOUT_SECONDS
    while position < end:
        if clock.monotonic() >= deadline:
            raise ClusterTimeoutError(
                f"node {target.node} served {shared.topic}/{partition} only up to offset {position} for "
                f"{STALL_TIMEOUT_SECONDS} s after all faults ended, although clients had seen the end offset {end}"
            )
        try:
            with Connection(target.address, timeout=READ_TIMEOUT_SECONDS, client_id=client) as plain:
                connection = RecordedConnection(plain, shared.history, client, target.node)
                connection.assign(shared.topic, position, partition=partition)
                while position < end and (reached := _fetch_next(shared, connection, partition, position)) > position:
                    # The deadline restarts after each step of progress, because a long log takes long to read.
                    position, deadline = reached, clock.monotonic() + STALL_TIMEOUT_SECONDS
                if position < end and _is_on_other_nodes(plain, shared.topic, partition, target.node):
                    return
        except AddressError, ClusterTimeoutError:
            clock.sleep(BACKOFF_SECONDS)


def _is_on_other_nodes(connection: Connection, topic: str, partition: int, node: int) -> bool:
    partitions = connection.metadata([topic]).topics[0].partitions
    return any(found.index == partition and found.replicas and node not in found.replicas for found in partitions)


def _fetch_next(shared: SharedState, connection: RecordedConnection, partition: int, position: int) -> int:
    """Fetches once and returns the new position, which is unchanged after an error."""
    response = connection.fetch(
        shared.topic, position, partition=partition, max_wait_ms=FINAL_WAIT_MS, max_bytes=FINAL_BYTES
    )
    if response.error_code:
        clock.sleep(BACKOFF_SECONDS)
        return position
    return next_position(response, position)
