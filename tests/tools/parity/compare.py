"""Where two brokers answer otherwise, and whether a list knows it."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

if sys.version_info >= (3, 11):
    import tomllib
else:
    import tomli as tomllib

HERE = Path(__file__).resolve().parent
ABSENT = "(nothing)"


@dataclass(frozen=True)
class Difference:
    """One value of an answer, named `area/question/...`."""

    name: str
    kafka: Any
    chronik: Any

    def __str__(self) -> str:
        return f"{self.name}\n    Kafka    {json.dumps(self.kafka)}\n    chronik  {json.dumps(self.chronik)}"


def differences(name: str, kafka: Any, chronik: Any) -> Iterator[Difference]:
    """Goes into dicts and takes all else as one value, and so an answer with another error."""
    both_dicts = isinstance(kafka, dict) and isinstance(chronik, dict)
    if both_dicts and kafka.get("error_code") == chronik.get("error_code"):
        for key in {**kafka, **chronik}:
            yield from differences(f"{name}/{key}", kafka.get(key, ABSENT), chronik.get(key, ABSENT))
    elif kafka != chronik:
        yield Difference(name, kafka, chronik)


@dataclass(frozen=True)
class IntentionalDifferences:
    """The differences on purpose: patterns of names, each with its reason."""

    reasons: Mapping[str, str]

    @classmethod
    def read(cls) -> IntentionalDifferences:
        return cls({name: entry["why"] for entry in read_intentional_differences() for name in entry["answers"]})

    def problems(self, area: str, found: Iterable[Difference]) -> list[str]:
        """Differences of an area that the list does not have, and its entries that name none."""
        found = list(found)
        unlisted = [
            str(difference)
            for difference in found
            if not any(fnmatchcase(difference.name, name) for name in self.reasons)
        ]
        area_patterns = [pattern for pattern in self.reasons if pattern.startswith(f"{area}/")]
        stale = [
            pattern
            for pattern in area_patterns
            if not any(fnmatchcase(difference.name, pattern) for difference in found)
        ]
        return unlisted + [f"{pattern}\n    no longer differs; remove it from on_purpose.toml" for pattern in stale]


def read_intentional_differences() -> list[dict[str, Any]]:
    """The differences on purpose, as `on_purpose.toml` has them."""
    return tomllib.loads((HERE / "on_purpose.toml").read_text()).get("difference", [])


def markdown_table() -> str:
    """The same as a table for the documentation."""
    rows = [
        f"| {entry['what']} | {entry['kafka']} | {entry['chronik']} | {entry['why']} |"
        for entry in read_intentional_differences()
    ]
    return "\n".join(["| Case | Apache Kafka | chronik | Reason |", "|---|---|---|---|", *rows]) + "\n"
