"""Runs the manual's `docker` commands with Podman and Docker Compose."""

import json
import shlex
from collections.abc import Generator
from contextlib import contextmanager
from typing import Any

from tests.support.polling import poll_slowly
from tests.tools.deploy.image import BUILD_ARGUMENTS, BUILD_OPTIONS, import_certificates
from tests.tools.deploy.packages import install_conda, install_debian
from tests.tools.deploy.podman import ULIMITS, podman
from tests.tools.deploy.sandbox import Sandbox
from tests.tools.deploy.usage import WAIT_SECONDS

SOCKET = "/run/podman.sock"

# Builds take the prebuilt binary, and containers get `ULIMITS`. `docker compose` is always followed by `--file FILE`.
DOCKER = f"""#!/bin/bash
case "$1" in
  build) exec podman build {BUILD_OPTIONS} "${{@:2}}" ;;
  compose) exec docker-compose "$2" "$3" --file /run/override.yaml "${{@:4}}" ;;
  *) exec podman "$@" ;;
esac
"""
OVERRIDES = {
    "node1": {"ulimits": ULIMITS, "build": {"args": BUILD_ARGUMENTS}},
    "node2": {"ulimits": ULIMITS},
    "node3": {"ulimits": ULIMITS},
}


class Container:
    def __init__(self, host: Sandbox, name: str) -> None:
        self._host, self.name = host, name

    def inspect(self) -> Any:
        return json.loads(self._host.run(f"podman container inspect {self.name}"))[0]

    def log(self) -> str:
        return self._host.run(f"podman logs {self.name} 2>&1")

    def check_health(self) -> bool:
        """Runs the image's health check. Podman needs systemd to do that at intervals."""
        return self._host.run(f"podman healthcheck run {self.name} >&2 && echo passed || true") == "passed"

    def wait_until_healthy(self) -> None:
        def is_healthy() -> bool:
            assert self.inspect()["State"]["Running"], self.log()
            return self.check_health()

        poll_slowly(is_healthy, WAIT_SECONDS, f"the container {self.name} to be healthy")

    def wait_for_exit_code(self) -> int:
        return int(self._host.run(f"podman wait {self.name}"))


@contextmanager
def docker() -> Generator[Sandbox]:
    """Creates a sandbox with a `docker` command. Changes to `packaging/` stay in the sandbox."""
    with podman() as host:
        import_certificates(host)
        host.environment["PATH"] = f"/run/bin:{host.environment['PATH']}"
        host.run(f"echo {shlex.quote(DOCKER)} | install -D /dev/stdin /run/bin/docker")
        host.run("cp --archive packaging /run/packaging; mount --bind /run/packaging packaging; rm -f packaging/.env")
        yield host


def enable_compose(host: Sandbox) -> None:
    """Lets `docker compose` use Podman's implementation of the Docker API, which has no BuildKit."""
    install_debian("openssl")
    host.environment["PATH"] += f":{install_conda('docker-compose')}"
    host.environment |= {"DOCKER_HOST": f"unix://{SOCKET}", "DOCKER_CONFIG": "/run/docker", "DOCKER_BUILDKIT": "0"}
    host.run("mkdir /run/docker; echo {} > /run/docker/config.json")
    host.run(f"echo {shlex.quote(json.dumps({'services': OVERRIDES}))} > /run/override.yaml")
    host.run(f"podman system service --time 0 unix://{SOCKET} &> /run/podman.log &")
    poll_slowly(lambda: host.run(f"find {SOCKET}", check=False) == SOCKET, WAIT_SECONDS, "Podman's API")
