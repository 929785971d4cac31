"""A release of the Helm chart in a Kubernetes namespace of its own."""

import json
import shlex
import sys
from pathlib import Path
from typing import Any

from tests.support.chart import BLOCKS, CHART
from tests.support.paths import ROOT
from tests.tools.deploy.kubernetes_cluster import NODE_NAME, WAIT_SECONDS, poll, wait_for_success
from tests.tools.deploy.sandbox import Sandbox

UPGRADE = f"helm upgrade chronik {CHART} --reuse-values"
VOLUMES = 16
COMMAND_SECONDS = 300


class Release:
    """Runs an operator's commands in a new namespace, which enforces the restricted Pod Security Standard."""

    def __init__(self, node: Sandbox, folder: Path) -> None:
        self.node, self.folder = node, folder
        (folder / "packaging").symlink_to(ROOT / "packaging")
        namespace = {"generateName": "shop-", "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}
        self.namespace = self._create({"kind": "Namespace", "metadata": namespace}).removeprefix("namespace/")
        self.run(f"kubectl config set-context --current --namespace={self.namespace}")
        self._create({"kind": "List", "items": [self._new_volume(number) for number in range(VOLUMES)]})
        wait_for_success(node, "kubectl get serviceaccount/default")

    def run(self, script: str) -> str:
        sys.stdout.write(f"$ {script}\n")
        return self.node.run(script, self.folder, timeout=COMMAND_SECONDS)

    def fail(self, command: str) -> str:
        """Runs a command that must fail, and returns all its output."""
        return self.run(f"! {command} 2>&1")

    def follow(self, heading: str, index: int = 0) -> str:
        """Runs a code block of the manual, except for the commands that build and push the image."""
        block = [block for block in BLOCKS if block.heading == heading][index]
        return "\n".join(self.run(line) for line in block.commands() if not line.startswith("docker "))

    def upgrade(self, arguments: str = "") -> None:
        self.run(f"{UPGRADE} {arguments}")
        self.wait_for_rollout()

    def wait_for_rollout(self) -> None:
        self.run("kubectl rollout status statefulset/chronik")

    def get(self, name: str) -> dict[str, Any]:
        return json.loads(self.node.run(f"kubectl get {name} --output=json"))

    def pod_ids(self) -> dict[str, str]:
        """Returns the UID of each pod of the StatefulSet, which changes when the pod is replaced."""
        pods = self.get("pods --selector=app.kubernetes.io/name=chronik")["items"]
        return {pod["metadata"]["name"]: pod["metadata"]["uid"] for pod in pods}

    def is_ready(self, pod: str) -> bool:
        conditions = self.get(f"pod/{pod}")["status"].get("conditions", [])
        return any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)

    def wait_until(self, pod: str, condition: str = "condition=Ready") -> None:
        """Waits for a condition of `kubectl wait`."""
        self.run(f"kubectl wait pod/{pod} --for=create --timeout={WAIT_SECONDS}s")
        self.run(f"kubectl wait pod/{pod} --for={shlex.quote(condition)} --timeout={WAIT_SECONDS}s")

    def wait_for_output(self, command: str, text: str) -> None:
        poll(lambda: text in self.node.run(command, check=False), f"{text!r} from `{command}`")

    def wait_for_log(self, pod: str, text: str) -> None:
        self.wait_for_output(f"kubectl logs {pod}", text)

    def signal(self, pod: str, name: str) -> None:
        """Sends a signal to the node in a pod."""
        container = self.get(f"pod/{pod}")["status"]["containerStatuses"][0]["containerID"].partition("://")[2]
        self.run(f"ctr --namespace=k8s.io tasks kill --signal={name} {container}")

    def volume(self, pod: str) -> Path:
        return self.folder / self.get(f"pvc/data-{pod}")["spec"]["volumeName"]

    def close(self) -> None:
        """Prints the state, which pytest shows if the test has failed, and stops the pods."""
        state = "kubectl get pods,pvc,secrets; kubectl events --types=Warning"
        logs = "kubectl logs --selector=app.kubernetes.io/instance=chronik --prefix --tail=8"
        sys.stdout.write(self.node.run(f"{state}; {logs}", check=False) + "\n")
        self.run("kubectl delete statefulsets,jobs --all --cascade=orphan")
        self.run("kubectl delete pods --all --now")
        self.run("kubectl delete pv --all --wait=false")

    def _create(self, item: dict[str, Any]) -> str:
        text = json.dumps({"apiVersion": "v1", **item})
        return self.node.run(f"kubectl create --filename=- --output=name <<< {shlex.quote(text)}")

    def _new_volume(self, number: int) -> dict[str, Any]:
        """The cluster has no provisioner. A volume is bound only once, so a new claim always gets an empty one."""
        name = f"{self.namespace}-{number}"
        (self.folder / name).mkdir()
        on_node = {"key": "kubernetes.io/hostname", "operator": "In", "values": [NODE_NAME]}
        spec = {
            "capacity": {"storage": "20Gi"},
            "accessModes": ["ReadWriteOnce"],
            "local": {"path": str(self.folder / name)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_node]}]}},
        }
        return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}
