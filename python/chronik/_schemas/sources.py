"""Reads the source of a schema, and detects its format."""

import io
import json
import os
import re
import reprlib
from pathlib import Path
from typing import Any, Final

from .._common.encodings import encoding_of
from ..errors import InvalidValueError, SystemRefusedError
from ..schema import Schema, SchemaLike

_FORMATS_BY_SUFFIX: Final = {".avsc": "avro", ".proto": "protobuf"}
_AVRO_TYPES: Final = ("record", "error", "enum", "fixed", "map", "int", "long", "float", "double", "bytes")
_SHARED_TYPES: Final = ("string", "boolean", "null", "array")
_AVRO_KEYS: Final = {"type", "items", "logicalType", "doc", "default", "avro.java.string"}


def to_schema(schema: SchemaLike) -> Schema:
    """Interprets a ``schema`` argument. A str is a subject unless it has a character that schema text needs."""
    if isinstance(schema, Schema):
        return schema
    if isinstance(schema, str) and re.fullmatch(r'[^{\[";\n]+', schema):
        return Schema(subject=schema)
    return Schema(schema)


def read_definition(source: object, format: str | None) -> dict[str, Any]:
    """Returns the ``schema`` and ``schemaType`` of text, a JSON value or a file."""
    try:
        if isinstance(source, os.PathLike):
            data = Path(source).read_bytes()
            text = io.TextIOWrapper(io.BytesIO(data), encoding_of(data)).read()
            format = format or _FORMATS_BY_SUFFIX.get(Path(source).suffix)
        else:
            text = source if isinstance(source, str) else json.dumps(source)
        text.encode()
    except OSError as error:
        raise SystemRefusedError(f"cannot read the schema {source}: {error.strerror}; check the path") from None
    except (TypeError, ValueError, RecursionError) as error:
        raise InvalidValueError(f"the schema {reprlib.repr(source)} is not UTF-8 text or JSON: {error}") from None
    return {"schema": text, "schemaType": (format or _detect_format(text)).upper()}


def _detect_format(text: str) -> str:
    if not text.lstrip().startswith(("{", "[", '"')):
        return "protobuf"
    try:
        return "avro" if _is_avro(json.loads(text)) else "json"
    except ValueError, RecursionError:
        # Either parser reports the position of the error.
        return "avro"


def _is_avro(schema: object) -> bool:
    """Whether a JSON document is Avro. One that is valid in both formats, such as ``{"type": "string"}``, is."""
    if not isinstance(schema, dict):
        return True
    kind = schema.get("type")
    if kind in _AVRO_TYPES or "fields" in schema or "logicalType" in schema:
        return True
    return kind in _SHARED_TYPES and schema.keys() <= _AVRO_KEYS and _is_avro(schema.get("items"))
