"""The fixtures of the pytest plugin, tested with nested pytest runs, and smoke tests of the installed commands."""

import os
import shutil
import subprocess
import sys

import pytest

import chronik
from chronik import _chronik
from chronik._cluster.base import runtime_of
from tests.support.platforms import OWN_CONSOLE, request_stop
from tests.support.ports import free_ports
from tests.support.tiers import slow

EDGE_CASE = slow("starts pytest for an edge case")

PASSING = """
import pytest
from kafka import KafkaConsumer, KafkaProducer

def test_read_your_writes(chronik_cluster, chronik_topic):
    producer = KafkaProducer(bootstrap_servers=chronik_cluster.bootstrap_servers)
    producer.send(chronik_topic, b"hello").get(timeout=10)
    producer.close()
    consumer = KafkaConsumer(
        chronik_topic, bootstrap_servers=chronik_cluster.bootstrap_servers, auto_offset_reset="earliest"
    )
    assert next(consumer).value == b"hello"
    consumer.close()
"""


@pytest.fixture
def inner(pytester: pytest.Pytester) -> pytest.Pytester:
    """The project of the nested pytest runs. They run in subprocesses, so they share no cluster with this run."""
    pytester.makeini("[pytest]\nfilterwarnings =\n    ignore::DeprecationWarning\n")
    return pytester


def test_cluster_is_reused_and_reset_between_tests(inner):
    inner.makepyfile(
        """
        import kafka
        from kafka.admin import ConfigResource, ConfigResourceType
        from chronik.testing import Connection

        addresses = set()

        def check(cluster):
            addresses.add(cluster.bootstrap_servers)
            assert len(addresses) == 1
            assert len(cluster.nodes) == 3
            cluster.create_topic("always-the-same-name")

        def dynamic_settings(admin):
            node = ConfigResource(ConfigResourceType.BROKER, "1")
            settings = next(iter(admin.describe_configs([node])["broker"].values()))
            return {name for name, entry in settings.items() if entry["config_source"] == "DYNAMIC_BROKER_CONFIG"}

        def test_one(chronik_cluster):
            check(chronik_cluster)
            admin = kafka.KafkaAdminClient(bootstrap_servers=chronik_cluster.bootstrap_servers)
            settings = {"log.retention.ms": "1000"}
            admin.alter_configs([ConfigResource(ConfigResourceType.BROKER, "1", configs=settings)])
            assert dynamic_settings(admin)
            admin.close()
            consumer = kafka.KafkaConsumer(group_id="g", bootstrap_servers=chronik_cluster.bootstrap_servers)
            partition = kafka.TopicPartition("always-the-same-name", 0)
            consumer.commit({partition: kafka.OffsetAndMetadata(0, "", -1)})
            consumer.close()
            assert chronik_cluster.intercept(api="Metadata", error="NOT_CONTROLLER").count == 0

        def test_two(chronik_cluster):
            check(chronik_cluster)
            with Connection(chronik_cluster.bootstrap_servers) as connection:
                assert [topic.name for topic in connection.metadata().topics] == ["always-the-same-name"]
            admin = kafka.KafkaAdminClient(bootstrap_servers=chronik_cluster.bootstrap_servers)
            assert list(admin.list_groups()) == []
            assert not dynamic_settings(admin)
            admin.close()
        """
    )
    inner.runpytest_subprocess().assert_outcomes(passed=2)


def test_faults_and_an_advanced_clock_do_not_affect_the_next_test(inner):
    inner.makepyfile(
        """
        import time
        from chronik.testing import Connection, fetch_at

        def test_faults(chronik_cluster):
            chronik_cluster.advance(86_400)
            chronik_cluster.isolate(2)
            chronik_cluster.delay(1, 3, 600_000)

        def test_after(chronik_cluster):
            begun_ms = time.time() * 1000
            chronik_cluster.create_topic("t", replication_factor=3)
            with Connection(chronik_cluster.leader("t").bootstrap_servers) as connection:
                assert connection.produce("t", [b"v"]).error_code == 0
            for node in chronik_cluster.nodes:
                [record] = fetch_at(node, "t").records
                assert record.timestamp_ms < begun_ms + 3_600_000
        """
    )
    inner.runpytest_subprocess().assert_outcomes(passed=2)


