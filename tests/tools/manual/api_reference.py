"""Renders the docstrings of the public Python API as one Markdown page."""

from __future__ import annotations

import importlib
import inspect
import re
import textwrap
from collections.abc import Iterator
from inspect import Parameter
from typing import Any, Literal, get_args, get_origin

from tests.support.paths import DOCS

PATH = DOCS / "reference/api.md"
MODULES = ["chronik", "chronik.testing", "chronik.testcontainers"]
# These come first on the page; the other names follow in alphabetical order.
MAIN_CLASSES = ["Cluster", "Node", "Record", "Interception"]
CONSTRUCTED_BY_USERS = [
    "Acl",
    "AsyncCluster",
    "Cluster",
    "Connection",
    "KafkaContainer",
    "Recording",
    "RedpandaContainer",
    "Schema",
]
LINE_LENGTH = 100
LITERAL_VALUES_MAX = 12
LIST_SECTIONS = {"Args": "Arguments", "Attributes": "Attributes", "Raises": "Raises"}
SECTION = re.compile(r"^(Args|Attributes|Returns|Yields|Raises|Examples?):\n((?:(?: {4}.*)?(?:\n|\Z))+)", re.MULTILINE)

INTRODUCTION = """# API reference

This page is generated from the docstrings, which `help()` also shows. In the examples, `cluster` is a running
`Cluster`. The [fixtures and the marker](../testing/pytest.md) have their own page.
"""


def render() -> str:
    """Returns the whole page."""
    return "\n".join(
        [INTRODUCTION, *(part + "\n" for name, value in public_names() for part in render_entry(name, value))]
    )


def public_names() -> Iterator[tuple[str, Any]]:
    """Yields each exported object once, under the first module that exports it."""
    seen = set()
    for module in map(importlib.import_module, MODULES):
        names = [name for name in module.__all__ if name not in seen and not name.startswith("_")]
        seen.update(names)
        for name in [*(name for name in MAIN_CLASSES if name in names), *sorted(set(names) - set(MAIN_CLASSES))]:
            yield f"{module.__name__}.{name}", getattr(module, name)


def members(owner: type) -> dict[str, Any]:
    """Returns the public methods and properties that chronik defines for a class, in alphabetical order."""
    found = {}
    for base in reversed(owner.__mro__):
        if base.__module__.startswith("chronik"):
            for name, value in vars(base).items():
                member = value.fget if isinstance(value, property) else getattr(value, "__func__", value)
                if inspect.isroutine(member) and not name.startswith("_"):
                    found[name] = value if isinstance(value, property) else member
    return dict(sorted(found.items()))


def render_entry(name: str, value: Any) -> Iterator[str]:
    yield f"## `{name}`"
    short = name.rpartition(".")[2]
    if inspect.isfunction(value):
        yield from (signature(short, value), docstring_to_markdown(value))
    elif not inspect.isclass(value):
        yield describe_alias(value)
    elif issubclass(value, BaseException):
        yield f"Base classes: {', '.join(f'`{base.__name__}`' for base in value.__bases__)}."
        yield docstring_to_markdown(value)
    else:
        yield from render_class(short, value)


def render_class(name: str, value: type) -> Iterator[str]:
    constructor = vars(value).get("__init__")
    if name in CONSTRUCTED_BY_USERS and inspect.isfunction(constructor):
        yield signature(name, constructor)
    yield docstring_to_markdown(value)
    if name.startswith("Async"):
        # Their docstrings only refer to the blocking methods.
        yield "Members: " + ", ".join(f"`{member}`" for member in members(value)) + "."
        return
    for member_name, member in members(value).items():
        yield f"### `{name}.{member_name}`"
        if inspect.isfunction(member):
            yield signature(member_name, member)
        yield docstring_to_markdown(member)


def describe_alias(value: Any) -> str:
    values = get_args(value)
    if get_origin(value) is Literal:
        more = f", and {len(values) - LITERAL_VALUES_MAX} more" if len(values) > LITERAL_VALUES_MAX else ""
        return "One of " + ", ".join(f'`"{item}"`' for item in values[:LITERAL_VALUES_MAX]) + more + "."
    if values:
        return "Type alias for " + " or ".join(f"`{getattr(item, '__name__', item)}`" for item in values) + "."
    return f"The constant `{value!r}`."


class Source(str):
    """Text that `inspect` prints without quotes."""

    __slots__ = ()

    def __repr__(self) -> str:
        return str(self)


def as_source(annotation: Any) -> Any:
    """Removes the module prefixes, except `os.`, from a string annotation, because they name private modules."""
    return Source(re.sub(r"\b(?!os\b)[a-z_]\w*\.", "", annotation)) if isinstance(annotation, str) else annotation


def signature(name: str, function: Any) -> str:
    """Returns the signature without `self`, with one parameter per line if it is long."""
    found = inspect.signature(function)
    parameters = [parameter for parameter in found.parameters.values() if parameter.name not in ("self", "cls")]
    parts = [str(parameter.replace(annotation=as_source(parameter.annotation))) for parameter in parameters]
    kinds = [parameter.kind for parameter in parameters]
    if Parameter.KEYWORD_ONLY in kinds and Parameter.VAR_POSITIONAL not in kinds:
        parts.insert(kinds.index(Parameter.KEYWORD_ONLY), "*")
    result = "" if function.__name__ == "__init__" else f" -> {as_source(found.return_annotation)}"
    text = f"{name}({', '.join(parts)}){result}"
    if len(text) > LINE_LENGTH:
        text = "".join([f"{name}(\n", *(f"    {part},\n" for part in parts), f"){result}"])
    return "```text\n" + text.replace("'", '"') + "\n```"


def docstring_to_markdown(value: Any) -> str:
    """Converts the Google-style docstring of an object to Markdown."""
    text = SECTION.sub(render_section, inspect.getdoc(value) or "")
    return re.sub(r":\w+:`~?([^`]+)`", r"`\1`", re.sub(r"(?<!`)``(?!`)", "`", text)).strip()


def render_section(match: re.Match[str]) -> str:
    title, body = match[1], textwrap.dedent(match[2]).strip()
    if title.startswith("Example"):
        return f"```python\n{body}\n```\n\n"
    if title not in LIST_SECTIONS:
        return f"**{title}:** {body}\n\n"
    items = re.sub(r"^(\**\w[\w., ]*):", r"- `\1`:", body, flags=re.MULTILINE)
    return f"**{LIST_SECTIONS[title]}:**\n\n{items}\n\n"
