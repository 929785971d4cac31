"""The kinds of faults. Each does only what Apache Kafka can do to a client."""

from typing import Final, NamedTuple

from .limits import BURST_REQUESTS, DELAY_SECONDS, LONG_OUTAGE_SECONDS, OUTAGE_SECONDS
from .roles import COMMITS, COORDINATOR_POINTS, JOINS, LEADER_APIS, POINT_APIS, Trait


class Kind(NamedTuple):
    """A kind of fault.

    Attributes:
        name: Its name in tokens and options.
        apis: The APIs at whose points it can fall, in the order of the search.
        needs: The traits that the request must have.
        effect: What happened. ``{event}`` is the point, ``{group}`` the client's group, and ``{error}`` the error.
        cause: Why that can happen with Apache Kafka. If it is empty, the cause is that of the error.
        error: The error that the client receives, unless the token names one.
        part_of: A kind that this one includes. The option ``without`` excludes both together.
        varies_with_state: Whether the result depends on what the application has done, so that each point is new.
        repeats_input: Whether even a correct application may then handle a record twice.
        is_optional: Whether the search tries it only on request.
    """

    name: str
    apis: tuple[str, ...]
    needs: Trait
    effect: str
    cause: str = ""
    error: str = ""
    part_of: str = ""
    varies_with_state: bool = False
    repeats_input: bool = False
    is_optional: bool = False

    @property
    def ends_process(self) -> bool:
        """Whether it ends the process of an application."""
        return Trait.APPLICATION in self.needs


_KILLED_APIS: Final = (*COMMITS, "Produce")
_HOST_FAILS: Final = "A host can fail at any moment."
_ROLLING_RESTART: Final = "A rolling restart causes this in Kafka."

