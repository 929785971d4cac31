"""The other ways to start a Schema Registry: the pytest plugin, the command line, testcontainers and the server."""

import json
import re
import subprocess
import sys
from contextlib import contextmanager

import pytest

import chronik
from chronik.testcontainers import RedpandaContainer
from chronik.testing import Connection, wait_for
from tests.support.cli import CHRONIK, ENVIRONMENT
from tests.support.paths import ROOT
from tests.support.ports import free_ports
from tests.support.servers import SERVER
from tests.support.tiers import slow
from tests.support.web import WebClient

SUBJECTS = """
import json, os, urllib.request

def subjects(url, data=None):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    if data:
        request = urllib.request.Request(f"{url}/subjects/a/versions", data, {"Content-Type": "application/json"})
        opener.open(request).close()
    with opener.open(f"{url}/subjects") as response:
        return json.load(response)
"""
EXPORT = ROOT / "tests/data/schema-exports/format-1.json"
BODY = json.dumps({"schema": '"string"'}).encode()


def register(url):
    status, _, text = WebClient(url).request("/subjects/a/versions", "POST", {"Content-Type": "application/json"}, BODY)
    return json.loads(text)["id"] if status == 200 else None


def test_marker_turns_the_registry_on_and_each_test_starts_without_schemas(pytester):
    pytester.makepyfile(
        SUBJECTS
        + f"""
import chronik, pytest

@pytest.mark.parametrize("run", range(2))
@pytest.mark.chronik(nodes=1, schema_registry=True)
def test_option(chronik_cluster, run):
    assert subjects(chronik_cluster.schema_registry_url) == []
    assert subjects(chronik_cluster.schema_registry_url, {BODY!r}) == ["a"]

@pytest.mark.chronik(nodes=1, env="REGISTRY={{schema_registry_url}}")
def test_placeholder():
    assert subjects(os.environ["REGISTRY"]) == []

def test_off(chronik_cluster):
    with pytest.raises(chronik.ClusterStateError):
        chronik_cluster.schema_registry_url
"""
    )
    pytester.runpytest_subprocess().assert_outcomes(passed=4)


@slow("starts pytest several times")
def test_ini_option_gives_its_port_to_the_session_cluster_only(pytester):
    (port,) = free_ports(1)
    pytester.makeini(f"[pytest]\nchronik_listen = auto\nchronik_schema_registry = {port}")
    pytester.makepyfile(
        SUBJECTS
        + f"""
assert subjects("http://127.0.0.1:{port}", {BODY!r}) == ["a"]

def test_own_registry(chronik_cluster):
    assert subjects(chronik_cluster.schema_registry_url) == []
"""
    )
    pytester.runpytest_subprocess().assert_outcomes(passed=1)
    result = pytester.runpytest_subprocess("--chronik-schema-registry", "yes")
    result.stderr.fnmatch_lines(["*chronik_schema_registry: 'yes' is not a port*"])


@slow("starts pytest-xdist workers")
def test_chronik_env_turns_the_registry_on_and_xdist_workers_share_it(pytester):
    pytester.makeini("[pytest]\nchronik_env = REGISTRY={schema_registry_url}")
    pytester.makepyfile(
        SUBJECTS
        + """
def test_shared(chronik_session_cluster):
    assert chronik_session_cluster.schema_registry_config() == {"url": os.environ["REGISTRY"]}
    assert subjects(os.environ["REGISTRY"]) == []
"""
    )
    pytester.runpytest_subprocess("-n", "1").assert_outcomes(passed=1)
    result = pytester.runpytest_subprocess("--chronik-bootstrap", "127.0.0.1:1")
    result.stderr.fnmatch_lines(["*{schema_registry_url}, which is unknown for the cluster of --chronik-bootstrap*"])


@pytest.mark.parametrize(
    ("options", "variable"),
    [(["--port", "auto", "--schema-registry"], "SCHEMA_REGISTRY_URL"), (["--env", "URL={schema_registry_url}"], "URL")],
    ids=["flag", "placeholder"],
)
def test_chronik_run_passes_the_url(options, variable):
    script = f"{SUBJECTS}\nprint(subjects(os.environ[{variable!r}], {BODY!r}))"
    command = [*CHRONIK, "run", *options, "--", sys.executable, "-c", script]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False, env=ENVIRONMENT)
    assert (done.stdout, "Schema Registry at http://" in done.stderr) == ("['a']\n", True), done.stderr


