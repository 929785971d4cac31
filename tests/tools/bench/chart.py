"""Draws pairs of figures as an SVG bar chart."""

from html import escape
from typing import NamedTuple

from .tables import SECONDS_PER_UNIT

WIDTH, LEFT, BAR_WIDTH_MAX, BAR_HEIGHT, ROW_HEIGHT, TOP = 720, 112, 500, 14, 66, 44
STYLE = """
  text { font: 13px system-ui, sans-serif; fill: #1f2328 } .title { font-weight: 600 }
  .origin { font-size: 11px; opacity: 0.7; text-anchor: end }
  .paper { fill: #fff } .first { fill: #0969da } .second { fill: #8c959f }
  @media (prefers-color-scheme: dark) { text { fill: #e6edf3 } .paper { fill: #0d1117 } .first { fill: #4493f8 } }
"""


class Pair(NamedTuple):
    title: str
    origin: str
    first: str
    second: str


def quantity(figure: str) -> float:
    """Returns the number in a figure such as "1.5 ms" or "300/s". Times are converted to seconds."""
    number, _, unit = figure.removesuffix("/s").partition(" ")
    return float(number.replace(",", "")) * SECONDS_PER_UNIT.get(unit, 1)


def render(heading: str, names: tuple[str, str], pairs: list[Pair], *, shared_scale: bool = False) -> str:
    """Returns the chart. `names` label the two bars of each pair. Scales are linear."""
    all_figures = [figure for pair in pairs for figure in (pair.first, pair.second)]
    origins_differ = len({pair.origin for pair in pairs}) > 1
    height = TOP + ROW_HEIGHT * len(pairs)
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" height="{height}">',
        f"<style>{STYLE}</style>",
        f'<rect class="paper" width="{WIDTH}" height="{height}" rx="6"/>',
        f'<text x="16" y="24">{escape(heading)}</text>',
    ]
    for index, (title, origin, *figures) in enumerate(pairs):
        top = TOP + index * ROW_HEIGHT
        parts.append(f'<text class="title" x="16" y="{top + 10}">{escape(title)}</text>')
        if index == 0 or origins_differ:
            y = top + 10 if origins_differ else height - 6
            parts.append(f'<text class="origin" x="{WIDTH - 16}" y="{y}">{escape(origin)}</text>')
        longest = max(map(quantity, all_figures if shared_scale else figures))
        for line, (name, style) in enumerate(zip(names, ("first", "second"), strict=True)):
            y = top + 18 + line * (BAR_HEIGHT + 4)
            width = max(1, round(BAR_WIDTH_MAX * quantity(figures[line]) / longest))
            parts += [
                f'<text x="16" y="{y + 12}">{name}</text>',
                f'<rect class="{style}" x="{LEFT}" y="{y}" width="{width}" height="{BAR_HEIGHT}"/>',
                f'<text x="{LEFT + width + 6}" y="{y + 12}">{figures[line]}</text>',
            ]
    return "\n".join([*parts, "</svg>\n"])
