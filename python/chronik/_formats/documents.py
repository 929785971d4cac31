"""Reads JSON in any layout: one value per line, values that span several lines, or a top-level array of records.

Only the current record is kept in memory, and it is returned as soon as its last line has arrived.
"""

import json
import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from .._common.exact_json import ExactFloat
from . import limits
from .lines import Line, LineError

_STRING = r'"[^"\\]*(?:\\.[^"\\]*)*"'
_TOKEN_START = re.compile(r"[^ \t\r\n]")
_STRING_OR_WHITESPACE = re.compile(rf"({_STRING})|[ \t\r\n]+")
# The closing quote is optional, so that an unterminated string is not scanned again from each escaped quote.
_STRING_OR_BRACKET = re.compile(rf"{_STRING}?|([\[\]{{}}])")
_DEPTH_CHANGE = {"[": 1, "{": 1, "]": -1, "}": -1, "": 0}
_decode = json.JSONDecoder(parse_float=ExactFloat).raw_decode


class NotJsonError(LineError):
    """The input is text, but not JSON."""


class Document(NamedTuple):
    """An element of a top-level array, or another top-level value."""

    line_number: int
    value: Any
    text: str

    def compact_text(self) -> str:
        """Returns the text without the whitespace between tokens. Numbers and escapes stay as they were written."""
        return _STRING_OR_WHITESPACE.sub(lambda token: token[1] or "", self.text)


def read_documents(lines: Iterator[Line], remedy: str) -> Iterator[Document]:
    """Yields each document. ``remedy`` is appended to the message of a syntax error."""
    scanner = _Scanner(lines, remedy)
    while scanner.peek():
        if not scanner.skip("["):
            yield scanner.read_document()
        elif not scanner.skip("]"):
            yield scanner.read_document()
            while scanner.skip(","):
                yield scanner.read_document()
            if not scanner.skip("]"):
                raise scanner.error("Expecting ',' or ']'")


class _Scanner:
    """A position in the current line. No JSON token spans lines, so earlier lines are not needed."""

    def __init__(self, lines: Iterator[Line], remedy: str) -> None:
        self._lines = ((number, line.rstrip("\r\n")) for number, line in lines)
        self._remedy = remedy
        self._number, self._line, self._index = 0, "", 0

    def peek(self) -> str:
        """Moves to the next token and returns its first character, or an empty string at the end of the input."""
        while not (token := _TOKEN_START.search(self._line, self._index)):
            self._index = len(self._line)
            if (line := next(self._lines, None)) is None:
                return ""
            (self._number, self._line), self._index = line, 0
        self._index = token.start()
        return token[0]

    def skip(self, character: str) -> bool:
        """Moves past the next token if it is ``character``."""
        if is_next := self.peek() == character:
            self._index += 1
        return is_next

    def read_document(self) -> Document:
        self.peek()
        number, text, start = self._number, self._line, self._index
        try:
            try:
                value, end = _decode(text, start)
            except json.JSONDecodeError as error:
                if error.pos < len(text):
                    raise
                text = self._read_through_closing_bracket()
                value, end = _decode(text, start)
        except json.JSONDecodeError as error:
            self._number, self._index = number + error.lineno - 1, error.colno - 1
            raise self.error(error.msg.removesuffix(" at")) from None
        except RecursionError:
            raise self.error("nested too deeply") from None
        except ValueError:
            raise self.error("a number has too many digits") from None
        self._index = end - (len(text) - len(self._line))
        return Document(number, value, text[start:end])

    def error(self, cause: str) -> NotJsonError:
        return NotJsonError(self._number, f"this is not JSON ({cause} at column {self._index + 1}); {self._remedy}")

    def _read_through_closing_bracket(self) -> str:
        """Returns the current line and those up to the end of the object or array that begins at the position."""
        first_number, parts, size = self._number, [self._line], 0
        depth = _depth_after(self._line[self._index :], 0)
        while depth > 0 and (line := next(self._lines, None)):
            self._number, self._line = line
            parts.append(self._line)
            depth = _depth_after(self._line, depth)
            if (size := size + len(self._line) + 1) > limits.RECORD_BYTES_MAX:
                raise NotJsonError(
                    first_number,
                    f"the JSON value that begins here exceeds {limits.RECORD_BYTES_MAX >> 20} MiB; "
                    "close its brackets, or move the records in it to the top level",
                )
        return "\n".join(parts)


def _depth_after(line: str, depth: int) -> int:
    """Returns the number of open brackets after the line, or 0 if all are closed anywhere in it."""
    for bracket in _STRING_OR_BRACKET.findall(line):
        depth += _DEPTH_CHANGE[bracket]
        if depth <= 0:
            break
    return depth
