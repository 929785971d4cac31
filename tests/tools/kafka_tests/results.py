"""Stores the latest results of every test method, so that a partial run updates those of a complete one."""

import json
from collections.abc import Iterable
from dataclasses import asdict, dataclass
from pathlib import Path

PASSED, FAILED, SKIPPED, NOT_RUN = "passed", "failed", "skipped", "not run"


@dataclass(frozen=True)
class Result:
    """The result of one parameter set of `method`, which has the form `Class.method`."""

    method: str
    variant: int
    status: str
    message: str = ""
    seconds: float = 0.0

    @property
    def name(self) -> str:
        return f"{self.method}[{self.variant}]"

    @property
    def class_name(self) -> str:
        return self.method.partition(".")[0]


class Store:
    """A folder with one file per method."""

    def __init__(self, folder: Path) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self._folder = folder

    def save(self, results: list[Result]) -> None:
        for method in {result.method for result in results}:
            own = [asdict(result) for result in results if result.method == method]
            (self._folder / f"{method}.json").write_text(json.dumps(own))

    def load(self, methods: Iterable[str]) -> list[Result]:
        results = []
        for method in methods:
            file = self._folder / f"{method}.json"
            if file.exists():
                results += [Result(**fields) for fields in json.loads(file.read_text())]
            else:
                results.append(Result(method, 1, NOT_RUN))
        return results
