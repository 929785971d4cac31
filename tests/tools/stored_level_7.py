"""Writes data directories with the formats of cluster level 7; see `stored_data`.

Each `write_` function checks that its formats are in the files, and returns the content of `expected.json`.
Writing needs Linux with user namespaces, because a compaction runs in parts only on a nearly full volume.
"""

import shutil
import struct
from pathlib import Path
from typing import Any

from chronik.testing import Connection, encode_batch, wait_for
from tests.support import journals
from tests.support.backups import TIMEOUT, command, values
from tests.support.group_requests import join
from tests.support.servers import SERVER, UNRESTRICTED_ACLS, server_cluster, single_server

FAST_CLEANUP = {"log.retention.check.interval.ms": 50, "log.cleaner.backoff.ms": 50}
SETTINGS = UNRESTRICTED_ACLS | FAST_CLEANUP | {"producer.id.expiration.ms": 100}
# Only the first server has these. The restored one adopts them from the metadata snapshot.
ADOPTED = {"num.partitions": 3, "offsets.topic.num.partitions": 1, "share.coordinator.state.topic.num.partitions": 1}
TOPIC_CONFIG = {"retention.ms": "-1", "segment.ms": str(10**15), "segment.bytes": str(1 << 20)}
# A segment holds only one record of this size.
LARGE_BYTES = 600_000
UNDATED_TOPICS = ("dated-in-log", "dated-in-snapshot")
QUEUE_KEY = "errors.deadletterqueue.group.enable"
TOPIC, GROUP = 2, 32
REJECT = 3


def dump(data: Path, topic: str, *options: str) -> str:
    return command(data, "dump", "--topic", topic, *(options or ["--batches"]))


def set_config(connection: Connection, resource_type: int, name: str, config: dict[str, str]) -> None:
    configs = [{"name": key, "config_operation": 0, "value": value} for key, value in config.items()]
    resource = {"resource_type": resource_type, "resource_name": name, "configs": configs}
    (response,) = connection.ask("IncrementalAlterConfigs", 1, resources=[resource])["responses"]
    assert response["error_code"] == 0, response


def read_prices(address: str) -> list[str]:
    return [value.decode().rstrip() for value in values(address, "prices")]


def create_undated_topic(connection: Connection, data: Path, topic: str) -> None:
    """Creates a topic with a record that has no timestamp, and waits until the leader has dated it."""
    connection.create_topic(topic, config=TOPIC_CONFIG)
    assert connection.produce(topic, batch=encode_batch([bytes(LARGE_BYTES)], timestamp_ms=-1)).error_code == 0
    wait_for(lambda: "WriteTime" in dump(data, topic), TIMEOUT, "control entry 5")


def share_request(connection: Connection, api: str, epoch: int, *batches: object, **fields: object) -> Any:
    """Sends a request of the share group `workers` for the topic `jobs`, and returns the partition's responses."""
    (topic,) = connection.ask("Metadata", 12, topics=[{"name": "jobs"}])["topics"]
    topics = [{"topic_id": topic["topic_id"], "partitions": [{"acknowledgement_batches": list(batches)}]}]
    session = {"group_id": "workers", "member_id": "m" * 22, "share_session_epoch": epoch}
    responses = connection.ask(api, 1, topics=topics, **session, **fields)["responses"]
    return [partition for response in responses for partition in response["partitions"]]


def acquire_jobs(connection: Connection) -> list[int]:
    """Opens a share session, and returns the offsets that it acquires."""
    partitions = share_request(connection, "ShareFetch", 0, max_wait_ms=500, min_bytes=1, max_records=9, batch_size=9)
    runs = [run for partition in partitions for run in partition["acquired_records"]]
    return [offset for run in runs for offset in range(run["first_offset"], run["last_offset"] + 1)]


