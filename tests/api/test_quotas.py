"""`set_quota` throttles the selected clients."""

import time

import pytest

import chronik
from chronik.testing import Connection, encode_batch
from tests.support.applications import LIBRARIES, produce
from tests.support.group_requests import faults

RATE = 10_000
# A record that exceeds the burst allowance, ten seconds at `RATE`, by half a second.
OVER_THE_BURST = b"x" * (10 * RATE + RATE // 2)


@pytest.fixture
def cluster():
    with chronik.Cluster(1) as cluster:
        cluster.create_topic("orders")
        yield cluster


def produce_and_get_throttle_ms(cluster, client_id):
    data = [{"name": "orders", "partition_data": [{"index": 0, "records": encode_batch([OVER_THE_BURST])}]}]
    with Connection(cluster.bootstrap_servers, client_id=client_id) as connection:
        return connection.ask("Produce", 7, acks=-1, timeout_ms=30_000, topic_data=data)["throttle_time_ms"]


def quotas(cluster):
    with Connection(cluster.bootstrap_servers) as connection:
        entries = connection.ask("DescribeClientQuotas", 0, components=[], strict=False)["entries"]
    return [
        (
            {part["entity_type"]: part["entity_name"] for part in entry["entity"]},
            {value["key"]: value["value"] for value in entry["values"]},
        )
        for entry in entries
    ]


@pytest.mark.parametrize("library", LIBRARIES)
def test_a_producer_is_slowed_down(cluster, library):
    cluster.set_quota(client_id="importer", producer_byte_rate=RATE)
    began = time.monotonic()
    produce(library, cluster.bootstrap_servers, "orders", [(None, OVER_THE_BURST), (None, b"next")], "importer")
    assert time.monotonic() - began >= 0.5
    assert faults(cluster) == ["quota for client importer: producer_byte_rate=10000"]


def test_a_quota_applies_to_its_client_until_it_is_removed(cluster):
    cluster.set_quota(client_id="importer", producer_byte_rate=RATE, consumer_byte_rate=5)
    assert produce_and_get_throttle_ms(cluster, "importer") > 0
    assert produce_and_get_throttle_ms(cluster, "shop") == 0
    cluster.set_quota(client_id="importer", producer_byte_rate=None)
    assert produce_and_get_throttle_ms(cluster, "importer") == 0
    assert quotas(cluster) == [({"client-id": "importer"}, {"consumer_byte_rate": 5})]


@pytest.mark.parametrize(
    ("selection", "entity"),
    [
        ({}, {"client-id": None}),
        ({"user": "ANONYMOUS"}, {"user": "ANONYMOUS"}),
        ({"user": "ANONYMOUS", "client_id": "shop"}, {"user": "ANONYMOUS", "client-id": "shop"}),
    ],
)
def test_quota_can_apply_to_a_user_or_to_all_clients(cluster, selection, entity):
    cluster.set_quota(**selection, producer_byte_rate=RATE, controller_mutation_rate=0.5)
    assert quotas(cluster) == [(entity, {"producer_byte_rate": RATE, "controller_mutation_rate": 0.5})]
    assert produce_and_get_throttle_ms(cluster, "shop") > 0


def test_bad_arguments_name_the_remedy(cluster):
    for arguments, message in [
        ({"producer_bytes_rate": 1}, "did you mean 'producer_byte_rate'"),
        ({"client": "shop"}, "did you mean 'client_id'"),
        ({"x": 1}, "expected one of producer_byte_rate"),
        ({"client_id": "shop"}, "needs at least one rate"),
        ({"producer_byte_rate": 0}, "producer_byte_rate=0 is out of range"),
        ({"consumer_byte_rate": "1k"}, "consumer_byte_rate='1k' is not an int"),
        ({"controller_mutation_rate": float("nan")}, "expected a positive number"),
        ({"client_id": "", "producer_byte_rate": 1}, "client_id=''"),
        ({"user": "alice", "producer_byte_rate": 1}, "does not authenticate users"),
    ]:
        with pytest.raises((chronik.InvalidValueError, chronik.InvalidTypeError), match=message):
            cluster.set_quota(**arguments)
    assert quotas(cluster) == []
