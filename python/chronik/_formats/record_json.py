"""The JSON form of a complete record, which ``consume --json`` prints and ``produce`` reads back without loss."""

from __future__ import annotations

import base64
import json
from collections.abc import Container
from typing import Any

from .._common import exact_json
from .._kafka.client.producer import Header, NewRecord
from .._kafka.protocol.messages import FieldDict
from ..record import Record
from .times import parse_timestamp

# A JSON object that has all of these fields is recognized as output of `consume --json`.
SIGNATURE_FIELDS = {"topic", "partition", "offset", "timestamp", "headers", "served_by"}
# The fields that `consume` derives with a Schema Registry. They are read only to be encoded again.
_DERIVED_FIELDS = {"key_decoded", "key_error", "value_decoded", "value_error"}
_FIELDS = SIGNATURE_FIELDS | {"key", "key_base64", "value", "value_base64"}


def to_json(topic: str, partition: int, node: int, record: Record) -> FieldDict:
    """Returns the JSON fields of a record that ``node`` served. Bytes that are not UTF-8 are encoded as Base64."""
    return {
        "topic": topic,
        "partition": partition,
        "offset": record.offset,
        "timestamp": record.timestamp_ms,
        **_encode_field("key", record.key),
        **_encode_field("value", record.value),
        "headers": [{"name": name, **_encode_field("value", value)} for name, value in record.headers],
        "served_by": node,
    }


def _encode_field(name: str, data: bytes | None) -> FieldDict:
    if data is None:
        return {name: None}
    try:
        return {name: data.decode()}
    except UnicodeDecodeError:
        return {f"{name}_base64": base64.b64encode(data).decode()}


def from_json(fields: Any, defaults: NewRecord, *, keep_partition: bool, decoded_parts: Container[str]) -> NewRecord:
    """Builds a record from its JSON fields and ``defaults``. Raises ValueError if the fields are invalid.

    For ``decoded_parts``, which are ``"key"`` or ``"value"``, the decoded JSON takes precedence over the bytes.
    """
    # A missing value is an error and not null, because a null value would delete the key from a compacted topic.
    if not isinstance(fields, dict) or not fields.keys() & {"value", "value_base64"}:
        raise ValueError('expected an object with a "value"; use --format jsonl to write each line unchanged')
    if unknown := fields.keys() - _FIELDS - _DERIVED_FIELDS:
        raise ValueError(f"unknown record field {min(unknown)!r}; expected one of {', '.join(sorted(_FIELDS))}")
    time = fields.get("timestamp", defaults.timestamp_ms)
    if type(time) is not int or not -1 <= time < 1 << 63:
        time = parse_timestamp(str(time))
    partition = fields.get("partition") if keep_partition else defaults.partition
    if keep_partition and type(partition) is not int:
        raise ValueError('"partition" is not a number; set it, or omit --keep-partitions')
    key, value = (
        exact_json.dumps(fields[f"{part}_decoded"]).encode()
        if part in decoded_parts and f"{part}_decoded" in fields
        else _decode_field(fields, part)
        for part in ("key", "value")
    )
    headers = _parse_headers(fields.get("headers") or []) + defaults.headers
    return NewRecord(defaults.number, time, key if defaults.key is None else defaults.key, value, headers, partition)


def _parse_headers(headers: Any) -> list[Header]:
    if isinstance(headers, dict):
        headers = [{"name": name, "value": value} for name, value in headers.items()]
    if not isinstance(headers, list) or not all(
        isinstance(entry, dict) and type(entry.get("name")) is str for entry in headers
    ):
        raise ValueError('"headers" is invalid; expected [{"name": "...", "value": "..."}]')
    # Encoding the name rejects a lone surrogate here, where the error can still be attributed to its line.
    return [(header["name"].encode().decode(), _decode_field(header, "value")) for header in headers]


def _decode_field(fields: FieldDict, name: str) -> bytes | None:
    if f"{name}_base64" not in fields:
        return as_exact_bytes(fields.get(name))
    try:
        return base64.b64decode(fields[f"{name}_base64"], validate=True)
    except (TypeError, ValueError):
        raise ValueError(f'"{name}_base64" is not valid Base64; use "{name}" for text') from None


def as_exact_bytes(value: object) -> bytes | None:
    """Like ``as_bytes``, but slower, for JSON that was parsed with ``ExactFloat``."""
    try:
        return as_bytes(value) if isinstance(value, str | None) else exact_json.dumps(value).encode()
    except RecursionError:
        raise ValueError("the JSON is nested too deeply; pass it as a string") from None


def as_bytes(value: object) -> bytes | None:
    """Encodes a string as UTF-8 and any other value as compact JSON. None stays None."""
    if value is None:
        return None
    return (value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, separators=(",", ":"))).encode()
