"""This release can open the data of earlier releases, read all of it and append to it."""

import json
import lzma
import shutil
from contextlib import closing

import pytest
from confluent_kafka import Message, Producer

import chronik
from chronik.testing import Connection, History, encode_batch, wait_for
from tests.support.backups import command, serve, transactional_producer, values
from tests.support.levels import LATEST_LEVEL, OLDEST_LEVEL, RISE_DELAY, cluster_level, wait_for_latest_level
from tests.support.registry import Registry
from tests.support.servers import server_cluster, single_server
from tests.support.tiers import slow, with_slow
from tests.tools import stored_level_7 as level_7
from tests.tools import stored_level_8 as level_8
from tests.tools.stored_data import (
    ARCHIVES,
    COMPRESSIONS,
    DATA_DIR,
    OPEN_CONFIG,
    OPEN_TRANSACTIONAL_ID,
    RUN_MODES,
    SECURED,
    TIMEOUT_SECONDS,
    TRANSACTIONAL_ID,
    PartitionId,
    archive_id,
    as_running_cluster,
    compressions,
    produce_at_leader,
    read_contents,
    read_topic_configs,
    read_users_acls_and_quotas,
    unpack,
)
from tests.tools.stored_schemas import HIGHEST_ID, call, read_schemas

HISTORIES = sorted(DATA_DIR.glob("*/history.jsonl.xz"))
RELEASES = sorted({path.parent for path in ARCHIVES})
SLOW_ARCHIVES = set(ARCHIVES) - {RELEASES[0] / "cluster-stopped.tar.xz", RELEASES[-1] / "cluster-killed.tar.xz"}
SLOW_REASON = "reads a whole data set through every node"


def releases_since(first: str) -> list[str]:
    """Returns the names of the data set `first` and of all later ones."""
    names = [folder.name for folder in RELEASES]
    return names[names.index(first) :]


def partitions_of(contents) -> list[PartitionId]:
    return [(topic, int(number)) for topic, number in (name.split("/") for name in contents["ends"])]


def produce_to_each(producer: Producer, partitions: list[PartitionId]) -> dict[str, int]:
    """Produces one record to each partition and returns the offsets, keyed by "topic/partition"."""
    found = {}

    def on_delivery(error: object, message: Message) -> None:
        assert error is None, error
        found[f"{message.topic()}/{message.partition()}"] = message.offset()

    for topic, partition in partitions:
        producer.produce(topic, "new", "key", partition=partition, on_delivery=on_delivery)
    assert producer.flush(TIMEOUT_SECONDS) == 0
    return found


def test_every_stored_release_has_a_complete_set_of_archives():
    expected_archives = {f"{deployment}-{end}" for deployment in RUN_MODES for end in ("stopped", "killed")}
    assert {path.parent for path in ARCHIVES} == {path.parent for path in HISTORIES} != set()
    for folder in {path.parent for path in ARCHIVES}:
        assert {path.name.partition(".")[0] for path in folder.glob("*.tar.xz")} == expected_archives


@pytest.mark.parametrize("archive", with_slow(ARCHIVES, SLOW_ARCHIVES, SLOW_REASON), ids=archive_id)
def test_stored_data_is_complete_and_writable(archive, tmp_path):
    expected = unpack(archive, tmp_path)
    deployment = archive.name.partition("-")[0]
    # Servers wait ten minutes before they end the rollback to the previous release.
    level = max(expected.get("level", 1), OLDEST_LEVEL) if deployment == "servers" else LATEST_LEVEL
    with RUN_MODES[deployment](tmp_path) as opened:
        verify_and_append(opened, expected, level)


@pytest.mark.parametrize("folder", with_slow(RELEASES, RELEASES[:-1], SLOW_REASON), ids=lambda folder: folder.name)
def test_saved_snapshot_is_complete_and_writable(folder):
    with chronik.Cluster.open(folder / "snapshot.chronik", config=OPEN_CONFIG) as running:
        verify_and_append(as_running_cluster(running), json.loads((folder / "snapshot.json").read_text()))


@slow(SLOW_REASON)
def test_snapshot_file_of_version_2_is_complete_and_writable():
    """This file has the same content as `snapshot.chronik`, stored in interleaved blocks of 1 KiB."""
    folder = DATA_DIR / "format-1"
    with chronik.Cluster.open(folder / "snapshot-version-2.chronik", config=OPEN_CONFIG) as running:
        verify_and_append(as_running_cluster(running), json.loads((folder / "snapshot.json").read_text()))


