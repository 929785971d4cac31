"""Writing and reading records and offsets without a Kafka client."""

import asyncio
import dataclasses
import json
import pickle
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from kafka.partitioner.default import murmur2

import chronik
from chronik import _chronik
from chronik._cluster import record_waits
from chronik._cluster.timeline import events_of
from chronik._kafka import limits
from chronik._plugin.external import ExternalCluster
from chronik.testing import Connection, fetch_at

HOUR = 3600


@pytest.fixture(params=["in-process", "external"])
def cluster(request: pytest.FixtureRequest, chronik_cluster: chronik.Cluster) -> Any:
    """The in-process cluster, or the same cluster accessed by its address as with ``--chronik-bootstrap``."""
    return chronik_cluster if request.param == "in-process" else ExternalCluster(chronik_cluster.bootstrap_servers)


def values(records: list[chronik.Record]) -> list[bytes | None]:
    return [record.value for record in records]


def commit(cluster: Any, group: str, *offsets: tuple[str, int, int]) -> None:
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap_servers, "group.id": group})
    consumer.commit(offsets=[TopicPartition(*offset) for offset in offsets], asynchronous=False)
    consumer.close()


@pytest.mark.parametrize("headers", [None, [("hop", "a"), ("hop", None)]])
def test_produce_many_copies_the_keys_and_headers_of_records(cluster, monkeypatch, headers):
    monkeypatch.setattr(limits, "BATCH_BYTES", 300)
    monkeypatch.setattr(limits, "PENDING_BYTES_MAX", 1000)
    cluster.create_topic("copies", partitions=3)
    original = cluster.produce("orders", "paid", key="alice", headers=headers, timestamp=1)
    records = [dataclasses.replace(original, key=b"%d" % number) for number in range(20)]

    *copies, plain = written = cluster.produce_many("copies", [*records, "plain"])

    assert [(copy.key, copy.value, copy.headers) for copy in copies] == [
        (record.key, b"paid", original.headers) for record in records
    ]
    assert [copy.partition for copy in copies] == [(murmur2(record.key) & 0x7FFFFFFF) % 3 for record in records]
    assert (plain.key, plain.value, plain.headers) == (None, b"plain", ())
    assert copies[0].timestamp_ms > original.timestamp_ms
    assert cluster.records("copies") == sorted(written, key=lambda record: (record.partition, record.offset))
    (rekeyed,) = cluster.produce_many("copies", [original], key=lambda record: record.key.upper())
    assert (rekeyed.key, rekeyed.headers) == (b"ALICE", original.headers)


@pytest.mark.parametrize("item", ["a", chronik.Record(0, b"key", b"a", 0, (("hop", b"1"),))])
def test_produce_many_writes_to_a_chosen_partition(chronik_cluster, item):
    chronik_cluster.create_topic("orders", partitions=3)
    written = chronik_cluster.produce_many("orders", [item] * 3, partition=0)
    written += asyncio.run(chronik_cluster.as_async().produce_many("orders", [item] * 3, key="alice", partition=2))
    assert chronik_cluster.produce_many("orders", [], partition=1) == []
    with pytest.raises(chronik.NotFoundError, match="no partition 3"):
        chronik_cluster.produce_many("orders", [item], partition=3)
    with pytest.raises(chronik.InvalidValueError, match="partition=-1"):
        chronik_cluster.produce_many("orders", [item], partition=-1)
    assert [record.partition for record in written] == [0, 0, 0, 2, 2, 2]
    assert chronik_cluster.records("orders") == written


def test_a_record_is_read_back_as_it_was_written(cluster):
    timestamp = datetime.now(UTC).replace(microsecond=0) - timedelta(hours=1)
    headers = [("hop", "a"), ("hop", b"b"), ("empty", None)]
    written = cluster.produce("orders", {"city": "Köln"}, key="alice", headers=headers, timestamp=timestamp)

    (record,) = cluster.records("orders")

    assert record == written
    assert (record.topic, record.partition, record.offset, record.key) == ("orders", 0, 0, b"alice")
    assert (record.text, record.json()) == ('{"city":"Köln"}', {"city": "Köln"})
    assert record.timestamp_ms == timestamp.timestamp() * 1000
    assert [record.header(name) for name in ("hop", "empty", "absent")] == [b"b", None, None]
    assert fetch_at(cluster.leader("orders").bootstrap_servers, "orders").records == [record]
    assert cluster.topics() == ["orders"]