def read_vote(state: Path) -> list[int]:
    """Returns the term and the vote in the newer slot of a state file."""
    content = state.read_bytes()
    return list(max(struct.unpack_from(">8xQQQ", content, slot) for slot in (0, 512))[1:])


def write_single_server(folder: Path) -> dict[str, Any]:
    """Restores a backup, which stores the metadata as a snapshot. Then adds the other formats, and kills the server."""
    data, backup = folder / "data", folder / "backup"
    prices = _back_up_after_a_compaction_in_parts(backup)
    command(data, "restore", backup)
    with (
        single_server(data, "--durability=os", settings=SETTINGS) as server,
        Connection(server.address, timeout=TIMEOUT) as connection,
    ):
        _date_records(connection, data)
        producer = _expire_a_producer(connection, data)
        _reject_a_job(connection, data)
        _create_acl_for_an_address_range(connection)
    server.log_file.unlink()
    assert (data / "node" / "page-cache").exists()
    assert "DeclarePolicy" in dump(data, "__meta", "--records"), "no metadata command 31"
    # The metadata follows 19 bytes of replica state and its own length, which takes two.
    assert [state[21] for state in snapshot_states(data, f"{1:032}-0")] == [12], "no metadata snapshot of version 12"
    assert 2 in [path.read_bytes()[15] for path in data.glob("*/compacted")], "no manifest of version 2"
    return {"prices": prices, "expired producer": producer}


def write_voter(folder: Path) -> dict[str, Any]:
    """Writes one node of three after a power failure. Its latest vote is only in the journal.

    A single server cannot provide this, because the first vote of a replica is never journaled.
    """
    with server_cluster(folder / "cluster") as servers:
        with Connection(servers[1].address, timeout=TIMEOUT) as connection:
            connection.create_topic(journals.TOPIC, replication_factor=3, config=TOPIC_CONFIG)
        servers.wait_until_healthy([journals.TOPIC])
        leader = servers.leader(journals.TOPIC)
        voter = min(set(servers) - {leader})
        data = servers[voter].data
        with Connection(servers[leader].address, timeout=TIMEOUT) as connection:

            def has_journal() -> bool:
                journals.produce(connection, [], 100)
                return (data / "node" / "journal").exists()

            wait_for(has_journal, TIMEOUT, "a journal")
        (state,) = (path.with_name("state") for path in data.glob("*/*.log") if b"order-0" in path.read_bytes())
        before = state.read_bytes()
        servers[leader].kill()
        wait_for(lambda: servers.leader(journals.TOPIC) not in (leader, -1), TIMEOUT, "a new leader")
    term, vote = read_vote(state)
    state.write_bytes(before)
    directory, journal = state.parent.name, trim_journal(data)
    payloads = b"".join(journal[sector + 14 : sector + 512] for sector in range(0, len(journal), 512))
    record = struct.pack(f">BHQI{len(directory)}sQ", 3, len(directory), term, 8, directory.encode(), vote)
    assert record in payloads, "no vote in the journal"
    shutil.move(data, folder)
    return {"voter": voter, "directory": directory, "vote": [term, vote]}


def trim_journal(data: Path) -> bytes:
    """Zeroes the unused sectors, whose checksums would not compress, and returns the others."""
    journal = data / "node" / "journal"
    content = journal.read_bytes()
    used = content[: journals.USED_BYTES_MAX]
    journal.write_bytes(used.ljust(len(content), b"\0"))
    return used


