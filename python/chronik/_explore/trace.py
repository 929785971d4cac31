"""What a run recorded, and how it ended. All of it can be pickled, because a run may be another process."""

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final, Literal, NamedTuple

from .roles import LEADER_APIS, TRANSACTION_APIS, Trait
from .tokens import ANY_PARTITION, Fault, Name, Point, Schedule

type Partition = tuple[str, int]
type Contents = dict[str, list[tuple[int, bytes]]]
type Shape = Literal["missing", "order", "repeats", "other"]
type Namespace = Literal["topic", "group", "producer", "client", "coordinator key"]

# Part of a UUID, a random suffix, a process ID or a timestamp. Such a name may be the same in two recordings, if it was
# chosen when a module was imported, and still differ in a replay.
_GENERATED: Final = re.compile(r"\d{4}|(?=[a-f]{0,5}\d)[0-9a-f]{6}")


def namespace_of(api: str) -> Namespace:
    """Returns what the subjects of an API name."""
    if api == "FindCoordinator":
        return "coordinator key"
    return "topic" if api in LEADER_APIS else "producer" if api in TRANSACTION_APIS else "group"


@dataclass
class Step:
    """What one request did to one subject.

    Attributes:
        request: Identifies the request. A request for several partitions has a step for each.
        api: The API of the request.
        name: The topic, the group or the transactional ID. A producer without one is named by its client ID.
        partition: The partition, if ``name`` is a topic.
        client: The client ID.
        library: The client's library and version, or ``""``.
        group: The group of the client, or ``""``.
        traits: What faults can use.
        points: How many points the step has: its records for Produce and Fetch, and otherwise 1 or 0.
        repeated: The delivered offsets that the same group or client had already received.
        sequence: The producer ID, epoch and sequence number of a produced batch, as they are encoded.
        commits: The offsets that a commit requested.
        aborts: Whether an EndTxn request aborts.
        error: The error in the response.
        is_served: Whether the broker has produced a response.
        is_lost: Whether a fault dropped that response.
        version: The version of the API.
        revoked: The partitions that the response took away from the member.
    """

    request: int
    api: str
    name: str
    partition: int | None
    client: str
    library: str = ""
    group: str = ""
    traits: Trait = Trait.NONE
    points: int = 0
    repeated: range = range(0)
    sequence: bytes = b""
    commits: Mapping[Partition, int] = field(default_factory=dict)
    aborts: bool = False
    error: str | None = None
    is_served: bool = False
    is_lost: bool = False
    version: int = 0
    revoked: frozenset[Partition] = frozenset()

    @property
    def partition_key(self) -> Partition | None:
        """The topic and the partition, if the step has one."""
        return None if self.partition is None else (self.name, self.partition)


class Fired(NamedTuple):
    """A fault that has happened.

    Attributes:
        fault: The fault.
        step: The step at which it fell.
        steps_before: The number of steps before that one.
        offset: For Fetch, the offset of the record at the point.
    """

    fault: Fault
    step: Step
    steps_before: int
    offset: int | None


@dataclass
class Trace:
    """The progress of a run's clients, in the order in which the brokers saw it.

    Attributes:
        steps: The steps, up to a limit.
        fired: The faults that have happened.
        names: The names that the clients have used, each with its position in the order of first use.
        delivered: The number of records of each topic that a group or client received for the first time.
        skipped: For each reader of each topic's partitions, how many offsets before its position it has not received.
        has_requests: Whether any client has connected.
        has_share_groups: Whether a client has used a share group, which has no points.
        is_noticed: Whether the last fault has changed anything that a client receives.
        is_held_back: Whether the run ended while a fault still kept a client waiting.
    """

    steps: list[Step] = field(default_factory=list)
    fired: list[Fired] = field(default_factory=list)
    names: dict[Namespace, dict[str, int]] = field(default_factory=dict)
    delivered: Counter[str] = field(default_factory=Counter)
    skipped: dict[tuple[str, Partition], int] = field(default_factory=dict)
    has_requests: bool = False
    has_share_groups: bool = False
    is_noticed: bool = False
    is_held_back: bool = False

    def note_names(self, namespace: Namespace, names: Iterable[str]) -> None:
        """Records the names in one request. They are sorted, because clients list them in any order."""
        known = self.names.setdefault(namespace, {})
        for name in sorted(names):
            known.setdefault(name, len(known) + 1)

    def counts_for(self, step: Step, point: Point) -> bool:
        """Whether a step has the API, the subject and the client of a point."""
        return (
            point.api == step.api
            and point.partition in (step.partition, ANY_PARTITION)
            and point.name in (step.name, self.names.get(namespace_of(step.api), {}).get(step.name))
            and point.client in (None, step.client, self.names.get("client", {}).get(step.client))
        )

    def unreached(self, schedule: Schedule) -> list[Fault]:
        """Returns the faults of a schedule that have not happened."""
        fired = {fired.fault for fired in self.fired}
        return [fault for fault in schedule if fault not in fired]

    def steps_since_fault(self) -> list[Step]:
        """Returns the step of the first fault, and all later ones."""
        return self.steps[self.fired[0].steps_before :] if self.fired else []


