"""Encodes the keys and values of a file with a schema. A file has only text, so the schema decides on their types."""

import contextlib
import functools
import json
import re
from collections.abc import Iterator
from datetime import datetime
from typing import Any, NamedTuple, cast

from ..errors import InvalidTypeError, InvalidValueError
from .encoding import Encoded, EncodedColumn, FromJson
from .registry import Definition, format_of

_PROTOBUF_FIELD = re.compile(r"\b(\w+)\s+(\w+)\s*=")
# The types of Protobuf that are not text, and their names in Avro.
_PROTOBUF_TYPES = {"bool": "boolean", "float": "float", "double": "double", "Timestamp": "timestamp"} | {
    f"{kind}{bits}": "long" for kind in ("int", "sint", "uint", "fixed", "sfixed") for bits in (32, 64)
}
_INTEGER_TYPES = {"int", "long", "integer"}
_FRACTION_TYPES = {"float", "double", "number", "decimal"}
_NON_TEXT_TYPES = _INTEGER_TYPES | _FRACTION_TYPES | {"boolean", "timestamp", "array", "map", "record", "object"}
_DECIMAL_COMMA = re.compile(r"-?\d+,\d+(?:[eE][+-]?\d+)?")
# The separator of such a number could also be one of thousands.
_THREE_DECIMALS = re.compile(r"-?[1-9]\d{0,2}[.,]\d{3}")
# `datetime.fromisoformat` alone would drop nanoseconds, and would read the offset in `2026-03-01+01:00` as a time.
_TIMESTAMP = re.compile(r"[\d-]{8,10}([T ][\d:]+([.,]\d{1,6})?( ?[Z+-].*)?)?")


class FileText(NamedTuple):
    """A key or value from a file."""

    line_number: int
    data: bytes
    is_row: bool
    """Whether ``data`` is a JSON object with the cells of a CSV row."""


class TextColumn(EncodedColumn):
    """Keys or values that are ``FileText``. The ``{}`` of ``argument`` stands for the line number."""

    def _encode(self, item: Any, index: int) -> Encoded:
        first_error = None
        for value in self._interpretations(item):
            try:
                return super()._encode(FromJson(value), item.line_number)
            except (InvalidTypeError, InvalidValueError) as error:
                first_error = first_error or error
        if first_error:
            raise InvalidValueError(str(first_error))
        raise self._error(
            item,
            "is binary, and a schema encodes only JSON or text; omit the schema to write data that is already encoded",
        )

    def _interpretations(self, item: FileText) -> Iterator[object]:
        """Yields the value as JSON, and then as a string: the key ``7`` may be a number or text."""
        if item.is_row:
            yield self._typed_row(item)
        # Data in Confluent's wire format begins with a zero, and may well be valid UTF-8.
        elif not item.data.startswith(b"\0"):
            with contextlib.suppress(ValueError, RecursionError):
                yield json.loads(item.data)
            with contextlib.suppress(UnicodeDecodeError):
                yield item.data.decode()

    def _typed_row(self, item: FileText) -> dict[str, object]:
        cells, row = json.loads(item.data), {}
        for column, name in self._field_names.items():
            cell, types = cells[column], self._types.get(name, set())
            if (
                types & _FRACTION_TYPES
                and _THREE_DECIMALS.fullmatch(cell)
                and ("," in cell) != self._has_decimal_commas
            ):
                raise self._error(
                    item,
                    f"has the ambiguous number {cell!r} in the column {column!r}; write {re.sub('[.,]', '', cell)} "
                    f"if the separator is one of thousands, or else {cell}0",
                )
            if cell or not types & (_NON_TEXT_TYPES | {"null"}):
                row[name] = _parse_cell(cell, types)
        return row

    @functools.cached_property
    def _types(self) -> dict[str, set[str]]:
        return _field_types(self._definition)

    @functools.cached_property
    def _field_names(self) -> dict[str, str]:
        """The field of each column. A column that has no field of its exact name may have one in another case."""
        first = cast(FileText, self._items[0])
        names = {column: column for column in json.loads(first.data)}
        if "" in names and format_of(self._definition) != "JSON":
            raise self._error(
                first, "has a column without a name; name it, or write the file without an index, as with index=False"
            )
        for column in [column for column in names if column not in self._types]:
            matches = [name for name in self._types if name.lower() == column.lower() and name not in names.values()]
            if len(matches) > 1:
                fields = " or ".join(map(repr, matches))
                raise self._error(first, f"has the column {column!r}, which could be the field {fields}; rename it")
            names[column] = matches[0] if matches else column
        return names

    @functools.cached_property
    def _has_decimal_commas(self) -> bool:
        """Whether any number in the file has a comma that cannot separate thousands."""
        columns = [
            column for column, name in self._field_names.items() if self._types.get(name, set()) & _FRACTION_TYPES
        ]
        items = cast(list[FileText], self._items)
        cells = (row[column] for row in (json.loads(item.data) for item in items) for column in columns)
        return any(_DECIMAL_COMMA.fullmatch(cell) and not _THREE_DECIMALS.fullmatch(cell) for cell in cells)

    def _error(self, item: FileText, cause: str) -> InvalidValueError:
        return InvalidValueError(f"{self._argument.format(item.line_number)} {cause}")


def _parse_cell(cell: str, types: set[str]) -> object:
    """Returns a cell as JSON if possible. Otherwise it stays text, as a date does, or is rejected by the encoder."""
    if types & _FRACTION_TYPES:
        cell = cell.replace(",", ".") if _DECIMAL_COMMA.fullmatch(cell) else cell
    elif types & _INTEGER_TYPES:
        # pandas writes the integers of a column that has missing values as floats.
        cell = re.sub(r"^(-?\d+)[.,]0$", r"\1", cell)
    # A decimal stays text, because a float would round it.
    if "decimal" in types or not types & _NON_TEXT_TYPES:
        return cell
    with contextlib.suppress(ValueError, RecursionError):
        # Spreadsheets write TRUE and FALSE.
        return json.loads(cell.lower() if cell.lower() in ("true", "false") else cell)
    # The encoder reads only one form of ISO 8601.
    if "timestamp" in types and _TIMESTAMP.fullmatch(cell):
        with contextlib.suppress(ValueError):
            return datetime.fromisoformat(cell).isoformat()
    return cell


def _field_types(definition: Definition) -> dict[str, set[str]]:
    """Returns the names of the types that each top-level field allows. A field that allows text has no others."""
    types: dict[str, set[str]] = {}
    if format_of(definition) == "PROTOBUF":
        # This also finds the fields of other messages, so a name can have several types.
        for type, name in _PROTOBUF_FIELD.findall(definition["schema"]):
            types.setdefault(name, set()).update({_PROTOBUF_TYPES[type], "null"} if type in _PROTOBUF_TYPES else {type})
    elif isinstance(schema := json.loads(definition["schema"]), dict):
        if format_of(definition) == "AVRO":
            fields = {field["name"]: field["type"] for field in schema.get("fields", ())}
        else:
            fields = schema.get("properties", {})
        types = {name: set(_type_names(type)) for name, type in fields.items()}
    return {name: names - _NON_TEXT_TYPES if "string" in names else names for name, names in types.items()}


def _type_names(type: object) -> Iterator[str]:
    if isinstance(type, dict):
        yield from _type_names([type.get(keyword) for keyword in ("type", "logicalType", "anyOf", "oneOf")])
    elif isinstance(type, list):
        for branch in type:
            yield from _type_names(branch)
    elif isinstance(type, str):
        yield "timestamp" if "timestamp-" in type else type