def _back_up_after_a_compaction_in_parts(backup: Path) -> list[str]:
    """Returns the values that the compaction retained. The node's disk reserve takes 64 MiB of its volume."""
    volume = backup.with_name("volume")
    volume.mkdir()
    mount = 'mount -t tmpfs -o size=73m none "$0" && exec "$@"'
    program = ["unshare", "--user", "--map-root-user", "--mount", "sh", "-c", mount, str(volume), str(SERVER)]
    with (
        single_server(volume, settings=SETTINGS | ADOPTED, program=program) as server,
        Connection(server.address, timeout=TIMEOUT) as connection,
    ):
        connection.create_topic("prices", config=TOPIC_CONFIG)
        prices = ["a=1", "b=1", "c=1", "d=1", "e=1", "f=1", "a=2", "g=1"]
        for price in prices:
            batch = encode_batch([price.encode().ljust(LARGE_BYTES)], key=price[0].encode())
            assert connection.produce("prices", batch=batch).error_code == 0
        set_config(connection, TOPIC, "prices", {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"})
        wait_for(lambda: read_prices(server.address) == prices[1:], TIMEOUT, "compaction of prices")
        command(Path(f"/proc/{server.process.pid}/root{volume}"), "backup", backup)
    return prices[1:]


def _date_records(connection: Connection, data: Path) -> None:
    for topic in UNDATED_TOPICS:
        create_undated_topic(connection, data, topic)
    # This record closes the first segment, at whose end the replica takes a snapshot.
    assert connection.produce("dated-in-snapshot", [bytes(LARGE_BYTES)]).error_code == 0
    wait_for(lambda: any(state[0] == 5 for state in snapshot_states(data, "*")), TIMEOUT, "replica snapshot version 5")


def _expire_a_producer(connection: Connection, data: Path) -> dict[str, Any]:
    connection.create_topic("retried", config=TOPIC_CONFIG)
    identity = connection.init_producer_id()
    producer: dict[str, Any] = {"producer_id": identity.producer_id, "producer_epoch": 0, "base_sequence": 0}
    assert connection.produce("retried", batch=encode_batch([b"one"], **producer)).error_code == 0
    wait_for(lambda: "ExpireProducers" in dump(data, "retried"), TIMEOUT, "control entry 6")
    return producer


def _reject_a_job(connection: Connection, data: Path) -> None:
    """Rejects the first of two records. Its dead letter must wait, because the queue has been disabled."""
    connection.create_topic("jobs", config=TOPIC_CONFIG)
    connection.create_topic("dlq.jobs", config=TOPIC_CONFIG | {QUEUE_KEY: "true"})
    queue = {"errors.deadletterqueue.topic.name": "dlq.jobs", "errors.deadletterqueue.copy.record.enable": "true"}
    set_config(connection, GROUP, "workers", queue | {"share.auto.offset.reset": "earliest"})
    set_config(connection, TOPIC, "dlq.jobs", {QUEUE_KEY: "false"})
    assert connection.produce("jobs", [b"rejected", b"pending"]).error_code == 0
    wait_for(lambda: connection.ask("FindCoordinator", 2, key="workers")["error_code"] == 0, TIMEOUT, "a coordinator")
    heartbeat = join(connection, "share", "workers", "jobs")
    wait_for(lambda: heartbeat() == 0 and acquire_jobs(connection) == [0, 1], TIMEOUT, "both jobs")
    share_request(
        connection, "ShareAcknowledge", 1, {"first_offset": 0, "last_offset": 0, "acknowledge_types": [REJECT]}
    )
    wait_for(
        lambda: "Archiving" in dump(data, "__share_group_state", "--records", "--full"), TIMEOUT, "delivery state 3"
    )


def _create_acl_for_an_address_range(connection: Connection) -> None:
    acl = {"resource_type": TOPIC, "resource_name": "jobs", "resource_pattern_type": 3}
    acl |= {"principal": "User:alice", "host": "192.0.2.0/24", "operation": 3, "permission_type": 3}
    assert connection.ask("CreateAcls", 1, creations=[acl])["results"][0]["error_code"] == 0


def snapshot_states(data: Path, directories: str) -> list[bytes]:
    """Returns the replica state of each snapshot file. It follows a header of 68 bytes and the Raft membership."""
    files = [path.read_bytes() for path in data.glob(f"{directories}/snapshot-*.bin")]
    return [file[68 + struct.unpack_from(">Q", file, 44)[0] :] for file in files]