class StableNames:
    """Translates the names of any run into names that mean the same in every run."""

    def __init__(self, first: Trace, second: Trace) -> None:
        """Keeps the names and the partitions that two recordings share."""
        self._stable = {
            (namespace, name)
            for namespace, names in first.names.items()
            for name in names
            if name in second.names.get(namespace, {}) and not _GENERATED.search(name)
        }
        used, again = self._partitions_with_records(first), self._partitions_with_records(second)
        # A producer picks a random partition for records without a key, so two recordings can also agree by chance.
        self._spread = {
            subject
            for subject, partitions in used.items()
            if partitions != again.get(subject) or (len(partitions) == 1 and 0 not in partitions)
        }

    def partition_of(self, trace: Trace, step: Step) -> int | None:
        """Returns the step's partition, or ``ANY_PARTITION`` if its topic's records may be elsewhere in another run."""
        return ANY_PARTITION if (step.api, self.of(trace, "topic", step.name)) in self._spread else step.partition

    def of(self, trace: Trace, namespace: Namespace, name: str) -> Name:
        """Returns the name itself if it is stable, and otherwise its position in ``trace``."""
        return name if (namespace, name) in self._stable else trace.names.get(namespace, {}).get(name, name)

    def _partitions_with_records(self, trace: Trace) -> dict[tuple[str, Name], set[int | None]]:
        used: dict[tuple[str, Name], set[int | None]] = {}
        for step in trace.steps:
            if step.api in ("Produce", "Fetch") and step.points:
                used.setdefault((step.api, self.of(trace, "topic", step.name)), set()).add(step.partition)
        return used


class Failure(NamedTuple):
    """Why a run failed.

    Attributes:
        kind: ``check`` is a failed assertion or an exit status, and ``error`` any other exception.
        signature: The exception's type and line, or the exit status. Failures with the same signature are the same.
        summary: One line for the report.
        shape: How the two collections of the failed comparison differ. Either may be the result.
        origin: For an error, its type, its Kafka error code and the function that raised it.
        awaits_commits: Whether the test timed out waiting for the commits of a group.
        assertion: A digest of the text of the test's line that failed, or ``""``.
        direction: How the left side of the failed comparison differs from the right, or ``""``.
        is_unhandled: Whether the exception ended a thread, a task or a future, and so reached no caller.
        section: A title, and the traceback of a crash or the stacks of a hang. pytest's own report has neither.
    """

    kind: Literal["check", "timeout", "error", "hang"]
    signature: str
    summary: str
    shape: Shape | None = None
    origin: str = ""
    awaits_commits: bool = False
    assertion: str = ""
    direction: str = ""
    is_unhandled: bool = False
    section: tuple[str, str] = ("", "")


@dataclass
class Outcome:
    """The result of one run.

    Attributes:
        trace: What the clients did.
        seconds: How long the run took.
        failure: None if the run passed.
        topics: The partition and a digest of each committed record, for the topics that clients wrote to.
        topics_read: The topics that the test has read with the methods of its cluster.
        has_raised: Whether an error reached the test or ended an application.
        has_late_write: Whether a write that a fault was holding back arrived after the test had failed.
        later_failures: The failures after the first, such as those of further subtests or of the teardown.
        crashes: The exceptions that ended threads or asyncio tasks.
        application_errors: One line for each application that exited with an error.
        obstacle: Why the test cannot be explored, such as a fault that it injects itself.
        resources: The files, addresses and programs outside its clusters that a run without faults has used.
        cpu_seconds: The CPU time of the run.
        details: Whatever the caller needs to show the run.
    """

    trace: Trace
    seconds: float
    failure: Failure | None = None
    topics: Contents = field(default_factory=dict)
    topics_read: set[str] = field(default_factory=set)
    has_raised: bool = False
    has_late_write: bool = False
    later_failures: list[Failure] = field(default_factory=list)
    crashes: list[Failure] = field(default_factory=list)
    application_errors: list[str] = field(default_factory=list)
    obstacle: str | None = None
    resources: set[str] = field(default_factory=set)
    cpu_seconds: float = 0
    details: object = None
