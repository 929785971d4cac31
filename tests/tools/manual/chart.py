"""Draws the first table of docs/reference/benchmarks.md as an SVG bar chart, so that each figure has one source."""

from __future__ import annotations

from html import escape

from tests.support.paths import DOCS

PATH = DOCS / "images" / "benchmarks.svg"
HEADING = "## Compared with Apache Kafka"
# The factors that convert the figures of one row to a common unit.
UNITS = {"ms": 0.001, "s": 1, "KiB": 1}
WIDTH, LEFT, BAR_WIDTH_MAX, BAR_HEIGHT, ROW_HEIGHT, TOP = 720, 112, 500, 14, 66, 44
STYLE = """
  text { font: 13px system-ui, sans-serif; fill: #1f2328 } .title { font-weight: 600 }
  .paper { fill: #fff } .chronik { fill: #0969da } .kafka { fill: #8c959f }
  @media (prefers-color-scheme: dark) { text { fill: #e6edf3 } .paper { fill: #0d1117 } .chronik { fill: #4493f8 } }
"""


def benchmark_rows() -> list[list[str]]:
    """Returns the measurement, chronik's figure and Apache Kafka's figure of each row."""
    section = (DOCS / "reference/benchmarks.md").read_text().partition(HEADING)[2].partition("\n## ")[0]
    table = [[cell.strip() for cell in line.split("|")[1:-1]] for line in section.splitlines() if line.startswith("|")]
    return table[2:]


def parse_quantity(figure: str) -> float:
    number, unit = figure.split()
    return float(number.replace(",", "")) * UNITS[unit]


def render() -> str:
    """Returns the chart. Each pair of bars has its own linear scale."""
    table = benchmark_rows()
    height = TOP + ROW_HEIGHT * len(table)
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" height="{height}">',
        f"<style>{STYLE}</style>",
        f'<rect class="paper" width="{WIDTH}" height="{height}" rx="6"/>',
        '<text x="16" y="24">Shorter is better. Each pair of bars has its own scale.</text>',
    ]
    for index, (title, *figures) in enumerate(table):
        top = TOP + index * ROW_HEIGHT
        parts.append(f'<text class="title" x="16" y="{top + 10}">{escape(title.replace("`", ""))}</text>')
        longest = max(map(parse_quantity, figures))
        for line, (name, style) in enumerate([("chronik", "chronik"), ("Apache Kafka", "kafka")]):
            y = top + 18 + line * (BAR_HEIGHT + 4)
            width = max(1, round(BAR_WIDTH_MAX * parse_quantity(figures[line]) / longest))
            parts += [
                f'<text x="16" y="{y + 12}">{name}</text>',
                f'<rect class="{style}" x="{LEFT}" y="{y}" width="{width}" height="{BAR_HEIGHT}"/>',
                f'<text x="{LEFT + width + 6}" y="{y + 12}">{figures[line]}</text>',
            ]
    return "\n".join([*parts, "</svg>\n"])
