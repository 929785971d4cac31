"""The events that a cluster records for its timeline. web/test_timeline_page.py tests the page that shows them."""

import json

import pytest
from confluent_kafka import Consumer, Producer

import chronik
from chronik import _chronik
from chronik._cluster.base import runtime_of
from chronik._cluster.timeline import events_of
from chronik.testing import Connection, encode_batch, wait_for
from tests.support.tiers import slow

EVENTS_PER_CLASS = 4096


def events(cluster, kind, **fields):
    found = map(json.loads, events_of(cluster).lines.splitlines())
    found = [event for event in found if event["kind"] == kind and fields.items() <= event.items()]
    return sorted(found, key=lambda event: event.get("at_us", 0))


@pytest.fixture
def cluster():
    with chronik.Cluster(3) as cluster:
        cluster.create_topic("orders")
        yield cluster


def test_request_events_record_the_node_offsets_and_waits_but_no_values(cluster):
    leader, follower = cluster.leader("orders"), cluster.followers("orders")[0]
    with Connection(leader.bootstrap_servers, client_id="shop") as connection:
        connection.produce("orders", [b"card 4711", b"card 4712"])
    cluster.mark("order paid")
    with Connection(follower.bootstrap_servers, client_id="audit") as connection:
        connection.fetch("orders", offset=0)
        connection.produce("orders", [b"misdirected"])
        connection.list_offsets("orders")
    [written], [mark] = events(cluster, "request", client="shop"), events(cluster, "mark", text="order paid")
    read, rejected, lookup = events(cluster, "request", client="audit")
    partition = {"topic": "orders", "partition": 0, "offset": 0, "records": 2}
    assert (written["node"], written["partitions"]) == (leader.id, [partition])
    assert (read["node"], read["partitions"]) == (follower.id, [partition | {"high_watermark": 2}])
    assert read["steps"][0]["text"] == lookup["steps"][0]["text"] == "waits at the read gate"
    assert rejected["error"] == rejected["partitions"][0]["error"] == "NOT_LEADER_OR_FOLLOWER"
    assert written["at_us"] < written["end_us"] < read["at_us"]
    assert mark["at_us"] < read["at_us"]
    assert "card" not in events_of(cluster).lines


def test_truncated_partition_list_keeps_the_failed_partition():
    with chronik.Cluster(1) as cluster, Connection(cluster.bootstrap_servers) as connection:
        cluster.create_topic("wide", 20)
        data = [{"index": index, "records": encode_batch([b"v"])} for index in range(21)]
        connection.ask("Produce", 9, acks=-1, timeout_ms=10_000, topic_data=[{"name": "wide", "partition_data": data}])
    [event] = events(cluster, "request", api="Produce")
    assert [entry["partition"] for entry in event["partitions"] if "error" in entry] == [20]
    assert len(event["partitions"]) + event["partitions_left_out"] == 21


def test_an_error_is_attributed_to_its_topic(cluster):
    with Connection(cluster.bootstrap_servers, client_id="shop") as connection:
        names = [f"missing-{number}" for number in range(3)]
        topics = [{"name": name} for name in ["orders", *names]]
        connection.ask("Metadata", 4, topics=topics, allow_auto_topic_creation=False)
        topics = [{"name": name, "num_partitions": 1, "replication_factor": 1} for name in ("bills", "orders")]
        connection.ask("CreateTopics", 5, topics=topics, timeout_ms=30_000)
    metadata, creation = (
        {entry["topic"]: entry.get("error") for entry in event["partitions"]}
        for event in events(cluster, "request", client="shop")
    )
    assert metadata == dict.fromkeys(names, "UNKNOWN_TOPIC_OR_PARTITION")
    assert creation == {"bills": None, "orders": "TOPIC_ALREADY_EXISTS"}


