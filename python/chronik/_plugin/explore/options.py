"""Validates the command-line options of an exploration, and the marker ``chronik_explore``."""

from __future__ import annotations

from typing import Any, Final, NamedTuple

import pytest

from ..._common.suggestions import did_you_mean
from ..._explore import limits
from ..._explore.search import Settings
from ..._explore.tokens import Schedule, check_kind, parse_token
from ...errors import ChronikError

_MARKER: Final = "@pytest.mark.chronik_explore"
_LISTS: Final = ("without", "also", "clients")
_KEYWORDS: Final = (*_LISTS, "duplicates")


class Options(NamedTuple):
    """The command-line options. ``depth`` is None without ``--chronik-explore``."""

    depth: int | None
    runs: int
    jobs: int
    report: str | None
    replay: Schedule | None


def read_options(config: pytest.Config) -> Options:
    """Returns the options, or raises ``pytest.UsageError``."""
    depth, token = config.getoption("chronik_explore"), config.getoption("chronik_replay")
    for name in ("runs", "jobs", "report"):
        if depth is None and token is None and config.getoption(f"chronik_explore_{name}") is not None:
            raise pytest.UsageError(f"--chronik-explore-{name} has no effect without --chronik-explore; add it")
    if (depth or token is not None) and config.getoption("chronik_bootstrap") is not None:
        raise pytest.UsageError("faults cannot be injected into the cluster of --chronik-bootstrap; omit that option")
    # A replay wins, so that a token can be appended to the command that found it.
    depth = depth if token is None else None
    if depth and config.getoption("dist", "no") != "no" and config.getoption("tx", None):
        raise pytest.UsageError(
            "--chronik-explore starts its own processes and cannot use those of pytest-xdist; add -n 0, and "
            "--chronik-explore-jobs N for concurrent runs"
        )
    if depth and (config.getoption("usepdb", False) or config.getoption("trace", False)):
        raise pytest.UsageError("--chronik-explore runs tests in other processes; use --pdb with --chronik-replay")
    try:
        replay = None if token is None else parse_token("--chronik-replay", token)
    except ChronikError as error:
        raise pytest.UsageError(str(error)) from None
    runs = _count(config, "runs", limits.RUNS_DEFAULT, limits.RUNS_MAX)
    jobs = _count(config, "jobs", 1, limits.JOBS_MAX)
    return Options(depth, runs, jobs, config.getoption("chronik_explore_report"), replay)


def read_settings(item: pytest.Item, options: Options) -> Settings:
    """Combines the options with the test's markers. For each keyword, the closest marker that has it decides."""
    keywords: dict[str, Any] = {}
    for marker in item.iter_markers("chronik_explore"):
        if marker.args:
            raise pytest.UsageError(f"{item.nodeid}: {_MARKER} takes keywords only, such as without=['lag']")
        keywords = {**marker.kwargs, **keywords}
    for name, value in keywords.items():
        origin = f"{item.nodeid}: {_MARKER}({name}=...)"
        if name not in _KEYWORDS:
            remedy = did_you_mean(name, _KEYWORDS) or f"; expected one of {', '.join(_KEYWORDS)}"
            raise pytest.UsageError(f"{item.nodeid}: {_MARKER} has no option {name!r}{remedy}")
        if name == "duplicates" and not isinstance(value, bool):
            raise pytest.UsageError(f"{origin}: {value!r} must be True or False")
        if name in _LISTS and not (isinstance(value, (list, tuple, set)) and all(isinstance(v, str) for v in value)):
            raise pytest.UsageError(f"{origin}: {value!r} must be a list of names")
        try:
            for kind in value if name in ("without", "also") else ():
                check_kind(origin, kind)
        except ChronikError as error:
            raise pytest.UsageError(str(error)) from None
    return Settings(options.depth or 1, options.runs, **keywords)


def _count(config: pytest.Config, name: str, default: int, most: int) -> int:
    value: int | None = config.getoption(f"chronik_explore_{name}")
    if value is not None and not 1 <= value <= most:
        raise pytest.UsageError(f"--chronik-explore-{name} {value} is out of range; expected 1 to {most:,}")
    return value or default
