"""The Helm chart passes Helm's checks, and its pods follow the manual's procedures as local processes."""

import contextlib
import itertools
import json
import shlex
import shutil
import socket
import ssl
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import yaml

import chronik
from chronik.testing import Connection, wait_for
from tests.support.certificates import CertificateAuthority
from tests.support.chart import CHART, SECONDS, RenderError, helm, pod_object, render
from tests.support.kubectl import BLOCKS, Operator
from tests.support.paths import ROOT
from tests.support.pods import Pods
from tests.support.promtool import promtool
from tests.tools.upgrade.old_release import COMMITS

pytestmark = pytest.mark.extended(reason="needs helm")

SECURE = "--values=packaging/helm/values-secure.yaml"
MONITORING = "--set=monitoring.podMonitor=true,monitoring.alerts=true,monitoring.dashboard=true"
PARTITIONS = range(3)
JAAS = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="tiger";'
REMOVED = "ERROR node 3 cannot join its cluster: Broker 3 was removed from the cluster.\n"


@pytest.fixture
def pods(tmp_path):
    release = Pods(tmp_path)
    release.apply()
    yield release
    release.kill(*release.running)


@pytest.fixture
def operator(pods, tmp_path):
    return Operator(pods, tmp_path)


@pytest.fixture
def packaging_of_0_8(tmp_path):
    paths = ["packaging/helm", "examples/monitoring"]
    archive = subprocess.run(["git", "archive", COMMITS["0.8"], *paths], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip("the git history lacks release 0.8")
    subprocess.run(["tar", "-x"], cwd=tmp_path, input=archive.stdout, check=True)
    return tmp_path / "packaging/helm"


def pod_spec(objects):
    return objects["StatefulSet", "chronik"]["spec"]["template"]["spec"]


def configuration_file(objects):
    name = pod_spec(objects)["volumes"][0]["secret"]["secretName"]
    return objects["Secret", name]["stringData"]["node.toml"]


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
    commands = [shlex.split(line) for block in BLOCKS for line in block.commands()]
    commands = [words for words in commands if words[0] == "helm"]
    assert commands
    for words in commands:
        assert words[2:4] == ["chronik", CHART]
        objects = render(*(word for word in words[4:] if word != "--reuse-values"))
        (container,) = pod_spec(objects)["containers"]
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
    text = configuration_file(render(f"--set-json=config={json.dumps(config)}"))
    assert {f'"{name}" = {json.dumps(value)}' for name, value in config.items()} <= set(text.splitlines())


def test_monitoring_and_the_disruption_budget_select_the_pods():
    objects, examples = render(MONITORING), ROOT / "examples" / "monitoring"
    labels = objects["StatefulSet", "chronik"]["spec"]["template"]["metadata"]["labels"]
    for kind in ("PodMonitor", "PodDisruptionBudget"):
        assert objects[kind, "chronik"]["spec"]["selector"]["matchLabels"].items() <= labels.items()
    *shared, _ = objects["PrometheusRule", "chronik"]["spec"]["groups"]
    assert shared == yaml.safe_load((examples / "alerts.yml").read_text())["groups"]
    dashboard = objects["ConfigMap", "chronik-dashboard"]["data"]["chronik.json"]
    assert json.loads(dashboard) == json.loads((examples / "dashboard.json").read_text())


def test_an_alert_fires_for_pods_without_a_scrape_target(tmp_path):
    objects = render(MONITORING)
    job = objects["PodMonitor", "chronik"]["spec"]["podMetricsEndpoints"][0]["relabelings"][0]["replacement"]
    # Pod 0 is replaced quickly, and later all pods disappear one after another. Another cluster does not count.
    values = ["1x4 stale _ 1x23 stale", "1x40 stale", "1x20 stale"]
    series = [{"series": f'up{{job="{job}", pod="{pod}"}}', "values": text} for pod, text in enumerate(values)]
    series.append({"series": 'up{job="chronik/shop/other"}', "values": "1x60"})
    alert = f'ALERTS{{alertname="ChronikPodsMissing", alertstate="firing", severity="critical", job="{job}"}}'
    checks = [
        {"expr": f"count({alert}) or vector(0)", "eval_time": time, "exp_samples": [{"labels": "{}", "value": count}]}
        for time, count in [("6m", 0), ("20m", 0), ("29m", 1), ("60m", 1)]
    ]
    case = {"interval": "1m", "input_series": series, "promql_expr_test": checks}
    (tmp_path / "rules.yml").write_text(yaml.safe_dump(objects["PrometheusRule", "chronik"]["spec"]))
    (tmp_path / "test.yml").write_text(yaml.safe_dump({"rule_files": ["rules.yml"], "tests": [case]}))
    promtool(tmp_path, "test", "rules", "test.yml")
    assert "ChronikPodsMissing" not in str(render("--set=monitoring.alerts=true"))


@pytest.mark.parametrize(
    ("states", "values", "error"),
    [
        ("unready ready ready", "", "not ready: chronik-0. .* --set skipChecksAtRevision=1"),
        ("ready missing terminating", "", "not ready: chronik-1, chronik-2"),
        ("ready ready unready", "", "not ready: chronik-2"),
        ("ready ready updated", "", None),
        ("unready ready updated", "", r"not ready: chronik-0\."),
        ("unready unready unready", "", None),
        ("unready ready ready", "updateStrategy=OnDelete", None),
        ("unready ready ready", "maintenance=true", None),
        ("unready ready ready", "skipChecksAtRevision=1", None),
        ("unready ready ready", "skipChecksAtRevision=7", "not ready"),
        ("ready ready ready", "replicas=5", None),
        ("ready ready ready removed removed", "", None),
        ("ready ready ready ready unready", "", "from 5 to 3 .* removed from the cluster: chronik-3, chronik-4"),
        ("ready ready ready missing", "maintenance=true", "from 4 to 3"),
        ("ready ready ready ready", "skipChecksAtRevision=1", None),
    ],
)
def test_an_upgrade_is_rejected_if_it_could_stop_the_majority(states, values, error):
    """A pod in the state `updated` has failed with the template of an unfinished rollout."""
    objects = {
        "ready": pod_object(is_ready=True),
        "unready": pod_object(is_ready=False, termination_message="the disk is full"),
        "updated": pod_object(is_ready=False),
        "removed": pod_object(is_ready=False, termination_message=REMOVED),
        "terminating": pod_object(is_ready=True) | {"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}},
        "missing": {},
    }
    live = {("Pod", f"chronik-{pod}"): objects[state] for pod, state in enumerate(states.split())}
    status = {"currentRevision": "old", "updateRevision": "new" if "updated" in states else "old"}
    live["StatefulSet", "chronik"] = {"spec": {"replicas": len(live)}, "status": status}
    with pytest.raises(RenderError, match=error) if error else contextlib.nullcontext():
        render(f"--set={values}", live=live)


@pytest.mark.parametrize(("limit", "expected"), [("1Gi", ["limits.memory"]), ("null", [])])
def test_the_memory_limit_is_passed_on(limit, expected):
    variables = pod_spec(render(f"--set=resources.limits.memory={limit}"))["containers"][0]["env"]
    sources = [variable["valueFrom"] for variable in variables if variable["name"] == "CHRONIK_MEMORY_LIMIT"]
    assert [source["resourceFieldRef"]["resource"] for source in sources] == expected


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ((SECURE, r"--set=config.ssl\.keystore\.location=node.pem"), "both tlsSecret and the setting ssl.keystore"),
        (("--set=securityProtocol=SSL",), "needs a certificate; set tlsSecret"),
        (("--set-string=image.tag=0.5.0",), "cannot read secrets from files; use a later image"),
        (("--set=tlsSecret=mine",), "no effect with securityProtocol PLAINTEXT"),
        ((f'--set-json=config={{"log.retention.ms": {2**63 - 1}}}',), "log.retention.ms .* put the number in quotes"),
    ],
)
def test_values_with_which_no_node_would_start_are_rejected(arguments, error):
    with pytest.raises(RenderError, match=error):
        render(*arguments)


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
    with pytest.raises(RenderError, match="not been removed from the cluster: chronik-3"):
        pods.apply()
    removal = pods.execute(0, "chronik-server", "remove", "--node-id", "3")
    assert removal.returncode == 0, removal.stderr
    assert pods.running[3].wait(SECONDS) == 0
    pods.restart_container(3)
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


