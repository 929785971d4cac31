"""Callbacks that the pytest plugin registers without importing ``chronik.Cluster``."""

import random
from collections.abc import Callable
from typing import Any, Final
from weakref import WeakSet

# Gives a run of `--chronik-explore` the ID of the exploring process, whose clients its clusters must reject.
EXCLUDED_PROCESS_VARIABLE: Final = "PYTEST_CHRONIK_EXCLUDED_PROCESS"

# Called with each cluster after it has started.
on_start: list[Callable[[Any], None]] = []
# The clusters that have been started, for a callback that is registered too late to see them.
started: WeakSet[Any] = WeakSet()
# Called after an application has started, with the function that stops it.
on_application: list[Callable[[Callable[[], None]], None]] = []

# The state of `random` before any conftest.py could seed it.
INITIAL_RANDOM_STATE: Final = random.getstate()
