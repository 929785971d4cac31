"""`wait_for_members` also waits until the members know where to read."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from threading import Event

import pytest
from confluent_kafka import Consumer

import chronik
from chronik._cluster import group_waits
from tests.support.applications import GROUP_CLIENTS, SECONDS, member

HOUR = 3600
NO_POSITION = "client 'rdkafka' has not looked up where to start in orders/0; .*poll it until assignment"

pytestmark = pytest.mark.filterwarnings("error::chronik.ChronikWarning")


@pytest.fixture
def unlimited(monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes a wait return only because it has seen the positions. Otherwise the test hangs until its timeout."""
    monkeypatch.setattr(group_waits, "POSITIONS_SECONDS_MAX", HOUR)


@contextmanager
def latest_consumer(cluster: chronik.Cluster, group: str, protocol: str = "classic") -> Iterator[list[bytes]]:
    """Runs a consumer with the default offset reset and client id, and yields the values that it receives."""
    values: list[bytes] = []
    stop = Event()

    def poll() -> None:
        settings = {"group.id": group, "group.protocol": protocol, "enable.auto.commit": False}
        with closing(Consumer(cluster.client_config() | settings | {"fetch.wait.max.ms": 20})) as consumer:
            consumer.subscribe(["orders"])
            while not stop.is_set():
                if (message := consumer.poll(0.02)) is not None and not message.error():
                    values.append(message.value())

    with ThreadPoolExecutor(1) as thread:
        polling = thread.submit(poll)
        try:
            yield values
        finally:
            stop.set()
            polling.result()


@pytest.mark.parametrize(("protocol", "partitions"), [("classic", 1), ("classic", 60), ("consumer", 3)])
def test_a_latest_consumer_receives_the_next_records(chronik_cluster, unlimited, protocol, partitions):
    chronik_cluster.create_topic("orders", partitions)
    with latest_consumer(chronik_cluster, "billing", protocol) as values:
        chronik_cluster.wait_for_members("billing", timeout=HOUR)
        chronik_cluster.produce_many("orders", range(partitions))
        chronik_cluster.wait_for(lambda: len(values) == partitions, SECONDS)


def test_the_fetches_of_another_group_with_the_same_client_id_do_not_count(chronik_cluster, unlimited):
    chronik_cluster.create_topic("orders")
    with latest_consumer(chronik_cluster, "shipping"):
        chronik_cluster.wait_for_members("shipping", timeout=HOUR)
        with latest_consumer(chronik_cluster, "billing") as values:
            chronik_cluster.wait_for_members("billing", timeout=HOUR)
            chronik_cluster.produce("orders", "first")
            chronik_cluster.wait_for(lambda: values, SECONDS)


@pytest.mark.parametrize("library", GROUP_CLIENTS)
def test_the_positions_of_every_library_are_seen(chronik_cluster, unlimited, library):
    chronik_cluster.create_topic("orders", 3)
    with member(library, chronik_cluster.bootstrap_servers, "billing", "orders"):
        chronik_cluster.wait_for_members("billing", timeout=HOUR)
        assert chronik_cluster.stats()["offset_lists_served"] >= 3


@pytest.mark.parametrize(("timeout", "seconds_max"), [(HOUR, 0.05), (0.5, HOUR)])
def test_a_member_that_never_reads_causes_a_warning_until_it_is_polled(
    chronik_cluster, monkeypatch, timeout, seconds_max
):
    monkeypatch.setattr(group_waits, "POSITIONS_SECONDS_MAX", 0)
    chronik_cluster.create_topic("orders")
    with closing(Consumer(chronik_cluster.client_config() | {"group.id": "billing"})) as consumer:
        # librdkafka joins in the background, but takes its assignment only in `poll`.
        consumer.subscribe(["orders"], on_assign=lambda *_: None)
        with pytest.warns(chronik.ChronikWarning, match=NO_POSITION):
            chronik_cluster.wait_for_members("billing", timeout=SECONDS)
        monkeypatch.setattr(group_waits, "POSITIONS_SECONDS_MAX", seconds_max)
        with pytest.warns(chronik.ChronikWarning, match=NO_POSITION) as caught:
            chronik_cluster.wait_for_members("billing", timeout=timeout)
        assert [warning.filename for warning in caught] == [__file__]
        assert consumer.assignment() == []
        chronik_cluster.wait_for(lambda: consumer.poll(0.02) or consumer.assignment(), SECONDS)
        monkeypatch.setattr(group_waits, "POSITIONS_SECONDS_MAX", HOUR)
        chronik_cluster.wait_for_members("billing", timeout=HOUR)
        chronik_cluster.produce("orders", "first")
        assert consumer.poll(SECONDS).value() == b"first"