@pytest.mark.parametrize("deployment", RUN_MODES)
@pytest.mark.parametrize("folder", RELEASES, ids=lambda folder: folder.name)
@slow(SLOW_REASON)
def test_stored_data_is_complete_after_the_level_has_risen_and_the_nodes_were_killed(folder, deployment, tmp_path):
    expected = unpack(folder / f"{deployment}-killed.tar.xz", tmp_path)
    with RUN_MODES[deployment](tmp_path, kill=True, config=OPEN_CONFIG | {RISE_DELAY: "0"}) as opened:
        wait_for_latest_level(*opened.pinned_addresses)
    with RUN_MODES[deployment](tmp_path) as opened:
        verify_and_append(opened, expected)


def verify_and_append(opened, expected, level=LATEST_LEVEL):
    assert [cluster_level(address) for address in opened.pinned_addresses] == [level] * 3
    old = expected["contents"]
    partitions = partitions_of(old)
    # Leaders may still change, and the retries of a non-idempotent producer could create duplicates. The producer is
    # created early, because librdkafka waits 500 ms before it requests a producer id.
    writer = Producer({"bootstrap.servers": opened.address, "enable.idempotence": True})
    # The stored data has an open transaction. Initializing its producer again aborts it, which appends a marker.
    transactional_producer(opened.address, OPEN_TRANSACTIONAL_ID)
    old["ends"]["refunds/0"] += 1
    for address in opened.pinned_addresses:
        assert read_contents(address, partitions) == old
        assert read_users_acls_and_quotas(address) == expected.get("access", {"users": [], "acls": [], "quotas": []})
    assert compressions(opened.address, "orders") == set(COMPRESSIONS)

    # The producer state of orders/1 was restored, so a retry of the last batch is recognized as a duplicate.
    last_batch = encode_batch([b"three"], **expected["last batch"])
    assert produce_at_leader(opened.address, "orders", 1, last_batch) == old["ends"]["orders/1"] - 1

    assert produce_to_each(writer, partitions) == old["ends"]
    transactional = transactional_producer(opened.address, TRANSACTIONAL_ID)
    transactional.begin_transaction()
    assert produce_to_each(transactional, [("payments", 0)]) == {"payments/0": old["ends"]["payments/0"] + 1}
    transactional.commit_transaction(TIMEOUT_SECONDS)
    for address in opened.pinned_addresses:
        new = read_contents(address, partitions)["committed records"]
        assert [record[3] for record in new["payments/0"]][-3:] == ["receipt 2", "new", "new"]
        assert [record[3] for record in new["refunds/0"]] == ["new"]
        assert new["orders/0"][:-1] == old["committed records"]["orders/0"]
    assert "ERROR" not in opened.logs()


@pytest.mark.parametrize("folder", RELEASES, ids=lambda folder: folder.name)
def test_stored_users_acls_and_delegation_tokens_are_restored(folder, tmp_path):
    tokens = unpack(folder / "secured" / "cluster.tar.xz", tmp_path)
    with chronik.Cluster(1, data_dir=tmp_path / "data", acls=[], **SECURED) as opened:
        assert cluster_level(opened.bootstrap_servers) == LATEST_LEVEL
        alice = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "alice", "sasl.password": "secret"}
        client = Producer(
            alice | {"bootstrap.servers": opened.bootstrap_servers, "security.protocol": "SASL_PLAINTEXT"}
        )
        assert list(client.list_topics(timeout=TIMEOUT_SECONDS).topics) == ["orders"]
        with Connection(opened.bootstrap_servers) as connection:
            found = connection.ask("DescribeDelegationToken", 1, owners=None)["tokens"]
        assert {token["token_id"]: token["hmac"].hex() for token in found} == tokens


@pytest.mark.parametrize("release", releases_since("release-0.3"))
def test_stored_schemas_are_restored_and_their_ids_are_not_reused(release, tmp_path):
    expected = unpack(DATA_DIR / release / "registry" / "cluster.tar.xz", tmp_path)
    with chronik.Cluster(1, data_dir=tmp_path / "data", schema_registry=True) as opened:
        assert read_schemas(opened) == expected
        assert call(opened, "POST", "/subjects/new/versions", {"schema": '"bytes"'})["id"] == HIGHEST_ID + 1


def test_stored_registry_of_release_0_5_accepts_a_setting_of_a_later_release(tmp_path):
    unpack(DATA_DIR / "release-0.5" / "registry" / "cluster.tar.xz", tmp_path)
    with chronik.Cluster(1, data_dir=tmp_path / "data", schema_registry=True) as opened:
        registry = Registry.of(opened)
        registry.ok("PUT", "/config/new", validateNewSchemas=False)
        assert call(opened, "GET", "/config/new")["validateNewSchemas"] is False


@pytest.mark.parametrize("release", releases_since("release-0.4"))
def test_stored_unclean_election_keeps_its_records_and_fences_the_old_replica(release, tmp_path):
    expected = unpack(DATA_DIR / release / "election" / "cluster.tar.xz", tmp_path)
    with chronik.Cluster(3, data_dir=tmp_path / "data") as opened:
        opened.produce("orders", "new")
        assert [record.value.decode() for record in opened.records("orders")] == [*expected["orders"], "new"]
        wait_for(lambda: any(tmp_path.rglob("diverged")), TIMEOUT_SECONDS, "the old replica to be set aside")


