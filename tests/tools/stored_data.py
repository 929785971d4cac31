"""Generates the stored data with which `test_stored_data.py` checks that later releases can open older formats.

With a release installed, `python -m tests.tools.stored_data NAME` writes the data set `tests/data/NAME`. It
contains one archive for each way to run chronik (in process or as servers) and to stop it (cleanly or killed),
one archive with users, one with schemas, one after an unclean election, one with a journal, four with the formats
of levels 6 to 8, one with topic labels, a backup, a saved history and a snapshot. Add a set whenever a format
changes. Never modify the sets of published releases, because they are the exact output of those.

Each of the four main archives contains the data directories of three nodes, and `expected.json`, which records
what clients read from the cluster before it was stopped.
"""

import argparse
import io
import json
import lzma
import tarfile
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, ConfigSource, NewTopic, ResourceType

import chronik
from chronik import cli
from chronik.testing import Connection, FetchResult, ListOffsetsResult, ProduceResult, encode_batch, wait_for
from tests.support import backups, journals
from tests.support.levels import cluster_level
from tests.support.paths import ROOT
from tests.support.servers import NODES, PEER_SECRET, Server, single_server
from tests.tools.chaos.servers import ProxiedServers
from tests.tools.stored_level_7 import trim_journal, write_single_server, write_voter
from tests.tools.stored_level_8 import write_confirmed_compactions
from tests.tools.stored_schemas import call, read_schemas, write_schemas

PartitionId = tuple[str, int]
"""A topic name and a partition index."""

DATA_DIR = ROOT / "tests" / "data"
ARCHIVES = sorted(DATA_DIR.glob("*/*.tar.xz"))
TIMEOUT_SECONDS = 20.0

GROUP = "accountants"
TRANSACTIONAL_ID = "till"
OPEN_TRANSACTIONAL_ID = "clerk"
COMPRESSIONS = ("none", "gzip", "snappy", "lz4", "zstd")
FOREVER_MS = str(10**15)
# Nothing may expire by age, because the sets are opened years after they were written. Only the compacted topic rolls
# its segments by age.
TOPICS = {
    "orders": (2, {"retention.ms": "-1", "segment.ms": FOREVER_MS, "max.message.bytes": "200000"}),
    "payments": (1, {"retention.ms": "-1", "segment.ms": FOREVER_MS, "message.timestamp.type": "LogAppendTime"}),
    "refunds": (1, {"retention.ms": "-1", "segment.ms": FOREVER_MS}),
    "prices": (
        1,
        {
            "cleanup.policy": "compact",
            "min.cleanable.dirty.ratio": "0",
            "delete.retention.ms": FOREVER_MS,
            "segment.ms": "50",
        },
    ),
}

AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
AUTHORIZER |= {"super.users": "User:ANONYMOUS"}
# A set is written with a short cleanup interval, so that compaction runs immediately. It is opened with a long one, so
# that no cleanup runs during the test: the state of an idempotent producer, for example, expires after a day.
WRITE_CONFIG = AUTHORIZER | {"log.retention.check.interval.ms": "50"}
SLOW_CLEANER = {"log.cleaner.backoff.ms": "600000"}
OPEN_CONFIG = AUTHORIZER | SLOW_CLEANER


@dataclass(frozen=True)
class RunningCluster:
    """Three running nodes: their bootstrap address, each node's pinned address, and a reader for their log output."""

    address: str
    pinned_addresses: Sequence[str]
    logs: Callable[[], str]


def as_running_cluster(running: chronik.Cluster) -> RunningCluster:
    pinned_addresses = [node.pinned_bootstrap_servers for node in running.nodes]
    return RunningCluster(
        running.bootstrap_servers, pinned_addresses, lambda: "\n".join(map(str, chain(*running.logs().values())))
    )


