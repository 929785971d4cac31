"""Detects the format of a file, and reads its records."""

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
from . import dumps, limits
from .console_consumer import is_console_output, read_console_output
from .documents import NotJsonError, read_documents
from .lines import Line, LineError, read_lines
from .record_json import as_bytes, from_json
from .tables import header_names, read_rows
from .times import parse_timestamp

FORMATS = ("lines", "jsonl", "json", "csv", "raw", *dumps.TOOLS, "console-consumer")
_FORMAT_BY_SUFFIX = {".csv": "csv", ".tsv": "csv", ".json": "json", ".jsonl": "jsonl", ".ndjson": "jsonl"}
# The formats to which each option applies.
_FORMATS_BY_OPTION = {
    "key_separator": ("lines", "console-consumer"),
    "keep_empty": ("lines", "console-consumer"),
    "key_field": ("jsonl", "json", "csv"),
    "timestamp_field": ("jsonl", "json", "csv"),
    "delimiter": ("csv", *(format for format, tool in dumps.TOOLS.items() if tool.from_row)),
    "columns": ("csv", "console-consumer"),
    "keep_partitions": (*dumps.TOOLS, "console-consumer"),
}
# Without a format, each of these options selects the first one to which it applies.
_SELECTING_OPTIONS = ("key_separator", "keep_empty", "delimiter", "columns", "keep_partitions")
_ENCODING_REMEDY = "use --encoding, such as windows-1252 or utf-16-le, or --format raw for binary data"
_JSON_REMEDY = "correct it, or use --format lines to write each line as it is"
_VERBOSE_OUTPUT = re.compile(r"partition \d+  offset \d+  .*  node \d+")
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
    # Not an option: "key" or "value" if the caller encodes that part with a schema.
    decoded_parts: tuple[str, ...] = ()


class InputOptionError(ChronikError):
    """An option does not apply to the format of the file."""


