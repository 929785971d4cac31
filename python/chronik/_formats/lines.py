"""Decodes text line by line. Handles byte-order marks, encodings other than UTF-8, and LF, CRLF or CR line endings."""

import codecs
import io
import itertools
from collections.abc import Iterable, Iterator
from typing import BinaryIO, cast

from .._common.encodings import encoding_of
from ..errors import ChronikError
from . import limits

# A line number and the line. The line keeps its line ending, which is data inside a quoted CSV field.
Line = tuple[int, str]

_BINARY_SIGNATURES = {
    b"\x1f\x8b": "the input is compressed with gzip; pipe it through `gzip -dc`",
    b"PK\x03\x04": "the input is a spreadsheet or another ZIP archive; save it as CSV, or unpack it",
}
_SIGNATURE_BYTES = 4
# A decoder never produces a lone surrogate, so one can mark undecodable bytes until their line number is known.
_UNDECODED = "\udcff"
codecs.register_error("chronik-mark", lambda error: (_UNDECODED, getattr(error, "end", 0)))


class LineError(ChronikError):
    """A line of the input is invalid."""

    def __init__(self, line_number: int, cause: str) -> None:
        """Line numbers start at 1."""
        super().__init__(f"line {line_number}: {cause}")


class _ChunkStream(io.BufferedIOBase):
    """Passes on each chunk as it arrives, so that a line from a pipe does not wait for a buffer to fill."""

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._chunks = chunks

    def readable(self) -> bool:
        return True

    def read1(self, size: int = -1, /) -> bytes:
        return next(self._chunks, b"")


def read_lines(
    chunks: Iterable[bytes], encoding: str | None = None, remedy: str = "save it as UTF-8", *, is_binary: bool = False
) -> Iterator[Line]:
    """Yields each line with its number as soon as the line is complete.

    ``encoding`` applies to input without a byte-order mark. ``remedy`` is appended to the message of a decoding error.
    With ``is_binary``, only LF ends a line, NUL is allowed, and undecodable bytes become lone surrogates (PEP 383).
    """
    chunks, head = iter(chunks), b""
    while len(head) < _SIGNATURE_BYTES and not (head.isascii() and head.endswith(b"\n")):
        if not (chunk := next(chunks, b"")):
            break
        head += chunk
    for signature, cause in _BINARY_SIGNATURES.items():
        if head.startswith(signature):
            raise LineError(1, cause)
    encoding = encoding_of(head, encoding)
    errors, newline = ("surrogateescape", "\n") if is_binary else ("chronik-mark", "")
    stream = cast(BinaryIO, _ChunkStream(itertools.chain([head], chunks)))
    try:
        for line_number, line in enumerate(_bounded_lines(io.TextIOWrapper(stream, encoding, errors, newline)), 1):
            if len(line) > limits.RECORD_BYTES_MAX:
                raise LineError(
                    line_number,
                    f"the line exceeds {limits.RECORD_BYTES_MAX >> 20} MiB; use one line per record, "
                    "as `jq -c '.[]'` prints a JSON array",
                )
            if not is_binary and _UNDECODED in line:
                raise LineError(line_number, f"the line is not valid {encoding.upper()}; {remedy}")
            if not is_binary and "\0" in line:
                raise LineError(line_number, f"the line has a NUL character, as UTF-16 and binary data do; {remedy}")
            # Files that were concatenated have byte-order marks in the middle, and DOS ends a file with Ctrl-Z.
            if text := line.lstrip("\ufeff").removesuffix("\x1a"):
                yield line_number, text
    except UnicodeError as error:
        raise LineError(1, f"{error}; {remedy}") from None


def _bounded_lines(text: io.TextIOWrapper) -> Iterator[str]:
    """Yields the lines, and cuts one that exceeds the limit."""
    size, first_ending = limits.RECORD_BYTES_MAX + 1, ""
    while line := text.readline(size):
        first_ending = first_ending or line[-1]
        # If the first line ends with a line feed, a lone carriage return is data.
        while first_ending == "\n" and line.endswith("\r") and (more := text.readline(size - len(line))):
            line += more
        yield line
