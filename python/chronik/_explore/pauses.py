"""The time after a fault, during which it keeps a client from making progress.

A member notices most changes only at its next heartbeat, and a short test would have ended by then. Its records are
therefore withheld until it has recovered.
"""

import math
from dataclasses import dataclass, field
from typing import ClassVar, Final

from . import limits
from .changes import Change, Server
from .messages import Message, Release
from .roles import COMMITS, HEARTBEATS
from .trace import Partition

# Other assignors, such as those of Kafka Streams and Faust, repeat the partitions in a format of their own.
_EAGER_ASSIGNORS: Final = ("range", "roundrobin", "sticky")
_COOPERATIVE_ASSIGNOR: Final = "cooperative-sticky"


@dataclass
class Pause:
    """A pause of a fixed length. The subclasses end when the client has recovered.

    Attributes:
        seconds: How long it lasts at most.
        until: When it ends, once it has begun.
        after_request: The newest request at its start.
        partitions: The partitions whose records are withheld.
        clients: The client IDs from which they are withheld.
        then: The changes at its end.
        held: The requests that continue after those.
        next: The pause that begins then.
    """

    seconds: float = field(default_factory=lambda: limits.REJOIN_SECONDS_MAX)
    until: float = math.inf
    after_request: int = 0
    partitions: frozenset[Partition] = frozenset()
    clients: frozenset[str] = frozenset()
    then: list[Change] = field(default_factory=list)
    held: list[Release] = field(default_factory=list)
    next: Pause | None = None

    def holds(self, message: Message) -> bool:
        """Whether a request that has arrived must wait for the end of the pause."""
        return False

    def on_arrival(self, message: Message, release: Release, now: float) -> None:
        """May change how a request continues."""

    def on_served(self, message: Message, revoked: frozenset[Partition], now: float) -> None:
        """Follows the recovery. ``revoked`` are the partitions that the response takes away from its member."""

    def on_time(self, now: float) -> list[Change | Release]:
        """Returns what is due before the end."""
        return []


@dataclass(kw_only=True)
class Recovery(Pause):
    """Lasts until a request to a leader or coordinator succeeds.

    Attributes:
        server: The leader or coordinator.
        apis: The APIs of the request.
        error: The error with which the requests fail: ``error_count`` times, and for at least ``error_seconds``.
        node: The only node that returns the error.
    """

    server: Server
    apis: tuple[str, ...]
    error: str = ""
    error_count: int = 1
    error_seconds: float = 0
    node: int | None = None
    _fails_until: float = 0

    def on_arrival(self, message: Message, release: Release, now: float) -> None:
        """Adds the error."""
        if self._is_failing(now) and self._matches(message) and self.node in (None, message.connection[0]):
            release.error, release.error_partition = self.error, self._partition()

    def on_served(self, message: Message, revoked: frozenset[Partition], now: float) -> None:
        """Ends the pause at the first success."""
        partition = self._partition()
        # A member may rejoin or leave instead of sending another heartbeat.
        rejoins = self.apis == HEARTBEATS and (message.assignment is not None or message.leaves)
        if not (self._matches(message) or (rejoins and message.subject == self.server.name)):
            return
        if message.errors.get(partition) or message.errors.get(None):
            self.error_count -= 1
            self._fails_until = self._fails_until or now + self.error_seconds
        elif partition is None or partition in message.partitions:
            is_elsewhere = self.node not in (None, message.connection[0])
            if message.id > self.after_request and (is_elsewhere or not self._is_failing(now)):
                self.until = now

    def _is_failing(self, now: float) -> bool:
        return bool(self.error) and (self.error_count > 0 or now < self._fails_until)

    def _matches(self, message: Message) -> bool:
        is_own = self.server.partition is not None or (message.subject or message.client) == self.server.name
        return is_own and message.api in self.apis and message.client in self.clients

    def _partition(self) -> Partition | None:
        return None if self.server.partition is None else (self.server.name, self.server.partition)


@dataclass(kw_only=True)
class Rejoining(Pause):
    """Lasts until a group has assigned the ``awaited`` partitions again, or its only member has left."""

    group: str
    awaited: frozenset[Partition]
    is_alone: bool

    def on_served(self, message: Message, revoked: frozenset[Partition], now: float) -> None:
        """Follows the assignments."""
        if message.subject == self.group and message.id > self.after_request:
            self.awaited -= message.assignment or frozenset()
            if not self.awaited or (message.leaves and self.is_alone):
                self.until = now


