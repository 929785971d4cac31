"""Finds the group members of a process, so that they can be evicted when it ends.

The client ID cannot identify them, because the instances of an application usually share it.
"""

import contextlib
import functools
from collections import deque
from collections.abc import Callable
from typing import Final

from .. import _chronik
from ..errors import ChronikError
from .holding import HolderThread

MEMBERS_MAX: Final = 1000
_CONNECTIONS_CACHED_MAX: Final = 1000
_JOINING_APIS: Final = ("JoinGroup", "ConsumerGroupHeartbeat", "ShareGroupHeartbeat", "StreamsGroupHeartbeat")


class ProcessMembers:
    """The members that have joined a group over the connections of one process."""

    def __init__(self, engine: _chronik.Cluster | None, owns_port: Callable[[int], bool]) -> None:
        """Without an ``engine``, which a cluster in another process lacks, no member is found."""
        self._engine = engine
        self._members: deque[tuple[str, str]] = deque(maxlen=MEMBERS_MAX)
        self._owns = functools.lru_cache(_CONNECTIONS_CACHED_MAX)(lambda _connection, port: owns_port(port))
        self._thread = None if engine is None else HolderThread(engine, (), _JOINING_APIS, self._on_response)

    def all(self) -> list[tuple[str, str]]:
        """Returns the group and the member ID of each member."""
        return list(self._members)

    def evict(self) -> None:
        """Evicts the members that are still in their groups, and forgets all."""
        while self._members and self._engine is not None:
            # If the coordinator is unavailable, the session expires as it would in a deployment.
            with contextlib.suppress(ChronikError):
                self._engine.evict_member(*self._members.popleft())

    def close(self) -> None:
        """Stops looking for members."""
        if self._thread is not None:
            self._thread.close()

    def _on_response(self, held: _chronik.HeldRequest) -> None:
        # The connection is certain to exist while its response is held.
        if self._owns(held.connection, held.client_port):
            member = (held.request()["group_id"], (held.response() or {}).get("member_id"))
            if member[1] and member not in self._members:
                self._members.append((member[0], member[1]))
        held.release()
