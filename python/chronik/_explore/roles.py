"""The roles in which a broker serves requests, and the retriable errors that Apache Kafka returns in each."""

import enum
from typing import Final, NamedTuple

COMMITS: Final = ("OffsetCommit", "TxnOffsetCommit")
JOINS: Final = ("JoinGroup", "ConsumerGroupHeartbeat")
HEARTBEATS: Final = ("Heartbeat", "ConsumerGroupHeartbeat")

# The subject of these APIs is a partition.
LEADER_APIS: Final = ("Produce", "Fetch", "ListOffsets")
GROUP_APIS: Final = (*COMMITS, "OffsetFetch", "SyncGroup", *JOINS)
TRANSACTION_APIS: Final = ("EndTxn", "AddOffsetsToTxn", "AddPartitionsToTxn", "InitProducerId")
COORDINATOR_APIS: Final = (*GROUP_APIS, *TRANSACTION_APIS)
POINT_APIS: Final = (*LEADER_APIS, *COORDINATOR_APIS, "FindCoordinator")
# Heartbeats follow a timer, so they are no points. A fault of the coordinator at a fetched record hits the next one.
COORDINATOR_POINTS: Final = (*COORDINATOR_APIS, "Fetch")


class Trait(enum.Flag):
    """What a request has, and a fault may need."""

    NONE = 0
    MEMBER = enum.auto()
    CLASSIC = enum.auto()
    COORDINATED = enum.auto()
    APPLICATION = enum.auto()
    REPLICAS = enum.auto()
    MAJORITY = enum.auto()
    RESPONSE = enum.auto()
    ACKS_ALL = enum.auto()
    LEADER_EPOCH = enum.auto()
    STABLE_OFFSETS = enum.auto()
    READ_COMMITTED = enum.auto()


TRAIT_TEXTS: Final = {
    Trait.MEMBER: "a member of a consumer group",
    Trait.CLASSIC: "a member of a classic group",
    Trait.COORDINATED: "a group or a transactional ID",
    Trait.APPLICATION: "a process of cluster.application()",
    Trait.REPLICAS: "several replicas",
    Trait.MAJORITY: "three replicas of every partition",
    Trait.RESPONSE: "a client that expects a response",
    Trait.ACKS_ALL: "a producer with acks=all",
    Trait.LEADER_EPOCH: "a client that sends leader epochs",
    Trait.STABLE_OFFSETS: "a consumer that requires stable offsets",
}
_VERSION_END: Final = 2**15


class Error(NamedTuple):
    """An error that a fault can return.

    Attributes:
        code: Kafka's code.
        versions: The APIs at whose points it can fall, each with the versions for which Kafka returns it.
        cause: When Kafka returns it.
        needs: The traits that the request must have.
        part_of: The kind of fault that also causes it. The option ``without`` excludes both together.
        is_after_serving: Whether the request takes effect nevertheless.
    """

    code: int
    versions: dict[str, range]
    cause: str
    needs: Trait = Trait.RESPONSE
    part_of: str = ""
    is_after_serving: bool = False


def _at(*apis: str, **first_versions: int) -> dict[str, range]:
    return {api: range(first, _VERSION_END) for api, first in (dict.fromkeys(apis, 0) | first_versions).items()}


_LEADER_CHANGES: Final = "while a partition changes its leader"
_EPOCH_APIS: Final = _at(Fetch=9, ListOffsets=4)

# An outage is tried with the first error that applies to its API.
ERRORS: Final = {
    # While it is loading, Kafka accepts heartbeats, and responds to SyncGroup with REBALANCE_IN_PROGRESS.
    "COORDINATOR_LOAD_IN_PROGRESS": Error(
        14,
        _at("OffsetCommit", "OffsetFetch", *JOINS, *TRANSACTION_APIS, TxnOffsetCommit=2),
        "while a new coordinator loads its state",
        part_of="move_coordinator",
    ),
    "NOT_ENOUGH_REPLICAS": Error(
        19, _at("Produce"), "while the ISR is smaller than min.insync.replicas", Trait.ACKS_ALL, "too_few_replicas"
    ),
    "NOT_LEADER_OR_FOLLOWER": Error(6, _at(*LEADER_APIS), _LEADER_CHANGES, part_of="move_leader"),
    "COORDINATOR_NOT_AVAILABLE": Error(
        15,
        _at(*COORDINATOR_POINTS, "FindCoordinator"),
        "while the coordinator is shutting down, or has too few replicas",
        Trait.COORDINATED,
        "move_coordinator",
    ),
    "NOT_COORDINATOR": Error(
        16, _at(*COORDINATOR_POINTS), "after the coordinator has moved", Trait.COORDINATED, "move_coordinator"
    ),
    "REBALANCE_IN_PROGRESS": Error(
        27, _at("OffsetCommit", "SyncGroup"), "after another member has joined or left", Trait.CLASSIC, "rebalance"
    ),
    "CONCURRENT_TRANSACTIONS": Error(
        51, _at(*TRANSACTION_APIS), "while it completes the previous step of a transaction", Trait.COORDINATED
    ),
    "UNSTABLE_OFFSET_COMMIT": Error(
        88, _at(OffsetFetch=7), "while a transaction commits the group's offsets", Trait.STABLE_OFFSETS
    ),
    "REQUEST_TIMED_OUT": Error(
        7, _at("Produce"), "if replication stalls, and the next leader lacks the records", Trait.ACKS_ALL, "move_leader"
    ),
    "NOT_ENOUGH_REPLICAS_AFTER_APPEND": Error(
        20,
        _at("Produce"),
        "if the ISR shrinks after it has stored the records",
        Trait.ACKS_ALL,
        "timeout_after_append",
        is_after_serving=True,
    ),
    "UNKNOWN_TOPIC_OR_PARTITION": Error(
        3, _at(*LEADER_APIS, *COMMITS, "AddPartitionsToTxn"), "while its metadata is stale", part_of="move_leader"
    ),
    "UNKNOWN_TOPIC_ID": Error(100, _at(Produce=13, Fetch=13), "while its metadata is stale", part_of="move_leader"),
    "FENCED_LEADER_EPOCH": Error(74, _EPOCH_APIS, _LEADER_CHANGES, Trait.LEADER_EPOCH, "move_leader"),
    "UNKNOWN_LEADER_EPOCH": Error(75, _EPOCH_APIS, _LEADER_CHANGES, Trait.LEADER_EPOCH, "move_leader"),
    # KIP-207.
    "OFFSET_NOT_AVAILABLE": Error(78, _at(ListOffsets=5), _LEADER_CHANGES, part_of="move_leader"),
    "LEADER_NOT_AVAILABLE": Error(5, {"ListOffsets": range(1, 5)}, _LEADER_CHANGES, part_of="move_leader"),
    "KAFKA_STORAGE_ERROR": Error(
        56, _at("ListOffsets", Produce=4, Fetch=6), "after a disk has failed", part_of="move_leader"
    ),
    # It is not retriable, so only the kind `refuse` returns it.
    "MESSAGE_TOO_LARGE": Error(10, {}, "if an operator lowers the topic's max.message.bytes"),
}
