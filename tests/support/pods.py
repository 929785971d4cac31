"""Runs the pods of the Helm chart's StatefulSet as local processes.

Each new pod gets a new loopback address. The processes run in mount namespaces whose `/etc/hosts` replaces the
cluster's DNS, so they use the rendered host names unchanged.
"""

import base64
import itertools
import os
import re
import shutil
import ssl
import subprocess
import tempfile
from pathlib import Path
from typing import IO

import pytest

from chronik.testing import wait_for
from tests.support.chart import CHART, SECONDS, Objects, pod_object, render
from tests.support.paths import ROOT
from tests.support.ports import free_ports
from tests.support.servers import SERVER
from tests.support.web import WebClient

MOUNT_HOSTS = 'for file in hosts nsswitch.conf; do mount --bind "$0/$file" "/etc/$file" || exit; done; exec "$@"'
# How much of a failed container's log the kubelet copies into the pod's status.
TERMINATION_MESSAGE_LENGTH = 2048


class Pods:
    """Acts as the API server, the StatefulSet controller, the kubelet and the DNS server for one release.

    Pods are identified by their ordinals. A pod keeps the template from which it was created.
    """

    def __init__(self, folder: Path) -> None:
        self.secrets: dict[str, dict[str, str]] = {}
        self.running: dict[int, subprocess.Popen[bytes]] = {}
        self._folder = folder
        self._ports = dict(zip(("kafka", "raft", "metrics", "health"), free_ports(4), strict=True))
        self._unused_ips = (f"127.0.1.{number}" for number in itertools.count(1))
        self._ips: dict[int, str] = {}
        self._templates: dict[int, dict] = {}
        self._objects: Objects = {}
        self._arguments: tuple[str, ...] = ()
        self._defaults: Path | None = None
        self._namespace = ["unshare", "--user", "--map-root-user", "--mount", "sh", "-c", MOUNT_HOSTS, str(folder)]
        (folder / "hosts").touch()
        (folder / "nsswitch.conf").write_text("hosts: files\n")
        if not shutil.which("unshare") or subprocess.run([*self._namespace, "true"], check=False).returncode:
            pytest.skip("no mount namespace here")

    def apply(self, *arguments: str, chart: Path = ROOT / CHART, reuse_values: bool = False) -> None:
        """Installs or upgrades the release, without starting or stopping a pod."""
        arguments = self._arguments + arguments if reuse_values else arguments
        defaults = self._defaults if reuse_values else chart / "values.yaml"
        ports = [f"--set=ports.{name}={port}" for name, port in self._ports.items()]
        objects = render(*ports, *arguments, chart=chart, defaults=defaults, live=self._live_objects())
        for name in self._release_secrets():
            self.secrets.pop(name, None)
        self._objects, self._arguments, self._defaults = objects, arguments, defaults
        for (kind, name), item in objects.items():
            if kind == "Secret":
                decoded = {key: base64.b64decode(value).decode() for key, value in item.get("data", {}).items()}
                self.secrets[name] = decoded | item.get("stringData", {})
        self.update_mounts()

    def update_mounts(self) -> None:
        """Copies changed Secrets into the pods. As with the kubelet, the files of a deleted Secret remain."""
        for pod, template in self._templates.items():
            for volume in template["spec"]["volumes"]:
                if all(source["name"] in self.secrets for source in _sources(volume)):
                    self._mount(pod, volume)

    @property
    def ordinals(self) -> range:
        return range(self._set["spec"]["replicas"])

    def outdated(self) -> list[int]:
        """Returns the pods that a rolling update replaces, in its order."""
        template = self._set["spec"]["template"]
        return [pod for pod in reversed(self.ordinals) if self._templates.get(pod, template) != template]

    def roll_out(self) -> None:
        assert self._set["spec"]["updateStrategy"]["type"] == "RollingUpdate"
        for pod in self.outdated():
            self.terminate(pod)
            self.start_and_wait(pod)
        self.wait_until_ready(*self.ordinals)

    def host_name(self, pod: int) -> str:
        return (
            f"chronik-{pod}.{self._set['spec']['serviceName']}.{self._set['metadata']['namespace']}.svc.cluster.local"
        )

    def address(self, pod: int) -> str:
        return f"{self._ips[pod]}:{self._ports['kafka']}"

    def publish_names(self) -> None:
        assert self._objects["Service", self._set["spec"]["serviceName"]]["spec"]["publishNotReadyAddresses"]
        (self._folder / "hosts").write_text("".join(f"{ip} {self.host_name(pod)}\n" for pod, ip in self._ips.items()))

    def start(self, pod: int) -> None:
        """Creates a pod from the current template, but does not publish its new address."""
        self._ips[pod] = next(self._unused_ips)
        self._templates[pod] = self._set["spec"]["template"]
        self.restart_container(pod)

    def restart_container(self, pod: int) -> None:
        """Starts the pod's container again. As after a reboot of its machine, all its Secrets must still exist."""
        if pod in self.running:
            self.running[pod].kill()
            self.running[pod].wait(SECONDS)
        for volume in self._templates[pod]["spec"]["volumes"]:
            self._mount(pod, volume)
        environment = self._environment(pod)
        command = [
            re.sub(r"\$\((\w+)\)", lambda name: environment[name[1]], word) for word in self._container(pod)["command"]
        ]
        with (self._folder / f"{pod}.log").open("wb") as log:
            self.running[pod] = subprocess.Popen(self._command(command), env=environment, stdout=log, stderr=log)

    def start_and_wait(self, *pods: int) -> None:
        for pod in pods:
            self.start(pod)
        self.publish_names()
        self.wait_until_ready(*pods)

    def wait_until_ready(self, *pods: int) -> None:
        wait_for(lambda: all(self.probe(pod, "readinessProbe") for pod in pods), SECONDS)

    def wait_for_log(self, pod: int, text: str) -> None:
        wait_for(lambda: text in self.log(pod), SECONDS, f"pod {pod} to log {text!r}")

    def probe(self, pod: int, name: str) -> bool:
        assert self.running[pod].poll() is None, self.log(pod)
        container = self._container(pod)
        probe = container[name]["httpGet"]
        (port,) = [port["containerPort"] for port in container["ports"] if port["name"] == probe["port"]]
        context = None
        if probe["scheme"] == "HTTPS":
            # The kubelet does not verify certificates.
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        try:
            return WebClient(f"//{self._ips[pod]}:{port}", context).status(probe["path"]) == 200
        except OSError:
            return False

    def execute(
        self,
        pod: int,
        *command: str,
        stdin: IO[bytes] | int = subprocess.DEVNULL,
        stdout: IO[bytes] | int = subprocess.PIPE,
    ) -> subprocess.CompletedProcess[str]:
        """The equivalent of `kubectl exec`."""
        assert self.running[pod].poll() is None, self.log(pod)
        return subprocess.run(
            self._command(list(command)),
            env=self._environment(pod),
            stdin=stdin,
            stdout=stdout,
            stderr=subprocess.PIPE,
            text=True,
            timeout=SECONDS,
            check=False,
        )

    def terminate(self, pod: int) -> None:
        """Deletes a pod: runs the `preStop` hook, which must pass, and sends SIGTERM."""
        hook = self.execute(pod, *self._container(pod)["lifecycle"]["preStop"]["exec"]["command"])
        assert hook.stdout == f"node {pod} is safe to stop\n", hook.stderr
        self.running[pod].terminate()
        assert self.running[pod].wait(SECONDS) == 0
        self.kill(pod)

    def kill(self, *pods: int) -> None:
        """Deletes pods without their hooks."""
        for pod in pods:
            self.running[pod].kill()
            self.running.pop(pod).wait(SECONDS)
            del self._templates[pod]

    def volume(self, pod: int, name: str = "data") -> Path:
        return self._folder / f"{name}-chronik-{pod}"

    def log(self, pod: int) -> str:
        return (self._folder / f"{pod}.log").read_text(errors="replace")

    @property
    def _set(self) -> dict:
        return self._objects["StatefulSet", "chronik"]

    def _container(self, pod: int) -> dict:
        (container,) = self._templates[pod]["spec"]["containers"]
        return container

    def _release_secrets(self) -> list[str]:
        """Returns the Secrets that Helm deletes if the next revision lacks them."""
        return [
            name
            for (kind, name), item in self._objects.items()
            if kind == "Secret" and "helm.sh/hook" not in item["metadata"].get("annotations", {})
        ]

    def _live_objects(self) -> Objects:
        if not self._objects:
            return {}
        status = {"currentRevision": "old" if self.outdated() else "new", "updateRevision": "new"}
        live = {("StatefulSet", "chronik"): self._set | {"status": status}}
        for name, data in self.secrets.items():
            owner = {"meta.helm.sh/release-name": "chronik"} if name in self._release_secrets() else {}
            encoded = {key: base64.b64encode(text.encode()).decode() for key, text in data.items()}
            live["Secret", name] = {"metadata": {"annotations": owner}, "data": encoded}
        for pod, process in self.running.items():
            code = process.poll()
            assert self._container(pod)["terminationMessagePolicy"] == "FallbackToLogsOnError"
            live["Pod", f"chronik-{pod}"] = pod_object(
                is_ready=code is None and self.probe(pod, "readinessProbe"),
                termination_message=self.log(pod)[-TERMINATION_MESSAGE_LENGTH:] if code else "",
            )
        return live

    def _mount(self, pod: int, volume: dict) -> None:
        """Writes a volume as the kubelet does: its files are links through `..data`, which is replaced atomically."""
        files = {}
        for source in _sources(volume):
            data = self.secrets[source["name"]]
            files |= {item["path"]: data[item["key"]] for item in source["items"]} if "items" in source else data
        mounted = self.volume(pod, volume["name"])
        mounted.mkdir(exist_ok=True)
        version = Path(tempfile.mkdtemp(prefix="..", dir=mounted))
        for name, text in files.items():
            (version / name).write_text(self._localize(pod, text))
        (mounted / "..data_tmp").symlink_to(version.name)
        (mounted / "..data_tmp").replace(mounted / "..data")
        for name in files:
            if not (mounted / name).is_symlink():
                (mounted / name).symlink_to(f"..data/{name}")

    def _command(self, command: list[str]) -> list[str]:
        assert command[0] in ("/usr/bin/chronik-server", "chronik-server")
        return [*self._namespace, str(SERVER), *command[1:]]

    def _environment(self, pod: int) -> dict[str, str]:
        environment = {name: os.environ[name] for name in ("PATH", "PYTHONPATH") if name in os.environ}
        for variable in self._container(pod)["env"]:
            match variable:
                case {"valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}:
                    value = f"chronik-{pod}"
                case {"valueFrom": {"resourceFieldRef": {"resource": "limits.memory"}}}:
                    value = self._container(pod)["resources"]["limits"]["memory"] + "B"
                case {"valueFrom": {"secretKeyRef": {"name": name, "key": key}}}:
                    value = self.secrets[name][key]
                case _:
                    value = self._localize(pod, variable["value"])
            environment[variable["name"]] = value
        return environment

    def _localize(self, pod: int, text: str) -> str:
        """Replaces the paths and addresses that are private to a real pod."""
        for mount in self._container(pod)["volumeMounts"]:
            text = re.sub(f"{mount['mountPath']}(?=[/:])", str(self.volume(pod, mount["name"])), text)
        return re.sub(r"0\.0\.0\.0|127\.0\.0\.1", self._ips[pod], text)


def _sources(volume: dict) -> list[dict]:
    """Returns the Secrets of a volume, each with its `name` and optionally its `items`."""
    if "projected" in volume:
        return [source["secret"] for source in volume["projected"]["sources"]]
    return [{"name": volume["secret"]["secretName"]}]
