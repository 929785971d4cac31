"""The JSON form of a complete record, which ``consume --json`` prints and ``produce`` reads back without loss."""

import base64
import json
import re
from collections.abc import Container, Iterable
from typing import Any

from .._common import exact_json
from .._kafka.client.producer import Header, NewRecord
from .._kafka.protocol.messages import FieldDict
from ..record import Record
from .times import parse_timestamp

# Every record that chronik writes has these fields. The control API omits `served_by`, and a dump of a data directory
# may also omit `topic`.
_SIGNATURE_FIELDS = {"partition", "offset", "timestamp", "headers"}
# The fields that `consume` derives with a Schema Registry. They are read only to be encoded again.
_DERIVED_FIELDS = {"key_decoded", "key_error", "value_decoded", "value_error"}
_FIELDS = _SIGNATURE_FIELDS | {"topic", "served_by", "key", "key_base64", "value", "value_base64"}
# The fields of a record in the web UI's API, which gives each key, value and header as an object with Base64.
_WEB_UI_FIELDS = {"offset", "timestamp", "key", "value", "headers", "headers_left_out", "truncated", "marker"}
_KNOWN_FIELDS = _FIELDS | _DERIVED_FIELDS
# `json.dumps` with options would create an encoder for each record.
_compact_json = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode
# The names that other tools give to each field, in lower case and without punctuation.
_SYNONYMS = {
    "key": "key",
    "key_base64": "keybase64",
    "value": "value|payload|content",
    "value_base64": "(?:value|payload|content)base64",
    "headers": "headers",
    "timestamp": "timestamp(?:ms)?|ts|time|createtime",
    "partition": "partition(?:id)?",
}
_SYNONYM = re.compile(
    f"(?:kafka|message|record)?(?:{'|'.join(f'(?P<{name}>{names})' for name, names in _SYNONYMS.items())})"
)
_HEADER_VALUE_FIELDS = {"value", "value_base64", "stringValue"}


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


def is_own(document: Any) -> bool:
    """Whether chronik wrote a JSON value: a record, or a response of the control API or the web UI with records."""
    fields = next(iter(unwrap(document)), None)
    if not isinstance(fields, dict):
        return _is_web_ui_page(document)
    if fields.keys() >= _WEB_UI_FIELDS or fields.keys() >= _SIGNATURE_FIELDS | {"served_by"}:
        return True
    is_marked = fields.keys() >= _SIGNATURE_FIELDS or "served_by" in fields
    return is_marked and fields.keys() <= _KNOWN_FIELDS and _has_own_headers(fields)


def _has_own_headers(fields: FieldDict) -> bool:
    # rpk uses the same field names, but omits an empty list of headers, and gives each header a "key".
    headers = fields.get("headers")
    return isinstance(headers, list) and all(isinstance(header, dict) and "name" in header for header in headers)


def looks_like_record(fields: FieldDict) -> bool:
    """Whether a JSON object or a header row is probably a record of any tool, or some fields of one of chronik."""
    if not any(_own_name(name) in ("value", "value_base64") for name in fields):
        return False
    has_own_field = _has_own_headers(fields) or bool(fields.keys() & {"served_by", "key_base64", "value_base64"})
    return _has_position(fields) or (has_own_field and fields.keys() <= _KNOWN_FIELDS)


def _has_position(fields: FieldDict) -> bool:
    return all(any(word in name.lower() for name in fields) for word in ("offset", "partition"))


def _own_name(name: str) -> str | None:
    synonym = _SYNONYM.fullmatch(re.sub(r"[\W_]", "", name.lower()))
    return synonym.lastgroup if synonym else None


def has_other_names(fields: FieldDict) -> bool:
    """Whether an object has the position of a record, and fields that chronik does not write."""
    return not fields.keys() <= _KNOWN_FIELDS and _has_position(fields)


def with_own_names(fields: FieldDict) -> FieldDict:
    """Renames the fields of an unknown tool's record, and drops those that are not part of a record."""
    renamed = {own: value for name, value in fields.items() if (own := _own_name(name))}
    # The name that chronik uses takes precedence over a synonym.
    return renamed | {name: value for name, value in fields.items() if name in _SYNONYMS or name in _DERIVED_FIELDS}


def unwrap(document: Any) -> list[Any]:
    """Returns the records in a response of the control API or the web UI. Any other value is one record."""
    if isinstance(document, dict) and document.keys() - {"warnings"} == {"result"}:
        return document["result"] if isinstance(document["result"], list) else [document["result"]]
    if _is_web_ui_page(document):
        # A search can list the newest record first.
        return sorted(document["records"], key=lambda fields: fields["offset"])
    return [document]


