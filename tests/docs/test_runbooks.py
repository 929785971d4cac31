"""Runs the procedures of the operating guides in a shell, against server processes on free ports.

A `text` block shows output of the commands in its section. Each of its lines must be printed, apart from its numbers.
"""

import contextlib
import os
import re
import signal
import subprocess
import sys
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Producer

from chronik.testing import wait_for
from tests.support import cli
from tests.support.markdown import procedure_blocks
from tests.support.paths import ROOT
from tests.support.polling import poll_slowly
from tests.support.ports import free_ports
from tests.support.servers import SERVER

LONG = pytest.mark.extended(reason="takes several server processes through a whole procedure")

BLOCKS = procedure_blocks()
DOCUMENTED_PORTS = ("9092", "9093", "9094", "9095", "5001", "5002", "5003", "5004")
PARTITIONS = 12
TIMEOUT_SECONDS = 150


def blocks_under(heading, language):
    return [block.text for block in BLOCKS if (block.heading, block.language) == (heading, language)]


def scripts(heading):
    found = blocks_under(heading, "sh")
    assert found, heading
    return found


def normalize(output):
    """Removes what differs between runs: cluster ids, numbers, sizes and the widths of columns."""
    return " ".join(re.sub(r"cluster [\w-]{22}|\d[\d.]*( ([KM]i?)?B)?", "#", output).split())


