"""Gives ids to the objects that a caller refers to in later calls, such as interceptions and snapshots."""

import itertools
import threading
from collections.abc import Callable
from contextlib import ExitStack

from ..errors import ClusterStateError, NotFoundError
from . import limits


class Handles:
    """The open handles of one server, and the most recently ended ones. Ids are not reused."""

    def __init__(self, has_ended: Callable[[object], bool]) -> None:
        """``has_ended`` reports whether an object has ended without :meth:`end`, as an interception can."""
        self._has_ended = has_ended
        self._lock = threading.Lock()
        self._ids = itertools.count(1)
        self._open: dict[int, object] = {}
        self._blocks: dict[int, ExitStack] = {}
        self._ended: dict[int, object] = {}

    def add(self, create: Callable[[ExitStack], object]) -> int:
        """Calls ``create`` if there is capacity for another handle, and returns the id of its result.

        ``create`` gets a stack, which :meth:`end` closes.
        """
        with self._lock:
            if len(self._open) >= limits.OPEN_HANDLES_MAX:
                for id in [id for id, value in self._open.items() if self._has_ended(value)]:
                    self._keep_ended(id, self._open.pop(id))
                    self._blocks.pop(id).close()
            if len(self._open) >= limits.OPEN_HANDLES_MAX:
                raise ClusterStateError(f"{len(self._open):,} handles are open; remove those that are no longer needed")
        # Outside the lock, because it can block. Concurrent calls exceed the limit by at most one each.
        block = ExitStack()
        value = create(block)
        with self._lock:
            id = next(self._ids)
            self._open[id], self._blocks[id] = value, block
        return id

    def get(self, id: object) -> object:
        """Returns the object of an open or ended handle."""
        with self._lock:
            value = self._open.get(id, self._ended.get(id)) if type(id) is int else None
        if value is None:
            raise NotFoundError(
                f"there is no handle {id!r}, or it was removed; use the result of a call such as intercept"
            )
        return value

    def end(self, id: int, *, keep: bool) -> None:
        """Ends a handle unless it has ended. With ``keep``, :meth:`get` still finds it."""
        with self._lock:
            if id not in self._open:
                return
            value, block = self._open.pop(id), self._blocks.pop(id)
            if keep:
                self._keep_ended(id, value)
        block.close()

    def _keep_ended(self, id: int, value: object) -> None:
        self._ended[id] = value
        if len(self._ended) > limits.ENDED_HANDLES_MAX:
            del self._ended[next(iter(self._ended))]
