"""The manual's site loads nothing from another host, and the diagram of the crates matches their manifests.

These tests read the sources of the site, because the test environment does not have MkDocs.
"""

import re
from pathlib import Path

import pytest
import yaml

from tests.support.markdown import page_name, prose
from tests.support.paths import DOCS, ROOT, rust_crates

PAGES = [*ROOT.glob("*.md"), *(page for folder in ("docs", "examples") for page in (ROOT / folder).rglob("*.md"))]
PAGES += [*ROOT.glob("rust/*.md"), ROOT / "tests/README.md"]

# The theme downloads Mermaid from a CDN for every page that has such a diagram.
MERMAID = re.compile(r"^[ >]*(```|~~~)+[ {.]*mermaid|class=[\"']mermaid", re.MULTILINE)
# An image in Markdown, a resource in HTML or SVG, or a resource in CSS. An ordinary link loads nothing.
REMOTE_RESOURCE = re.compile(
    r"(!\[[^\]]*\]\(|\bsrc(set)?=|<(link|image|use)\b[^>]*\bhref=|\burl\(|@import\s+)[\"']?(https?:)?//"
)


def text_of(source: Path) -> str:
    return prose(source) if source.suffix == ".md" else source.read_text()


def test_no_page_has_a_mermaid_diagram():
    assert [page_name(page) for page in PAGES if MERMAID.search(page.read_text())] == [], "use an SVG in docs/images"


def test_no_page_image_or_style_sheet_loads_from_another_host():
    sources = [*PAGES, *DOCS.rglob("*.css"), *DOCS.rglob("*.svg")]
    assert [page_name(source) for source in sources if REMOTE_RESOURCE.search(text_of(source))] == []


@pytest.mark.parametrize(
    ("text", "is_remote"),
    [
        ("![A badge](https://example.com/badge.svg)", True),
        ('<script src="//example.com/a.js"></script>', True),
        ('<link rel="stylesheet" href="https://example.com/a.css">', True),
        ("@font-face { src: url(https://example.com/a.woff2) }", True),
        ("[A link](https://example.com) and ![an image](images/crates.svg)", False),
    ],
)
def test_a_remote_resource_is_detected(text: str, is_remote: bool):
    assert bool(REMOTE_RESOURCE.search(text)) == is_remote


def test_the_theme_loads_nothing_from_another_host():
    text = (ROOT / "mkdocs.yml").read_text()
    assert "mermaid" not in text
    config = yaml.safe_load(text)
    assert config["theme"]["font"] is False, "the theme's default fonts come from Google Fonts"
    assert "repo_url" not in config, "the theme requests the statistics of the repository from its host"
    assert "//" not in str([config.get("extra_css"), config.get("extra_javascript")])


def test_every_arrow_in_the_diagram_of_the_crates_is_a_dependency():
    arrows = set(re.findall(r"<title>(\w+) uses (\w+)</title>", (DOCS / "images/crates.svg").read_text()))
    dependencies = set()
    for crate in rust_crates():
        section = (crate / "Cargo.toml").read_text().partition("\n[dependencies]\n")[2].partition("\n[")[0]
        used = re.findall(r"^chronik-(\w+) =", section, re.MULTILINE)
        dependencies |= {(crate.name.removeprefix("chronik-"), name) for name in used}
    assert arrows
    assert arrows - dependencies == set()
