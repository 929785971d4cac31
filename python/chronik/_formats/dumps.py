"""Recognizes and reads dumps: files that give the key, the headers and the position of each record with its value.

Each reader returns the fields of ``record_json``, and raises ValueError if the input is not of its tool.
"""

import contextlib
import itertools
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

from .._kafka.protocol.messages import FieldDict
from . import consoles, limits, record_json
from .documents import read_documents
from .lines import Line, LineError
from .record_json import header_pairs, record_fields
from .tables import read_rows

_KCAT_FIELDS = {"topic", "partition", "offset", "key", "payload"}
# rpk omits the key, the value and the headers if a record has none.
_RPK_POSITION = {"topic", "partition", "offset", "timestamp"}
_RPK_FIELDS = _RPK_POSITION | {"key", "value", "value_size", "headers"}
_SYNTAX_REMEDY = "correct it, or dump the records again"

_Items = Iterator[tuple[int, FieldDict]]


class Tool(NamedTuple):
    """A program whose output is a format."""

    name: str
    wrote: Callable[[FieldDict], bool]
    """Whether a JSON object, or the header row of a table, has the fields that the tool writes."""
    read: Callable[[FieldDict], FieldDict | None]
    """Returns None for an object that is not a record."""
    from_row: Callable[[dict[str, str]], FieldDict] | None = None
    """Converts a CSV row to the input of ``read``, if the format includes CSV."""
    is_detected: bool = False
    """Whether its fields are so distinctive that they cannot be the values of an application."""
    is_lossy: bool = False
    """Whether it replaces bytes that are not UTF-8 with U+FFFD."""
    is_unordered: bool = False
    """Whether it can list the newest record first, so that a value would undo the tombstone that followed it."""


def recognize(fields: Any) -> str | None:
    """Returns the format of the tool that wrote a JSON object or a header row, or None."""
    if not isinstance(fields, dict):
        return None
    # The cells of a table are text, and only some tools write tables.
    is_table = all(isinstance(value, str) for value in fields.values())
    candidates = (format for format, tool in TOOLS.items() if tool.from_row or not is_table)
    return next((format for format in candidates if TOOLS[format].wrote(fields)), None)


def guess_format(fields: Any) -> str | None:
    """Returns a format that reads a JSON object or a header row as a record, or None if it does not look like one."""
    if found := recognize(fields):
        return found
    if not isinstance(fields, dict) or not record_json.looks_like_record(fields):
        return None
    # Not every export of Confluent has a field that identifies it. Its format sorts the records and decodes raw data.
    with contextlib.suppress(ValueError, RecursionError):
        consoles.read_confluent(fields)
        return "confluent"
    return "records"


def unwrap(document: Any) -> list[Any]:
    """Returns the records in an object that holds a list of them, such as ``{"records": [...]}``, or else the value."""
    if isinstance(document, dict):
        for name, member in document.items():
            is_list = isinstance(member, list) and member and name.lower() != "headers"
            if is_list and guess_format(member[0]) and not guess_format(document):
                return list(member)
    return [document]


def read_dump(
    format: str, first: Line, others: Iterator[Line], delimiter: str | None, warn: Callable[[str], None]
) -> _Items:
    """Yields the line number and the fields of each record of a dump."""
    tool, lines = TOOLS[format], itertools.chain([first], others)
    objects: Iterable[tuple[int, Any]]
    if tool.from_row and not first[1].lstrip().startswith(("{", "[", "%")):
        is_redpanda = format == "redpanda-console"
        rows = (
            consoles.read_redpanda_rows(lines, delimiter, warn)
            if is_redpanda
            else read_rows(lines, delimiter, None, warn)
        )
        objects = _convert(format, tool.from_row, _require_value_column(first, rows))
    else:
        # The notices of kcat and the log lines of librdkafka begin with %, and `2>&1` mixes them with the records.
        documents = read_documents((line for line in lines if line[1][:1] != "%"), _SYNTAX_REMEDY)
        responses = record_json.unwrap if format == "records" else lambda value: [value]
        objects = (
            (number, fields) for number, value, _ in documents for one in responses(value) for fields in unwrap(one)
        )
    items = _convert(format, tool.read, objects)
    return _in_offset_order(items) if tool.is_unordered else items


def _require_value_column(first: Line, rows: Iterator[tuple[int, dict[str, str]]]) -> _Items:
    """Rejects a single line of other text, which would otherwise be taken for the header row of an empty table."""
    if (row := next(rows, None)) is None and "value" not in first[1].lower():
        raise LineError(
            first[0], 'expected JSON, or CSV with a column "value"; use --format lines if the file is not a dump'
        )
    return itertools.chain([row] if row else [], rows)


