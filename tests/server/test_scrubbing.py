"""Scrubbing of real files: corruption is repaired without a read or a restart, and intact logs raise no alarm."""

import os
from pathlib import Path

import chronik
from chronik.testing import Connection, encode_batch, fetch_at, wait_for
from tests.support.applications import SECONDS, produce
from tests.support.tiers import slow
from tests.support.web import WebClient

CONTINUOUSLY = {"chronik.scrub.interval.ms": 10, "chronik.scrub.bytes.per.second": 1 << 30}
VALUE = b"a value that occurs in one file"


def write_and_corrupt(cluster: chronik.Cluster, node: chronik.Node, data_dir: Path) -> Path:
    produce("confluent-kafka", cluster.bootstrap_servers, "orders", [(b"key", VALUE)])
    wait_for(lambda: fetch_at(node, "orders").values == [VALUE], SECONDS)
    (segment,) = (path for path in data_dir.glob(f"node-{node.id}/*/*.log") if has_value(path))
    overwrite_value(segment)
    return segment


def has_value(segment: Path) -> bool:
    try:
        return VALUE in segment.read_bytes()
    except FileNotFoundError:  # the node has just deleted a segment without records
        return False


def overwrite_value(segment: Path) -> None:
    with segment.open("r+b") as file:
        file.seek(segment.read_bytes().index(VALUE))
        file.write(b"#")


def scrub_metric(cluster: chronik.Cluster, name: str) -> float:
    return WebClient(cluster.http_url).scrape().sum(f"chronik_scrub_{name}")


def test_one_of_two_replicas_is_repaired_from_the_other(tmp_path: Path):
    with chronik.Cluster(3, data_dir=tmp_path, http=True, config=CONTINUOUSLY) as cluster:
        cluster.create_topic("orders", replication_factor=2)
        (victim,) = cluster.followers("orders")
        segment = write_and_corrupt(cluster, victim, tmp_path)
        wait_for(lambda: scrub_metric(cluster, "repaired_files_total") == 1, SECONDS)
        assert VALUE in segment.read_bytes()
        assert victim.stats()["replicas_stopped"] == 0


def test_a_compacted_file_is_repaired_without_changing_a_hard_linked_copy(tmp_path: Path):
    with chronik.Cluster(2, data_dir=tmp_path / "data", http=True, config=CONTINUOUSLY) as cluster:
        cluster.create_topic("orders", config={"cleanup.policy": "compact"})
        for key, value in [(b"a", b"old"), (b"a", b"new"), (b"b", VALUE), (b"c", b"last")]:
            cluster.produce("orders", value, key=key)
        cluster.compact("orders")
        (file,) = tmp_path.glob("data/node-2/*/compacted-*.log")
        intact = file.read_bytes()
        os.link(file, tmp_path / "copy")
        overwrite_value(file)
        wait_for(lambda: scrub_metric(cluster, "repaired_files_total") == 1, SECONDS)
        assert file.read_bytes() == intact != (tmp_path / "copy").read_bytes()


def test_the_loss_can_be_accepted_in_a_segment_that_a_start_does_not_read(tmp_path: Path):
    with chronik.Cluster(1, data_dir=tmp_path, http=True, config=CONTINUOUSLY) as cluster:
        (node,) = cluster.nodes
        cluster.create_topic("orders", config={"internal.segment.bytes": 100})
        write_and_corrupt(cluster, node, tmp_path)
        for value in (b"second", b"third"):
            cluster.produce("orders", value)
        wait_for(lambda: any("`chronik-server repair`" in str(line) for line in node.logs()), SECONDS)
        node.stop()
        (tmp_path / "node-1" / "node" / "accept-data-loss").touch()
        node.restart()
        assert [record.value for record in cluster.records("orders")] == [b"second", b"third"]


def test_a_single_replica_recovers_when_the_corrupt_records_are_deleted(tmp_path: Path):
    with chronik.Cluster(1, data_dir=tmp_path, http=True, config=CONTINUOUSLY) as cluster:
        (node,) = cluster.nodes
        cluster.create_topic("orders")
        write_and_corrupt(cluster, node, tmp_path)
        wait_for(lambda: scrub_metric(cluster, "corrupt_replicas") == 1, SECONDS)
        with Connection(cluster.bootstrap_servers) as connection:
            topic = {"name": "orders", "partitions": [{"partition_index": 0, "offset": 1}]}
            connection.ask("DeleteRecords", 1, timeout_ms=30_000, topics=[topic])
            wait_for(lambda: scrub_metric(cluster, "corrupt_replicas") == 0, SECONDS)
            assert connection.produce("orders", [b"next"]).error_code == 0
        node.stop()
        node.restart()
        wait_for(lambda: fetch_at(node, "orders", 1).values == [b"next"], SECONDS)


@slow("waits for 30 scrubbing passes")
def test_appends_retention_and_compaction_raise_no_alarm(tmp_path: Path):
    config = CONTINUOUSLY | {"log.cleaner.backoff.ms": 10, "log.retention.check.interval.ms": 20}
    topics = {
        "expiring": {"retention.bytes": 4_000},
        "compacted": {"cleanup.policy": "compact,delete", "min.cleanable.dirty.ratio": 0, "retention.bytes": 20_000},
    }
    with chronik.Cluster(1, data_dir=tmp_path, http=True, config=config) as cluster:
        for name, settings in topics.items():
            cluster.create_topic(name, config=settings | {"internal.segment.bytes": 2_000})
        with Connection(cluster.bootstrap_servers) as connection:

            def write_until_scrubbed() -> bool:
                for name in list(topics) * 10:
                    assert connection.produce(name, batch=encode_batch([bytes(500)], key=os.urandom(1))).error_code == 0
                return cluster.stats()["compactions"] >= 10 and scrub_metric(cluster, "passes_total") >= 30

            wait_for(write_until_scrubbed, 2 * SECONDS)
        assert scrub_metric(cluster, "read_bytes_total") > 0
        assert (scrub_metric(cluster, "corrupt_files_total"), scrub_metric(cluster, "errors_total")) == (0, 0)
