"""Three server processes with disks that hang or are slow, and with links that are full, cut or faulty.

These tests check that the cluster keeps working. The benchmarks measure how quickly it reacts.
"""

from contextlib import ExitStack, closing
from itertools import count

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from chronik.testing import Connection, wait_for
from tests.support.certificates import CertificateAuthority, needs_openssl
from tests.support.disks import NO_DISK_FAULTS, READ, SYNC, WRITE, can_delay_disks
from tests.support.platforms import skip_on_windows
from tests.support.polling import poll_slowly
from tests.support.servers import NODES, server_cluster, single_server
from tests.support.tiers import slow
from tests.support.write_load import WriteLoad
from tests.tools.bench.clients import round_trip_with_new_clients
from tests.tools.bench.observed import Increase, observed_cluster

TIMEOUT = 60
# For tests that expect no election: a busy machine must not cause one. Their faults last longer than these timeouts.
LONG_TIMEOUTS = {"chronik.raft.election.timeout.ms": 1_500, "chronik.node.timeout.ms": 1_500}

needs_proxy = skip_on_windows("the proxy reads its commands from a pipe, which asyncio cannot do on Windows")
fills_links = pytest.mark.extended(reason="writes tens of megabytes through the proxy of the chaos tool")


@pytest.fixture
def start(tmp_path):
    """Returns a function that starts the cluster. `shards` has the number of shards of each node."""
    with ExitStack() as stack:

        def start(*disk_operations, shards=(2, 2, 2), settings=None):
            if disk_operations and not can_delay_disks():
                pytest.skip(NO_DISK_FAULTS)
            config = {name: str(value) for name, value in (settings or {}).items()}
            return stack.enter_context(
                observed_cluster(
                    tmp_path,
                    lambda node: {"shards": shards[node - 1], "config": config},
                    disk_operations=disk_operations,
                    timeout=TIMEOUT,
                )
            )

        yield start


def others(*nodes):
    return [id for id in NODES if id not in nodes]


def wait_for_leaders_among(cluster, topic, nodes):
    def have_moved():
        views = [cluster.leaders(topic, id) for id in nodes]
        return all(leaders and set(leaders) <= set(nodes) for leaders in views)

    wait_for(have_moved, TIMEOUT, f"the nodes {nodes} to lead all partitions of {topic}")


def wait_until_unready(cluster, node, cause):
    reason = f"node {node} has a stalled disk: {cause}"
    wait_for(lambda: reason in cluster.web(node).request("/readyz")[2], TIMEOUT, repr(reason))
    assert cluster.web(node).status("/readyz") == 503


def send_write(cluster, node, topic, partition=0):
    """Sends a write without waiting for its response, and returns the open connection."""
    connection = Connection(cluster.servers[node].address)
    connection.produce(topic, [b"unacknowledged"], partition=partition, acks=0)
    return connection


def assert_writable(cluster, topic, partitions, nodes):
    with WriteLoad({id: cluster.servers[id].address for id in nodes}, topic, partitions) as load:
        load.wait_for_writes(1, TIMEOUT)


def coordinator_of(connection, key, key_type):
    response = {}

    def is_found():
        response.update(connection.ask("FindCoordinator", 2, key=key, key_type=key_type))
        return response["error_code"] == 0

    wait_for(is_found, TIMEOUT, f"a coordinator of {key}")
    return response["node_id"]


def key_coordinated_by(cluster, node, *, is_transactional=False):
    """Returns a group id or a transactional id whose coordinator is `node`."""
    with Connection(cluster.servers[node].address, timeout=TIMEOUT) as connection:
        keys = (f"key-{number}" for number in count())
        return next(key for key in keys if coordinator_of(connection, key, int(is_transactional)) == node)


# Disks that hang.


def test_a_leader_whose_syncs_hang_is_replaced_and_reports_why(start):
    cluster = start(SYNC)
    cluster.create_topic("orders", [1])
    assert cluster.web(1).scrape().values("chronik_disk_stalled") == [0]
    cluster.disks[1].stall(SYNC)
    with send_write(cluster, 1, "orders"):
        wait_for_leaders_among(cluster, "orders", others(1))
    assert_writable(cluster, "orders", 1, others(1))
    wait_until_unready(cluster, 1, "a sync has taken")
    cluster.servers[1].wait_for_log("the disk has stalled")
    metrics = cluster.web(1).scrape()
    assert metrics.values("chronik_disk_stalled") == [1]
    assert metrics.sum("chronik_disk_wait_seconds") >= 3
    wait_for(lambda: all(cluster.web(id).status("/readyz") == 200 for id in others(1)), TIMEOUT)