@contextmanager
def run_in_process(
    folder: Path, *, kill: bool = False, config: Mapping[str, str] = OPEN_CONFIG
) -> Iterator[RunningCluster]:
    """Runs a `chronik.Cluster` on the data under `folder`. With `kill`, it ends without a clean shutdown."""
    with chronik.Cluster(len(NODES), data_dir=folder / "data", config=config) as running:
        yield as_running_cluster(running)
        if kill:
            for node in running.nodes:
                node.kill()


@contextmanager
def run_servers(
    folder: Path, *, kill: bool = False, config: Mapping[str, str] = OPEN_CONFIG
) -> Iterator[RunningCluster]:
    """Runs three `chronik-server` processes on the data under `folder`. With `kill`, they end by SIGKILL."""
    running = ProxiedServers(folder, {**config, **PEER_SECRET})

    def has_new_addresses(node: Server) -> bool:
        brokers = metadata.brokers if (metadata := node.metadata()) else ()
        return {broker.node_id: f"{broker.host}:{broker.port}" for broker in brokers} == running.addresses

    try:
        # Until a node has registered, its stored address is advertised, and librdkafka keeps that for a coordinator.
        wait_for(lambda: all(map(has_new_addresses, running.nodes.values())), TIMEOUT_SECONDS, "the new addresses")
        pinned = list(running.pinned_addresses.values())
        yield RunningCluster(
            running.bootstrap_servers, pinned, lambda: "\n".join(node.log() for node in running.nodes.values())
        )
        if not kill:
            assert [running.terminate(id) for id in NODES] == [0] * len(NODES)
    finally:
        running.close()


RUN_MODES: dict[str, Callable[..., AbstractContextManager[RunningCluster]]] = {
    "cluster": run_in_process,
    "servers": run_servers,
}


# Reading a data set.


def archive_id(path: Path) -> str:
    return f"{path.parent.name}-{path.name.partition('.')[0]}"


def unpack(archive: Path, folder: Path) -> dict[str, Any]:
    """Extracts an archive into `folder` and returns the contents of its `expected.json`."""
    with tarfile.open(archive) as tar:
        tar.extractall(folder)
    expected: dict[str, Any] = json.loads((folder / "expected.json").read_text())
    return expected


def read_contents(address: str, partitions: Sequence[PartitionId]) -> dict[str, Any]:
    """Returns the topic configurations, records, end offsets and committed offsets, in JSON-compatible form."""
    return {
        "configuration": read_topic_configs(address, sorted({topic for topic, _ in partitions})),
        "records": _read_records(address, partitions, "read_uncommitted"),
        "committed records": _read_records(address, partitions, "read_committed"),
        "ends": {f"{topic}/{number}": _end_offset(address, topic, number) for topic, number in partitions},
        "group": _committed_offsets(address, partitions),
    }


def read_users_acls_and_quotas(address: str) -> dict[str, Any]:
    """Returns the SCRAM users, ACLs and quotas of a cluster."""
    any_acl = {"resource_type_filter": 1, "pattern_type_filter": 1, "operation": 1, "permission_type": 1}
    unnamed = dict.fromkeys(("resource_name_filter", "principal_filter", "host_filter"))
    with Connection(address, timeout=TIMEOUT_SECONDS) as connection:
        return {
            "users": connection.ask("DescribeUserScramCredentials", 0, users=None)["results"],
            "acls": connection.ask("DescribeAcls", 1, **any_acl, **unnamed)["resources"],
            "quotas": connection.ask("DescribeClientQuotas", 0)["entries"],
        }


def read_topic_configs(address: str, topics: Sequence[str]) -> dict[str, dict[str, str]]:
    """Returns the settings that are set explicitly on each topic."""
    admin = AdminClient({"bootstrap.servers": address})
    described = admin.describe_configs([ConfigResource(ResourceType.TOPIC, topic) for topic in topics])
    topic_source = ConfigSource.DYNAMIC_TOPIC_CONFIG.value
    return {
        resource.name: {
            name: entry.value for name, entry in future.result(TIMEOUT_SECONDS).items() if entry.source == topic_source
        }
        for resource, future in described.items()
    }


