"""The kinds of faults. Each does only what Apache Kafka can do to a client."""

from __future__ import annotations

import enum
from typing import Final, NamedTuple

COMMITS: Final = ("OffsetCommit", "TxnOffsetCommit")
# The subject of these APIs is a partition. That of the others is a group, a transactional ID or a client ID.
PARTITION_APIS: Final = ("Produce", "Fetch", "ListOffsets")


class Trait(enum.Flag):
    """What a request has, and a fault may need."""

    NONE = 0
    MEMBER = enum.auto()
    """It comes from a member of a consumer group."""
    APPLICATION = enum.auto()
    """It comes from a process of ``Cluster.application`` that is restarted."""
    REPLICAS = enum.auto()
    """Its partition or its coordinator can move to another node."""
    RESPONSE = enum.auto()
    """The client expects a response."""
    ACKS_ALL = enum.auto()


class Kind(NamedTuple):
    """A kind of fault.

    Attributes:
        name: Its name in tokens and options.
        apis: The APIs at whose points it can fall, in the order of the search.
        needs: The traits that the request must have.
        effect: What happened. ``{event}`` is the point, and ``{group}`` the client's group.
        cause: Why that can happen with Apache Kafka.
        is_optional: Whether the search tries it only on request.
    """

    name: str
    apis: tuple[str, ...]
    needs: Trait
    effect: str
    cause: str
    is_optional: bool = False


_KILLED_APIS: Final = (*COMMITS, "Produce")
_HOST_FAILS: Final = "A host can fail at any moment."
_ROLLING_RESTART: Final = "A rolling restart causes this in Kafka."

# In the order of the search: the kinds that find the most come first.
KINDS: Final = {
    kind.name: kind
    for kind in (
        Kind(
            "evict",
            (*COMMITS, "Fetch", "SyncGroup"),
            Trait.MEMBER,
            "A member of group {group} lost its session just before {event}.",
            "A long pause causes this in Kafka.",
        ),
        Kind(
            "lose_response",
            ("Produce", *COMMITS, "EndTxn", "Fetch", "ListOffsets", "InitProducerId"),
            Trait.RESPONSE,
            "The broker served {event}, but the client did not receive the response.",
            "Any connection can break at that moment.",
        ),
        Kind(
            "rebalance",
            ("Fetch", *COMMITS),
            Trait.MEMBER,
            "Group {group} began a rebalance just before {event}.",
            "A member that joins or leaves causes this in Kafka.",
        ),
        Kind(
            "lag",
            ("Fetch",),
            Trait.NONE,
            "The partition's records paused for 2 s just before {event}.",
            "Kafka's partitions are independent, and a batch can end at any record.",
        ),
        Kind(
            "kill_after",
            _KILLED_APIS,
            Trait.APPLICATION,
            "The application was killed just after the broker served {event}, and was restarted.",
            _HOST_FAILS,
        ),
        Kind(
            "kill_before",
            _KILLED_APIS,
            Trait.APPLICATION,
            "The application was killed just before {event} reached the broker, and was restarted.",
            _HOST_FAILS,
        ),
        Kind(
            "too_few_replicas",
            ("Produce",),
            Trait.ACKS_ALL,
            "The broker rejected {event}.",
            "Kafka does this while the ISR is smaller than min.insync.replicas.",
        ),
        Kind(
            "move_leader",
            ("Produce", "Fetch"),
            Trait.REPLICAS,
            "The partition's leader changed just before {event}.",
            _ROLLING_RESTART,
        ),
        Kind(
            "move_coordinator",
            (*COMMITS, "OffsetFetch"),
            Trait.REPLICAS,
            "The coordinator of group {group} changed just before {event}.",
            _ROLLING_RESTART,
        ),
        Kind(
            "slow",
            ("ListOffsets", "JoinGroup", "ConsumerGroupHeartbeat", "Produce"),
            Trait.NONE,
            "The broker delayed {event} by 2 s.",
            "A busy broker, or another member that is late to rejoin, causes this in Kafka.",
        ),
        Kind(
            "timeout_after_append",
            ("Produce",),
            Trait.ACKS_ALL,
            "The broker stored {event}, but reported a timeout.",
            "Kafka does this if replication takes longer than the request's timeout.",
        ),
        Kind(
            "marker",
            ("Fetch",),
            Trait.NONE,
            "A transaction marker was appended to the partition before {event}, so its last offset holds no record.",
            "Kafka does this if the upstream producer uses transactions.",
            is_optional=True,
        ),
        Kind(
            "refuse",
            ("Produce",),
            Trait.RESPONSE,
            "The broker rejected {event}.",
            "Kafka does this if an operator lowers the topic's max.message.bytes.",
            is_optional=True,
        ),
    )
}
