"""`/metrics`, and progress reporting for background tasks in the metrics, the HTTP API, the CLI and the log."""

import fcntl
import os
import re
import signal
import socket
import sys
from contextlib import closing, contextmanager

import pytest
from confluent_kafka import Producer, ShareConsumer

import chronik
from chronik import cli
from chronik.testing import Connection, encode_batch, wait_for
from tests.support.group_requests import join
from tests.support.levels import LATEST_LEVEL
from tests.support.paths import ROOT
from tests.support.polling import poll_slowly
from tests.support.ports import free_ports, is_listening
from tests.support.servers import single_server
from tests.support.tiers import slow
from tests.support.web import WebClient

GROUP = 'a "quoted"\\\nname'
NOT_LEADER_OR_FOLLOWER, COORDINATOR_LOAD_IN_PROGRESS = 6, 14


def commit(cluster, group, topic, offsets):
    partitions = [{"partition_index": index, "committed_offset": offset} for index, offset in enumerate(offsets)]
    with Connection(cluster.node(1).pinned_bootstrap_servers) as connection:

        def is_committed():
            connection.ask("FindCoordinator", 1, key=group)
            response = connection.ask(
                "OffsetCommit", 8, group_id=group, topics=[{"name": topic, "partitions": partitions}]
            )
            return response["topics"][0]["partitions"][0]["error_code"] == 0

        wait_for(is_committed, 30)


def topic_traffic(scrape, topic):
    names = ("records_in", "bytes_in", "records_out", "bytes_out")
    return [scrape.sum(f"chronik_topic_{name}_total", topic=topic) for name in names]


def test_control_characters_in_a_name_are_escaped():
    labels = {"red\x1b[31m": r"red\u001b[31m", r"red\u001b[31m": r"red\u005cu001b[31m", "\r\x9b": r"\u000d\u009b"}
    with chronik.Cluster(1, http=True) as cluster:
        cluster.create_topic("orders")
        for group in labels:
            commit(cluster, group, "orders", [0])
        web = WebClient(cluster.http_url)
        wait_for(lambda: len(web.scrape().values("chronik_group_lag_records")) == len(labels), 30)
        found = web.scrape()
        assert web.request("/metrics")[2].replace("\n", "").isprintable()
    assert [found.values("chronik_group_lag_records", consumergroup=label) for label in labels.values()] == [[0]] * 3


def test_metrics_count_client_activity_once_and_are_all_documented(tmp_path):
    batch = encode_batch([b"v"] * 10)
    tls = {"listeners": "SSL://127.0.0.1:0"}
    ports = {"http": True, "schema_registry": True}
    with chronik.Cluster(3, **ports, data_dir=tmp_path, security="PLAINTEXT", config=tls) as cluster:
        assert WebClient(cluster.node(2).schema_registry_url).status("/schemas/ids/1") == 404
        cluster.create_topic("orders")
        follower = cluster.followers("orders")[0]
        with Connection(follower.pinned_bootstrap_servers) as connection:
            connection.produce("orders", batch=batch)
            connection.fetch("orders")
            connection.fetch("orders", 99)
        commit(cluster, GROUP, "orders", [4])
        web = WebClient(cluster.http_url)
        wait_for(lambda: web.scrape().values("chronik_group_lag_records", consumergroup=GROUP) == [6], 30)
        found = web.scrape()
    throughput = [
        found.sum(f"kafka_server_brokertopicmetrics_{name}_total") for name in ("messagesin", "bytesin", "bytesout")
    ]
    assert throughput == [10, len(batch), len(batch)]
    assert topic_traffic(found, "orders") == [10, len(batch), 10, len(batch)]
    assert found.values("kafka_network_requestmetrics_requests_total", request="Produce") == [1]
    assert found.values("kafka_network_requestmetrics_requests_total", request="ListGroups") == []
    assert found.values("chronik_request_duration_seconds_bucket", request="Fetch", le="+Inf") == [2]
    assert found.values("chronik_request_errors_total", error="OFFSET_OUT_OF_RANGE", node_id=follower.id) == [1]
    assert found.values("kafka_consumergroup_lag", consumergroup=GROUP, topic="orders", partition=0) == [6]
    assert found.values("chronik_schema_registry_request_duration_seconds_count", method="GET", node_id=2) == [1]
    assert found.values("chronik_schema_registry_errors_total", error_code=40403) == [1]
    assert found.values("kafka_topic_partition_current_offset", topic="orders") == [10]
    assert found.sum("kafka_controller_kafkacontroller_activecontrollercount") == 1
    for name in ("read_gate_wait_seconds_sum", "disk_sync_seconds_sum", "disk_free_bytes", "raft_elections_won_total"):
        assert found.sum(f"chronik_{name}") > 0
    assert found.sum("chronik_shard_longest_turn_seconds", shard=0) > 0
    assert found.values("chronik_cluster_level") == found.values("chronik_max_supported_level") == [LATEST_LEVEL] * 3
    served = {family.name + "_total" * (family.type == "counter") for family in found.families}
    assert served == set(re.findall(r"`((?:kafka|chronik)_\w+)`", (ROOT / "docs" / "reference/metrics.md").read_text()))