@needs_proxy
@slow("waits for an election and for the detection of a stall")
def test_a_former_leader_whose_syncs_hang_still_responds_while_its_log_conflicts(start):
    cluster = start(SYNC, shards=(1, 1, 1), settings=LONG_TIMEOUTS)
    cluster.create_topic("orders", [1])
    assert_writable(cluster, "orders", 1, [1])
    cluster.network.isolate(1)
    with send_write(cluster, 1, "orders"):
        wait_for_leaders_among(cluster, "orders", others(1))
    cluster.disks[1].stall(SYNC)
    # The proxy now delivers the new leader's first entry, which replaces the unacknowledged record.
    cluster.network.recover()
    cluster.servers[1].wait_for_log("the disk has stalled")
    with Connection(cluster.servers[1].address, timeout=10) as connection:
        assert connection.produce("orders", [b"misdirected"]).error_code != 0
        assert connection.metadata(["orders"]).topics[0].partitions[0].leader != 1
    cluster.disks[1].recover()
    cluster.servers.wait_until_healthy(["orders"])


def test_a_stopping_leader_stays_until_its_successor_leads(start):
    cluster = start(SYNC, settings=LONG_TIMEOUTS)
    with Connection(cluster.servers[1].address) as connection:
        placement = [{"partition_index": 0, "broker_ids": [1, 2]}]
        topic = {"name": "orders", "num_partitions": -1, "replication_factor": -1, "assignments": placement}
        assert connection.ask("CreateTopics", 4, topics=[topic], timeout_ms=30_000)["topics"][0]["error_code"] == 0
    cluster.elect_preferred_leaders("orders", [1])

    def leader_epoch():
        return cluster.servers[2].metadata(["orders"]).topics[0].partitions[0].leader_epoch

    before = leader_epoch()
    cluster.disks[1].delay(SYNC, 0.02)
    assert cluster.servers[1].terminate() == 0
    # Without node 1, node 2 can neither be elected nor begin its epoch.
    assert leader_epoch() > before


@slow("waits for the timeout of a shutdown")
def test_the_shards_of_a_stalled_node_share_one_shutdown_timeout(start):
    """A separate timeout for each shard would exceed that of `terminate`."""
    cluster, partitions = start(SYNC, shards=(10, 1, 1)), 30
    cluster.create_topic("orders", [1] * partitions)
    cluster.disks[1].stall(SYNC)
    with ExitStack() as writes:
        for partition in range(partitions):
            writes.enter_context(send_write(cluster, 1, "orders", partition))
        cluster.servers[1].wait_for_log("the disk has stalled")
        assert cluster.servers[1].terminate() == 1


@slow("waits for a stall and for its end")
def test_leadership_returns_only_after_the_disk_has_recovered(start):
    cluster = start(SYNC, settings={"leader.imbalance.check.interval.seconds": 1, **LONG_TIMEOUTS})
    cluster.create_topic("orders", [1])
    cluster.create_topic("idle", [1])

    def stalled_seconds():
        return cluster.web(1).scrape().sum("chronik_disk_wait_seconds")

    def elections_won():
        return cluster.web(1).scrape().sum("chronik_raft_elections_won_total")

    def leaders_and_epochs():
        topics = cluster.servers[2].metadata(["orders", "idle"]).topics
        return [(topic.partitions[0].leader, topic.partitions[0].leader_epoch) for topic in topics]

    cluster.disks[1].stall(SYNC)
    with send_write(cluster, 1, "orders"):
        for topic in ("orders", "idle"):
            wait_for_leaders_among(cluster, topic, others(1))
    before, goal = (elections_won(), leaders_and_epochs()), stalled_seconds() + 4
    poll_slowly(lambda: stalled_seconds() >= goal, TIMEOUT, "several checks of the leader balance")
    assert (elections_won(), leaders_and_epochs()) == before

    cluster.disks[1].recover()
    wait_for(lambda: 1 in cluster.leaders("orders", 2) + cluster.leaders("idle", 2), TIMEOUT)
    assert cluster.web(1).scrape().values("chronik_disk_stalled") == [0]
    wait_for(lambda: cluster.leaders("orders", 2) == cluster.leaders("idle", 2) == [1], TIMEOUT)
    wait_for(lambda: cluster.web(1).status("/readyz") == 200, TIMEOUT)
    assert_writable(cluster, "orders", 1, NODES)


