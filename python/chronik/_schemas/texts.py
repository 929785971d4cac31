"""Encodes the keys and values of a file with a schema. A file has only text, so the schema decides on their types."""

import contextlib
import functools
import json
import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from ..errors import InvalidTypeError, InvalidValueError
from .encoding import Encoded, EncodedColumn, FromJson
from .registry import Definition, format_of

_PROTOBUF_NON_TEXT_FIELD = re.compile(r"\b(?:bool|double|float|[su]?int(?:32|64)|s?fixed(?:32|64))\s+(\w+)\s*=")
# The types of Avro and JSON Schema that a cell cannot be as text, apart from logical types.
_NON_TEXT_TYPES = {"boolean", "int", "long", "float", "double", "integer", "number", "array", "map", "record", "object"}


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
        raise InvalidValueError(
            str(first_error)
            if first_error
            else f"{self._argument.format(item.line_number)} is binary, and a schema encodes only JSON or text; omit "
            "the schema to write data that is already encoded"
        )

    def _interpretations(self, item: FileText) -> Iterator[object]:
        """Yields the value as JSON, and then as a string: the key ``7`` may be a number or text."""
        if item.is_row:
            cells = json.loads(item.data).items()
            yield {
                name: _parse_cell(cell) if self._types.get(name, set()) & _NON_TEXT_TYPES else cell
                for name, cell in cells
                if cell or not self._types.get(name, set()) & (_NON_TEXT_TYPES | {"null"})
            }
        # Data in Confluent's wire format begins with a zero, and may well be valid UTF-8.
        elif not item.data.startswith(b"\0"):
            with contextlib.suppress(ValueError, RecursionError):
                yield json.loads(item.data)
            with contextlib.suppress(UnicodeDecodeError):
                yield item.data.decode()

    @functools.cached_property
    def _types(self) -> dict[str, set[str]]:
        return _field_types(self._definition)


def _parse_cell(cell: str) -> object:
    """Returns a cell as JSON if possible. Otherwise it stays text, as a date does, or is rejected by the encoder."""
    try:
        # Spreadsheets write TRUE and FALSE.
        return json.loads(cell.lower() if cell.lower() in ("true", "false") else cell)
    except ValueError, RecursionError:
        return cell


def _field_types(definition: Definition) -> dict[str, set[str]]:
    """Returns the names of the types that each top-level field allows. A field that allows text has no others."""
    if format_of(definition) == "PROTOBUF":
        return {name: {"number"} for name in _PROTOBUF_NON_TEXT_FIELD.findall(definition["schema"])}
    schema = json.loads(definition["schema"])
    if not isinstance(schema, dict):
        return {}
    if format_of(definition) == "AVRO":
        fields = {field["name"]: field["type"] for field in schema.get("fields", ())}
    else:
        fields = schema.get("properties", {})
    types = {name: set(_type_names(type)) for name, type in fields.items()}
    return {name: names - _NON_TEXT_TYPES if "string" in names else names for name, names in types.items()}


def _type_names(type: object) -> Iterator[str]:
    if isinstance(type, dict):
        yield from _type_names([type.get(keyword) for keyword in ("type", "anyOf", "oneOf")])
    elif isinstance(type, list):
        for branch in type:
            yield from _type_names(branch)
    elif isinstance(type, str):
        yield type