@slow("creates more partitions than the series limit")
def test_series_are_bounded_and_a_scrape_wakes_no_partition():
    with chronik.Cluster(1, http=True) as cluster:
        cluster.create_topic("wide", 1100)
        commit(cluster, "readers", "wide", [0] * 1100)
        web = WebClient(cluster.http_url)
        poll_slowly(lambda: web.scrape().sum("chronik_raft_groups_awake") < 10, 30)
        wakes = cluster.stats()["group_wakes"]
        found = web.scrape()
        assert cluster.stats()["group_wakes"] < wakes + 10
    assert (len(found.values("kafka_log_log_size")), len(found.values("kafka_consumergroup_lag"))) == (500, 1000)
    assert found.values("chronik_series_left_out", of="offsets") == [100]
    assert found.sum("chronik_series_left_out", of="partitions") >= 600


@slow("creates more groups and partitions than the series limits")
def test_groups_with_members_and_partitions_with_open_transactions_keep_their_series():
    with chronik.Cluster(1, http=True) as cluster, Connection(cluster.bootstrap_servers) as connection:
        cluster.create_topic("archive", 500)
        cluster.create_topic("orders")
        commit(cluster, "live", "orders", [0])
        offsets = [{"name": "orders", "partitions": [{"partition_index": 0}]}]
        for number in range(1000):
            connection.ask("OffsetCommit", 8, group_id=f"abandoned-{number}", topics=offsets)
        join(connection, "classic", "live", "orders")
        producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "transactional.id": "billing"})
        producer.init_transactions(30)
        producer.begin_transaction()
        producer.produce("orders", b"open")
        assert producer.flush(30) == 0
        found = WebClient(cluster.http_url).scrape()
        del producer
    assert found.values("kafka_consumergroup_lag", consumergroup="live") == [1]
    assert found.values("kafka_cluster_partition_laststableoffsetlag", topic="orders") == [1]
    assert found.values("chronik_series_left_out", of="groups") == [1]


def test_topic_series_are_bounded_and_end_with_their_topic():
    with chronik.Cluster(1, http=True) as cluster, Connection(cluster.bootstrap_servers) as connection:
        web = WebClient(cluster.http_url)
        cluster.create_topic("orders")
        connection.produce("orders", [b"old"])
        connection.ask("DeleteTopics", 4, topic_names=["orders"], timeout_ms=30_000)
        assert web.scrape().values("chronik_topic_records_in_total") == []
        cluster.create_topic("orders")
        assert web.scrape().values("chronik_topic_records_in_total") == [0]
        connection.produce("orders", [b"new"])
        idle = [{"name": f"idle-{number}", "num_partitions": 1, "replication_factor": 1} for number in range(1000)]
        connection.ask("CreateTopics", 5, topics=idle, timeout_ms=30_000)
        found = web.scrape()
    assert sorted(found.values("chronik_topic_records_in_total")) == [0] * 999 + [1]
    assert found.values("chronik_series_left_out", of="topics") == [1]


def test_topic_traffic_includes_share_consumers():
    with chronik.Cluster(1, http=True) as cluster, Connection(cluster.bootstrap_servers) as connection:
        cluster.create_topic("jobs")
        with closing(ShareConsumer({"bootstrap.servers": cluster.bootstrap_servers, "group.id": "workers"})) as worker:
            worker.subscribe(["jobs"])
            wait_for(lambda: connection.produce("jobs", [b"job"]).error_code == 0 and len(worker.poll(0.2)) > 0, 30)
        assert all(topic_traffic(WebClient(cluster.http_url).scrape(), "jobs"))


def test_an_open_transaction_holds_back_the_last_stable_offset():
    with chronik.Cluster(3, http=True, config={"transaction.state.log.num.partitions": 1}) as cluster:

        def gauges():
            found = WebClient(cluster.http_url).scrape()
            return (
                found.sum("chronik_open_transactions"),
                found.sum("chronik_partition_open_transactions", topic="orders"),
                found.sum("chronik_partition_last_stable_offset", topic="orders"),
                found.sum("kafka_cluster_partition_laststableoffsetlag", topic="orders"),
            )

        cluster.create_topic("orders")
        producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "transactional.id": "billing"})
        producer.init_transactions(30)
        producer.begin_transaction()
        for value in (b"first", b"second"):
            producer.produce("orders", value)
        wait_for(lambda: gauges() == (1, 1, 0, 2), 30)
        producer.commit_transaction(30)
        wait_for(lambda: gauges() == (0, 0, 3, 0), 30)
        del producer


