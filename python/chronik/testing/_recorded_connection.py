"""Records the requests of a ``Connection``. Each call is one event, with the offsets and records of its response."""

from collections.abc import Sequence
from datetime import timedelta
from typing import Any

from .._common.durations import milliseconds
from .._kafka.protocol.messages import LATEST
from ..errors import ChronikError
from .connection import Connection
from .operation import Operation, Recorder
from .responses import FetchResult, ListOffsetsResult, ProduceResult

ACKS_ALL, ACKS_LEADER = -1, 1
API_VERSIONS_KEY, FEATURES_VERSION = 18, 3
ISOLATION_LEVELS = ("read_uncommitted", "read_committed")
INDETERMINATE_ERRORS = {7, 20}
"""The Produce errors that leave the outcome unknown: REQUEST_TIMED_OUT and NOT_ENOUGH_REPLICAS_AFTER_APPEND."""


class RecordedConnection:
    """Wraps a ``Connection`` and records its Produce, Fetch and ListOffsets requests in a history."""

    def __init__(self, connection: Connection, history: Recorder, client: str, node: int | None) -> None:
        """For internal use; call ``History.wrap``. ``node`` is the ID of the node that the connection leads to."""
        self._connection = connection
        self._history = history
        self._client = client
        self._node = node

    def __getattr__(self, name: str) -> Any:
        return getattr(self._connection, name)

    def produce(
        self,
        topic: str,
        values: Sequence[bytes],
        *,
        partition: int = 0,
        acks: int = ACKS_ALL,
        timeout_ms: int | timedelta = 10_000,
    ) -> ProduceResult:
        """Produces one batch of values. If no response arrives, the outcome is recorded as unknown."""
        args: dict[str, Any] = {"values": [as_text(value) for value in values], "acks": acks}
        if acks == ACKS_LEADER and not self._gates_leader_acks():
            args["ungated"] = True
        operation = self._begin("send", topic, partition, args)
        try:
            response = self._connection.produce(topic, values, partition=partition, acks=acks, timeout_ms=timeout_ms)
        except ChronikError:
            operation.info()
            raise
        if response.error_code == 0:
            operation.ok({"offset": response.base_offset})
        elif response.error_code in INDETERMINATE_ERRORS:
            operation.info(response.error_code)
        else:
            operation.fail(response.error_code)
        return response

    def _gates_leader_acks(self) -> bool:
        """Whether the broker's reads wait for writes with ``acks=1``. Those of Apache Kafka do not."""
        _, version_max = self._connection.api_versions()[API_VERSIONS_KEY]
        if version_max < FEATURES_VERSION:
            return False
        software = {"client_software_name": "chronik", "client_software_version": "1"}
        features = self._connection.ask("ApiVersions", FEATURES_VERSION, **software)["finalized_features"]
        return any(feature["name"] == "chronik.level" for feature in features)

    def fetch(
        self,
        topic: str,
        offset: int = 0,
        *,
        partition: int = 0,
        max_wait_ms: int | timedelta = 0,
        isolation: int = 0,
        max_bytes: int = 1 << 20,
    ) -> FetchResult:
        """Fetches one partition. A fetch without a response has observed nothing, so it is not recorded."""
        args = {"offset": offset, "isolation": ISOLATION_LEVELS[isolation], "max_wait_ms": milliseconds(max_wait_ms)}
        operation = self._begin("fetch", topic, partition, args)
        response = self._connection.fetch(
            topic, offset, partition=partition, max_wait_ms=max_wait_ms, isolation=isolation, max_bytes=max_bytes
        )
        operation.answered()
        result = _fetch_event_result(response, offset)
        if response.error_code == 0:
            operation.ok(result)
        else:
            operation.fail(response.error_code, result)
        return response

    def list_offsets(
        self, topic: str, timestamp: int = LATEST, *, partition: int = 0, isolation: int = 0
    ) -> ListOffsetsResult:
        """Looks up an offset by timestamp; -1 selects the end of the log and -2 its start."""
        args = {"timestamp": timestamp, "isolation": ISOLATION_LEVELS[isolation]}
        operation = self._begin("list", topic, partition, args)
        response = self._connection.list_offsets(topic, timestamp, partition=partition, isolation=isolation)
        if response.error_code == 0:
            operation.ok({"offset": response.offset})
        else:
            operation.fail(response.error_code)
        return response

    def assign(self, topic: str, position: int, *, partition: int = 0) -> None:
        """Records that this client now reads from ``position``. Its later fetches must continue without a gap."""
        self._begin("assign", topic, partition, {"position": position}).ok()

    def _begin(self, op: str, topic: str, partition: int, args: dict[str, Any]) -> Operation:
        return self._history.begin(op, client=self._client, key=f"{topic}/{partition}", node=self._node, args=args)


def next_position(response: FetchResult, offset: int) -> int:
    """Returns the offset to fetch next, given the response to a fetch at ``offset``."""
    return max([offset, *(record.offset + 1 for record in response.records)])


def _fetch_event_result(response: FetchResult, offset: int) -> dict[str, Any]:
    # A broker returns whole batches, so records before the requested offset are dropped, as a consumer would do.
    records = [(record.offset, as_text(record.value)) for record in response.records if record.offset >= offset]
    result: dict[str, Any] = {
        "hw": response.high_watermark,
        "lso": response.last_stable_offset,
        "log_start": response.log_start_offset,
        "records": records,
        "next": records[-1][0] + 1 if records else offset,
    }
    if response.preferred_read_replica >= 0:
        result["preferred"] = response.preferred_read_replica
    return result


def as_text(value: object) -> str:
    """Converts a record value to the text that is stored in the history. None becomes the empty string."""
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value).decode(errors="backslashreplace")
    return "" if value is None else str(value)