@slow("waits for a stall")
@pytest.mark.parametrize("operation", [SYNC, WRITE])
def test_the_controller_and_the_coordinators_leave_a_stalled_disk(start, operation):
    cluster = start(operation)
    cluster.create_topic("orders", NODES)
    stalled = cluster.controller()
    group, transactional_id = (key_coordinated_by(cluster, stalled, is_transactional=kind) for kind in (False, True))
    healthy = others(stalled)
    address = cluster.servers[healthy[0]].address
    cluster.disks[stalled].stall(operation)
    with send_write(cluster, stalled, "orders", NODES.index(stalled)):
        cluster.controller(among=healthy)
    with Connection(address, timeout=TIMEOUT) as connection:
        connection.create_topic("created", 1, 3, timeout_ms=TIMEOUT * 1_000)
        wait_for(lambda: coordinator_of(connection, group, 0) in healthy, TIMEOUT)
        wait_for(lambda: coordinator_of(connection, transactional_id, 1) in healthy, TIMEOUT)
    assert_writable(cluster, "created", 1, healthy)
    wait_for_leaders_among(cluster, "orders", healthy)
    commit_transaction(address, transactional_id, group)


@slow("waits for hibernation and for a stall")
@pytest.mark.parametrize(
    ("shards", "written"),
    # A partition's shard depends on the random topic id, so the blocked shards vary between runs.
    [(1, [0]), (2, [0]), (2, [1]), (4, [0, 1, 2, 3])],
    ids=["the only shard", "one of two shards", "two shards again", "up to four shards"],
)
def test_hibernating_partitions_leave_a_node_whose_writes_hang(start, shards, written):
    cluster = start(WRITE, shards=[shards] * 3)
    stalled = others(cluster.controller())[0]
    cluster.create_topic("orders", [stalled] * 8)
    # The metadata group never hibernates.
    poll_slowly(lambda: max(cluster.scrape().values("chronik_raft_groups_awake")) <= 1, TIMEOUT, "hibernation")
    cluster.disks[stalled].stall(WRITE)
    with ExitStack() as connections:
        for partition in written:
            connections.enter_context(send_write(cluster, stalled, "orders", partition))
        wait_for_leaders_among(cluster, "orders", others(stalled))
    assert_writable(cluster, "orders", 8, others(stalled))
    wait_until_unready(cluster, stalled, "")
    assert cluster.web(stalled).scrape().values("chronik_disk_stalled") == [1]

    cluster.disks[stalled].recover()
    wait_for(lambda: cluster.web(stalled).status("/readyz") == 200, TIMEOUT)
    cluster.servers.wait_until_healthy(["orders"])


@slow("waits for a stall")
def test_a_leader_whose_cold_reads_hang_is_replaced(start):
    cluster = start(READ)
    cluster.create_topic("orders", [1])
    with Connection(cluster.servers[1].address, timeout=TIMEOUT) as connection:
        assert connection.produce("orders", [b"old"]).error_code == 0
    # A node serves the latest records from its memory, but not those of an earlier process.
    cluster.servers[1].terminate()
    cluster.servers[1].start()
    cluster.elect_preferred_leaders("orders", [1])
    cluster.disks[1].stall(READ)
    with Connection(cluster.servers[1].address, timeout=TIMEOUT) as connection:
        partition = {"partition": 0, "fetch_offset": 0, "partition_max_bytes": 1_000}
        topics = [{"topic": "orders", "partitions": [partition]}]
        connection.start("Fetch", 4, replica_id=-1, max_wait_ms=500, min_bytes=1, max_bytes=1_000, topics=topics)
        wait_until_unready(cluster, 1, "a read has taken")
        wait_for_leaders_among(cluster, "orders", others(1))
    with Connection(cluster.servers[2].address, timeout=TIMEOUT) as connection:
        wait_for(lambda: connection.fetch("orders", 0, max_wait_ms=500).values == [b"old"], TIMEOUT)


# Disks that are all slow.


@slow("waits for several syncs of two seconds")
@pytest.mark.parametrize("stall_timeout_ms", [60_000, 1_000], ids=["slow", "stalled"])
def test_evenly_slow_syncs_cause_no_election_and_allow_one_after_a_kill(start, stall_timeout_ms):
    cluster = start(SYNC, settings={"chronik.disk.stall.timeout.ms": stall_timeout_ms, **LONG_TIMEOUTS})
    cluster.create_topic("orders", NODES)
    with WriteLoad(cluster.servers.addresses, "orders", 3, pause_seconds=0.02) as load:
        load.wait_for_writes(1, TIMEOUT)
        before = cluster.scrape()
        for disk in cluster.disks.values():
            disk.delay(SYNC, 2.0)
        load.wait_for_writes(4, TIMEOUT)
        after = cluster.scrape()
        increase = Increase(before, after)
        assert (increase.elections, increase.leaderships_lost, load.errors) == (0, 0, {})
        assert after.values("chronik_disk_stalled") == [stall_timeout_ms < 2_000] * 3
        assert [cluster.web(id).status("/readyz") for id in NODES] == [200] * 3

        cluster.servers[1].kill()
        wait_for_leaders_among(cluster, "orders", others(1))
        load.wait_for_writes(2, TIMEOUT)


