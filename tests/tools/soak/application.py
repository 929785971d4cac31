"""The well-behaved application: the kafka-python clients of the chaos tool, and raw requests that must never fail."""

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from chronik.testing import Recording, wait_for
from tests.support.servers import NODES, Servers
from tests.tools.chaos.clients import KafkaPythonClients
from tests.tools.chaos.run import HISTORY_FILE

from .client import GROUP, TIMEOUT_MS, TIMEOUT_SECONDS, Client

TOPIC = "application"
# The application is slow, so that the servers spend most of their CPU time on the measured load.
ROUND_PAUSE_SECONDS, SEND_PAUSE_SECONDS = 0.1, 0.25


class Application:
    def __init__(self, nodes: Servers) -> None:
        self._nodes = nodes
        self._history = Recording(nodes.addresses, TOPIC)
        self._clients = KafkaPythonClients(nodes.bootstrap_servers, self._history, TOPIC, SEND_PAUSE_SECONDS)
        self._stop = threading.Event()
        self._rounds = 0
        self._stopped_node: int | None = None
        self.errors = self._clients.failures

    @contextmanager
    def running(self) -> Iterator[None]:
        with Client(self._nodes) as client:
            client.create_topic(TOPIC)
            group = client.coordinators(GROUP, [TOPIC])
            wait_for(lambda: client.commit(group, TOPIC) == [0], TIMEOUT_SECONDS, "the first commit")
            self._leader, self._coordinator = client.leaders(TOPIC)[0], group[TOPIC]
            with self._clients, ThreadPoolExecutor(1) as executor:
                self._probe = executor.submit(self._run_rounds, client, group)
                try:
                    wait_for(lambda: self._clients.consumed, TIMEOUT_SECONDS, "the first record")
                    yield
                except BaseException:
                    self._clients.abandon()
                    raise
                finally:
                    self._stop.set()
                self._probe.result()

    def wait_for_rounds(self, more: int) -> None:
        goal = self._rounds + more
        wait_for(lambda: self._rounds >= goal or self._probe.done(), TIMEOUT_SECONDS, "the application")
        assert not self._probe.done(), f"the application failed: {self._probe.exception()!r}"

    def follower(self) -> int:
        """Returns a node that is neither the leader of the application's partition nor the coordinator of its group."""
        return max(set(NODES) - {self._leader, self._coordinator})

    @contextmanager
    def avoiding(self, id: int) -> Iterator[None]:
        """Sends no raw requests to a node, which may restart meanwhile. The kafka-python clients are not notified."""
        self._stopped_node = id
        try:
            # The current round may have begun before the change.
            self.wait_for_rounds(2)
            yield
        finally:
            self._stopped_node = None

    def check_history(self, folder: Path) -> None:
        """Lets new producers write, reads every replica in full, and raises an error for any anomaly."""
        with self._history:
            self._history.wait_for_writes(10, TIMEOUT_SECONDS)
        self._history.save(folder / HISTORY_FILE)
        self._history.check()

    def _run_rounds(self, client: Client, group: dict[str, int]) -> None:
        """Writes a record, reads it at every node and commits. Unlike kafka-python, it hides no error by a retry."""
        nodes = {
            id: self._history.wrap(raw, client_name=f"raw-{id}", node=id) for id, raw in client.connections.items()
        }
        while not self._stop.wait(ROUND_PAUSE_SECONDS):
            for id in NODES:
                if id == self._stopped_node:
                    nodes.pop(id, None)
                elif id not in nodes:
                    client.reconnect(id)
                    nodes[id] = self._history.wrap(client.connections[id], client_name=f"raw-{id}", node=id)
            written = nodes[self._leader].produce(TOPIC, [b"raw:%d" % self._rounds], timeout_ms=TIMEOUT_MS)
            codes = {"Produce": written.error_code, "OffsetCommit": client.commit(group, TOPIC)[0]}
            for id, node in nodes.items():
                codes[f"Fetch at node {id}"] = node.fetch(TOPIC, max(0, written.base_offset)).error_code
            self.errors += [f"{request} returned error {code}" for request, code in codes.items() if code]
            self._rounds += 1