@dataclass(kw_only=True)
class Takeover(Pause):
    """Keeps an evicted member out of its group. If it rejoined in time, its partitions would never move."""

    group: str
    awaited: frozenset[Partition]
    survivors: frozenset[str]

    def holds(self, message: Message) -> bool:
        """Holds the joins of all but the survivors."""
        return message.joins and message.subject == self.group and self.survivors.isdisjoint(message.members)

    def on_served(self, message: Message, revoked: frozenset[Partition], now: float) -> None:
        """Also counts a request that arrived before the eviction, because KIP-848 sends an assignment only once."""
        if message.subject == self.group and not self.survivors.isdisjoint(message.members):
            self.awaited -= message.assignment or frozenset()
            self.until = now if message.leaves else self.until

    def on_time(self, now: float) -> list[Change | Release]:
        """Gives the new owner time to read, once the partitions have moved and their former owner has noticed."""
        if self.partitions and self.held and not self.awaited:
            self.partitions, self.until = frozenset(), now + limits.DELAY_SECONDS
        return []


@dataclass(kw_only=True)
class Rebalancing(Rejoining):
    """Takes partitions away, as another member would, and returns them.

    Attributes:
        taken: The partitions to remove from the next assignment of a classic group.
        spares_eager: Whether a member of the eager protocol keeps them. It revokes all partitions to rejoin anyway.
        give_back: The change that returns the partitions, until it has been made.
    """

    taken: frozenset[Partition]
    spares_eager: bool
    give_back: Change | None
    _returns_at: float | None = None

    def on_arrival(self, message: Message, release: Release, now: float) -> None:
        """Edits the assignment."""
        if message.assigns and message.subject == self.group:
            release.unassigned, self.taken = self.taken, frozenset()

    def on_served(self, message: Message, revoked: frozenset[Partition], now: float) -> None:
        """Lets the remaining partitions deliver their records as soon as the others are gone."""
        if message.subject != self.group:
            return
        if message.assignor not in ("", _COOPERATIVE_ASSIGNOR, *(() if self.spares_eager else _EAGER_ASSIGNORS)):
            self.taken = frozenset()
        if revoked and self._returns_at is None:
            self.awaited = self.partitions = revoked
            self._returns_at, self.until = now + limits.AWAY_SECONDS, now + limits.REJOIN_SECONDS_MAX
        super().on_served(message, revoked, now)

    def on_time(self, now: float) -> list[Change | Release]:
        """Returns the partitions, unless a cooperative member has already rejoined and received them."""
        if self.give_back is None or self._returns_at is None or not self._returns_at <= now < self.until:
            return []
        change, self.give_back = self.give_back, None
        return [change]


@dataclass(kw_only=True)
class Busy(Pause):
    """Lasts until an application commits, although it has not finished its work."""

    application: int | None
    apis: ClassVar[tuple[str, ...]] = COMMITS

    def on_served(self, message: Message, revoked: frozenset[Partition], now: float) -> None:
        """Ends the pause at the first request of ``apis``."""
        if self._is_awaited(message):
            self.until = now

    def _is_awaited(self, message: Message) -> bool:
        is_own = message.application == self.application and message.id > self.after_request
        return is_own and message.api in self.apis


@dataclass(kw_only=True)
class AutoCommit(Busy):
    """Withholds records until just before an automatic commit, so that the commit falls inside their handler.

    The commit of the earlier records shows the phase of the client's timer.
    """

    _delivers_at: float = math.inf

    def holds(self, message: Message) -> bool:
        """Holds the fetches after the first commit, so that the delivery does not depend on the client's backoff."""
        is_waiting = bool(self.partitions) and self._delivers_at < math.inf
        return is_waiting and message.api == "Fetch" and message.application == self.application

    def on_served(self, message: Message, revoked: frozenset[Partition], now: float) -> None:
        """Plans the delivery at the first commit, and ends the pause at the first commit after the delivery."""
        if not self.partitions:
            super().on_served(message, revoked, now)
        elif self._is_awaited(message) and self._delivers_at == math.inf:
            self._delivers_at = now + limits.AUTO_COMMIT_SECONDS - limits.AUTO_COMMIT_LEAD_SECONDS
            self.until = now + limits.BUSY_SECONDS

    def on_time(self, now: float) -> list[Change | Release]:
        """Releases the fetches."""
        if now < self._delivers_at:
            return []
        self.partitions, self.held, fetches = frozenset(), [], self.held
        return [*fetches]


class Restart(Busy):
    """Lasts until a killed application writes or reads again."""

    apis = ("Produce", "Fetch")
