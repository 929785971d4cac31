"""The Helm chart passes Helm's checks, and its pods survive restarts, scaling and lost volumes as local processes."""

from __future__ import annotations

import contextlib
import itertools
import json
import shlex
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import yaml

import chronik
from chronik.testing import Connection, wait_for
from tests.support.certificates import CertificateAuthority
from tests.support.markdown import code_blocks
from tests.support.paths import DOCS, ROOT
from tests.support.pods import CHART, SECONDS, Pods, helm, render

pytestmark = pytest.mark.extended(reason="needs helm")

SECURE = "--values=packaging/helm/values-secure.yaml"
MONITORING = "--set=monitoring.podMonitor=true,monitoring.alerts=true,monitoring.dashboard=true"
PARTITIONS = range(3)


@pytest.fixture
def pods(tmp_path):
    release = Pods(tmp_path)
    release.apply()
    yield release
    release.kill(*release.running)


def create_topic(pods, name="orders", replication_factor=3):
    with Connection(pods.address(0)) as connection:
        connection.create_topic(name, len(PARTITIONS), replication_factor)


def first_success(pods, request):
    """Sends a request to each pod until one succeeds. A real client could not resolve the advertised names here."""
    responses = []

    def attempt():
        for pod in list(pods.running):
            with contextlib.suppress(chronik.ChronikError), Connection(pods.address(pod)) as connection:
                responses.append(request(connection))
                if responses[-1].error_code == 0:
                    return True
        return False

    wait_for(attempt, SECONDS)
    return responses[-1]


def write(pods, value, topic="orders"):
    """Writes a value to every partition."""
    for index in PARTITIONS:
        first_success(pods, lambda connection, index=index: connection.produce(topic, [value], partition=index))


def assert_stored(pods, values, topic="orders"):
    for index in PARTITIONS:
        fetched = first_success(
            pods, lambda connection, index=index: connection.fetch(topic, partition=index, offset=0)
        )
        assert set(values) <= {record.value for record in fetched.records}


@contextlib.contextmanager
def continuous_writes(pods):
    stopped, acknowledged = threading.Event(), []

    def run():
        for number in itertools.takewhile(lambda _: not stopped.wait(0.05), itertools.count()):
            write(pods, b"%d" % number)
            acknowledged.append(b"%d" % number)

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(run)
        try:
            yield acknowledged
        finally:
            stopped.set()
        writer.result()


@pytest.mark.parametrize(
    "arguments", [(), (SECURE, MONITORING, "--set=schemaRegistry.enabled=true,webUi.enabled=true")]
)
def test_helm_lints_the_chart(arguments):
    result = helm("lint", "--strict", CHART, "--set=image.repository=chronik", *arguments)
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.parametrize("value", ["replicas=0", "replica=3", "autoReadmit=yes", "image.repository="])
def test_an_invalid_value_is_named(value):
    result = helm("template", CHART, "--set=image.repository=chronik", f"--set={value}")
    assert result.returncode == 1
    assert value.partition("=")[0] in result.stderr


def test_the_documented_commands_render_this_release():
    commands = [
        shlex.split(line) for block in code_blocks(DOCS / "operating/kubernetes.md") for line in block.commands()
    ]
    commands = [words for words in commands if words[0] == "helm"]
    assert commands
    for words in commands:
        assert words[2:4] == ["chronik", CHART]
        objects = render(*(word for word in words[4:] if word != "--reuse-values"))
        (container,) = objects["StatefulSet", "chronik"]["spec"]["template"]["spec"]["containers"]
        assert container["image"].endswith(f":{chronik.__version__}")


def test_the_registry_accepts_the_names_of_its_service():
    names = '["chronik.shop","chronik.shop.svc","chronik.shop.svc.cluster.local"]'
    assert f"http_hosts = {names}" in str(render("--set=schemaRegistry.enabled=true"))


def test_a_setting_restarts_the_pods_but_scaling_does_not():
    def template(*arguments):
        return render(*arguments)["StatefulSet", "chronik"]["spec"]["template"]

    assert template("--set=replicas=5") == template() != template(r"--set=config.num\.partitions=6")


def test_large_numbers_and_quotes_in_settings_are_kept():
    config = {"log.retention.bytes": 10**12, "super.users": 'User:"a\\b"'}
    text = render(f"--set-json=config={json.dumps(config)}")["Secret", "chronik-config"]["stringData"]["node.toml"]
    assert {f'"{name}" = {json.dumps(value)}' for name, value in config.items()} <= set(text.splitlines())


def test_monitoring_and_the_disruption_budget_select_the_pods():
    objects, examples = render(MONITORING), ROOT / "examples" / "monitoring"
    labels = objects["StatefulSet", "chronik"]["spec"]["template"]["metadata"]["labels"]
    for kind in ("PodMonitor", "PodDisruptionBudget"):
        assert objects[kind, "chronik"]["spec"]["selector"]["matchLabels"].items() <= labels.items()
    assert objects["PrometheusRule", "chronik"]["spec"] == yaml.safe_load((examples / "alerts.yml").read_text())
    dashboard = objects["ConfigMap", "chronik-dashboard"]["data"]["chronik.json"]
    assert json.loads(dashboard) == json.loads((examples / "dashboard.json").read_text())


