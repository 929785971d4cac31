"""Revoked access and deleted topics are gone at every node.

These tests cover the guarantees P19 and P20 in docs/concepts/guarantees.md.
"""

import base64
import urllib.error
import urllib.request

import pytest
from confluent_kafka import Producer

import chronik
from chronik import Acl
from chronik.errors import KafkaError
from chronik.testing import Connection, wait_for
from tests.support.sasl import connect_as

USERS = {"bob": "lion", "root": "tiger"}
BOB = [Acl("bob", "read", topic="orders"), Acl("bob", "write", topic="orders")]
SECURED = {"security": "SASL_PLAINTEXT", "users": USERS, "acls": BOB}
TIMEOUT = 30


def http_status(cluster, user, path):
    credentials = base64.b64encode(f"{user}:{USERS[user]}".encode()).decode()
    request = urllib.request.Request(cluster.http_url + path, headers={"Authorization": f"Basic {credentials}"})
    try:
        with urllib.request.urlopen(request, timeout=TIMEOUT) as response:
            return response.status
    except urllib.error.HTTPError as error:
        with error:
            return error.code


def test_deleted_user_has_no_access_at_a_node_with_a_stalled_disk():
    with chronik.Cluster(3, **SECURED) as cluster:
        cluster.produce("orders", "secret")
        busy = (cluster.controller(), cluster.leader("orders"))
        stalled = next(node for node in cluster.nodes if node not in busy)
        with connect_as(stalled.pinned_bootstrap_servers, "bob", "lion") as bob:
            assert bob.fetch("orders").values == [b"secret"]
            with stalled.stall_disk():
                cluster.set_password("bob", None)
                with pytest.raises(chronik.ChronikError, match="closed"):
                    bob.produce("orders", [b"late"])
                with pytest.raises(chronik.ChronikError, match="closed"):
                    connect_as(stalled.pinned_bootstrap_servers, "bob", "lion")
        assert [record.value for record in cluster.records("orders")] == [b"secret"]


def test_without_a_controller_a_super_user_keeps_the_metrics_and_a_producer_waits():
    with chronik.Cluster(3, **SECURED, http=True, config={"super.users": "User:root"}) as cluster:
        cluster.create_topic("orders")
        errors = []
        producer = Producer(cluster.client_config("bob") | {"log_level": 0})
        assert http_status(cluster, "bob", "/api/topics") == 200
        with cluster.node(2).kill(), cluster.node(3).kill():
            wait_for(lambda: http_status(cluster, "bob", "/api/topics") == 503, TIMEOUT, "the lease to expire")
            assert http_status(cluster, "root", "/metrics") == http_status(cluster, "root", "/api/cluster") == 200
            assert http_status(cluster, "root", "/api/records?topic=orders") == 503
            producer.produce("orders", b"patient", on_delivery=lambda error, _: errors.append(error))
            assert producer.flush(0.5) == 1
        assert producer.flush(TIMEOUT) == 0
        assert errors == [None]


def test_topic_of_a_lost_node_is_deleted_by_removing_the_node():
    with chronik.Cluster(3) as cluster:
        cluster.create_topic("orders", replication_factor=1)
        cluster.produce("orders", "old")
        lost = cluster.leader("orders")
        lost.kill()
        address = next(node for node in cluster.nodes if node != lost).bootstrap_servers
        with Connection(address) as admin, pytest.raises(KafkaError, match=f"node {lost.id} is unavailable.*remove"):
            admin.delete_topic("orders", timeout_ms=1_000)
        with pytest.raises(KafkaError, match="marked for deletion"):
            cluster.create_topic("orders", replication_factor=1)
        cluster.remove_node(lost)
        cluster.create_topic("orders", replication_factor=1)
        assert cluster.records("orders") == []


def test_a_controller_whose_disk_stalls_deletes_and_creates_a_topic():
    with chronik.Cluster(3, topics=["orders"]) as cluster:
        cluster.produce("orders", "old")
        controller = cluster.controller()
        with Connection(controller.bootstrap_servers, timeout=TIMEOUT) as admin, controller.stall_disk():
            admin.delete_topic("orders", timeout_ms=20_000)
            admin.create_topic("orders")
        assert cluster.records("orders") == []