def test_pods_give_up_the_only_replica_only_on_request(pods, operator, tmp_path):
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

    operator.follow("Lost volume")
    wait_for(lambda: "has no vote" in pods.execute(0, "chronik-server", "cluster", "describe").stdout, SECONDS)
    operator.follow("Lost volume", 1)
    write(pods, b"rebuilt", "single")


def test_a_pod_accepts_the_loss_of_corrupt_data(pods, operator):
    pods.start_and_wait(0, 1, 2)
    create_topic(pods, "single", replication_factor=1)
    write(pods, b"will be lost", "single")
    pods.kill(1)
    for segment in pods.volume(1).glob("data/*/*.log"):
        if b"will be lost" in segment.read_bytes():
            shutil.rmtree(segment.parent)
    pods.start(1)
    pods.publish_names()
    pods.wait_for_log(1, "run `chronik-server repair`")
    operator.follow("Accept data loss")
    write(pods, b"new", "single")
    assert_stored(pods, [b"new"], "single")


def test_pods_keep_their_settings_until_they_are_replaced(pods, operator, tmp_path):
    pods.start_and_wait(0, 1, 2)
    pods.apply(r"--set=config.num\.partition=3")
    pods.terminate(2)
    pods.start(2)
    assert pods.running[2].wait(SECONDS) == 2
    pods.restart_container(0)
    pods.wait_until_ready(0, 1)

    authority = CertificateAuthority(tmp_path / "ca")

    def issue(name):
        key, begin, certificate = authority.issue(name).read_text().partition("-----BEGIN CERTIFICATE")
        pods.secrets["chronik-tls"] = {"tls.key": key, "tls.crt": begin + certificate}

    def served_name():
        host, port = pods.address(0).split(":")
        context = ssl.create_default_context(cafile=authority.certificate)
        context.verify_flags = ssl.VERIFY_DEFAULT
        with (
            socket.create_connection((host, int(port)), SECONDS) as plain,
            context.wrap_socket(plain, server_hostname="localhost") as connection,
        ):
            return connection.getpeercert()["subject"][0][0][1]

    issue("first")
    pods.secrets["chronik-users"] = {"jaas": JAAS}
    pods.apply(SECURE)
    pods.kill(2)
    pods.start_and_wait(2)
    pods.roll_out()
    assert pods.probe(0, "livenessProbe")
    process = Path(f"/proc/{pods.running[0].pid}")
    visible = (process / "cmdline").read_text() + (process / "environ").read_text() + pods.log(0)
    assert "tiger" not in visible
    assert pods.secrets["chronik-raft"]["secret"] not in visible
    assert "node 1 is safe to stop" in operator.follow("Restarts and upgrades")

    assert served_name() == "first"
    issue("renewed")
    pods.update_mounts()
    wait_for(lambda: served_name() == "renewed", SECONDS)


