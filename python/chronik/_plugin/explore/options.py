"""Validates the command-line options of an exploration, and the marker ``chronik_explore``."""

import contextlib
from collections.abc import Iterator
from typing import Any, Final

import pytest

from ..._common.suggestions import did_you_mean
from ..._explore import diagnosis, limits
from ..._explore.known import KnownFindings
from ..._explore.settings import Settings
from ..._explore.tokens import Schedule, check_kind, parse_token
from ...errors import ChronikError

_MARKER: Final = "@pytest.mark.chronik_explore"
_LISTS: Final = ("without", "also", "clients", "accept")
_KEYWORDS: Final = (*_LISTS, "duplicates")


@contextlib.contextmanager
def as_usage_error() -> Iterator[None]:
    """Lets pytest report the errors of a ``with`` block without a traceback."""
    try:
        yield
    except ChronikError as error:
        raise pytest.UsageError(str(error)) from None


def check_options(config: pytest.Config) -> Schedule | None:
    """Returns the schedule of ``--chronik-replay``, if there is one. Raises ``pytest.UsageError``."""
    depth, token = config.getoption("chronik_explore"), config.getoption("chronik_replay")
    for name in ("explore-runs", "explore-jobs", "explore-time", "explore-report", "baseline", "baseline-update"):
        if depth is None and token is None and config.getoption(f"--chronik-{name}") is not None:
            raise pytest.UsageError(f"--chronik-{name} has no effect without --chronik-explore; add it")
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
    for name, most in (("runs", limits.RUNS_MAX), ("jobs", limits.JOBS_MAX), ("time", limits.BUDGET_SECONDS_MAX)):
        if (value := config.getoption(f"chronik_explore_{name}")) is not None and not 1 <= value <= most:
            raise pytest.UsageError(f"--chronik-explore-{name} {value} is out of range; expected 1 to {most:,}")
    with as_usage_error():
        return None if token is None else parse_token("--chronik-replay", token)


def read_budget(config: pytest.Config) -> int | None:
    """Returns the seconds of the time budget, if there is one."""
    flag: int | None = config.getoption("chronik_explore_time")
    if flag is not None or not (key := str(config.getini("chronik_explore_time"))):
        return flag
    if not (key.isdecimal() and 1 <= int(key) <= limits.BUDGET_SECONDS_MAX):
        raise pytest.UsageError(
            f"chronik_explore_time = {key} is invalid; expected seconds from 1 to {limits.BUDGET_SECONDS_MAX:,}"
        )
    return int(key)


def read_baseline(config: pytest.Config) -> KnownFindings:
    """Returns the known findings. The flag is relative to the current directory, and the key to the root directory."""
    flag, key = config.getoption("chronik_baseline"), config.getini("chronik_baseline")
    path = config.invocation_params.dir / flag if flag else config.rootpath / key if key else None
    return KnownFindings(path, "--chronik-baseline-update", updates=bool(config.getoption("chronik_baseline_update")))


def read_settings(item: pytest.Item) -> Settings:
    """Combines the options, the ini keys and the markers. The closest has precedence, but all of ``accept`` apply."""
    keywords: dict[str, Any] = {}

    def add(origin: str, name: str, value: Any) -> None:
        _validate(origin, name, value)
        keywords[name] = [*keywords.get(name, ()), *value] if name == "accept" else value

    for name in _KEYWORDS:
        try:
            value = item.config.getini(f"chronik_explore_{name}")
        except (TypeError, ValueError, pytest.UsageError) as error:
            raise pytest.UsageError(f"chronik_explore_{name}: {error}") from None
        if value:
            add(f"chronik_explore_{name}", name, value)
    for marker in reversed(list(item.iter_markers("chronik_explore"))):
        if marker.args:
            raise pytest.UsageError(f"{item.nodeid}: {_MARKER} takes keywords only, such as without=['lag']")
        for name, value in marker.kwargs.items():
            if name not in _KEYWORDS:
                remedy = did_you_mean(name, _KEYWORDS) or f"; expected one of {', '.join(_KEYWORDS)}"
                raise pytest.UsageError(f"{item.nodeid}: {_MARKER} has no option {name!r}{remedy}")
            add(f"{item.nodeid}: {_MARKER}({name}=...)", name, value)
    option = item.config.option
    depth, runs, jobs = option.chronik_explore, option.chronik_explore_runs, option.chronik_explore_jobs
    return Settings(depth, runs, jobs=jobs, stops_at_first=option.maxfail == 1, **keywords)


def _validate(origin: str, name: str, value: Any) -> None:
    if name == "duplicates" and not isinstance(value, bool):
        raise pytest.UsageError(f"{origin}: {value!r} must be True or False")
    if name in _LISTS and not (isinstance(value, (list, tuple, set)) and all(isinstance(v, str) for v in value)):
        raise pytest.UsageError(f"{origin}: {value!r} must be a list of names")
    for entry in value if name == "accept" else ():
        if not diagnosis.NAME.fullmatch(entry):
            raise pytest.UsageError(
                f"{origin}: {entry!r} is not the name of one finding, such as duplicates@Produce:bills"
            )
    with as_usage_error():
        for kind in value if name in ("without", "also") else ():
            check_kind(origin, kind)
