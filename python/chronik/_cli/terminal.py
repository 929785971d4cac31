"""The output of the commands: lines, tables, JSON and progress bars.

Control characters are escaped, so that record data and names cannot inject escape sequences into a terminal.
"""

import contextlib
import json
import os
import stat
import sys
import unicodedata
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TextIO

from .._common import clock
from .._common.counts import format_count
from .._platform import system
from . import limits

_GAP = "  "
_COLUMN_WIDTH_MIN = 17
_BAR_WIDTH = 20
_CLEAR_LINE = "\r\x1b[K"


def escape_unprintable(text: str) -> str:
    """Returns the text with all unprintable characters escaped, because a terminal would interpret or hide them."""
    if text.isprintable():
        return text
    return "".join(character if character.isprintable() else ascii(character)[1:-1] for character in text)


def print_lines(*lines: str) -> None:
    """Prints lines to standard output, with unprintable characters escaped."""
    sys.stdout.writelines(f"{escape_unprintable(line)}\n" for line in lines)


@contextlib.contextmanager
def ignoring_broken_pipe() -> Iterator[None]:
    """Suppresses the error of a write to a pipe that the reader has closed."""
    try:
        yield
    except OSError as error:
        if not system.is_broken_pipe(error):
            raise


def print_notice(text: str) -> None:
    """Prints a message to standard error. The command continues if that pipe is closed."""
    with ignoring_broken_pipe():
        sys.stderr.write(f"{_CLEAR_LINE if can_redraw(sys.stderr) else ''}{escape_unprintable(text)}\n")


def json_line(value: object) -> bytes:
    """Encodes a value as one line of JSON, in UTF-8 regardless of the locale."""
    text = json.dumps(value, ensure_ascii=False)
    return f"{text if text.isprintable() else json.dumps(value)}\n".encode()


def print_result(as_json: bool, value: object, lines: Iterable[str]) -> None:
    """Prints ``value`` as JSON if ``as_json`` is set, and otherwise the human-readable ``lines``."""
    if as_json:
        sys.stdout.buffer.write(json_line(value))
    else:
        print_lines(*lines)


def is_interactive() -> bool:
    """Whether a person can see a prompt and respond to it."""
    return system.is_terminal(sys.stdin) and system.is_terminal(sys.stderr)


def confirm(prompt: str) -> bool:
    """Asks for confirmation in a terminal. Without a terminal, returns True."""
    if not is_interactive():
        return True
    sys.stderr.write(f"{escape_unprintable(prompt)} [y/N] ")
    sys.stderr.flush()
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def can_redraw(stream: TextIO) -> bool:
    """Whether the stream is a terminal that supports cursor movement."""
    return system.supports_escape_codes(stream) and os.environ.get("TERM") != "dumb"


def is_file(stream: TextIO) -> bool:
    """Whether the stream is redirected to a regular file."""
    return stat.S_ISREG(os.fstat(stream.fileno()).st_mode)


def _terminal_width(stream: TextIO) -> int:
    return (os.get_terminal_size(stream.fileno()).columns or 80) if system.is_terminal(stream) else sys.maxsize


def format_table(rows: Sequence[Mapping[str, object]], *names: str) -> list[str]:
    """Returns the lines of a table with a header row and one column for each of the fields in ``names``.

    In a terminal, text is shortened and trailing columns are dropped to fit the width. Numbers are never shortened.
    """
    columns = [[name.upper().replace("_", "-"), *(_format_cell(row[name]) for row in rows)] for name in names]
    numeric = [any(type(row[name]) is int for row in rows) for name in names]
    full_widths = [max(map(_display_width, column)) for column in columns]
    min_widths = [
        full_widths[index] if numeric[index] else min(full_widths[index], _COLUMN_WIDTH_MIN)
        for index in range(len(names))
    ]
    widths = _fit_columns(full_widths, min_widths, _terminal_width(sys.stdout))
    padded = [
        [_pad(_shorten(cell, width), width, is_number) for cell in column]
        for column, width, is_number in zip(columns, widths, numeric, strict=False)
    ]
    lines = [_GAP.join(cells).rstrip() for cells in zip(*padded, strict=True)]
    if len(widths) < len(names):
        lines.append(f"({format_count(len(names) - len(widths), 'more column')} with --json)")
    return lines