def test_leaked_consumer_does_not_affect_the_next_test_and_is_reported(inner):
    inner.makepyfile(
        """
        import threading
        import confluent_kafka

        leaked = []

        def consume(servers, group):
            settings = {"bootstrap.servers": servers, "group.id": group, "client.id": "forgotten"}
            consumer = confluent_kafka.Consumer(settings)
            consumer.subscribe(["orders"])
            leaked.append(consumer)
            consumer.poll(0)

        def test_leaves(chronik_cluster):
            chronik_cluster.create_topic("orders")
            consume(chronik_cluster.bootstrap_servers, "billing")
            chronik_cluster.wait_for_members("billing")

        def test_fails(chronik_cluster):
            assert chronik_cluster.stats()["connections_open"] == 0
            chronik_cluster.create_topic("orders")
            consume(chronik_cluster.bootstrap_servers, "shipping")
            chronik_cluster.wait_for_members("shipping")
            assert False
        """
    )
    result = inner.runpytest_subprocess()
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(
        [
            "*- chronik cluster -*",
            "group 'shipping': client 'forgotten', member *",
            "*- chronik members left behind by earlier tests -*",
            "*.py::test_leaves: group 'billing': client 'forgotten', member *",
        ]
    )


@EDGE_CASE
def test_next_test_gets_new_addresses_after_a_fault_that_disconnects_clients(inner):
    inner.makepyfile(
        """
        addresses = []

        def test_fault(chronik_cluster):
            addresses.extend(chronik_cluster.bootstrap_servers.split(","))
            for node in chronik_cluster.nodes:
                node.kill()
                node.restart()

        def test_after(chronik_cluster):
            assert not set(addresses) & set(chronik_cluster.bootstrap_servers.split(","))
        """
    )
    inner.runpytest_subprocess().assert_outcomes(passed=2)


@EDGE_CASE
def test_a_cluster_that_cannot_be_reset_is_replaced(inner):
    inner.makepyfile(
        """
        import chronik

        addresses = set()

        def test_one(chronik_cluster):
            def reset(cluster):
                raise chronik.ClusterStateError("port 1 is taken")

            addresses.add(chronik_cluster.bootstrap_servers)
            chronik_cluster.reset = reset.__get__(chronik_cluster)

        def test_two(chronik_cluster):
            assert chronik_cluster.bootstrap_servers not in addresses
            chronik_cluster.create_topic("t")
        """
    )
    inner.runpytest_subprocess().assert_outcomes(passed=2)


@EDGE_CASE
def test_a_port_is_free_for_the_next_test_with_other_options(inner):
    port = free_ports(1)[0]
    inner.makepyfile(
        f"""
        import socket
        import pytest

        @pytest.mark.chronik(nodes=1, ports=[{port}])
        def test_one(chronik_cluster):
            chronik_cluster.create_topic("t")

        @pytest.mark.chronik(nodes=1, ports=[{port}], config={{"num.partitions": 2}})
        def test_other_options(chronik_cluster):
            chronik_cluster.create_topic("t")
            assert chronik_cluster.bootstrap_servers == "127.0.0.1:{port}"

        def test_a_cluster_of_its_own(chronik_cluster_factory):
            chronik_cluster_factory(1, ports=[{port}])

        def test_something_else():
            socket.create_server(("127.0.0.1", {port})).close()
        """
    )
    inner.runpytest_subprocess().assert_outcomes(passed=4)


@EDGE_CASE
def test_topics_in_a_data_directory_are_deleted_before_the_next_test(inner, tmp_path):
    inner.makepyfile(
        f"""
        import pytest

        @pytest.mark.parametrize("number", range(2))
        @pytest.mark.chronik(nodes=3, data_dir={str(tmp_path / "data")!r})
        def test_files(chronik_cluster, number):
            chronik_cluster.create_topic("always-the-same-name")
            chronik_cluster.node(2).kill()
        """
    )
    inner.runpytest_subprocess().assert_outcomes(passed=2)


