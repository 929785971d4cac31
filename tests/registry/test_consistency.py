"""The Schema Registry's state: its visibility at every node, its durability, and its topic."""

import json
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

import chronik
from chronik.testing import Connection
from tests.support.group_requests import timeline_events
from tests.support.registry import Registry, optional, record
from tests.support.servers import SERVER

TOPIC = "__schemas"
INVALID_TOPIC_EXCEPTION = 17
OTHER_ROLES = ("leader", "without_replica", "before_the_topic_exists")
WAITS = pytest.mark.extended(reason="waits for a request to time out")


@pytest.fixture
def cluster():
    """A cluster in which one node has no replica of the registry."""
    with chronik.Cluster(4, schema_registry=True, config={"offsets.topic.replication.factor": 3}) as cluster:
        yield cluster


def node_without_replica(cluster):
    replicas = {node.id for node in (cluster.leader(TOPIC), *cluster.followers(TOPIC))}
    (node,) = (node for node in cluster.nodes if node.id not in replicas)
    return node


def test_every_change_is_visible_at_every_node_as_soon_as_it_is_acknowledged(cluster):
    registries = [Registry.of(node) for node in cluster.nodes]
    registries[0].register("first", record())
    # Without the read gate, this follower would be behind for a long time.
    cluster.delay(cluster.leader(TOPIC), cluster.followers(TOPIC)[0], 20)
    for number, writer in enumerate(registries):
        text = record(f"f{number}")
        schema_id, _ = writer.register("s", text)
        assert [registry.get(f"/schemas/ids/{schema_id}")["schema"] for registry in registries] == [text] * 4
        writer.purge("/subjects/s")
        assert [registry.code("GET", f"/schemas/ids/{schema_id}") for registry in registries] == [40403] * 4


@pytest.mark.parametrize("role", ["follower", *(pytest.param(role, marks=WAITS) for role in OTHER_ROLES)])
def test_isolated_node_fails_instead_of_reporting_that_a_schema_does_not_exist(role):
    with chronik.Cluster(4, schema_registry=True, config={"offsets.topic.replication.factor": 3}) as cluster:
        isolated = cluster.node(4)
        if role != "before_the_topic_exists":
            Registry.of(cluster).register("old", record())
            roles = {"leader": cluster.leader(TOPIC), "follower": cluster.followers(TOPIC)[0]}
            isolated = roles.get(role) or node_without_replica(cluster)
        registry = Registry.of(isolated)
        registry.get("/subjects")
        cluster.isolate(isolated)
        connected = next(node for node in cluster.nodes if node.id != isolated.id)
        schema_id, _ = Registry.of(connected).register("new", record("a"))
        status, error = registry.send("GET", f"/schemas/ids/{schema_id}")
        assert (status, error["error_code"] in (50002, 50003, 50004)) == (500, True), error
        cluster.heal()
        assert registry.get(f"/schemas/ids/{schema_id}")["schema"] == record("a")


def test_of_concurrent_registrations_that_conflict_only_one_succeeds(cluster):
    types = ["boolean", "string", "double", {"type": "array", "items": "int"}]
    defaults = [False, "", 0, []]

    def register(number):
        # Each schema is compatible with version 1, and with none of the others.
        text = record({"name": "x", "type": types[number], "default": defaults[number]})
        return Registry.of(cluster.nodes[number]).call("POST", "/subjects/s/versions", schema=text)[0]

    Registry.of(cluster).register("s", record())
    for follower in cluster.followers(TOPIC):
        cluster.delay(cluster.leader(TOPIC), follower, 10)
    with ThreadPoolExecutor(4) as threads:
        assert sorted(threads.map(register, range(4))) == [200, 409, 409, 409]
    assert Registry.of(cluster).get("/subjects/s/versions") == [1, 2]


def test_concurrent_compatible_registrations_get_distinct_ids_and_versions(cluster):
    def register(number):
        return Registry.of(cluster.nodes[number % 4]).register("s", record(optional(f"f{number}")))

    with ThreadPoolExecutor(8) as threads:
        assert sorted(threads.map(register, range(8))) == [(number, number) for number in range(1, 9)]