def test_values_are_serialized_by_their_type(chronik_cluster):
    given = [b"\xff", bytearray(b"a"), "é", "", None, {"a": [1]}, [], 7]
    expected = [b"\xff", b"a", "é".encode(), b"", None, b'{"a":[1]}', b"[]", b"7"]
    for value in given:
        chronik_cluster.produce("single", value)
    chronik_cluster.produce_many("many", iter(given))

    binary, *_ = records = chronik_cluster.records("single")
    assert values(records) == values(chronik_cluster.records("many")) == expected
    assert (records[4].text, records[4].json()) == (None, None)
    for decode in (binary.json, lambda: binary.text):
        with pytest.raises(ValueError, match="at offset 0 of single/0 is not valid"):
            decode()


def test_records_of_produce_many_are_ordinary_records(chronik_cluster):
    (record,) = chronik_cluster.produce_many("orders", [b"v"], key="k")
    same = chronik.Record(0, b"k", b"v", record.timestamp_ms, topic="orders", partition=0)
    assert chronik.Record is chronik.testing.Record is type(record)
    assert repr(chronik_cluster.produce_many("orders", [None])[0]).startswith("Record(offset=1, key=None, value=None")
    assert vars(same)["key"] == dataclasses.replace(record, offset=5).key == b"k"
    assert (vars(record), hash(record), pickle.loads(pickle.dumps(record))) == (vars(same), hash(same), same)
    with pytest.raises(dataclasses.FrozenInstanceError):
        record.offset = 1


def test_the_hash_of_a_key_is_that_of_kafka_at_every_length():
    keys = [bytes(range(255, 255 - length, -1)) for length in range(20)]
    assert [_chronik.murmur2(key) for key in keys] == [murmur2(key) & 0x7FFFFFFF for key in keys]


def test_keyed_records_use_murmur2_and_keyless_records_round_robin(cluster):
    cluster.create_topic("keyed", partitions=5)
    cluster.create_topic("keyless", partitions=3)
    keys = [f"customer-{number}" for number in range(12)]
    expected = [(murmur2(key.encode()) & 0x7FFFFFFF) % 5 for key in keys]

    written = cluster.produce_many("keyed", keys, key=lambda value: value)

    assert [record.partition for record in written] == expected
    assert [record.text for record in written] == keys
    assert sorted(written, key=lambda record: (record.partition, record.offset)) == cluster.records("keyed")
    assert cluster.produce("keyed", key=keys[3]).partition == expected[3]
    keyless = [cluster.produce("keyless"), *cluster.produce_many("keyless", range(4)), cluster.produce("keyless")]
    assert [record.partition for record in keyless] == [0, 1, 2, 0, 1, 2]
    assert cluster.produce("keyless", key="k", partition=1).offset == 2
    assert cluster.end_offsets("keyless") == {0: 2, 1: 3, 2: 2}
    assert values(cluster.records("keyless", partition=1)) == [b"0", b"3", None]


def test_many_records_are_split_into_batches_that_the_topic_accepts(chronik_cluster, monkeypatch):
    monkeypatch.setattr(limits, "BATCH_BYTES", 8000)
    monkeypatch.setattr(limits, "FETCH_BYTES", 5000)
    chronik_cluster.create_topic("orders", partitions=2, config={"max.message.bytes": 3000})
    given = [b"%100d" % number for number in range(500)]

    written = chronik_cluster.produce_many("orders", given)

    assert values(written) == given
    assert chronik_cluster.records("orders") == written[::2] + written[1::2]
    with pytest.raises(chronik.KafkaError, match="record 1 to orders/1: MESSAGE_TOO_LARGE"):
        chronik_cluster.produce_many("orders", [b"small", bytes(4000)])
    assert chronik_cluster.produce("orders", partition=1).offset == 250


def test_timestamps_follow_the_broker_clock(chronik_cluster):
    chronik_cluster.create_topic("stamped", config={"message.timestamp.type": "LogAppendTime"})
    before = chronik_cluster.produce("orders").timestamp_ms
    chronik_cluster.advance(30 * 86_400)
    assert chronik_cluster.produce("orders").timestamp_ms - before >= 30 * 86_400_000
    written = [chronik_cluster.produce("stamped", timestamp=1), *chronik_cluster.produce_many("stamped", [b"v"])]
    assert written == chronik_cluster.records("stamped")


