"""The roles of a run's clients. Each role drives its actors, and tells whether they have made progress since a probe.

A probe writes a marker to every partition, which every consumer must then read. Every producer must store a new record
in each of its partitions.
"""

import base64
import itertools
import json
import random
import threading
import urllib.request
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import confluent_kafka

from chronik import ChronikError
from chronik._plugin.external import ExternalCluster
from chronik.testing import Connection
from tests.support.servers import NODES

from .journal import Event, Journal, Program
from .plan import GROUPS, OWN, PRODUCERS, Address, Client, Plan, Role
from .targets import Target

type Partition = tuple[str, int]

# Groups read ORDERS, and only it has transactions. Scans and share consumers read EVENTS. SCRATCH is re-created.
ORDERS, EVENTS, SCRATCH = "orders", "events", "scratch"
# Overload writes to FLOOD, and slow consumers read BULK.
FLOOD, BULK = "flood", "bulk"
PARTITION_COUNTS = {ORDERS: 3, EVENTS: 3, SCRATCH: 3, FLOOD: 1, BULK: 1}
# The clock advances, but nothing may expire that a check relies on.
TOPIC_CONFIG = {"retention.ms": "-1"}
FLOOD_CONFIG = {"retention.bytes": str(16 << 20), "segment.bytes": str(8 << 20)}
MARKER = "marker"
UNREAD = "has not read the markers"
GROUP_RESOURCE = 32

RECORD_BYTES = 40
PENDING_MAX = 300
LARGE_RECORD_PAUSE_SECONDS = 1.5
READ_PAUSE_SECONDS = 0.5
SCANNED_RECORDS = 5
REQUEST_SECONDS = 3
HTTP_SECONDS = 20
STOP_SECONDS = 60


def partitions_of(*topics: str) -> list[Partition]:
    return [(topic, index) for topic in topics for index in range(PARTITION_COUNTS[topic])]