def test_pods_survive_late_names_a_rolling_restart_and_a_lost_volume(pods):
    for pod in range(3):
        pods.start(pod)
    pods.wait_for_log(0, f"cannot resolve {pods.host_name(2)}")
    assert pods.probe(0, "livenessProbe")
    assert not pods.probe(0, "readinessProbe")
    pods.publish_names()
    pods.wait_until_ready(0, 1, 2)
    create_topic(pods)
    with continuous_writes(pods) as acknowledged:
        for pod in (2, 1, 0):
            pods.terminate(pod)
            write(pods, b"during a restart")
            pods.start_and_wait(pod)
        pods.kill(0)
        check = pods.execute(1, "chronik-server", "health", "--safe-to-stop")
        assert (check.returncode, "safe to stop" in check.stderr) == (1, True)
        shutil.rmtree(pods.volume(0))
        pods.start_and_wait(0)
        # Without the hook, so that readiness alone must guarantee the vote.
        pods.kill(1)
        write(pods, b"with the new volume")
    assert acknowledged
    assert_stored(pods, [*acknowledged, b"during a restart", b"with the new volume"])


def test_pods_scale_out_and_in(pods):
    pods.start_and_wait(0, 1, 2)
    pods.apply("--set=replicas=4")
    pods.start_and_wait(3)
    create_topic(pods)
    write(pods, b"before")
    # The peers now differ from the initial members, for an initial pod and for the added one.
    for pod in (0, 3):
        pods.terminate(pod)
        shutil.rmtree(pods.volume(pod))
        pods.start_and_wait(pod)
    removal = pods.execute(0, "chronik-server", "remove", "--node-id", "3")
    assert removal.returncode == 0, removal.stderr
    assert pods.running[3].wait(SECONDS) == 0
    pods.start(3)
    pods.publish_names()
    assert pods.running[3].wait(SECONDS) == 1
    pods.apply()
    pods.terminate(1)
    write(pods, b"after")
    pods.start_and_wait(1)
    assert_stored(pods, [b"before", b"after"])


def test_pods_do_not_bootstrap_a_second_cluster(pods):
    pods.start_and_wait(0, 1, 2)
    assert "bootstrapped a new cluster" in pods.log(0)
    pods.apply("--set=replicas=4")
    pods.start_and_wait(3)
    pods.kill(0, 1, 2, 3)
    for pod in range(3):
        shutil.rmtree(pods.volume(pod))
        pods.start(pod)
    pods.publish_names()
    pods.wait_for_log(0, "missing=[NodeId(3)]")
    pods.start(3)
    pods.publish_names()
    pods.wait_for_log(0, "the peers already form a cluster")
    assert "bootstrapped a new cluster" not in pods.log(0)
    assert not pods.probe(0, "readinessProbe")


def test_pods_give_up_the_only_replica_only_on_request(pods, tmp_path):
    pods.start_and_wait(0, 1, 2)
    create_topic(pods, "single", replication_factor=1)
    write(pods, b"only copy", "single")
    pods.kill(1)
    detached = pods.volume(1).rename(tmp_path / "detached")
    pods.start(1)
    pods.publish_names()
    pods.wait_for_log(1, "this affects partition single-")
    assert not pods.probe(1, "readinessProbe")
    assert "has no vote" in pods.execute(1, "chronik-server", "health").stderr
    pods.kill(1)
    shutil.rmtree(pods.volume(1))
    detached.rename(pods.volume(1))
    pods.start_and_wait(1)
    assert_stored(pods, [b"only copy"], "single")

    pods.kill(1)
    shutil.rmtree(pods.volume(1))
    pods.apply("--set=autoReadmit=always")
    pods.start_and_wait(1)


def test_pods_pass_their_probes_with_tls_and_sasl(pods, tmp_path):
    module = "org.apache.kafka.common.security.plain.PlainLoginModule"
    pods.secrets |= {
        "chronik-tls": {"node.pem": CertificateAuthority(tmp_path / "ca").issue("node").read_text()},
        "chronik-users": {"jaas": f'{module} required user_admin="tiger";'},
        "own": {"secret": "a secret of the operator"},
    }
    pods.apply(SECURE, "--set=raftSecret.name=own")
    pods.start_and_wait(0, 1, 2)
    assert pods.probe(0, "livenessProbe")
    assert "tiger" not in pods.log(0)
    level = pods.execute(0, "chronik-server", "level", "--raise")
    assert level.returncode == 0, level.stderr
    pods.terminate(2)


def test_checkout_without_symbolic_links_is_reported(tmp_path):
    chart = shutil.copytree(ROOT / CHART, tmp_path / "chronik")
    for link in (ROOT / CHART / "files").iterdir():
        (chart / "files" / link.name).write_text(str(link.readlink()))
    command = ["template", "chronik", str(chart), "--set=image.repository=chronik"]
    assert helm(*command).returncode == 0
    assert "checked out without symbolic links" in helm(*command, MONITORING).stderr