def _read_records(address: str, partitions: Sequence[PartitionId], isolation: str) -> dict[str, list[Any]]:
    """Returns the offset, timestamp, key, value and headers of every record, by partition."""
    consumer = _consumer(address, {"isolation.level": isolation, "enable.partition.eof": True, "fetch.wait.max.ms": 10})
    found: dict[str, list[Any]] = {f"{topic}/{number}": [] for topic, number in partitions}
    consumer.assign([TopicPartition(topic, number, 0) for topic, number in partitions])
    to_read = set(found)
    while to_read:
        message = consumer.poll(TIMEOUT_SECONDS)
        assert message is not None, f"timed out reading {to_read} at {address}"
        key = f"{message.topic()}/{message.partition()}"
        if message.error() is None:
            headers = [[name, _text(value)] for name, value in message.headers() or []]
            record = [message.offset(), message.timestamp()[1], _text(message.key()), _text(message.value()), headers]
            found[key].append(record)
        else:
            assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
            to_read.discard(key)
    consumer.close()
    return found


def _text(data: bytes | None) -> str | None:
    return None if data is None else data.decode()


def _end_offset(address: str, topic: str, partition: int) -> int:
    with Connection(address) as connection:
        return retry_until_ok(lambda: connection.list_offsets(topic, partition=partition)).offset


def _committed_offsets(address: str, partitions: Sequence[PartitionId]) -> dict[str, Any]:
    """Returns the committed offsets of `GROUP`, with their metadata."""
    consumer = _consumer(address)
    committed = consumer.committed(
        [TopicPartition(topic, number) for topic, number in partitions], timeout=TIMEOUT_SECONDS
    )
    consumer.close()
    return {f"{key.topic}/{key.partition}": [key.offset, key.metadata] for key in committed}


def _consumer(address: str, settings: dict[str, Any] | None = None) -> Consumer:
    return Consumer({"bootstrap.servers": address, "group.id": GROUP, "enable.auto.commit": False} | (settings or {}))


def retry_until_ok[ResponseT: (FetchResult, ListOffsetsResult, ProduceResult)](
    send: Callable[[], ResponseT],
) -> ResponseT:
    """Repeats a request until its response has no error. Shortly after a start, an election may be in progress."""
    responses: list[ResponseT] = []

    def has_succeeded() -> bool:
        responses.append(send())
        return responses[-1].error_code == 0

    wait_for(has_succeeded, TIMEOUT_SECONDS, "a response without an error")
    return responses[-1]


@contextmanager
def connect_to_leader(address: str, topic: str, partition: int) -> Iterator[Connection]:
    """Waits until the partition has a leader, and yields a connection to it."""
    found: list[str] = []

    def is_leader_known() -> bool:
        with Connection(address) as connection:
            metadata = connection.metadata([topic])
        leaders = {info.leader for known in metadata.topics for info in known.partitions if info.index == partition}
        found[:] = [f"{broker.host}:{broker.port}" for broker in metadata.brokers if broker.node_id in leaders]
        return len(found) == 1

    wait_for(is_leader_known, TIMEOUT_SECONDS, f"a leader of {topic}/{partition}")
    with Connection(found[0]) as connection:
        yield connection


def produce_at_leader(address: str, topic: str, partition: int, batch: bytes) -> int:
    """Sends a batch to the partition's leader, retrying on errors, and returns its base offset."""

    def produce() -> ProduceResult:
        with connect_to_leader(address, topic, partition) as connection:
            return connection.produce(topic, batch=batch, partition=partition)

    return retry_until_ok(produce).base_offset


def compressions(address: str, topic: str) -> set[str]:
    """Returns the compression codecs of the batches that are stored in partition 0 of the topic."""

    def fetch() -> FetchResult:
        with connect_to_leader(address, topic, 0) as connection:
            return connection.fetch(topic)

    data, found = retry_until_ok(fetch).data, set()
    while data:
        length = 12 + int.from_bytes(data[8:12], "big")
        found.add(COMPRESSIONS[data[22] & 7])
        data = data[length:]
    return found


# Writing a data set.


