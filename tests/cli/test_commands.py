"""The commands for topics, groups and settings."""

import contextlib

import pytest
from confluent_kafka import Consumer

from chronik._kafka.connection import negotiated as versions
from chronik._kafka.connection.basic import SocketConnection
from chronik.testing import Connection, wait_for
from tests.support.cli import run, run_json
from tests.support.ports import free_ports


def test_topic_is_created_described_given_more_partitions_and_deleted(chronik_cluster):
    cluster = chronik_cluster
    run(cluster, "topics create orders other -p 2 -r 3 -c retention.ms=3600000")
    assert "TOPIC_ALREADY_EXISTS" in run(cluster, "topics create orders", code=1).errors
    assert run_json(cluster, "topics create orders --if-not-exists") == {"name": "orders", "created": False}
    run(cluster, "produce orders -p 1", input=b"a\nb\n")
    second = run_json(cluster, "topics --timeout 20 describe orders")["partitions"][1]
    assert (second["leader"], second["start_offset"], second["end_offset"]) == (cluster.leader("orders", 1).id, 0, 2)
    run(cluster, "topics alter orders -p 3")
    wait_for(lambda: run(cluster, "topics list ord").lines[1:] == ["orders 3 3 0 0"], 30)
    assert "did you mean 'orders'?" in run(cluster, "topics delete other ordres", code=1).errors
    assert len(run_json(cluster, "topics")) == 2
    run(cluster, "topics delete other ordres --if-exists")
    assert [topic["name"] for topic in run_json(cluster, "topics")] == ["orders"]


@pytest.mark.parametrize(
    ("resource", "name", "source"),
    [
        ("--topic orders", "retention.ms", "DYNAMIC_TOPIC_CONFIG"),
        ("--broker 2", "log.retention.ms", "DYNAMIC_BROKER_CONFIG"),
        ("--cluster", "log.retention.ms", "DYNAMIC_DEFAULT_BROKER_CONFIG"),
        ("--group billing", "consumer.session.timeout.ms", "DYNAMIC_GROUP_CONFIG"),
    ],
)
def test_a_setting_is_set_shown_with_its_source_and_unset(chronik_cluster, resource, name, source):
    chronik_cluster.create_topic("orders")
    assert b"50000" not in run(chronik_cluster, f"configs set {resource} {name}=50000").output
    assert f"{name} 50000 {resource.split()[0].lstrip('-')}" in run(chronik_cluster, f"configs {resource}").lines
    assert source in [row["source"] for row in run_json(chronik_cluster, f"configs list {name} {resource}")]
    (warning,) = run(chronik_cluster, f"configs {resource} unset {name} {name}x").errors.splitlines()
    assert warning.startswith(f"warning: {name}x is not set for ")
    assert name not in [row["name"] for row in run_json(chronik_cluster, f"configs {resource}")]


def test_group_resumes_at_its_committed_offset_and_can_be_reset(chronik_cluster):
    cluster = chronik_cluster
    run(cluster, "produce orders", input=b"a\nb\nc\nd\n")
    with cluster.intercept(api="OffsetCommit", error="NOT_COORDINATOR", times=1) as rejected:
        assert run(cluster, "consume orders -g billing -n 1").lines == ["a"]
        assert rejected.count == 1
    assert run(cluster, "groups").lines[1:] == ["billing classic Empty 0 3"]
    assert run(cluster, "groups reset billing --to -1 --dry-run").lines[1:] == ["orders 0 1 3"]
    assert run(cluster, "consume orders -g billing").lines == ["b", "c", "d"]
    run(cluster, "groups reset billing --to 2")
    assert "orders 0 2 4 2 -" in run(cluster, "groups describe billing").lines
    with Connection(cluster.node(1).pinned_bootstrap_servers) as connection:
        beyond_the_end = {"name": "orders", "partitions": [{"partition_index": 0, "committed_offset": 100}]}
        connection.ask("OffsetCommit", 8, group_id="billing", topics=[beyond_the_end])
    described = run(cluster, "groups describe billing")
    assert "orders 0 100 4 -96 -" in described.lines
    assert described.lines[0].endswith("lag 0")
    assert "beyond the end" in described.errors
    assert "which ends at 4" in run(cluster, "consume orders -g billing", code=1).errors
    run(cluster, "groups delete billing")
    assert "group 'billing' does not exist" in run(cluster, "groups describe billing", code=1).errors


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_active_members_are_shown_and_block_changes_to_the_group(chronik_cluster, topic, protocol):
    cluster = chronik_cluster
    config = {
        "bootstrap.servers": cluster.bootstrap_servers,
        "group.id": "g",
        "client.id": "app",
        "group.protocol": protocol,
    }
    with contextlib.closing(Consumer(config)) as consumer:
        consumer.subscribe([topic])
        wait_for(lambda: consumer.poll(0.05) or consumer.assignment(), 30)
        group = run_json(cluster, "groups describe g")
        assert (group["type"], group["offsets"][0]["clients"]) == (protocol, ["app"])
        for line in (f"groups reset g --topic {topic} --to end", "groups delete g", f"consume {topic} -g g"):
            assert "consumers first" in run(cluster, line, code=1).errors


