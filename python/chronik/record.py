"""A record of a topic."""

import collections
import itertools
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Protocol
lazy import json

from .errors import ClusterStateError, DecodeError, InvalidTypeError, InvalidValueError

_SHOWN_BYTES_MAX = 60
# The first byte of data that starts with a schema's id or guid.
_MAGIC_BYTES = (b"\x00", b"\x01")


class _RecordBase:
    """The base of ``Record``, with the slots that are not fields of the dataclass."""

    __slots__ = ("__weakref__", "_decode")

    # Hidden from type checkers, which expect `__dict__` to be writable.
    if not TYPE_CHECKING:

        @property
        def __dict__(self):
            """Keeps ``vars(record)`` working despite the slots."""
            return {name: getattr(self, name) for name in Record.__slots__}


# The extension module creates records without calling `__init__`, so add a new field to its `records.rs` too.
@dataclass(frozen=True, slots=True)
class Record(_RecordBase):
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
            InvalidValueError: The value is not valid JSON. Use :meth:`decode` for a value with a schema.

        Example:
            assert [order.json()["id"] for order in cluster.records("orders")] == [1]
        """
        try:
            return None if self.value is None else json.loads(self.value)
        except ValueError as error:
            raise self._decode_error("JSON", error) from None

    def decode(self, *, key: bool = False, context: str | None = None) -> Any:
        """Decodes the value with its Avro, Protobuf or JSON schema from the cluster's Schema Registry.

        The schema's id or guid is read from the prefix or the header that Confluent's serializers write. The cluster
        must still be running.

        Args:
            key: Whether to decode the key instead.
            context: The registry's context that the id belongs to, such as ``"team"``, or ``"."`` for the default. If
                None, it is the one whose subject ``TOPIC-value`` or ``TOPIC-key`` has the id, preferably the default.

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
        decode = decode_function_of(self)
        if decode is None:
            raise ClusterStateError(
                "this record was not returned by a cluster with a Schema Registry; create the cluster with "
                "schema_registry=True"
            )
        if not isinstance(context, str | None):
            raise InvalidTypeError(f"context={context!r} is invalid; expected a str")
        try:
            return None if data is None else decode(self, part, data, context=context)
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
        remedy = "use Record.value for the raw bytes"
        if may_have_schema(self, "value"):
            remedy = f"it seems to have a schema id, so use Record.decode(), or {remedy}"
        return InvalidValueError(
            f"the value {shown} at offset {self.offset} of {self.topic}/{self.partition} is not valid {format} "
            f"({error}); {remedy}"
        )


class DecodeFunction(Protocol):
    """Decodes the bytes of a record's ``"key"`` or ``"value"``."""

    def __call__(
        self, record: Record, part: str, data: bytes, *, retry: bool = True, context: str | None = None
    ) -> Any:
        """Without ``retry``, it fails as soon as the Schema Registry is unavailable."""


def schema_id_header(record: Record, part: str) -> bytes | None:
    """Returns the header that holds the schema id of ``part``, which is ``"key"`` or ``"value"``."""
    return record.header(f"__{part}_schema_id")


def may_have_schema(record: Record, part: str) -> bool:
    """Whether ``part`` has a schema id in a header, or begins like one in a prefix."""
    data: bytes | None = getattr(record, part)
    return data is not None and (data.startswith(_MAGIC_BYTES) or bool(schema_id_header(record, part)))


def decode_function_of(record: Record) -> DecodeFunction | None:
    """Returns the function that ``enable_decoding`` has given the record."""
    return getattr(record, "_decode", None)


def enable_decoding(records: list[Record], decode: DecodeFunction | None) -> list[Record]:
    """Makes ``Record.decode`` of these records call ``decode``, if there is one. Returns the records."""
    if decode is not None:
        collections.deque(map(vars(_RecordBase)["_decode"].__set__, records, itertools.repeat(decode)), maxlen=0)
    return records
