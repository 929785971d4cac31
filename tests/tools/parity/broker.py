"""A raw connection to one broker. Scenarios use it to send any request in any version, without a client's retries."""

import itertools
import socket
import struct
import uuid
from collections.abc import Mapping
from types import TracebackType
from typing import Any

from kafka.errors import for_code
from kafka.protocol.admin import CreateTopicsRequest, DescribeGroupsRequest
from kafka.protocol.api_message import ApiMessage
from kafka.protocol.consumer import ListOffsetsRequest
from kafka.protocol.metadata import FindCoordinatorRequest, MetadataRequest
from kafka.protocol.producer import InitProducerIdRequest

from chronik.testing import wait_for

RESPONSE_TIMEOUT_SECONDS = 20.0
READY_SECONDS = 20.0
ZERO_UUID = "AAAAAAAAAAAAAAAAAAAAAA"
# The highest version that Apache Kafka 4.4 supports, for requests of which kafka-python has a newer one.
MAX_VERSION_OVERRIDES = {"InitProducerIdRequest": 5}


class Broker:
    """A connection that reconnects after the broker closes it, with helpers that create uniquely named topics."""

    _numbers = itertools.count()

    def __init__(self, address: str, client: str = "parity") -> None:
        self.address, self.client = address, client
        self._run = uuid.uuid4().hex[:6]
        self._socket: socket.socket | None = None

    def __enter__(self) -> Broker:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def ask(self, kind: type[ApiMessage], version: int | None = None, **fields: Any) -> Any:
        """Sends a request and returns the response. Nested structures are passed as dicts.

        Raises ConnectionError if the broker closes the connection.
        """
        if version is None:
            version = MAX_VERSION_OVERRIDES.get(kind.__name__, kind.max_version)
        request = build_message(kind, version, fields)
        request.with_header(correlation_id=next(self._numbers), client_id=self.client)
        data = self.exchange(request.encode(header=True, framed=True))
        return request.header.get_response_class().decode(data, header=True)

    def exchange(self, frame: bytes) -> bytes:
        """Sends a frame and returns the response frame without its length prefix."""
        try:
            self.send(frame)
            return self._read_exactly(struct.unpack(">i", self._read_exactly(4))[0])
        except OSError:
            self.close()
            raise

    def send(self, data: bytes) -> None:
        if self._socket is None:
            host, port = self.address.split(":")
            self._socket = socket.create_connection((host, int(port)), timeout=RESPONSE_TIMEOUT_SECONDS)
            self.on_connect()
        self._socket.sendall(data)

    def on_connect(self) -> None:
        """Called on every new connection before the first request. Subclasses authenticate here."""

    def is_connected(self) -> bool:
        """Whether a socket is open. A close by the broker is detected only by the next read or write."""
        return self._socket is not None

    def _read_exactly(self, length: int) -> bytes:
        assert self._socket is not None
        data = b""
        while len(data) < length:
            more = self._socket.recv(length - len(data))
            if not more:
                raise ConnectionResetError("closed by the broker")
            data += more
        return data

    def is_dropped_within(self, seconds: float) -> bool:
        """Whether the broker closes the idle connection within `seconds`. The socket is closed in either case."""
        assert self._socket is not None
        self._socket.settimeout(seconds)
        try:
            return self._socket.recv(1) == b""
        except TimeoutError:
            return False
        except ConnectionError:
            return True
        finally:
            self.close()

    def unique_name(self, prefix: str = "parity") -> str:
        """Returns a name that no other scenario uses."""
        return f"{prefix}-{self._run}-{next(self._numbers):05}"

    def try_create_topic(self, name: str, configs: Mapping[str, str] | None = None, **fields: Any) -> Any:
        """Sends CreateTopics and returns the topic's result, which may be an error."""
        topic = {"name": name, "num_partitions": 1, "replication_factor": 1, "assignments": []} | fields
        topic["configs"] = [{"name": key, "value": value} for key, value in (configs or {}).items()]
        return self.ask(CreateTopicsRequest, topics=[topic], timeout_ms=10_000).topics[0]

    def create_topic(
        self, configs: Mapping[str, str] | None = None, partitions: int = 1, name: str | None = None
    ) -> str:
        """Creates a topic, waits until all of its partitions have a leader, and returns its name."""
        name = name or self.unique_name()
        result = self.try_create_topic(name, configs, num_partitions=partitions)
        assert result.error_code == 0, f"{error_name(result)}: {result.error_message}"
        partition_entries = [{"partition_index": number, "timestamp": -1} for number in range(partitions)]

        def has_leaders() -> bool:
            response = self.ask(
                ListOffsetsRequest, 7, replica_id=-1, topics=[{"name": name, "partitions": partition_entries}]
            )
            return all(partition.error_code == 0 for partition in response.topics[0].partitions)

        wait_for(has_leaders, READY_SECONDS, f"leaders of {name}")
        return name

    def wait_for_metadata(self) -> None:
        """Waits until the broker has applied every metadata change that was acknowledged so far.

        Kafka's controller acknowledges a change before the brokers apply it, but they apply changes in order. A broker
        that serves a new topic has therefore seen all earlier changes. The second topic ensures that the broker has
        also finished applying the update that contained the first.
        """
        for _ in range(2):
            self.create_topic()

    def topic_id(self, name: str) -> uuid.UUID:
        return self.ask(MetadataRequest, topics=[{"name": name, "topic_id": None}]).topics[0].topic_id


