"""``chronik produce`` and ``chronik consume``: compatibility with other clients, and behaviour under faults."""

import json
from datetime import date, datetime, time, timedelta

import pytest
from confluent_kafka import Producer

from chronik._formats import times
from chronik._kafka import limits
from chronik._kafka.client.brokers import Brokers
from chronik._kafka.client.consumer import Consumer
from chronik.errors import AddressError
from chronik.testing import Connection
from tests.support.cli import command_arguments, run, run_in_background, run_json, wait_for_text
from tests.support.platforms import interrupt

HUNDRED_LINES = b"".join(b"%d\n" % number for number in range(100))


@pytest.mark.parametrize("compression", ["none", "gzip", "snappy", "lz4", "zstd"])
def test_json_output_copies_records_to_another_topic_byte_for_byte(chronik_cluster, compression):
    cluster = chronik_cluster
    run(cluster, "topics create old new -p 3")
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers})
    for number, payload in enumerate([bytes(range(256)), None, b"", "Grüße\n\u2028\x9b".encode() * 99], 1):
        producer.produce(
            "old", payload, payload, partition=2, timestamp=number, headers=[("h", payload), ("h", b"again")]
        )
    assert producer.flush(30) == 0
    run(cluster, f"produce new --keep-partitions -z {compression}", input=run(cluster, "consume old --json").output)
    copies = []
    for topic in ("old", "new"):
        with Connection(cluster.leader(topic, 2).bootstrap_servers) as connection:
            fetched = connection.fetch(topic, partition=2)
        copies.append([(record.key, record.value, record.headers, record.timestamp_ms) for record in fetched.records])
    assert copies[0] == copies[1]
    assert ["none", "gzip", "snappy", "lz4", "zstd"][fetched.data[22] & 7] == compression
    # Without any option, `produce` recognizes the output of `consume --json` by its first line.
    run(cluster, "produce third", input=run(cluster, "consume new --json").output)
    assert run(cluster, "consume third").output == run(cluster, "consume old").output != b""


def test_keys_are_partitioned_as_by_the_java_client(chronik_cluster):
    cluster, keys = chronik_cluster, ["", *(f"{'é' * length}{length}" for length in range(30))]
    cluster.create_topic("orders", partitions=7)
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "partitioner": "murmur2"})
    for key in keys:
        producer.produce("orders", b"theirs", key)
    assert producer.flush(30) == 0
    run(cluster, "produce orders -K :", input="".join(f"{key}:ours\n" for key in keys).encode())
    records = run(cluster, "consume orders --json").objects
    assert len(records) == 2 * len({(record["key"], record["partition"]) for record in records}) == 2 * len(keys)


def test_batch_is_written_once_when_the_leader_fails_and_its_response_is_lost(chronik_cluster, topic, monkeypatch):
    original_request, leaders = Brokers.request_while, []

    def lose_second_response(self, work, node, api, **fields):
        response = original_request(self, work, node, api, **fields)
        if api == "Produce":
            leaders.append(node)
            if len(leaders) == 2:
                chronik_cluster.node(node).kill()
                raise AddressError("lost")
        return response

    monkeypatch.setattr(Brokers, "request_while", lose_second_response)
    monkeypatch.setattr(limits, "PENDING_BYTES_MAX", 500)
    run(chronik_cluster, f"produce {topic}", input=HUNDRED_LINES)
    assert leaders[1] != leaders[-1]
    assert run(chronik_cluster, f"consume {topic}").output == HUNDRED_LINES


def test_batches_are_split_to_fit_max_message_bytes(chronik_cluster):
    chronik_cluster.create_topic("small", config={"max.message.bytes": "300"})
    errors = run(chronik_cluster, "produce small", input=HUNDRED_LINES + b"x" * 300, code=1).errors
    assert "stopped after writing 100 records to small\n" in errors
    assert "line 101 to small/0: MESSAGE_TOO_LARGE" in errors
    assert run(chronik_cluster, "consume small").output == HUNDRED_LINES


def test_produce_timeout_reports_how_many_records_may_have_been_written(chronik_cluster, topic):
    with chronik_cluster.intercept(api="Produce", error="REQUEST_TIMED_OUT"):
        errors = run(chronik_cluster, f"produce {topic} --timeout 2", input=HUNDRED_LINES, code=1).errors
    assert "100 more may have been written" in errors
    assert "gave up after 2 s" in errors


