"""``--chronik-explore``, ``--chronik-replay`` and the marker's ``faults=``, as pytest plugins around ``_explore``.

- ``replay``: runs a test under a schedule, in the current process;
- ``session``: explores the tests. Its process runs none of them, so that it can fork and holds none of their resources;
- ``runner``: starts a process for each run, and waits for it;
- ``child``: runs the test once in such a process;
- ``exclusion``: keeps the clients of the exploring process away from a run's clusters;
- ``presentation``: turns the result of a search into reports;
- ``failures``: reduces an exception or a hang to a ``Failure``;
- ``options``: validates the options and the marker ``chronik_explore``.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest

from ...cluster import Cluster
from . import child, options
from .replay import ReplayPlugin
from .session import ExplorePlugin

_NAME = "chronik-replay"


def register(config: pytest.Config, is_left_behind: Callable[[Cluster], bool]) -> None:
    """Registers the plugins that the options need, once. Faults spare the clusters that are ``is_left_behind``."""
    if config.pluginmanager.has_plugin(_NAME):
        return
    chosen = options.read_options(config)
    replay = ReplayPlugin(chosen.replay, is_left_behind)
    config.pluginmanager.register(replay, _NAME)
    if (job := child.take_job_from_environment()) is not None:
        config.pluginmanager.register(child.SpawnedRun(job, replay), "chronik-explore-run")
    elif chosen.depth is not None:
        config.pluginmanager.register(ExplorePlugin(config, chosen, replay), "chronik-explore")