def _convert(format: str, convert: Callable[[Any], FieldDict | None], items: Iterable[tuple[int, Any]]) -> _Items:
    for line_number, item in items:
        try:
            if not isinstance(item, dict):
                raise ValueError(f"expected a JSON object for each record, as {TOOLS[format].name} writes it")
            converted = convert(item)
        except ValueError as error:
            raise LineError(line_number, explain(error, item, format)) from None
        except RecursionError:
            raise LineError(line_number, "the JSON is nested too deeply; pass it as a string") from None
        if converted is not None:
            yield line_number, converted


def explain(error: ValueError, fields: Any, format: str) -> str:
    """Returns why an object is invalid. If another tool wrote it, the remedy is the format of that tool."""
    found = recognize(fields)
    return str(error) if found is None or found == format else _other_format(found)


def _other_format(format: str) -> str:
    return f"this looks like a dump of {TOOLS[format].name}; use --format {format}"


def _read_records(fields: FieldDict) -> FieldDict | None:
    # Only its headers distinguish a record of rpk, whose format also reads its tombstones.
    if isinstance(fields.get("headers"), list) and fields["headers"] and recognize(fields) == "rpk":
        raise ValueError(_other_format("rpk"))
    if record_json.has_other_names(fields) and not recognize(fields):
        return record_json.with_own_names(fields)
    return record_json.from_web_ui(fields)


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
    pairs = header_pairs(fields.get("headers"))
    return record_fields(
        fields.get("key"), fields.get("value"), pairs, fields.get("partition"), fields.get("timestamp")
    )


def _in_offset_order(items: _Items) -> _Items:
    """Sorts the records of each partition. A file beyond ``SORTED_BYTES_MAX`` is sorted in parts of that size."""
    last_offsets: dict[int, int] = {}
    while part := _next_part(items):
        if not all(type(fields["partition"]) is type(fields["offset"]) is int for _, fields in part):
            yield from part
            continue
        by_partition: dict[int, list[tuple[int, FieldDict]]] = {}
        for item in reversed(sorted(part, key=lambda item: item[1]["offset"])):  # noqa: C413  # keeps ties in order
            by_partition.setdefault(item[1]["partition"], []).append(item)
        for partition in [fields["partition"] for _, fields in part]:
            line_number, fields = by_partition[partition].pop()
            if fields["offset"] < last_offsets.get(partition, fields["offset"]):
                raise LineError(
                    line_number,
                    f"offset {fields['offset']} follows offset {last_offsets[partition]}, and the file is too large to "
                    "be sorted; export the oldest records first",
                )
            last_offsets[partition] = fields["offset"]
            yield line_number, fields


def _next_part(items: _Items) -> list[tuple[int, FieldDict]]:
    part, size = [], 0
    while size < limits.SORTED_BYTES_MAX and (item := next(items, None)):
        part.append(item)
        size += len(repr(item))
    return part


def _from_records_row(row: dict[str, str]) -> FieldDict:
    # In lower case, the columns of Kafbat UI would be accepted, but its rows would not be sorted.
    if found := recognize(row):
        raise ValueError(_other_format(found))
    fields = {name.lower(): cell for name, cell in consoles.from_row(row).items()}
    return record_json.with_own_names(fields) if record_json.looks_like_record(fields) else fields


_CONSOLE: dict[str, Any] = {"is_lossy": True, "is_unordered": True}
# An earlier entry takes precedence in `recognize`.
TOOLS = {
    "records": Tool("chronik", record_json.is_own, _read_records, _from_records_row, is_detected=True),
    "kcat": Tool("kcat", lambda fields: fields.keys() >= _KCAT_FIELDS, _read_kcat),
    "rpk": Tool("rpk", _is_rpk, _read_rpk, is_lossy=True),
    "kafbat": Tool("Kafbat UI", consoles.is_kafbat, consoles.read_kafbat, consoles.from_kafbat_row, **_CONSOLE),
    "redpanda-console": Tool(
        "Redpanda Console",
        consoles.is_redpanda,
        consoles.read_redpanda,
        consoles.from_redpanda_row,
        is_detected=True,
        **_CONSOLE,
    ),
    "confluent": Tool(
        "Confluent Cloud or Control Center",
        consoles.is_confluent,
        consoles.read_confluent,
        consoles.from_confluent_row,
        is_detected=True,
        **_CONSOLE,
    ),
    "akhq": Tool("AKHQ", consoles.is_akhq, consoles.read_akhq, is_detected=True, **_CONSOLE),
}
