"""Carries the data of coverage.py to the exploring process, because the runs exit without saving theirs."""

from __future__ import annotations

import sys
import warnings
from typing import Any, NamedTuple


class CoverageData(NamedTuple):
    """The lines that have run in each file, or with ``has_arcs`` the pairs of lines."""

    has_arcs: bool
    files: dict[str, list[Any]]


def collect() -> CoverageData | None:
    """Returns what this process has measured, or None if it measures nothing."""
    if (data := _current_data()) is None:
        return None
    read = data.arcs if data.has_arcs() else data.lines
    return CoverageData(data.has_arcs(), {name: read(name) or [] for name in data.measured_files()})


def merge(measured: CoverageData) -> None:
    """Adds the data of another process to that of this one."""
    if measured.files and (data := _current_data()) is not None:
        (data.add_arcs if measured.has_arcs else data.add_lines)(measured.files)


def _current_data() -> Any:
    kind = getattr(sys.modules.get("coverage"), "Coverage", None)
    if kind is None or kind.current() is None:
        return None
    with warnings.catch_warnings():
        # coverage.py warns of the modules that this process has not imported.
        warnings.simplefilter("ignore")
        return kind.current().get_data()
