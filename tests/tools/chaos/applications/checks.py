"""Compares what the clients of a run reported with the logs. This module has no I/O."""

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum, auto
from itertools import pairwise

from .journal import Event
from .plan import GROUPS, Kind, Plan, Role
from .workload import EVENTS, FLOOD, MARKER, ORDERS, SCRATCH, Partition

type Log = Mapping[int, str]
"""The names of the records that `read_committed` returns, by offset."""

ACKS_ALL = -1
# Counts among the faults of a finding if producer ids expire quickly.
SHORT_EXPIRY = "short_expiry"
# After one of these, a share group counts a delivery although its consumer may not have received the record.
LOSES_RESPONSES = frozenset({Kind.KILL, Kind.FREEZE, Kind.MAJORITY_LOSS, Kind.CLOCK_ADVANCE})
LOCK_SECONDS = 30
# How long after an advance of the clock a client may learn that it was fenced.
FENCE_SECONDS = 20


class Violation(StrEnum):
    LOST = auto()
    """A record was reported as delivered, or its transaction as committed, but the log lacks it."""
    DUPLICATED = auto()
    REORDERED = auto()
    WRONG_OFFSET = auto()
    NEVER_SENT = auto()
    NOT_COMMITTED = auto()
    """The log shows a transaction that was aborted, or only a part of one."""
    WRONG_RECORD = auto()
    """A consumer has received a record that the log does not show at that offset."""
    SKIPPED = auto()
    FALSE_END = auto()
    """A reader has reached the end of the log before a record that was acknowledged when it began."""
    COMMIT_UNDONE = auto()
    DIED = auto()
    STUCK = auto()
    """A client has made no progress in the time that a run allows after its last fault."""
    BROKEN_RUN = auto()
    """A node or a client program has crashed, or the run itself has failed."""


@dataclass(frozen=True)
class Finding:
    violation: Violation
    details: str
    library: str = ""
    role: str = ""
    address: str = ""
    faults: frozenset[str] = frozenset()
    """The kinds of fault that were in effect while the affected operation ran, or shortly before."""

    def __str__(self) -> str:
        client = f"{self.library} {self.role} at the {self.address} address: " if self.library else ""
        return f"{self.violation}: {client}{self.details}; faults: {', '.join(sorted(self.faults)) or 'none'}"


@dataclass
class Send:
    id: str
    number: int
    partition: Partition
    sent_at: float
    ended_at: float = math.inf
    offset: int | None = None
    """None unless the record was reported as delivered. -1 if that report had no offset."""

    @property
    def name(self) -> str:
        return f"{self.id}:{self.number}"


@dataclass
class Transaction:
    sends: list[Send] = field(default_factory=list)
    may_commit: bool = False
    is_committed: bool | None = None