def _fit_columns(full_widths: list[int], min_widths: list[int], available: int) -> list[int]:
    """Returns the widths of the leading columns that fit into ``available`` characters.

    Trailing columns are dropped until the minimum widths fit. Then the widest column is narrowed repeatedly. The first
    column usually holds a name, so it is narrowed only when no other column can be.
    """
    count = len(full_widths)
    while count > 1 and sum(min_widths[:count]) + len(_GAP) * (count - 1) > available:
        count -= 1
    widths = [min(width, available) for width in full_widths[:count]]
    while sum(widths) + len(_GAP) * (count - 1) > available:
        shrinkable = [index for index in range(1, count) if widths[index] > min_widths[index]]
        widths[max(shrinkable, key=lambda index: widths[index], default=0)] -= 1
    return widths


def _format_cell(value: object) -> str:
    if isinstance(value, list):
        value = ",".join(map(str, value)) or None
    return "-" if value is None else escape_unprintable(str(value))


def _display_width(text: str) -> int:
    if text.isascii():
        return len(text)
    spacing = (character for character in text if unicodedata.category(character) not in ("Mn", "Me"))
    return sum(2 if unicodedata.east_asian_width(character) in ("W", "F") else 1 for character in spacing)


def _shorten(text: str, width: int) -> str:
    """Shortens text to ``width`` by replacing its middle with dots, because names often differ only at the end."""
    shown, kept = text, min(len(text), width)
    while _display_width(shown) > width and kept > 0:
        kept -= 1
        shown = f"{text[: (kept + 1) // 2]}...{text[len(text) - kept // 2 :]}"
    return shown


def _pad(text: str, width: int, align_right: bool) -> str:
    blanks = " " * (width - _display_width(text))
    return blanks + text if align_right else text + blanks


def format_bar(done: int, total: int, width: int = _BAR_WIDTH) -> str:
    """Formats a progress bar with a percentage, such as ``[#####-----]  50%``."""
    percent = max(0, min(100, 100 * done // total)) if total > 0 else 0
    return f"[{'#' * (width * percent // 100):-<{width}}] {percent:3}%"


class Progress:
    """A progress line on standard error, shown only in a terminal and erased at the end."""

    def __init__(self, label: str, noun: str, total: int | None, *, enabled: bool = True) -> None:
        """``noun`` names the items that are counted. Without a ``total``, only their count and rate are shown."""
        self._label, self._noun, self._total = label, noun, total
        self._is_shown = enabled and can_redraw(sys.stderr)
        self._started_at = clock.monotonic()
        self._next_draw_at = self._started_at + limits.PROGRESS_DELAY_SECONDS

    def __enter__(self) -> Progress:
        return self

    def __exit__(self, *_: object) -> None:
        self.erase()

    def erase(self) -> None:
        """Removes the line."""
        if self._is_shown:
            self._draw("")

    def show(self, done: int) -> None:
        """Reports the amount of work done so far."""
        if not self._is_shown or (now := clock.monotonic()) < self._next_draw_at:
            return
        self._next_draw_at = now + limits.PROGRESS_REDRAW_SECONDS
        rate = done / (now - self._started_at)
        text = f"{format_count(done, self._noun)}, {rate:,.0f}/s"
        if self._total and done:
            text = f"{format_bar(done, self._total)} {text}, {max(0, self._total - done) / rate:.0f} s left"
        self._draw(f"{self._label} {text}")

    def _draw(self, text: str) -> None:
        sys.stderr.write(_CLEAR_LINE + text[: _terminal_width(sys.stderr) - 1])
        sys.stderr.flush()