@EDGE_CASE
def test_a_test_that_leaves_a_node_dead_does_not_disturb_the_next(inner):
    inner.makepyfile(
        """
        def test_kill(chronik_cluster):
            chronik_cluster.node(2).kill()

        def test_freeze(chronik_cluster):
            assert all(node.is_running for node in chronik_cluster.nodes)
            chronik_cluster.node(2).freeze()

        def test_after(chronik_cluster):
            assert all(node.is_running for node in chronik_cluster.nodes)
            chronik_cluster.create_topic("t", replication_factor=3)

        def test_stop(chronik_cluster):
            chronik_cluster.stop()

        def test_after_stop(chronik_cluster):
            chronik_cluster.create_topic("t", replication_factor=3)
        """
    )
    inner.runpytest_subprocess().assert_outcomes(passed=5)


def test_marker_and_factory_set_cluster_options_and_topic_names_are_unique(inner):
    inner.makepyfile(
        """
        import pytest

        names = set()

        @pytest.mark.chronik(nodes=5, config={"num.partitions": 2}, racks=["a", "b", "c", "d", "e"])
        def test_marked(chronik_cluster):
            assert [node.rack for node in chronik_cluster.nodes] == ["a", "b", "c", "d", "e"]
            chronik_cluster.create_topic("t", replication_factor=5)
            assert len(chronik_cluster.followers("t")) == 4

        @pytest.mark.parametrize("odd", ["a b/c", "ü" * 300, "x"])
        def test_topic(chronik_cluster, chronik_topic, odd):
            assert chronik_topic not in names
            names.add(chronik_topic)
            chronik_cluster.create_topic(chronik_topic)

        def test_factory(chronik_cluster_factory):
            one, two = chronik_cluster_factory(1), chronik_cluster_factory(2, first_node_id=0)
            assert one.bootstrap_servers != two.bootstrap_servers
            assert two.nodes[0].id == 0
        """
    )
    inner.runpytest_subprocess().assert_outcomes(passed=5)


def test_a_cluster_of_the_factory_stops_before_pytest_deletes_its_data(inner):
    inner.makepyfile(
        """
        import pytest

        @pytest.fixture
        def checked_before_the_stop():
            folders = []
            yield folders
            assert folders[0].exists()

        def test_on_disk(chronik_cluster_factory, checked_before_the_stop, tmp_path):
            chronik_cluster_factory(1, data_dir=tmp_path)
            checked_before_the_stop.append(tmp_path)
        """
    )
    inner.runpytest_subprocess("-o", "tmp_path_retention_policy=failed").assert_outcomes(passed=1)


def test_a_failing_test_shows_cluster_and_node_logs(inner):
    inner.makepyfile(
        """
        def test_fails(chronik_cluster):
            chronik_cluster.create_topic("shown")
            chronik_cluster.node(1).kill()
            assert False
        """
    )
    result = inner.runpytest_subprocess()
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(
        [
            "*- chronik cluster -*",
            "*<chronik.Cluster of 3 nodes at 1=127.0.0.1:*leaders*shown/0->*",
            "node 1 is not running",
            "in effect: kill of node 1",
            "*- chronik node 2 log -*",
            "*INFO*peer*1*",
        ]
    )
    result.stdout.no_re_match_line(r"node [23] ")


APPLICATION = """
import pytest
from chronik.testing import wait_for
from confluent_kafka import Consumer

@pytest.fixture(scope="session")
def application(chronik_session_cluster):
    chronik_session_cluster.create_topic("orders")
    servers = chronik_session_cluster.bootstrap_servers
    consumer = Consumer(
        {"bootstrap.servers": servers, "group.id": "billing", "client.id": "app", "auto.offset.reset": "earliest"}
    )
    consumer.subscribe(["orders"])
    # librdkafka can deadlock in close() if the consumer has not processed its assignment yet.
    wait_for(lambda: consumer.poll(0) or consumer.assignment(), 60)
    chronik_session_cluster.wait_for_members("billing")
    yield consumer
    consumer.close()
"""


