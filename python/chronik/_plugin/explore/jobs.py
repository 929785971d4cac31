"""What the exploring process and the processes of its runs exchange. They communicate through files."""

import os
import pickle
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, NamedTuple

from ..._explore.acceptance import Evaluator
from ..._explore.tokens import Schedule
from ..._explore.trace import Outcome
from .coverage_data import CoverageData

# Names the file from which a new pytest takes its jobs.
JOBS_VARIABLE: Final = "PYTEST_CHRONIK_RUN"


class Job(NamedTuple):
    """What to run.

    Attributes:
        nodeid: The test.
        path: Its file.
        schedule: The faults.
        seconds: When the run counts as hanging.
        directory: An empty directory for the run's files.
        evaluator: Lets the run end as soon as its result is certain.
        is_ordinary: Whether the run is the test's ordinary result.
        coverage: The options of coverage.py, if it measures the run.
        outcome_name: The name of ``outcome_file``.
    """

    nodeid: str
    path: str
    schedule: Schedule
    seconds: float
    directory: Path
    evaluator: Evaluator | None = None
    is_ordinary: bool = False
    coverage: dict[str, Any] | None = None
    outcome_name: str = "outcome"

    @property
    def stop_file(self) -> Path:
        """If this file exists, the run tears down its fixtures and ends."""
        return self.directory / "stop"

    @property
    def outcome_file(self) -> Path:
        """Where the run leaves its ``Outcome``."""
        return self.directory / self.outcome_name

    @property
    def trace_file(self) -> Path:
        """Where the run leaves its ``Trace`` before each fault, in case the fault crashes the process."""
        return self.directory / "trace"

    @property
    def output_file(self) -> Path:
        """Where the run's uncaptured output goes."""
        return self.directory / "output"


@dataclass
class Details:
    """What pytest needs to show a run.

    Attributes:
        directory: The run's directory.
        reports: The reports of its phases, serialized.
        sections: Further sections for a failure.
        warnings: The name of the category, the text, the file and the line of each warning.
        is_first: Whether no other test had run in the process.
        is_last: Whether the process exits after this run.
        coverage: What coverage.py has measured in the process, after its last ordinary run.
    """

    directory: Path
    reports: list[dict[str, Any]] = field(default_factory=list)
    sections: list[tuple[str, str]] = field(default_factory=list)
    warnings: list[tuple[str, str, str, int]] = field(default_factory=list)
    is_first: bool = True
    is_last: bool = True
    coverage: CoverageData | None = None


def details_of(outcome: Outcome) -> Details:
    """Returns what ``child`` has added to an outcome."""
    assert isinstance(outcome.details, Details)
    return outcome.details


def take_jobs_file() -> Path | None:
    """Returns the file if an exploration started this process. The variable is removed, as a test may start pytest."""
    path = os.environ.pop(JOBS_VARIABLE, None)
    return None if path is None else Path(path)


def write(path: Path, value: object) -> None:
    """Writes a file atomically, because another process polls for it."""
    partial = path.with_suffix(".partial")
    partial.write_bytes(pickle.dumps(value))
    partial.replace(path)


def read(path: Path) -> Any:
    """Returns the value that ``write`` has stored, or None."""
    try:
        return pickle.loads(path.read_bytes())
    except FileNotFoundError:
        return None