def test_produce_from_an_idle_pipe_and_consume_follow_survive_a_leader_failure(chronik_cluster, topic, tmp_path):
    cluster, written, read = chronik_cluster, tmp_path / "written", tmp_path / "read"
    with (
        run_in_background(command_arguments(cluster, f"produce {topic} -K :"), written) as producer,
        run_in_background(command_arguments(cluster, f"consume {topic} --follow"), read) as consumer,
    ):
        producer.stdin.write(b"k:one\n")
        wait_for_text(read, "one\n")
        run(cluster, f"topics alter {topic} -p 2")
        cluster.leader(topic).kill()
        producer.stdin.write(b"k:two\nno key\nk:never\n")
        assert producer.wait(60) == 1
        wait_for_text(read, "one\ntwo\n")
        run(cluster, f"produce {topic} -p 1", input=b"new")
        wait_for_text(read, "one\ntwo\nnew\n")
        interrupt(consumer)
        assert consumer.wait(60) == 130
    assert "read 3 records" in read.read_text()
    assert "after writing 2 records" in written.read_text()
    assert "standard input, line 3" in written.read_text()


def test_consume_hides_aborted_and_open_transactions_by_default(chronik_cluster, topic):
    producer = Producer({"bootstrap.servers": chronik_cluster.bootstrap_servers, "transactional.id": "t"})
    producer.init_transactions(30)
    endings = {"abort": producer.abort_transaction, "commit": producer.commit_transaction, "open": producer.flush}
    values = ["abort", "commit", "abort", "open"]
    for value in values:
        producer.begin_transaction()
        producer.produce(topic, value)
        producer.flush(30)
        endings[value](30)
    assert run(chronik_cluster, f"consume {topic}").lines == ["commit"]
    assert run(chronik_cluster, f"consume {topic} --isolation read_uncommitted").lines == values


def test_consume_reports_the_replica_that_served_the_fetch(chronik_cluster, topic):
    cluster, follower = chronik_cluster, chronik_cluster.followers(topic)[0]
    run(cluster, f"produce {topic}", input=b"a")
    assert run_json(cluster, f"consume {topic}")["served_by"] == cluster.leader(topic).id
    for target, options in (
        (follower.pinned_bootstrap_servers, ""),
        (cluster, f"--at {follower.id}"),
        (cluster, f"--at {follower.rack}"),
    ):
        before = follower.stats()["fetches_served_as_follower"]
        done = run(target, f"consume {topic} --json {options}")
        assert done.objects[0]["served_by"] == follower.id
        assert follower.stats()["fetches_served_as_follower"] > before
    assert f"served by node {follower.id} ({follower.rack}, follower)" in done.errors


def test_consume_reports_records_that_were_deleted_while_it_was_reading(chronik_cluster, topic, monkeypatch):
    run(chronik_cluster, f"produce {topic}", input=HUNDRED_LINES)
    poll = Consumer.poll

    def delete_then_poll(self):
        with Connection(chronik_cluster.leader(topic).bootstrap_servers) as connection:
            topics = [{"name": topic, "partitions": [{"offset": 99}]}]
            connection.ask("DeleteRecords", 1, topics=topics, timeout_ms=9000)
        return poll(self)

    monkeypatch.setattr(Consumer, "poll", delete_then_poll)
    done = run(chronik_cluster, f"consume {topic}")
    assert done.lines == ["99"]
    assert "offsets 0 to 98" in done.errors


def test_reading_starts_and_stops_at_a_position(chronik_cluster, topic):
    ages = {"a": "5 days ago", "b": "4d", "c": "3h", "d": "10 min ago"}
    lines = "".join(json.dumps({"value": value, "timestamp": age}) + "\n" for value, age in ages.items())
    run(chronik_cluster, f"produce {topic} --format records", input=lines.encode())
    for options, values in {
        "--from yesterday": "cd",
        "--from 1 --until 2h": "bc",
        "--from -1": "d",
        "--from -9 -n 2": "ab",
        "--from now": "",
        "--from 99": "",
    }.items():
        assert run(chronik_cluster, f"consume {topic} {options}").lines == list(values), options


def test_unambiguous_times_are_parsed_and_others_are_rejected():
    assert times.parse_timestamp("20260301T143000Z") == times.parse_timestamp("2026/03/01 14:30Z") == 1_772_375_400_000
    for text in ("2026-03-01T14:30:00Z", "2026-03-01 9:00:00.0-0530", "1772375400", "1772375400000", "@1772375400000"):
        assert times.parse_timestamp(text) == 1_772_375_400_000
    noon = datetime.combine(date.today() - timedelta(1), time(12))
    assert times.parse_timestamp("Yesterday 12:00") == noon.timestamp() * 1000
    for text in ("01/03/2026", "2026-02-30", "20260301", "46082", "3 months ago", "1M", "1960-01-01", ""):
        with pytest.raises(ValueError, match="cannot parse"):
            times.parse_timestamp(text)
