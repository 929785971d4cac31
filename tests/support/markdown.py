"""Extracts the code blocks, prose and anchors of a Markdown page."""

import re
import shlex
from pathlib import Path
from typing import NamedTuple

from tests.support.paths import DOCS, ROOT


def page_name(page: Path) -> str:
    """Returns the path of a page from the root of the repository, because file names alone are not unique."""
    return page.relative_to(ROOT).as_posix()


class Block(NamedTuple):
    """A fenced code block, with the line of its opening fence and the nearest heading above it."""

    page: Path
    line: int
    heading: str
    language: str
    text: str

    def __str__(self) -> str:
        return f"{page_name(self.page)}:{self.line}"

    def commands(self) -> list[str]:
        """Returns the lines of a `sh` block, except blank lines and lines that are only a comment."""
        return [line for line in self.text.splitlines() if shlex.split(line, comments=True)]


def code_blocks(page: Path) -> list[Block]:
    blocks, heading, opened = [], "", None
    for number, line in enumerate(page.read_text().splitlines(), start=1):
        if line.startswith("```"):
            if opened is None:
                opened = (number, line.removeprefix("```"), [])
            else:
                blocks.append(Block(page, opened[0], heading, opened[1], "\n".join([*opened[2], ""])))
                opened = None
        elif opened is not None:
            opened[2].append(line)
        elif line.startswith("#"):
            heading = line.lstrip("#").strip()
    assert opened is None, f"{page.name}: a code block has no closing fence"
    return blocks


def framework_blocks() -> list[Block]:
    """Returns the blocks of the manual that need a framework, which the test environment does not have."""
    page = DOCS / "testing" / "integrations.md"
    start = page.read_text().splitlines().index("## Frameworks")
    return [block for block in code_blocks(page) if block.line > start]


def prose(page: Path) -> str:
    """Returns the text of a page without its fenced code blocks."""
    return re.sub(r"^```.*?^```$", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)


def anchor(heading: str) -> str:
    """Returns the anchor that GitHub generates for a heading."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")


def anchors(page: Path) -> set[str]:
    return {anchor(heading) for heading in re.findall(r"^#+ (.+)$", prose(page), re.MULTILINE)}


def procedure_blocks() -> list[Block]:
    """Returns the blocks of the operating guides that start the example cluster or work on it."""
    guides = ("scaling.md", "restart-and-upgrade.md", "recovery.md")
    start = [block for block in code_blocks(DOCS / "operating/deploy.md") if block.heading == "Three nodes"]
    return start + [block for guide in guides for block in code_blocks(DOCS / "operating" / guide)]


def migration_blocks() -> list[Block]:
    """Returns the blocks of the migration guide, which `make migration-test` runs."""
    return code_blocks(DOCS / "operating/migrate-from-kafka.md")