@slow("writes hundreds of megabytes")
def test_an_overload_fails_no_write_and_deposes_no_leader(start):
    cluster = start(settings=LONG_TIMEOUTS)
    cluster.create_topic("bulk", [1, 2])
    before = cluster.scrape()
    with WriteLoad(cluster.servers.addresses, "bulk", 2, value_bytes=256_000, in_flight=128) as load:
        load.wait_for_writes(256, TIMEOUT)
    assert (Increase(before, cluster.scrape()).leaderships_lost, load.errors) == (0, {})


# Links that are full or cut.


@needs_proxy
@fills_links
@pytest.mark.parametrize(("megabits", "partitions", "batches"), [(100, 8, 10), (10, 4, 4)])
def test_a_saturated_link_deposes_no_leader_and_lets_a_quiet_topic_overtake(start, megabits, partitions, batches):
    cluster = start(settings=LONG_TIMEOUTS)
    cluster.create_topic("bulk", [1] * partitions)
    cluster.create_topic("quiet", [1])
    addresses, before = cluster.servers.addresses, cluster.scrape()
    cluster.network.limit_all(megabits * 1e6 / 8)
    with WriteLoad(addresses, "bulk", partitions, value_bytes=1_000_000, in_flight=5) as bulk:
        bulk.wait_for_writes(1, TIMEOUT)
        with WriteLoad(addresses, "quiet", 1, pause_seconds=0.02) as quiet:
            bulk.wait_for_writes(batches - 1, TIMEOUT)
        increase = Increase(before, cluster.scrape())
    assert (increase.leaderships_lost, bulk.errors, quiet.errors) == (0, {}, {})
    # In one shared queue, a quiet write would wait for all five batches of each partition.
    assert quiet.acknowledged[0] >= batches / 2


@needs_proxy
@slow("starts new clients for every node")
@pytest.mark.parametrize("cuts_controller", [False, True], ids=["between the other nodes", "at the controller"])
def test_clients_and_transactions_work_across_a_cut_link(start, cuts_controller):
    cluster = start(settings={"replica.lag.time.max.ms": 2_000})
    cluster.create_topic("orders", NODES)
    controller = cluster.controller()
    a, b = (controller, others(controller)[0]) if cuts_controller else others(controller)
    (third,) = others(a, b)
    transactional_id, group = key_coordinated_by(cluster, a, is_transactional=True), key_coordinated_by(cluster, b)
    cluster.network.cut(a, b)

    def has_left_isr(leader, follower):
        metadata = cluster.servers[third].metadata(["orders"])
        return metadata and follower not in metadata.topics[0].partitions[NODES.index(leader)].in_sync

    # The load keeps the leaders on both ends of the link. The third node may take over a partition that is idle.
    with WriteLoad(cluster.servers.addresses, "orders", 3, pause_seconds=0.1):
        wait_for(lambda: has_left_isr(a, b) and has_left_isr(b, a), TIMEOUT, "both nodes to notice the cut")
        cluster.controller(among=[third])
        for id in NODES:
            wait_for(
                lambda node=id: cluster.leaders("orders", node) == list(NODES), TIMEOUT, f"all leaders at node {id}"
            )
            assert round_trip_with_new_clients(cluster.servers[id].address, "orders", len(NODES), TIMEOUT)
        # The coordinator on one end of the link writes markers to a partition and a group on the other end.
        commit_transaction(cluster.servers[a].address, transactional_id, group)


@needs_proxy
def test_a_batch_that_is_corrupted_in_transit_is_counted_and_sent_again(start):
    cluster = start(settings=LONG_TIMEOUTS)
    cluster.create_topic("orders", [1])
    for follower in others(1):
        cluster.network.corrupt(1, follower, "amount=1000")
    with Connection(cluster.servers[1].address, timeout=TIMEOUT) as leader:
        assert leader.produce("orders", [b"amount=1000"]).error_code == 0
    for node in NODES:
        with Connection(cluster.pinned_address(node), timeout=TIMEOUT) as replica:
            wait_for(lambda: replica.fetch("orders", 0).values == [b"amount=1000"], TIMEOUT)
    assert cluster.scrape().sum("chronik_peer_messages_corrupt_total") == 2


