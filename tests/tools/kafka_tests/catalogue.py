"""Reads `classes.toml` and `expected.toml`."""

import tomllib
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any


@dataclass(frozen=True)
class KafkaClass:
    """A test class. Its name is unique without the package."""

    area: str
    version: str
    package: str
    name: str

    def may_match(self, selector: str) -> bool:
        return selector == self.area or fnmatchcase(self.name, selector.partition(".")[0])

    def matches(self, selector: str, method: str) -> bool:
        """A selector is an area, `Class` or `Class.method`, in which `*` matches any text."""
        return self.may_match(selector) and fnmatchcase(method, selector.partition(".")[2] or "*")


@dataclass(frozen=True)
class ExpectedFailure:
    """An entry of `expected.toml`, which explains the fields."""

    tests: list[str]
    reason: str
    errors: list[str]
    page: str = ""
    quote: str = ""

    @property
    def needs_internals(self) -> bool:
        return not self.page


def _read(name: str) -> dict[str, Any]:
    return dict(tomllib.loads(Path(__file__).with_name(name).read_text()))


_CATALOGUE = _read("classes.toml")
EXCLUDED: list[str] = _CATALOGUE["excluded"]
AREAS: dict[str, str] = _CATALOGUE["areas"]
CLASSES = [
    KafkaClass(area, version, package, name)
    for area in AREAS
    for version, packages in _CATALOGUE[area].items()
    for package, names in packages.items()
    for name in names
]
EXPECTED = [ExpectedFailure(**entry) for entry in _read("expected.toml")["failure"]]
