"""MkDocs hooks that let the pages keep the links that work in the repository.

docs/README.md is the home page. Every file outside docs/ that a page links to is added to the site below
`repository/`: Markdown as it is, and anything else as a page that shows its text.
"""

import os
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parents[3]
DOCS = ROOT / "docs"
LINK = re.compile(r"(?<=\]\()(?!https?:|#)[^)#\s]+")

# The source file in the repository of each page that does not come from docs/.
_sources: dict[str, Path] = {}


def linked_file(page: Path, link: str) -> Path:
    target = (page.parent / link).resolve()
    return target / "README.md" if (target / "README.md").is_file() else target


def site_path(source: Path) -> str:
    if source.is_relative_to(DOCS):
        return source.relative_to(DOCS).as_posix()
    # MkDocs ignores hidden files and folders.
    name = "/".join(part.lstrip(".") for part in source.relative_to(ROOT).parts)
    return f"repository/{name.removesuffix('.md')}.md"


def page_text(source: Path) -> str:
    if source.suffix == ".md":
        return source.read_text()
    title = f"# {source.relative_to(ROOT).as_posix()}\n\n"
    if source.is_dir():
        return title + "".join(f"- `{entry.name}`\n" for entry in sorted(source.iterdir()))
    return f"{title}````{source.suffix.lstrip('.')}\n{source.read_text()}````\n"


def on_files(files: Files, config: MkDocsConfig) -> Files:
    _sources.clear()
    pending = list(DOCS.rglob("*.md"))
    seen = set(pending)
    while pending:
        source = pending.pop()
        if not source.is_relative_to(DOCS):
            _sources[site_path(source)] = source
            files.append(File.generated(config, site_path(source), content=page_text(source)))
        if source.suffix == ".md":
            targets = {linked_file(source, link) for link in LINK.findall(source.read_text())}
            new = {target for target in targets - seen if target.exists() and not target.is_relative_to(DOCS)}
            seen |= new
            pending += new
    return files


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    uri = page.file.src_uri
    source = _sources.get(uri, DOCS / uri)
    if source.suffix != ".md":
        return markdown
    folder = os.path.dirname(uri) or "."
    return LINK.sub(lambda link: os.path.relpath(site_path(linked_file(source, link[0])), folder), markdown)
