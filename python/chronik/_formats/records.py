"""Detects the format of a file, and reads its records."""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import re
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from .._kafka.client.producer import Header, NewRecord
from ..errors import ChronikError
from . import limits
from .documents import read_documents
from .lines import Line, LineError, read_lines
from .record_json import SIGNATURE_FIELDS, as_bytes, from_json
from .tables import read_rows
from .times import parse_timestamp

FORMATS = ("lines", "jsonl", "json", "csv", "records", "raw")
_FORMAT_BY_SUFFIX = {".csv": "csv", ".tsv": "csv", ".json": "json", ".jsonl": "jsonl", ".ndjson": "jsonl"}
# The formats to which each option applies.
_FORMATS_BY_OPTION = {
    "key_separator": ("lines",),
    "keep_empty": ("lines",),
    "key_field": ("jsonl", "json", "csv"),
    "timestamp_field": ("jsonl", "json", "csv"),
    "delimiter": ("csv",),
    "columns": ("csv",),
    "keep_partitions": ("records",),
}
_ENCODING_REMEDY = "use --encoding, such as windows-1252, or --format raw for binary data"
_HEADER_ROW = re.compile(r'"?[^\W\d][\w ]*"?([,;\t]"?[^\W\d][\w ]*"?)+\s*')


class InputOptions(NamedTuple):
    """How to read a file. The fields are the options of ``chronik produce`` with the same names."""

    format: str | None = None
    encoding: str | None = None
    skip_lines: int = 0
    keep_empty: bool = False
    delimiter: str | None = None
    columns: list[str] | None = None
    key: bytes | None = None
    key_separator: str | None = None
    key_field: str | None = None
    timestamp: int | None = None
    timestamp_field: str | None = None
    headers: Sequence[Header] = ()
    partition: int | None = None
    keep_partitions: bool = False
    # Not an option: the timestamp of records that have none. The default is the time at which each is read.
    now_ms: int | None = None


class InputOptionError(ChronikError):
    """An option does not apply to the format of the file."""


def read_records(chunks: Iterable[bytes], path: str, options: InputOptions) -> Iterator[NewRecord]:
    """Yields the records of one file, each as soon as it is complete. Raises LineError at the first invalid one."""
    if options.format == "raw":
        _check_options("raw", options)
        yield _new_record(1, _read_all(chunks), options)
        return
    lines: Iterator[Line] = read_lines(chunks, options.encoding, _ENCODING_REMEDY)
    lines = itertools.islice(lines, options.skip_lines, None)
    first = next((line for line in lines if options.keep_empty or line[1].strip()), None)
    if first is None:
        return
    format = options.format or _detect_format(path, first[1], options)
    if format == "json" and options.format is None and _is_json(first[1]):
        # More values after a complete first line make the file JSON Lines, even if each of them is an array.
        second = next((line for line in lines if line[1].strip()), None)
        if second is not None:
            format, lines = "jsonl", itertools.chain([second], lines)
    _check_options(format, options)
    lines = itertools.chain([first], lines)
    if format == "json":
        lines = read_documents(lines)
    items: Iterable[tuple[int, Any]]
    if format == "csv":
        items = read_rows(lines, options.delimiter, options.columns)
    else:
        items = (
            (line_number, text.rstrip("\r\n")) for line_number, text in lines if options.keep_empty or text.strip()
        )
    converters: dict[str, Callable[[int, Any, InputOptions], NewRecord]] = {
        "lines": _record_from_line,
        "jsonl": _record_from_json_value,
        "json": _record_from_json_value,
        "csv": _record_from_row,
        "records": _record_from_json_fields,
    }
    for line_number, item in items:
        try:
            record = converters[format](line_number, item, options)
        except ValueError as error:
            raise LineError(line_number, str(error)) from None
        yield record


def looks_like_header(record: NewRecord) -> bool:
    """Whether the value looks like a CSV header row. Piped input has no file suffix that would identify it as CSV."""
    return bool(_HEADER_ROW.fullmatch((record.value or b"")[: limits.HEADER_ROW_BYTES_MAX].decode(errors="replace")))


