"""Every link to the manual and within it resolves, and every page can be reached."""

import re
import subprocess
from pathlib import Path

import pytest

from tests.support.markdown import anchors, page_name, prose
from tests.support.paths import DOCS, ROOT

INDEX = DOCS / "README.md"
PAGES = sorted(DOCS.rglob("*.md"))
OTHER_PAGES = [*ROOT.glob("*.md"), *ROOT.glob("examples/**/*.md"), *ROOT.glob("rust/*.md"), ROOT / "tests/README.md"]


def relative_links(page: Path) -> list[str]:
    return re.findall(r"\]\((?!https://)([^)\s]+)\)", prose(page))


def resolves(link: str, page: Path) -> bool:
    path, _, anchor = link.partition("#")
    target = page.parent / path if path else page
    return target.exists() and (not anchor or anchor in anchors(target))


@pytest.mark.parametrize("page", [*PAGES, *sorted(OTHER_PAGES)], ids=page_name)
def test_every_relative_link_and_anchor_resolves(page: Path):
    assert [link for link in relative_links(page) if not resolves(link, page)] == []


@pytest.mark.skipif(not (ROOT / ".git").exists(), reason="not a git checkout")
def test_every_page_that_a_file_names_exists():
    """Covers messages, comments, examples and packaging, which name a page by its path from the root."""
    command = ["git", "grep", "-IoE", "--no-color", "--no-line-number", r"docs/[A-Za-z0-9_/-]+\.md(#[a-z0-9_-]+)?"]
    # git fails if nothing matches.
    mentions = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
    assert [mention for mention in mentions if not resolves(mention.rpartition(":")[2], ROOT / "README.md")] == []


def test_the_index_links_to_every_page():
    assert set(PAGES) - {DOCS / link for link in relative_links(INDEX)} == {INDEX}


def test_the_site_navigation_lists_every_page():
    assert set(PAGES) <= {DOCS / name for name in re.findall(r"[\w/-]+\.md", (ROOT / "mkdocs.yml").read_text())}