class RecordReader:
    """Yields the records of one file, each as soon as it is complete. Raises LineError at the first invalid one."""

    def __init__(self, chunks: Iterable[bytes], path: str, options: InputOptions, warn: Callable[[str], None]) -> None:
        """``warn`` is called if the file is probably not read as intended."""
        self._chunks, self._path, self._options, self._warn = chunks, path, options, warn
        self.format = options.format
        """The given format, or the detected one after the first record."""

    def __iter__(self) -> Iterator[NewRecord]:
        options = self._options
        if options.format == "raw":
            _check_options("raw", options)
            yield _new_record(1, _read_all(self._chunks), options, options.key)
            return
        is_binary = options.format in ("kcat", "console-consumer")
        lines: Iterator[Line] = read_lines(self._chunks, options.encoding, _ENCODING_REMEDY, is_binary=is_binary)
        lines = itertools.islice(lines, options.skip_lines, None)
        first = next((line for line in lines if options.keep_empty or line[1].strip()), None)
        if first is None:
            return
        format = options.format
        if format is None:
            format, lines = self._detect(first, lines)
        _check_options(format, options)
        self.format = format
        yield from self._convert(format, self._split(format, first, lines))

    def _detect(self, first: Line, others: Iterator[Line]) -> tuple[str, Iterator[Line]]:
        """Returns the format, and the lines after the first. Warns if a dump is going to be read as plain values."""
        options = self._options
        fields, others = _peek_fields(first, others)
        found = dumps.recognize(fields)
        if found and dumps.TOOLS[found].is_detected and not _inapplicable_option(found, options):
            return found, others
        format = _detect_format(self._path, first[1], options)
        if format == "json" and _is_json(first[1]):
            # More values after a complete first line make the file JSON Lines, even if each of them is an array.
            second = next((line for line in others if line[1].strip()), None)
            if second is not None:
                format, others = "jsonl", itertools.chain([second], others)
        if format not in dumps.TOOLS and (dump := _describe_dump(first[1], fields, options)):
            # The error for indented JSON would advise the format that silences this warning.
            format = "json" if format == "jsonl" and not _is_json(first[1]) else format
            self._warn(
                f"the input looks like {dump[0]}, but is read as plain values, without its keys, headers and "
                f"tombstones; {dump[1]}, or use --format {format} to load plain values without this warning"
            )
        return format, others

    def _split(self, format: str, first: Line, others: Iterator[Line]) -> Iterable[tuple[int, Any]]:
        """Returns the input of each record, with its line number."""
        options, lines = self._options, itertools.chain([first], others)
        if format == "csv":
            declared = "\t" if self._path.lower().endswith(".tsv") else None
            delimiter, allows_empty = options.delimiter or declared, not (options.key_field or options.timestamp_field)
            return read_rows(lines, delimiter, options.columns, self._warn, allows_empty=allows_empty)
        if format == "console-consumer":
            kept = (line for line in lines if options.keep_empty or line[1].strip("\r\n"))
            return read_console_output(kept, options.key_separator or "\t", options.columns, self._warn)
        if format in dumps.TOOLS:
            return dumps.read_dump(format, first, others, options.delimiter, self._warn)
        if format == "json":
            return ((one.line_number, one.compact_text()) for one in read_documents(lines, _JSON_REMEDY))
        return ((number, text.rstrip("\r\n")) for number, text in lines if options.keep_empty or text.strip())

    def _convert(self, format: str, items: Iterable[tuple[int, Any]]) -> Iterator[NewRecord]:
        converters: dict[str, Callable[[int, Any, InputOptions], NewRecord]] = {
            "lines": _record_from_line,
            "jsonl": _record_from_json_value,
            "json": _record_from_json_value,
            "csv": _record_from_row,
        }
        convert, tool = converters.get(format, _record_from_fields), dumps.TOOLS.get(format)
        may_be_lossy = tool is not None and tool.is_lossy
        is_undeclared = format == "lines" and not (self._options.format or self._options.key_separator)
        for line_number, item in items:
            try:
                record = convert(line_number, item, self._options)
            except ValueError as error:
                cause = dumps.explain(error, item, format) if format == "records" else str(error)
                raise LineError(line_number, cause) from None
            if record.number == 1 and is_undeclared and _looks_like_header(record):
                self._warn(
                    "line 1 looks like a header row but is written as a record; use --format csv to read column names"
                )
            if tool and may_be_lossy and _has_replacement_character(record):
                may_be_lossy = False
                self._warn(
                    f"line {line_number} contains U+FFFD, which {tool.name} writes in place of bytes that are not "
                    "UTF-8; dump binary records with `chronik consume --json` or `kcat -J`"
                )
            yield record


def _peek_fields(first: Line, others: Iterator[Line]) -> tuple[Any, Iterator[Line]]:
    """Returns the first JSON value or the header row, and an iterator that again yields all of ``others``."""
    seen: list[Line] = []

    def remember() -> Iterator[Line]:
        yield first
        for line in others:
            seen.append(line)
            yield line

    fields = None
    if re.match(r"\s*(\{|\[\s*(\{|$))", first[1]):
        with contextlib.suppress(NotJsonError):
            fields = next((document.value for document in read_documents(remember(), "")), None)
    else:
        fields = dict.fromkeys(header_names(remember()), "")
    return fields, itertools.chain(seen, others)


def _describe_dump(first: str, fields: Any, options: InputOptions) -> tuple[str, str] | None:
    """Returns what kind of dump a file appears to be, and how to load its records."""
    fields = dumps.unwrap(fields)[0]
    if format := dumps.guess_format(fields):
        option = _inapplicable_option(format, options)
        without = f" without --{option.replace('_', '-')}" if option else ""
        kind = f"a dump of {dumps.TOOLS[format].name}" if dumps.recognize(fields) else "a dump"
        return kind, f"use --format {format}{without}"
    if is_console_output(first):
        return "a dump of Kafka's console consumer", "use --format console-consumer"
    if _VERBOSE_OUTPUT.match(first):
        return "the output of `chronik consume --verbose`", "dump the topic with `chronik consume --json`"
    return None


def _has_replacement_character(record: NewRecord) -> bool:
    parts = (record.key, record.value, *(value for _, value in record.headers))
    return any(part and "\ufffd".encode() in part for part in parts)


