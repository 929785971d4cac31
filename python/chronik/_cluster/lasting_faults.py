"""The faults without a handle that are in effect, such as cut links, so that a scope can end only its own."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Hashable
from typing import Final, NamedTuple

LASTING_FAULTS_MAX: Final = 4096
LINKS: Final = "links"
CERTIFICATE: Final = "certificate"


def quota_kind(client_id: str | None, user: str | None, rate: str) -> Hashable:
    """Returns the kind of the faults that set one rate for one client or user."""
    return ("quota", client_id, user, rate)


class LastingFault(NamedTuple):
    """A call that injected a fault. One call, such as ``recover()``, ends all faults of a kind."""

    kind: Hashable
    repeat: Callable[[], object]


class LastingFaults:
    """The most recent such calls, oldest first."""

    def __init__(self) -> None:
        """Starts without faults."""
        self._faults: deque[LastingFault] = deque(maxlen=LASTING_FAULTS_MAX)

    def add(self, kind: Hashable, repeat: Callable[[], object]) -> None:
        """Records a fault. ``repeat`` injects it again, without recording it."""
        self._faults.append(LastingFault(kind, repeat))

    def all(self) -> list[LastingFault]:
        """Returns the faults that are in effect."""
        return list(self._faults)

    def discard(self, has_ended: Callable[[Hashable], bool]) -> None:
        """Forgets the faults of the kinds that have ended."""
        self._faults = deque((fault for fault in self.all() if not has_ended(fault.kind)), maxlen=LASTING_FAULTS_MAX)

    def end(self, kind: Hashable, ending: Collection[LastingFault], end_kind: Callable[[], object]) -> None:
        """Ends all faults of a kind by calling ``end_kind``, and injects those that are not in ``ending`` again."""
        remaining = [fault for fault in self.all() if fault.kind == kind and fault not in ending]
        end_kind()
        self.discard(lambda other: other == kind)
        for fault in remaining:
            fault.repeat()
            self._faults.append(fault)
