"""The Helm chart passes Helm's checks, and renders the expected objects. `make deploy-test` runs it in Kubernetes."""

import contextlib
import json
import shlex
import shutil

import pytest
import yaml

import chronik
from tests.support.chart import BLOCKS, CHART, RenderError, helm, pod_object, render
from tests.support.paths import ROOT
from tests.support.promtool import promtool

pytestmark = pytest.mark.extended(reason="needs helm")

SECURE = "--values=packaging/helm/values-secure.yaml"
MONITORING = "--set=monitoring.podMonitor=true,monitoring.alerts=true,monitoring.dashboard=true"
REMOVED = "ERROR node 3 cannot join its cluster: Broker 3 was removed from the cluster.\n"


def pod_spec(objects):
    return objects["StatefulSet", "chronik"]["spec"]["template"]["spec"]


def configuration_file(objects):
    name = pod_spec(objects)["volumes"][0]["secret"]["secretName"]
    return objects["Secret", name]["stringData"]["node.toml"]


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
    commands = [words for words in commands if words[:2] == ["helm", "install"] or "--reuse-values" in words]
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


@pytest.mark.parametrize(
    ("image", "version", "is_ready", "values", "is_checked"),
    [
        ("old", chronik.__version__, True, "", True),
        ("old", chronik.__version__, True, "updateStrategy=OnDelete", True),
        ("new", "0.7.0", True, "", True),
        ("new", chronik.__version__, True, "", False),
        ("old", "0.7.0", False, "", False),
        ("old", "0.7.0", True, "maintenance=true", False),
        ("old", "0.7.0", True, "skipChecksAtRevision=1", False),
    ],
)
def test_another_release_is_checked_against_the_running_nodes(image, version, is_ready, values, is_checked):
    pod = pod_object(is_ready=is_ready) | {
        "metadata": {"labels": {"app.kubernetes.io/version": version}},
        "spec": {"containers": [{"image": f"chronik:{image}"}]},
    }
    objects = render("--set=image.tag=new", f"--set={values}", live={("Pod", "chronik-1"): pod})
    assert (("Job", "chronik-check") in objects) == is_checked
    if is_checked:
        labels = objects["Job", "chronik-check"]["spec"]["template"]["metadata"]["labels"]
        assert not objects["Service", "chronik"]["spec"]["selector"].items() <= labels.items()


def test_only_unused_settings_of_the_release_are_deleted():
    def secret(name, release="chronik", annotations=("helm.sh/hook",)):
        labels = {"app.kubernetes.io/instance": release}
        return {"metadata": {"name": name, "labels": labels, "annotations": dict.fromkeys(annotations, "")}}

    def mounting(name):
        return {"spec": {"volumes": [{"emptyDir": {}}, {"secret": {"secretName": name}}]}}

    current = pod_spec(render())["volumes"][0]["secret"]["secretName"]
    secrets = [
        *map(secret, [current, "chronik-config-unused", "chronik-config-pod", "chronik-config-template", "chronik-x"]),
        secret("chronik-config-other", release="other"),
        secret("chronik-config-of-the-operator", annotations=()),
        {"metadata": {"name": "chronik-config-unlabelled"}},
    ]
    live = {
        ("Secret", ""): {"items": secrets},
        ("Pod", ""): {"items": [mounting("chronik-config-pod"), {"spec": {}}]},
        ("StatefulSet", "chronik"): {"spec": {"replicas": 3, "template": mounting("chronik-config-template")}},
    }
    deleted = [name for (_, name), item in render(live=live).items() if "hook-succeeded" in str(item["metadata"])]
    assert deleted == ["chronik-config-unused"]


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
