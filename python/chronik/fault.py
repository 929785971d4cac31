"""The handle of a slow disk, a stalled disk or a bandwidth limit."""

from __future__ import annotations

from types import TracebackType
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._cluster.runtime import Runtime
    from ._cluster.slow_parts import Slowdown


class Fault:
    """The handle that :meth:`Node.slow_disk`, :meth:`Node.stall_disk` and :meth:`Cluster.limit_bandwidth` return.

    As a context manager, it ends the fault at the end of the block. :meth:`Cluster.heal` and :meth:`Cluster.reset` end
    it too. While several faults affect the same disk or link, the newest applies.
    """

    def __init__(self, runtime: Runtime, slowdown: Slowdown) -> None:
        """Created by the cluster."""
        self._runtime = runtime
        self._slowdown = slowdown

    @property
    def is_active(self) -> bool:
        """True until the fault has ended or the cluster has stopped."""
        return self._runtime.engine is not None and self._runtime.slow_parts.is_active(self._slowdown)

    def remove(self) -> None:
        """Ends the fault. Calling it again has no effect.

        Example:
            stall = cluster.node(1).stall_disk()
            ...
            stall.remove()
        """
        engine = self._runtime.engine
        # After a fork, the cluster and its faults belong to the parent.
        if engine is not None and self._runtime.is_in_own_process:
            self._runtime.slow_parts.end(engine, lambda slowdown: slowdown is self._slowdown)

    def __enter__(self) -> Fault:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.remove()

    def __repr__(self) -> str:
        return f"<chronik.Fault: {self._slowdown.span.text}, {'active' if self.is_active else 'over'}>"