def _is_web_ui_page(document: Any) -> bool:
    return (
        isinstance(document, dict)
        and bool(document.keys() & {"served_by", "scanned"})
        and isinstance(document.get("records"), list)
        and all(isinstance(fields, dict) and type(fields.get("offset")) is int for fields in document["records"])
    )


def from_web_ui(fields: FieldDict) -> FieldDict | None:
    """Converts a record of the web UI's API, and returns any other unchanged. Returns None for a transaction marker."""
    if not fields.keys() >= _WEB_UI_FIELDS:
        return fields
    if fields["marker"]:
        return None
    if fields["truncated"]:
        raise ValueError("the web UI has truncated a record; use its Export button, or `chronik consume --json`")

    def data(name: str, owner: Any) -> FieldDict:
        return {name: None} if owner[name] is None else {f"{name}_base64": owner[name]["base64"]}

    try:
        headers = [{"name": header["name"], **data("value", header)} for header in fields["headers"]]
        parts = data("key", fields) | data("value", fields)
    except KeyError, TypeError:
        raise ValueError('expected "base64" in each key, value and header; save the records again') from None
    return parts | {"headers": headers, "partition": fields.get("partition"), "timestamp": fields["timestamp"]}


def record_fields(
    key: Any, value: Any, headers: Iterable[tuple[Any, Any]], partition: Any, timestamp: Any
) -> FieldDict:
    """Returns the fields of a record of another tool. A key or value that the tool has decoded is written as JSON."""
    fields = {**_data_field("key", key), **_data_field("value", value), "partition": partition}
    fields["headers"] = [{"name": name, **_data_field("value", data)} for name, data in headers]
    return fields if timestamp is None else fields | {"timestamp": timestamp}


def _data_field(name: str, data: Any) -> FieldDict:
    # `read_lines` keeps bytes that are not UTF-8 as lone surrogates.
    data = data.encode(errors="surrogateescape") if isinstance(data, str) else data
    raw = data if isinstance(data, bytes) else as_exact_bytes(data)
    return {name: None} if raw is None else {f"{name}_base64": base64.b64encode(raw)}


def header_pairs(headers: Any, other_value_field: str = "value") -> list[tuple[Any, Any]]:
    """Returns the names and values in the list of ``{"key": ..., "value": ...}`` that most other tools write."""
    headers = headers or []
    if not isinstance(headers, list) or not all(isinstance(header, dict) and "key" in header for header in headers):
        raise ValueError('"headers" is invalid; expected [{"key": "...", "value": "..."}]')
    return [(header["key"], header.get("value", header.get(other_value_field))) for header in headers]


def from_json(
    fields: FieldDict, defaults: NewRecord, *, keep_partition: bool, decoded_parts: Container[str]
) -> NewRecord:
    """Builds a record from its JSON fields and ``defaults``. Raises ValueError if the fields are invalid.

    For ``decoded_parts``, which are ``"key"`` or ``"value"``, the decoded JSON takes precedence over the bytes.
    """
    # A missing value is an error and not null, because a null value would delete the key from a compacted topic.
    if not fields.keys() & {"value", "value_base64"}:
        raise ValueError(
            'expected an object with a "value"; add it, with null for a tombstone, or use --format json or '
            "--format csv if the file is not a dump"
        )
    if unknown := fields.keys() - _KNOWN_FIELDS:
        raise ValueError(f"unknown record field {min(unknown)!r}; expected one of {', '.join(sorted(_FIELDS))}")
    # jq writes null for a selected field that a record does not have.
    time = defaults.timestamp_ms if fields.get("timestamp") is None else fields["timestamp"]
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
    if not isinstance(headers, list) or not all(map(_is_header, headers)):
        raise ValueError('"headers" is invalid; expected [{"name": "...", "value": "..."}]')
    # Encoding the name rejects a lone surrogate here, where the error can still be attributed to its line.
    return [
        (
            header.get("name", header.get("key")).encode().decode(),
            _decode_field({"value": header.get("stringValue")} | header, "value"),
        )
        for header in headers
    ]


def _is_header(entry: Any) -> bool:
    if not isinstance(entry, dict) or type(entry.get("name", entry.get("key"))) is not str:
        return False
    # A value under an unknown name must not become null.
    return len(entry) == 1 or bool(entry.keys() & _HEADER_VALUE_FIELDS)


def _decode_field(fields: FieldDict, name: str) -> bytes | None:
    if fields.get(f"{name}_base64") is None:
        return as_exact_bytes(fields.get(name))
    try:
        return base64.b64decode(fields[f"{name}_base64"], validate=True)
    except TypeError, ValueError:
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
    return (value if isinstance(value, str) else _compact_json(value)).encode()