def test_a_lost_disk_shows_in_minimum_isr_leader_imbalance_and_votes():
    with chronik.Cluster(3, http=True) as cluster, Connection(cluster.node(1).bootstrap_servers) as connection:
        web = WebClient(cluster.http_url)

        def at_and_under_minimum():
            found = web.scrape()
            return [found.sum(f"kafka_server_replicamanager_{name}minisrpartitioncount") for name in ("at", "under")]

        def imbalance():
            return web.scrape().values("kafka_controller_kafkacontroller_preferredreplicaimbalancecount")

        for minimum in "123":
            topic = {"name": f"needs-{minimum}", "num_partitions": -1, "replication_factor": -1}
            topic["assignments"] = [{"partition_index": 0, "broker_ids": [3, 1, 2]}]
            topic["configs"] = [{"name": "min.insync.replicas", "value": minimum}]
            connection.ask("CreateTopics", 5, topics=[topic])
        wait_for(lambda: at_and_under_minimum() == [1, 0], 30)
        # On a busy machine, another replica can win the first election.
        wait_for(lambda: imbalance() == [sum(cluster.leader(f"needs-{n}").id != 3 for n in "123")], 30)
        cluster.node(3).kill()
        wait_for(lambda: at_and_under_minimum() == [2, 1] and imbalance() == [3], 30)
        cluster.node(3).wipe()
        cluster.node(3).restart()
        assert web.scrape().values("chronik_node_has_vote") == [1, 1, 0]
        cluster.node(3).readmit()
        wait_for(lambda: web.scrape().values("chronik_node_has_vote") == [1, 1, 1], 30)
        assert web.scrape().values("chronik_scrub_passes_total") == []


@slow("waits 10 s for a progress message")
def test_reassignment_and_catch_up_report_progress(capfd):
    with chronik.Cluster(3, http=True) as cluster, Connection(cluster.node(1).bootstrap_servers) as connection:
        web = WebClient(cluster.http_url)
        replicas_by_topic = {"behind": [1, 2, 3], "moved": [1, 2]}
        for name, nodes in replicas_by_topic.items():
            assignments = [{"partition_index": 0, "broker_ids": nodes}]
            topic = {"name": name, "num_partitions": -1, "replication_factor": -1, "assignments": assignments}
            connection.ask("CreateTopics", 5, topics=[topic])
        cluster.node(3).kill()
        connection.produce("behind", [b"missed"])
        # Node 3 can send to node 1 but receives nothing from it, so its catch-up and the reassignment below stay in
        # progress until the link recovers.
        cluster.cut(1, 3, one_way=True)
        cluster.node(3).restart()
        move = {"name": "moved", "partitions": [{"partition_index": 0, "replicas": [1, 3]}]}
        connection.ask("AlterPartitionReassignments", 0, timeout_ms=2000, topics=[move])

        def unfinished(tasks):
            return {(task["kind"], task["topic"], task["node"]) for task in tasks if task["done"] < task["total"]}

        def tasks_of_node_1():
            return connection.ask("DescribeLogDirs", 4, topics=[], include_progress=True)["progress"]

        expected = {("moving", "moved", 3), ("catching_up", "behind", 3)}
        wait_for(lambda: unfinished(tasks_of_node_1()) == expected, 30)
        assert connection.ask("DescribeLogDirs", 4, topics=[])["progress"] == []
        # The web API lists the tasks of all nodes, and node 3 may still be opening its replicas after the restart.
        assert unfinished(web.api("progress")["work"]) - {("opening", None, 3)} == expected
        assert web.scrape().values("chronik_work_in_progress", kind="moving", node_id=1) == [1]
        assert cli.main(["cluster", "describe", "-b", connection.address]) == 0
        assert re.search(r"catching up.*behind.*%", capfd.readouterr().out)
        wait_for(lambda: any("moving replicas: 1 remaining, 0%" in line.text for line in cluster.node(1).logs()), 30)
        cluster.recover()
        wait_for(lambda: web.api("progress")["total"] == 0, 30)


def test_compaction_reports_progress():
    config = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 0, "segment.bytes": 1 << 20}
    with chronik.Cluster(1, http=True, config={"log.cleaner.backoff.ms": 10}) as cluster:
        cluster.create_topic("prices", config=config)
        web = WebClient(cluster.http_url)
        with Connection(cluster.bootstrap_servers) as connection:

            def has_partial_compaction():
                connection.produce("prices", batch=encode_batch([bytes(500_000)], key=os.urandom(8)))
                return [
                    task
                    for task in web.api("progress")["work"]
                    if task["kind"] == "compacting" and 0 < task["done"] < task["total"]
                ]

            wait_for(has_partial_compaction, 30)
        wait_for(lambda: web.api("progress")["total"] == 0, 30)


