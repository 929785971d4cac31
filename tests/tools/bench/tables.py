"""Turns the samples of a measurement into a Markdown table."""

from collections.abc import Iterable, Iterator
from math import inf
from statistics import median
from typing import NamedTuple

# Column headings that several tables share.
CHRONIK, KAFKA, KFAKE, MOCK = "chronik", "Apache Kafka", "kfake", "librdkafka mock"
RELATIVE = "chronik relative to Kafka"
LINEARIZABLE, LOCAL = "linearizable", "local"
SECONDS_PER_UNIT = {"s": 1.0, "ms": 1e-3, "µs": 1e-6, "ns": 1e-9}


class Sample(NamedTuple):
    """The value of one cell in one round. Values in "s" are shown in a unit that suits their size."""

    row: str
    column: str
    value: float
    unit: str = ""
    limit: float = inf
    """The driver reports a cell whose median is higher."""
    minimum: float = -inf
    """The driver also reports a cell whose median is lower."""


Samples = Iterator[Sample]
# The text of each cell, by row and then by column.
Cells = dict[str, dict[str, str]]


def _by_cell(samples: Iterable[Sample]) -> dict[tuple[str, str], list[Sample]]:
    cells: dict[tuple[str, str], list[Sample]] = {}
    for sample in samples:
        cells.setdefault((sample.row, sample.column), []).append(sample)
    return cells


def ratios(samples: Iterable[Sample], numerator: str, denominator: str, heading: str) -> Samples:
    """Divides one column by another, round by round, in the rows that have both."""
    cells = _by_cell(samples)
    for (row, column), rounds in cells.items():
        if column == numerator and (row, denominator) in cells:
            for own, other in zip(rounds, cells[row, denominator], strict=True):
                yield Sample(row, heading, own.value / other.value)


def relative(row: str, column: str, own: Iterable[float], other: Iterable[float], limit: float = inf) -> Samples:
    """Divides two series of values, round by round."""
    for numerator, denominator in zip(own, other, strict=True):
        yield Sample(row, column, numerator / denominator, limit=limit)


def exceeded_limits(samples: Iterable[Sample]) -> Iterator[str]:
    for (row, column), rounds in _by_cell(samples).items():
        first, value = rounds[0], median(sample.value for sample in rounds)
        if value > first.limit:
            yield f"{row} ({column}) exceeds {format_figure([first.limit], first.unit)}"
        if value < first.minimum:
            yield f"{row} ({column}) is below {format_figure([first.minimum], first.unit)}"


def format_figure(values: list[float], unit: str) -> str:
    """Formats the median, followed by the lowest and the highest value if they differ."""
    if unit == "s":
        unit = next((name for name, size in SECONDS_PER_UNIT.items() if abs(median(values)) >= size / 10), "s")
        values = [value / SECONDS_PER_UNIT[unit] for value in values]
    middle = median(values)
    if abs(middle) >= 20 or all(isinstance(value, int) for value in values):
        decimals = 0
    else:
        decimals = 1 if unit and abs(middle) >= 1 else 2
    typical, low, high = (f"{value:,.{decimals}f}" for value in (middle, min(values), max(values)))
    figure = typical + unit if unit[:1] in ("", "/") else f"{typical} {unit}"
    return figure if low == high else f"{figure} ({low} to {high})"


def summarize(samples: Iterable[Sample]) -> Cells:
    cells: Cells = {}
    for (row, column), rounds in _by_cell(samples).items():
        cells.setdefault(row, {})[column] = format_figure([sample.value for sample in rounds], rounds[0].unit)
    return cells


def to_markdown(cells: Cells, corner: str = "Measurement") -> str:
    """Returns the table with its rows and columns in the order of their first appearance."""
    columns = list(dict.fromkeys(column for row in cells.values() for column in row))
    rows = [[corner, *columns], *([label, *(row.get(name, "") for name in columns)] for label, row in cells.items())]
    heading, *body = (f"| {' | '.join(row)} |\n".replace("  ", " ") for row in rows)
    return "".join([heading, "|---" * len(rows[0]) + "|\n", *body])


def from_markdown(table: str) -> Cells:
    heading, _, *body = ([cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines())
    return {label: dict(zip(heading[1:], row, strict=True)) for label, *row in body}
