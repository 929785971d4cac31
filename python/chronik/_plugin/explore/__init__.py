"""``--chronik-explore``, ``--chronik-replay`` and the marker's ``faults=``, as pytest plugins around ``_explore``.

- ``replay``: runs a test under a schedule, in the current process;
- ``session``: explores the tests. Its process runs none of them, so that it can fork and holds none of their resources;
- ``runner``, ``forking`` and ``jobs``: start the processes of the runs, and wait for them;
- ``child``: runs tests in such a process, with the help of ``crashes``, ``interruption``, ``resources`` and
  ``coverage_data``;
- ``exclusion``: keeps the clients of the exploring process away from a run's clusters;
- ``presentation``: turns the result of a search into reports;
- ``memory``: keeps failed and tried schedules in pytest's cache;
- ``failures``: reduces an exception or a hang to a ``Failure``;
- ``options``: validates the options and the marker ``chronik_explore``.
"""

from collections.abc import Callable

import pytest

from ...cluster import Cluster
from . import jobs, options
from .replay import HangPlugin, ReplayPlugin
from .runner import SpawnedPytest
from .session import ExplorePlugin

_NAME = "chronik-replay"


def register(config: pytest.Config, is_left_behind: Callable[[Cluster], bool]) -> None:
    """Registers the plugins that the options need, once. Faults spare the clusters that are ``is_left_behind``."""
    if config.pluginmanager.has_plugin(_NAME):
        return
    schedule = options.check_options(config)
    replay = ReplayPlugin(schedule, is_left_behind)
    config.pluginmanager.register(replay, _NAME)
    config.pluginmanager.register(replay.watch)
    if schedule:
        config.pluginmanager.register(HangPlugin(config))
    if (jobs_file := jobs.take_jobs_file()) is not None:
        config.pluginmanager.register(SpawnedPytest(jobs_file, replay), "chronik-explore-run")
    elif config.getoption("chronik_explore") and not schedule:
        config.pluginmanager.register(ExplorePlugin(config, replay), "chronik-explore")