@pytest.mark.parametrize("release", releases_since("release-0.9"))
def test_stored_deletions_are_replayed_and_completed(release, tmp_path):
    expected = unpack(DATA_DIR / release / "deletions" / "cluster.tar.xz", tmp_path)
    with chronik.Cluster(3, data_dir=tmp_path / "data") as opened:
        assert [record.value.decode() for record in opened.records("orders")] == expected["orders"]
        opened.create_topic("pending")
        assert opened.records("pending") == []


@pytest.mark.parametrize("release", releases_since("release-0.5"))
def test_stored_journal_is_replayed(release, tmp_path):
    expected = unpack(DATA_DIR / release / "journal" / "server.tar.xz", tmp_path)
    with serve(tmp_path / "data") as server:
        assert [value.decode() for value in values(server.address, "orders")] == expected["orders"]


@pytest.mark.parametrize("release", releases_since("release-0.6"))
def test_stored_settings_and_elections_of_level_6_are_restored(release, tmp_path):
    expected = unpack(DATA_DIR / release / "level-6" / "cluster.tar.xz", tmp_path)
    with chronik.Cluster(3, data_dir=tmp_path / "data", schema_registry=True) as opened:
        assert call(opened, "GET", "/config/loose")["validateNewSchemas"] is False
        assert read_topic_configs(opened.bootstrap_servers, ["orders"]) == {"orders": expected["configuration"]}
        opened.produce("orders", "new")
        assert [record.value.decode() for record in opened.records("orders")] == [*expected["orders"], "new"]
        opened.create_topic("mirrored", replication_factor=2)
        assert len(opened.followers("mirrored")) == 2


@pytest.mark.parametrize("release", releases_since("release-0.6"))
def test_stored_backup_of_a_running_cluster_is_restored(release, tmp_path):
    expected = json.loads((DATA_DIR / release / "running-cluster.json").read_text())
    command(tmp_path / "data", "restore", DATA_DIR / release / "running-cluster.backup")
    verify_restored(tmp_path / "data", expected)


@pytest.mark.parametrize("folder", RELEASES, ids=lambda folder: folder.name)
@slow(SLOW_REASON)
def test_stored_directory_is_backed_up_and_restored(folder, tmp_path):
    expected = unpack(folder / "cluster-stopped.tar.xz", tmp_path)["contents"]
    command(tmp_path / "data" / "node-2", "backup", tmp_path / "backup", "--allow-incomplete")
    assert "Start it with node id 2" in command(tmp_path / "new", "restore", tmp_path / "backup", "--accept-loss")
    verify_restored(tmp_path / "new", expected, "--node-id=2")


@pytest.mark.parametrize("folder", RELEASES, ids=lambda folder: folder.name)
@slow(SLOW_REASON)
def test_stored_directories_are_restored(folder, tmp_path):
    expected = unpack(folder / "servers-killed.tar.xz", tmp_path)["contents"]
    command(tmp_path / "new", "restore", *sorted(tmp_path.glob("data?")), "--node-id=1")
    verify_restored(tmp_path / "new", expected)


def verify_restored(data, expected, *flags):
    expected["ends"]["refunds/0"] += 1  # The marker that aborts the open transaction.
    with serve(data, *flags) as server:
        wait_for_latest_level(server.address)
        assert read_contents(server.address, partitions_of(expected)) == expected


@pytest.fixture(params=releases_since("release-0.7"))
def stored(request, tmp_path):
    """Extracts the single server of level 7 into `tmp_path`, and returns its `expected.json`."""
    return unpack(DATA_DIR / request.param / "level-7" / "server.tar.xz", tmp_path)


@pytest.fixture
def connection(stored, tmp_path):
    """Connects to that server. Its cleanup intervals are long, so nothing expires in a test."""
    with single_server(tmp_path / "data", settings=OPEN_CONFIG) as server:
        with Connection(server.address, timeout=TIMEOUT_SECONDS) as connection:
            yield connection
        assert "ERROR" not in server.log()


def test_stored_cluster_settings_and_address_ranges_are_restored(connection):
    resource = {"resource_type": 4, "resource_name": "1", "configuration_keys": None}
    (result,) = connection.ask("DescribeConfigs", 1, resources=[resource])["results"]
    settings = {config["name"]: config["value"] for config in result["configs"]}
    # The snapshot has both settings. The node has declared only the second, so omitting that restores the default.
    assert (settings["num.partitions"], settings["producer.id.expiration.ms"]) == ("3", "86400000")
    (jobs,) = read_users_acls_and_quotas(connection.address)["acls"]
    assert [acl["host"] for acl in jobs["acls"]] == ["192.0.2.0/24"]


