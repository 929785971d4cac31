"""What ``injection`` tells the ``conductor`` to do."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TypeAlias

from .trace import Fired, Partition


@dataclass
class Release:
    """Lets a held request continue.

    Attributes:
        request: The ID of the request.
        error: An error code for the response.
        is_error_after_serving: Whether the request takes effect despite the error.
        error_partition: The only partition that gets the error.
        drops_response: Whether the connection closes instead.
        fetch_ends: For each partition, the offset from which records are left out.
    """

    request: int
    error: int | None = None
    is_error_after_serving: bool = False
    error_partition: Partition | None = None
    drops_response: bool = False
    fetch_ends: dict[Partition, int] = field(default_factory=dict)


@dataclass
class Evict:
    """Ends the session of a member."""

    group: str
    member: str


@dataclass
class Rebalance:
    """Starts a rebalance."""

    group: str


@dataclass
class MoveLeader:
    """Makes a follower the leader of a partition."""

    partition: Partition


@dataclass
class MoveCoordinator:
    """Makes another node the coordinator of a group."""

    group: str


@dataclass
class Kill:
    """Kills an application, which is then restarted."""

    application: int


@dataclass
class AppendMarker:
    """Appends a transaction marker, provided that the partition has this many records."""

    partition: Partition
    records: int


Change: TypeAlias = Evict | Rebalance | MoveLeader | MoveCoordinator | Kill | AppendMarker


@dataclass
class Inject:
    """Announces a fault, and makes its change to the cluster if it has one."""

    fired: Fired
    change: Change | None = None


Action: TypeAlias = Inject | Release
