"""Reads the output of Kafka's console consumer, with any of the ``print.*`` properties of its default formatter.

A line has up to eight columns in a fixed order. The first five have labels, such as ``Partition:0``. The headers, the
key and the value have none, so the first record determines which of them are present.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence

from .._kafka.protocol.messages import FieldDict
from .lines import Line, LineError
from .record_json import record_fields

_LABELLED_COLUMNS = {
    "timestamp": r"(?:CreateTime|LogAppendTime):(?P<timestamp>-?\d{1,19})|NO_TIMESTAMP",
    "partition": r"Partition:(?P<partition>\d{1,10})",
    "offset": r"Offset:\d+",
    "delivery": r"Delivery:(?:\d+|NOT_PRESENT)",
    "epoch": r"Epoch:(?:\d+|NOT_PRESENT)",
}
_LAYOUTS = (["value"], ["key", "value"], ["headers", "value"], ["headers", "key", "value"])
_NO_HEADERS = "NO_HEADERS"
_FIRST_COLUMN = re.compile(rf"(?:{'|'.join(_LABELLED_COLUMNS.values())}|{_NO_HEADERS})\t")
_ANY_LABEL = re.compile("|".join(_LABELLED_COLUMNS.values()))
_HEADER_START = r"[\w.$/-]+:"
# The consumer prints deprecations to standard output, and `2>&1` or `docker exec -t` adds its standard error.
_NOTICE = re.compile(
    r"(?:Option|Warning:|WARNING:) --[\w.-]+ is deprecated and will be removed .*"
    r"|The consumer rebalance protocol \(KIP-848\) is .*|Processed a total of \d+ messages"
)
# The log lines of Kafka's clients and tools, and the messages of the logging libraries, the JVM and kubectl.
_LOG_LINE = re.compile(
    r"\[\d{4}-[\d :,-]+\] [A-Z]+ .*\((?:org\.apache\.kafka\.(?:clients|common|tools)|kafka\.tools)\.[\w.$]+\)"
    r"|(?:SLF4J(?:\(\w\))?: |log4j:[A-Z]+ |\d{4}-[\dT :,.Z-]+ main (?:ERROR|WARN) |OpenJDK .* VM warning: "
    r'|(?:NOTE: )?Picked up \w*JAVA\w*_OPTIONS: |Defaulted container ").*'
)
_STACK_TRACE_LINE = re.compile(r"(?:Caused by: )?(?:[a-z]\w*\.)+[\w$]+(?:Exception|Error)(?:: .*)?|\t(?:at|\.\.\.) .*")


def is_console_output(line: str) -> bool:
    """Whether a line is a notice of the console consumer, or begins with a column that only that tool prints."""
    return bool(_FIRST_COLUMN.match(line) or _NOTICE.match(line))


def read_console_output(
    lines: Iterable[Line], separator: str, columns: Sequence[str] | None, warn: Callable[[str], None]
) -> Iterator[tuple[int, FieldDict]]:
    """Yields the fields of ``record_json`` for each line. ``columns`` names the columns that have no label."""
    if columns is not None and list(columns) not in _LAYOUTS:
        expected = "; ".join(map(",".join, _LAYOUTS))
        raise LineError(
            1, f"--columns {','.join(columns)} is not a layout of the console consumer; use one of {expected}"
        )
    prefix: re.Pattern[str] | None = None
    is_detected, has_warned, first_number = columns is None, False, 0
    for line_number, text in _record_lines(lines, warn):
        if prefix is None:
            prefix, first_number = _detect_prefix(text, separator), line_number
            columns = columns or _detect_columns(prefix.sub("", text, 1).split(separator, 2), warn)
        label = _ANY_LABEL.match(rest := prefix.sub("", text, 1))
        if not has_warned and (label or (is_detected and columns == ["value"] and separator in rest)):
            has_warned = True
            warn(
                f"{label[0]!r} is read as data, because {separator!r} does not follow it; set --key-separator"
                if label and line_number == first_number
                else f"line {line_number} has more columns than line {first_number}, and they are read as data; remove "
                f"line {first_number} if it is not a record, or name the columns, as in --columns value"
            )
        try:
            fields = _parse_line(text, prefix, separator, columns or ())
        except ValueError as error:
            raise LineError(line_number, str(error)) from None
        yield line_number, fields


def _record_lines(lines: Iterable[Line], warn: Callable[[str], None]) -> Iterator[Line]:
    """Yields the lines that are records, without their line endings."""
    is_log = has_warned = False
    for line_number, line in lines:
        text = line.removesuffix("\n").removesuffix("\r")
        is_log = bool(_LOG_LINE.fullmatch(text) or (is_log and _STACK_TRACE_LINE.fullmatch(text)))
        # Unlike a notice, a log line can be a record, or can report that the dump is incomplete.
        if is_log and not has_warned:
            has_warned = True
            warn(f"log lines are skipped, such as line {line_number}: {text[:120]!r}; use --format lines to keep them")
        if not (is_log or _NOTICE.fullmatch(text)):
            yield line_number, text


def _detect_prefix(text: str, separator: str) -> re.Pattern[str]:
    """Returns a pattern for the labelled columns at the start of the first line."""
    prefix = r"\A"
    for column in _LABELLED_COLUMNS.values():
        if re.match(longer := f"{prefix}(?:{column}){re.escape(separator)}", text):
            prefix = longer
    return re.compile(prefix)


def _detect_columns(cells: list[str], warn: Callable[[str], None]) -> list[str]:
    first, *others = cells
    if not others:
        return ["value"]
    may_be_headers = re.match(_HEADER_START, first)
    if first == _NO_HEADERS or (may_be_headers and others[1:]):
        return ["headers", "key", "value"] if others[1:] else ["headers", "value"]
    if may_be_headers:
        warn(
            f"{first[:40]!r} is read as a key but could be a header; use --columns key,value or --columns headers,value"
        )
    return ["key", "value"]


def _parse_line(text: str, prefix: re.Pattern[str], separator: str, columns: Sequence[str]) -> FieldDict:
    labelled = prefix.match(text)
    cells = text[labelled.end() :].split(separator, len(columns) - 1) if labelled else []
    if labelled is None or len(cells) < len(columns):
        raise ValueError(
            "the line lacks columns that the first line has; remove it if it is not a record, or dump the topic with "
            "`kcat -J` if values contain line breaks"
        )
    row = dict(zip(columns, cells, strict=True))
    if row.get("key") == _NO_HEADERS:
        raise ValueError(f"found {_NO_HEADERS} in place of a key; name the columns, as in --columns headers,key,value")
    numbers = {name: int(digits) for name, digits in labelled.groupdict().items() if digits}
    key, value = (_nullable(row.get(name, "null")) for name in ("key", "value"))
    headers = _parse_headers(row.get("headers", _NO_HEADERS))
    return record_fields(key, value, headers, numbers.get("partition"), numbers.get("timestamp"))


def _parse_headers(text: str) -> Iterator[tuple[str, str | None]]:
    # Commas are not escaped, so only one that precedes a name and a colon is taken as a separator.
    for header in [] if text == _NO_HEADERS else re.split(f",(?={_HEADER_START})", text):
        name, colon, value = header.partition(":")
        if not colon:
            raise ValueError(f"{header[:40]!r} is not a header; name the columns, as in --columns key,value")
        yield name, _nullable(value)


def _nullable(text: str) -> str | None:
    return None if text == "null" else text