def test_unknown_names_raise_with_a_suggestion_and_create_nothing(cluster):
    cluster.produce("orders")
    commit(cluster, "billing", ("orders", 0, 1))
    for call, text in [
        (lambda: cluster.records("order"), "topic 'order' does not exist; did you mean 'orders'"),
        (lambda: cluster.records("dlq"), "missing_ok=True"),
        (lambda: cluster.end_offsets("order"), "did you mean 'orders'"),
        (lambda: cluster.lag("billing", "order"), "did you mean 'orders'"),
        (lambda: cluster.committed("biling"), "group 'biling' does not exist; did you mean 'billing'"),
        (lambda: cluster.lag("x"), "the groups are 'billing'"),
        (lambda: cluster.records("orders", partition=1), "no partition 1; expected 0 to 0"),
        (lambda: cluster.produce("orders", partition=1), "no partition 1; expected 0 to 0"),
    ]:
        with pytest.raises(chronik.NotFoundError, match=text):
            call()
    with pytest.raises(TimeoutError, match="did you mean 'billing'"):
        cluster.wait_for_group("biling", timeout=0)
    assert cluster.records("dlq", missing_ok=True) == []
    assert cluster.topics() == ["orders"]


@pytest.mark.chronik(nodes=1, config={"auto.create.topics.enable": False})
def test_produce_needs_an_existing_topic_without_auto_creation(chronik_cluster):
    with pytest.raises(chronik.NotFoundError, match="'orders' does not exist; create it with create_topic"):
        chronik_cluster.produce("orders")


def test_invalid_arguments_are_named_and_nothing_is_written(chronik_cluster):
    cluster = chronik_cluster
    calls: list[tuple[Callable[[], object], str]] = [
        (lambda: cluster.produce("t", {1, 2}), r"cannot serialize value=\{1, 2\} \(set\)"),
        (lambda: cluster.produce("t", {"at": {1}}), "set is not JSON serializable; serialize it"),
        (lambda: cluster.produce("t", [float("nan")]), "cannot serialize value="),
        (lambda: cluster.produce("t", "\ud800"), "cannot serialize value="),
        (lambda: cluster.produce("t", key=object()), "cannot serialize key="),
        (lambda: cluster.produce("t", headers="a=b"), "headers='a=b' is invalid"),
        (lambda: cluster.produce("t", headers={"a": object()}), r"cannot serialize headers\['a'\]="),
        (lambda: cluster.produce("t", timestamp=1.5), "timestamp=1.5 is invalid"),
        (lambda: cluster.produce("t", partition=-1), "partition=-1"),
        (lambda: cluster.produce("a b"), "'a b'.*INVALID_TOPIC.*expected 1 to 249 ASCII letters"),
        (lambda: cluster.produce_many("t", "abc"), "use produce"),
        (lambda: cluster.produce_many("t", [b"a", object()]), r"cannot serialize values\[1\]="),
        (lambda: cluster.produce_many("t", [b"a"], key=lambda _: object()), r"cannot serialize key\(values\[0\]\)="),
        (lambda: cluster.records("t", isolation="committed"), "isolation='committed'"),
        (lambda: cluster.wait_for_records("t", 0), "count=0"),
        (lambda: cluster.wait_for_records("t", where=1), "where=1"),
        (lambda: cluster.wait_for_records("a b", timeout=HOUR), "INVALID_TOPIC"),
        (lambda: cluster.load("t", "absent.json"), "cannot read path='absent.json'"),
        (lambda: cluster.load("t", __file__, encoding="x"), "encoding='x'"),
        (lambda: cluster.load("t", __file__, format="lines", key_field="a"), 'key_field= does not apply.*format="'),
    ]
    for call, text in calls:
        with pytest.raises(chronik.ChronikError, match=text):
            call()
    assert cluster.topics() == []


