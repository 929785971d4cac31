"""Decodes text line by line. Handles byte-order marks, encodings other than UTF-8, and LF, CRLF or CR line endings."""

import codecs
import itertools
import re
from collections.abc import Iterable, Iterator

from ..errors import ChronikError
from . import limits

# A line number and the line. The line keeps its line ending, which is data inside a quoted CSV field.
Line = tuple[int, str]

_ENCODINGS = (
    (rb"\xff\xfe\0\0|\0\0\xfe\xff", "utf-32"),
    (rb"\xff\xfe|\xfe\xff", "utf-16"),
    (rb"\xef\xbb\xbf", "utf-8"),
    (rb"([\t-~]\0){2}", "utf-16-le"),
    (rb"(\0[\t-~]){2}", "utf-16-be"),
)
_BINARY_SIGNATURES = {
    b"\x1f\x8b": "the input is compressed with gzip; pipe it through `gzip -dc`",
    b"PK\x03\x04": "the input is a spreadsheet or another ZIP archive; save it as CSV, or unpack it",
}
_MIXED_LINE_ENDINGS = "lines end with CR at first and with LF here; use one kind of line end"
_SIGNATURE_BYTES = 4
# A decoder never produces a lone surrogate, so one can mark undecodable bytes until their line number is known.
_UNDECODED = "\udcff"
codecs.register_error("chronik-mark", lambda error: (_UNDECODED, getattr(error, "end", 0)))


class LineError(ChronikError):
    """A line of the input is invalid."""

    def __init__(self, line_number: int, cause: str) -> None:
        """Line numbers start at 1."""
        super().__init__(f"line {line_number}: {cause}")


def read_lines(
    chunks: Iterable[bytes], encoding: str | None = None, remedy: str = "save it as UTF-8", *, is_binary: bool = False
) -> Iterator[Line]:
    """Yields each line with its number as soon as the line is complete.

    The encoding is detected from a byte-order mark or from the NUL bytes of UTF-16. If neither is present, ``encoding``
    applies, or else UTF-8. ``remedy`` is appended to the message of a decoding error.
    With ``is_binary``, NUL is allowed, and bytes that cannot be decoded become lone surrogates (PEP 383).
    """
    chunks, head = iter(chunks), b""
    while len(head) < _SIGNATURE_BYTES and not (head.isascii() and head.endswith(b"\n")):
        if not (chunk := next(chunks, b"")):
            break
        head += chunk
    for signature, cause in _BINARY_SIGNATURES.items():
        if head.startswith(signature):
            raise LineError(1, cause)
    encoding = next((name for start, name in _ENCODINGS if re.match(start, head)), encoding or "utf-8")
    try:
        for line_number, line in _split_lines(
            codecs.iterdecode(
                itertools.chain([head], chunks), encoding, "surrogateescape" if is_binary else "chronik-mark"
            )
        ):
            if not is_binary and _UNDECODED in line:
                raise LineError(line_number, f"the line is not valid {encoding.upper()}; {remedy}")
            if not is_binary and "\0" in line:
                raise LineError(line_number, f"the line contains a NUL character; remove it, or {remedy}")
            # Files that were concatenated with `cat` have byte-order marks in the middle.
            yield line_number, line.lstrip("\ufeff")
    except UnicodeError as error:
        raise LineError(1, f"{error}; {remedy}") from None


def _split_lines(texts: Iterable[str]) -> Iterator[Line]:
    line_number, pending, end = 1, "", ""
    for text in texts:
        # The first line determines the line ending. If that is a line feed, a lone carriage return later on is data.
        if not end and (first := re.search(r"\n|\r(?=[^\r\n])", pending[-1:] + text)):
            end = first[0]
        pending += text
        if end and end in pending[-len(text) - 1 :]:
            *complete, pending = pending.split(end)
            for line in complete:
                if "\n" in line:
                    raise LineError(line_number, _MIXED_LINE_ENDINGS)
                yield line_number, line + end
                line_number += 1
        if len(pending) > limits.RECORD_BYTES_MAX:
            raise LineError(
                line_number,
                f"the line exceeds {limits.RECORD_BYTES_MAX >> 20} MiB; use one line per record, "
                "as `jq -c '.[]'` prints a JSON array",
            )
    if "\n" in pending.rstrip():
        raise LineError(line_number, _MIXED_LINE_ENDINGS)
    # DOS programs mark the end of a file with Ctrl-Z.
    if pending := pending.removesuffix("\x1a"):
        yield line_number, pending