@slow("starts pytest-xdist workers")
def test_session_cluster_is_shared_by_all_tests(inner):
    inner.makeconftest(
        APPLICATION
        + """
@pytest.fixture(scope="session")
def chronik_session_options():
    return {"nodes": 2, "racks": ["a", "b"]}
"""
    )
    check = """
        from kafka import KafkaProducer

        def test_it(application, chronik_session_cluster, chronik_cluster, chronik_topic):
            assert [node.rack for node in chronik_session_cluster.nodes] == ["a", "b"]
            assert len(chronik_cluster.nodes) == 3
            chronik_cluster.create_topic("orders")
            chronik_session_cluster.create_topic(chronik_topic)
            with KafkaProducer(bootstrap_servers=chronik_session_cluster.bootstrap_servers) as producer:
                producer.send("orders", b"v").get(timeout=10)
            assert application.poll(10).value() == b"v"
    """
    inner.makepyfile(test_one=check, test_two=check)
    inner.runpytest_subprocess().assert_outcomes(passed=2)
    inner.runpytest_subprocess("-n", "2").assert_outcomes(passed=2)


@EDGE_CASE
def test_failure_report_shows_the_session_cluster(inner):
    inner.makeconftest(APPLICATION)
    inner.makepyfile(
        """
        def test_faults(chronik_session_cluster):
            chronik_session_cluster.node(1).kill()
            chronik_session_cluster.node(1).restart()

        def test_fails(application):
            assert False
        """
    )
    result = inner.runpytest_subprocess()
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["*- chronik cluster -*", "group 'billing': client 'app', *"])
    result.stdout.no_fnmatch_line("*killed*")


INJECTED_ERROR_LOG = """
import pytest
from chronik import LogLine
from chronik._plugin import report

real = report.ClusterWatch._logs

def forged(watch, since_ms):
    logs = real(watch, since_ms)
    logs[2] = [*logs.get(2, []), LogLine(2**60, "ERROR", "chronik_replica", "segment 3 is damaged")]
    return logs

@pytest.fixture(autouse=True)
def forge(monkeypatch):
    monkeypatch.setattr(report.ClusterWatch, "_logs", forged)
"""


def test_an_unlisted_error_in_a_nodes_log_fails_the_test(inner):
    inner.makeconftest(INJECTED_ERROR_LOG)
    inner.makepyfile(
        """
        import pytest

        def test_unlisted(chronik_cluster):
            pass

        @pytest.mark.chronik(allow_errors=["segment . is damaged"])
        def test_listed(chronik_cluster):
            pass

        def test_without_a_cluster():
            pass
        """
    )
    result = inner.runpytest_subprocess()
    result.assert_outcomes(passed=2, failed=1)
    result.stdout.fnmatch_lines(["*a node logged an ERROR:*", "*node 2: ERROR chronik_replica: segment 3 is damaged*"])


@slow("starts pytest several times")
def test_error_logged_by_the_session_cluster_fails_only_one_test(inner):
    inner.makeconftest(INJECTED_ERROR_LOG)
    inner.makepyfile(
        """
        import pytest

        def test_unlisted(chronik_session_cluster):
            pass

        def test_after(chronik_session_cluster):
            pass
        """
    )
    inner.runpytest_subprocess().assert_outcomes(passed=1, failed=1)
    inner.makepyfile(
        """
        import pytest

        @pytest.mark.chronik(allow_errors=["segment . is damaged"])
        def test_listed(chronik_session_cluster):
            pass

        def test_after(chronik_session_cluster):
            pass
        """
    )
    inner.runpytest_subprocess().assert_outcomes(passed=2)
    inner.makepyfile(
        """
        def test_fails_by_itself(chronik_session_cluster):
            assert False

        def test_after(chronik_session_cluster):
            pass
        """
    )
    inner.runpytest_subprocess().assert_outcomes(passed=1, failed=1)


@EDGE_CASE
def test_allowed_errors_can_be_listed_in_the_ini_file(inner):
    inner.makeconftest(INJECTED_ERROR_LOG)
    inner.makeini("[pytest]\nchronik_allowed_errors =\n    is damaged\n")
    inner.makepyfile("def test_listed(chronik_cluster): pass")
    inner.runpytest_subprocess().assert_outcomes(passed=1)


@slow("starts pytest-xdist workers")
def test_each_xdist_worker_gets_its_own_cluster(inner):
    inner.makepyfile(
        """
        import pytest

        @pytest.mark.parametrize("number", range(12))
        def test_parallel(chronik_cluster, chronik_topic, number):
            chronik_cluster.create_topic("the-same-name-in-every-worker")
            chronik_cluster.create_topic(chronik_topic)
        """
    )
    inner.runpytest_subprocess("-n", "4").assert_outcomes(passed=12)


