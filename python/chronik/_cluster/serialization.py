"""Converts the keys, values, headers and timestamps that a test passes into the fields of a record."""

import json
import reprlib
from collections.abc import Iterable, Mapping
from datetime import date, datetime, time
from enum import Enum
from typing import TYPE_CHECKING, Any, ClassVar, Final, NewType, Protocol

from .._common import objects
from .._common.timestamps import epoch_seconds
from .._kafka.client.producer import Header
from ..errors import InvalidTypeError, InvalidValueError
from ..record import Record
from . import options

if TYPE_CHECKING:
    from decimal import Decimal
    from uuid import UUID
else:
    # Only their names are needed here, and importing the modules would slow down every start.
    Decimal, UUID = NewType("Decimal", object), NewType("UUID", object)


class Dataclass(Protocol):
    """An instance of any dataclass."""

    __dataclass_fields__: ClassVar[dict[str, Any]]


class PydanticModel(Protocol):
    """An instance of a model of pydantic 1 or 2."""

    def dict(self) -> Any:
        """Returns the fields."""


# A TypedDict is a Mapping for type checkers, but not a dict.
_Plain = bytes | bytearray | memoryview | str | int | float | Mapping[Any, Any] | list[Any] | None
Data = _Plain | UUID | datetime | date | time | Decimal | Enum | Dataclass | PydanticModel
"""A key, a value or the value of a header."""
Headers = Mapping[str, Data] | Iterable[tuple[str, Data]]

_EXPECTED: Final = (
    "expected bytes, str, None, a UUID, a datetime, or a dict, list, number, dataclass or pydantic model to write as "
    "JSON"
)
_JSON_TYPES: Final = (str, dict, list, int, float)
_TIMESTAMP_MS_MAX: Final = (1 << 63) - 1
_to_json: Final = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode


def to_bytes(argument: str, data: object) -> bytes | None:
    """Returns bytes and None unchanged, text as UTF-8, and anything else as JSON.

    A UUID, a date and any other object whose JSON is a string is written as that text, without quotes.
    """
    if data is None or type(data) is bytes:
        return data
    if isinstance(data, bytes | bytearray | memoryview):
        return bytes(data)
    try:
        plain = data if isinstance(data, (*_JSON_TYPES, tuple)) else objects.for_json(data)
        if isinstance(plain, _JSON_TYPES):
            return _to_text(plain).encode()
    except (TypeError, ValueError, RecursionError) as error:
        kind = InvalidTypeError if isinstance(error, TypeError) else InvalidValueError
        remedy = "serialize it yourself and pass bytes"
        raise kind(f"cannot serialize {argument}={reprlib.repr(data)}: {error}; {remedy}") from None
    raise InvalidTypeError(f"cannot serialize {argument}={reprlib.repr(data)} ({type(data).__name__}); {_EXPECTED}")


def _to_text(data: object) -> str:
    try:
        return data if isinstance(data, str) else _to_json(data)
    except TypeError:
        # Converting only now keeps plain dicts, the usual case, fast.
        return _to_json(objects.for_json(data))


def all_to_bytes(argument: str, items: list[Any]) -> list[bytes | None]:
    """Applies ``to_bytes`` to each item. ``argument`` has a ``{}`` for the index of an item that is rejected."""
    if set(map(type, items)) <= {bytes, type(None)}:
        return items
    converted: list[bytes | None] = []
    try:
        for item in items:
            converted.append(to_bytes(argument, item))
    except (InvalidTypeError, InvalidValueError) as error:
        raise type(error)(str(error).replace(argument, argument.format(len(converted)), 1)) from None
    return converted


def to_list(argument: str, items: object) -> list[Any]:
    """Returns the items of an iterable as a list. Rejects a str, bytes or a dict, which is probably a single value."""
    if isinstance(items, str | bytes | bytearray | memoryview | Mapping) or not isinstance(items, Iterable):
        remedy = "put it in a list" if isinstance(items, Record) else "use produce() to write a single record"
        raise InvalidTypeError(f"{argument}={reprlib.repr(items)} is not a list of values; {remedy}")
    return list(items)


def split_records(items: list[Any]) -> tuple[list[Any], list[Any], list[list[Header]]]:
    """Returns the keys, the values and the headers of items, each of which is a ``Record`` or only a value.

    Without any ``Record``, the lists of keys and headers are empty, which avoids a Python loop over the items.
    """
    if not any(issubclass(kind, Record) for kind in set(map(type, items))):
        return [], items, []
    records = [item if isinstance(item, Record) else Record(-1, None, item, -1) for item in items]
    headers = [to_headers(record.headers) for record in records]
    return [record.key for record in records], [record.value for record in records], headers


def to_headers(headers: object) -> list[Header]:
    """Converts a mapping or an iterable of ``(name, value)`` pairs to record headers."""
    if headers is None:
        return []
    pairs = headers.items() if isinstance(headers, Mapping) else headers
    if isinstance(pairs, Iterable) and not isinstance(pairs, str | bytes):
        pairs = list(pairs)
        if all(isinstance(pair, tuple | list) and len(pair) == 2 and isinstance(pair[0], str) for pair in pairs):
            for name, _ in pairs:
                to_bytes("header name", name)
            return [(name, to_bytes(f"headers[{name!r}]", value)) for name, value in pairs]
    raise InvalidTypeError(
        f"headers={reprlib.repr(headers)} is invalid; expected a dict or a list of (name, value) pairs, with str names"
    )


def to_timestamp_ms(timestamp: object) -> int:
    """Returns milliseconds since the Unix epoch. A naive datetime is local time."""
    if isinstance(timestamp, datetime):
        timestamp = round(epoch_seconds(timestamp) * 1000)
    elif isinstance(timestamp, bool) or not isinstance(timestamp, int):
        raise InvalidTypeError(
            f"timestamp={timestamp!r} is invalid; expected a datetime, or an int of milliseconds since the Unix epoch"
        )
    return options.integer("timestamp", timestamp, 0, _TIMESTAMP_MS_MAX)
