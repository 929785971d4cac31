"""Renders the Helm chart with `helm template`, against given objects instead of an API server."""

import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Mapping
from pathlib import Path

import pytest
import yaml

from tests.support.markdown import code_blocks
from tests.support.paths import DOCS, ROOT

CHART = "packaging/helm/chronik"
BLOCKS = code_blocks(DOCS / "operating/kubernetes.md")
SECONDS = 90
LOOKUP = """{{- define "chronik.lookup" -}}
{{- get (fromJson LIVE) (print .kind "/" .name) | default dict | toJson -}}
{{- end }}"""

Objects = dict[tuple[str, str], dict]
"""Kubernetes objects by kind and name."""


class RenderError(Exception):
    """Helm rejected the chart or its values."""


def helm(*arguments: str) -> subprocess.CompletedProcess[str]:
    if shutil.which("helm") is None:
        pytest.skip("no helm on PATH")
    environment = os.environ | {"KUBECONFIG": os.devnull}
    return subprocess.run(
        ["helm", *arguments], cwd=ROOT, env=environment, capture_output=True, text=True, timeout=SECONDS, check=False
    )


def render(*arguments: str, live: Mapping[tuple[str, str], dict] | None = None) -> Objects:
    """Returns the objects of a release named `chronik`. `live` is what the chart finds in the API server."""
    with tempfile.TemporaryDirectory() as folder:
        copy = shutil.copytree(ROOT / CHART, Path(folder, "chronik"))
        if live:
            by_name = json.dumps({"/".join(key): item for key, item in live.items()})
            (copy / "templates/_lookup.tpl").write_text(LOOKUP.replace("LIVE", json.dumps(by_name)))
        result = helm(
            "template", "chronik", str(copy), "--namespace=shop", "--set=image.repository=chronik", *arguments
        )
    if result.returncode:
        raise RenderError(result.stderr)
    return {(item["kind"], item["metadata"]["name"]): item for item in yaml.safe_load_all(result.stdout) if item}


def pod_object(*, is_ready: bool, termination_message: str = "") -> dict:
    """Returns the parts of a Pod that the chart reads."""
    last_state = {"terminated": {"message": termination_message}} if termination_message else {}
    conditions = [{"type": "PodScheduled", "status": "True"}, {"type": "Ready", "status": str(is_ready)}]
    return {"metadata": {}, "status": {"conditions": conditions, "containerStatuses": [{"lastState": last_state}]}}