def _looks_like_header(record: NewRecord) -> bool:
    """Whether the value looks like a CSV header row. Piped input has no file suffix that would identify it as CSV."""
    return bool(_HEADER_ROW.fullmatch((record.value or b"")[: limits.HEADER_ROW_BYTES_MAX].decode(errors="replace")))


def _detect_format(path: str, first: str, options: InputOptions) -> str:
    for option in _SELECTING_OPTIONS:
        if getattr(options, option):
            return _FORMATS_BY_OPTION[option][0]
    with contextlib.suppress(ValueError):
        if isinstance(_parse_json(first), dict):
            return "jsonl"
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


def _inapplicable_option(format: str, options: InputOptions) -> str | None:
    given = (option for option in _FORMATS_BY_OPTION if getattr(options, option))
    return next((option for option in given if format not in _FORMATS_BY_OPTION[option]), None)


def _check_options(format: str, options: InputOptions) -> None:
    if option := _inapplicable_option(format, options):
        flag, formats = option.replace("_", "-"), " or ".join(_FORMATS_BY_OPTION[option])
        raise InputOptionError(f"--{flag} does not apply to the format {format}; remove it, or use --format {formats}")


def _read_all(chunks: Iterable[bytes]) -> bytes:
    data = bytearray()
    for chunk in chunks:
        data += chunk
        if len(data) > limits.RECORD_BYTES_MAX:
            raise LineError(1, f"a record cannot be larger than {limits.RECORD_BYTES_MAX >> 20} MiB; split the file")
    return bytes(data)


def _new_record(
    line_number: int, value: bytes | None, options: InputOptions, key: bytes | None, timestamp_ms: int | None = None
) -> NewRecord:
    if timestamp_ms is None:
        timestamp_ms = options.now_ms if options.timestamp is None else options.timestamp
    if timestamp_ms is None:
        timestamp_ms = time.time_ns() // 1_000_000
    return NewRecord(line_number, timestamp_ms, key, value, list(options.headers), options.partition)


def _record_from_line(line_number: int, text: str, options: InputOptions) -> NewRecord:
    if not options.key_separator:
        return _new_record(line_number, text.encode(), options, options.key)
    key, separator, value = text.partition(options.key_separator)
    if not separator:
        raise ValueError(f"the key separator {options.key_separator!r} is missing; add it, or change --key-separator")
    return _new_record(line_number, value.encode(), options, key.encode())


def _record_from_json_value(line_number: int, text: str, options: InputOptions) -> NewRecord:
    return _record_with_fields(line_number, text.strip().encode(), _parse_json(text), options)


def _record_from_row(line_number: int, row: Any, options: InputOptions) -> NewRecord:
    record = _record_with_fields(line_number, as_bytes(row), row, options)
    if options.key_field and not record.key:
        raise ValueError(f"the key {options.key_field!r} is empty; set it, or remove the row")
    return record


def _record_from_fields(line_number: int, fields: Any, options: InputOptions) -> NewRecord:
    defaults = _new_record(line_number, None, options, options.key)
    record = from_json(fields, defaults, keep_partition=options.keep_partitions, decoded_parts=options.decoded_parts)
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


def _record_with_fields(line_number: int, value: bytes | None, fields: Any, options: InputOptions) -> NewRecord:
    """Returns a record whose key and timestamp come from the fields that the options name."""
    key = as_bytes(_get_field(fields, options.key_field)) if options.key_field else options.key
    time_field = options.timestamp_field
    timestamp_ms = parse_timestamp(str(_get_field(fields, time_field))) if time_field else None
    return _new_record(line_number, value, options, key, timestamp_ms)


def _get_field(fields: Any, path: str) -> Any:
    if isinstance(fields, dict) and path in fields:
        return fields[path]
    for name in path.split("."):
        if not isinstance(fields, dict):
            raise ValueError(f"expected an object with the field {path!r}; use one JSON object per line")
        matches = [name] if name in fields else [other for other in fields if other.lower() == name.lower()]
        if len(matches) != 1:
            raise ValueError(f"the field {path!r} is missing; add it, or use one of {', '.join(fields)[:200]}")
        fields = fields[matches[0]]
    return fields
