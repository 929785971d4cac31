"""Finds the differences between two brokers' results and checks them against the list of intentional differences."""

import json
import tomllib
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
ABSENT = "(nothing)"


@dataclass(frozen=True)
class Difference:
    """A value that differs between the brokers. `name` is its path, in the form `area/scenario/...`."""

    name: str
    kafka: Any
    chronik: Any

    def __str__(self) -> str:
        return f"{self.name}\n    Kafka    {json.dumps(self.kafka)}\n    chronik  {json.dumps(self.chronik)}"


def differences(name: str, kafka: Any, chronik: Any) -> Iterator[Difference]:
    """Yields the differences between two results.

    Dicts are compared key by key. Any other value is compared as a whole, and so are dicts whose error codes differ.
    """
    both_dicts = isinstance(kafka, dict) and isinstance(chronik, dict)
    if both_dicts and kafka.get("error_code") == chronik.get("error_code"):
        for key in {**kafka, **chronik}:
            yield from differences(f"{name}/{key}", kafka.get(key, ABSENT), chronik.get(key, ABSENT))
    elif kafka != chronik:
        yield Difference(name, kafka, chronik)


@dataclass(frozen=True)
class IntentionalDifferences:
    """The intentional differences. `reasons` maps a glob pattern for `Difference.name` to the reason."""

    reasons: Mapping[str, str]

    @classmethod
    def read(cls) -> IntentionalDifferences:
        return cls({name: entry["why"] for entry in read_intentional_differences() for name in entry["answers"]})

    def problems(self, area: str, found: Iterable[Difference]) -> list[str]:
        """Returns a message for each unlisted difference, and for each pattern of the area that matches nothing."""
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
    """Returns the entries of `on_purpose.toml`."""
    return tomllib.loads((HERE / "on_purpose.toml").read_text()).get("difference", [])


def markdown_table() -> str:
    """Returns the intentional differences as the table in `docs/concepts/differences.md`."""
    rows = [
        f"| {entry['what']} | {entry['kafka']} | {entry['chronik']} | {entry['why']} |"
        for entry in read_intentional_differences()
    ]
    return "\n".join(["| Case | Apache Kafka | chronik | Reason |", "|---|---|---|---|", *rows]) + "\n"