def test_pods_upgrade_from_the_chart_of_release_0_8(packaging_of_0_8, tmp_path):
    pods = Pods(tmp_path)
    pem = CertificateAuthority(tmp_path / "ca").issue("node").read_text()
    key, begin, certificate = pem.partition("-----BEGIN CERTIFICATE")
    pods.secrets |= {
        "chronik-tls": {"tls.key": key, "tls.crt": begin + certificate},
        "chronik-users": {"jaas": JAAS},
        "own": {"secret": "a secret of the operator\n"},
    }
    values = (f"--values={packaging_of_0_8}/values-secure.yaml", "--set=raftSecret.name=own")
    pods.apply(*values, chart=packaging_of_0_8 / "chronik")
    try:
        pods.start_and_wait(0, 1, 2)
        pods.apply(reuse_values=True)
        assert pods.outdated() == [2, 1, 0]
        pods.restart_container(0)
        pods.wait_until_ready(0)
        pods.roll_out()
    finally:
        pods.kill(*pods.running)


def test_pods_replace_their_peer_secret_while_a_client_writes(pods, operator, tmp_path):
    pods.start_and_wait(0, 1, 2)
    create_topic(pods)
    old_secret = pods.secrets["chronik-raft"]["secret"]
    (tmp_path / "raft.secret").write_text("0123456789abcdef" * 4 + "\n")
    with continuous_writes(pods) as acknowledged:
        operator.follow("Replace the peer secret")
    assert acknowledged
    assert_stored(pods, acknowledged)
    assert pods.execute(0, "chronik-server", "level").returncode == 0
    assert pods.execute(0, "chronik-server", "level", f"--set=chronik.raft.secret={old_secret}").returncode == 1


def test_pods_restore_a_backup_and_recover_from_a_lost_majority(pods, operator):
    pods.start_and_wait(0, 1, 2)
    create_topic(pods)
    write(pods, b"backed up")
    assert "is intact" in operator.follow("Backup")
    create_topic(pods, "later")

    assert "Node 0 is now the only member" in operator.follow("Restore a backup")
    assert not pods.probe(0, "readinessProbe")
    operator.follow("Start the new cluster")
    assert_stored(pods, [b"backed up"])
    with Connection(pods.address(0)) as connection:
        assert "later" not in {topic.name for topic in connection.metadata(None).topics}

    # Without pod 2, the write is acknowledged only when pod 1 has it.
    pods.terminate(2)
    write(pods, b"after the restore")
    pods.kill(0)
    operator.follow("Lost majority")
    assert "Node 0 is now the only member" in operator.follow("Lost majority", 1)
    operator.follow("Start the new cluster")
    assert pods.host_name(2) in operator.follow("Manage the cluster")
    pods.kill(0)
    assert_stored(pods, [b"backed up", b"after the restore"])


def test_a_pod_in_maintenance_is_neither_replaced_nor_restarted():
    objects = render("--set=maintenance=true")
    assert objects["StatefulSet", "chronik"]["spec"]["updateStrategy"]["type"] == "OnDelete"
    assert not {"livenessProbe", "lifecycle"} & pod_spec(objects)["containers"][0].keys()


def test_checkout_without_symbolic_links_is_reported(tmp_path):
    chart = shutil.copytree(ROOT / CHART, tmp_path / "chronik")
    for link in (ROOT / CHART / "files").iterdir():
        (chart / "files" / link.name).write_text(str(link.readlink()))
    command = ["template", "chronik", str(chart), "--set=image.repository=chronik"]
    assert helm(*command).returncode == 0
    assert "checked out without symbolic links" in helm(*command, MONITORING).stderr
