"""Renders the docstrings of the public Python API as the pages of docs/reference/python."""

import importlib
import inspect
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, Literal, get_args, get_origin

from tests.support.markdown import anchor
from tests.support.paths import DOCS

from .docstrings import docstring_to_markdown, signature
from .reference_layout import CHOICES, CONSTRUCTED_BY_USERS, ESSENTIALS, HIDDEN, PAGES, TASKS, Page

FOLDER = DOCS / "reference" / "python"
LITERAL_VALUES_MAX = 12


def render_pages() -> dict[Path, str]:
    """Returns the text of each page by its path."""
    return {FOLDER / page.file: "\n\n".join(render_page(page)) + "\n" for page in PAGES}


def entries(page: Page) -> dict[str, Any]:
    """Returns the objects that a page shows, by their full names."""
    module = importlib.import_module(page.module)
    return {f"{page.module}.{name}": getattr(module, name) for name in page.names.split()}


def members(owner: type) -> dict[str, Any]:
    """Returns the public methods and properties that chronik defines for a class, in alphabetical order."""
    found = {}
    for base in reversed(owner.__mro__):
        if base.__module__.startswith("chronik"):
            for name, value in vars(base).items():
                member = value.fget if isinstance(value, property) else getattr(value, "__func__", value)
                if inspect.isroutine(member) and not name.startswith("_") and f"{base.__name__}.{name}" not in HIDDEN:
                    found[name] = value if isinstance(value, property) else member
    return dict(sorted(found.items()))


def render_page(page: Page) -> Iterator[str]:
    yield from (f"# {page.title}", page.introduction)
    if page == PAGES[0]:
        yield from render_overview()
    aliases = []
    for name, value in entries(page).items():
        if inspect.isfunction(value):
            yield from (f"## `{name}`", signature(value.__name__, value), docstring_to_markdown(value))
        elif inspect.isclass(value):
            yield from (f"## `{name}`", *render_class(value, page))
        elif type(value).__module__ == page.module:
            yield from (f"## `{name}`", docstring_to_markdown(type(value)))
        else:
            aliases.append(f"- `{name}`: {describe_alias(value)}")
    if aliases:
        yield from ("## Type aliases", "\n".join(aliases))


def render_overview() -> Iterator[str]:
    """Yields the names that most tests need, and the preferred solution of each task that has several."""
    rows = [f"| {link_to_entry(name)} | {purpose} |" for name, purpose in ESSENTIALS.items()]
    yield from ("## What most tests need", "\n".join(["| Name | Purpose |", "|---|---|", *rows]))
    yield (
        "Three tasks have several solutions. The guides use the preferred one. The alternatives are fully supported, "
        "and are marked in their entries."
    )
    rows = [
        f"| {choice.task} | {choice.preferred} | {', '.join(map(link_to_entry, choice.alternatives.split()))} |"
        for choice in CHOICES
    ]
    yield "\n".join(["| Task | Preferred | Alternatives |", "|---|---|---|", *rows])


def find_entry(name: str) -> tuple[Page, Any]:
    """Returns the page and the object for a heading such as `chronik.Cluster` or `Node.kill`."""
    owner, _, member = name.rpartition(".")
    for page in PAGES:
        shown = entries(page)
        if name in shown:
            return page, shown[name]
        if f"{page.module}.{owner}" in shown:
            return page, members(shown[f"{page.module}.{owner}"])[member]
    raise KeyError(name)


def link_to_entry(name: str) -> str:
    """Returns a link to the entry of a name, which may be followed by an argument in parentheses."""
    heading = name.partition("(")[0]
    page, _ = find_entry(heading)
    return f"[`{name}`]({page.file}#{anchor(heading)})"


def render_class(owner: type, page: Page) -> Iterator[str]:
    name = owner.__name__
    if name in CONSTRUCTED_BY_USERS:
        yield signature(name, owner.__init__)
    if issubclass(owner, BaseException):
        yield f"Base classes: {', '.join(f'`{base.__name__}`' for base in owner.__bases__)}."
    yield docstring_to_markdown(owner)
    if name in TASKS:
        yield from render_tasks(owner)
    # The members of an async class only refer to those of the blocking class.
    elif not name.startswith("Async"):
        bases = {title: base for title, base in entries(page).items() if base in owner.__mro__[1:] and members(base)}
        if bases:
            links = " and ".join(link(f"`{base.__name__}`", title) for title, base in bases.items())
            yield f"It inherits the members of {links}."
        inherited = [member for base in bases.values() for member in members(base).values()]
        yield from render_members(owner, [key for key, member in members(owner).items() if member not in inherited], 3)


def render_tasks(owner: type) -> Iterator[str]:
    """Yields a table of contents, and then the members under the heading of their task."""
    tasks = {task: names.split() for task, names in TASKS[owner.__name__].items()}
    rows = ["| Section | Members |", "|---|---|"]
    for task, names in tasks.items():
        links = ", ".join(link(f"`{name}`", f"{owner.__name__}.{name}") for name in names)
        rows.append(f"| {task} | {links} |")
    yield "\n".join(rows)
    for task, names in tasks.items():
        yield from (f"### {task}", *render_members(owner, names, 4))


def render_members(owner: type, names: Iterable[str], heading_level: int) -> Iterator[str]:
    found = members(owner)
    for name in names:
        yield f"{'#' * heading_level} `{owner.__name__}.{name}`"
        if inspect.isfunction(found[name]):
            yield signature(name, found[name])
        yield docstring_to_markdown(found[name])


def link(text: str, heading: str) -> str:
    return f"[{text}](#{anchor(heading)})"


def describe_alias(value: Any) -> str:
    values = get_args(value)
    if get_origin(value) is Literal:
        more = f", and {len(values) - LITERAL_VALUES_MAX} more" if len(values) > LITERAL_VALUES_MAX else ""
        return ", ".join(f'`"{item}"`' for item in values[:LITERAL_VALUES_MAX]) + more
    return ", ".join(f"`{item.__name__}`" for item in values).replace("NoneType", "None")
