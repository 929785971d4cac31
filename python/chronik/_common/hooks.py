"""Callbacks that the pytest plugin registers without importing ``chronik.Cluster``."""

from collections.abc import Callable
from typing import Any
from weakref import WeakSet

# Called with each cluster after it has started.
on_start: list[Callable[[Any], None]] = []
# The clusters that have been started, for a callback that is registered too late to see them.
started: WeakSet[Any] = WeakSet()
# Called after an application has started, with the function that stops it.
on_application: list[Callable[[Callable[[], None]], None]] = []