@slow("starts pytest several times")
def test_the_same_tests_run_against_an_external_cluster(inner):
    """The external cluster is a chronik cluster in this process. The nested run knows only its address."""
    inner.makepyfile(
        PASSING
        + """
def test_names(chronik_cluster, chronik_topic):
    chronik_cluster.create_topic(chronik_topic, partitions=2, replication_factor=3)
    assert chronik_cluster.leader(chronik_topic) not in chronik_cluster.followers(chronik_topic)
    assert chronik_cluster.controller() in chronik_cluster.nodes
    assert chronik_cluster.node(1).rack == "rack-1"

def test_faults(chronik_cluster):
    chronik_cluster.node(1).kill()

def test_counters(chronik_cluster):
    chronik_cluster.nodes[0].stats()

def test_history(chronik_cluster):
    chronik_cluster.history("orders")

def test_interception(chronik_cluster):
    chronik_cluster.intercept(api="Produce")

@pytest.mark.chronik(nodes=5)
def test_size(chronik_cluster):
    pass

@pytest.mark.chronik(config={"num.partitions": 2})
def test_config(chronik_cluster):
    pass

def test_own(chronik_cluster_factory):
    pass

def test_session(chronik_session_cluster):
    chronik_session_cluster.create_topic("of-the-session")
"""
    )
    with chronik.Cluster(3) as external:
        result = inner.runpytest_subprocess("--chronik-bootstrap", external.nodes[0].bootstrap_servers, "-rs")
        result.assert_outcomes(passed=3, skipped=7)
        leaders = runtime_of(external).running_engine().leaders()
        assert [leader.topic for leader in leaders if not leader.topic.startswith("__")] == []
    result.stdout.fnmatch_lines(["*Node.kill needs chronik's in-process cluster*"])
    with chronik.Cluster(1) as external:
        result = inner.runpytest_subprocess("--chronik-bootstrap", external.bootstrap_servers, "-k", "test_session")
        result.assert_outcomes(passed=1, deselected=9)


def test_unused_plugin_imports_almost_nothing_and_wraps_no_hook(inner):
    """A run without chronik fixtures imports only the plugin's hooks in addition to what it imports anyway."""
    inner.makepyfile(
        """
        import sys
        from pathlib import Path
        import pytest

        @pytest.mark.xfail(strict=True)
        def test_fails():
            assert False

        def test_plain(request):
            Path("modules.txt").write_text(" ".join(sys.modules))
            assert request.fixturenames == ["request"]
            wrappers = [
                hook.function.__module__
                for caller in vars(request.config.pluginmanager.hook).values()
                for hook in caller.get_hookimpls()
                if hook.hookwrapper or hook.wrapper
            ]
            assert wrappers and not [module for module in wrappers if module.startswith("chronik")]
        """
    )

    def imported_modules(*options):
        inner.runpytest_subprocess("-p", "no:xdist", "-p", "no:timeout", *options).assert_outcomes(passed=1, xfailed=1)
        return set((inner.path / "modules.txt").read_text().split())

    added = imported_modules() - imported_modules("-p", "no:chronik")
    assert added == {"chronik", "chronik.pytest_plugin", "chronik._common", "chronik._common.hooks"}


def test_signatures_of_the_hooks_and_fixtures_import_nothing():
    """Older releases of pytest and pluggy call `inspect.signature`, and lack some classes that the annotations name."""
    code = """
import inspect, sys, pluggy, pytest
import chronik.pytest_plugin

del pluggy.Result, pytest.FixtureDef, pytest.TerminalReporter

def read_signatures(owner, prefixes):
    assert [inspect.signature(inspect.unwrap(getattr(owner, name))) for name in dir(owner) if name.startswith(prefixes)]

read_signatures(chronik.pytest_plugin, ("pytest_", "chronik_", "_chronik_"))
assert {name for name in sys.modules if name.startswith("chronik")} == {"chronik", "chronik.pytest_plugin"}

from chronik._plugin import session
from chronik._plugin.explore import child, interruption, replay, session as search

for module in (session, child, interruption, replay, search):
    for owner in list(vars(module).values()):
        if inspect.isclass(owner) and any(name.startswith("pytest_") for name in vars(owner)):
            read_signatures(owner, "pytest_")
"""
    subprocess.run([sys.executable, "-c", code], check=True)


