"""An access run: revokes users and ACLs and re-creates topics under faults, and tries the old access at every node."""

import random
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

import chronik
from chronik import Acl, ChronikError, Node
from chronik.errors import NotFoundError
from chronik.testing import Connection, wait_for
from tests.support.sasl import connect_as

from .run import TIMELINE_FILE, RunResult

NODE_COUNT = 5
TOPIC, PASSWORD = "orders", "secret"
REPLICATION_FACTORS = (1, 3, 3)
FAULTS = ("split", "kill", "freeze", "stall_disk")
# An early change finds the node with a valid lease, and a later one finds it known to be down.
BEFORE_CHANGE_SECONDS = (0.0, 0.0, 0.3, 1.5)
PROBE_SECONDS, PROBE_MS, RECOVERY_SECONDS = 2.0, 500, 60.0


class Round:
    """One user, one incarnation of the topic, and one change under one fault."""

    def __init__(self, cluster: chronik.Cluster, number: int, draw: random.Random, result: RunResult) -> None:
        self._cluster, self._random, self._result = cluster, draw, result
        self._user = f"user{number}"
        self._value = self._user.encode()
        self._acls = [Acl(self._user, operation, topic=TOPIC) for operation in ("read", "write")]
        self._open: dict[Node, Connection] = {}

    def run(self) -> None:
        change, probe = self._random.choice(
            [
                (self._delete_user, self._probe_user),
                (self._delete_acls, self._probe_acls),
                (self._recreate, self._probe_topic),
            ]
        )
        with ExitStack() as connections:
            self._prepare(connections)
            with ExitStack() as faults:
                description = f"{change.__name__.strip('_')} after {self._inject(faults)}"
                time.sleep(self._random.choice(BEFORE_CHANGE_SECONDS))
                is_done = _succeeds(change)
                if is_done:
                    self._probe_all(probe, description)
                elif change != self._recreate:
                    self._result.problems.append(f"{description} failed, although a majority was left")
            self._cluster.heal()
            if not is_done:
                self._result.faults["pending deletion"] += 1
                wait_for(lambda: _succeeds(change), RECOVERY_SECONDS, f"{description} to succeed without the fault")
            self._probe_all(probe, f"{description} had ended")

    def _prepare(self, connections: ExitStack) -> None:
        cluster = self._cluster
        self._recreate()
        cluster.produce(TOPIC, self._value)
        cluster.set_password(self._user, PASSWORD)
        cluster.add_acls(self._acls)

        def can_read(node: Node) -> bool:
            self._open[node] = connections.enter_context(self._connect(node))
            return self._value in self._open[node].fetch(TOPIC).values

        for node in cluster.nodes:
            wait_for(lambda node=node: _succeeds(lambda: can_read(node)), RECOVERY_SECONDS, f"a read at {node}")

    def _inject(self, faults: ExitStack) -> str:
        """Harms a minority of the nodes, preferably replicas of the topic."""
        cluster, kind = self._cluster, self._random.choice(FAULTS)
        replicas = [cluster.leader(TOPIC), *cluster.followers(TOPIC)]
        candidates = self._random.choice([replicas, replicas, list(cluster.nodes)])
        victims = self._random.sample(candidates, min(len(candidates), self._random.choice((1, 2))))
        for victim in victims:
            if kind == "split":
                for other in set(cluster.nodes) - set(victims):
                    faults.enter_context(cluster.cut(victim, other))
            else:
                faults.enter_context(getattr(victim, kind)())
        self._result.faults[kind] += 1
        return f"{kind} of nodes {[victim.id for victim in victims]}"

    def _delete_user(self) -> None:
        self._cluster.set_password(self._user, None)

    def _delete_acls(self) -> None:
        self._cluster.remove_acls(self._acls)

    def _recreate(self) -> None:
        with suppress(NotFoundError):
            self._cluster.delete_topic(TOPIC)
        self._cluster.create_topic(TOPIC, replication_factor=self._random.choice(REPLICATION_FACTORS))

    def _probe_all(self, probe: Callable[[Node], str | None], description: str) -> None:
        nodes = self._cluster.nodes
        with ThreadPoolExecutor(len(nodes)) as pool:
            for node, problem in zip(nodes, pool.map(probe, nodes), strict=True):
                self._result.operations += 1
                if problem:
                    self._result.problems.append(f"{description}: node {node.id} {problem}")

    def _connect(self, node: Node) -> Connection:
        return connect_as(node.pinned_bootstrap_servers, self._user, PASSWORD, timeout=PROBE_SECONDS)

    def _probe_user(self, node: Node) -> str | None:
        if (old := self._open.pop(node, None)) and _succeeds(lambda: old.metadata([])):
            return "serves a connection of a deleted user"
        return "authenticates a deleted user" if _succeeds(lambda: self._connect(node).close()) else None

    def _probe_acls(self, node: Node) -> str | None:
        def is_served(connection: Connection) -> bool:
            with connection:
                read = connection.fetch(TOPIC)
                return not read.error_code or not connection.produce(TOPIC, [b"late"], timeout_ms=PROBE_MS).error_code

        old = self._open.pop(node, None)
        has_access = (old and _succeeds(lambda: is_served(old))) or _succeeds(lambda: is_served(self._connect(node)))
        return "honours deleted ACLs" if has_access else None

    def _probe_topic(self, node: Node) -> str | None:
        with suppress(ChronikError), self._connect(node) as connection:
            if self._value in connection.fetch(TOPIC).values:
                return "serves a deleted topic"
            value = f"{self._user} at node {node.id} at {time.monotonic()}".encode()
            is_acknowledged = not connection.produce(TOPIC, [value], timeout_ms=PROBE_MS).error_code
            if is_acknowledged and value not in (record.value for record in self._cluster.records(TOPIC)):
                return "has acknowledged a write to a deleted topic"
        return None


def _succeeds(action: Callable[[], object]) -> bool:
    """Whether `action` neither raises an error of chronik nor returns False."""
    with suppress(ChronikError):
        return action() is not False
    return False


def run_access(folder: Path, seed: int, seconds: float) -> RunResult:
    """Starts rounds for `seconds`, and prints the run's summary and problems."""
    folder.mkdir(parents=True, exist_ok=True)
    result, draw, started = RunResult(seed, folder), random.Random(seed), time.monotonic()
    with chronik.Cluster(NODE_COUNT, security="SASL_PLAINTEXT", users={"admin": PASSWORD}, acls=[]) as cluster:
        try:
            while not result.problems and (not result.operations or time.monotonic() < started + seconds):
                Round(cluster, result.operations, draw, result).run()
        except ChronikError:
            result.problems.append(traceback.format_exc())
        if result.problems:
            cluster.timeline(folder / TIMELINE_FILE)
    faults = ", ".join(f"{count} {kind}" for kind, count in sorted(result.faults.items()))
    print(f"seed {seed}, access: {result.operations} probes in {time.monotonic() - started:.0f} s; faults: {faults}")
    for problem in result.problems:
        print(f"seed {seed}: {problem}")
    return result
