"""Draws the clients and the faults of a run from its seed.

Each run has only a few libraries, roles and kinds of fault. A fault that needs two of them to coincide is then
frequent in some runs, instead of rare in all.
"""

import math
import random
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum, auto

from tests.support.servers import NODES

PYTHON_LIBRARIES = ("kafka-python", "aiokafka", "confluent-kafka")
LIBRARIES = (*PYTHON_LIBRARIES, "java", "franz-go")
# These have share consumers and the group protocol of KIP-848.
NEWER_PROTOCOLS = ("confluent-kafka", "java", "franz-go")
# The library of `records()` and of the HTTP API.
OWN = "chronik"

SERVERS_PROBABILITY = 0.2
# A JVM costs the CPU time of several other clients, and librdkafka has the most batches in flight.
LIBRARY_WEIGHTS = {"kafka-python": 2, "aiokafka": 2, "confluent-kafka": 5, "java": 1, "franz-go": 1}
LIBRARY_COUNTS = (1, 2)
ROLE_PROBABILITY = 0.7
IDLE_KIND_PROBABILITY = 0.35
KIND_COUNTS = (1, 2, 2, 3, 3, 4)
ROUNDS = 4
STEPS_PER_ROUND_MAX = 4
SEND_PAUSES_SECONDS = (0.02, 0.05, 0.2)


class Role(StrEnum):
    PLAIN = auto()
    IDEMPOTENT = auto()
    TRANSACTIONAL = auto()
    CLASSIC = auto()
    """A group of two members with the classic protocol."""
    CONSUMER = auto()
    """The same with the protocol of KIP-848."""
    SCAN = auto()
    """A reader that stops at the end of the log."""
    SHARE = auto()
    RECORDS = auto()
    HTTP = auto()


PRODUCERS = (Role.PLAIN, Role.IDEMPOTENT, Role.TRANSACTIONAL)
GROUPS = (Role.CLASSIC, Role.CONSUMER)


class Address(StrEnum):
    ORDINARY = auto()
    RACK = auto()
    PINNED = auto()


class Kind(StrEnum):
    CUT = auto()
    ISOLATION = auto()
    MAJORITY_LOSS = auto()
    KILL = auto()
    FREEZE = auto()
    DELAY = auto()
    SLOW_LINK = auto()
    TRANSFERS = auto()
    SLOW_DISKS = auto()
    STALLED_DISK = auto()
    PAUSED_SHARDS = auto()
    OVERLOAD = auto()
    MEMORY_PRESSURE = auto()
    CLOCK_ADVANCE = auto()
    RECREATION = auto()
    LATE_REQUESTS = auto()
    FLAKY_CLIENT_LINKS = auto()


# The range of each kind's duration in seconds, and of its amount, whose unit `injection` gives.
RANGES: dict[Kind, tuple[tuple[float, float], tuple[float, float]]] = {
    Kind.CUT: ((0.05, 1.5), (1, 1)),
    Kind.ISOLATION: ((0.3, 8), (1, 1)),
    Kind.MAJORITY_LOSS: ((1, 8), (1, 1)),
    Kind.KILL: ((0.1, 3), (1, 1)),
    Kind.FREEZE: ((0.2, 5), (1, 1)),
    Kind.DELAY: ((2, 6), (5, 150)),
    Kind.SLOW_LINK: ((8, 30), (30_000, 200_000)),
    Kind.TRANSFERS: ((2, 6), (0.005, 0.2)),
    Kind.SLOW_DISKS: ((1, 5), (0.02, 0.3)),
    Kind.STALLED_DISK: ((2, 7), (1, 1)),
    Kind.PAUSED_SHARDS: ((0.3, 5), (1, 1)),
    Kind.OVERLOAD: ((2, 4), (0.1, 0.4)),
    Kind.MEMORY_PRESSURE: ((5, 15), (20, 60)),
    Kind.CLOCK_ADVANCE: ((0.01, 0.01), (10 * 3600, 30 * 3600)),
    Kind.RECREATION: ((0.01, 0.5), (1, 1)),
    Kind.LATE_REQUESTS: ((2, 6), (0.2, 2)),
    Kind.FLAKY_CLIENT_LINKS: ((2, 6), (5, 200)),
}
# The weight of the others is 1. These matter only if they hit a request at the right moment.
KIND_WEIGHTS = {Kind.CUT: 3, Kind.TRANSFERS: 3, Kind.SLOW_LINK: 2, Kind.FLAKY_CLIENT_LINKS: 2}
# These have the pinned node at one end more often, because its links also carry the requests of clients.
OF_LINKS = frozenset({Kind.CUT, Kind.DELAY, Kind.SLOW_LINK})
IN_PROCESS_ONLY = frozenset({Kind.TRANSFERS, Kind.CLOCK_ADVANCE})
SERVERS_ONLY = frozenset({Kind.PAUSED_SHARDS, Kind.MEMORY_PRESSURE})
# These can also happen between two rounds, while the producers are idle.
INSTANT = frozenset({Kind.CLOCK_ADVANCE, Kind.RECREATION})
# The other two nodes can serve all clients while one of these lasts.
TOLERATED = frozenset({Kind.ISOLATION, Kind.KILL, Kind.STALLED_DISK})
# These make no request fail, so even a plain producer must keep its order and store each record once.
HARMLESS = frozenset({Kind.DELAY, Kind.SLOW_DISKS, Kind.OVERLOAD})