def test_annotations_of_a_test_are_not_evaluated(inner):
    inner.makepyfile(
        """
        def test_session(chronik_session_cluster):
            pass

        def test_own(chronik_cluster: ImportedOnlyForTypeCheckers):
            pass
        """
    )
    inner.runpytest_subprocess().assert_outcomes(passed=2)


def test_pytest_does_not_rewrite_the_package(inner):
    inner.makepyfile(
        """
        import sys

        def test_loaders(chronik_cluster):
            own = [module for name, module in sys.modules.items() if name.partition(".")[0] == "chronik"]
            rewritten = {module.__name__ for module in own if type(module.__loader__) is type(__loader__)}
            assert rewritten == {"chronik", "chronik.pytest_plugin"}
            assert not {"chronik._plugin.data_report", "chronik._plugin.tracebacks"} & sys.modules.keys()
        """
    )
    # `-p` marks the package for rewriting, as the file list of an installed wheel does.
    result = inner.runpytest_subprocess("-p", "chronik", "-W", "error::pytest.PytestAssertRewriteWarning")
    result.assert_outcomes(passed=1)


FIRST_USES = {
    "body": """
def test_first(request):
    request.getfixturevalue("chronik_cluster").intercept(api="Produce", error="NOT_ENOUGH_REPLICAS")
    request.getfixturevalue("chronik_cluster").produce("orders", "evidence")
""",
    "own": """
def test_first():
    cluster = chronik.Cluster(1).start()
    cluster.produce("orders", "evidence")
    assert False
""",
    "fixture": """
@pytest.fixture(scope="module")
def own():
    with chronik.Cluster(1) as cluster:
        cluster.produce("orders", "evidence")
        yield cluster

def test_first(own): pass
def test_second(own): assert False
""",
}


@pytest.mark.parametrize("use", ["body", *(pytest.param(use, marks=EDGE_CASE) for use in ("own", "fixture"))])
def test_the_first_use_of_chronik_in_the_middle_of_a_test_gets_checks_and_reports(inner, use):
    inner.makepyfile("import chronik, pytest\n" + FIRST_USES[use])
    result = inner.runpytest_subprocess()
    assert result.parseoutcomes()["failed"] == 1
    result.stdout.fnmatch_lines(["*- chronik topics -*", "*value=*evidence*", "*- chronik timeline -*", "file://*"])


def test_stopped_clusters_are_freed_after_their_test(inner):
    inner.makepyfile(
        """
        import gc, weakref

        references = []

        def test_stopped(chronik_cluster, chronik_cluster_factory):
            chronik_cluster.node(1).kill()
            references.extend(map(weakref.ref, (chronik_cluster, chronik_cluster_factory(1))))

        def test_freed():
            gc.collect()
            assert [reference() for reference in references] == [None, None]
        """
    )
    inner.runpytest_subprocess().assert_outcomes(passed=2)


@EDGE_CASE
def test_missing_extension_module_fails_only_the_tests_that_need_a_cluster(inner, monkeypatch):
    package = inner.mkdir("package")
    shutil.copytree(
        os.path.dirname(chronik.__file__), package / "chronik", ignore=shutil.ignore_patterns("*.so", "*.pyd")
    )
    monkeypatch.setenv("PYTHONPATH", str(package), prepend=os.pathsep)
    inner.makepyfile(
        """
        def test_plain():
            pass

        def test_cluster(chronik_cluster):
            pass
        """
    )
    result = inner.runpytest_subprocess()
    result.assert_outcomes(passed=1, errors=1)
    result.stdout.fnmatch_lines(["*_chronik*"])


@slow("starts pytest several times")
def test_project_can_define_its_own_chronik_marker_and_fixture(inner):
    inner.makeini("[pytest]\nmarkers =\n    chronik: tests of the chronicle\n")
    inner.makepyfile(
        """
        import pytest

        @pytest.fixture
        def chronik_cluster():
            return "a cluster of monks"

        @pytest.mark.chronik("of Novgorod")
        def test_own(chronik_cluster, chronik_topic):
            assert chronik_cluster == "a cluster of monks"
        """
    )
    inner.runpytest_subprocess("--strict-markers").assert_outcomes(passed=1)
    with chronik.Cluster(1) as external:
        inner.runpytest_subprocess("--chronik-bootstrap", external.bootstrap_servers).assert_outcomes(passed=1)


