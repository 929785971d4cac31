"""Type checkers detect invalid calls, and at run time such calls raise an error with a suggestion."""

import inspect
import re
import subprocess
import sys
from datetime import timedelta
from pathlib import Path
from typing import get_args

import pytest

import chronik
from chronik._cluster import auth
from chronik._cluster.options import config
from chronik._cluster.timeline import events_of
from chronik._kafka.protocol.security import MECHANISMS, PROTOCOLS
from chronik.acl import _OPERATIONS
from chronik.testing import Connection, fetch_at, list_offsets_at
from tests.support.paths import ROOT

# mypy must report the lines that end in "# error", and no others.
PROGRAM = """
from datetime import timedelta
from typing import TypedDict

import chronik
from chronik import Clustr  # error
from chronik.testing import fetch_at, wait_for

chronik.ClusterFactori  # error
options: chronik.ClusterOptions = {"durability": "os", "racks": ["a"]}
wrong: chronik.ClusterOptions = {"durability": "sync"}  # error
cluster = chronik.Cluster(1, **options)
chronik.Cluster(3, durability="sync")  # error
chronik.Cluster(3, transport="udp")  # error
chronik.Cluster(3, security="SASL")  # error
chronik.Cluster(3, clock="fake")  # error
chronik.Cluster(3, shard=2)  # error
chronik.Cluster.open("file", transport="tcp")
chronik.Cluster.open("file", transprot="tcp")  # error
chronik.Cluster.open("file", racks=["a"])  # error
chronik.Acl("alice", "read", topic="orders")
chronik.Acl("alice", "reed", topic="orders")  # error
cluster.leeder("orders")  # error
cluster.node(1).crash("torn")
cluster.node(1).crash("half")  # error
cluster.node(1).kil()  # error
cluster.client_config(client="aiokafka")
cluster.client_config(client="aio-kafka")  # error
cluster.client_config("alice", mechanism="SCRAM")  # error
cluster.client_config("alice", certificate="wrong-host")  # error
cluster.use_certificate("old")  # error
cluster.delay(1, 2, timedelta(seconds=1))
cluster.token("alice", timedelta(hours=1))
cluster.wait_for(lambda: True, timedelta(seconds=1))
cluster.wait_for_group("billing", timeout=timedelta(seconds=1))
cluster.wait_for_members("billing", timeout=timedelta(seconds=1))
cluster.wait_for(lambda: True, "1s")  # error
wait_for(lambda: True, timedelta(seconds=1))
fetch_at(cluster.node(1), "orders", wait_ms=timedelta(0), timeout=timedelta(seconds=1))
Order = TypedDict("Order", {"id": int})
order: Order = {"id": 1}
cluster.produce("orders", order, key=order, headers={"order": order})
cluster.produce_many("orders", [order])
cluster.produce("orders", {1, 2})  # error


async def main() -> None:
    cluster = chronik.AsyncCluster(1, **options)
    chronik.AsyncCluster(3, durability="sync")  # error
    chronik.AsyncCluster(3, shard=2)  # error
    chronik.AsyncCluster.open("file", data_dir="data")  # error
    await cluster.client_config(client="aiokafka")
    await cluster.client_config(client="aio-kafka")  # error
    await cluster.wait_for_group("billing", timeout=timedelta(seconds=1))
    await cluster.create_topic("orders")
    await cluster.produce("orders", order)
    await cluster.nodes[0].crash("half")  # error
    await cluster.leeder("orders")  # error
"""