@contextmanager
def block_replica_open(folder, partition):
    """Blocks the server from opening the only replica with this partition number, until the yielded file is closed."""
    [state] = folder.glob(f"data/*-{partition}/state")
    with state.open("rb") as leased_file:
        # A write lease makes other processes block when they open the file. The kernel then signals the lease holder,
        # so choose SIGURG, which is ignored by default.
        fcntl.fcntl(leased_file, fcntl.F_SETSIG, signal.SIGURG)
        fcntl.fcntl(leased_file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        yield leased_file


@pytest.mark.skipif(sys.platform != "linux", reason="delays startup with a Linux file lease")
def test_groups_are_not_listed_before_all_their_logs_are_open(tmp_path):
    (http,) = free_ports(1)
    server = single_server(tmp_path / "data", f"--http={http}", settings={"offsets.topic.num.partitions": 2})
    web = WebClient(f"http://127.0.0.1:{http}")

    def list_groups_error_code():
        with Connection(server.address) as connection:
            connection.ask("FindCoordinator", 1, key="readers")
            return connection.ask("ListGroups", 2)["error_code"]

    with server:
        wait_for(lambda: list_groups_error_code() == 0 and any(tmp_path.glob("data/*-1/state")), 30)
        server.terminate()
    with block_replica_open(tmp_path, partition=1) as leased_file, closing(server):
        server.spawn()
        wait_for(lambda: is_listening(http) and "1 of 2 replicas are open" in web.request("/readyz")[2], 30)
        wait_for(lambda: is_listening(server.port), 30)
        assert list_groups_error_code() == COORDINATOR_LOAD_IN_PROGRESS
        leased_file.close()
        wait_for(lambda: list_groups_error_code() == 0, 30)


@pytest.mark.skipif(sys.platform != "linux", reason="delays startup with a Linux file lease")
@slow("waits 10 s for a progress message")
def test_starting_server_serves_open_replicas_and_reports_progress(tmp_path, capfd):
    (http,) = free_ports(1)
    server = single_server(tmp_path / "data", f"--http={http}", "--shards=1")
    web = WebClient(f"http://127.0.0.1:{http}")
    with server:
        with Connection(server.address) as connection:
            connection.create_topic("orders", 5, 1)
        server.terminate()
    with block_replica_open(tmp_path, partition=3) as leased_file, closing(server):
        server.spawn()
        server.wait_for_log("4 of 5 replicas are open")
        with Connection(server.address) as connection:
            assert connection.produce("orders", [b"x"], partition=4).error_code == 0
            assert connection.produce("orders", [b"x"], partition=3).error_code == NOT_LEADER_OR_FOLLOWER
            # The node applies metadata changes while it is still opening replicas.
            connection.create_topic("later", 1, 1)
            assert connection.produce("later", [b"x"]).error_code == 0
        assert server.log().count("is ready") == 1, "only the first start has completed"
        assert web.request("/readyz")[::2] == (503, "node 1 is starting: 4 of 5 replicas are open\n")
        assert web.status("/healthz") == 200
        assert [(task["done"], task["total"]) for task in web.api("progress")["work"]] == [(4, 5)]
        assert web.scrape().values("chronik_work_done_ratio", kind="opening") == [0.8]
        cli.main(["cluster", "describe", "-b", server.address, "--http", web.url, "--timeout", "1"])
        assert re.search(r"opening.*80 ?%", capfd.readouterr().out)
        leased_file.close()
        wait_for(lambda: web.status("/readyz") == 200, 30)


def test_metrics_port_does_not_serve_the_web_ui(tmp_path):
    (port,) = free_ports(1)
    server = single_server(tmp_path / "data", "--http-hosts=one.test")
    server.environment["CHRONIK_METRICS_PORT"] = str(port)
    with server:
        web = WebClient(f"http://127.0.0.1:{port}")
        assert [web.status(path) for path in ("/metrics", "/healthz", "/", "/api/topics")] == [200, 200, 404, 404]
        assert (web.status("/metrics", Host="one.test"), web.status("/metrics", Host="two.test")) == (200, 403)


@pytest.mark.parametrize("flag", ["--http", "--metrics-port"])
def test_a_port_in_use_fails_the_start(tmp_path, flag):
    with socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]
        with closing(single_server(tmp_path / "data", f"{flag}={port}")) as server:
            server.spawn()
            assert server.process.wait(30) == 1
            assert re.search(f"port {port} is in use.*{flag}", server.log())
