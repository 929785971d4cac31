"""The views of a cluster and of its nodes that ``Cluster.scope`` yields.

A view forwards everything to its target and reports the target's class, so it is accepted wherever the target is. It
is a proxy instead of a subclass, so that it also works for an external cluster, and keeps no copy of any state.
"""

import functools
import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from types import MethodType
from typing import Any

from .._kafka.client.checkpoint import Checkpoint
from ..application import Application
from ..fault import Fault, ending_stage
from ..node import Node
from .fault_table import FAULTS_MAX

# pytest shows the arguments of frames that are not hidden, and these may contain passwords.
__tracebackhide__ = True


class _View:
    """A view of a node, and the base of the view of a cluster. It collects what its methods return for the scope."""

    _target: Any
    _owned: list[Fault | Application]

    def __init__(self, target: Any, owned: list[Fault | Application], **own: object) -> None:
        # A nested scope refers to the cluster itself, not to the view of the outer scope.
        vars(self).update(_target=vars(target).get("_target", target), _owned=owned, **own)

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        kind: type = self._target.__class__
        return kind

    def __getattr__(self, name: str) -> Any:
        # `copy` and `pickle` look up special methods on a view that has no target yet.
        if name.startswith("__"):
            raise AttributeError(name)
        value = getattr(self._target, name)
        if name.startswith("_"):
            return value
        if not callable(value):
            return self._adopt(value)
        # A public method runs with the view as `self`, so that it sees the scope's checkpoint.
        is_own_method = isinstance(value, MethodType) and value.__self__ is self._target
        method = MethodType(value.__func__, self) if is_own_method else value
        return functools.wraps(value)(lambda *arguments, **keywords: self._adopt(method(*arguments, **keywords)))

    def _adopt(self, value: Any) -> Any:
        if isinstance(value, Node):
            return _View(value, self._owned)
        if isinstance(value, list) and value and isinstance(value[0], Node):
            return [_View(node, self._owned) for node in value]
        if isinstance(value, Fault | Application):
            self._owned.append(value)
            if len(self._owned) % FAULTS_MAX == 0:
                self._owned[:] = [item for item in self._owned if not isinstance(item, Fault) or item.is_active]
        return value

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

    def __repr__(self) -> str:
        return f"<scope of {super().__repr__()[1:]}"


class Scopes:
    """The checkpoints of the scopes of one cluster."""

    def __init__(self) -> None:
        """Starts without scopes."""
        self.open: list[Checkpoint] = []
        self.latest = Checkpoint()
        """The checkpoint from which the next one is derived."""
        self.failed: Checkpoint | None = None
        """The innermost scope that an exception has ended. It has closed before the failure report is written."""

    def reported(self) -> Checkpoint | None:
        """Returns the checkpoint after which a failure report shows records, or None to show all."""
        return self.failed or (self.open[-1] if self.open else None)


@contextmanager
def open_scope(
    cluster: Any, take_checkpoint: Callable[[], Checkpoint], scopes: Scopes, on_end: Callable[[], None]
) -> Iterator[Any]:
    """Yields a view of the cluster that begins now, and ends its faults and its applications before ``on_end``."""
    pid, checkpoint = os.getpid(), take_checkpoint()
    owned: list[Fault | Application] = []
    scopes.failed = None
    scopes.open.append(checkpoint)
    with ExitStack() as endings:
        try:
            yield _ClusterView(cluster, owned, _checkpoint=checkpoint)
        except BaseException:
            scopes.failed = scopes.failed or checkpoint
            raise
        finally:
            scopes.open.remove(checkpoint)
            # A forked child that leaves the block must not control the cluster, which belongs to its parent.
            if os.getpid() == pid and cluster.is_running:
                # The stack runs in reverse, and continues after an error.
                endings.callback(on_end)
                for item in sorted(owned, key=lambda item: -ending_stage(item) if isinstance(item, Fault) else 1):
                    endings.push(item)
