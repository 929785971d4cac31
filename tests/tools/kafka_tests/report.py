"""Renders the results by area as the table in docs/reference/clients.md."""

import re
from collections import Counter
from collections.abc import Sequence

from tests.support.paths import DOCS

from .catalogue import AREAS, CLASSES, ExpectedFailure
from .results import PASSED, SKIPPED, Result
from .verdict import expectation, problem

PAGE = DOCS / "reference" / "clients.md"
COLUMNS = PASSES, DIFFERENCES, INTERNALS, OTHERS = (
    "Passed",
    "Documented differences",
    "Need internals",
    "Other failures",
)


def render_table(results: Sequence[Result], expected: Sequence[ExpectedFailure]) -> str:
    rows = [["Area", "Tests of Kafka", *COLUMNS], ["---"] * (2 + len(COLUMNS))]
    total: Counter[str] = Counter()
    for area, title in AREAS.items():
        versions = {each.name: each.version for each in CLASSES if each.area == area}
        own = [result for result in results if result.class_name in versions and result.status != SKIPPED]
        if own:
            counts = Counter(_column(result, expected) for result in own)
            total += counts
            releases = ", ".join(sorted({versions[result.class_name] for result in own}))
            rows.append([title, releases, *(f"{counts[column]:,}" for column in COLUMNS)])
    rows.append(["Total", "", *(f"{total[column]:,}" for column in COLUMNS)])
    return "".join(f"| {' | '.join(row)} |\n" for row in rows)


def with_table(page: str, table: str) -> str:
    """Returns the text of the page with its table of results replaced."""
    text, count = re.subn(r"^\| Area \| Tests of Kafka .*\n(\|.*\n)*", table, page, flags=re.MULTILINE)
    if count != 1:
        raise ValueError(f"expected one table of Kafka's tests in {PAGE}, found {count}")
    return text


def _column(result: Result, expected: Sequence[ExpectedFailure]) -> str:
    if result.status == PASSED:
        return PASSES
    entry = expectation(result, expected)
    if entry is None or problem(result, expected):
        return OTHERS
    return INTERNALS if entry.needs_internals else DIFFERENCES
