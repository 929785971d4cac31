"""Reads and replaces the tables of the manual's benchmarks page. A caption above each table gives its name."""

from __future__ import annotations

import re
from typing import NamedTuple

from tests.support.paths import DOCS

from .tables import Cells, from_markdown, to_markdown

PAGE = DOCS / "reference" / "benchmarks.md"
_TABLE = re.compile(r"^\*Table `(?P<name>[\w-]+)`: (?P<caption>.+)\.\*\n(\n(?P<cells>(\|.*\n)+))?", re.MULTILINE)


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
    return {
        match["name"]: Table(match["name"], match["caption"], from_markdown(match["cells"]) if match["cells"] else {})
        for match in _TABLE.finditer(page)
    }


def replace_table(page: str, table: Table) -> str:
    return _TABLE.sub(lambda match: str(table) if match["name"] == table.name else match[0], page)


def update_published_rows(page: str, table: Table) -> str:
    """Replaces the figures that the page shows of this table, if any. A caption without a table gets all rows."""
    shown = read_tables(page).get(table.name)
    if shown is None:
        return page
    if missing := [row for row in shown.cells if row not in table.cells]:
        raise LookupError(f"the table {table.name} has no rows {missing}; rename or delete them in {PAGE}")
    return replace_table(page, table._replace(cells={row: table.cells[row] for row in shown.cells or table.cells}))
