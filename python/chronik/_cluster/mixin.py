"""What the modules that ``chronik.Cluster`` is built from may use of it."""

from __future__ import annotations

from contextlib import AbstractContextManager
from typing import TYPE_CHECKING

from ..node import Node
from .base import RuntimeHandle


class ClusterBase(RuntimeHandle):
    """The base of ``Cluster``'s mixins. It declares, for type checkers, the members of ``Cluster`` that they use."""

    if TYPE_CHECKING:

        @property
        def bootstrap_servers(self) -> str:
            """The addresses of all nodes, separated by commas."""

        @property
        def nodes(self) -> list[Node]:
            """All nodes in the order of their IDs."""

        def heal(self) -> None:
            """Ends all faults of nodes and links."""

        def node(self, id: int) -> Node:
            """Returns the node with this ID."""

        def _suggesting_topic(self, topic: str) -> AbstractContextManager[None]: ...

        def _node_id(self, argument: str, value: Node | int) -> int: ...

        def _node(self, id: int) -> Node: ...