def write_test_data(address: str) -> dict[str, Any]:
    """Writes every kind of data that a cluster stores, and returns what clients must read from it later."""
    admin = AdminClient({"bootstrap.servers": address})
    new_topics = [NewTopic(topic, count, len(NODES), config=config) for topic, (count, config) in TOPICS.items()]
    for future in admin.create_topics(new_topics).values():
        future.result(TIMEOUT_SECONDS)
    for compression in COMPRESSIONS:
        _produce(address, "orders", [f"{compression} {number} ".ljust(200, "-") for number in range(3)], compression)
    last_batch = _produce_idempotently(address)
    _produce_in_transactions(address)
    _produce_compacted(address)
    consumer = _consumer(address)
    offsets = [TopicPartition("orders", 0, 7, "half way"), TopicPartition("payments", 0, 3)]
    consumer.commit(offsets=offsets, asynchronous=False)
    consumer.close()
    _create_user_with_acl_and_quota(address)
    _leave_a_transaction_open(address)
    assert compressions(address, "orders") == set(COMPRESSIONS)
    partitions = [(topic, number) for topic, (count, _) in TOPICS.items() for number in range(count)]
    expected = {"contents": read_contents(address, partitions), "last batch": last_batch}
    return expected | {"access": read_users_acls_and_quotas(address), "level": cluster_level(address)}


def _create_user_with_acl_and_quota(address: str) -> None:
    """Creates a user with an ACL and a quota. They do not restrict unauthenticated clients."""
    user = {"name": "alice", "mechanism": 1, "iterations": 4096, "salt": b"salt", "salted_password": bytes(32)}
    acl = {"resource_type": 2, "resource_name": "orders", "resource_pattern_type": 3}
    acl |= {"principal": "User:alice", "host": "*", "operation": 3, "permission_type": 3}
    quota = {"entity": [{"entity_type": "user", "entity_name": "alice"}]}
    quota["ops"] = [{"key": "producer_byte_rate", "value": 1e6}]
    with Connection(address.partition(",")[0], timeout=TIMEOUT_SECONDS) as connection:
        connection.ask("AlterUserScramCredentials", 0, upsertions=[user])
        connection.ask("CreateAcls", 1, creations=[acl])
        connection.ask("AlterClientQuotas", 0, entries=[quota])
    assert all(read_users_acls_and_quotas(address).values())


def _produce(address: str, topic: str, values: Sequence[str], compression: str) -> None:
    producer = Producer({"bootstrap.servers": address, "compression.type": compression, "linger.ms": 50})
    for number, value in enumerate(values):
        producer.produce(topic, value, f"key {number}", partition=0, headers={"compression": compression})
    assert producer.flush(TIMEOUT_SECONDS) == 0


def _produce_idempotently(address: str) -> dict[str, Any]:
    """Writes two batches as an idempotent producer, and returns the producer fields of the second.

    A test uses them to send that batch again, as a producer does when it has not received the response.
    """
    with connect_to_leader(address, "orders", 1) as connection:
        producer = connection.init_producer_id()
    batch = {"producer_id": producer.producer_id, "producer_epoch": producer.producer_epoch, "base_sequence": 0}
    assert produce_at_leader(address, "orders", 1, encode_batch([b"one", b"two"], **batch)) == 0
    batch["base_sequence"] = 2
    assert produce_at_leader(address, "orders", 1, encode_batch([b"three"], **batch)) == 2
    return batch


def _produce_in_transactions(address: str) -> None:
    """Writes three transactions, of which the second is aborted and the others are committed."""
    producer = Producer({"bootstrap.servers": address, "transactional.id": TRANSACTIONAL_ID})
    producer.init_transactions(TIMEOUT_SECONDS)
    for number, end in enumerate(
        (producer.commit_transaction, producer.abort_transaction, producer.commit_transaction)
    ):
        producer.begin_transaction()
        producer.produce("payments", f"payment {number}", partition=0)
        producer.produce("payments", f"receipt {number}", partition=0)
        assert producer.flush(TIMEOUT_SECONDS) == 0
        end(TIMEOUT_SECONDS)


