"""Reads CSV with a header row, including the variants that spreadsheets export."""

import csv
import itertools
import re
from collections.abc import Callable, Iterator

from .._common.counts import format_count
from . import limits
from .lines import Line, LineError

_DELIMITERS = ",;\t|"
# Excel declares the delimiter in a first line such as `sep=;`.
_DECLARED_DELIMITER = re.compile(r'"?sep=(.)"?\s*')
_HEADER_REMEDY = "use --skip-lines to skip lines above the header row, or --columns if there is no header row"


def read_rows(
    lines: Iterator[Line], delimiter: str | None, names: list[str] | None, warn: Callable[[str], None]
) -> Iterator[tuple[int, dict[str, str]]]:
    """Yields the first line number of each row, and its cells by column name. Cells are not converted from text."""
    line_number, first = next(lines)
    if declared := _DECLARED_DELIMITER.fullmatch(first):
        line_number, delimiter = line_number + 1, delimiter or declared[1]
    else:
        lines = itertools.chain([(line_number, first)], lines)
    effective_delimiter = delimiter or _detect_delimiter(line_number, first)
    # If every delimiter in the first line is followed by a space, as in `id, city`, such spaces are not data.
    rows = _parse_rows(
        lines,
        line_number,
        effective_delimiter,
        skip_spaces=0 < first.count(effective_delimiter) == first.count(f"{effective_delimiter} "),
    )
    if names is None:
        line_number, header = next((row for row in rows if not _is_blank(row[1])), (line_number, []))
        names = _column_names(line_number, header)
    blank_count = 0
    for line_number, cells in rows:
        # With one column, writers quote an empty cell to tell it from an empty line.
        if _is_blank(cells) and not (len(names) == 1 and cells == [""]):
            blank_count += len(cells) > 1
            continue
        if len(cells) < len(names) or any(cells[len(names) :]):
            raise LineError(
                line_number,
                f"the row has {format_count(len(cells), 'field')}, but the header has {len(names)}; "
                f"fix it, or {_HEADER_REMEDY}",
            )
        if len(names) > 1 and names[0] in cells[0] and [cell.strip() for cell in cells[: len(names)]] == names:
            raise LineError(line_number, "the header row is repeated; remove it, or pass the files separately")
        if delimiter is None and len(names) == 1 and re.search("[;\t|]", cells[0]):
            raise LineError(
                line_number, f"the row has a delimiter, but the header has none; use --delimiter, or {_HEADER_REMEDY}"
            )
        yield line_number, dict(zip(names, cells, strict=False))
    if blank_count:
        # Spreadsheets write such rows for cells that were only formatted, and pandas for rows of missing values.
        warn(f"skipped {format_count(blank_count, 'row')} with only empty cells; to load such a row, fill in one cell")


def header_names(lines: Iterator[Line]) -> list[str]:
    """Returns the column names if the input begins with a header row, and otherwise an empty list."""
    header = next((line for _, line in itertools.islice(lines, 2) if not _DECLARED_DELIMITER.fullmatch(line)), "")
    cells = re.split(f"[{_DELIMITERS}]", header[: limits.HEADER_ROW_BYTES_MAX])
    names = [name for cell in cells if (name := cell.strip(' "\r\n'))]
    return names if all(re.fullmatch(r"[\w .()-]+", name) for name in names) else []


def _is_blank(cells: list[str]) -> bool:
    return not any(map(str.strip, cells))


def _detect_delimiter(line_number: int, header: str) -> str:
    unquoted = re.sub(r'"[^"]*"', "", header)
    best, second, *_ = sorted(_DELIMITERS, key=unquoted.count, reverse=True)
    if unquoted.count(best) == unquoted.count(second) > 0:
        raise LineError(line_number, f"the delimiter could be {best!r} or {second!r}; use --delimiter")
    return best


def _parse_rows(
    lines: Iterator[Line], first: int, delimiter: str, *, skip_spaces: bool
) -> Iterator[tuple[int, list[str]]]:
    csv.field_size_limit(limits.RECORD_BYTES_MAX)
    reader = csv.reader((text for _, text in lines), delimiter=delimiter, skipinitialspace=skip_spaces, strict=True)
    line_number = first
    try:
        for cells in reader:
            yield line_number, cells
            line_number = first + reader.line_num
    except csv.Error as error:
        raise LineError(
            line_number, f'invalid CSV ({error}); close every quote, and write a quote inside a field as ""'
        ) from None


def _column_names(line_number: int, header: list[str]) -> list[str]:
    names = [cell.strip() for cell in header]
    # Spreadsheets export trailing empty columns that were once edited.
    while names and not names[-1]:
        names.pop()
    if names and names[0].startswith("# "):
        raise LineError(line_number, f"the header row is a comment; {_HEADER_REMEDY}")
    for column, name in enumerate(names, 1):
        # pandas and R write their index as a first column without a name.
        is_name = any(map(str.isalpha, name)) or (column, name) == (1, "")
        if not is_name or names.count(name) > 1:
            raise LineError(
                line_number, f"{name[:40]!r} is not a valid name for column {column}; rename it, or {_HEADER_REMEDY}"
            )
    return names
