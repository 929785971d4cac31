"""The handle of a fault."""

from types import TracebackType
from typing import Self

from ._cluster import faults
lazy from ._cluster.fault_table import Entry
lazy from ._cluster.runtime import Runtime


class Fault:
    """What every call that injects a fault returns, such as :meth:`Cluster.isolate` or :meth:`Node.kill`.

    The fault is already in effect. It lasts until the end of its ``with`` block, its :meth:`remove`, the end of its
    scope, or :meth:`Cluster.recover`. Discarding the object ends nothing. Ending one fault leaves overlapping ones in
    force. While several faults give different values to one thing, such as the delay of a link, the newest applies.
    If other faults leave too few nodes to remove a quota or to readmit a wiped node, that happens when they end.

    Example:
        with cluster.leader("orders").kill():
            cluster.produce("orders", "acknowledged by the next leader")
    """

    def __init__(self, runtime: Runtime, entry: Entry) -> None:
        """Created by the cluster."""
        self._runtime = runtime
        self._entry = entry
        # A cluster that is started again has a new table, and none of the earlier faults.
        self._table = runtime.faults

    @property
    def is_active(self) -> bool:
        """True until the fault has ended or the cluster has stopped."""
        return self._runtime.engine is not None and self._runtime.faults is self._table and bool(self._entry.settings)

    def remove(self) -> None:
        """Ends the fault, so that a stopped node, for example, runs again. Calling it again has no effect.

        Alternative:
            Prefer the ``with`` block of the :class:`Fault`. Use this method if faults overlap without being nested.

        Example:
            stall = cluster.node(1).stall_disk()
            ...
            stall.remove()
        """
        # After a fork, the cluster and its faults belong to the parent.
        if self._runtime.engine is not None and self._runtime.is_in_own_process:
            faults.end(self._runtime, lambda entry, _: entry is self._entry)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        note_faults(self, error)
        self.remove()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.__exit__(kind, error, traceback)

    def __repr__(self) -> str:
        return f"<chronik.Fault: {self._entry.text}, {'active' if self.is_active else 'over'}>"


def note_faults(fault: Fault, error: BaseException | None) -> None:
    """Keeps the faults of the cluster for the report of a failed test, before an exception ends ``fault``."""
    if fault._runtime.engine is not None and fault._runtime.is_in_own_process:  # noqa: SLF001
        fault._runtime.faults.note_on(error)  # noqa: SLF001


def has_effect(fault: Fault) -> bool:
    """Whether a fault is active, and newer faults have not replaced all of its values."""
    entry = fault._entry  # noqa: SLF001
    return fault.is_active and (entry.span is not None or not entry.has_span or entry.is_interception)


def ending_stage(fault: Fault) -> int:
    """Returns the key by which faults are sorted to end them together."""
    return max((part.kind.value.stage for part in list(fault._entry.settings)), default=0)  # noqa: SLF001