def test_aborted_and_open_transactions_are_hidden(cluster):
    cluster.create_topic("orders")
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "transactional.id": "t"})
    producer.init_transactions(30)

    def begin_transaction_with(value: bytes) -> None:
        producer.begin_transaction()
        producer.produce("orders", value)
        assert producer.flush(30) == 0

    begin_transaction_with(b"aborted")
    producer.abort_transaction(30)
    begin_transaction_with(b"committed")
    assert cluster.records("orders") == []
    with pytest.raises(TimeoutError, match="an open transaction"):
        cluster.wait_for_records("orders", timeout=0)
    producer.commit_transaction(30)

    assert values(cluster.records("orders")) == [b"committed"]
    assert values(cluster.records("orders", isolation="read_uncommitted")) == [b"aborted", b"committed"]
    commit(cluster, "billing", ("orders", 0, 3))
    assert (cluster.end_offsets("orders"), cluster.lag("billing")) == ({0: 4}, 0)


def test_reading_starts_at_the_log_start(cluster):
    cluster.produce_many("orders", range(5))
    with Connection(cluster.leader("orders").bootstrap_servers) as connection:
        topics = [{"name": "orders", "partitions": [{"partition_index": 0, "offset": 3}]}]
        connection.ask("DeleteRecords", 1, topics=topics, timeout_ms=30_000)
    assert values(cluster.records("orders")) == [b"3", b"4"]


def test_committed_offsets_and_lag(cluster):
    cluster.create_topic("orders", partitions=2)
    cluster.produce_many("orders", range(10))
    cluster.produce_many("refunds", range(3))
    commit(cluster, "billing", ("orders", 1, 2))
    assert cluster.committed("billing") == {("orders", 1): 2}
    assert [cluster.lag("billing", topic) for topic in (None, "orders", "refunds")] == [8, 8, 3]


@pytest.mark.parametrize("fault", ["kill", "freeze", "isolate"])
def test_records_returns_each_record_exactly_once_right_after_a_failover(chronik_cluster, fault):
    cluster = chronik_cluster
    cluster.create_topic("dlq")
    cluster.create_topic("orders")
    for first_call in ("records", "produce"):
        # Fail the controller, because the internal client prefers that node.
        victim = cluster.controller()
        cluster.transfer_leader("orders", 0, victim)
        cluster.transfer_leader("dlq", 0, victim)
        written = [*cluster.records("orders"), cluster.produce("orders", "before")]
        cluster.isolate(victim) if fault == "isolate" else getattr(victim, fault)()

        if first_call == "produce":
            written.append(cluster.produce("orders", "after"))
        assert cluster.records("orders") == written
        assert cluster.records("dlq") == []
        cluster.heal()


def test_a_write_whose_leader_freezes_is_retried_without_a_duplicate(chronik_cluster):
    cluster = chronik_cluster
    cluster.produce("orders", "first")
    leader, followers = cluster.leader("orders"), cluster.followers("orders")
    # The followers receive the record, but their acknowledgements are lost.
    for follower in followers:
        cluster.cut(follower, leader, one_way=True)
    with ThreadPoolExecutor(1) as pool:
        written = pool.submit(cluster.produce, "orders", "second")
        cluster.wait_for(lambda: written.done() or "waits for a majority" in events_of(cluster).lines, 30)
        leader.freeze()
        assert written.result().offset == 1
    assert values(cluster.records("orders")) == [b"first", b"second"]


def test_produce_works_after_a_restore_and_after_the_topic_is_recreated(chronik_cluster):
    cluster = chronik_cluster
    cluster.produce("orders", "kept")
    snapshot = cluster.snapshot()
    cluster.produce("orders", "undone")
    cluster.restore(snapshot)
    cluster.produce("orders", "new")
    assert values(cluster.records("orders")) == [b"kept", b"new"]
    cluster.delete_topic("orders")
    cluster.create_topic("orders", partitions=2)
    assert sorted(record.partition for record in cluster.produce_many("orders", range(2))) == [0, 1]


def test_concurrent_writers_lose_nothing(chronik_cluster):
    with ThreadPoolExecutor(4) as pool:
        written = list(pool.map(lambda number: chronik_cluster.produce("orders", number), range(40)))
    assert sorted(written, key=lambda record: record.offset) == chronik_cluster.records("orders")


