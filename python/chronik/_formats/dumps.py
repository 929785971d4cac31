"""Reads the JSON that other Kafka tools write for a record: ``kcat -J``, ``rpk topic consume`` and Kafbat UI.

Each reader returns the fields of ``record_json``, and raises ValueError if the input is not of its tool.
"""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

from .._kafka.protocol.messages import FieldDict
from .record_json import as_exact_bytes

_KCAT_FIELDS = {"topic", "partition", "offset", "key", "payload"}
# rpk and Kafbat UI omit the key, the value and the headers if a record has none.
_RPK_POSITION = {"topic", "partition", "offset", "timestamp"}
_RPK_FIELDS = _RPK_POSITION | {"key", "value", "value_size", "headers"}
_KAFBAT_POSITION = {"Partition", "Offset", "Timestamp"}
_KAFBAT_FIELDS = _KAFBAT_POSITION | {"Key", "Value", "Headers"}
# Kafbat UI puts an apostrophe before a CSV cell that a spreadsheet would take for a formula.
_FORMULA_GUARD = re.compile(r"\A'(?=[=+\-@\t\r])")


class Tool(NamedTuple):
    """A program whose output is a format."""

    name: str
    wrote: Callable[[FieldDict], bool]
    """Whether a JSON object has the fields that the tool writes."""
    read: Callable[[FieldDict], FieldDict]
    is_lossy: bool
    """Whether it replaces bytes that are not UTF-8 with U+FFFD."""


def recognize(fields: Any) -> str | None:
    """Returns the format of the tool that wrote a JSON object or a CSV row, or None."""
    return next((format for format, tool in TOOLS.items() if isinstance(fields, dict) and tool.wrote(fields)), None)


def record_fields(
    key: Any, value: Any, headers: Iterable[tuple[Any, Any]], partition: Any, timestamp: Any
) -> FieldDict:
    """Returns the fields of ``record_json``. A key or value that the tool has decoded is written as JSON."""
    fields = {**_data_field("key", key), **_data_field("value", value), "partition": partition}
    fields["headers"] = [{"name": name, **_data_field("value", data)} for name, data in headers]
    return fields if timestamp is None else fields | {"timestamp": timestamp}


def _data_field(name: str, data: Any) -> FieldDict:
    # `read_lines` keeps bytes that are not UTF-8 as lone surrogates.
    raw = data.encode(errors="surrogateescape") if isinstance(data, str) else as_exact_bytes(data)
    return {name: None} if raw is None else {f"{name}_base64": base64.b64encode(raw)}


def _read_kcat(fields: FieldDict) -> FieldDict:
    if "payload" not in fields:
        raise ValueError('expected an object with a "payload", as `kcat -J` prints it')
    if problem := fields.get("key_error") or fields.get("payload_error"):
        raise ValueError(f"kcat could not decode this record ({problem}); dump the topic without -s")
    headers = fields.get("headers") or []
    if isinstance(headers, dict):
        # Some builds print an object, with a list of values for each name.
        pairs = [(name, one) for name, all in headers.items() for one in (all if isinstance(all, list) else [all])]
    elif isinstance(headers, list) and len(headers) % 2 == 0:
        pairs = list(zip(headers[::2], headers[1::2], strict=True))
    else:
        raise ValueError('"headers" is invalid; expected ["name", "value", ...]')
    return record_fields(fields.get("key"), fields["payload"], pairs, fields.get("partition"), fields.get("ts"))


def _is_rpk(fields: FieldDict) -> bool:
    return _RPK_POSITION <= fields.keys() <= _RPK_FIELDS


def _read_rpk(fields: FieldDict) -> FieldDict:
    if "value_size" in fields:
        raise ValueError("the record has no value; dump the topic without --meta-only")
    # A missing value is a tombstone, which would delete its key. Only a complete record may therefore lack one.
    if not (_is_rpk(fields) or ("value" in fields and fields.keys() <= _RPK_FIELDS)):
        raise ValueError(f"expected the fields that `rpk topic consume` prints: {', '.join(sorted(_RPK_FIELDS))}")
    headers = fields.get("headers") or []
    if not isinstance(headers, list) or not all(isinstance(header, dict) and "key" in header for header in headers):
        raise ValueError('"headers" is invalid; expected [{"key": "...", "value": "..."}]')
    pairs = [(header["key"], header.get("value")) for header in headers]
    return record_fields(
        fields.get("key"), fields.get("value"), pairs, fields.get("partition"), fields.get("timestamp")
    )


def _is_kafbat(fields: FieldDict) -> bool:
    return _KAFBAT_POSITION <= fields.keys() <= _KAFBAT_FIELDS


def _read_kafbat(fields: FieldDict) -> FieldDict:
    if not (_is_kafbat(fields) or ("Value" in fields and fields.keys() <= _KAFBAT_FIELDS)):
        raise ValueError(f"expected the fields that Kafbat UI saves: {', '.join(sorted(_KAFBAT_FIELDS))}")
    headers = fields.get("Headers") or {}
    if not isinstance(headers, dict):
        raise ValueError('"Headers" is invalid; expected {"name": "value"}')
    return record_fields(
        fields.get("Key"), fields.get("Value"), headers.items(), fields.get("Partition"), fields.get("Timestamp")
    )


def from_kafbat_row(row: dict[str, str]) -> FieldDict:
    """Converts a row of Kafbat UI's CSV export to the fields of its JSON export. An empty cell is null."""
    fields: FieldDict = {name: _FORMULA_GUARD.sub("", cell) or None for name, cell in row.items()}
    for name in fields.keys() & {"Partition", "Offset", "Headers"}:
        try:
            fields[name] = json.loads(fields[name] or "null")
        except (ValueError, RecursionError):
            raise ValueError(f"the cell {name!r} is not JSON; export the records again") from None
    return fields


def in_offset_order(items: Iterable[tuple[int, Any]]) -> Iterator[tuple[int, Any]]:
    """Sorts the records of each partition in an export of Kafbat UI, which lists the newest first by default."""
    listed = list(items)
    if not all(
        isinstance(fields, dict) and type(fields.get("Partition")) is type(fields.get("Offset")) is int
        for _, fields in listed
    ):
        return iter(listed)
    by_partition: dict[int, list[tuple[int, Any]]] = {}
    for item in reversed(sorted(listed, key=lambda item: item[1]["Offset"])):  # noqa: C413  # keeps ties in order
        by_partition.setdefault(item[1]["Partition"], []).append(item)
    return (by_partition[fields["Partition"]].pop() for _, fields in listed)


TOOLS = {
    "kcat": Tool("kcat", lambda fields: fields.keys() >= _KCAT_FIELDS, _read_kcat, is_lossy=False),
    "rpk": Tool("rpk", _is_rpk, _read_rpk, is_lossy=True),
    "kafbat": Tool("Kafbat UI", _is_kafbat, _read_kafbat, is_lossy=True),
}
