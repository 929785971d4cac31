"""Converts signatures and Google-style docstrings to Markdown."""

import inspect
import re
import textwrap
from annotationlib import Format
from inspect import Parameter
from typing import Any

LINE_LENGTH = 100
LIST_SECTIONS = {"Args": "Arguments", "Attributes": "Attributes", "Raises": "Raises"}
SECTION = re.compile(
    r"^(Alternative|Args|Attributes|Returns|Yields|Raises|Examples?):\n((?:(?: {4}.*)?(?:\n|\Z))+)", re.MULTILINE
)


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
    found = inspect.signature(function, annotation_format=Format.STRING)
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
