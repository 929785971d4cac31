"""Reads and replaces the tables of the manual's benchmarks page. A caption above each table gives its name."""

import re
from statistics import mode
from typing import NamedTuple

from tests.support.paths import DOCS

from .tables import Cells, from_markdown, to_markdown

PAGE = DOCS / "reference" / "benchmarks.md"
_TABLE = re.compile(r"^\*Table `(?P<name>[\w-]+)`: (?P<caption>.+)\.\*\n(\n(?P<cells>(\|.*\n)+))?", re.MULTILINE)
# The page names the release and the machine once. A caption repeats them only if they differ for its table.
_ORIGIN = re.compile(r"(?<=^The figures are for )release .+(?=\.$)", re.MULTILINE)


class Table(NamedTuple):
    name: str
    caption: str
    """The release and the machine. Details such as the number of rounds follow after a semicolon."""
    cells: Cells

    @property
    def origin(self) -> str:
        return self.caption.partition(";")[0]

    def median(self, row: str, column: str) -> str:
        """Returns the text of a cell without its range."""
        return self.cells[row][column].partition(" (")[0]

    def __str__(self) -> str:
        return f"*Table `{self.name}`: {self.caption}.*\n\n{to_markdown(self.cells)}"


def read_tables(page: str) -> dict[str, Table]:
    tables, origin = {}, _ORIGIN.search(page)
    for match in _TABLE.finditer(page):
        name, caption, cells = match.group("name", "caption", "cells")
        if origin and not caption.startswith("release "):
            caption = f"{origin[0]}; {caption}"
        tables[name] = Table(name, caption, from_markdown(cells) if cells else {})
    return tables


def replace_table(page: str, table: Table) -> str:
    tables = read_tables(page) | {table.name: table}
    origin = mode(each.origin for each in tables.values())
    page, names_origin = _ORIGIN.subn(lambda _: origin, page)

    def render(match: re.Match[str]) -> str:
        shown = tables[match["name"]]
        return str(shown._replace(caption=shown.caption.removeprefix(f"{origin}; ")) if names_origin else shown)

    return _TABLE.sub(render, page)


def update_published_rows(page: str, table: Table) -> str:
    """Replaces the figures that the page shows of this table, if any. A caption without a table gets all rows."""
    shown = read_tables(page).get(table.name)
    if shown is None:
        return page
    if missing := [row for row in shown.cells if row not in table.cells]:
        raise LookupError(f"the table {table.name} has no rows {missing}; rename or delete them in {PAGE}")
    return replace_table(page, table._replace(cells={row: table.cells[row] for row in shown.cells or table.cells}))
