"""Callbacks that the pytest plugin registers without importing ``chronik.Cluster``."""

from collections.abc import Callable
from typing import Any

# Called with each cluster after it has started.
on_start: list[Callable[[Any], None]] = []
