"""The parameters that every measurement receives."""

import os
import sys
import time
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Run:
    folder: Path
    """An empty directory on the disk to measure. The driver removes it unless the measurement fails."""
    rounds: int
    scale: float
    with_kafka: bool
    baseline: Path | None
    must_be_complete: bool
    explore_only: list[str]
    """The parts of the table `explore` to measure. An empty list selects all."""

    def scaled(self, count: float) -> int:
        return max(1, round(count * self.scale))

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds * self.scale)

    def write_back(self) -> None:
        """Writes the data of earlier rounds to the disk, so that the next round has it to itself."""
        # A small run writes little.
        if self.scale >= 1:
            os.sync()

    def skip(self, what: str, reason: str) -> None:
        """Reports a part that cannot be measured. That is an error if the table is meant for the manual."""
        if self.must_be_complete:
            raise RuntimeError(f"--write needs {what}, but {reason}")
        print(f"skipping {what}: {reason}", file=sys.stderr)
