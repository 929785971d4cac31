"""What the modules that ``chronik.Cluster`` is built from may use of it."""

from contextlib import AbstractContextManager
from datetime import timedelta
from functools import cached_property
from types import FunctionType
from typing import TYPE_CHECKING, Any

from ..fault import Fault
from ..node import Node
from . import faults
from .base import RuntimeHandle


class ClusterBase(RuntimeHandle):
    """The base of ``Cluster``'s mixins. It declares, for type checkers, the members of ``Cluster`` that they use."""

    def __init_subclass__(cls) -> None:
        """Makes Python's error for a wrong argument name ``Cluster``, because the manual does not have the mixins."""
        for name, member in vars(cls).items():
            if isinstance(member, FunctionType) and not name.startswith("_"):
                member.__qualname__ = f"Cluster.{name}"

    def _inject(self, description: str, kind: faults.Kind, settings: faults.Settings) -> Fault:
        return Fault(self._runtime, faults.inject(self._runtime, description, kind, settings))

    if TYPE_CHECKING:

        @property
        def bootstrap_servers(self) -> str:
            """The addresses of all nodes, separated by commas."""

        @property
        def nodes(self) -> list[Node]:
            """All nodes in the order of their IDs."""

        @cached_property
        def _open_transactions(self) -> dict[str, Any]: ...

        def heal(self) -> None:
            """Ends all faults of nodes and links."""

        def delay(self, a: Node | int, b: Node | int, ms: int | timedelta) -> Fault:
            """Adds latency between two nodes."""

        def node(self, id: int) -> Node:
            """Returns the node with this ID."""

        def _suggesting_topic(self, topic: str) -> AbstractContextManager[None]: ...

        def _node_id(self, argument: str, value: Node | int) -> int: ...

        def _node(self, id: int) -> Node: ...
