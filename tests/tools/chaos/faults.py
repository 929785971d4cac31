"""The faults of a chaos run, and their seeded random schedule. Faults target the leader more often.

Most faults start only after the cluster is healthy again, so that a majority is connected and failover times are
meaningful. The others start without waiting, while the cluster is still recovering from the previous fault.
"""

import random
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager

from chronik.errors import ClusterTimeoutError
from chronik.testing import Recording
from tests.support.disks import SYNC, WRITE, can_delay_disks
from tests.support.servers import NODES
from tests.support.write_load import WriteLoad

from .servers import ProxiedServers

TARGET_LEADER_PROBABILITY = 0.7
WAIT_FOR_HEALTH_PROBABILITY = 0.8
FREEZE_SECONDS = (0.2, 10.0)
CUT_SECONDS = (0.3, 6.0)
DOWN_SECONDS = (0.1, 2.0)
DISK_FULL_SECONDS = (0.5, 3.0)
DELAY_MS = (5, 150)
# A server reacts to a stall after 3 s, so some stalls end before that.
STALL_SECONDS = (2.0, 7.0)
SLOW_SECONDS = (2.0, 6.0)
SYNC_DELAYS_MS = (20, 100, 300, 700, 2_000)
LINK_MEGABITS = (2, 10, 50)
# The load that fills limited links. It has 6 MB in flight, which is more than the socket buffers hold.
BULK_TOPIC, BULK_PARTITIONS, BULK_VALUE_BYTES, BULK_IN_FLIGHT = "bulk", 6, 250_000, 4
CLIENT_DELAY_PROBABILITY = 0.3
FREE_SPACE_BYTES_MAX = 20_000
BETWEEN_FAULTS_SECONDS = (0.1, 1.0)
READS_AFTER_WIPE = 20
RUN_EACH_TIME_SCALE = 0.2


