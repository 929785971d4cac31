"""Stores Apache Kafka's results in one JSON file per area, so that the comparison can run without a JVM."""

import json
from typing import Any

from tests.support.apache_kafka import VERSION

from .compare import HERE

FOLDER = HERE / f"kafka-{VERSION}"
WIDTH = 120


def read(area: str) -> dict[str, Any]:
    return json.loads((FOLDER / f"{area}.json").read_text())


def write(area: str, results: dict[str, Any]) -> None:
    FOLDER.mkdir(exist_ok=True)
    (FOLDER / f"{area}.json").write_text(_format_json(results) + "\n")


def as_json(results: dict[str, Any]) -> dict[str, Any]:
    """Returns the results as they would be read from a file: tuples become lists, and keys become strings."""
    return json.loads(json.dumps(results))


def _format_json(value: Any, indent: str = "", used: int = 0) -> str:
    """Formats JSON with each value on one line if it fits, so that a changed result is a small diff."""
    line = json.dumps(value)
    if not isinstance(value, dict) or len(indent) + used + len(line) < WIDTH:
        return line
    inner = indent + " "
    names = ((f"{inner}{json.dumps(name)}: ", part) for name, part in value.items())
    return "{\n" + ",\n".join(name + _format_json(part, inner, len(name)) for name, part in names) + f"\n{indent}}}"
