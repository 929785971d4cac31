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
_QUOTED_TEXT = re.compile(r'"[^"]*"?')
# A name with digits but no letter is probably data, unless it is a year or a month, as in `country,1990,2000`.
_NUMBER = re.compile(r"[\W_]*\d[\W\d_]*")
_PERIOD = re.compile(r"(19|20)\d\d([-/]\d\d)?")
_HEADER_REMEDY = "use --skip-lines to skip lines above the header row, or --columns if there is no header row"

type _Row = tuple[int, list[str]]


def read_rows(
    lines: Iterator[Line],
    delimiter: str | None,
    names: list[str] | None,
    warn: Callable[[str], None],
    *,
    allows_empty: bool = False,
) -> Iterator[tuple[int, dict[str, str]]]:
    """Yields the first line number of each row, and its cells by column name. Cells are not converted from text.

    ``allows_empty`` is whether a row with only empty cells can be a record. It cannot if it needs a key, for example.
    """
    line_number, first = next(lines)
    if declared := _DECLARED_DELIMITER.fullmatch(first):
        line_number, delimiter = line_number + 1, delimiter or declared[1]
    else:
        lines = itertools.chain([(line_number, first)], lines)
    effective_delimiter = delimiter
    if effective_delimiter is None:
        effective_delimiter, lines = _sniff_delimiter(lines, names)
    # If every delimiter in the first line is followed by a space, as in `id, city`, such spaces are not data.
    rows = _parse_rows(
        lines,
        line_number,
        effective_delimiter,
        skip_spaces=0 < first.count(effective_delimiter) == first.count(f"{effective_delimiter} "),
    )
    if names is None:
        line_number, header = next((row for row in rows if any(map(str.strip, row[1]))), (line_number, []))
        names = _column_names(line_number, header)
    for line_number, cells in _without_padding(rows, len(names), warn, allows_empty=allows_empty):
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


def header_names(lines: Iterator[Line]) -> list[str]:
    """Returns the column names if the input begins with a header row, and otherwise an empty list."""
    header = next((line for _, line in itertools.islice(lines, 2) if not _DECLARED_DELIMITER.fullmatch(line)), "")
    cells = re.split(f"[{_DELIMITERS}]", header[: limits.HEADER_ROW_BYTES_MAX])
    names = [name for cell in cells if (name := cell.strip(' "\r\n'))]
    return names if all(re.fullmatch(r"[\w .()-]+", name) for name in names) else []


def _sniff_delimiter(lines: Iterator[Line], names: list[str] | None) -> tuple[str, Iterator[Line]]:
    """Returns the delimiter, and an iterator that again yields all lines. Reads no further than the first record."""
    lines, ahead = itertools.tee(lines)
    line_number, first = next(ahead)
    first = _QUOTED_TEXT.sub("", first)
    if names is None:
        row = _QUOTED_TEXT.sub("", next((line for _, line in itertools.islice(ahead, 2) if line.strip()), ""))
        possible = [delimiter for delimiter in _DELIMITERS if delimiter in row]
    else:
        possible = [delimiter for delimiter in _DELIMITERS if first.count(delimiter) >= len(names) - 1]
    candidates = "".join(possible) or _DELIMITERS
    try:
        found = csv.Sniffer().sniff(first, candidates).delimiter
    except csv.Error:
        return ",", lines  # There is only one column.
    # If several delimiters fit, the sniffer silently prefers the comma.
    if other := next((other for other in candidates if other != found and other in first), None):
        raise LineError(line_number, f"the delimiter could be {found!r} or {other!r}; use --delimiter")
    return found, lines


def _without_padding(
    rows: Iterator[_Row], width: int, warn: Callable[[str], None], *, allows_empty: bool
) -> Iterator[_Row]:
    """Drops empty lines, and the rows of empty cells that spreadsheets write below a table for formatted cells.

    Inside a table, such a row is a record: pandas writes a row of missing values in this way.
    """
    empty_count, first_empty, has_warned = 0, 0, False
    for line_number, cells in rows:
        # With one column, writers quote an empty cell to distinguish it from an empty line.
        if not cells or (len(cells) == 1 and cells[0].isspace()):
            continue
        if not any(cells) and (width, len(cells)) != (1, 1):
            empty_count, first_empty = empty_count + 1, first_empty or line_number
            continue
        if empty_count and allows_empty:
            if not has_warned:
                has_warned = True
                warn(f"the row in line {first_empty} has only empty cells, and is loaded; delete it if it is a spacer")
            yield from itertools.repeat((first_empty, [""] * width), empty_count)
            empty_count, first_empty = 0, 0
        yield line_number, cells
    if empty_count:
        warn(
            f"skipped {format_count(empty_count, 'row')} with only empty cells, starting at line {first_empty}; "
            "delete such a row, or fill in a cell to load it"
        )


def _parse_rows(lines: Iterator[Line], first: int, delimiter: str, *, skip_spaces: bool) -> Iterator[_Row]:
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
    # pandas and R write their index as a first column without a name. pandas numbers the columns that have none.
    if names == ["", *map(str, range(len(names) - 1))]:
        return names
    for column, name in enumerate(names, 1):
        if _NUMBER.fullmatch(name) and (column == 1 or not _PERIOD.fullmatch(name)):
            raise LineError(
                line_number,
                f"{name[:40]!r} in column {column} looks like data instead of a name; name the columns with "
                "--columns, and use --skip-lines if the line is a header row or a title",
            )
        if (column > 1 and not name) or names.count(name) > 1:
            raise LineError(
                line_number, f"{name[:40]!r} is not a valid name for column {column}; rename it, or {_HEADER_REMEDY}"
            )
    return names
