"""Servers whose heap is measured by glibc's `libmemusage.so`, independently of their own memory accounting.

The library counts every `malloc`, including those of C libraries such as zstd, and prints the peak when the process
exits normally.
"""

import platform
import re
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from chronik.testing import Connection, wait_for
from tests.support.listeners import HOST
from tests.support.servers import free_node_ports, server_cluster
from tests.tools.soak.client import GROUP, SET, TIMEOUT_MS, TIMEOUT_SECONDS
from tests.tools.soak.run import BUSY_MACHINE
from tests.tools.soak.servers import MIB, take_peak_mib

LIMIT_MIB = 256
# The resident part of the binary and of the threads' stacks, which the limit includes and the heap does not.
BINARY_AND_STACKS_MIB = 24
BUDGET_MIB = LIMIT_MIB - BINARY_AND_STACKS_MIB
# An unbounded allocation aborts the server at this size, before it can exhaust the machine's memory.
RUNAWAY_MIB = 3072
LAUNCHER = Path(__file__).with_name("launcher.py")
SETTINGS = BUSY_MACHINE | {
    "log.cleaner.backoff.ms": 100,
    "group.initial.rebalance.delay.ms": 0,
    "offsets.topic.num.partitions": 4,
    "transaction.state.log.num.partitions": 4,
    "share.coordinator.state.topic.num.partitions": 4,
}


class MeasuredCluster(ExitStack):
    """The servers of one scenario, and the connections to them."""

    request_bytes_max = LIMIT_MIB * MIB // 4

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.folder = folder
        self._failures: list[str] = []

    def start(self, size: int = 1, settings: Mapping[str, object] | None = None) -> None:
        config = {"durability": "os", "shards": 4, "config": SETTINGS | dict(settings or {})}
        listeners = ("pinned-port", "http", "schema-registry")
        ports = {id: own for id, own in free_node_ports("kafka", "raft", *listeners).items() if id <= size}
        self.nodes = server_cluster(self.folder, lambda _: config, ports=ports)
        script = f'ulimit -c 0 && ulimit -d {RUNAWAY_MIB * 1024} && LD_PRELOAD=libmemusage.so exec "$@"'
        for node in self.nodes.values():
            flags = [f"--{name}={node.ports[name]}" for name in listeners]
            arguments = [*node.command[1:], f"--memory-limit={LIMIT_MIB}MiB", *flags]
            node.command = ["sh", "-c", script, "sh", sys.executable, LAUNCHER, *arguments]
        self.enter_context(self.nodes)

    def connect(self, id: int = 1, port: str = "kafka") -> Connection:
        return self.enter_context(Connection(f"{HOST}:{self.nodes[id].ports[port]}", timeout=TIMEOUT_SECONDS))

    def create_topic(self, name: str, partitions: int, config: Mapping[str, str], replicas: int | None = None) -> str:
        """Creates a topic on the first `replicas` nodes, whose partitions node 1 leads. Returns the topic id."""
        ids = list(self.nodes)[:replicas]
        topic = {"name": name, "num_partitions": -1, "replication_factor": -1}
        topic["assignments"] = [{"partition_index": index, "broker_ids": ids} for index in range(partitions)]
        topic["configs"] = [{"name": key, "value": value} for key, value in config.items()]
        (result,) = self.connect().ask("CreateTopics", 7, topics=[topic], timeout_ms=TIMEOUT_MS)["topics"]
        assert result["error_code"] == 0, result
        self.nodes.wait_until_healthy([name])
        return result["topic_id"]

    def configure(self, resource_type: int, names: list[str], config: Mapping[str, str]) -> None:
        configs = [{"name": key, "value": value, "config_operation": SET} for key, value in config.items()]
        resources = [{"resource_type": resource_type, "resource_name": name, "configs": configs} for name in names]
        results = self.connect().ask("IncrementalAlterConfigs", 1, resources=resources)["responses"]
        assert {result["error_code"] for result in results} == {0}, results[0]

    def wait_for_coordinator(self, key: str, key_type: int = GROUP) -> None:
        client = self.connect()
        self.wait_until(lambda: client.ask("FindCoordinator", 2, key=key, key_type=key_type)["error_code"] == 0, key)

    def wait_until(self, condition: Callable[[], object], description: str) -> None:
        wait_for(condition, TIMEOUT_SECONDS, description)

    def stop(self, id: int, activity: str = "the scenario") -> None:
        """Shuts a node down gracefully, and compares the heap peak of its process with the budget."""
        node = self.nodes[id]
        status = node.terminate()
        peaks = re.findall(r"heap peak: (\d+)", node.log().rpartition(node.ready_text)[2])
        if status != 0:
            causes = node.log_lines("memory allocation of") + node.log_lines("panicked")
            self._failures.append(f"{activity}: node {id} exited with status {status}: {causes[-1:]}")
            return
        assert peaks, f"libmemusage.so did not report a heap peak in {node.log_file}"
        peak = int(peaks[-1]) / MIB
        result = f"{activity}: node {id} had a heap peak of {peak:.0f} MiB"
        print(result)  # noqa: T201 - `pytest -rP` shows the margins of the scenarios that pass
        if peak > BUDGET_MIB:
            self._failures.append(result)

    @contextmanager
    def step(self, activity: str) -> Iterator[None]:
        """Attributes an excess to one of several activities on node 1, and restarts the node for the next activity.

        The heap peak is available only at the exit, so the resident size selects the steps after which it is read.
        """
        earlier_failures = len(self._failures)
        try:
            yield
        except TimeoutError as error:
            self._failures.append(f"{activity}: {error}")
        node = self.nodes[1]
        if len(self._failures) > earlier_failures or node.metadata() is None or take_peak_mib(node) > BUDGET_MIB:
            self.stop(1, activity)
            self.restart(1)

    def restart(self, id: int) -> None:
        self.nodes[id].start()
        self.nodes.wait_until_healthy(None)

    def assert_within_budget(self) -> None:
        for id in self.nodes:
            self.stop(id)
        assert not self._failures, "\n".join([f"expected a heap of at most {BUDGET_MIB} MiB", *self._failures])


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[MeasuredCluster]:
    if platform.libc_ver()[0] != "glibc":
        pytest.skip("needs Linux with glibc, for libmemusage.so and /proc")
    with MeasuredCluster(tmp_path) as cluster:
        yield cluster