_MEMBER_VISITS: Final = "Another member that joins and leaves causes this in Kafka."
_NODE_FAILS: Final = "Kafka continues with the other brokers."
# The token of these kinds names an error, as in `error.NOT_COORDINATOR`.
KINDS_WITH_ERROR: Final = ("error", "burst", "outage", "long_outage")
OUTAGES: Final = ("outage", "long_outage")
# These append to a partition, so they fall only at the last record of the input.
APPENDS: Final = ("marker", "aborted", "repeat")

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
            varies_with_state=True,
        ),
        Kind(
            "lose_response",
            # A member whose ID is lost would block its group until the session timeout, which no test waits for.
            tuple(api for api in dict.fromkeys(("Produce", *COMMITS, "EndTxn", *POINT_APIS)) if api not in JOINS),
            Trait.RESPONSE,
            "The broker served {event}, but the client did not receive the response.",
            "Any connection can break at that moment.",
        ),
        Kind(
            "rebalance",
            ("Fetch", *COMMITS),
            Trait.MEMBER,
            "Group {group} began a rebalance just before {event}.",
            _MEMBER_VISITS,
            varies_with_state=True,
        ),
        Kind(
            "lag",
            ("Fetch",),
            Trait.NONE,
            f"The partition's records paused for {DELAY_SECONDS:g} s just before {{event}}.",
            "Kafka's partitions are independent, and a batch can end at any record.",
            varies_with_state=True,
        ),
        Kind(
            "kill_after",
            _KILLED_APIS,
            Trait.APPLICATION,
            "The application was killed just after the broker served {event}, and was restarted.",
            _HOST_FAILS,
            varies_with_state=True,
        ),
        Kind(
            "kill_before",
            _KILLED_APIS,
            Trait.APPLICATION,
            "The application was killed just before {event} reached the broker, and was restarted.",
            _HOST_FAILS,
            varies_with_state=True,
        ),
        Kind(
            "kill_busy",
            ("Produce", "Fetch"),
            Trait.APPLICATION,
            "The application was killed during the work that began with {event}, and was restarted.",
            _HOST_FAILS,
            part_of="kill_before",
            varies_with_state=True,
        ),
        Kind(
            "terminate",
            ("Produce", "Fetch"),
            Trait.APPLICATION,
            "The application received SIGTERM at {event}, and was restarted.",
            "Every deployment does this.",
            varies_with_state=True,
        ),
        Kind(
            "too_few_replicas",
            ("Produce",),
            Trait.ACKS_ALL,
            "The broker rejected {event}.",
            error="NOT_ENOUGH_REPLICAS",
        ),
        Kind(
            "move_leader",
            LEADER_APIS,
            Trait.REPLICAS,
            "The partition's leader changed just before {event}.",
            _ROLLING_RESTART,
            "NOT_LEADER_OR_FOLLOWER",
        ),
        Kind(
            "move_coordinator",
            COORDINATOR_POINTS,
            Trait.REPLICAS | Trait.COORDINATED,
            "The coordinator changed just before {event}.",
            _ROLLING_RESTART,
            "NOT_COORDINATOR",
        ),
        Kind(
            "slow",
            tuple(api for api in POINT_APIS if api != "Fetch"),
            Trait.NONE,
            f"The broker delayed {{event}} by {DELAY_SECONDS:g} s.",
            "A busy broker, or another member that is late to rejoin, causes this in Kafka.",
        ),
        Kind(
            "timeout_after_append",
            ("Produce",),
            Trait.ACKS_ALL,
            "The broker stored {event}, but reported a timeout.",
            "Kafka does this if replication takes longer than the request's timeout.",
            "REQUEST_TIMED_OUT",
        ),
        Kind(
            "refuse",
            ("Produce",),
            Trait.RESPONSE,
            "The broker rejected {event}.",
            error="MESSAGE_TOO_LARGE",
            varies_with_state=True,
        ),
        Kind(
            "revoke",
            ("Fetch",),
            Trait.CLASSIC,
            "Group {group} began to move the partition to another member just before {event}.",
            _MEMBER_VISITS,
            part_of="rebalance",
        ),
        Kind(
            "kill_autocommit",
            ("Fetch",),
            Trait.APPLICATION | Trait.MEMBER,
            "The broker delayed {event} until an automatic commit was due, and the application was then killed.",
            "A record can arrive, and a host can fail, at any moment.",
            part_of="kill_before",
        ),
        Kind(
            "aborted",
            ("Fetch",),
            Trait.NONE,
            "An aborted transaction with a copy of the last record was appended before {event}.",
            "Kafka keeps the records of an upstream producer that aborts.",
            repeats_input=True,
        ),
        Kind(
            "repeat",
            ("Fetch",),
            Trait.NONE,
            "The last record was written a second time before {event}.",
            "An upstream producer does this if it restarts, or retries without idempotence.",
            repeats_input=True,
        ),
        Kind(
            "add_partitions",
            ("Fetch",),
            Trait.MEMBER,
            "The topic got another partition just before {event}, and group {group} rebalanced.",
            "Operators do this to scale a topic.",
            "NOT_LEADER_OR_FOLLOWER",
            part_of="rebalance",
        ),
        Kind(
            "expire_offsets",
            ("Fetch",),
            Trait.MEMBER,
            "Group {group} lost its members and its committed offsets before {event}.",
            "Kafka does this if a group is down for longer than offsets.retention.minutes.",
            repeats_input=True,
        ),
        Kind("error", POINT_APIS, Trait.NONE, "The broker returned {error} once, at {event}."),
        Kind(
            "burst",
            # Clients retry the other requests until a timeout.
            ("OffsetCommit", "ListOffsets"),
            Trait.NONE,
            f"The broker returned {{error}} up to {BURST_REQUESTS} times, from {{event}} on.",
            part_of="outage",
        ),
        Kind(
            "outage",
            POINT_APIS,
            Trait.NONE,
            f"The broker returned {{error}} for {OUTAGE_SECONDS:g} s, from {{event}} on.",
        ),
        Kind(
            "stop_leader",
            LEADER_APIS,
            Trait.MAJORITY,
            "The node of the partition's leader failed just before {event}, and stayed down.",
            _NODE_FAILS,
            part_of="move_leader",
        ),
        Kind(
            "stop_coordinator",
            COORDINATOR_POINTS,
            Trait.MAJORITY | Trait.COORDINATED,
            "The node of the coordinator failed just before {event}, and stayed down.",
            _NODE_FAILS,
            part_of="move_coordinator",
        ),
        Kind(
            "long_outage",
            ("Produce",),
            Trait.NONE,
            f"The broker returned {{error}} for {LONG_OUTAGE_SECONDS:g} s, from {{event}} on.",
            part_of="outage",
        ),
        Kind(
            "marker",
            ("Fetch",),
            Trait.NONE,
            "A transaction marker was appended to the partition before {event}, so its last offset holds no record.",
            "Kafka does this if the upstream producer uses transactions.",
            is_optional=True,
        ),
    )
}