@EDGE_CASE
def test_failed_create_topic_does_not_delete_the_existing_topic_of_an_external_cluster(inner):
    inner.makepyfile(
        """
        import chronik
        import pytest

        def test_create(chronik_cluster):
            chronik_cluster.create_topic("temporary")
            with pytest.raises(chronik.KafkaError):
                chronik_cluster.create_topic("orders")
        """
    )
    with chronik.Cluster(1) as external:
        external.create_topic("orders")
        inner.runpytest_subprocess("--chronik-bootstrap", external.bootstrap_servers).assert_outcomes(passed=1)
        assert list(external.topics()) == ["orders"]


@EDGE_CASE
def test_invalid_marker_arguments_are_reported(inner):
    inner.makepyfile(
        """
        import pytest

        @pytest.mark.chronik(5)
        def test_positional(chronik_cluster):
            pass

        @pytest.mark.chronik(allow_errors="text")
        def test_text(chronik_cluster):
            pass

        @pytest.mark.chronik(nods=5)
        def test_unknown(chronik_cluster):
            pass
        """
    )
    result = inner.runpytest_subprocess()
    result.assert_outcomes(errors=3)
    result.stdout.fnmatch_lines(["*takes keywords only*", "*must be a list of patterns*", "*nods*"])


@pytest.mark.parametrize("command", [["chronik"], ["-m", "chronik"]])
def test_cluster_command_runs_until_it_is_stopped(command):
    name = os.path.join(os.path.dirname(sys.executable), "chronik")
    line = [name] if command == ["chronik"] else [sys.executable, *command]
    with subprocess.Popen(
        [*line, "cluster", "--nodes", "2"], stdout=subprocess.PIPE, text=True, creationflags=OWN_CONSOLE
    ) as process:
        assert process.stdout is not None
        first = process.stdout.readline()
        assert first.startswith("bootstrap servers: 127.0.0.1:")
        from chronik.testing import Connection

        with Connection(first.split()[-1]) as connection:
            assert len(connection.metadata().brokers) == 2
        while "Ctrl-C" not in process.stdout.readline():
            pass
        request_stop(process)
        assert process.wait(10) == 0


def test_demo_verifies_that_a_follower_served_the_reads():
    done = subprocess.run(
        [sys.executable, "-m", "chronik", "demo"], capture_output=True, text=True, timeout=170, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert "verified: a follower served the reads" in done.stdout
    assert "!!" not in done.stdout


def test_demo_reports_that_kafka_python_is_missing():
    code = "import sys; sys.modules['kafka'] = None; from chronik.cli import main; sys.exit(main(['demo']))"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 2
    assert "kafka-python is missing" in done.stderr


def test_chronik_server_command_is_installed():
    name = os.path.join(os.path.dirname(sys.executable), "chronik-server")
    done = subprocess.run([name, "--help"], capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0
    assert "chronik-server" in done.stdout
    assert _chronik.__version__


def test_no_report_shows_a_password(inner):
    inner.makepyfile("""
        import chronik, pytest

        SECRET = "tiger-lily"
        USERS = {"alice": SECRET}

        INVALID_OPTIONS = [
            {"users": USERS},
            {"users": USERS, "securty": "SASL_SSL"},
            {"users": USERS | {"bob": ""}, "security": "SASL_SSL"},
            {"users": USERS, "security": "SASL_SSL", "nodes": 0},
            {"config": {"ssl.key.password": SECRET.encode()}},
            {"config": {"ssl.key.password": SECRET, "no.such.key": 1}},
        ]

        @pytest.mark.parametrize("number", range(len(INVALID_OPTIONS)))
        def test_invalid_options(number, chronik_cluster_factory):
            chronik_cluster_factory(**INVALID_OPTIONS[number])

        @pytest.mark.chronik(security="SASL_SSL", users=USERS)
        def test_failure(chronik_cluster):
            chronik_cluster.set_password("", SECRET)
    """)
    result = inner.runpytest_subprocess("--tb=long")
    result.assert_outcomes(failed=7)
    assert "tiger-lily" not in result.stdout.str()