def _leave_a_transaction_open(address: str) -> None:
    """Starts a transaction. The nodes stop before it times out, and the data is opened long after that."""
    producer = Producer({"bootstrap.servers": address, "transactional.id": OPEN_TRANSACTIONAL_ID})
    producer.init_transactions(TIMEOUT_SECONDS)
    producer.begin_transaction()
    producer.produce("refunds", "not yet", partition=0)
    assert producer.flush(TIMEOUT_SECONDS) == 0
    with connect_to_leader(address, "refunds", 0) as connection:
        assert connection.list_offsets("refunds", isolation=1).offset == 0


def _produce_compacted(address: str) -> None:
    """Writes three values for each of three keys and one tombstone, then waits until they are compacted."""
    producer = Producer({"bootstrap.servers": address})
    for price in range(3):
        for product in ("bread", "milk", "salt"):
            producer.produce("prices", str(price), product, partition=0)
    producer.produce("prices", None, "salt", partition=0)
    assert producer.flush(TIMEOUT_SECONDS) == 0

    def remaining_records() -> list[tuple[str, str | None]]:
        return [
            (key, value)
            for _, _, key, value, _ in _read_records(address, [("prices", 0)], "read_uncommitted")["prices/0"]
        ]

    wait_for(
        lambda: remaining_records() == [("bread", "2"), ("milk", "2"), ("salt", None)],
        TIMEOUT_SECONDS,
        "compaction of prices",
    )


def pack(folder: Path, archive: Path) -> None:
    """Archives the data directories and `expected.json`, without file owners and modification times."""

    def strip_metadata(info: tarfile.TarInfo) -> tarfile.TarInfo:
        info.uid = info.gid = info.mtime = 0
        info.uname = info.gname = ""
        return info

    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for path in sorted([*folder.glob("data*"), folder / "expected.json"]):
            tar.add(path, path.name, filter=strip_metadata)
    archive.write_bytes(lzma.compress(packed.getvalue(), preset=9))


def write_history(path: Path) -> None:
    """Records a client history that includes a leader crash, and saves it compressed."""
    with chronik.Cluster(3) as running:
        with running.history() as history:
            history.wait_for_writes(5)
            running.leader("history").crash()
            history.wait_for_writes(5)
        history.check()
    with tempfile.TemporaryDirectory() as folder:
        history.save(Path(folder) / "history")
        path.write_bytes(lzma.compress((Path(folder) / "history").read_bytes(), preset=9))


SECURED: dict[str, Any] = {
    "security": "SASL_PLAINTEXT",
    "config": {
        "delegation.token.secret.key": "kept",
        "delegation.token.expiry.time.ms": FOREVER_MS,
        "delegation.token.max.lifetime.ms": FOREVER_MS,
    },
}


def write_secured_archive(archive: Path) -> None:
    """Archives the data of a single node with a user, an ACL and a delegation token."""
    acls = [chronik.Acl("alice", "describe", topic="orders")]
    with tempfile.TemporaryDirectory() as folder:
        data = Path(folder) / "data"
        with chronik.Cluster(1, data_dir=data, users={"alice": "secret"}, acls=acls, **SECURED) as running:
            running.create_topic("orders")
            running.create_topic("plans")
            with Connection(running.bootstrap_servers) as connection:
                token = connection.ask("CreateDelegationToken", 1)
        (Path(folder) / "expected.json").write_text(json.dumps({token["token_id"]: token["hmac"].hex()}))
        archive.parent.mkdir()
        pack(Path(folder), archive)


def write_registry_archive(archive: Path) -> None:
    """Archives the data of a single node whose Schema Registry has records of every kind."""
    with tempfile.TemporaryDirectory() as folder:
        with chronik.Cluster(1, data_dir=Path(folder) / "data", schema_registry=True) as running:
            write_schemas(running)
            expected = read_schemas(running)
        (Path(folder) / "expected.json").write_text(json.dumps(expected, indent=1))
        archive.parent.mkdir()
        pack(Path(folder), archive)


