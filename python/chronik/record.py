"""A record of a topic."""

from __future__ import annotations

import collections
import gc
import itertools
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple

from .errors import ClusterStateError, DecodeError, InvalidValueError

_SHOWN_BYTES_MAX = 60


class _WrittenBatch(NamedTuple):
    topic: str
    partition: int
    base_offset: int
    timestamp_ms: int
    keys: Sequence[bytes | None]
    values: Sequence[bytes | None]


class _LazyFields:
    """The base of ``Record``. It fills in the fields of a record from ``records_from_columns`` on first access."""

    __slots__ = ("__weakref__", "_batch", "_decode", "_index")

    # Hidden from type checkers, which would otherwise accept any attribute of a record.
    if not TYPE_CHECKING:

        def __getattr__(self, name):
            if name not in Record.__slots__:
                raise AttributeError(f"'Record' object has no attribute {name!r}", name=name, obj=self)
            batch, index = self._batch, self._index
            fields = (batch.base_offset + index, batch.keys[index], batch.values[index], batch.timestamp_ms)
            self.__init__(*fields, topic=batch.topic, partition=batch.partition)
            return getattr(self, name)

        @property
        def __dict__(self):
            """Keeps ``vars(record)`` working despite the slots."""
            return {name: getattr(self, name) for name in Record.__slots__}


@dataclass(frozen=True, slots=True)
class Record(_LazyFields):
    """A record of a topic.

    Attributes:
        offset: The position in the partition.
        key: The key, or None.
        value: The value, or None for a tombstone.
        timestamp_ms: The timestamp, in milliseconds since the Unix epoch.
        headers: The names and values of the headers, in order. A name may occur more than once.
        leader_epoch: The epoch of the leader that appended the record; -1 in the results of ``produce`` and
            ``produce_many``. Comparisons ignore it.
        is_control: True for a transaction marker, which only ``chronik.testing.decode_records`` returns.
        topic: The name of the topic.
        partition: The number of the partition.

    Example:
        record = cluster.produce("orders", {"id": 1}, headers={"source": "web"})
        assert (record.json(), record.header("source")) == ({"id": 1}, b"web")
    """

    offset: int
    key: bytes | None
    value: bytes | None
    timestamp_ms: int
    headers: tuple[tuple[str, bytes | None], ...] = ()
    leader_epoch: int = field(default=-1, compare=False)
    is_control: bool = False
    topic: str = ""
    partition: int = -1

    @property
    def text(self) -> str | None:
        """The value decoded as UTF-8, or None for a tombstone.

        Raises:
            InvalidValueError: The value is not valid UTF-8.
        """
        try:
            return None if self.value is None else self.value.decode()
        except UnicodeDecodeError as error:
            raise self._decode_error("UTF-8", error) from None

    def json(self) -> Any:
        """Parses the value as JSON.

        Returns:
            The parsed value, or None for a tombstone.

        Raises:
            InvalidValueError: The value is not valid JSON.

        Example:
            assert [order.json()["id"] for order in cluster.records("orders")] == [1]
        """
        import json

        try:
            return None if self.value is None else json.loads(self.value)
        except ValueError as error:
            raise self._decode_error("JSON", error) from None

    def decode(self, *, key: bool = False) -> Any:
        """Decodes the value with its Avro, Protobuf or JSON schema from the cluster's Schema Registry.

        The schema's id or guid is read from the prefix or the header that Confluent's serializers write. The cluster
        must still be running.

        Args:
            key: Whether to decode the key instead.

        Returns:
            The decoded value, usually a dict, or None for a tombstone. Logical types become ``date``, ``time``,
            ``datetime``, ``Decimal`` and ``UUID``.

        Raises:
            InvalidValueError: The data has no schema id, or does not match its schema. The message names the field.
            NotFoundError: The registry has no schema with that id.
            ClusterStateError: The cluster is stopped, or has no Schema Registry.

        Example:
            assert [order.decode() for order in cluster.records("orders")] == [{"id": 1}]
        """
        part, data = ("key", self.key) if key else ("value", self.value)
        decode = getattr(self, "_decode", None)
        if decode is None:
            raise ClusterStateError(
                "this record was not returned by a cluster with a Schema Registry; create the cluster with "
                "schema_registry=True"
            )
        try:
            return None if data is None else decode(self, part, data)
        except DecodeError as error:
            position = f"offset {self.offset} of {self.topic}/{self.partition}"
            raise InvalidValueError(f"cannot decode the {part} at {position}: {error}") from None

    def header(self, name: str) -> bytes | None:
        """Looks up a header.

        Args:
            name: The name of the header. Case matters.

        Returns:
            The value of the last header with that name, as in Kafka's Java client, or None if there is none.

        Example:
            assert cluster.records("orders")[0].header("source") == b"web"
        """
        return next((value for key, value in reversed(self.headers) if key == name), None)

    def _decode_error(self, format: str, error: ValueError) -> InvalidValueError:
        value = self.value or b""
        shown = f"{value[:_SHOWN_BYTES_MAX]!r}{'...' if len(value) > _SHOWN_BYTES_MAX else ''}"
        return InvalidValueError(
            f"the value {shown} at offset {self.offset} of {self.topic}/{self.partition} is not valid {format} "
            f"({error}); use Record.value for the raw bytes"
        )


DecodeFunction = Callable[[Record, str, bytes], Any]
"""Decodes the bytes of a record's ``"key"`` or ``"value"``."""


def enable_decoding(records: list[Record], decode: DecodeFunction | None) -> list[Record]:
    """Makes ``Record.decode`` of these records call ``decode``, if there is one. Returns the records."""
    if decode is not None:
        collections.deque(map(vars(_LazyFields)["_decode"].__set__, records, itertools.repeat(decode)), maxlen=0)
    return records


def records_from_columns(
    topic: str,
    partition: int,
    base_offset: int,
    timestamp_ms: int,
    keys: Sequence[bytes | None],
    values: Sequence[bytes | None],
) -> list[Record]:
    """Returns the records of a batch that was written without headers. Their fields are filled in on first use.

    Constructing a frozen dataclass takes longer than replicating its record, and a test that seeds a topic rarely uses
    the result. The loops are ``map`` calls for the same reason.
    """
    batch = _WrittenBatch(topic, partition, base_offset, timestamp_ms, keys, values)
    # The garbage collector is paused, because these allocations would trigger several full collections, which double
    # the time and free nothing.
    was_collecting = gc.isenabled()
    try:
        gc.disable()
        records: list[Record] = list(map(object.__new__, itertools.repeat(Record, len(values))))
    finally:
        if was_collecting:
            gc.enable()
    slots = vars(_LazyFields)
    collections.deque(map(slots["_batch"].__set__, records, itertools.repeat(batch)), maxlen=0)
    collections.deque(map(slots["_index"].__set__, records, itertools.count()), maxlen=0)
    return records
