"""`chronik_listen`, `chronik_env`, `chronik_config` and `chronik_topics`, and clusters that outlive the session."""

import socket
import sys

import pytest

import chronik
from tests.support.ports import free_ports
from tests.support.tiers import slow

PARTITIONS = """
from chronik.testing import Connection

def partitions(address):
    with Connection(address) as connection:
        return {topic.name: len(topic.partitions) for topic in connection.metadata().topics}
"""


def test_a_suite_with_a_fixed_address_runs_from_import_time_until_exit(pytester):
    (port,) = free_ports(1)
    pytester.makepyprojecttoml(
        f"""
        [tool.pytest.ini_options]
        chronik_listen = "{port}"
        chronik_env = ["SERVERS", "URL=kafka://{{address}}", "HOST={{host}}", "PORT={{port}}"]
        chronik_config = ["KAFKA_BROKER_ID=0", "KAFKA_HEAP_OPTS=-Xmx1G", "broker.rack=east"]
        chronik_topics = ["orders:3"]
        """
    )
    pytester.makeconftest(
        PARTITIONS
        + f"""
import atexit, os
assert partitions("127.0.0.1:{port}") == {{"orders": 3, "bills": 1}}
assert [os.environ[name] for name in ("URL", "HOST", "PORT")] == ["kafka://127.0.0.1:{port}", "127.0.0.1", "{port}"]
atexit.register(lambda: print("at exit:", sorted(partitions(os.environ["SERVERS"]))))
"""
    )
    pytester.makepyfile(
        PARTITIONS
        + """
import os, pytest

@pytest.mark.chronik(topics=["marked"])
def test_marker_without_a_fixture():
    assert "marked" in partitions(os.environ["SERVERS"])

def test_session_cluster(chronik_session_cluster):
    assert chronik_session_cluster.bootstrap_servers == os.environ["SERVERS"]
    assert [(node.id, node.rack) for node in chronik_session_cluster.nodes] == [(0, "east")]

@pytest.mark.chronik(nodes=1, config={"KAFKA_BROKER_RACK": "west"}, topics={"orders": 2})
def test_other_clusters_inherit_the_defaults(chronik_cluster):
    assert [(node.id, node.rack) for node in chronik_cluster.nodes] == [(0, "west")]
    assert partitions(chronik_cluster.bootstrap_servers) == {"orders": 2, "bills": 1}

def test_failure_without_a_fixture():
    assert False
"""
    )
    result = pytester.runpytest_subprocess("--chronik-topic", "bills")
    result.assert_outcomes(passed=3, failed=1)
    result.stdout.fnmatch_lines(["*- chronik timeline -*", "*- chronik cluster -*", "*KAFKA_HEAP_OPTS has no effect*"])
    result.stdout.fnmatch_lines(["at exit: [[]'bills', 'marked', 'orders'[]]"])


@slow("starts pytest-xdist workers")
def test_xdist_workers_share_one_cluster(pytester):
    ports = ",".join(map(str, free_ports(2)))
    pytester.makepyfile(
        """
import os, chronik, pytest

SERVERS = os.environ["SERVERS"]

def test_shared(chronik_session_cluster, worker_id):
    cluster = chronik_session_cluster
    assert cluster.bootstrap_servers == SERVERS
    assert cluster.client_config(client="aiokafka")["bootstrap_servers"] == SERVERS
    cluster.produce("workers", worker_id)
    assert {record.text for record in cluster.wait_for_records("workers", 2, timeout=60)} == {"gw0", "gw1"}
    for method in ("reset", "snapshot", "stop"):
        with pytest.raises(chronik.ClusterStateError, match=f"Cluster.{method} is not available .* -n 0"):
            getattr(cluster, method)()
"""
    )
    options = ["--chronik-listen", ports, "--chronik-env", "SERVERS"]
    pytester.runpytest_subprocess(*options, "-n", "2", "--dist", "each").assert_outcomes(passed=2)


@slow("starts pytest several times")
def test_chronik_env_alone_starts_a_cluster_unless_an_external_one_is_given(pytester):
    pytester.makeini("[pytest]\nchronik_env = SERVERS\nchronik_topics = orders")
    pytester.makepyfile(PARTITIONS + "import os\ndef test_it(): assert 'orders' in partitions(os.environ['SERVERS'])")
    pytester.runpytest_subprocess().assert_outcomes(passed=1)
    with chronik.Cluster(1) as external:
        result = pytester.runpytest_subprocess("--chronik-bootstrap", external.bootstrap_servers)
        result.assert_outcomes(passed=1)
        result.stdout.fnmatch_lines([f"chronik: session cluster at {external.bootstrap_servers}"])


