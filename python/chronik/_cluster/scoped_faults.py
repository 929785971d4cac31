"""Records the faults that are injected through a scope, and ends them.

A call that returns a context manager, as ``intercept`` does, needs nothing here. Any other call with a lasting effect
needs a row in ``_NODE_REPAIRS`` or a case in ``_endings``.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Hashable, Mapping
from contextlib import AbstractContextManager, ExitStack
from typing import Any, Final

from ..node import Node
from .base import runtime_of
from .lasting_faults import CERTIFICATE, LINKS, LastingFault, LastingFaults, quota_kind

__tracebackhide__ = True


def _thaw(node: Node) -> None:
    if node.is_running:
        node.thaw()


def _restart(node: Node) -> None:
    if not node.is_running:
        node.restart()


def _readmit(node: Node) -> None:
    if node.is_running and not node.has_vote:
        node.readmit()


# Each repair is applied to all nodes before the next one, because a later one may need a majority.
_REPAIR_ORDER: Final = (_thaw, _restart, _readmit)
_NODE_REPAIRS: Final = {
    "freeze": (_thaw,),
    "stop": (_restart,),
    "kill": (_restart,),
    "crash": (_restart,),
    "wipe": (_restart, _readmit),
}
# These return context managers that are not faults.
_NOT_FAULTS: Final = ("history", "start")


def _endings(cluster: Any, method: str, keywords: Mapping[str, Any]) -> dict[Hashable, Callable[[], object]]:
    """Returns the kinds of fault that a call of the cluster has injected, each with the call that ends it."""
    if method in ("cut", "isolate", "delay", "drop"):
        return {LINKS: runtime_of(cluster).restore_links}
    if method == "use_certificate":
        return {CERTIFICATE: functools.partial(cluster.use_certificate, "valid")}
    if method == "set_quota":
        entity = {name: keywords.get(name) for name in ("client_id", "user")}
        return {
            quota_kind(**entity, rate=rate): functools.partial(cluster.set_quota, **entity, **{rate: None})
            for rate in keywords.keys() - entity.keys()
        }
    return {}


class ScopedFaults:
    """The faults of one scope."""

    def __init__(self, cluster: Any, lasting: LastingFaults) -> None:
        """``lasting`` holds the faults of all callers, as far as this process knows them."""
        self._cluster = cluster
        self._lasting = lasting
        self._handles = ExitStack()
        self._endings: dict[Hashable, Callable[[], object]] = {}
        self._own: set[LastingFault] = set()
        self._repairs: set[tuple[Callable[[Node], None], int]] = set()

    def call(self, target: Any, method: str, arguments: tuple[Any, ...], keywords: dict[str, Any]) -> Any:
        """Calls a method of the cluster or of one of its nodes, and records the fault that it injects, if any."""
        result = getattr(target, method)(*arguments, **keywords)
        if isinstance(result, AbstractContextManager) and method not in _NOT_FAULTS:
            self._handles.push(result)
        elif target is not self._cluster:
            self._repairs.update((repair, target.id) for repair in _NODE_REPAIRS.get(method, ()))
        elif endings := _endings(target, method, keywords):
            self._endings |= endings
            newest = {fault.kind: fault for fault in self._lasting.all() if fault.kind in endings}
            self._own.update(newest.values())
        return result

    def end(self, error: BaseException | None) -> None:
        """Ends all faults, even if ending one of them fails. ``error`` is the exception that ends the scope."""
        if not self._cluster.is_running:
            return
        # The stack runs these steps in reverse: handles first, then links, then nodes.
        with ExitStack() as steps:
            for repair, id in sorted(
                self._repairs, key=lambda row: (_REPAIR_ORDER.index(row[0]), row[1]), reverse=True
            ):
                steps.callback(self._repair, repair, id)
            for fault_kind, end_kind in self._endings.items():
                steps.callback(self._lasting.end, fault_kind, self._own, end_kind)
            steps.callback(self._handles.__exit__, None if error is None else type(error), error, None)

    def _repair(self, repair: Callable[[Node], None], id: int) -> None:
        # The node may have been removed since.
        for node in self._cluster.nodes:
            if node.id == id:
                repair(node)
