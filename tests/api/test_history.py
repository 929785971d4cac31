"""`Cluster.history` and the consistency checker, which finds anomalies only when the read gate is disabled."""

import json
import threading

import pytest
from kafka import KafkaConsumer, KafkaProducer, TopicPartition

import chronik
from chronik.errors import HistoryError, InvalidTypeError, InvalidValueError
from chronik.testing import ClusterRecording, Connection, History

STALE_READ_ANOMALIES = {"stale-read", "false-empty", "end-went-back"}


def events(history: History, tmp_path) -> list[dict]:
    history.save(tmp_path / "history.jsonl")
    return [json.loads(line) for line in (tmp_path / "history.jsonl").read_text().splitlines()]


def client_threads() -> list[str]:
    return [thread.name for thread in threading.enumerate() if thread.name.startswith("chronik-history")]


def crash(cluster: chronik.Cluster, history: ClusterRecording) -> None:
    cluster.leader("history").crash()
    history.wait_for_writes(50)


def isolate(cluster: chronik.Cluster, history: ClusterRecording) -> None:
    old = cluster.leader("history")
    cluster.isolate(old)
    history.wait_for_refusals(2, old.id)
    history.wait_for_writes(50)


def freeze(cluster: chronik.Cluster, history: ClusterRecording) -> None:
    cluster.leader("history").freeze()
    history.wait_for_writes(50)


def power_cut(cluster: chronik.Cluster, history: ClusterRecording) -> None:
    cluster.power_cut()
    history.wait_for_writes(50)


def wipe(cluster: chronik.Cluster, history: ClusterRecording) -> None:
    cluster.leader("history").wipe()
    history.wait_for_writes(50)


def lose_messages(cluster: chronik.Cluster, history: ClusterRecording) -> None:
    first, second, third = cluster.nodes
    cluster.drop(first, second, 0.1)
    cluster.delay(second, third, 5)
    history.wait_for_writes(50)


@pytest.mark.parametrize("fault", [crash, isolate, freeze, power_cut, wipe, lose_messages])
def test_history_under_faults_has_no_anomalies_and_heals_the_cluster(chronik_cluster_factory, tmp_path, fault):
    cluster = chronik_cluster_factory(3)
    with cluster.history() as history:
        history.wait_for_writes(50)
        fault(cluster, history)
    verdict = history.check()
    assert verdict
    assert verdict.events == len(history)
    assert all(node.is_running for node in cluster.nodes)
    # After the last fault, the recording read every node up to the same end offset.
    final = [event for event in events(history, tmp_path) if event["client"].startswith("final-")]
    ends = {event["node"]: event["result"]["next"] for event in final if event["op"] == "fetch"}
    assert len(ends) == 3
    assert len(set(ends.values())) == 1
    # No client thread is still running.
    assert client_threads() == []


def test_every_partition_and_every_address_is_used(chronik_cluster, chronik_topic, tmp_path):
    with chronik_cluster.history(chronik_topic, partitions=3, writers=2) as history:
        history.wait_for_writes(100)
        history.wait_for_reads(50)
    history.check()
    seen = {(event["op"], event["client"], event["key"]) for event in events(history, tmp_path)}
    keys = {f"{chronik_topic}/{partition}" for partition in range(3)}
    for op, clients in {
        "send": ["idempotent-0", "idempotent-1", "writer-0", "writer-1"],
        "fetch": ["reader-1-probe", "reader-1-pinned-probe", "reader-3", "reader-3-pinned"],
        "list": ["reader-2-probe", "reader-2-pinned-probe"],
    }.items():
        for client in clients:
            assert {key for seen_op, seen_client, key in seen if (seen_op, seen_client) == (op, client)} == keys


@pytest.mark.filterwarnings("ignore::chronik.ChronikWarning")
@pytest.mark.parametrize("fault", ["partitioned-follower", "isolated-leader"])
def test_checker_finds_stale_reads_when_the_read_gate_is_disabled(chronik_cluster_factory, fault):
    cluster = chronik_cluster_factory(3, config={"chronik.test.gate": "off"})
    with cluster.history() as history:
        history.wait_for_writes(20)
        stale_node = leader = cluster.leader("history")
        if fault == "isolated-leader":
            cluster.isolate(leader)
        else:
            stale_node = cluster.followers("history")[0]
            cluster.cut(leader, stale_node, one_way=True)
        history.wait_for_writes(20)
        history.wait_for_reads(50, [stale_node.id])
    with pytest.raises(HistoryError, match="stale-read") as caught:
        history.check()
    assert isinstance(caught.value, AssertionError)
    assert caught.value.verdict.anomalies.keys() >= {"stale-read", "false-empty"}
    assert not history.check(raise_on_anomaly=False)


def test_history_records_the_faults_injected_during_the_recording(chronik_cluster, chronik_topic, tmp_path):
    first, second, third = chronik_cluster.nodes
    with chronik_cluster.history(chronik_topic) as history:
        chronik_cluster.cut(first, second, one_way=True)
        third.kill()
    chronik_cluster.isolate(first)
    chronik_cluster.recover()
    fault_texts = [event["args"]["text"] for event in events(history, tmp_path) if event["op"] == "fault"]
    assert fault_texts[:2] == ["cut from node 1 to node 2", "kill of node 3"]
    assert "restart of node 3" in fault_texts
    assert "isolation of node 1" not in fault_texts