class History:
    """The events of a run, indexed for the checks."""

    def __init__(self, events: Sequence[Event], *, forgets_producers: bool = False) -> None:
        self._forgets_producers = forgets_producers
        self.by_kind: defaultdict[str, list[Event]] = defaultdict(list)
        self.sends: dict[str, Send] = {}
        self.transactions: defaultdict[str, list[Transaction]] = defaultdict(list)
        for event in events:
            self.by_kind[event["event"]].append(event)
            self._index(event)
        self.actors = {event["id"]: event for event in self.by_kind["actor"]}
        self._acks = {MARKER: ACKS_ALL} | {event["id"]: event["acks"] for event in self.by_kind["ready"]}
        healed = {event["seed"]: event["time"] for event in self.by_kind["healed"]}
        self.faults = [
            (event["kind"], event["time"], healed.get(event["seed"], math.inf)) for event in self.by_kind["fault"]
        ]

    def _index(self, event: Event) -> None:
        id, transactions = event["id"], self.transactions.get(event["id"])
        match event["event"]:
            case "begin":
                self.transactions[id].append(Transaction())
            case "send":
                send = Send(id, event["number"], (event["topic"], event["partition"]), event["time"])
                self.sends[send.name] = send
                if transactions:
                    transactions[-1].sends.append(send)
            case "delivered" | "failed":
                send = self.sends[f"{id}:{event['number']}"]
                send.ended_at, send.offset = event["time"], event.get("offset")
            case "end" if transactions:
                transactions[-1].may_commit = event["commit"]
            case "ended" if transactions:
                transactions[-1].is_committed = event["committed"]

    def role_of(self, id: str) -> Role:
        return self.actors[id]["role"] if id in self.actors else Role.PLAIN

    def faults_between(self, start: float, end: float) -> frozenset[str]:
        return frozenset(kind for kind, began, ended in self.faults if began <= end and start <= ended)

    def is_calm(self, *sends: Send) -> bool:
        """Whether no request could fail and no leader changed while these records were in flight."""
        start, end = min(send.sent_at for send in sends), max(send.ended_at for send in sends)
        return any(calm["started"] <= start and end <= calm["time"] for calm in self.by_kind["calm"])

    def must_survive(self, send: Send) -> bool:
        """A leader change can lose a record that was acknowledged with `acks=1` (P14)."""
        return send.offset is not None and (self._acks[send.id] == ACKS_ALL or self.is_calm(send))

    def promises_order(self, *sends: Send) -> bool:
        """Whether the client of these records promises to store them once and in order.

        A producer's id ends with its topic, or when it expires (P6).
        """
        if self.role_of(sends[0].id) == Role.PLAIN or self._forgets_producers:
            return self.is_calm(*sends)
        faults = self.faults_between(min(send.sent_at for send in sends), max(send.ended_at for send in sends))
        is_recreated = Kind.RECREATION in faults and sends[0].partition[0] == SCRATCH
        return not is_recreated and Kind.CLOCK_ADVANCE not in faults

    def finding(self, violation: Violation, id: str, details: str, start: float, end: float) -> Finding:
        actor = self.actors.get(id, {})
        client = (actor.get(key, "") for key in ("library", "role", "address"))
        # The effect of a fault, such as an election, can outlast it.
        faults = self.faults_between(start - 1, end) | ({SHORT_EXPIRY} if self._forgets_producers else set())
        return Finding(violation, details, *client, faults=faults)

    def about(self, violation: Violation, send: Send, details: str) -> Finding:
        text = f"{send.name} in {send.partition}, sent at {send.sent_at:.2f} s, {details}"
        return self.finding(violation, send.id, text, send.sent_at, send.ended_at)


def check(events: Sequence[Event], logs: Mapping[Partition, Log], plan: Plan) -> list[Finding]:
    """Returns the first finding of each violation for each client."""
    history = History(events, forgets_producers=plan.forgets_producers)
    findings = [
        *_check_stable_topics(history, logs),
        *_check_recreated_topic(history, logs),
        *_check_reported_order(history),
        *_check_transactions(history, logs),
        *_check_scans(history, logs),
        *_check_consumers(history, logs, plan.delivery_count_limit),
        *_check_commits(history),
        *_check_deaths(history),
    ]
    first = {(found.violation, found.library, found.role): found for found in reversed(findings)}
    return list(reversed(first.values()))


def _check_stable_topics(history: History, logs: Mapping[Partition, Log]) -> Iterator[Finding]:
    for partition, log in logs.items():
        if partition[0] != SCRATCH:
            yield from _check_log(history, partition, log, 0, math.inf)


def _check_recreated_topic(history: History, logs: Mapping[Partition, Log]) -> Iterator[Finding]:
    """Checks each life of the topic against the records that were sent and acknowledged within it."""
    starts = [0, *(event["time"] for event in history.by_kind["creation"])]
    for start, deletion in zip(starts, history.by_kind["deletion"], strict=False):
        for index, records in enumerate(deletion["records"]):
            yield from _check_log(history, (SCRATCH, index), dict(records), start, deletion["started"])
    for partition, log in logs.items():
        if partition[0] == SCRATCH:
            yield from _check_log(history, partition, log, starts[-1], math.inf)