@slow("starts pytest several times")
def test_a_second_session_in_the_same_process_can_use_the_port(pytester):
    (port,) = free_ports(1)
    pytester.makepyfile("def test_empty(chronik_session_cluster): chronik_session_cluster.create_topic('orders')")
    code = f"import pytest; assert [pytest.main(['--chronik-listen={port}']) for _ in range(2)] == [0, 0]"
    assert pytester.run(sys.executable, "-c", code).ret == 0


@slow("starts pytest for an edge case")
def test_clusters_with_clients_keep_running_for_atexit_handlers(pytester):
    pytester.makepyfile(
        """
        import atexit
        from chronik.testing import Connection

        def test_clients(chronik_session_cluster, chronik_cluster):
            for cluster in (chronik_session_cluster, chronik_cluster):
                connection = Connection(cluster.bootstrap_servers)
                connection.metadata()
                atexit.register(lambda connection=connection: print("brokers:", len(connection.metadata().brokers)))
        """
    )
    result = pytester.runpytest_subprocess()
    result.assert_outcomes(passed=1)
    assert result.outlines[-2:] == ["brokers: 3", "brokers: 3"]


@pytest.mark.parametrize(
    ("ini", "message"),
    [
        ("chronik_listen = BUSY", 'choose another port, or use "auto"'),
        ("chronik_listen = many", "chronik_listen: 'many' is not a port"),
        ("chronik_env = A B", "chronik_env: 'A B' is not a variable name"),
        ("chronik_listen = auto\nchronik_config = num.partition=3", "num.partitions"),
    ],
)
@slow("starts pytest several times")
def test_an_invalid_option_is_a_usage_error(pytester, ini, message):
    with socket.create_server(("127.0.0.1", 0)) as busy:
        pytester.makeini("[pytest]\n" + ini.replace("BUSY", str(busy.getsockname()[1])))
        result = pytester.runpytest_subprocess()
    assert result.ret == pytest.ExitCode.USAGE_ERROR
    assert message in result.stderr.str()


@slow("starts pytest for an edge case")
def test_session_options_cannot_change_a_cluster_that_is_already_running(pytester):
    pytester.makepyfile(
        """
        import pytest

        @pytest.fixture(scope="session")
        def chronik_session_options():
            return {"nodes": 5}

        def test_it(chronik_session_cluster):
            pass
        """
    )
    result = pytester.runpytest_subprocess("--chronik-listen", "auto")
    result.assert_outcomes(errors=1)
    result.stdout.fnmatch_lines(["*chronik_session_options sets nodes, but chronik_listen*"])


def test_the_fixtures_have_the_security_of_a_compose_section_but_not_its_single_replicas(pytester):
    (port,) = free_ports(1)
    pytester.makeini(
        f"""
        [pytest]
        chronik_listen = {port}
        chronik_config =
            KAFKA_ADVERTISED_LISTENERS=INSIDE://kafka:29092,HOST://localhost:{port}
            KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=INSIDE:SASL_SSL,HOST:SASL_PLAINTEXT
            KAFKA_LISTENER_NAME_INSIDE_SASL_ENABLED_MECHANISMS=PLAIN
            KAFKA_LISTENER_NAME_HOST_SASL_ENABLED_MECHANISMS=PLAIN,SCRAM-SHA-256
            KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1
        """
    )
    pytester.makepyfile(
        """
        import pytest
        from kafka import KafkaConsumer, TopicPartition

        @pytest.mark.parametrize("fixture", ["chronik_session_cluster", "chronik_cluster"])
        def test_sasl(request, fixture):
            cluster = request.getfixturevalue(fixture)
            cluster.set_password("alice", "secret")
            settings = cluster.client_config("alice", "kafka-python")
            assert settings["security_protocol"] == "SASL_PLAINTEXT"
            with KafkaConsumer(group_id="billing", **settings) as consumer:
                assert consumer.committed(TopicPartition("orders", 0)) is None
            assert len(cluster.followers("__consumer_offsets")) == len(cluster.nodes) - 1

        @pytest.mark.chronik(nodes=1, security="PLAINTEXT")
        def test_plaintext(chronik_cluster):
            assert chronik_cluster.client_config()["security.protocol"] == "PLAINTEXT"
        """
    )
    pytester.runpytest_subprocess().assert_outcomes(passed=3)