@pytest.mark.chronik(nodes=1)
def test_share_groups_and_non_consumer_groups_are_listed(chronik_cluster):
    cluster = chronik_cluster
    run(cluster, "produce orders", input=b"a\nb\nc\n")
    for group in ("workers", "queue"):
        run(cluster, f"groups describe {group}", code=1)
    with Connection(cluster.bootstrap_servers) as connection:
        protocols = [{"name": "sessioned", "metadata": b"{}"}]
        joined = connection.ask(
            "JoinGroup", 0, group_id="workers", session_timeout_ms=60_000, protocol_type="connect", protocols=protocols
        )
        connection.ask("SyncGroup", 0, group_id="workers", generation_id=1, member_id=joined["member_id"])
        for epoch in (0, -1):
            member = {"member_id": "m", "member_epoch": epoch, "subscribed_topic_names": ["orders"]}
            assert connection.ask("ShareGroupHeartbeat", 1, group_id="queue", **member)["error_code"] == 0
    run(cluster, "groups reset queue --topic orders --to 1")
    assert run(cluster, "groups").lines[1:] == ["queue share Empty 0 2", "workers classic Stable 1 -"]


def test_commands_work_with_the_oldest_supported_request_versions(chronik_cluster, monkeypatch):
    monkeypatch.setattr(versions, "VERSIONS", {api: (old, old) for api, (old, _) in versions.VERSIONS.items()})
    for line in ("topics create t", "produce t", "consume t -g g", "groups", "configs", "cluster", "topics delete t"):
        run(chronik_cluster, line, input=b"a\n")
    monkeypatch.setattr(SocketConnection, "api_versions", lambda _: {3: (0, 3)})
    assert "does not support Metadata" in run(chronik_cluster, "topics", code=1).errors


@pytest.mark.parametrize(
    ("line", "code", "message"),
    [
        ("topics descibe orders", 2, "unknown action 'descibe'"),
        ("topics create a -p 0", 2, "not an integer from 1"),
        ("topics create a -r 7", 1, "lower --replication-factor"),
        ("topics --timeout nan", 2, "not a number of seconds"),
        ("consume orders --from 01/02/2026", 2, "as a position"),
        ("consume orders -p 4", 1, "no partition 4; expected 0 to 0"),
        ("consume orders --at moon", 1, "expected one of rack-1, rack-2, rack-3, 1, 2, 3"),
        ("produce orders no-such-file", 1, "cannot read no-such-file"),
        ("configs set retention.ms=1", 2, "specify exactly one of --topic"),
        ("configs set --topic orders retention.ms=long", 1, "INVALID_CONFIG"),
        ("configs --broker 9", 1, "the running brokers are 1, 2, 3"),
        ("cluster --nodes 2", 2, "--nodes"),
    ],
)
def test_error_is_reported_in_one_line(chronik_cluster, line, code, message):
    chronik_cluster.create_topic("orders")
    (error,) = run(chronik_cluster, line, code=code).errors.splitlines()
    assert message in error


def test_unreachable_bootstrap_server_is_skipped_or_named_in_the_error(chronik_cluster):
    dead = f"127.0.0.1:{free_ports(1)[0]}"
    assert f"cannot connect to {dead}" in run(dead, "topics", code=1).errors
    run(f"{dead},{chronik_cluster.bootstrap_servers}", "topics")
