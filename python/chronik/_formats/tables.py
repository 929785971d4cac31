"""CSV with a header row, as programs and spreadsheets save it."""

from __future__ import annotations

import csv
import itertools
import re
from collections.abc import Iterator

from . import limits
from .lines import Line, LineError

_DELIMITERS = ",;\t|"
_HEADER_REMEDY = "use --skip-lines to skip lines above the header row, or --columns if there is no header row"


def read_rows(
    lines: Iterator[Line], delimiter: str | None, names: list[str] | None
) -> Iterator[tuple[int, dict[str, str]]]:
    """Each row by the names of the columns, with the number of its first line. Cells stay the text they are."""
    number, first = next(lines)
    if declared := re.fullmatch(r'"?sep=(.)"?\s*', first):
        # Excel's way to name the delimiter.
        number, delimiter = number + 1, delimiter or declared[1]
    else:
        lines = itertools.chain([(number, first)], lines)
    used = delimiter or _delimiter(number, first)
    # In `id, city` the blank belongs to the delimiter.
    rows = _rows(lines, number, used, is_spaced=0 < first.count(used) == first.count(f"{used} "))
    if names is None:
        number, header = next(rows, (number, []))
        names = _names(number, header)
    for number, cells in rows:
        if len(cells) < len(names) or any(cells[len(names) :]):
            raise LineError(
                number,
                f"the row has {len(cells)} fields, but the header has {len(names)}; fix it, or {_HEADER_REMEDY}",
            )
        if len(names) > 1 and [cell.strip() for cell in cells[: len(names)]] == names:
            raise LineError(number, "the header row is repeated; remove it, or pass the files separately")
        if delimiter is None and len(names) == 1 and re.search("[;\t|]", cells[0]):
            raise LineError(
                number, f"the row has a delimiter, but the header has none; use --delimiter, or {_HEADER_REMEDY}"
            )
        yield number, dict(zip(names, cells, strict=False))


def _delimiter(number: int, header: str) -> str:
    unquoted = re.sub(r'"[^"]*"', "", header)
    best, second, *_ = sorted(_DELIMITERS, key=unquoted.count, reverse=True)
    if unquoted.count(best) == unquoted.count(second) > 0:
        raise LineError(number, f"the delimiter could be {best!r} or {second!r}; use --delimiter")
    return best


def _rows(lines: Iterator[Line], first: int, delimiter: str, *, is_spaced: bool) -> Iterator[tuple[int, list[str]]]:
    csv.field_size_limit(limits.RECORD_BYTES_MAX)
    reader = csv.reader((text for _, text in lines), delimiter=delimiter, skipinitialspace=is_spaced, strict=True)
    number = first
    try:
        for cells in reader:
            if any(cell.strip() for cell in cells):
                yield number, cells
            number = first + reader.line_num
    except csv.Error as error:
        raise LineError(
            number, f'invalid CSV ({error}); close every quote, and write a quote inside a field as ""'
        ) from None


def _names(number: int, header: list[str]) -> list[str]:
    names = [cell.strip() for cell in header]
    # Spreadsheets save the empty columns that were once touched.
    while names and not names[-1]:
        names.pop()
    if names and names[0].startswith("# "):
        raise LineError(number, f"the header row is a comment; {_HEADER_REMEDY}")
    for column, name in enumerate(names, 1):
        if not any(map(str.isalpha, name)) or names.count(name) > 1:
            raise LineError(
                number, f"{name[:40]!r} is not a valid name for column {column}; rename it, or {_HEADER_REMEDY}"
            )
    return names
