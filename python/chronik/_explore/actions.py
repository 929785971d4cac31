"""What ``injection`` tells the ``conductor`` to do."""

from dataclasses import dataclass, field
from typing import NamedTuple

from .trace import Fired, Namespace, Partition


@dataclass
class Release:
    """Lets a held request continue.

    Attributes:
        request: The ID of the request.
        error: The name of an error for the response, or ``""``.
        is_served_anyway: Whether the request takes effect, even if the error usually rejects it.
        error_partition: The only partition that gets the error.
        drops_response: Whether the connection closes instead.
        fetch_ends: For each partition, the offset from which records are left out.
        unassigned: For the SyncGroup request of a group's leader, the partitions that no member receives.
    """

    request: int
    error: str = ""
    is_served_anyway: bool = False
    error_partition: Partition | None = None
    drops_response: bool = False
    fetch_ends: dict[Partition, int] = field(default_factory=dict)
    unassigned: frozenset[Partition] = frozenset()


class Server(NamedTuple):
    """The leader of a partition, or the coordinator of a group or of a transactional ID."""

    namespace: Namespace
    name: str
    partition: int | None = None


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
class Join:
    """Adds a member to a group of KIP-848. The member reads nothing."""

    group: str
    member: str
    topics: list[str]


@dataclass
class Move:
    """Gives a role to another node."""

    server: Server


@dataclass
class Stop:
    """Kills the node that has a role, for the rest of the run."""

    server: Server


@dataclass
class Kill:
    """Kills an application, which is then restarted."""

    application: int


@dataclass
class Terminate:
    """Sends SIGTERM to an application, which is restarted when it has exited."""

    application: int


@dataclass
class Append:
    """Appends what a kind of ``catalogue.APPENDS`` names, provided that the partition has this many records."""

    kind: str
    partition: Partition
    records: int


@dataclass
class AddPartition:
    """Adds a partition to a topic."""

    topic: str


@dataclass
class DeleteGroup:
    """Deletes a group without members, and its offsets."""

    group: str


type Change = Evict | Rebalance | Join | Move | Stop | Kill | Terminate | Append | AddPartition | DeleteGroup


@dataclass
class Inject:
    """Announces a fault, and makes its change to the cluster if it has one."""

    fired: Fired
    change: Change | None = None


type Action = Inject | Release | Change
