"""Carries the data of coverage.py to the exploring process, because the runs exit without saving theirs."""

import importlib
import sys
import warnings
from typing import Any, Final, NamedTuple

_RUN_OPTIONS: Final = ("branch", "concurrency", "include", "omit", "relative_files", "source", "source_pkgs")


class CoverageData(NamedTuple):
    """The lines that have run in each file, or with ``has_arcs`` the pairs of lines."""

    has_arcs: bool
    files: dict[str, list[Any]]


def current_options() -> dict[str, Any] | None:
    """Returns what this process measures, or None if it measures nothing."""
    current = _current()
    return None if current is None else {name: current.get_option(f"run:{name}") for name in _RUN_OPTIONS}


def isolate(options: dict[str, Any] | None) -> None:
    """Keeps the data of a run in memory, because a fork would erase the data file of the exploring process.

    ``options`` are those of that process. A new pytest begins to measure with them, unless a plugin already does.
    """
    if (current := _current()) is not None:
        # coverage.py has no public API to replace the data of a running measurement.
        current._data = data = sys.modules["coverage"].CoverageData(no_disk=True)  # noqa: SLF001
        current._collector.use_data(data, None)  # noqa: SLF001
    elif options is not None:
        current = importlib.import_module("coverage").Coverage(data_file=None)
        for name, value in options.items():
            current.set_option(f"run:{name}", value)
        current.start()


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


def _current() -> Any:
    kind = getattr(sys.modules.get("coverage"), "Coverage", None)
    return None if kind is None else kind.current()


def _current_data() -> Any:
    if (current := _current()) is None:
        return None
    with warnings.catch_warnings():
        # coverage.py warns of the modules that this process has not imported.
        warnings.simplefilter("ignore")
        return current.get_data()