class Faults:
    """Injects the faults of one run, records them in the history, and counts them by kind."""

    def __init__(self, servers: ProxiedServers, history: Recording, topic: str, seed: int) -> None:
        self._time_scale = 1.0
        self._servers = servers
        self._network = servers.network
        self._recovery_seconds = servers.recovery_seconds
        self._history = history
        self._topic = topic
        self._random = random.Random(seed)
        self.counts: Counter[str] = Counter()
        self.leader_kills_ns: list[int] = []
        """The monotonic time of each `kill_leader` fault. These always start with a healthy cluster."""

    def run(self, seconds: float, only: Iterable[Callable[[Faults], None]] = ()) -> None:
        """Injects random faults, one at a time, for `seconds`. `only` restricts the kinds of fault."""
        deadline = time.monotonic() + seconds
        kinds = list(only or supported_faults())
        weights = [FAULT_WEIGHTS[kind] for kind in kinds]
        while time.monotonic() < deadline:
            if self._random.random() < WAIT_FOR_HEALTH_PROBABILITY:
                self._wait_until_healthy()
            self._random.choices(kinds, weights)[0](self)
            self._sleep_random(BETWEEN_FAULTS_SECONDS)

    def run_each(self) -> None:
        """Injects every kind of fault once, in order and with shortened durations."""
        self._time_scale = RUN_EACH_TIME_SCALE
        for kind in supported_faults():
            self._wait_until_healthy()
            kind(self)

    def heal(self) -> None:
        """Restarts stopped nodes, restores all links, and waits until the cluster is healthy."""
        for id in NODES:
            if not self._servers.nodes[id].is_running():
                self._servers.start(id)
        self._network.recover()
        # No client notices a stopped replica while the other two work, and a full disk hides its log message.
        self._servers.nodes.wait_until_healthy(topics=None)

    # Process faults.

    def kill_leader(self) -> None:
        self._wait_until_healthy()
        leader = self._servers.nodes.leader(self._topic)
        if leader < 0:
            return
        self.leader_kills_ns.append(time.monotonic_ns())
        with self._record_fault("kill leader", f"kill -9 of node {leader}, the leader", paused=[leader]):
            self._servers.kill(leader)
            self._wait_for_a_write()
            self._sleep_random(DOWN_SECONDS)
            self._servers.start(leader)

    def kill_node(self) -> None:
        node = self._choose_node()
        with self._record_fault("kill", f"kill -9 of node {node}", paused=[node]):
            self._servers.kill(node)
            self._sleep_random(DOWN_SECONDS)
            self._servers.start(node)

    def kill_all(self) -> None:
        with self._record_fault("full stop", "kill -9 of all nodes at once", paused=NODES):
            self._servers.kill(*NODES)
            self._sleep_random(DOWN_SECONDS)
            for id in self._random.sample(NODES, len(NODES)):
                self._servers.start(id)
            self._wait_until_healthy()

    def freeze(self) -> None:
        node = self._choose_node()
        with self._record_fault("freeze", f"SIGSTOP of node {node}", paused=[node]):
            self._servers.freeze(node)
            # Prefer short freezes: a long freeze takes more time but still causes only one failover.
            low, high = FREEZE_SECONDS
            time.sleep(self._time_scale * (low + (high - low) * self._random.random() ** 3))
            self._servers.thaw(node)

    def rolling_restart(self) -> None:
        with self._record_fault("rolling restart", "SIGTERM of one node after the other", paused=NODES):
            for id in self._random.sample(NODES, len(NODES)):
                self._wait_until_healthy()
                status = self._servers.terminate(id)
                if status != self._servers.status_after_sigterm:
                    raise AssertionError(f"node {id} ended with status {status} after SIGTERM")
                self._servers.start(id)
            self._wait_until_healthy()

    # Network faults.

    def cut(self) -> None:
        a, b = self._choose_pair()
        with self._record_fault("cut", f"cut between node {a} and node {b}"):
            self._network.cut(a, b)
            self._sleep_random(CUT_SECONDS)
            self._restore_links()

    def cut_one_way(self) -> None:
        a, b = self._choose_pair()
        with self._record_fault("cut one way", f"cut from node {a} to node {b}"):
            self._network.cut(a, b, one_way=True)
            self._sleep_random(CUT_SECONDS)
            self._restore_links()

    def isolate(self) -> None:
        node = self._choose_node()
        with self._record_fault("isolate", f"node {node} cut off from all others"):
            self._network.isolate(node)
            self._sleep_random(CUT_SECONDS)
            self._restore_links()

    def cut_clients(self) -> None:
        node = self._choose_node()
        directions = self._random.choice((("forward",), ("backward",), ("forward", "backward")))
        with self._record_fault(
            "cut clients", f"clients cut off from node {node}, {' and '.join(directions)}", paused=[node]
        ):
            self._network.cut_clients(node, directions)
            self._sleep_random(CUT_SECONDS)
            self._restore_links()

    def delay(self) -> None:
        a, b = self._choose_pair()
        ms = self._random.randint(*DELAY_MS)
        affects_clients = self._random.random() < CLIENT_DELAY_PROBABILITY
        link = f"between clients and node {a}" if affects_clients else f"from node {a} to node {b}"
        with self._record_fault("delay", f"{ms} ms {link}"):
            if affects_clients:
                self._network.delay_clients(a, ms)
            else:
                self._network.delay(a, b, ms)
            self._sleep_random(CUT_SECONDS)
            self._restore_links()

    def limit_links(self) -> None:
        """Limits one link or all of them, while producers of another topic fill them."""
        a, b = self._choose_pair()
        megabits, affects_all = self._random.choice(LINK_MEGABITS), self._random.random() < 0.5
        links = "between all nodes" if affects_all else f"from node {a} to node {b}"
        with self._record_fault("limit", f"{megabits} Mbit/s {links}"):
            if affects_all:
                self._network.limit_all(megabits * 1e6 / 8)
            else:
                self._network.limit(a, b, megabits * 1e6 / 8)
            # The pause bounds the data that the partitions without a limited link store.
            load = {"value_bytes": BULK_VALUE_BYTES, "in_flight": BULK_IN_FLIGHT, "pause_seconds": 0.05}
            with WriteLoad(self._servers.nodes.addresses, BULK_TOPIC, BULK_PARTITIONS, **load):
                self._sleep_random(SLOW_SECONDS)
            self._restore_links()

    def reset(self) -> None:
        names = self._random.sample(self._network.names(), self._random.randint(1, 4))
        with self._record_fault("reset", f"reset of the connections {', '.join(names)}"):
            for name in names:
                self._network.reset(name)

    # Disk faults.

    def fill_disk(self) -> None:
        """Limits a node's file size, so that either its largest file soon cannot grow or no file can.

        The largest file is normally the topic's log. With a limit of 0, even the Raft hard state cannot be written.
        """
        node = self._choose_node()
        free_bytes = self._random.randint(0, FREE_SPACE_BYTES_MAX)
        limit = self._random.choice((0, self._servers.largest_file_bytes(node) + free_bytes))
        text = f"no file of node {node} may grow" + (f" beyond {limit} bytes" if limit else "")
        with self._record_fault("disk full", text):
            self._servers.fill_disk(node, limit)
            self._sleep_random(DISK_FULL_SECONDS)
            self._servers.lift_file_size_limit(node)

    def stall_disk(self) -> None:
        """Makes the syncs or the writes of a node hang. A write that hangs also blocks its shard."""
        node, operation = self._choose_node(), self._random.choice((SYNC, WRITE))
        with self._record_fault("disk stall", f"every {operation} of node {node} hangs", paused=[node]):
            self._servers.disks[node].stall(operation)
            # `run_each` must not shorten the stall, or the server would never react to it.
            time.sleep(self._random.uniform(*STALL_SECONDS))
            self._servers.disks[node].recover()

    def slow_disks(self) -> None:
        ms = self._random.choice(SYNC_DELAYS_MS)
        with self._record_fault("slow disks", f"every sync of all nodes takes {ms} ms"):
            for disk in self._servers.disks.values():
                disk.delay(SYNC, ms / 1000)
            self._sleep_random(SLOW_SECONDS)
            for disk in self._servers.disks.values():
                disk.recover()

    def wipe(self, refill_seconds: float = 0.0) -> None:
        """Deletes a node's data, restarts the node, and waits until it serves reads again.

        The node does not vote afterwards, so this fault is used only at the end of a run.
        """
        node = self._choose_node()
        with self._record_fault("wipe", f"data of node {node} lost", paused=[node]):
            self._servers.kill(node)
            self._servers.wipe(node)
            self._servers.start(node)
            self._history.wait_for_reads(READS_AFTER_WIPE, [node], timeout=self._recovery_seconds + refill_seconds)

    # Helpers.

    @contextmanager
    def _record_fault(self, kind: str, text: str, *, paused: Iterable[int] = ()) -> Iterator[None]:
        self.counts[kind] += 1
        with self._history.fault(text, paused=paused):
            yield

    def _restore_links(self) -> None:
        """Restores all links. Half of the time, first resets all connections, which drops the held bytes."""
        if self._random.random() < 0.5:
            for name in self._network.names():
                self._network.reset(name)
        self._network.recover()

    def _choose_node(self) -> int:
        leader = self._servers.nodes.leader(self._topic)
        return (
            leader if leader > 0 and self._random.random() < TARGET_LEADER_PROBABILITY else self._random.choice(NODES)
        )

    def _choose_pair(self) -> tuple[int, int]:
        target = self._choose_node()
        other = self._random.choice([id for id in NODES if id != target])
        return (target, other) if self._random.random() < 0.5 else (other, target)

    def _sleep_random(self, seconds: tuple[float, float]) -> None:
        time.sleep(self._time_scale * self._random.uniform(*seconds))

    def _wait_until_healthy(self) -> None:
        self._servers.nodes.wait_until_healthy([self._topic])

    def _wait_for_a_write(self) -> None:
        try:
            self._history.wait_for_writes(1, timeout=self._recovery_seconds)
        except ClusterTimeoutError as error:
            raise AssertionError(f"no write succeeded {self._recovery_seconds} s after the kill") from error


FAULT_WEIGHTS: dict[Callable[[Faults], None], int] = {
    Faults.kill_leader: 6,
    Faults.kill_node: 3,
    Faults.kill_all: 1,
    Faults.freeze: 3,
    Faults.rolling_restart: 1,
    Faults.cut: 3,
    Faults.cut_one_way: 3,
    Faults.isolate: 3,
    Faults.cut_clients: 2,
    Faults.delay: 2,
    Faults.limit_links: 2,
    Faults.reset: 2,
    Faults.fill_disk: 2,
    Faults.stall_disk: 2,
    Faults.slow_disks: 1,
}


def supported_faults() -> list[Callable[[Faults], None]]:
    """Returns the kinds of fault that this system can inject."""
    return [kind for kind in FAULT_WEIGHTS if can_delay_disks() or kind not in (Faults.stall_disk, Faults.slow_disks)]