def _check_log(history: History, partition: Partition, log: Log, start: float, end: float) -> Iterator[Finding]:
    offsets: defaultdict[str, list[int]] = defaultdict(list)
    previous: dict[str, Send] = {}
    for offset, name in log.items():
        send = history.sends.get(name)
        if send is None or send.partition != partition:
            yield Finding(Violation.NEVER_SENT, f"{name} at offset {offset} of {partition}")
            continue
        offsets[name].append(offset)
        if len(offsets[name]) > 1:
            if history.promises_order(send):
                yield history.about(Violation.DUPLICATED, send, f"is at the offsets {offsets[name]}")
        elif send.offset is not None and send.id != MARKER:
            later = previous.get(send.id)
            if later and later.number > send.number and history.promises_order(send, later):
                yield history.about(Violation.REORDERED, send, f"is at offset {offset}, after {later.name}")
            previous[send.id] = send
    for send in history.sends.values():
        is_in_life = start <= send.sent_at and send.ended_at <= end
        if send.partition != partition or not is_in_life or not history.must_survive(send):
            continue
        if send.name not in offsets:
            # The outcome of its transaction decides whether the log shows a transactional record.
            if history.role_of(send.id) != Role.TRANSACTIONAL:
                yield history.about(Violation.LOST, send, f"was delivered at offset {send.offset}")
        elif send.offset not in (-1, *offsets[send.name]):
            yield history.about(Violation.WRONG_OFFSET, send, f"is at {offsets[send.name]}, not at {send.offset}")


def _check_reported_order(history: History) -> Iterator[Finding]:
    """The records of an overload are too large to read again, so their reports stand for the log."""
    flood = [send for send in history.sends.values() if send.partition[0] == FLOOD and (send.offset or 0) > 0]
    for earlier, later in pairwise(flood):
        if earlier.id == later.id and earlier.offset > later.offset and history.promises_order(earlier, later):
            yield history.about(Violation.REORDERED, earlier, f"is at offset {earlier.offset}, after {later.name}")


def _check_transactions(history: History, logs: Mapping[Partition, Log]) -> Iterator[Finding]:
    visible = {name for (topic, _), log in logs.items() if topic == ORDERS for name in log.values()}
    for transaction in (each for all_of_one in history.transactions.values() for each in all_of_one):
        shown = [send for send in transaction.sends if send.name in visible]
        missing = [send for send in transaction.sends if send.name not in visible and send.offset is not None]
        if shown and (transaction.is_committed is False or not transaction.may_commit):
            yield history.about(Violation.NOT_COMMITTED, shown[0], "is visible, but its producer did not commit it")
        elif missing and transaction.is_committed:
            yield history.about(Violation.LOST, missing[0], "is not visible, but its transaction was committed")
        elif missing and shown:
            yield history.about(Violation.NOT_COMMITTED, shown[0], f"is visible without {missing[0].name}")


def _check_scans(history: History, logs: Mapping[Partition, Log]) -> Iterator[Finding]:
    durable = [send for send in history.sends.values() if send.partition[0] == EVENTS and history.must_survive(send)]
    requests: dict[str, Event] = {}
    for event in sorted(history.by_kind["scan"] + history.by_kind["scanned"], key=lambda event: event["time"]):
        if event["event"] == "scan":
            requests[event["id"]] = event
            continue
        request = requests[event["id"]]
        partition, first = (request["topic"], request["partition"]), request["first"]
        end = first + len(event["records"])
        acknowledged = (
            send.offset for send in durable if send.partition == partition and send.ended_at < request["time"]
        )
        text = f"the scan of {partition} from offset {first}, at {request['time']:.2f} s,"
        if event["records"] != [[offset, logs[partition].get(offset)] for offset in range(first, end)]:
            yield history.finding(
                Violation.WRONG_RECORD, event["id"], f"{text} differs from the log", request["time"], event["time"]
            )
        elif end <= (last := max(acknowledged, default=-1)):
            details = f"{text} ended at offset {end}, although offset {last} was acknowledged"
            yield history.finding(Violation.FALSE_END, event["id"], details, request["time"], event["time"])