def write_election_archive(archive: Path) -> None:
    """Archives three nodes after an unclean election. The node with the old replica has not learned of it."""
    with tempfile.TemporaryDirectory() as folder:
        with chronik.Cluster(len(NODES), data_dir=Path(folder) / "data") as running:
            running.create_topic("orders", replication_factor=2, config={"retention.ms": "-1"})
            running.produce("orders", "before")
            running.leader("orders").kill()
            elect = ["cluster", "elect", "--unclean", "--yes", "-b", running.bootstrap_servers]
            wait_for(lambda: cli.main(elect) == 0, TIMEOUT_SECONDS, "the unclean election")
            running.produce("orders", "after")
        (Path(folder) / "expected.json").write_text(json.dumps({"orders": ["before", "after"]}))
        archive.parent.mkdir()
        pack(Path(folder), archive)


def write_journal_archive(archive: Path) -> None:
    """Archives a single server after a power failure. Its newest records are only in the journal."""
    with tempfile.TemporaryDirectory() as folder:
        data = Path(folder) / "data"
        written = journals.write_and_cut_power(data)
        data.with_suffix(".log").unlink()
        trim_journal(data)
        (Path(folder) / "expected.json").write_text(json.dumps({journals.TOPIC: written}))
        archive.parent.mkdir()
        pack(Path(folder), archive)


def write_level_6_archive(archive: Path) -> None:
    """Archives three nodes with the settings that need level 6, and a partition that an election restarted empty."""
    round_up = {"name": "chronik.replication.factor.round.up", "config_operation": 0, "value": "true"}
    config = {"retention.ms": "-1", "message.format.version": "2.8", "message.downconversion.enable": "false"}
    with tempfile.TemporaryDirectory() as folder:
        with chronik.Cluster(len(NODES), data_dir=Path(folder) / "data", schema_registry=True) as running:
            call(running, "PUT", "/config/loose", {"validateNewSchemas": False})
            with Connection(running.bootstrap_servers.partition(",")[0], timeout=TIMEOUT_SECONDS) as connection:
                brokers = {"resource_type": 4, "resource_name": "", "configs": [round_up]}
                connection.ask("IncrementalAlterConfigs", 1, resources=[brokers])
            running.create_topic("orders", replication_factor=1, config=config)
            running.produce("orders", "given up")
            running.leader("orders").kill()
            elect = ["cluster", "elect", "--unclean", "--allow-empty", "--yes", "-b", running.bootstrap_servers]
            wait_for(lambda: cli.main(elect) == 0, TIMEOUT_SECONDS, "the unclean election")
            running.produce("orders", "after")
        (Path(folder) / "expected.json").write_text(json.dumps({"orders": ["after"], "configuration": config}))
        archive.parent.mkdir()
        pack(Path(folder), archive)


def write_level_7_archives(archives: Path) -> None:
    """Archives a single server with the formats of level 7, and a node of another cluster with a journaled vote."""
    archives.mkdir()
    for name, write in (("server", write_single_server), ("voter", write_voter)):
        with tempfile.TemporaryDirectory() as folder:
            (Path(folder) / "expected.json").write_text(json.dumps(write(Path(folder))))
            pack(Path(folder), archives / f"{name}.tar.xz")


def write_level_8_archive(archive: Path) -> None:
    """Archives a single server with confirmed compactions."""
    with tempfile.TemporaryDirectory() as folder:
        write_confirmed_compactions(Path(folder) / "data")
        (Path(folder) / "expected.json").write_text("{}")
        archive.parent.mkdir()
        pack(Path(folder), archive)


