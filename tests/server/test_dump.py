"""`chronik-server dump` on the data directory of a running node, a stopped node, a corrupt log and earlier releases."""

import subprocess
from pathlib import Path

import pytest
from confluent_kafka import Producer
from kafka import KafkaConsumer, KafkaProducer, TopicPartition
from kafka.structs import OffsetAndMetadata

import chronik
from tests.support.servers import ENVIRONMENT, SERVER, single_server
from tests.support.tiers import with_slow
from tests.tools.stored_data import ARCHIVES, archive_id, unpack

CUSTOMERS = ["Ada", "Grace", "Zoë"]


def dump(*arguments: str | Path, code: int = 0) -> str:
    result = subprocess.run(
        [SERVER, "dump", *arguments], env=ENVIRONMENT, capture_output=True, encoding="utf-8", timeout=60, check=False
    )
    assert result.returncode == code, result.stdout + result.stderr
    return result.stdout if code in (0, 1) else result.stderr


def partition_offsets(text: str) -> dict[tuple[str, int], tuple[int, int]]:
    """Parses the partition table into the start offset and end offset of each partition."""
    listed = [line.split() for line in text.splitlines()]
    return {
        (words[0], int(words[1])): (int(words[2]), int(words[3]))
        for words in listed[3:]
        if len(words) > 9 and words[1].isdigit()
    }


def read_files(folder: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def test_a_json_dump_loads_the_records_that_a_consumer_would_receive(tmp_path, chronik_cluster):
    with chronik.Cluster(1, data_dir=tmp_path / "data") as source:
        source.produce("orders", 'a "quoted"\nline', key="é", headers=[("id", b"\xff"), ("id", None)])
        source.produce("orders", None, key=b"\x00\xfe")
        producer = Producer({"bootstrap.servers": source.bootstrap_servers, "transactional.id": "shop"})
        producer.init_transactions()
        for value in ("aborted", "committed", "aborted", "open"):
            producer.begin_transaction()
            producer.produce("orders", value)
            assert producer.flush(30) == 0
            {"aborted": producer.abort_transaction, "committed": producer.commit_transaction}.get(value, list)()
        written = source.records("orders")
        (directory,) = (path for path in (tmp_path / "data").iterdir() if path.is_dir())
        (tmp_path / "dump.json").write_text(dump(directory, "--records", "--json"), encoding="utf-8")
        assert len(dump(directory, "--json", "--from", "1", "--limit", "1").splitlines()) == 1
        producer.abort_transaction()

    assert chronik_cluster.load("copy", tmp_path / "dump.json") == 3
    for loaded, record in zip(chronik_cluster.records("copy"), written, strict=True):
        assert (loaded.key, loaded.value, loaded.headers) == (record.key, record.value, record.headers)
        assert loaded.timestamp_ms == record.timestamp_ms


def test_dump_reads_running_and_stopped_nodes_and_reports_corruption(tmp_path):
    data = tmp_path / "data"
    with single_server(data) as server:
        producer = KafkaProducer(bootstrap_servers=server.address, compression_type="gzip", linger_ms=100)
        for customer in CUSTOMERS:
            producer.send("orders", f'{{"customer": "{customer}"}}'.encode(), b"order", headers=[("shop", b"north")])
        producer.close()
        consumer = KafkaConsumer(bootstrap_servers=server.address, group_id="accountants", enable_auto_commit=False)
        consumer.commit({TopicPartition("orders", 0): OffsetAndMetadata(2, "half way", -1)})
        consumer.close()

        text = dump(data)
        assert text.startswith("node 1 of cluster ")
        assert partition_offsets(text)["orders", 0] == (0, 3)
        while_running = dump(data, "--topic", "orders", "--records")
        assert "codec gzip" in while_running
        for offset, customer in enumerate(CUSTOMERS):
            (line,) = (line for line in while_running.splitlines() if customer in line)
            assert line.split()[0] == str(offset)
            assert rf'key "order"  value "{{\"customer\": \"{customer}\"}}"  header "shop" "north"' in line
        assert '"accountants"' in dump(data, "--topic", "__consumer_offsets", "--records")
        assert 'name: "orders"' in dump(data, "--topic", "__meta", "--records", "--full")
        assert server.terminate() == 0

    before = read_files(data)
    assert partition_offsets(dump(data))["orders", 0] == (0, 3)
    after = dump(data, "--topic", "orders", "--records", "--from", "1", "--limit", "1")
    assert [customer in after for customer in CUSTOMERS] == [False, True, False]
    assert read_files(data) == before

    (directory,) = (line.split()[-1] for line in dump(data).splitlines() if line.startswith("orders "))
    (segment,) = (data / directory).glob("*.log")
    corrupt = bytearray(before[segment])
    corrupt[-1] ^= 1
    segment.write_bytes(corrupt)
    text = dump(data, code=1)
    assert f"{directory}/{segment.name} is corrupt at byte " in text
    assert ("__consumer_offsets", 0) in partition_offsets(text)


def test_dump_rejects_a_folder_that_is_not_a_data_directory_with_a_hint(tmp_path):
    assert "is not a data directory" in dump(tmp_path, code=2)
    assert "--data-dir" in dump(tmp_path, code=2)


@pytest.mark.parametrize("archive", with_slow(ARCHIVES, ARCHIVES[1:], "six commands per archive"), ids=archive_id)
def test_dump_reads_data_of_earlier_releases(archive, tmp_path):
    contents = unpack(archive, tmp_path)["contents"]
    nodes = [identity.parent.parent for identity in tmp_path.rglob("node/identity")]
    assert len(nodes) == 3
    listed = [partition_offsets(dump(data)) for data in nodes]
    for partition_key, end in contents["ends"].items():
        topic, _, number = partition_key.partition("/")
        assert max(node[topic, int(number)][1] for node in listed) >= end
    for data in nodes:
        text = dump(data, "--topic", "payments", "--records")
        assert [record[3] in text for record in contents["records"]["payments/0"]].count(False) == 0
