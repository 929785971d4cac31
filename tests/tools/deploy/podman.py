"""Debian's Podman in a sandbox, with storage of its own."""

import shlex
import tempfile
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path

from tests.tools.deploy.packages import WORK, install_debian
from tests.tools.deploy.sandbox import Sandbox, sandbox

ULIMITS = {"nofile": 4096, "nproc": 4096}
"""Podman's default limits can exceed the hard limits of the test process, and a container then fails to start."""

CONFIGURATION = f"""
[containers]
default_ulimits = {[f"{name}={limit}:{limit}" for name, limit in ULIMITS.items()]}
log_driver = "k8s-file"

[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"

[network]
network_backend = "netavark"
network_config_dir = "/run/networks"
"""


@contextmanager
def podman() -> Generator[Sandbox]:
    """Creates a sandbox in which `podman` has no images, containers or volumes."""
    install_debian("podman", "runc", "netavark", "aardvark-dns", "iptables")
    WORK.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="podman-", dir=WORK) as storage, sandbox() as host:
        configuration = Path(storage, "containers.conf")
        configuration.write_text(CONFIGURATION)
        host.environment["CONTAINERS_CONF"] = str(configuration)
        # Podman's default format, OCI, has no HEALTHCHECK.
        host.environment["BUILDAH_FORMAT"] = "docker"
        host.run(f"mount --bind {shlex.quote(storage)} /var/lib")
        yield host
