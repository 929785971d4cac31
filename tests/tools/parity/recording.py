"""Answers of Apache Kafka as files, one an area, for a comparison without a JVM."""

from __future__ import annotations

import json
from typing import Any

from .compare import HERE
from .reference import VERSION

FOLDER = HERE / f"kafka-{VERSION}"
WIDTH = 120


def read(area: str) -> dict[str, Any]:
    return json.loads((FOLDER / f"{area}.json").read_text())


def write(area: str, results: dict[str, Any]) -> None:
    FOLDER.mkdir(exist_ok=True)
    (FOLDER / f"{area}.json").write_text(_format_json(results) + "\n")


def as_json(results: dict[str, Any]) -> dict[str, Any]:
    """Answers as a file would return them: tuples are lists, keys are text."""
    return json.loads(json.dumps(results))


def _format_json(value: Any, indent: str = "", used: int = 0) -> str:
    """JSON in which whatever fits stands on one line, so that a changed answer is a changed line."""
    line = json.dumps(value)
    if not isinstance(value, dict) or len(indent) + used + len(line) < WIDTH:
        return line
    inner = indent + " "
    names = ((f"{inner}{json.dumps(name)}: ", part) for name, part in value.items())
    return "{\n" + ",\n".join(name + _format_json(part, inner, len(name)) for name, part in names) + f"\n{indent}}}"
