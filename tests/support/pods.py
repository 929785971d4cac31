"""Renders the Helm chart, and runs the pods of its StatefulSet as local processes.

Each start of a pod gets a new loopback address. The processes run in mount namespaces whose `/etc/hosts` replaces the
cluster's DNS, so they use the rendered host names unchanged.
"""

from __future__ import annotations

import base64
import itertools
import os
import re
import shutil
import ssl
import subprocess
from pathlib import Path

import pytest
import yaml

from chronik.testing import wait_for
from tests.support.paths import ROOT
from tests.support.ports import free_ports
from tests.support.servers import SERVER
from tests.support.web import WebClient

CHART = "packaging/helm/chronik"
SECONDS = 90
MOUNT_HOSTS = 'for file in hosts nsswitch.conf; do mount --bind "$0/$file" "/etc/$file" || exit; done; exec "$@"'


def helm(*arguments: str) -> subprocess.CompletedProcess[str]:
    if shutil.which("helm") is None:
        pytest.skip("no helm on PATH")
    environment = os.environ | {"KUBECONFIG": os.devnull}
    return subprocess.run(
        ["helm", *arguments], cwd=ROOT, env=environment, capture_output=True, text=True, timeout=SECONDS, check=False
    )


def render(*arguments: str) -> dict[tuple[str, str], dict]:
    """Returns the objects of a release named `chronik`, by kind and name."""
    result = helm("template", "chronik", CHART, "--namespace=shop", "--set=image.repository=chronik", *arguments)
    assert result.returncode == 0, result.stderr
    return {(item["kind"], item["metadata"]["name"]): item for item in yaml.safe_load_all(result.stdout) if item}


class Pods:
    """Acts as the kubelet and the DNS server for one release. Pods are identified by their ordinals."""

    def __init__(self, folder: Path) -> None:
        self.secrets: dict[str, dict[str, str]] = {}
        self.running: dict[int, subprocess.Popen[bytes]] = {}
        self._folder = folder
        self._ports = dict(zip(("kafka", "raft", "metrics", "health"), free_ports(4), strict=True))
        self._unused_ips = (f"127.0.1.{number}" for number in itertools.count(1))
        self._ips: dict[int, str] = {}
        self._namespace = ["unshare", "--user", "--map-root-user", "--mount", "sh", "-c", MOUNT_HOSTS, str(folder)]
        (folder / "hosts").touch()
        (folder / "nsswitch.conf").write_text("hosts: files\n")
        if not shutil.which("unshare") or subprocess.run([*self._namespace, "true"], check=False).returncode:
            pytest.skip("no mount namespace here")

    def apply(self, *arguments: str) -> None:
        """Installs or upgrades the release, without starting or stopping a pod."""
        self._objects = render(*(f"--set=ports.{name}={port}" for name, port in self._ports.items()), *arguments)
        self._set = self._objects["StatefulSet", "chronik"]
        self._pod = self._set["spec"]["template"]["spec"]
        (self._container,) = self._pod["containers"]
        for (kind, name), item in self._objects.items():
            if kind == "Secret":
                generated = {key: base64.b64decode(value).decode() for key, value in item.get("data", {}).items()}
                # With an API server, the chart looks up the generated value and keeps it.
                self.secrets[name] = generated | self.secrets.get(name, {}) | item.get("stringData", {})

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
        """Starts a pod, but does not publish its new address."""
        self._ips[pod] = next(self._unused_ips)
        for volume in self._pod["volumes"]:
            mounted = self.volume(pod, volume["name"])
            mounted.mkdir(exist_ok=True)
            for key, text in self.secrets[volume["secret"]["secretName"]].items():
                (mounted / key).write_text(self._localize(pod, text))
        environment = self._environment(pod)
        command = [
            re.sub(r"\$\((\w+)\)", lambda name: environment[name[1]], word) for word in self._container["command"]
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
        probe = self._container[name]["httpGet"]
        (port,) = [port["containerPort"] for port in self._container["ports"] if port["name"] == probe["port"]]
        context = None
        if probe["scheme"] == "HTTPS":
            # The kubelet does not verify certificates.
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        try:
            return WebClient(f"//{self._ips[pod]}:{port}", context).status(probe["path"]) == 200
        except OSError:
            return False

    def execute(self, pod: int, *command: str) -> subprocess.CompletedProcess[str]:
        """The equivalent of `kubectl exec`."""
        return subprocess.run(
            self._command(list(command)),
            env=self._environment(pod),
            capture_output=True,
            text=True,
            timeout=SECONDS,
            check=False,
        )

    def terminate(self, pod: int) -> None:
        """Runs the `preStop` hook and sends SIGTERM."""
        hook = self.execute(pod, *self._container["lifecycle"]["preStop"]["exec"]["command"])
        assert hook.stdout == f"node {pod} is safe to stop\n", hook.stderr
        self.running[pod].terminate()
        assert self.running[pod].wait(SECONDS) == 0
        del self.running[pod]

    def kill(self, *pods: int) -> None:
        for pod in pods:
            self.running[pod].kill()
            self.running.pop(pod).wait(SECONDS)

    def volume(self, pod: int, name: str = "data") -> Path:
        return self._folder / f"{name}-chronik-{pod}"

    def log(self, pod: int) -> str:
        return (self._folder / f"{pod}.log").read_text(errors="replace")

    def _command(self, command: list[str]) -> list[str]:
        assert command[0] in ("/usr/bin/chronik-server", "chronik-server")
        return [*self._namespace, str(SERVER), *command[1:]]

    def _environment(self, pod: int) -> dict[str, str]:
        environment = {"PATH": os.environ["PATH"]}
        for variable in self._container["env"]:
            match variable:
                case {"valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}:
                    value = f"chronik-{pod}"
                case {"valueFrom": {"secretKeyRef": {"name": name, "key": key}}}:
                    value = self.secrets[name][key]
                case _:
                    value = self._localize(pod, variable["value"])
            environment[variable["name"]] = value
        return environment

    def _localize(self, pod: int, text: str) -> str:
        """Replaces the paths and addresses that are private to a real pod."""
        for mount in self._container["volumeMounts"]:
            text = text.replace(f"{mount['mountPath']}/", f"{self.volume(pod, mount['name'])}/")
        return re.sub(r"0\.0\.0\.0|127\.0\.0\.1", self._ips[pod], text)