def test_mypy_reports_exactly_the_invalid_calls(tmp_path: Path):
    (tmp_path / "program.py").write_text(PROGRAM)
    # Without a cache that outlives the test, mypy would analyse the standard library's stubs and pytest in every run.
    command = [sys.executable, "-m", "mypy", "--strict", "--cache-dir", ROOT / "target" / "mypy", "program.py"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    lines = PROGRAM.splitlines()
    reported = {lines[int(number) - 1] for number in re.findall(r"^program\.py:(\d+): error", done.stdout, re.M)}
    assert reported == {line for line in lines if line.endswith("# error")}, done.stdout + done.stderr


def test_typed_options_match_the_constructor_parameters():
    parameters = set(inspect.signature(chronik.Cluster).parameters) - {"nodes"}
    assert set(chronik.ClusterOptions.__annotations__) == parameters
    assert set(chronik.OpenOptions.__annotations__) == parameters - {"racks", "first_node_id", "data_dir"}


def test_literal_types_match_the_accepted_values():
    assert get_args(chronik.SecurityProtocol) == PROTOCOLS
    assert get_args(chronik.SaslMechanism) == MECHANISMS
    assert get_args(chronik.ClientLibrary) == tuple(auth.CLIENTS)
    assert get_args(chronik.AclOperation) == tuple(_OPERATIONS)


@pytest.mark.parametrize(
    ("call", "kind", "suggestion"),
    [
        (lambda _: chronik.Clustr, AttributeError, "Cluster"),
        (lambda _: chronik.Cluster(shard=2), chronik.InvalidTypeError, "shards"),
        (lambda _: chronik.AsyncCluster(transprot="tcp"), chronik.InvalidTypeError, "transport"),
        (lambda _: chronik.Cluster(security="sasl_ssl"), chronik.InvalidValueError, "SASL_SSL"),
        (lambda _: chronik.AsyncCluster().create_topics, AttributeError, "create_topic"),
        (lambda cluster: cluster.bootstrap_server, AttributeError, "bootstrap_servers"),
        (lambda cluster: cluster.node(1).kil, AttributeError, "kill"),
        (lambda cluster: cluster.client_config(client="kafka_python"), chronik.InvalidValueError, "kafka-python"),
        (lambda cluster: cluster.leader("order"), chronik.NotFoundError, "orders"),
        (lambda cluster: cluster.followers("order"), chronik.NotFoundError, "orders"),
        (lambda cluster: cluster.delete_topic("order"), chronik.NotFoundError, "orders"),
    ],
)
@pytest.mark.chronik(nodes=1, topics=["orders"])
def test_an_unknown_name_gets_a_suggestion(chronik_cluster, call, kind, suggestion):
    with pytest.raises(kind) as caught:
        call(chronik_cluster)
    # Python adds its suggestion for an attribute when it prints the error, so chronik must not add a second one.
    assert re.findall(r"[Dd]id you mean:? '\.?([\w-]+)'", caught.exconly()) == [suggestion]


def test_unknown_option_error_lists_the_valid_options_and_hides_the_value():
    with pytest.raises(TypeError, match="unknown option 'xyz'; expected one of nodes, ") as caught:
        chronik.Cluster(xyz="secret")
    assert "secret" not in str(caught.value)


def test_durations_accept_a_timedelta(chronik_cluster, topic):
    minute = timedelta(minutes=1)
    leader = chronik_cluster.leader(topic)
    with Connection(leader.bootstrap_servers, timeout=minute) as connection:
        assert connection.socket.gettimeout() == 60
        connection.create_topic("other", timeout_ms=minute)
        connection.delete_topic("other", timeout_ms=minute)
        assert connection.produce(topic, [b"a"], timeout_ms=minute).error_code == 0
    assert fetch_at(leader, topic, wait_ms=minute, timeout=minute).values == [b"a"]
    assert list_offsets_at(leader, topic, timeout=minute).offset == 1
    chronik_cluster.delay(1, 2, timedelta(milliseconds=3))
    assert "delay of 3 ms" in events_of(chronik_cluster).lines
    with chronik_cluster.history() as history:
        history.wait_for_writes(1, timeout=minute)


def test_settings_that_are_durations_accept_a_timedelta():
    settings = {"retention.ms": timedelta(hours=1), "KAFKA_LOG_RETENTION_HOURS": timedelta(days=2)}
    assert config("config", settings) == {"retention.ms": "3600000", "KAFKA_LOG_RETENTION_HOURS": "48"}
    with pytest.raises(chronik.InvalidValueError, match="not a whole number of minutes"):
        chronik.Cluster(config={"offsets.retention.minutes": timedelta(seconds=90)})
    with pytest.raises(chronik.InvalidTypeError, match="not a valid setting"):
        chronik.Cluster(config={"num.partitions": timedelta(seconds=1)})


def test_heal_ends_the_faults_of_nodes_and_links(chronik_cluster):
    chronik_cluster.node(1).kill()
    chronik_cluster.node(2).freeze()
    chronik_cluster.isolate(3)
    chronik_cluster.heal()
    chronik_cluster.create_topic("orders")
    for node in chronik_cluster.nodes:
        chronik_cluster.wait_for(lambda node=node: fetch_at(node, "orders", wait_ms=0).error_code == 0, 60)


@pytest.mark.chronik(nodes=1)
def test_client_config_needs_no_user_without_authentication(chronik_cluster):
    address = chronik_cluster.bootstrap_servers
    assert chronik_cluster.client_config() == {"bootstrap.servers": address, "security.protocol": "PLAINTEXT"}
    assert chronik_cluster.client_config(client="aiokafka")["bootstrap_servers"] == address
    with pytest.raises(chronik.InvalidValueError, match=r"use client_config\(client='aiokafka'\)"):
        chronik_cluster.client_config("aiokafka")


@pytest.mark.chronik(nodes=1, security="SASL_PLAINTEXT", users={"java": "secret"})
def test_client_config_needs_a_user_with_authentication(chronik_cluster):
    with pytest.raises(chronik.InvalidValueError, match=r"user is required.*'java', client='aiokafka'"):
        chronik_cluster.client_config(client="aiokafka")
    assert chronik_cluster.client_config("java")["sasl.username"] == "java"
    token = chronik_cluster.token("alice", timedelta(hours=1))
    assert chronik_cluster.client_config(mechanism="OAUTHBEARER", token=token)["oauth_cb"](None)[0] == token


def test_client_config_without_a_user_has_no_client_certificate(chronik_cluster_factory):
    settings = chronik_cluster_factory(1, security="SSL", config={"ssl.client.auth": "requested"}).client_config()
    assert set(settings) == {"bootstrap.servers", "security.protocol", "ssl.ca.pem"}
    with pytest.raises(chronik.InvalidValueError, match="user is required"):
        chronik_cluster_factory(1, security="SSL").client_config()
