"""Draws latency against offered load as an SVG line chart."""

from html import escape
from math import ceil, floor, log10

from .chart import STYLE, WIDTH, quantity
from .page import Table

HEIGHT, LEFT, RIGHT, TOP, BOTTOM = 360, 84, 680, 72, 304
LEGEND_WIDTH = 250
LINE_STYLE = """
  .grid { stroke: #8c959f; opacity: 0.3 } .middle { text-anchor: middle } .end { text-anchor: end }
  polyline.first { fill: none; stroke: #2f81f7; stroke-width: 2 }
  polyline.second { fill: none; stroke: #8c959f; stroke-width: 2; stroke-dasharray: 6 4 }
"""


def render(heading: str, table: Table, legend: dict[str, str]) -> str:
    """Returns the chart of the two columns in `legend`. Each row's label ends with its load; time is logarithmic."""
    loads = {row: row.rpartition(" at ")[2] for row in table.cells}
    exponents = {(row, column): log10(quantity(table.median(row, column))) for row in table.cells for column in legend}
    low = floor(min(exponents.values()))
    high = max(low + 1, ceil(max(exponents.values())))
    highest_load = max(map(quantity, loads.values()))
    xs = {row: round(LEFT + (RIGHT - LEFT) * quantity(load) / highest_load) for row, load in loads.items()}

    def y_of(exponent: float) -> int:
        return round(BOTTOM - (BOTTOM - TOP) * (exponent - low) / (high - low))

    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" width="{WIDTH}" height="{HEIGHT}">',
        f"<style>{STYLE}{LINE_STYLE}</style>",
        f'<rect class="paper" width="{WIDTH}" height="{HEIGHT}" rx="6"/>',
        f'<text class="title" x="16" y="24">{escape(heading)}</text>',
        f'<text class="origin" x="{WIDTH - 16}" y="{HEIGHT - 12}">{escape(table.caption)}</text>',
        *(f'<text class="middle" x="{x}" y="{BOTTOM + 20}">{loads[row]}</text>' for row, x in xs.items()),
    ]
    for tick in [*(step * 10**exponent for exponent in range(low, high) for step in (1, 3)), 10**high]:
        y = y_of(log10(tick))
        parts.append(f'<path class="grid" d="M{LEFT} {y}H{RIGHT}"/>')
        parts.append(f'<text class="end" x="{LEFT - 8}" y="{y + 4}">{tick * 1e3:,g} ms</text>')
    for index, (column, style) in enumerate(zip(legend, ("first", "second"), strict=True)):
        points, left = [(x, y_of(exponents[row, column])) for row, x in xs.items()], LEFT + index * LEGEND_WIDTH
        parts += [
            f'<polyline class="{style}" points="{left},48 {left + 26},48"/>',
            f'<text x="{left + 34}" y="52">{escape(legend[column])}</text>',
            f'<polyline class="{style}" points="{" ".join(f"{x},{y}" for x, y in points)}"/>',
            *(f'<circle class="{style}" cx="{x}" cy="{y}" r="4"/>' for x, y in points),
        ]
    return "\n".join([*parts, "</svg>\n"])
