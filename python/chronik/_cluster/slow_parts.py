"""Keeps the slow disks and the limited links of a cluster, so that each fault can end on its own."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import TYPE_CHECKING, Final, NamedTuple

from ..errors import ClusterStateError

if TYPE_CHECKING:
    from .. import _chronik
    from .steps import FaultSpan

SLOWDOWNS_MAX: Final = 1024


class Disk(NamedTuple):
    """The disk of a node. Its setting is the delay of a sync in microseconds, or None for a stall."""

    node: int

    def apply(self, engine: _chronik.Cluster, us: int | None = 0) -> None:
        """Gives the disk a setting, by default that of a healthy disk."""
        engine.delay_syncs(self.node, us)


class Link(NamedTuple):
    """The link between two nodes. Its setting is its bandwidth in bytes per second."""

    lower: int
    higher: int

    def apply(self, engine: _chronik.Cluster, bytes_per_second: int | None = None) -> None:
        """Gives the link a setting, by default that of a healthy link."""
        engine.limit_bandwidth(self.lower, self.higher, bytes_per_second)


class Slowdown(NamedTuple):
    """One injected fault. The span makes it distinct from an equal one."""

    part: Disk | Link
    setting: int | None
    span: FaultSpan


class SlowParts:
    """The active slowdowns of one run of a cluster. Of several on one part, the newest applies."""

    def __init__(self) -> None:
        """Starts without slowdowns."""
        self._lock = threading.RLock()
        self._active: list[Slowdown] = []

    def begin(
        self, engine: _chronik.Cluster, part: Disk | Link, setting: int | None, begin_span: Callable[[], FaultSpan]
    ) -> Slowdown:
        """Applies a setting to a part. ``begin_span`` is called only if the engine accepts it."""
        with self._lock:
            if len(self._active) >= SLOWDOWNS_MAX:
                raise ClusterStateError(
                    f"{SLOWDOWNS_MAX:,} disk and bandwidth faults are active; end each with a with block or remove()"
                )
            part.apply(engine, setting)
            self._active.append(slowdown := Slowdown(part, setting, begin_span()))
        return slowdown

    def is_active(self, slowdown: Slowdown) -> bool:
        """Returns whether a slowdown has not ended."""
        return slowdown in self._active

    def end(self, engine: _chronik.Cluster, should_end: Callable[[Slowdown], bool]) -> None:
        """Ends the selected slowdowns. Their parts return to the newest remaining setting."""
        with self._lock:
            ending = [slowdown for slowdown in self._active if should_end(slowdown)]
            self._active = [slowdown for slowdown in self._active if slowdown not in ending]
            for slowdown in ending:
                slowdown.span.end()
            self._apply(engine, {slowdown.part for slowdown in ending})

    def limit_links_again(self, engine: _chronik.Cluster) -> None:
        """Applies the active bandwidth limits after the engine has restored all links."""
        with self._lock:
            self._apply(engine, {slowdown.part for slowdown in self._active if isinstance(slowdown.part, Link)})

    def _apply(self, engine: _chronik.Cluster, parts: set[Disk | Link]) -> None:
        newest = {slowdown.part: slowdown.setting for slowdown in self._active}
        for part in parts:
            # A node may have been removed since.
            if not set(part) <= set(engine.node_ids()):
                continue
            if part in newest:
                part.apply(engine, newest[part])
            else:
                part.apply(engine)