def wait_for_coordinators(address: str) -> None:
    """Waits until the group, transaction and share coordinators of a new broker are available.

    A broker creates their internal topics on first use and returns errors until the topics are ready.
    """
    keys = {0: "group", 1: "transaction", 2: f"group:{ZERO_UUID}:0"}

    def are_available() -> bool:
        for key_type, key in keys.items():
            lookup = broker.ask(FindCoordinatorRequest, key_type=key_type, coordinator_keys=[key])
            if lookup.coordinators[0].error_code != 0:
                return False
        responses = [
            broker.ask(InitProducerIdRequest, transactional_id=None, transaction_timeout_ms=1000),
            broker.ask(InitProducerIdRequest, transactional_id="first", transaction_timeout_ms=1000),
            broker.ask(DescribeGroupsRequest, 5, groups=["group"]).groups[0],
        ]
        return all(response.error_code == 0 for response in responses)

    with Broker(address) as broker:
        wait_for(are_available, READY_SECONDS, "the coordinators")


def build_message(kind: Any, version: int, values: Mapping[str, Any]) -> Any:
    """Builds a message or a nested structure from dicts."""
    arguments = {}
    for name, value in values.items():
        field = kind.fields[name]
        if value is not None and field.is_struct_array():
            arguments[name] = [build_message(field.data_class, version, item) for item in value]
        elif value is not None and field.is_struct():
            arguments[name] = build_message(field.data_class, version, value)
        else:
            arguments[name] = value
    return kind(version=version, **arguments)


def fields_for_version(kind: Any, version: int, values: Mapping[str, Any]) -> dict[str, Any]:
    """Returns `values` without the fields that this version of the message lacks, also in nested arrays."""
    kept = {}
    for name, field in kind.fields.items():
        if name in values and field.for_version_q(version):
            value = values[name]
            is_struct_array = value is not None and field.is_struct_array()
            kept[name] = (
                [fields_for_version(field.data_class, version, part) for part in value] if is_struct_array else value
            )
    return kept


def error_name(response: Any) -> str:
    """Returns the error name for a response or for a numeric error code."""
    number = response if isinstance(response, int) else response.error_code
    if number == 0:
        return "NONE"
    name = for_code(number).message
    return name if name != "UNKNOWN" or number == -1 else f"error {number}"
