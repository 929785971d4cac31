"""The known faults of the broker and of clients. A run prints their findings as expected failures, but does not fail.

An entry is as narrow as the fault's cause allows. Delete it together with the cause.
"""

from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

from .checks import SHORT_EXPIRY, Finding, Violation
from .plan import Address, Kind, Role
from .workload import SCRATCH


@dataclass(frozen=True)
class KnownFault:
    """A finding is expected if it matches every field that is not empty, and has all of the `faults`."""

    name: str
    violations: Collection[Violation]
    libraries: Collection[str] = ()
    roles: Collection[Role] = ()
    addresses: Collection[Address] = ()
    faults: Collection[str] = ()
    text: str = ""
    """A part of the finding's details."""
    logged: str = ""
    """A part of the library's log."""

    def explains(self, finding: Finding, log: str = "") -> bool:
        fields = ((self.libraries, finding.library), (self.roles, finding.role), (self.addresses, finding.address))
        return (
            finding.violation in self.violations
            and self.text in finding.details
            and self.logged in log
            and all(not allowed or value in allowed for allowed, value in fields)
            and finding.faults.issuperset(self.faults)
        )


KNOWN_FAULTS = (
    KnownFault(
        "kafka-python 3.0 drops a transactional request if it cannot connect to the coordinator",
        [Violation.STUCK],
        libraries=["kafka-python"],
        roles=[Role.TRANSACTIONAL],
        logged="Got an exception when trying to find a node to send a transactional request",
    ),
    KnownFault(
        "kafka-python 3.0 neither sends nor fails the records that are queued when it bumps its epoch in a transaction",
        [Violation.STUCK],
        libraries=["kafka-python"],
        roles=[Role.TRANSACTIONAL],
        logged="records are still queued after an epoch bump",
    ),
    KnownFault(
        "kafka-python 3.0 loses the class of a response if two threads create it at the same time",
        [Violation.STUCK, Violation.DIED],
        libraries=["kafka-python"],
        logged="ReferenceError: weakly-referenced object no longer exists",
    ),
    KnownFault(
        "aiokafka 0.15 stops a transactional producer if a connection is reset during FindCoordinator",
        [Violation.DIED],
        libraries=["aiokafka"],
        roles=[Role.TRANSACTIONAL],
        logged="aiokafka.producer.sender FindCoordinator Request failed: KafkaConnectionError",
    ),
    KnownFault(
        "a batch that arrives after its producer id has expired is stored again, and resets the sequence (P6)",
        [Violation.DIED],
        roles=[Role.IDEMPOTENT],
        faults=[Kind.LATE_REQUESTS, SHORT_EXPIRY],
        text="OUT_OF_ORDER_SEQUENCE_NUMBER",
    ),
    KnownFault(
        "a plain producer reorders the batches that it retries because a recreated topic has another leader",
        [Violation.REORDERED],
        roles=[Role.PLAIN],
        faults=[Kind.RECREATION],
        text=f"in ({SCRATCH!r},",
    ),
)


def known_fault_of(finding: Finding, folder: Path) -> str | None:
    """`folder` has the logs of the run's client libraries."""
    path = folder / f"{finding.library}.log"
    log = path.read_text(errors="replace") if path.exists() else ""
    return next((fault.name for fault in KNOWN_FAULTS if fault.explains(finding, log)), None)