def test_loaded_history_gets_the_same_verdict_as_the_original(tmp_path):
    history = History()
    history.begin("send", client="a", key="t/0", args={"values": ["x"]}).ok({"offset": 0})
    history.begin("fetch", client="b", key="t/0", node=1, args={"offset": 0}).ok({"hw": 0, "records": []})
    with history.fault("nothing much"):
        pass
    history.save(tmp_path / "bad.jsonl")
    loaded = History.load(tmp_path / "bad.jsonl")
    assert len(loaded) == len(history) == 3
    with pytest.raises(HistoryError) as caught:
        loaded.check()
    assert caught.value.verdict == history.check(raise_on_anomaly=False)
    assert set(caught.value.verdict.anomalies) & STALE_READ_ANOMALIES


def test_the_clock_orders_consecutive_operations_so_every_stale_read_is_found():
    for _ in range(20):
        history = History()
        history.begin("send", client="a", key="t/0", args={"values": ["x"]}).ok({"offset": 0})
        history.begin("fetch", client="b", key="t/0", node=1, args={"offset": 0}).ok({"hw": 0, "records": []})
        assert set(history.check(raise_on_anomaly=False).anomalies) & STALE_READ_ANOMALIES


def test_record_of_an_unacknowledged_send_may_be_read():
    history = History()
    send = history.begin("send", client="a", key="t/0", args={"values": ["x"]})
    history.begin("fetch", client="b", key="t/0", args={"offset": 0}).ok({"hw": 1, "records": [(0, "x")]})
    assert history.check().events == 2
    send.ok({"offset": 0})
    assert history.check().events == 2


def test_malformed_history_file_is_rejected_with_the_line_number(tmp_path):
    (tmp_path / "no.jsonl").write_text('{"op": "fault", "t_inv_ns": 1, "t_ret_ns": 2, "status": "ok"}\nnonsense\n')
    with pytest.raises(InvalidValueError, match="line 2"):
        History.load(tmp_path / "no.jsonl").check()


def test_exception_in_the_block_propagates_and_stops_the_clients(chronik_cluster, chronik_topic):
    with pytest.raises(ZeroDivisionError), chronik_cluster.history(chronik_topic) as history:
        history.wait_for_writes(1)
        raise ZeroDivisionError
    assert client_threads() == []


def test_an_error_stops_clients_that_wait_for_a_frozen_node(chronik_cluster, chronik_topic):
    with pytest.raises(ZeroDivisionError), chronik_cluster.history(chronik_topic) as history:
        history.wait_for_writes(1)
        frozen, *others = chronik_cluster.nodes
        frozen.freeze()
        history.wait_for_reads(20, others)
        raise ZeroDivisionError
    assert client_threads() == []


def test_wrapped_kafka_python_clients_are_recorded_and_behave_normally(chronik_cluster, topic, tmp_path):
    history = History()
    producer = history.wrap(KafkaProducer(bootstrap_servers=chronik_cluster.bootstrap_servers), client_name="p")
    consumer = history.wrap(
        KafkaConsumer(bootstrap_servers=chronik_cluster.bootstrap_servers, auto_offset_reset="earliest"),
        client_name="c",
    )
    try:
        assert [producer.send(topic, b"%d" % number).get(10).offset for number in range(3)] == [0, 1, 2]
        consumer.assign([TopicPartition(topic, 0)])
        consumer.seek(TopicPartition(topic, 0), 1)
        assert next(consumer).value == b"1"
        assert [record.value for records in consumer.poll(5000).values() for record in records] == [b"2"]
    finally:
        producer.close()
        consumer.close()
    history.check()
    recorded = [(event["client"], event["op"]) for event in events(history, tmp_path)]
    assert recorded == [("p", "send")] * 3 + [("c", "assign"), ("c", "fetch"), ("c", "fetch")]


@pytest.mark.parametrize(("kafka_version", "is_gated"), [(None, True), ("2.3", False), ("3.9", False)])
def test_reads_must_include_a_write_with_acks_1_only_if_the_broker_advertises_a_cluster_level(
    chronik_cluster_factory, tmp_path, kafka_version, is_gated
):
    cluster, history = chronik_cluster_factory(1, topics=["orders"], kafka_version=kafka_version), History()
    with Connection(cluster.bootstrap_servers) as connection:
        history.wrap(connection, client_name="p").produce("orders", [b"a"], acks=1)
    (send,) = events(history, tmp_path)
    assert send["args"].get("ungated", False) != is_gated


def test_unsupported_client_and_zero_writers_are_rejected(chronik_cluster, chronik_topic):
    with pytest.raises(InvalidTypeError, match="cannot be recorded"):
        History().wrap(object(), client_name="x")
    with pytest.raises(InvalidValueError, match="writers"):
        chronik_cluster.history(chronik_topic, writers=0)