def _check_consumers(history: History, logs: Mapping[Partition, Log], delivery_count_limit: int) -> Iterator[Finding]:
    """Every group must receive the records of the log, and no others, up to the last one that it has received."""
    received: defaultdict[tuple[str, Partition], set[int]] = defaultdict(set)
    ids = {}
    for event in history.by_kind["record"]:
        id, offset = event["id"], event["offset"]
        partition = (EVENTS if history.role_of(id) == Role.SHARE else ORDERS, event["partition"])
        ids[group := history.actors[id]["name"]] = id
        received[group, partition].add(offset)
        if logs[partition].get(offset) != event["value"]:
            details = f"received {event['value']} at offset {offset} of {partition}"
            yield history.finding(Violation.WRONG_RECORD, id, details, event["time"], event["time"])

    def may_be_archived(name: str) -> bool:
        """Whether enough responses can have been lost, while the record was being delivered, to reach its limit."""
        sent_at = history.sends[name].sent_at
        kinds = [
            kind
            for kind, began, ended in history.faults
            if sent_at <= ended and began <= sent_at + delivery_count_limit * LOCK_SECONDS
        ]
        return (
            Kind.FLAKY_CLIENT_LINKS in kinds or sum(kind in LOSES_RESPONSES for kind in kinds) >= delivery_count_limit
        )

    for (group, partition), offsets in received.items():
        is_share = history.role_of(ids[group]) == Role.SHARE
        # A share group delivers out of order, and the run waits only for the records before the last marker.
        last = history.by_kind["settled"][-1]["markers"][partition[1]] if is_share else max(offsets)
        skipped = [offset for offset in logs[partition] if offset < min(last, max(offsets)) and offset not in offsets]
        if skipped := [offset for offset in skipped if not (is_share and may_be_archived(logs[partition][offset]))]:
            details = f"never received {len(skipped)} records of {partition}, starting at offset {skipped[0]}"
            yield history.finding(Violation.SKIPPED, ids[group], details, 0, math.inf)


def _check_commits(history: History) -> Iterator[Finding]:
    """A group's stored offset is at least its last acknowledged one, unless it has read earlier records since."""
    events = [*history.by_kind["committed"], *history.by_kind["record"], *history.by_kind["stored"]]
    floors: defaultdict[tuple[str, int], list[tuple[float, int, str]]] = defaultdict(list)
    for event in sorted(events, key=lambda event: event["time"]):
        if event["event"] == "stored":
            for index, offset in event["offsets"]:
                commits = floors[event["name"], index]
                before = [commit for commit in commits if commit[0] < event["started"]][-1:]
                if before and offset < min(floor for _, floor, _ in commits[commits.index(before[0]) :]):
                    time, floor, id = before[0]
                    details = (
                        f"committed offset {floor} of partition {index} at {time:.2f} s, but {offset} was then stored"
                    )
                    yield history.finding(Violation.COMMIT_UNDONE, id, details, time, event["time"])
            continue
        commits = floors[history.actors[event["id"]]["name"], event["partition"]]
        if event["event"] == "committed":
            commits.append((event["time"], event["offset"], event["id"]))
        elif commits and event["offset"] + 1 < commits[-1][1]:
            commits.append((event["time"], event["offset"] + 1, event["id"]))


def _check_deaths(history: History) -> Iterator[Finding]:
    for event in history.by_kind["died"]:
        # An advance of the clock times out transactions and sessions, which fences their clients as in Kafka.
        is_fenced = history.role_of(event["id"]) in (Role.TRANSACTIONAL, *GROUPS)
        if not (
            is_fenced and Kind.CLOCK_ADVANCE in history.faults_between(event["time"] - FENCE_SECONDS, event["time"])
        ):
            yield history.finding(Violation.DIED, event["id"], event["error"], event["time"] - 5, event["time"])
    for event in history.by_kind["broken"]:
        yield Finding(Violation.BROKEN_RUN, event["error"])