def test_in_flight_request_is_recorded_and_closed_when_its_node_is_killed(cluster):
    node = cluster.leader("orders")
    with cluster.intercept(api="ListGroups", delay=600), Connection(node.bootstrap_servers) as connection:
        connection.start("ListGroups", 0)
        wait_for(lambda: any("steps" in event for event in events(cluster, "request", api="ListGroups")))
        assert "end_us" not in events(cluster, "request", api="ListGroups")[0]
        node.kill()
    reason = events(cluster, "request", api="ListGroups")[0]["closed"]
    assert "ended" in reason
    assert f'ABANDONED = "{reason}"' in _chronik.timeline_page("", []), "the page recognizes the reason by its text"
    assert [event["state"] for event in events(cluster, "node", node=node.id)] == ["running", "down"]
    assert events(cluster, "fault")[-1]["nodes"] == [node.id]
    successor = cluster.leader("orders")
    assert events(cluster, "leader", topic="orders", node=successor.id, leads=True)[-1]["epoch"] > 1


@pytest.mark.parametrize(("protocol", "kind"), [("classic", "members"), ("consumer", "member")])
def test_group_members_joining_and_leaving_are_recorded(cluster, protocol, kind):
    names = {"group.id": "billing", "client.id": "biller", "group.protocol": protocol}
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap_servers, **names})
    consumer.subscribe(["orders"])
    wait_for(lambda: consumer.poll(0.05) or consumer.assignment(), 30)
    consumer.close()
    [first, *_] = events(cluster, kind, group="billing")
    assert first.get("members", [first])[0]["client"] == "biller"
    wait_for(lambda: events(cluster, kind, members=[]) or events(cluster, kind, present=False), 30)


def test_abort_of_a_timed_out_transaction_is_recorded(cluster):
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "transactional.id": "pay"})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce("orders", b"v")
    producer.flush()
    assert events(cluster, "transaction", transaction="pay")[-1]["state"] == "Ongoing"
    cluster.advance(3600)
    wait_for(lambda: events(cluster, "transaction", transaction="pay", state="CompleteAbort"), 30)


@slow("sends enough requests to fill the event buffer")
def test_flood_of_requests_evicts_only_events_of_the_same_class(cluster):
    with Connection(cluster.followers("orders")[0].bootstrap_servers, client_id="ü" * 5000) as connection:
        connection.produce("orders", [b"misdirected"])
        for _ in range(EVENTS_PER_CLASS + 10):
            connection.ask("ApiVersions", 0)
    assert len(events(cluster, "request", api="ApiVersions")) == EVENTS_PER_CLASS
    assert events(cluster, "timeline")[0]["requests_left_out"] >= 10
    assert events(cluster, "request", api="Produce")[0]["client"] == "ü" * 128


def test_new_timeline_starts_with_the_current_node_states_and_leaders(cluster):
    cluster.create_topic("gone")
    cluster.delete_topic("gone")
    runtime_of(cluster).begin_timeline()
    leaders = {event["topic"] for event in events(cluster, "leader", at_us=0)}
    assert leaders == {"orders", "__cluster_metadata"}
    assert len(events(cluster, "node", state="running")) == 3
    assert events(cluster, "request") == []


def test_events_contain_user_names_but_no_passwords():
    with chronik.Cluster(1, security="SASL_PLAINTEXT", users={"alice": "open sesame"}) as cluster:
        Producer(cluster.client_config("alice", mechanism="PLAIN")).list_topics(timeout=30)
    assert events(cluster, "request", api="Metadata")[0]["facts"]["user"] == "User:alice"
    assert events(cluster, "request", api="SaslAuthenticate")
    assert "sesame" not in events_of(cluster).lines


def test_timeline_raises_when_recording_is_disabled(tmp_path):
    with (
        chronik.Cluster(1, timeline=False) as cluster,
        pytest.raises(chronik.ClusterStateError, match="timeline=False"),
    ):
        cluster.timeline(tmp_path / "page.html")


def test_rejected_fault_is_recorded_as_a_mark_instead_of_a_fault(cluster):
    with pytest.raises(chronik.ChronikError):
        cluster.transfer_leader("unknown", 0, 1)
    assert events(cluster, "fault") == []
    assert events(cluster, "mark")[0]["text"].startswith("transfer of unknown/0 to node 1 failed")


def test_a_cut_that_an_earlier_test_left_is_on_the_next_timeline(cluster):
    cluster.isolate(3)
    cluster.recover()
    cluster.cut(1, 2)
    cluster.node(3).kill()
    runtime_of(cluster).begin_timeline()
    assert [(event["text"], event["at_us"]) for event in events(cluster, "fault")] == [("cut between nodes 1 and 2", 0)]
    cluster.stop()
    assert events(cluster.start(), "fault") == []