def test_stored_compaction_in_parts_is_readable(stored, connection):
    assert level_7.read_prices(connection.address) == stored["prices"]


def test_retry_of_a_stored_expired_producer_is_appended_again(stored, connection):
    retry = encode_batch([b"one"], timestamp_ms=0, **stored["expired producer"])
    assert produce_at_leader(connection.address, "retried", 0, retry) == 1


def test_stored_dead_letter_is_written_and_its_record_is_not_delivered_again(connection):
    assert values(connection.address, "dlq.jobs") == []
    level_7.set_config(connection, level_7.TOPIC, "dlq.jobs", {level_7.QUEUE_KEY: "true"})
    wait_for(lambda: level_7.acquire_jobs(connection) == [1], TIMEOUT_SECONDS, "only the pending job")
    wait_for(lambda: values(connection.address, "dlq.jobs") == [b"rejected"], TIMEOUT_SECONDS, "the dead letter")


@pytest.mark.usefixtures("stored")
def test_stored_records_without_timestamps_are_not_dated_again(tmp_path):
    data = tmp_path / "data"
    with serve(data) as server, Connection(server.address, timeout=TIMEOUT_SECONDS) as connection:
        for topic in level_7.UNDATED_TOPICS:
            assert values(server.address, topic)[0] == bytes(level_7.LARGE_BYTES)
        # The retention checks that date these topics also visit the stored ones.
        for topic in ("first", "second"):
            level_7.create_undated_topic(connection, data, topic)
    assert [level_7.dump(data, topic).count("WriteTime") for topic in level_7.UNDATED_TOPICS] == [1, 1]


@pytest.mark.parametrize("release", releases_since("release-0.7"))
def test_stored_vote_is_replayed_from_the_journal(release, tmp_path):
    stored = unpack(DATA_DIR / release / "level-7" / "voter.tar.xz", tmp_path)
    with closing(server_cluster(tmp_path)[stored["voter"]]) as voter:
        state = voter.data / stored["directory"] / "state"
        assert level_7.read_vote(state) < stored["vote"]
        # The other nodes are not running, so no election can produce this vote.
        voter.spawn()
        wait_for(lambda: level_7.read_vote(state) == stored["vote"], TIMEOUT_SECONDS, "the vote in the state file")


@pytest.mark.parametrize("release", releases_since("release-0.8"))
def test_stored_tombstones_expire_without_another_confirmation(release, tmp_path):
    unpack(DATA_DIR / release / "level-8" / "server.tar.xz", tmp_path)
    data, topics = tmp_path / "data", level_8.CONFIRMED_TOPICS
    assert [level_8.count_confirmations(data, topic) for topic in topics] == [1, 1]
    with (
        single_server(data, settings=level_7.FAST_CLEANUP) as server,
        Connection(server.address, timeout=TIMEOUT_SECONDS) as connection,
    ):
        for topic in topics:
            assert level_8.has_tombstone(server.address, topic)
            level_7.set_config(connection, level_7.TOPIC, topic, {"delete.retention.ms": "0"})
        wait_for(
            lambda: not any(level_8.has_tombstone(server.address, topic) for topic in topics),
            TIMEOUT_SECONDS,
            "the removal of the tombstones",
        )
    assert [level_8.count_confirmations(data, topic) for topic in topics] == [1, 1]


@pytest.mark.parametrize("archive", sorted(DATA_DIR.glob("*/labels/server.tar.xz")), ids=lambda path: path.parts[-3])
def test_stored_labels_rebuild_the_metadata(archive, tmp_path):
    expected, data = unpack(archive, tmp_path), tmp_path / "data"
    shutil.rmtree(data / f"{1:032x}-0")
    command(data, "repair", "--accept-loss")
    with serve(data) as server:
        assert [value.decode() for value in values(server.address, "orders")] == expected["orders"]
        assert read_topic_configs(server.address, ["orders"]) == {"orders": expected["configuration"]}


@pytest.mark.parametrize("path", HISTORIES, ids=archive_id)
def test_saved_history_passes_the_checker_and_a_forged_one_fails(path, tmp_path):
    lines = lzma.decompress(path.read_bytes()).decode()
    (tmp_path / "history").write_text(lines)
    verdict = History.load(tmp_path / "history").check()
    assert verdict.events == len(lines.splitlines())

    # Change a fetched record to a value that was never produced. The checker must detect it.
    events = [json.loads(line) for line in lines.splitlines()]
    read = next(event for event in events if event["op"] == "fetch" and (event["result"] or {}).get("records"))
    read["result"]["records"][0][1] = "nobody's"
    forged = History()
    forged.extend(map(json.dumps, events))
    assert not forged.check(raise_on_anomaly=False)
