"""Data that earlier releases wrote: this one opens it, finds all of it, and writes on."""

from __future__ import annotations

import json
import lzma

import pytest
from confluent_kafka import Message, Producer

import chronik
from chronik.testing import Connection, History, encode_batch
from tests.tools.stored_data import (
    COMPRESSIONS,
    KEPT,
    OPEN_TRANSACTIONAL_ID,
    SECONDS,
    SECURED,
    SETS,
    TRANSACTIONAL_ID,
    WAYS,
    Place,
    compressions,
    contents,
    name,
    opened_cluster,
    produce_at_leader,
    unpack,
)

HISTORIES = sorted(KEPT.glob("*/history.jsonl.xz"))


def offsets_of(producer: Producer, places: list[Place]) -> dict[str, int]:
    """Writes one more record to each partition; where they went."""
    found = {}

    def delivered(error: object, message: Message) -> None:
        assert error is None, error
        found[f"{message.topic()}/{message.partition()}"] = message.offset()

    for topic, partition in places:
        producer.produce(topic, "new", "key", partition=partition, on_delivery=delivered)
    assert producer.flush(SECONDS) == 0
    return found


def test_every_format_is_kept_whole():
    ways = {f"{way}-{end}" for way in WAYS for end in ("stopped", "killed")}
    assert {path.parent for path in SETS} == {path.parent for path in HISTORIES} != set()
    for folder in {path.parent for path in SETS}:
        assert {path.name.partition(".")[0] for path in folder.glob("*.tar.xz")} == ways


@pytest.mark.parametrize("archive", SETS, ids=name)
def test_stored_data_is_all_there_and_is_written_on(archive, tmp_path):
    expected = unpack(archive, tmp_path)
    with WAYS[archive.name.partition("-")[0]](tmp_path) as opened:
        read_and_write_on(opened, expected)


@pytest.mark.parametrize("folder", sorted({path.parent for path in SETS}), ids=lambda folder: folder.name)
def test_a_saved_snapshot_is_all_there_and_is_written_on(folder):
    with chronik.Cluster.open(folder / "snapshot.chronik") as running:
        read_and_write_on(opened_cluster(running), json.loads((folder / "snapshot.json").read_text()))


def test_a_snapshot_file_of_version_2_is_all_there_and_is_written_on():
    """It has the content of `snapshot.chronik`, in interleaved blocks of 1 KiB."""
    folder = KEPT / "format-1"
    with chronik.Cluster.open(folder / "snapshot-version-2.chronik") as running:
        read_and_write_on(opened_cluster(running), json.loads((folder / "snapshot.json").read_text()))


def read_and_write_on(opened, expected):
    old = expected["contents"]
    places = [(topic, int(number)) for topic, number in (place.split("/") for place in old["ends"])]
    # A transaction was open. Its producer comes back, which ends it with a mark in the log.
    returned = Producer({"bootstrap.servers": opened.address, "transactional.id": OPEN_TRANSACTIONAL_ID})
    returned.init_transactions(SECONDS)
    old["ends"]["refunds/0"] += 1
    for address in opened.each:
        assert contents(address, places) == old
    assert compressions(opened.address, "orders") == set(COMPRESSIONS)

    # The producer of the last batch of orders/1 is still known: what it repeats is not written twice.
    last_batch = encode_batch([b"three"], **expected["last batch"])
    assert produce_at_leader(opened.address, "orders", 1, last_batch) == old["ends"]["orders/1"] - 1

    # Leaders may still move, and a plain producer would write what it repeats twice.
    writer = Producer({"bootstrap.servers": opened.address, "enable.idempotence": True})
    assert offsets_of(writer, places) == old["ends"]
    till = Producer({"bootstrap.servers": opened.address, "transactional.id": TRANSACTIONAL_ID})
    till.init_transactions(SECONDS)
    till.begin_transaction()
    assert offsets_of(till, [("payments", 0)]) == {"payments/0": old["ends"]["payments/0"] + 1}
    till.commit_transaction(SECONDS)
    for address in opened.each:
        new = contents(address, places)["committed records"]
        assert [record[3] for record in new["payments/0"]][-3:] == ["receipt 2", "new", "new"]
        assert [record[3] for record in new["refunds/0"]] == ["new"]
        assert new["orders/0"][:-1] == old["committed records"]["orders/0"]
    assert "ERROR" not in opened.logs()


@pytest.mark.parametrize("folder", sorted({path.parent for path in SETS}), ids=lambda folder: folder.name)
def test_stored_users_rights_and_tokens_count(folder, tmp_path):
    tokens = unpack(folder / "secured" / "cluster.tar.xz", tmp_path)
    with chronik.Cluster(1, data_dir=tmp_path / "data", acls=[], **SECURED) as opened:
        alice = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "alice", "sasl.password": "secret"}
        client = Producer(
            alice | {"bootstrap.servers": opened.bootstrap_servers, "security.protocol": "SASL_PLAINTEXT"}
        )
        assert list(client.list_topics(timeout=SECONDS).topics) == ["orders"]
        with Connection(opened.bootstrap_servers) as connection:
            found = connection.ask("DescribeDelegationToken", 1, owners=None)["tokens"]
        assert {token["token_id"]: token["hmac"].hex() for token in found} == tokens


@pytest.mark.parametrize("path", HISTORIES, ids=name)
def test_a_saved_history_is_judged_as_before(path, tmp_path):
    lines = lzma.decompress(path.read_bytes()).decode()
    (tmp_path / "history").write_text(lines)
    verdict = History.load(tmp_path / "history").check()
    assert verdict.events == len(lines.splitlines())

    # A record that nobody wrote, in an answer to a reader.
    events = [json.loads(line) for line in lines.splitlines()]
    read = next(event for event in events if event["op"] == "fetch" and (event["result"] or {}).get("records"))
    read["result"]["records"][0][1] = "nobody's"
    forged = History()
    forged.extend(map(json.dumps, events))
    assert not forged.check(raise_on_anomaly=False)
