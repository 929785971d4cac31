"""Kafka Streams with the streams group protocol (KIP-1071).

Each order is counted exactly once while application instances join, shut down and are killed.
"""

import os
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from kafka import KafkaConsumer, KafkaProducer
from kafka.admin import KafkaAdminClient

import chronik
from tests.clients.builds import ToolMissingError, streams

CUSTOMERS = 10
ORDERS = 100
# The number of stream threads in each instance. Each thread is a group member.
THREADS = 2

pytestmark = [
    pytest.mark.extended(reason="needs a JDK and Maven"),
    pytest.mark.timeout(900),  # the test may have to build the application
]


@pytest.fixture
def run_shop_instance(chronik_cluster: chronik.Cluster, tmp_path: Path) -> Callable[[str], object]:
    try:
        command = streams("Shop").build()
    except ToolMissingError as missing:
        pytest.skip(str(missing))

    @contextmanager
    def run(name: str) -> Iterator[subprocess.Popen[bytes]]:
        environment = {"BOOTSTRAP_SERVERS": chronik_cluster.bootstrap_servers, "STATE_DIR": str(tmp_path / name)}
        with (tmp_path / f"{name}.log").open("wb") as log:
            process = subprocess.Popen(command, env=os.environ | environment, stdout=log, stderr=log)
            try:
                yield process
            finally:
                process.kill()
                process.wait()

    return run


def test_orders_are_counted_exactly_once_while_instances_join_stop_and_crash(chronik_cluster, run_shop_instance):
    servers = chronik_cluster.bootstrap_servers
    for topic in ("customers", "orders", "bills"):
        chronik_cluster.create_topic(topic, partitions=3)
    producer = KafkaProducer(bootstrap_servers=servers)
    for customer in range(CUSTOMERS):
        producer.send("customers", key=b"%d" % customer, value=b"name %d" % customer)
    producer.flush()
    bills = KafkaConsumer(
        "bills",
        bootstrap_servers=servers,
        auto_offset_reset="earliest",
        isolation_level="read_committed",
        consumer_timeout_ms=60_000,
    )
    counts: dict[bytes, int] = {}

    def order_and_count(orders_per_customer: int) -> None:
        for order in range(ORDERS):
            producer.send("orders", value=b"%d" % (order % CUSTOMERS))
        producer.flush()
        while sum(counts.values()) < orders_per_customer * CUSTOMERS:
            bill = next(bills)
            counts[bill.key] = int(bill.value)
        assert counts == {b"name %d" % customer: orders_per_customer for customer in range(CUSTOMERS)}

    with run_shop_instance("first") as first:
        chronik_cluster.wait_for_members("shop", THREADS, timeout=60)
        order_and_count(10)
        with KafkaAdminClient(bootstrap_servers=servers) as admin:
            group_types = {group["group_id"]: group["group_type"] for group in admin.list_groups()}
        assert group_types["shop"] == "streams"
        with run_shop_instance("second") as second:
            chronik_cluster.wait_for_members("shop", 2 * THREADS, timeout=60)
            order_and_count(20)
            first.terminate()
            first.wait(60)
            order_and_count(30)
            second.kill()
            second.wait(60)
    # Expire the session of the killed instance.
    chronik_cluster.advance(60)
    with run_shop_instance("third"):
        order_and_count(40)
    producer.close()
    bills.close()