def _detect_format(path: str, first: str, options: InputOptions) -> str:
    for option, formats in _FORMATS_BY_OPTION.items():
        if len(formats) == 1 and getattr(options, option):
            return formats[0]
    with contextlib.suppress(ValueError):
        if isinstance(fields := _parse_json(first), dict):
            return "records" if fields.keys() >= SIGNATURE_FIELDS else "jsonl"
    if format := _FORMAT_BY_SUFFIX.get(os.path.splitext(path)[1].lower()):
        return format
    if re.match(r"\s*([\[{]\s*$|\[\s*\{)", first):
        return "json"
    # A line that starts like a JSON object is treated as JSON, so that malformed JSON is rejected and not written as
    # text.
    if re.match(r'\s*\{\s*"', first):
        return "jsonl"
    return "csv" if options.key_field or options.timestamp_field else "lines"


def _is_json(text: str) -> bool:
    try:
        _parse_json(text)
    except ValueError:
        return False
    return True


def _check_options(format: str, options: InputOptions) -> None:
    for option, formats in _FORMATS_BY_OPTION.items():
        if getattr(options, option) and format not in formats:
            flag = option.replace("_", "-")
            raise InputOptionError(
                f"--{flag} does not apply to the format {format}; use --format {' or '.join(formats)}"
            )


def _read_all(chunks: Iterable[bytes]) -> bytes:
    data = bytearray()
    for chunk in chunks:
        data += chunk
        if len(data) > limits.RECORD_BYTES_MAX:
            raise LineError(1, f"a record cannot be larger than {limits.RECORD_BYTES_MAX >> 20} MiB; split the file")
    return bytes(data)


def _new_record(line_number: int, value: bytes | None, options: InputOptions) -> NewRecord:
    timestamp_ms = options.now_ms if options.timestamp is None else options.timestamp
    if timestamp_ms is None:
        timestamp_ms = time.time_ns() // 1_000_000
    return NewRecord(line_number, timestamp_ms, options.key, value, list(options.headers), options.partition)


def _record_from_line(line_number: int, text: str, options: InputOptions) -> NewRecord:
    if not options.key_separator:
        return _new_record(line_number, text.encode(), options)
    key, separator, value = text.partition(options.key_separator)
    if not separator:
        raise ValueError(f"the key separator {options.key_separator!r} is missing; add it, or change --key-separator")
    return _new_record(line_number, value.encode(), options)._replace(key=key.encode())


def _record_from_json_value(line_number: int, text: str, options: InputOptions) -> NewRecord:
    return _apply_key_and_timestamp(
        _new_record(line_number, text.strip().encode(), options), _parse_json(text), options
    )


def _record_from_row(line_number: int, row: Any, options: InputOptions) -> NewRecord:
    record = _apply_key_and_timestamp(_new_record(line_number, as_bytes(row), options), row, options)
    if options.key_field and not record.key:
        raise ValueError(f"the key {options.key_field!r} is empty; set it, or remove the row")
    return record


def _record_from_json_fields(line_number: int, text: str, options: InputOptions) -> NewRecord:
    record = from_json(
        _parse_json(text), _new_record(line_number, None, options), keep_partition=options.keep_partitions
    )
    return record if options.timestamp is None else record._replace(timestamp_ms=options.timestamp)


def _parse_json(text: str) -> Any:
    try:
        return json.loads(text)
    except json.JSONDecodeError as error:
        cause = f"{error.msg.removesuffix(' at')} at column {error.colno}"
    except RecursionError:
        cause = "nested too deeply"
    raise ValueError(
        f"this is not JSON ({cause}); expected one value per line, as `jq -c '.[]'` prints an array; "
        "use --format json for an array or indented JSON, or --format lines for text"
    )


def _apply_key_and_timestamp(record: NewRecord, fields: Any, options: InputOptions) -> NewRecord:
    if options.key_field:
        record = record._replace(key=as_bytes(_get_field(fields, options.key_field)))
    if options.timestamp_field:
        record = record._replace(timestamp_ms=parse_timestamp(str(_get_field(fields, options.timestamp_field))))
    return record


def _get_field(fields: Any, path: str) -> Any:
    for name in [path] if isinstance(fields, dict) and path in fields else path.split("."):
        if not isinstance(fields, dict):
            raise ValueError(f"expected an object with the field {path!r}; use one JSON object per line")
        matches = [name] if name in fields else [other for other in fields if other.lower() == name.lower()]
        if len(matches) != 1:
            raise ValueError(f"the field {path!r} is missing; add it, or use one of {', '.join(fields)[:200]}")
        fields = fields[matches[0]]
    return fields
