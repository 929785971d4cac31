"""The views of a cluster and of its nodes that ``Cluster.scope`` yields.

A view forwards everything to its target and reports the target's class, so it is accepted wherever the target is. It
is a proxy instead of a subclass, so that it also works for an external cluster, and keeps no copy of any state.
"""

from __future__ import annotations

import functools
import inspect
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final

from .._kafka.client.checkpoint import Checkpoint
from .scoped_faults import ScopedFaults

# pytest shows the arguments of frames that are not hidden, and these may contain passwords.
__tracebackhide__ = True

# The methods that run with the view as ``self``, so that they see its checkpoint.
_SCOPED_METHODS: Final = ("records", "wait_for_records", "scope", "as_async")
_RETURNING_NODES: Final = ("nodes", "node", "leader", "followers", "controller", "coordinator", "add_node")


class _View:
    """A view of a node, and the base of the view of a cluster."""

    _target: Any
    _faults: ScopedFaults

    def __init__(self, target: Any, faults: ScopedFaults, **own: object) -> None:
        vars(self).update(_target=target, _faults=faults, **own)

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        kind: type = self._target.__class__
        return kind

    def __getattr__(self, name: str) -> Any:
        # `copy` and `pickle` look up special methods on a view that has no target yet.
        if name.startswith("__"):
            raise AttributeError(name)
        value = getattr(self._target, name)
        if name.startswith("_") or not callable(value):
            return self._with_node_views(name, value)

        @functools.wraps(value)
        def call(*arguments: Any, **keywords: Any) -> Any:
            return self._with_node_views(name, self._faults.call(self._target, name, arguments, keywords))

        return call

    def _with_node_views(self, name: str, value: Any) -> Any:
        if name not in _RETURNING_NODES:
            return value
        return [_View(node, self._faults) for node in value] if isinstance(value, list) else _View(value, self._faults)

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self._target, name, value)

    def __delattr__(self, name: str) -> None:
        delattr(self._target, name)

    def __dir__(self) -> list[str]:
        return dir(self._target)

    def __eq__(self, other: object) -> bool:
        return bool(self._target == (other._target if isinstance(other, _View) else other))

    def __hash__(self) -> int:
        return hash(self._target)

    def __repr__(self) -> str:
        return repr(self._target)


class _ClusterView(_View):
    """A view of a cluster, with a ``_checkpoint`` of its own."""

    def __getattr__(self, name: str) -> Any:
        if name in _SCOPED_METHODS:
            return inspect.getattr_static(self.__class__, name).__get__(self)
        return super().__getattr__(name)

    def __repr__(self) -> str:
        return f"<scope of {super().__repr__()[1:]}"


class Scopes:
    """The checkpoints of the scopes of one cluster."""

    def __init__(self) -> None:
        """Starts without scopes."""
        self.open: list[Checkpoint] = []
        self.failed: Checkpoint | None = None
        """The innermost scope that an exception has ended. It has closed before the failure report is written."""

    def reported(self) -> Checkpoint | None:
        """Returns the checkpoint after which a failure report shows records, or None to show all."""
        return self.failed or (self.open[-1] if self.open else None)


@contextmanager
def open_scope(
    cluster: Any, take_checkpoint: Callable[[], Checkpoint], scopes: Scopes, faults: ScopedFaults
) -> Iterator[Any]:
    """Yields a view of the cluster that begins now, and ends its faults afterwards."""
    pid, checkpoint = os.getpid(), take_checkpoint()
    scopes.failed = None
    scopes.open.append(checkpoint)
    error = None
    try:
        yield _ClusterView(cluster, faults, _checkpoint=checkpoint)
    except BaseException as raised:
        scopes.failed = scopes.failed or checkpoint
        error = raised
        raise
    finally:
        scopes.open.remove(checkpoint)
        # A forked child that leaves the block must not control the cluster, which belongs to its parent.
        if os.getpid() == pid:
            faults.end(error)
