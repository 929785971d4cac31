"""What the failover scenario needs from a system under test."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from enum import Enum
from pathlib import Path
from typing import NamedTuple, Protocol

PARTITIONS = 3
# The deadline of every wait. It includes the start of a JVM on a busy machine.
TIMEOUT_SECONDS = 600.0


class CheckError(Exception):
    """A system could not be run, or its output is wrong."""


class Guarantee(Enum):
    EXACTLY_ONCE = "exactly once"
    AT_LEAST_ONCE = "at least once"


class Record(NamedTuple):
    key: str
    value: str | None


class Pipeline(Protocol):
    """A running system that turns its input into records of one topic."""

    expected: list[Record]
    """The distinct records that the input so far must cause, in order. Some input exists before the system starts."""

    def write(self) -> None:
        """Writes a little more input, and extends `expected`."""

    def decode(self, key: str, value: str | None) -> Record:
        """Converts an output record to its form in `expected`."""

    def check(self) -> None:
        """Raises `CheckError` if the system has failed."""


@dataclass(frozen=True)
class System:
    """One row of the table of systems."""

    name: str
    versions: str
    guarantee: Guarantee
    topics: tuple[str, ...]
    """The topics whose leaders are killed. The last one is the output."""
    install: Callable[[], list[str]]
    """Installs the system unless it is up to date, and returns the command that starts it."""
    start: Callable[[list[str], Path, str], AbstractContextManager[Pipeline]]
    """Runs that command, given a folder for its files and the bootstrap servers."""
