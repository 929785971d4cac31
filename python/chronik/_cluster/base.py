"""The base classes that connect ``chronik.Cluster`` and ``chronik.Node`` to the cluster's ``Runtime``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from .unknown_names import SuggestsAttributes

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

    from ..node import Node
    from .runtime import Runtime


class RuntimeHandle(SuggestsAttributes):
    """A public object through which users operate on a cluster: a ``Cluster`` or a ``Node``."""

    _runtime: Runtime


def runtime_of(handle: RuntimeHandle) -> Runtime:
    """Returns the internal interface of a cluster, or of the cluster that a node belongs to."""
    return handle._runtime  # noqa: SLF001


class ClusterBase(RuntimeHandle):
    """The base of ``Cluster``'s mixins. It declares, for type checkers, the members of ``Cluster`` that they use."""

    if TYPE_CHECKING:

        @property
        def bootstrap_servers(self) -> str:
            """The addresses of all nodes, separated by commas."""

        def node(self, id: int) -> Node:
            """Returns the node with this ID."""

        def _suggesting_topic(self, topic: str) -> AbstractContextManager[None]: ...

        def _node_id(self, argument: str, value: Node | int) -> int: ...