def write_deletion_archive(archive: Path) -> None:
    """Archives three nodes with a re-created topic, and a deletion that the only replica has missed."""
    with tempfile.TemporaryDirectory() as folder:
        with chronik.Cluster(len(NODES), data_dir=Path(folder) / "data") as running:
            for value in ("old", "new"):
                with suppress(chronik.errors.NotFoundError):
                    running.delete_topic("orders")
                running.create_topic("orders", config={"retention.ms": "-1"})
                running.produce("orders", value)
            running.create_topic("pending", replication_factor=1)
            running.produce("pending", "old")
            running.leader("pending").kill()
            with suppress(chronik.errors.KafkaError):
                running.delete_topic("pending")
        (Path(folder) / "expected.json").write_text(json.dumps({"orders": ["new"]}))
        archive.parent.mkdir()
        pack(Path(folder), archive)


def write_label_archive(archive: Path) -> None:
    """Archives a single server with the label of a topic, from which `repair` can rebuild the metadata."""
    config = {"retention.ms": "-1", "segment.ms": FOREVER_MS}
    with tempfile.TemporaryDirectory() as folder:
        data = Path(folder) / "data"
        with single_server(data) as server:
            admin = AdminClient({"bootstrap.servers": server.address})
            admin.create_topics([NewTopic("orders", 1, 1, config=config)])["orders"].result(TIMEOUT_SECONDS)
            produce_at_leader(server.address, "orders", 0, encode_batch([b"labelled"]))
            wait_for(lambda: any(data.glob("*/topic")), TIMEOUT_SECONDS, "the label")
            assert server.terminate() == 0
        (Path(folder) / "expected.json").write_text(json.dumps({"orders": ["labelled"], "configuration": config}))
        archive.parent.mkdir(parents=True)
        pack(Path(folder), archive)


def write_backup(path: Path) -> None:
    """Backs up three running servers, and saves next to the file what clients read from them."""
    with tempfile.TemporaryDirectory() as folder, run_servers(Path(folder), config=WRITE_CONFIG) as opened:
        expected = write_test_data(opened.address)
        backups.command(min(Path(folder).glob("data*/**/node/identity")).parent.parent, "backup", path)
    assert path.read_bytes().startswith(b"chronik backup\0\2")
    path.with_suffix(".json").write_text(json.dumps(expected["contents"]))


def write_snapshot(path: Path) -> None:
    """Saves a cluster snapshot, and next to it a JSON file with what clients read from that cluster."""
    with chronik.Cluster(len(NODES), config=WRITE_CONFIG) as running:
        expected = write_test_data(running.bootstrap_servers)
        running.snapshot().save(path)
    path.with_suffix(".json").write_text(json.dumps(expected))


def main(name: str) -> None:
    """Writes a complete data set to `tests/data/NAME`."""
    set_dir = DATA_DIR / name
    set_dir.mkdir(parents=True)
    for mode, run in RUN_MODES.items():
        for end in ("stopped", "killed"):
            with tempfile.TemporaryDirectory() as folder:
                with run(Path(folder), kill=end == "killed", config=WRITE_CONFIG) as opened:
                    expected = write_test_data(opened.address)
                (Path(folder) / "expected.json").write_text(json.dumps(expected, indent=1))
                pack(Path(folder), set_dir / f"{mode}-{end}.tar.xz")
    write_history(set_dir / "history.jsonl.xz")
    write_secured_archive(set_dir / "secured" / "cluster.tar.xz")
    write_registry_archive(set_dir / "registry" / "cluster.tar.xz")
    write_election_archive(set_dir / "election" / "cluster.tar.xz")
    write_journal_archive(set_dir / "journal" / "server.tar.xz")
    write_level_6_archive(set_dir / "level-6" / "cluster.tar.xz")
    write_level_7_archives(set_dir / "level-7")
    write_level_8_archive(set_dir / "level-8" / "server.tar.xz")
    write_deletion_archive(set_dir / "deletions" / "cluster.tar.xz")
    write_label_archive(set_dir / "labels" / "server.tar.xz")
    write_backup(set_dir / "running-cluster.backup")
    write_snapshot(set_dir / "snapshot.chronik")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="python -m tests.tools.stored_data", description="Writes a new data set.")
    parser.add_argument("name", help="the folder to create under tests/data, such as release-0.2")
    main(parser.parse_args().name)