class Operator:
    """A shell that exits at the first failed command, and the values that its cluster has acknowledged."""

    def __init__(self, folder):
        self._ports = dict(zip(DOCUMENTED_PORTS, map(str, free_ports(len(DOCUMENTED_PORTS))), strict=True))
        self._output, self._done = folder / "output", folder / "done"
        self._acknowledged = []
        self.bootstrap_servers = self._replace_ports("localhost:9092")
        (folder / "examples").mkdir()
        for path in (ROOT / "examples").glob("*.toml"):
            (folder / "examples" / path.name).write_text(self._replace_ports(path.read_text()))
        environment = cli.ENVIRONMENT | {
            "PATH": f"{SERVER.parent}{os.pathsep}{os.environ['PATH']}",
            "CHRONIK_BOOTSTRAP_SERVER": self.bootstrap_servers,
        }
        with self._output.open("ab") as output:
            streams = {"stdin": subprocess.PIPE, "stdout": output, "stderr": output, "bufsize": 0}
            self._shell = subprocess.Popen(
                ["bash", "-eux"], cwd=folder, env=environment, start_new_session=True, **streams
            )

    def _replace_ports(self, text):
        return re.sub(r"\b\d{4}\b", lambda port: self._ports.get(port[0], port[0]), text)

    def run(self, script):
        self._shell.stdin.write(f"{self._replace_ports(script)}\ntouch done\n".encode())
        wait_for(lambda: self._done.exists() or self._shell.poll() is not None, TIMEOUT_SECONDS, script)
        assert self._done.exists(), f"a command failed in:\n{script}"
        self._done.unlink()

    def follow(self, heading):
        for script in scripts(heading):
            self.run(script)

    def check_output(self, heading):
        printed = normalize(self._output.read_text())
        (shown,) = blocks_under(heading, "text")
        assert [line for line in shown.splitlines() if line != "..." and normalize(line) not in printed] == []

    def destroy(self, *nodes):
        for node in nodes:
            self.run(f"kill -9 $node{node}; wait $node{node} || rm -r data/{node}")

    def produce(self, stop=None):
        """Writes one record to each partition, and repeats that until `stop` is set. No write may fail."""
        errors = []

        def on_delivery(error, message):
            errors.append(error) if error else self._acknowledged.append(message.value().decode())

        with Producer({"bootstrap.servers": self.bootstrap_servers, "enable.idempotence": True}) as producer:
            while True:
                first = len(self._acknowledged)
                for partition in range(PARTITIONS):
                    producer.produce("orders", str(first + partition), partition=partition, on_delivery=on_delivery)
                assert (producer.flush(TIMEOUT_SECONDS), errors) == (0, [])
                if stop is None or stop.wait(0.05):
                    return

    @contextlib.contextmanager
    def under_load(self):
        stop = threading.Event()
        with ThreadPoolExecutor(1) as pool:
            load = pool.submit(self.produce, stop)
            try:
                yield
            finally:
                stop.set()
        load.result()

    def partitions(self, topic="orders"):
        return cli.run_json(self, f"topics describe {topic}")["partitions"]

    def is_balanced(self, *nodes):
        replicas = Counter(node for partition in self.partitions() for node in partition["replicas"])
        return replicas == dict.fromkeys(nodes, 3 * PARTITIONS // len(nodes))

    def wait_for_voters(self, *nodes):
        poll_slowly(lambda: cli.run_json(self, "cluster describe")["voters"] == list(nodes), TIMEOUT_SECONDS)

    def check_cluster(self, *nodes):
        """The nodes share the replicas equally, accept writes, and have each acknowledged record exactly once."""
        assert self.is_balanced(*nodes), self.partitions()
        self.wait_for_voters(*nodes)
        poll_slowly(lambda: all(partition["state"] == "ok" for partition in self.partitions()), TIMEOUT_SECONDS)
        self.produce()
        assert sorted(cli.run(self, "consume orders").lines) == sorted(self._acknowledged)

    def close(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._shell.pid, signal.SIGKILL)
        self._shell.communicate()
        sys.stdout.write(self._output.read_text())


@pytest.fixture
def operator(tmp_path):
    with contextlib.closing(Operator(tmp_path)) as operator:
        operator.follow("Three nodes")
        # Every node then has every acknowledged record, so no runbook may lose one.
        cli.run(operator, "configs set --topic orders min.insync.replicas=3")
        operator.produce()
        cli.run(operator, "configs set --topic orders min.insync.replicas=2")
        yield operator


def test_every_procedure_is_followed_by_a_test(request):
    source = request.path.read_text()
    for block in BLOCKS:
        call = "check_output" if block.language == "text" else "(follow|scripts)"
        assert re.search(rf'{call}\("{block.heading}"\)', source), block


def test_start_a_cluster_then_add_and_remove_a_node(operator):
    operator.check_output("Three nodes")
    operator.follow("Add a node")
    operator.wait_for_voters(1, 2, 3, 4)
    operator.follow("Throttles")
    operator.follow("Remove a node")
    operator.check_cluster(1, 2, 3)
    operator.follow("Set-aside data")


@LONG
def test_scale_out_and_in(operator):
    with operator.under_load():
        operator.follow("Add a node")
        operator.follow("Rebalance")
    operator.check_output("Rebalance")
    operator.check_cluster(1, 2, 3, 4)
    with operator.under_load():
        operator.follow("Remove a node")
        operator.follow("Rebalance")
    operator.check_cluster(1, 2, 3)


@LONG
def test_continuous_balancing_moves_replicas_to_a_new_node(operator):
    operator.run(scripts("Throttles")[0])
    operator.follow("Continuous balancing")
    operator.follow("Add a node")
    poll_slowly(lambda: operator.is_balanced(1, 2, 3, 4), TIMEOUT_SECONDS)
    operator.check_cluster(1, 2, 3, 4)


@LONG
def test_raise_a_replication_factor(operator):
    cli.run(operator, "topics create pairs --partitions 3 --replication-factor 2")
    operator.follow("Change a replication factor")
    operator.check_output("Change a replication factor")
    operator.destroy(3)
    for partition in range(3):
        cli.run(operator, f"produce pairs --partition {partition}", input=b"written\n")


def replace_node_3(operator):
    operator.follow("Add a node")
    operator.follow("Replace a node")
    operator.follow("Rebalance")


@LONG
def test_replace_a_dead_node(operator):
    with operator.under_load():
        operator.destroy(3)
        replace_node_3(operator)
    operator.check_cluster(1, 2, 4)


@LONG
def test_replace_a_disk(operator):
    with operator.under_load():
        operator.destroy(3)
        operator.follow("Lost disk")
    operator.check_cluster(1, 2, 3)
    operator.destroy(2)
    operator.produce()


@LONG
def test_rolling_restart(operator):
    restart, elect = scripts("Rolling restart")
    with operator.under_load():
        for node in (1, 2, 3):
            operator.run(restart.replace("node1", f"node{node}").replace("data/1", f"data/{node}"))
        operator.run(elect)
        operator.follow("Rolling upgrade")
    operator.check_output("Rolling restart")
    operator.check_output("Rolling upgrade")
    poll_slowly(lambda: {partition["leader"] for partition in operator.partitions()} == {1, 2, 3}, TIMEOUT_SECONDS)
    operator.check_cluster(1, 2, 3)


@LONG
def test_recover_partitions(operator):
    cli.run(operator, "topics create pairs --partitions 3 --replication-factor 2")
    for partition in range(3):
        cli.run(operator, f"produce pairs --partition {partition}", input=b"kept\n")
    operator.destroy(3)

    def offline_topics():
        unhealthy = cli.run_json(operator, "cluster describe")["partitions_in_trouble"]
        return [partition["topic"] for partition in unhealthy if partition["state"] == "offline"]

    poll_slowly(lambda: offline_topics() == ["pairs"] * 2, TIMEOUT_SECONDS)
    operator.follow("Offline partition")
    operator.check_output("Offline partition")
    assert cli.run(operator, "consume pairs").lines == ["kept"] * 3
    replace_node_3(operator)
    operator.check_cluster(1, 2, 4)


@LONG
def test_recover_from_one_node(operator):
    operator.destroy(2, 3)
    operator.follow("Lost majority")
    operator.check_output("Lost majority")
    operator.follow("Start the new cluster")
    operator.check_cluster(1, 2, 3)


@LONG
def test_recover_from_several_disks(operator):
    operator.destroy(3)
    operator.produce()
    operator.run("kill -9 $node2; wait $node2 || true")
    operator.follow("Lost majority")
    operator.follow("Start the new cluster")
    operator.check_cluster(1, 2, 3)


@LONG
def test_rehearsal_with_copies_does_not_affect_the_cluster(operator):
    operator.run("kill -STOP $node1 $node2 $node3; cp -a data copies; kill -CONT $node1 $node2 $node3")
    operator.follow("Rehearse with copies")
    operator.run("export CHRONIK_BOOTSTRAP_SERVER=localhost:9095")
    operator.run("chronik configs set --topic orders min.insync.replicas=1; echo rehearsed | chronik produce orders")
    operator.run(f"test $(chronik consume orders | wc -l) = {PARTITIONS + 1}")
    operator.check_cluster(1, 2, 3)


@LONG
def test_back_up_and_restore(operator):
    operator.follow("Make a backup")
    operator.check_output("Make a backup")
    operator.destroy(1, 2, 3)
    operator.follow("Restore a backup")
    operator.follow("Start the new cluster")
    operator.check_cluster(1, 2, 3)
