"""Reads JSON that is not one value per line: a top-level array of records, or values that span several lines."""

from __future__ import annotations

import itertools
import json
import re
from collections.abc import Iterator

from . import limits
from .lines import Line, LineError

_WHITESPACE = re.compile(r"[ \t\r\n]*")
_STRING_OR_WHITESPACE = re.compile(r'("[^"\\]*(?:\\.[^"\\]*)*")|[ \t\r\n]+')
_REMEDY = "correct it, or use --format lines to write each line as it is"
_decode = json.JSONDecoder().raw_decode


def read_documents(lines: Iterator[Line]) -> Iterator[Line]:
    """Yields each element of a top-level array, and each other top-level value, with the number of its first line.

    Only the whitespace between tokens is removed, so numbers and escapes stay as they were written.
    """
    first_line, text = _join_lines(lines)
    line_number, counted_to = first_line, 0
    try:
        for start, end in _record_spans(text):
            line_number, counted_to = line_number + text.count("\n", counted_to, start), start
            yield line_number, _STRING_OR_WHITESPACE.sub(lambda token: token[1] or "", text[start:end])
    except json.JSONDecodeError as error:
        cause = f"{error.msg.removesuffix(' at')} at column {error.colno}"
        raise LineError(first_line + error.lineno - 1, f"this is not JSON ({cause}); {_REMEDY}") from None
    except RecursionError:
        raise LineError(line_number, f"this is not JSON (nested too deeply); {_REMEDY}") from None


def stream_documents(lines: Iterator[Line]) -> Iterator[Line]:
    """Like ``read_documents``, but yields a top-level object as soon as it is complete, for pipes and large files."""
    for first in lines:
        text = first[1].rstrip()
        if text.startswith("{") and text.endswith("}"):
            yield first
        elif text.startswith("{"):
            yield from read_documents(itertools.chain([first], _through_closing_brace(lines)))
        elif text:
            yield from read_documents(itertools.chain([first], lines))


def _through_closing_brace(lines: Iterator[Line]) -> Iterator[Line]:
    """Yields the lines up to a brace that is not indented, which ends an indented object."""
    for line in lines:
        yield line
        if line[1].rstrip() == "}":
            return


def _join_lines(lines: Iterator[Line]) -> tuple[int, str]:
    first_line, parts, size = 0, [], 0
    for line_number, line in lines:
        first_line = first_line or line_number
        parts.append(line.rstrip("\r\n"))
        size += len(line)
        if size > limits.RECORD_BYTES_MAX:
            raise LineError(
                line_number,
                f"a JSON document cannot be larger than {limits.RECORD_BYTES_MAX >> 20} MiB; "
                "convert it to one value per line with `jq -c '.[]'`",
            )
    return first_line, "\n".join(parts)


def _record_spans(text: str) -> Iterator[tuple[int, int]]:
    """Yields the start and end index of each record in the text."""
    index = _skip_whitespace(text, 0)
    while index < len(text):
        if text[index] != "[":
            end = _decode(text, index)[1]
            yield index, end
            index = _skip_whitespace(text, end)
            continue
        index = _skip_whitespace(text, index + 1)
        has_more = not text.startswith("]", index)
        while has_more:
            end = _decode(text, index)[1]
            yield index, end
            index = _skip_whitespace(text, end)
            if has_more := text.startswith(",", index):
                index = _skip_whitespace(text, index + 1)
            elif not text.startswith("]", index):
                raise json.JSONDecodeError("Expecting ',' or ']'", text, index)
        index = _skip_whitespace(text, index + 1)


def _skip_whitespace(text: str, index: int) -> int:
    whitespace = _WHITESPACE.match(text, index)
    return whitespace.end() if whitespace else index