def test_without_a_majority_a_read_fails_instead_of_returning_nothing(chronik_cluster, monkeypatch):
    monkeypatch.setattr("chronik._cluster.records.CALL_SECONDS", 0.1)
    chronik_cluster.create_topic("dlq")
    for node in chronik_cluster.followers("dlq"):
        node.kill()
    with pytest.raises(chronik.ClusterTimeoutError, match="majority"):
        chronik_cluster.records("dlq", missing_ok=True)


def test_topic_creation_and_appends_wake_wait_for_records(chronik_cluster, monkeypatch):
    # With this setting, a wait that relied on polling would take five minutes per record.
    monkeypatch.setattr(record_waits, "_LONG_POLL_SECONDS", 300)
    monkeypatch.setattr(limits, "BACKOFF_SECONDS_MIN", 0.001)
    seen: list[str | None] = []

    def is_paid(record: chronik.Record) -> bool:
        seen.append(record.text)
        return record.text != "unpaid"

    def parked_fetch_count() -> int:
        return chronik_cluster.stats()["fetches_parked"]

    result: list[chronik.Record] = []
    waiter = threading.Thread(
        target=lambda: result.extend(chronik_cluster.wait_for_records("bills", 2, where=is_paid, timeout=HOUR)),
        daemon=True,
    )
    before = parked_fetch_count()
    waiter.start()
    chronik_cluster.create_topic("bills", partitions=3)
    for partition, text in [(2, "b"), (1, "unpaid"), (0, "a")]:
        chronik_cluster.wait_for(lambda before=before: parked_fetch_count() > before, 30)
        before = parked_fetch_count()
        chronik_cluster.produce("bills", text, partition=partition)
        chronik_cluster.wait_for(lambda text=text: text in seen, 30)
    waiter.join(30)
    assert values(result) == [b"a", b"b"]
    assert seen == ["b", "unpaid", "a"]


def test_timeout_lists_the_received_records_and_other_topics_with_records(cluster):
    cluster.produce("bills", "line\nbreak\x1b[2J", key="k", headers={"h": b"\xff"})
    cluster.produce_many("orders.dlq", range(2))
    with pytest.raises(TimeoutError) as caught:
        cluster.wait_for_records("bills", 2, where=lambda record: False, timeout=timedelta(milliseconds=50))
    assert str(caught.value).splitlines() == [
        "timed out after 0.05 s waiting for 2 matching records in topic 'bills'; 1 arrived, 0 matched",
        r"  partition 0 offset 0: key=b'k' value=b'line\nbreak\x1b[2J' headers={'h': b'\xff'}",
        "other topics with records: orders.dlq (2)",
    ]
    with pytest.raises(TimeoutError, match="topic 'bill' does not exist; did you mean 'bills'"):
        cluster.wait_for_records("bill", timeout=0.05)
    assert len(cluster.wait_for_records("orders.dlq", timeout=0)) == 2


ROWS = [{"id": "1", "city": "Köln,  Süd"}, {"id": "2", "city": 'a "]" b'}]


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("a.jsonl", "".join(json.dumps(row) + "\n" for row in ROWS)),
        ("a.json", "".join(json.dumps(row) + "\n" for row in ROWS)),
        ("a.json", json.dumps(ROWS)),
        ("a.txt", json.dumps(ROWS) + "\n\n"),
        ("a.json", json.dumps(ROWS, indent=2).replace("\n", "\r\n")),
        ("a", "".join(json.dumps(row, indent=2) for row in ROWS)),
        ("a.csv", 'id,city\n1,"Köln,  Süd"\n2,"a ""]"" b"\n'),
    ],
    ids=["jsonl", "jsonl in .json", "array", "array in .txt", "indented array", "indented objects", "csv"],
)
def test_load_reads_each_format(chronik_cluster, tmp_path: Path, name, text):
    (tmp_path / name).write_bytes(text.encode())
    assert chronik_cluster.load("orders", tmp_path / name, key_field="id") == 2
    records = chronik_cluster.records("orders")
    assert [(record.key, record.json()) for record in records] == [(b"1", ROWS[0]), (b"2", ROWS[1])]