def test_schemas_and_the_highest_id_survive_failover_compaction_and_a_power_cut(cluster):
    registry = Registry.of(cluster)
    registry.register("kept", record("a"))
    registry.register("purged", record("b"))
    registry.purge("/subjects/purged")
    leader = cluster.leader(TOPIC)
    leader.crash()
    assert registry.register("after-failover", record("c")) == (3, 1)
    leader.restart()
    registry.purge("/subjects/after-failover")
    cluster.compact(TOPIC)
    cluster.power_cut()
    cluster.recover()
    assert [Registry.of(node).get("/subjects?deleted=true") for node in cluster.nodes] == [["kept"]] * 4
    assert registry.register("last", record("d")) == (4, 1)


def test_node_serves_the_registry_after_it_gains_a_replica(cluster):
    Registry.of(cluster).register("a", record())
    newcomer = Registry.of(node_without_replica(cluster))
    assert newcomer.get("/subjects") == ["a"]
    cluster.remove_node(cluster.leader(TOPIC))
    assert newcomer.register("b", record("b")) == (2, 1)
    assert [Registry.of(node).get("/subjects") for node in cluster.nodes] == [["a", "b"]] * 3


def test_restore_assigns_ids_again_and_no_node_remembers_their_earlier_schemas(cluster):
    Registry.of(cluster).register("base", record())
    snapshot = cluster.snapshot()
    for field in ("a", "b"):
        assert Registry.of(cluster).register("s", record(field)) == (2, 1)
        for registry in map(Registry.of, cluster.nodes):
            assert registry.get("/schemas/ids/2")["schema"] == record(field)
            assert registry.ok("POST", "/compatibility/subjects/s/versions/1", schema=record(field))["is_compatible"]
        cluster.restore(snapshot)
    cluster.reset()
    assert [Registry.of(node).get("/subjects") for node in cluster.nodes] == [[]] * 4


def test_data_directory_keeps_schemas_and_dump_shows_them(tmp_path):
    for subjects in (["s0"], ["s0", "s1"]):
        with chronik.Cluster(1, data_dir=tmp_path, schema_registry=True) as cluster:
            Registry.of(cluster).register(subjects[-1], record())
            assert Registry.of(cluster).get("/schemas/ids/1/subjects") == subjects
    (identity,) = tmp_path.rglob("node/identity")
    command = [SERVER, "dump", identity.parents[1], "--topic", TOPIC, "--records"]
    assert 'subject: "s1", number: 1, id: 1' in subprocess.check_output(command, text=True, timeout=60)


def test_topic_is_created_by_the_first_change_and_is_protected():
    with chronik.Cluster(1, schema_registry=True) as cluster, Connection(cluster.bootstrap_servers) as connection:
        registry = Registry.of(cluster)
        assert (registry.get("/subjects"), registry.code("DELETE", "/subjects/s")) == ([], 40401)
        with pytest.raises(chronik.ChronikError, match="Creation of internal topic __schemas is prohibited"):
            cluster.create_topic(TOPIC)
        assert connection.ask("Metadata", 9, topics=None)["topics"] == []

        registry.register("s", record())
        (topic,) = connection.ask("Metadata", 9, topics=None)["topics"]
        assert (topic["name"], topic["is_internal"], len(topic["partitions"])) == (TOPIC, True, 1)
        assert connection.produce(TOPIC, [b"v"]).error_code == INVALID_TOPIC_EXCEPTION
        with pytest.raises(chronik.ChronikError, match="Deletion of internal topic __schemas is prohibited"):
            cluster.delete_topic(TOPIC)
        first = cluster.records(TOPIC)[0]
        assert json.loads(first.key) == {"keytype": "SCHEMA", "subject": "s", "version": 1, "magic": 1}
        assert json.loads(first.value)["schema"] == record()


def test_timeline_shows_changes():
    with chronik.Cluster(1, schema_registry=True) as cluster:
        registry = Registry.of(cluster)
        registry.register("s", record())
        registry.ok("PUT", "/config", compatibility="FULL")
        registry.purge("/subjects/s")
        changes = [(event["subject"], event["change"], event.get("id")) for event in timeline_events(cluster, "schema")]
    assert changes == [
        ("s", "registered", 1),
        ("", "config", None),
        ("s", "deleted", 1),
        ("s", "deleted permanently", None),
    ]
