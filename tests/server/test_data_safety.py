"""Files that disappear from a data directory, and copies of the directory of a running node."""

import itertools
import os
import shutil
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

import chronik
from chronik.testing import fetch_at, wait_for
from tests.support.applications import SECONDS, produce
from tests.support.platforms import skip_on_windows
from tests.support.tiers import slow

KAFKA_STORAGE_ERROR = 56
METADATA_DIRECTORY = f"{1:032x}-0"
SMALL_SEGMENTS = {"internal.segment.bytes": 20_000}


def partition_directories(node_directory: Path) -> list[Path]:
    return [path for path in node_directory.glob("*-*") if path.name != METADATA_DIRECTORY]


def write(cluster: chronik.Cluster, values: list[bytes]) -> None:
    produce("confluent-kafka", cluster.bootstrap_servers, "orders", [(b"key", value) for value in values])


def stored_values(node: chronik.Node) -> list[bytes]:
    wait_for(lambda: fetch_at(node, "orders", wait_ms=0).error_code == 0, SECONDS)
    values: list[bytes] = []
    while more := fetch_at(node, "orders", len(values), wait_ms=0).values:
        values += more
    return values


def has_logged(node: chronik.Node, text: str) -> bool:
    return any(text in str(line) for line in node.logs())


deletes_open_files = skip_on_windows("the test itself cannot delete a directory with open files under Wine")


@pytest.mark.parametrize(
    "is_running", [False, pytest.param(True, marks=deletes_open_files)], ids=["stopped", "running"]
)
@slow("waits for the repair delay")
def test_a_deleted_partition_directory_is_repaired_from_the_other_nodes(tmp_path: Path, is_running: bool):
    with chronik.Cluster(3, data_dir=tmp_path) as cluster:
        cluster.create_topic("orders")
        write(cluster, [b"before"])
        victim = cluster.followers("orders")[0]
        assert stored_values(victim) == [b"before"]
        if not is_running:
            victim.stop()
        (directory,) = partition_directories(tmp_path / f"node-{victim.id}")
        shutil.rmtree(directory)
        if not is_running:
            victim.restart()
        write(cluster, [b"after"])
        wait_for(lambda: victim.stats()["replicas_replaced"] == 1, SECONDS)
        assert stored_values(victim) == [b"before", b"after"]


def test_a_single_node_reports_lost_replicas_and_continues_once_the_loss_is_accepted(tmp_path: Path):
    with chronik.Cluster(1, data_dir=tmp_path, config={"offsets.topic.num.partitions": 1}) as cluster:
        (node,) = cluster.nodes

        def commit(offset: int) -> int:
            consumer = Consumer({"bootstrap.servers": cluster.bootstrap_servers, "group.id": "billing"})
            try:
                (before,) = consumer.committed([TopicPartition("orders", 0)], SECONDS)
                consumer.commit(offsets=[TopicPartition("orders", 0, offset)], asynchronous=False)
                return before.offset
            finally:
                consumer.close()

        cluster.create_topic("orders")
        write(cluster, [b"lost"])
        commit(1)
        node.stop()
        for directory in partition_directories(tmp_path / "node-1"):
            shutil.rmtree(directory)
        node.restart()
        wait_for(lambda: fetch_at(node, "orders", wait_ms=0).error_code == KAFKA_STORAGE_ERROR, SECONDS)
        wait_for(lambda: has_logged(node, "run `chronik-server repair`"), SECONDS)
        node.stop()
        node.restart()
        wait_for(lambda: fetch_at(node, "orders", wait_ms=0).error_code == KAFKA_STORAGE_ERROR, SECONDS)
        node.stop()
        (tmp_path / "node-1/node/accept-data-loss").touch()
        node.restart()
        write(cluster, [b"new"])
        assert stored_values(node) == [b"new"]
        assert commit(1) < 0


@slow("writes and reads 18 MB")
def test_a_hard_link_copy_keeps_a_topic_that_is_deleted_later(tmp_path: Path):
    data, backup, values = tmp_path / "data", tmp_path / "backup", [b"x" * 500_000] * 36
    with chronik.Cluster(1, data_dir=data) as cluster:
        cluster.create_topic("orders")
        write(cluster, values)
    shutil.copytree(data, backup, copy_function=os.link)
    with chronik.Cluster(1, data_dir=data) as cluster:
        cluster.delete_topic("orders")
        wait_for(lambda: not partition_directories(data / "node-1"), SECONDS)
    with chronik.Cluster(1, data_dir=backup) as cluster:
        assert stored_values(cluster.nodes[0]) == values


def value(number: int) -> bytes:
    return b"%0500d" % number


@contextmanager
def produce_continuously(cluster: chronik.Cluster) -> Iterator[list[int]]:
    """Produces numbered records without pause, and yields the growing list of acknowledged offsets."""
    acknowledged: list[int] = []
    is_done = threading.Event()

    def run() -> None:
        producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "linger.ms": 0})
        for number in itertools.takewhile(lambda _: not is_done.is_set(), itertools.count()):
            producer.produce("orders", value(number), on_delivery=lambda _, sent: acknowledged.append(sent.offset()))
            producer.flush(SECONDS)

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield acknowledged
    finally:
        is_done.set()
        thread.join()


def copy_state_last(source: Path, target: Path, acknowledged: list[int]) -> None:
    """Copies the state files last, each after the node has started further segments: the worst case for a slow copy."""
    for path in sorted(source.glob("*/*/*"), key=lambda path: path.name == "state"):
        if path.name == "state":
            goal = len(acknowledged) + 50
            wait_for(lambda goal=goal: len(acknowledged) >= goal, SECONDS)
        copy = target / path.relative_to(source)
        copy.parent.mkdir(parents=True, exist_ok=True)
        if path.suffix not in (".tmp", ".bin"):
            shutil.copy(path, copy)


UNIX_METHODS = [pytest.param(name, marks=skip_on_windows("runs cp or tar")) for name in ("copy", "link", "tar")]


@pytest.mark.parametrize("method", [*UNIX_METHODS, pytest.param("state-last", marks=slow("waits for new segments"))])
def test_copy_of_a_node_under_load_has_all_records_acknowledged_before_the_copy(tmp_path: Path, method: str):
    data, backup = tmp_path / "data", tmp_path / "backup"
    commands = {
        "copy": "cp -a data backup",
        "link": "cp -al data backup",
        "tar": "mkdir backup && tar -C data -cf - . | tar -C backup -xf -",
    }
    with chronik.Cluster(1, data_dir=data) as cluster:
        cluster.create_topic("orders", config=SMALL_SEGMENTS)
        with produce_continuously(cluster) as acknowledged:
            wait_for(lambda: len(acknowledged) >= 100, SECONDS)
            before = len(acknowledged)
            if method == "state-last":
                copy_state_last(data, backup, acknowledged)
            else:
                # Ignore the exit status: cp and tar fail when a temporary file vanishes or a segment grows while they
                # read it.
                subprocess.run(commands[method], shell=True, cwd=tmp_path, capture_output=True, check=False)
            goal = len(acknowledged) + 100
            wait_for(lambda: len(acknowledged) >= goal, SECONDS)
    (backup / "node-1/node/accept-data-loss").touch()
    with chronik.Cluster(1, data_dir=backup) as cluster:
        values = stored_values(cluster.nodes[0])
        assert len(values) >= before
        assert values == [value(number) for number in range(len(values))]
        assert method != "state-last" or has_logged(cluster.nodes[0], "accepting data loss")
        write(cluster, [b"next"])
        assert stored_values(cluster.nodes[0]) == [*values, b"next"]
