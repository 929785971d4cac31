"""The known faults of the broker. Their findings are expected failures: a run prints them, but does not fail.

An entry is as narrow as the fault's cause allows. Delete it together with the cause.
"""

from collections.abc import Collection
from dataclasses import dataclass

from .checks import SHORT_EXPIRY, Finding, Violation
from .plan import GROUPS, OWN, PRODUCERS, Address, Kind, Role

LIBRDKAFKA = ("confluent-kafka",)
SEQUENCED = (Role.IDEMPOTENT, Role.TRANSACTIONAL)
PINNED, NOT_PINNED = (Address.PINNED,), (Address.ORDINARY, Address.RACK)
# These can lose a message between two nodes, or delay it beyond its timeout.
LOSES_MESSAGES = frozenset({Kind.CUT, Kind.ISOLATION, Kind.MAJORITY_LOSS, Kind.KILL, Kind.FREEZE, Kind.SLOW_LINK})
# These can also change a leader, or make a request time out.
DISRUPTIVE = LOSES_MESSAGES | {Kind.TRANSFERS, Kind.STALLED_DISK, Kind.PAUSED_SHARDS}
# After these, a node can fail to confirm its metadata.
CUTS_OFF_A_NODE = (Kind.ISOLATION, Kind.MAJORITY_LOSS)


@dataclass(frozen=True)
class KnownFault:
    """A finding is expected if it matches every field that is not empty, and has one of the `faults`."""

    name: str
    violations: Collection[Violation]
    libraries: Collection[str] = ()
    roles: Collection[Role] = ()
    addresses: Collection[Address] = ()
    faults: Collection[str] = ()
    text: str = ""
    """A part of the finding's details."""

    def explains(self, finding: Finding) -> bool:
        fields = ((self.libraries, finding.library), (self.roles, finding.role), (self.addresses, finding.address))
        return (
            finding.violation in self.violations
            and self.text in finding.details
            and all(not allowed or value in allowed for allowed, value in fields)
            and (not self.faults or not finding.faults.isdisjoint(self.faults))
        )


KNOWN_FAULTS = (
    KnownFault(
        "records() stays at a node that is cut off", [Violation.STUCK], [OWN], [Role.RECORDS], faults=[Kind.ISOLATION]
    ),
    KnownFault(
        "a leader expects a retry that went elsewhere",
        [Violation.DIED],
        LIBRDKAFKA,
        SEQUENCED,
        faults=[SHORT_EXPIRY],
        text="sequence",
    ),
    KnownFault(
        "a leader accepts the batch behind a lost forwarded one",
        [Violation.LOST, Violation.REORDERED],
        (),
        SEQUENCED,
        PINNED,
        DISRUPTIVE,
    ),
    KnownFault(
        "an abandoned forwarded fetch counts as a delivery",
        [Violation.SKIPPED],
        (),
        [Role.SHARE],
        PINNED,
        [Kind.SLOW_LINK],
    ),
    KnownFault(
        "forwarded batches overtake each other at a leader change",
        [Violation.DUPLICATED],
        LIBRDKAFKA,
        [Role.IDEMPOTENT],
        PINNED,
        DISRUPTIVE,
    ),
    KnownFault(
        "a batch behind a retriable error gets a fatal one",
        [Violation.DUPLICATED],
        LIBRDKAFKA,
        [Role.IDEMPOTENT],
        NOT_PINNED,
        DISRUPTIVE,
    ),
    KnownFault("a redirect has no high watermark", [Violation.FALSE_END], ["aiokafka"], [Role.SCAN], [Address.RACK]),
    KnownFault("a fetch without memory is empty", [Violation.FALSE_END], [OWN], faults=[Kind.MEMORY_PRESSURE]),
    KnownFault(
        "a lost forwarded request waits for its whole timeout",
        [Violation.STUCK],
        (),
        (*PRODUCERS, *GROUPS),
        PINNED,
        LOSES_MESSAGES,
    ),
    KnownFault(
        "a former leader's error does not move Python consumers",
        [Violation.STUCK],
        ["kafka-python", "aiokafka"],
        [Role.CLASSIC, Role.SCAN],
        NOT_PINNED,
        [Kind.STALLED_DISK],
    ),
    KnownFault(
        "a node that cannot confirm its metadata lists no partitions",
        [Violation.STUCK],
        (),
        GROUPS,
        faults=CUTS_OFF_A_NODE,
    ),
    KnownFault(
        "a full queue rejects a batch from the middle of a pipeline",
        [Violation.REORDERED],
        (),
        [Role.PLAIN],
        faults=[Kind.OVERLOAD],
    ),
    KnownFault(
        "a request that was delayed before the node ends a later transaction",
        [Violation.NOT_COMMITTED, Violation.LOST, Violation.DIED],
        (),
        [Role.TRANSACTIONAL],
        faults=[Kind.LATE_REQUESTS],
    ),
    KnownFault(
        "a commit that was delayed before the node replaces a later one",
        [Violation.COMMIT_UNDONE],
        (),
        GROUPS,
        faults=[Kind.LATE_REQUESTS],
    ),
)


def known_fault_of(finding: Finding) -> str | None:
    return next((fault.name for fault in KNOWN_FAULTS if fault.explains(finding)), None)
