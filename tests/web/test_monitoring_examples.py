"""The dashboard and alert rules in examples/monitoring pass promtool and use only metrics that a cluster exposes."""

import json
import re
import urllib.request

import pytest
import yaml
from prometheus_client.parser import text_string_to_metric_families

from chronik.testing import Connection
from tests.support.paths import DOCS, ROOT
from tests.support.promtool import promtool

FOLDER = ROOT / "examples" / "monitoring"
PANELS = json.loads((FOLDER / "dashboard.json").read_text())["panels"]
TARGETS = [target for panel in PANELS for target in panel.get("targets", [])]
RULES = [rule for group in yaml.safe_load((FOLDER / "alerts.yml").read_text())["groups"] for rule in group["rules"]]


@pytest.mark.extended(reason="needs promtool")
def test_promtool_accepts_the_configuration_and_its_rules():
    assert f"{len(RULES)} rules found" in promtool(FOLDER, "check", "config", "prometheus.yml")


@pytest.mark.extended(reason="needs promtool")
def test_every_alert_fires_only_after_its_fault():
    cases = yaml.safe_load((FOLDER / "alerts-test.yml").read_text())["tests"]
    assert {case["name"] for case in cases} == {rule["alert"] for rule in RULES}
    promtool(FOLDER, "test", "rules", "alerts-test.yml")


@pytest.mark.extended(reason="needs promtool")
def test_every_query_of_the_dashboard_parses(tmp_path):
    rules = [
        {"record": f"query_{number}", "expr": target["expr"].replace("$__rate_interval", "1m")}
        for number, target in enumerate(TARGETS)
    ]
    (tmp_path / "rules.yml").write_text(yaml.safe_dump({"groups": [{"name": "dashboard", "rules": rules}]}))
    assert f"{len(TARGETS)} rules found" in promtool(FOLDER, "check", "rules", str(tmp_path / "rules.yml"))


def test_the_manual_lists_every_alert_with_its_severity():
    listed = re.findall(r"^\| `(Chronik\w+)` \| (\w+) \|", (DOCS / "operating/monitoring.md").read_text(), re.MULTILINE)
    assert listed == [(rule["alert"], rule["labels"]["severity"]) for rule in RULES]


def metrics_and_labels(query: str, caption: str) -> tuple[set[str], set[str]]:
    """Returns the metric names and label names that a query and its legend or summary use."""
    labels = re.findall(r"(\w+)[=!]~?=?\"", query) + re.findall(r"\{\{(?: \$labels\.)?(\w+)", caption)
    labels += re.findall(r"\w+", " ".join(re.findall(r"by \((.*?)\)", query)))
    bare = re.sub(r"\{.*?\}|\[.*?\]|\w+ by \(.*?\)|\w+\(|\b(and|or|unless)\b", " ", query)
    return set(re.findall(r"[a-z]\w*", bare)), set(labels)


def test_a_running_cluster_has_every_metric_and_label(chronik_cluster_factory, tmp_path):
    tls = {"listeners": "SSL://127.0.0.1:0"}
    cluster = chronik_cluster_factory(1, http=True, data_dir=tmp_path, security="PLAINTEXT", config=tls)
    cluster.create_topic("orders")
    # The error and group series exist only after the first error and the first group.
    with Connection(cluster.bootstrap_servers) as connection:
        assert connection.produce("orders", [b"lost"], partition=7).error_code != 0

        def try_commit() -> bool:
            connection.ask("FindCoordinator", 1, key="billing")
            offsets = [{"name": "orders", "partitions": [{"partition_index": 0, "committed_offset": 0}]}]
            response = connection.ask("OffsetCommit", 5, group_id="billing", topics=offsets)
            return response["topics"][0]["partitions"][0]["error_code"] == 0

        cluster.wait_for(try_commit, 30)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"{cluster.http_url}/metrics") as response:
        families = text_string_to_metric_families(response.read().decode())
    # Prometheus itself adds `up`, `job` and `instance`.
    exposed = {"up": {}} | {sample.name: sample.labels for family in families for sample in family.samples}
    queries = [(target["expr"], target.get("legendFormat", "")) for target in TARGETS]
    for query, caption in queries + [(rule["expr"], rule["annotations"]["summary"]) for rule in RULES]:
        metrics, labels = metrics_and_labels(query, caption)
        assert metrics, query
        for metric in metrics:
            assert metric in exposed, query
            assert labels <= {"job", "instance", *exposed[metric]}, query
