"""Injects the faults of a plan. Each kind is a method that begins the fault, and leaves its end to an `ExitStack`."""

import random
import socket
import struct
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial

from chronik import ChronikError, FalsePassError
from chronik.testing import Connection, wait_for
from tests.clients.builds import ACTOR_RECIPES
from tests.support.servers import NODES

from ..reassignments import read_replica
from .journal import Event
from .plan import Address, Role, Step
from .targets import InProcess, OnServers
from .workload import BULK, EVENTS, FLOOD, ORDERS, SCRATCH, STOP_SECONDS, Workload, name_of, partitions_of

# Produce, OffsetCommit and EndTxn, each of which changes what a later request of its client changes too.
LATE_APIS = (0, 8, 26)
FLOOD_PRODUCERS, FLOOD_RECORDS, FLOOD_RECORD_BYTES = 16, 250, 100_000
FLOODS_MAX = 2
BULK_RECORDS, BULK_RECORD_BYTES = 20, 900_000
SLOW_READ_BYTES, SLOW_READ_PAUSE_SECONDS = 20_000, 0.1
RESET_PAUSE_SECONDS = (0.05, 0.6)


class Injector:
    def __init__(self, workload: Workload) -> None:
        self._workload, self._target, self._journal = workload, workload.target, workload.journal
        self._floods, self._has_bulk = 0, False
        self.flooded = 0
        """The number of records of the overload that have no result yet."""

    @contextmanager
    def inject(self, step: Step) -> Iterator[None]:
        self._journal.note("fault", kind=step.kind, nodes=step.nodes, amount=step.amount, seed=step.seed)
        try:
            with ExitStack() as stack:
                # An overlapping fault can make this one impossible, as the freeze of a node that is down.
                with suppress(ChronikError):
                    getattr(self, f"_{step.kind}")(step, stack)
                yield
        finally:
            self._journal.note("healed", kind=step.kind, seed=step.seed)

    # Links between nodes.

    def _cut(self, step: Step, stack: ExitStack) -> None:
        stack.enter_context(self._target.cut(*step.nodes[:2], one_way=step.seed % 4 == 0))

    def _isolation(self, step: Step, stack: ExitStack) -> None:
        for other in step.nodes[1:]:
            stack.enter_context(self._target.cut(step.nodes[0], other))

    def _delay(self, step: Step, stack: ExitStack) -> None:
        """Delays the links of one node by `amount` milliseconds."""
        for other in step.nodes[1:]:
            stack.enter_context(self._target.delay(step.nodes[0], other, step.amount))

    def _slow_link(self, step: Step, stack: ExitStack) -> None:
        """Limits one link to `amount` bytes per second."""
        stack.enter_context(self._target.limit(*step.nodes[:2], step.amount))

    # Nodes and disks.

    def _kill(self, step: Step, stack: ExitStack) -> None:
        stack.enter_context(self._target.kill(step.nodes[0]))

    def _freeze(self, step: Step, stack: ExitStack) -> None:
        stack.enter_context(self._target.freeze(step.nodes[0]))

    def _majority_loss(self, step: Step, stack: ExitStack) -> None:
        for node in step.nodes[:2]:
            stack.enter_context(self._target.kill(node) if step.seed % 2 else self._target.freeze(node))

    def _slow_disks(self, step: Step, stack: ExitStack) -> None:
        """Makes every sync take `amount` seconds."""
        for node in NODES:
            stack.enter_context(self._target.slow_disk(node, step.amount))

    def _stalled_disk(self, step: Step, stack: ExitStack) -> None:
        stack.enter_context(self._target.stall_disk(step.nodes[0]))

    def _paused_shards(self, step: Step, stack: ExitStack) -> None:
        assert isinstance(self._target, OnServers)
        stack.enter_context(self._target.pause_shards(step.nodes[0]))

    def _transfers(self, step: Step, stack: ExitStack) -> None:
        """Moves the leader of each partition every `amount` seconds."""
        target = self._target
        assert isinstance(target, InProcess)

        def transfer(partition: tuple[str, int], generator: random.Random) -> float:
            with suppress(ChronikError):
                target.cluster.transfer_leader(*partition, generator.choice(NODES))
            return generator.expovariate(1 / step.amount)

        for partition in random.Random(step.seed).sample(partitions_of(ORDERS, EVENTS), 3):
            _repeat(stack, partial(transfer, partition, random.Random(f"{step.seed} {partition}")))

    def _clock_advance(self, step: Step, _: ExitStack) -> None:
        """Advances the clock by `amount` seconds, in two steps, because the nodes measure some ages in periods."""
        assert isinstance(self._target, InProcess)
        for _step in range(2):
            # Other faults may delay the cluster's reaction.
            with suppress(FalsePassError):
                self._target.cluster.advance(step.amount)

    def _recreation(self, step: Step, stack: ExitStack) -> None:
        """Deletes a topic, after noting its records for the checks, and creates it again when the fault ends."""
        address, started = self._target.direct_addresses[step.nodes[0]], self._journal.now()
        logs = [read_replica(address, *partition, timeout=1) for partition in partitions_of(SCRATCH)]
        records = [[[record.offset, name_of(record.value.encode())] for record in log] for log in logs]
        self._journal.note("deletion", topic=SCRATCH, started=started, records=records)
        stack.callback(self._journal.note, "creation", topic=SCRATCH)
        stack.callback(wait_for, self._try_to_create_scratch, STOP_SECONDS, f"the creation of {SCRATCH}")

        def delete() -> bool:
            # A request without a response may still take effect, so only a definite result ends the attempts.
            try:
                with Connection(random.choice(list(self._target.direct_addresses.values()))) as connection:
                    connection.delete_topic(SCRATCH)
            except ChronikError as error:
                return isinstance(error, LookupError) or "UNKNOWN_TOPIC" in str(error)
            return True

        wait_for(delete, STOP_SECONDS, f"the deletion of {SCRATCH}")

    def _try_to_create_scratch(self) -> bool:
        try:
            self._workload.create_topic(SCRATCH)
        except ChronikError as error:
            return "exists" in str(error).lower()
        return True

    # Links between clients and nodes.

    def _late_requests(self, step: Step, stack: ExitStack) -> None:
        """Delivers requests of one API up to `amount` seconds after their client has lost the connection."""
        network, generator = self._target.network, random.Random(step.seed)
        assert network is not None
        api = generator.choice(LATE_APIS)

        def arm() -> float:
            for node in NODES:
                network.overtake(node, api, generator.uniform(0.1, step.amount))
            return step.amount

        # The fault ends when the last of those requests has arrived.
        stack.callback(threading.Event().wait, step.amount)
        for node in NODES:
            stack.callback(network.overtake, node, None)
        _repeat(stack, arm)

    def _flaky_client_links(self, step: Step, stack: ExitStack) -> None:
        """Delays the traffic of all clients by `amount` ms, and keeps resetting their connections to one node."""
        network, generator = self._target.network, random.Random(step.seed)
        assert network is not None
        for node in NODES:
            network.delay_clients(node, step.amount)
            stack.callback(network.delay_clients, node, 0)

        def reset() -> float:
            network.reset_clients(step.nodes[0])
            return generator.uniform(*RESET_PAUSE_SECONDS) + 4 * step.amount / 1000

        _repeat(stack, reset)

    # Load.

    def _overload(self, step: Step, stack: ExitStack) -> None:
        """Slows the disks as `_slow_disks` does. New producers then write more than a node can queue."""
        self._slow_disks(step, stack)
        if self._floods == FLOODS_MAX or not self._workload.programs:
            return
        self._floods += 1
        generator = random.Random(step.seed)
        library = generator.choice(sorted(self._workload.programs.keys() & ACTOR_RECIPES.keys()))
        # In the process of the checked clients, the flood would starve them of Python's GIL or event loop.
        program = self._workload.start_program(f"the flood {self._floods}", library)
        bootstrap = ",".join(self._target.addresses.values())

        def count(event: Event) -> None:
            self.flooded -= event["event"] in ("delivered", "failed")

        for id in (f"{library}-flood-{self._floods}-{index}" for index in range(FLOOD_PRODUCERS)):
            role = generator.choice((Role.PLAIN, Role.PLAIN, Role.IDEMPOTENT))
            self._journal.note(
                "actor", id, name=f"{library}-flood", library=library, role=role, address=Address.ORDINARY
            )
            self._journal.listeners[id] = count
            self.flooded += FLOOD_RECORDS
            for number in range(FLOOD_RECORDS):
                self._journal.note("send", id, number=number, topic=FLOOD, partition=0)
            program.command("producer", id, bootstrap=bootstrap, kind=role)
            program.command(
                "send", id, topic=FLOOD, partition=0, first=0, count=FLOOD_RECORDS, bytes=FLOOD_RECORD_BYTES
            )

    def _memory_pressure(self, step: Step, stack: ExitStack) -> None:
        """Opens `amount` connections to one node, which request large records and read the responses slowly."""
        if not self._has_bulk:
            self._has_bulk = all(
                self._workload.try_write((BULK, 0), BULK_RECORD_BYTES) is not None for _ in range(BULK_RECORDS)
            )
        host, _, port = self._target.direct_addresses[step.nodes[0]].rpartition(":")
        requests = b"".join(map(_fetch_request, range(BULK_RECORDS)))
        sockets = []
        with suppress(OSError):
            for _ in range(round(step.amount)):
                sockets.append(link := stack.enter_context(socket.create_connection((host, int(port)), 1)))
                link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
                link.sendall(requests)
                link.setblocking(False)

        def read() -> float:
            for link in sockets:
                with suppress(OSError):
                    link.recv(SLOW_READ_BYTES)
            return SLOW_READ_PAUSE_SECONDS

        _repeat(stack, read)


def _fetch_request(offset: int) -> bytes:
    """Returns a Fetch request of version 4 for the topic `BULK`."""
    header = struct.pack(">hhih", 1, 4, offset, -1)
    limits = struct.pack(">iiiib", -1, 500, 1, 1 << 20, 0)
    topics = struct.pack(f">ih{len(BULK)}siiqi", 1, len(BULK), BULK.encode(), 1, 0, offset, 1 << 20)
    return len(frame := header + limits + topics).to_bytes(4) + frame


def _repeat(stack: ExitStack, action: Callable[[], float]) -> None:
    """Calls `action` on a thread until the stack is closed. It returns the pause before its next call."""
    has_ended = threading.Event()

    def run() -> None:
        while not has_ended.wait(action()):
            pass

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    stack.callback(thread.join)
    stack.callback(has_ended.set)