class Workload:
    """Starts the clients of a plan, and holds what their roles share."""

    def __init__(self, plan: Plan, target: Target, journal: Journal, folder: Path) -> None:
        self.plan, self.target, self.journal = plan, target, journal
        self.is_stopping, self.is_active = threading.Event(), threading.Event()
        self.markers: dict[Partition, int] = {}
        """The offset of the last marker in each partition."""
        self.programs: dict[str, Program] = {}
        self.roles: list[Driver] = []
        self._folder = folder
        self._marker_numbers = itertools.count()
        self._threads: list[threading.Thread] = []
        self._stack = ExitStack()

    def start(self) -> None:
        for library in sorted({client.library for client in self.plan.clients} - {OWN}):
            self.start_program(library, library)
        for topic in PARTITION_COUNTS:
            self.create_topic(topic)
        self.write_markers()
        self.is_active.set()
        for client in self.plan.clients:
            if client.role != Role.HTTP or self.target.http_urls:
                self.roles.append(DRIVERS[client.role](self, client))
        if self.plan.large_record_bytes:
            self.spawn(self._write_large_records)

    def spawn(self, work: Callable[[], None]) -> None:
        def run() -> None:
            try:
                work()
            except Exception as error:
                self.journal.note("broken", error=f"{work.__qualname__}: {error!r}")

        self._threads.append(thread := threading.Thread(target=run, daemon=True))
        thread.start()

    def start_program(self, name: str, library: str) -> Program:
        self.programs[name] = self._stack.enter_context(closing(Program(library, self._folder, self.journal)))
        return self.programs[name]

    def stop(self) -> None:
        """Stops sending commands. The programs keep running, and report the results that are still pending."""
        self.is_stopping.set()
        self.is_active.set()

    def close(self) -> None:
        self.stop()
        self._stack.close()
        for thread in self._threads:
            thread.join(STOP_SECONDS)

    def pauses(self, seconds: float) -> Iterator[None]:
        """Yields after each pause, until the workload stops."""
        while not self.is_stopping.wait(seconds):
            yield

    def create_topic(self, topic: str) -> None:
        with Connection(self.target.direct_addresses[NODES[0]], timeout=STOP_SECONDS) as connection:
            connection.create_topic(
                topic, PARTITION_COUNTS[topic], len(NODES), FLOOD_CONFIG if topic == FLOOD else TOPIC_CONFIG
            )

    def write_markers(self) -> None:
        for partition in partitions_of(ORDERS, EVENTS):
            for _ in range(STOP_SECONDS * 10):
                if (offset := self.try_write(partition)) is not None:
                    self.markers[partition] = offset
                    break
                self.is_stopping.wait(0.1)
            else:
                raise TimeoutError(f"no node accepts a write to {partition}")

    def try_write(self, partition: Partition, size: int = 0) -> int | None:
        """Writes a record with a raw client, at the node that accepts it. Returns its offset."""
        topic, index = partition
        for address in self.target.direct_addresses.values():
            number = next(self._marker_numbers)
            value = f"{MARKER}:{number}:".encode() + random.randbytes(size // 2).hex().encode()
            self.journal.note("send", MARKER, number=number, topic=topic, partition=index)
            with suppress(ChronikError), Connection(address, timeout=REQUEST_SECONDS) as connection:
                result = connection.produce(topic, [value], partition=index, timeout_ms=REQUEST_SECONDS * 1000)
                if not result.error_code:
                    self.journal.note("delivered", MARKER, number=number, offset=result.base_offset)
                    return result.base_offset
        return None

    def fence(self, transactional_id: str) -> None:
        """Ends the open transaction of a producer, if it has one."""
        settings = {"bootstrap.servers": ",".join(self.target.direct_addresses.values()), "log_level": 0}
        confluent_kafka.Producer(settings | {"transactional.id": transactional_id}).init_transactions(STOP_SECONDS)

    def abort_open_transactions(self) -> None:
        for id in {event["id"] for event in self.journal.events if event["event"] == "begin"}:
            self.fence(id)

    def _write_large_records(self) -> None:
        partitions = itertools.cycle(partitions_of(EVENTS))
        for _ in self.pauses(LARGE_RECORD_PAUSE_SECONDS):
            self.try_write(next(partitions), self.plan.large_record_bytes)


class Driver:
    """Drives the actors of one client."""

    def __init__(self, workload: Workload, client: Client) -> None:
        self.client, self._workload, self._journal = client, workload, workload.journal
        self._random = random.Random(f"{workload.plan.seed} {client.name}")
        target = workload.target
        is_pinned = client.address == Address.PINNED
        self._bootstrap = target.pinned_addresses[client.node] if is_pinned else ",".join(target.addresses.values())
        self._rack = f"rack-{client.node}" if client.address == Address.RACK else ""
        self._probed_at = 0.0
        self._start()

    def probe(self) -> None:
        """Begins a check of the client's progress, after the markers have been written."""
        self._probed_at = self._journal.now()

    def obstacle(self) -> str | None:
        """Describes the progress that the client has not made since the probe."""
        raise NotImplementedError

    def is_settled(self) -> bool:
        """Whether the client has reported all results, after the workload has stopped."""
        return True

    def _start(self) -> None:
        raise NotImplementedError

    def _add_actor(self, id: str, listener: Callable[[Event], None]) -> None:
        client = self.client
        self._journal.note(
            "actor", id, name=client.name, library=client.library, role=client.role, address=client.address
        )
        self._journal.listeners[id] = listener

    def _command(self, name: str, id: str, **arguments: object) -> None:
        self._workload.programs[self.client.library].command(name, id, **arguments)


class Producer(Driver):
    """Sends single records to its partitions in turn. An actor that has died is replaced, as a supervisor would do."""

    def _start(self) -> None:
        self._is_transactional = self.client.role == Role.TRANSACTIONAL
        self._stable = partitions_of(ORDERS) if self._is_transactional else partitions_of(ORDERS, EVENTS)
        self._incarnations = itertools.count()
        self._last_stored: defaultdict[Partition, float] = defaultdict(float)
        self._has_ended = threading.Event()
        self._has_ended.set()
        self._add_producer()
        self._workload.spawn(self._run_transactions if self._is_transactional else self._run)

    def obstacle(self) -> str | None:
        return f"has stored no new record in {stuck}" if (stuck := self._unproven()) else None

    def is_settled(self) -> bool:
        return self._is_dead or (not self._pending and self._has_ended.is_set())

    def _unproven(self) -> list[Partition]:
        """Returns the partitions in which the producer has stored no record since the probe."""
        return [partition for partition in self._stable if self._last_stored[partition] <= self._probed_at]

    def _add_producer(self) -> None:
        self._id = f"{self.client.name}-{next(self._incarnations)}"
        self._numbers, self._is_dead = itertools.count(), False
        self._pending: dict[int, tuple[Partition, float]] = {}
        self._delivered: list[tuple[Partition, float]] = []
        self._add_actor(self._id, self._on_event)
        self._command("producer", self._id, bootstrap=self._bootstrap, kind=self.client.role)

    def _on_event(self, event: Event) -> None:
        if event["id"] != self._id:
            return
        match event["event"]:
            case "delivered" | "failed" as result:
                sent = self._pending.pop(event["number"], None)
                if sent and result == "delivered":
                    self._delivered.append(sent)
                    if not self._is_transactional:
                        self._count_as_stored()
            case "ended":
                if event["committed"]:
                    self._count_as_stored()
                self._delivered.clear()
                self._has_ended.set()
            case "died":
                self._is_dead = True
                self._has_ended.set()

    def _count_as_stored(self) -> None:
        for partition, sent_at in self._delivered:
            self._last_stored[partition] = max(self._last_stored[partition], sent_at)
        self._delivered.clear()

    def _send(self, partition: Partition) -> None:
        (topic, index), number = partition, next(self._numbers)
        self._pending[number] = (partition, self._journal.now())
        self._journal.note("send", self._id, number=number, topic=topic, partition=index)
        self._command("send", self._id, topic=topic, partition=index, first=number, count=1, bytes=RECORD_BYTES)

    def _turns(self) -> Iterator[None]:
        for _ in self._workload.pauses(self.client.pause_seconds):
            self._workload.is_active.wait()
            if self._is_dead:
                self._replace()
            yield

    def _replace(self) -> None:
        if self._is_transactional:
            # The successor has another transactional id, so the open transaction would block readers until its timeout.
            self._workload.fence(self._id)
        self._add_producer()

    def _run(self) -> None:
        partitions = itertools.cycle(self._stable + partitions_of(SCRATCH))
        for _ in self._turns():
            # Several batches of one partition are in flight only if the producer stays with it for a while.
            partition = next(partitions)
            for _ in range(self._random.randint(1, 3)):
                if len(self._pending) < PENDING_MAX and not self._workload.is_stopping.is_set():
                    self._send(partition)
                    self._workload.is_stopping.wait(self.client.pause_seconds)

    def _run_transactions(self) -> None:
        for _ in self._turns():
            self._has_ended.clear()
            self._journal.note("begin", self._id)
            self._command("begin", self._id)
            # Random partitions and outcomes could miss a partition for as long as a probe lasts.
            unproven = self._unproven()
            for partition in unproven or self._random.choices(self._stable, k=self._random.randint(1, 5)):
                self._send(partition)
                self._workload.is_stopping.wait(self.client.pause_seconds)
            commit = bool(unproven) or self._random.random() < 0.7
            self._journal.note("end", self._id, commit=commit)
            self._command("end", self._id, commit=str(commit).lower())
            while not (
                self._has_ended.wait(READ_PAUSE_SECONDS) or self._is_dead or self._workload.is_stopping.is_set()
            ):
                pass


class Group(Driver):
    """Two members, which are replaced if they die, and a reader of the group's committed offsets."""

    def _start(self) -> None:
        self._assignments: dict[str, list[int]] = {}
        self._read: set[tuple[int, int]] = set()
        self._member_numbers, self._dead = itertools.count(), list[str]()
        for _ in range(2):
            self._add_member()
        self._workload.spawn(self._supervise)

    def _add_member(self) -> None:
        self._add_actor(id := f"{self.client.name}-{next(self._member_numbers)}", self._on_event)
        options = {"group": self.client.name, "protocol": self.client.role, "topic": ORDERS}
        self._command("member", id, bootstrap=self._bootstrap, rack=self._rack, **options)

    def obstacle(self) -> str | None:
        held = sorted({index for indexes in list(self._assignments.values()) for index in indexes})
        if len(held) < PARTITION_COUNTS[ORDERS]:
            return f"holds only the partitions {held}"
        stuck = [index for index in held if (index, self._workload.markers[ORDERS, index]) not in self._read]
        return f"{UNREAD} in the partitions {stuck}" if stuck else None

    def _on_event(self, event: Event) -> None:
        if event["event"] == "assigned":
            self._assignments[event["id"]] = event["partitions"]
        elif event["event"] == "record":
            self._read.add((event["partition"], event["offset"]))
        elif event["event"] == "died":
            self._assignments.pop(event["id"], None)
            self._dead.append(event["id"])

    def _supervise(self) -> None:
        cluster = ExternalCluster(",".join(self._workload.target.direct_addresses.values()))
        for _ in self._workload.pauses(READ_PAUSE_SECONDS):
            while self._dead:
                self._dead.pop()
                self._add_member()
            started = self._journal.now()
            with suppress(ChronikError):
                offsets = [[index, offset] for (_, index), offset in cluster.committed(self.client.name).items()]
                self._journal.note("stored", name=self.client.name, started=started, offsets=offsets)


class Share(Driver):
    def _start(self) -> None:
        self._read: defaultdict[int, set[int]] = defaultdict(set)
        name = self.client.name
        setting = {"name": "share.auto.offset.reset", "config_operation": 0, "value": "earliest"}
        resource = {"resource_type": GROUP_RESOURCE, "resource_name": name, "configs": [setting]}
        with Connection(self._workload.target.direct_addresses[NODES[0]]) as connection:
            connection.ask("IncrementalAlterConfigs", 0, resources=[resource], validate_only=False)
        self._add_actor(name, self._on_event)
        self._command("share", name, bootstrap=self._bootstrap, group=name, topic=EVENTS)

    def obstacle(self) -> str | None:
        markers = self._workload.markers
        stuck = [
            index for _, index in partitions_of(EVENTS) if max(self._read[index], default=-1) < markers[EVENTS, index]
        ]
        return f"{UNREAD} in the partitions {stuck}" if stuck else None

    def is_settled(self) -> bool:
        """A record whose response was lost is delivered again only when its lock has expired."""
        markers = self._workload.markers
        return all(self._read[index] >= set(range(markers[EVENTS, index])) for _, index in partitions_of(EVENTS))

    def _on_event(self, event: Event) -> None:
        if event["event"] == "record":
            self._read[event["partition"]].add(event["offset"])


class Scanner(Driver):
    """Reads the last records of one partition after another, each time up to the end of the log."""

    def _start(self) -> None:
        self._is_done = threading.Event()
        self._started_at = 0.0
        self._last_complete: defaultdict[Partition, float] = defaultdict(float)
        self._add_actor(self.client.name, self._on_event)
        self._workload.spawn(self._run)

    def obstacle(self) -> str | None:
        stuck = [partition for partition in partitions_of(EVENTS) if self._last_complete[partition] <= self._probed_at]
        return f"has not read to the end of {stuck}" if stuck else None

    def _on_event(self, event: Event) -> None:
        if event["event"] == "scanned":
            self._last_complete[self._partition] = self._started_at
        if event["event"] in ("scanned", "scan_failed"):
            self._is_done.set()

    def _run(self) -> None:
        partitions = itertools.cycle(partitions_of(EVENTS))
        for _ in self._workload.pauses(READ_PAUSE_SECONDS):
            self._partition, self._started_at = next(partitions), self._journal.now()
            self._is_done.clear()
            self._scan(*self._partition, max(0, self._workload.markers[self._partition] - SCANNED_RECORDS))
            while not (self._is_done.wait(READ_PAUSE_SECONDS) or self._workload.is_stopping.is_set()):
                pass

    def _scan(self, topic: str, partition: int, first: int) -> None:
        self._journal.note("scan", self.client.name, topic=topic, partition=partition, first=first)
        options = {"topic": topic, "partition": partition, "from": first}
        self._command("scan", self.client.name, bootstrap=self._bootstrap, rack=self._rack, **options)


class RecordsReader(Scanner):
    """Calls `records()` as a test does with `--chronik-bootstrap`."""

    def _start(self) -> None:
        self._cluster = ExternalCluster(self._bootstrap)
        super()._start()

    def _scan(self, topic: str, partition: int, first: int) -> None:
        self._journal.note("scan", self.client.name, topic=topic, partition=partition, first=0)
        try:
            records = self._cluster.records(topic, partition=partition)
        except ChronikError as error:
            self._journal.note("scan_failed", self.client.name, error=str(error))
        else:
            found = [[record.offset, name_of(record.value or b"")] for record in records]
            self._journal.note("scanned", self.client.name, records=found)


class HttpReader(Scanner):
    """Follows the pages of `/api/records`, up to one that reaches the end or has no records and no note."""

    def _scan(self, topic: str, partition: int, first: int) -> None:
        self._journal.note("scan", self.client.name, topic=topic, partition=partition, first=first)
        found: list[list[object]] = []
        base = self._random.choice(list(self._workload.target.http_urls.values()))
        try:
            while True:
                url = f"{base}/api/records?topic={topic}&partition={partition}&offset={first}"
                with urllib.request.urlopen(url, timeout=HTTP_SECONDS) as response:
                    page = json.load(response)
                if page["note"] and not page["records"]:
                    return self._journal.note("scan_failed", self.client.name, error=page["note"])
                found += [
                    [record["offset"], name_of(base64.b64decode(record["value"]["base64"]))]
                    for record in page["records"]
                ]
                if not page["records"] or (first := page["next_offset"]) >= page["end_offset"]:
                    return self._journal.note("scanned", self.client.name, records=found)
        except OSError as error:
            self._journal.note("scan_failed", self.client.name, error=str(error))


def name_of(value: bytes) -> str:
    """Returns the part of a value that identifies its record, `ID:NUMBER`."""
    return b":".join(value.split(b":", 2)[:2]).decode()


DRIVERS: dict[Role, type[Driver]] = {
    **dict.fromkeys(PRODUCERS, Producer),
    **dict.fromkeys(GROUPS, Group),
    Role.SHARE: Share,
    Role.SCAN: Scanner,
    Role.RECORDS: RecordsReader,
    Role.HTTP: HttpReader,
}