def test_chronik_run_imports_schemas():
    script = f"{SUBJECTS}\nprint('orders-value' in subjects(os.environ['SCHEMA_REGISTRY_URL']))"
    command = [*CHRONIK, "run", "--port", "auto", "--schemas", EXPORT, "--", sys.executable, "-c", script]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False, env=ENVIRONMENT)
    assert done.stdout == "True\n", done.stderr


@slow("starts pytest")
def test_chronik_schemas_applies_to_all_clusters(pytester):
    (pytester.path / "schemas.json").write_bytes(EXPORT.read_bytes())
    pytester.makeini("[pytest]\nchronik_listen = auto\nchronik_schemas = schemas.json")
    test = """
def test_both(chronik_cluster, chronik_session_cluster):
    for cluster in (chronik_cluster, chronik_session_cluster):
        assert "orders-value" in subjects(cluster.schema_registry_url)
"""
    pytester.makepyfile(**{"folder/test_both": SUBJECTS + test})
    pytester.runpytest_subprocess().assert_outcomes(passed=1)
    result = pytester.runpytest_subprocess("--chronik-schemas=missing.json")
    result.stderr.fnmatch_lines(["*cannot read the schemas*missing.json*"])


@contextmanager
def serving(command, log, environment):
    """Runs a command, and yields the URL of the registry that it prints."""
    pattern = re.compile(r"Schema Registry(?::| at) (http\S+)\n")
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output, env=environment) as process:
        try:
            wait_for(lambda: pattern.search(log.read_text()), 60)
            yield pattern.search(log.read_text())[1]
        finally:
            process.kill()


def test_chronik_cluster_prints_the_url(tmp_path):
    with serving([*CHRONIK, "cluster", "--nodes", "1", "--schema-registry"], tmp_path / "log", ENVIRONMENT) as url:
        assert register(url) == 1


def test_redpanda_container_serves_kafka_and_the_registry():
    (port,) = free_ports(1)
    with RedpandaContainer("redpandadata/redpanda:v24.2.1").with_bind_ports(8081, port) as redpanda:
        url = redpanda.get_schema_registry_address()
        assert url == f"http://{redpanda.get_container_host_ip()}:{redpanda.get_exposed_port(8081)}"
        assert (redpanda.get_exposed_port(redpanda.schema_registry_port), register(url)) == (port, 1)
        with Connection(redpanda.get_bootstrap_server()) as connection:
            assert connection.metadata([]).brokers[0].port == redpanda.get_exposed_port(redpanda.redpanda_port)
        with pytest.raises(chronik.NotFoundError, match="9092 for Kafka and 8081"):
            redpanda.get_exposed_port(9644)
        with pytest.raises(chronik.AddressError, match=f"cannot listen on port {port}"):
            RedpandaContainer().with_bind_ports(8081, port).start()


def test_server_keeps_schemas_across_a_kill_and_serves_them_only_on_their_port(tmp_path):
    kafka, web, registry = free_ports(3)
    command = [SERVER, f"--data-dir={tmp_path / 'data'}", f"--kafka-port={kafka}", f"--http={web}"]
    with serving([*command, f"--schema-registry={registry}"], tmp_path / "first.log", {}) as url:
        assert url == f"http://127.0.0.1:{registry}"
        wait_for(lambda: register(url), 60)
        assert WebClient(f"http://127.0.0.1:{web}").status("/subjects") == WebClient(url).status("/metrics") == 404
    with serving(command, tmp_path / "second.log", {"CHRONIK_SCHEMA_REGISTRY": str(registry)}) as url:
        statuses = []
        wait_for(lambda: statuses.append(WebClient(url).status("/schemas/ids/1")) or statuses[-1] < 500, 60)
        assert statuses[-1] == 200


def test_check_lists_the_port_among_the_settings_and_the_protected_ports():
    command = [SERVER, "--check", "--schema-registry", "8081"]
    output = subprocess.run(command, env={}, capture_output=True, text=True, check=True, timeout=60).stdout
    assert len(re.findall(r"schema registry +127\.0\.0\.1:8081", output)) == 2