def commit_transaction(address, transactional_id, group):
    """Commits a record in each of the three partitions of `orders` and an offset, and reads them back."""
    client = {"bootstrap.servers": address, "log_level": 0}
    producer = Producer({**client, "transactional.id": transactional_id})
    with closing(Consumer({**client, "group.id": group, "enable.auto.commit": False})) as consumer:
        producer.init_transactions(TIMEOUT)
        producer.begin_transaction()
        for partition in range(3):
            producer.produce("orders", b"committed", partition=partition)
        offsets = [TopicPartition("orders", 0, 1)]
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), TIMEOUT)
        producer.commit_transaction(TIMEOUT)
        assert consumer.committed([TopicPartition("orders", 0)], TIMEOUT)[0].offset == 1
        consumer.assign([TopicPartition("orders", partition, 0) for partition in range(3)])
        found = set()

        def has_read_all():
            found.update(record.partition() for record in consumer.consume(500, 0.1) if record.value() == b"committed")
            return len(found) == 3

        wait_for(has_read_all, TIMEOUT, "the committed records")


# Shards and timers.


@needs_proxy
@slow("restarts every node")
@pytest.mark.parametrize("has_tls", [False, pytest.param(True, marks=needs_openssl)], ids=["plaintext", "TLS"])
def test_nodes_with_different_numbers_of_shards_replicate_every_partition(start, tmp_path, has_tls):
    settings = {}
    if has_tls:
        authority = CertificateAuthority(tmp_path / "ca")
        settings["chronik.raft.ssl.keystore.location"] = authority.issue("node")
        settings["chronik.raft.ssl.truststore.location"] = authority.certificate
    cluster = start(shards=(1, 3, 4), settings=settings)
    cluster.create_topic("orders", sorted(NODES * 4))
    with WriteLoad(cluster.servers.addresses, "orders", 12, value_bytes=20_000, pause_seconds=0.2) as load:
        for server in cluster.servers.values():
            load.wait_for_writes(2, TIMEOUT)
            server.kill()
            load.wait_for_writes(2, TIMEOUT)
            server.start()
            cluster.servers.wait_until_healthy(["orders"])
    for id in NODES:
        with Connection(cluster.pinned_address(id), timeout=TIMEOUT) as connection:
            for partition, acknowledged in enumerate(load.acknowledged):

                def has_all_records(partition=partition, acknowledged=acknowledged):
                    result = connection.fetch("orders", 0, partition=partition, max_wait_ms=500, max_bytes=1 << 26)
                    return len(result.values) >= acknowledged

                wait_for(has_all_records, TIMEOUT, f"the records of partition {partition} at node {id}")


@pytest.mark.parametrize("flags", [[], ["--check"]], ids=["start", "check"])
@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        (
            {"chronik.raft.election.timeout.ms": 400, "chronik.raft.heartbeat.interval.ms": 200},
            ["400 ms", "200 ms", "raise chronik.raft.election.timeout.ms or lower chronik.raft.heartbeat.interval.ms"],
        ),
        (
            {"chronik.node.heartbeat.interval.ms": 500},
            ["600 ms", "500 ms", "raise chronik.node.timeout.ms or lower chronik.node.heartbeat.interval.ms"],
        ),
        ({"chronik.disk.stall.timeout.ms": 999}, ["chronik.disk.stall.timeout.ms", "999", "1000"]),
    ],
    ids=["Raft heartbeats", "node heartbeats", "stall timeout"],
)
def test_invalid_timers_are_rejected_with_their_values_and_a_remedy(tmp_path, flags, settings, expected):
    server = single_server(tmp_path / "data", *flags, settings=settings)
    with closing(server):
        server.spawn()
        wait_for(lambda: not server.is_running() or server.ready_text in server.log(), TIMEOUT)
    assert [text for text in expected if text not in server.log()] == [], server.log()
    assert server.process.returncode > 0


@skip_on_windows("there is no SIGTERM")
def test_peers_log_an_orderly_shutdown_before_the_node_timeout_and_then_the_return(tmp_path):
    with server_cluster(tmp_path, lambda _: {"config": {"chronik.node.timeout.ms": "20000"}}) as servers:
        assert servers[3].terminate() == 0
        for peer in (servers[1], servers[2]):
            peer.wait_for_log("peer is down")
            assert "certain=true" in peer.log_lines("peer is down")[0]
        count = len(servers[1].log_lines("peer is up"))
        servers[3].spawn()
        wait_for(lambda: len(servers[1].log_lines("peer is up")) > count, TIMEOUT, "the return of node 3 in the log")