def test_load_keeps_text_as_written_and_rejects_a_malformed_file_as_a_whole(chronik_cluster, tmp_path: Path):
    def load(name: str, text: str) -> list[str | None]:
        (tmp_path / name).write_text(text)
        chronik_cluster.load(name, str(tmp_path / name))
        return [record.text for record in chronik_cluster.records(name)]

    assert load("log.txt", "[INFO] a\n\nb\n") == ["[INFO] a", "b"]
    assert load("numbers.json", "[1.10,\n [2, 3]]") == ["1.10", "[2,3]"]
    assert load("arrays.json", "[1, 2]\n[3]\n") == ["[1, 2]", "[3]"]
    assert load("empty.json", "[ ]") == []
    with pytest.raises(ValueError, match=r"bad.json: line 3: this is not JSON .*format=\"lines\""):
        load("bad.json", '[\n{"a": 1}\n{"a": 2}]')
    with pytest.raises(ValueError, match=r"`jq -c '\.\[\]'`.*format=\"json\""):
        load("bad.jsonl", "[\n1\n]")
    assert "bad.json" not in chronik_cluster.topics()


def test_an_external_cluster_deletes_only_the_topics_that_the_test_created(chronik_cluster):
    chronik_cluster.create_topic("existing")
    external = ExternalCluster(chronik_cluster.bootstrap_servers)
    external.produce("existing")
    external.produce("new")
    external.delete_tracked_topics()
    assert chronik_cluster.topics() == ["existing"]


def test_the_async_cluster_has_the_same_calls():
    async def is_paid(record: chronik.Record) -> bool:
        return False

    async def main() -> None:
        async with chronik.AsyncCluster(1) as cluster:
            waiting = asyncio.ensure_future(cluster.wait_for_records("orders", 3, timeout=60))
            written = [await cluster.produce("orders", "a"), *await cluster.produce_many("orders", ["b", "c"])]
            assert await waiting == await cluster.records("orders") == written
            assert (await cluster.topics(), await cluster.end_offsets("orders")) == (["orders"], {0: 3})
            with pytest.raises(TypeError, match="not async"):
                await cluster.wait_for_records("orders", where=is_paid)
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(cluster.wait_for_records("orders", 4, timeout=HOUR), 0.05)

    asyncio.run(main())


def test_waiting_for_no_records_explains_how_to_assert_that_nothing_arrived(chronik_cluster):
    with pytest.raises(chronik.InvalidValueError, match=r"wait_for_group\(\).*records\('dlq'\) == \[\]"):
        chronik_cluster.wait_for_records("dlq", count=0)


def test_an_external_cluster_asks_a_cut_off_node_only_once(chronik_cluster):
    chronik_cluster.produce("orders", "order")
    external = ExternalCluster(chronik_cluster.bootstrap_servers)
    with chronik_cluster.isolate(1), chronik_cluster.intercept(api="Metadata") as seen:
        with Connection(chronik_cluster.node(1).bootstrap_servers, client_id="probe") as probe:
            chronik_cluster.wait_for(lambda: probe.metadata([]).controller_id < 0, 30)
        assert len(external.records("orders")) == 1
        before = len(seen.requests)
        assert len(external.records("orders")) == 1
        assert {request.node for request in seen.requests[before:]} in ({2}, {3}, {2, 3})


@pytest.mark.parametrize("change", ["none", "deletion", "restore", "recreation"])
def test_a_second_wait_reads_only_the_new_records_unless_the_old_ones_have_changed(chronik_cluster, change):
    chronik_cluster.create_topic("many")
    empty = chronik_cluster.snapshot()
    chronik_cluster.produce_many("many", ["old"] * 200)
    first = chronik_cluster.wait_for_records("many", 200)[0]
    if change == "deletion":
        topics = [{"name": "many", "partitions": [{"partition_index": 0, "offset": 200}]}]
        with Connection(chronik_cluster.leader("many").bootstrap_servers) as connection:
            connection.ask("DeleteRecords", 1, topics=topics, timeout_ms=60_000)
    elif change == "restore":
        chronik_cluster.restore(empty)
    elif change == "recreation":
        chronik_cluster.delete_topic("many")
        chronik_cluster.create_topic("many")
    chronik_cluster.produce_many("many", ["new"] * 201)
    records = chronik_cluster.wait_for_records("many")
    assert [record.text for record in records] == ["old"] * (200 if change == "none" else 0) + ["new"] * 201
    assert (records[0] is first) == (change == "none")
