"""Runs the `helm` and `kubectl` commands of the manual against simulated pods."""

import shlex
import shutil
import subprocess
from pathlib import Path

from tests.support.chart import CHART
from tests.support.markdown import code_blocks
from tests.support.paths import DOCS
from tests.support.pods import Pods

BLOCKS = code_blocks(DOCS / "operating/kubernetes.md")


def ordinal(name: str) -> int:
    return int(name.rpartition("chronik-")[2])


class Operator:
    """Follows the procedures of the manual. Files are relative to `folder`, and every command must succeed."""

    def __init__(self, pods: Pods, folder: Path) -> None:
        self._pods, self._folder = pods, folder
        self._deleted_claims: set[int] = set()

    def follow(self, heading: str, index: int = 0) -> str:
        """Runs a code block below a heading, and returns its standard output."""
        block = [block for block in BLOCKS if block.heading == heading][index]
        return "".join(self.run(command) for command in block.commands())

    def run(self, line: str) -> str:
        pods = self._pods
        match shlex.split(line, comments=True):
            case ["helm", "upgrade", "chronik", chart, "--reuse-values", *arguments] if chart == CHART:
                pods.apply(*arguments, reuse_values=True)
            case ["kubectl", "rollout", "status", "statefulset/chronik"]:
                pods.roll_out()
            case ["kubectl", "create", "secret", "generic", name, option] if option.startswith("--from-file="):
                _, key, file = option.split("=")
                pods.secrets[name] = {key: (self._folder / file).read_text()}
            case ["kubectl", "delete", "pvc", *names, "--wait=false"]:
                # A claim is protected until its pod is deleted.
                self._deleted_claims |= {ordinal(name) for name in names}
            case ["kubectl", "delete", "pod", *names]:
                self._replace([ordinal(name) for name in names])
            case ["kubectl", "wait", name, "--for=jsonpath={.status.phase}=Running", _]:
                pods.wait_for_log(ordinal(name), "waiting")
            case ["kubectl", "wait", name, "--for=condition=Ready", _]:
                pods.wait_until_ready(ordinal(name))
            case ["kubectl", "exec", "-i", name, "--", *command, "<", file]:
                with (self._folder / file).open("rb") as source:
                    return _output(pods.execute(ordinal(name), *command, stdin=source))
            case ["kubectl", "exec", name, "--", *command, ">", file]:
                with (self._folder / file).open("wb") as target:
                    return _output(pods.execute(ordinal(name), *command, stdout=target))
            case ["kubectl", "exec", name, "--", *command]:
                return _output(pods.execute(ordinal(name), *command))
            case _:
                raise AssertionError(f"cannot simulate {line!r}")
        return ""

    def _replace(self, ordinals: list[int]) -> None:
        """Skips the `preStop` hooks, which would wait until their timeout in a cluster without a majority."""
        self._pods.kill(*(pod for pod in ordinals if pod in self._pods.running))
        for pod in ordinals:
            if pod in self._deleted_claims:
                self._deleted_claims.remove(pod)
                shutil.rmtree(self._pods.volume(pod), ignore_errors=True)
            self._pods.start(pod)
        self._pods.publish_names()


def _output(result: subprocess.CompletedProcess[str]) -> str:
    assert result.returncode == 0, f"{result.stdout}{result.stderr}"
    return result.stdout or ""