@dataclass(frozen=True)
class Client:
    library: str
    role: Role
    address: Address
    node: int
    """The node of its rack or of its pinned address."""
    pause_seconds: float

    @property
    def name(self) -> str:
        return f"{self.library}-{self.role}"


@dataclass(frozen=True)
class Step:
    """One fault."""

    kind: Kind
    start_seconds: float
    seconds: float
    amount: float
    nodes: tuple[int, ...]
    """All nodes, starting with those that the fault affects."""
    seed: int
    """The seed of the choices that the fault makes while it runs."""


@dataclass(frozen=True)
class Round:
    while_idle: tuple[Step, ...]
    """The faults that precede the round, while all producers are idle."""
    steps: tuple[Step, ...]
    lasting: Step | None
    """A fault that begins after the others, and ends only when the clients have made progress in spite of it."""


@dataclass(frozen=True)
class Plan:
    seed: int
    on_servers: bool
    clients: tuple[Client, ...]
    rounds: tuple[Round, ...]
    large_record_bytes: int
    """The size of the occasional large record, or 0 if there is none."""
    delivery_count_limit: int
    forgets_producers: bool
    """Whether producer ids expire within a second, as they otherwise do after a day."""

    @property
    def kinds(self) -> set[Kind]:
        rounds = ((*round.while_idle, *round.steps, round.lasting) for round in self.rounds)
        return {step.kind for steps in rounds for step in steps if step}


def draw_plan(
    seed: int,
    libraries: Sequence[str] = LIBRARIES,
    kinds: Sequence[Kind] = tuple(Kind),
    *,
    on_servers: bool | None = None,
) -> Plan:
    """Returns the plan of a seed. The other arguments restrict its choices."""
    generator = random.Random(seed)
    prefers_servers = generator.random() < SERVERS_PROBABILITY or SERVERS_ONLY.issuperset(kinds)
    on_servers = prefers_servers if on_servers is None else on_servers
    possible = [kind for kind in kinds if kind not in (IN_PROCESS_ONLY if on_servers else SERVERS_ONLY)]
    weights = [KIND_WEIGHTS.get(kind, 1) for kind in possible]
    chosen = sorted(set(generator.choices(possible, weights, k=generator.choice(KIND_COUNTS))))
    if on_servers:
        # Runs on servers are few, so they favour the faults that only they can have.
        chosen += [kind for kind in possible if kind in SERVERS_ONLY - set(chosen) and generator.random() < 0.4]
    pinned_node = generator.choice(NODES)
    clients = _draw_clients(generator, libraries, pinned_node)
    idle_kinds = [kind for kind in possible if kind in INSTANT and generator.random() < IDLE_KIND_PROBABILITY]
    rounds = tuple(_draw_round(generator, chosen, idle_kinds, pinned_node) for _ in range(ROUNDS))
    has_large_records = generator.random() < (0.8 if Kind.SLOW_LINK in chosen else 0.1)
    large_record_bytes = generator.randint(300_000, 900_000) * has_large_records
    return Plan(
        seed, on_servers, clients, rounds, large_record_bytes, generator.choice((2, 2, 5)), generator.random() < 0.35
    )


def _draw_clients(generator: random.Random, libraries: Sequence[str], pinned_node: int) -> tuple[Client, ...]:
    weights = [LIBRARY_WEIGHTS[library] for library in libraries]
    chosen = sorted(set(generator.choices(libraries, weights, k=generator.choice(LIBRARY_COUNTS))))
    roles = [(OWN, Role.RECORDS), (OWN, Role.HTTP)]
    for library in chosen:
        roles += [(library, role) for role in (*PRODUCERS, Role.CLASSIC, Role.SCAN)]
        roles += [(library, role) for role in (Role.CONSUMER, Role.SHARE) if library in NEWER_PROTOCOLS]
    clients = []
    for library, role in roles:
        # Only a consumer's rack has an effect, and a share consumer always reads from the leader.
        has_rack = role in (*GROUPS, Role.SCAN)
        address = generator.choice([address for address in Address if has_rack or address != Address.RACK])
        node = pinned_node if address == Address.PINNED else generator.choice(NODES)
        clients.append(Client(library, role, address, node, generator.choice(SEND_PAUSES_SECONDS)))
    return tuple(client for client in clients if generator.random() < ROLE_PROBABILITY) or tuple(clients)


def _draw_round(generator: random.Random, kinds: Sequence[Kind], idle_kinds: Sequence[Kind], pinned_node: int) -> Round:
    def draw_step(kind: Kind) -> Step:
        seconds, amount = (math.exp(generator.uniform(*map(math.log, limits))) for limits in RANGES[kind])
        start_seconds = generator.choice((0, generator.random()))
        nodes = generator.sample(NODES, len(NODES))
        if kind in OF_LINKS and generator.random() < 0.5:
            nodes.sort(key=lambda node: node != pinned_node)
        return Step(kind, start_seconds, seconds, amount, tuple(nodes), generator.getrandbits(32))

    while_idle = tuple(draw_step(kind) for kind in idle_kinds if generator.random() < 0.7)
    count = generator.randint(1, min(len(kinds), STEPS_PER_ROUND_MAX))
    steps = tuple(map(draw_step, generator.sample(list(kinds), count)))
    candidates = [draw_step(kind) for kind in kinds if kind in TOLERATED and generator.random() < 0.5]
    # The clients at a pinned address have no other node to go to.
    return Round(while_idle, steps, next((step for step in candidates if step.nodes[0] != pinned_node), None))
