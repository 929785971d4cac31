"""Namespaces that keep the processes, mounts, cgroups and traffic of a test apart from those of the machine."""

import os
import shlex
import subprocess
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path

from tests.support.paths import ROOT
from tests.tools.deploy.cgroups import temporary_cgroups
from tests.tools.deploy.packages import install_debian

COMMAND_SECONDS = 180
NAMESPACES = ["--cgroup", "--ipc", "--mount", "--net", "--pid", "--uts"]
SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"

# PID 1 of a sandbox. It exits when its input is closed, and the kernel then kills all other processes of the sandbox.
INIT = """
hierarchies=$(grep -E '^[^ ]+ [^ ]+ cgroup2? ' /proc/self/mounts)
umount --recursive --lazy /sys
mount --types sysfs sysfs /sys
mount --types tmpfs tmpfs /sys/fs/cgroup
while read -r _ folder kind options _; do
  mount --mkdir --types "$kind" --options "$options" cgroup "$folder"
done <<< "$hierarchies"
mount --types tmpfs tmpfs /run
mount --types tmpfs tmpfs /dev/shm
ip link set lo up
echo ready
read -r || true
"""


class Sandbox:
    """Runs commands in the namespaces of `pid`, with no variable of the test process."""

    def __init__(self, pid: int, cgroups: list[Path], folder: Path = ROOT) -> None:
        self.pid = pid
        self.folder = folder
        self.environment = {"PATH": SYSTEM_PATH}
        self._cgroups = cgroups

    def command(self, script: str, folder: Path | None = None) -> list[str]:
        enter = ["nsenter", f"--target={self.pid}", *NAMESPACES, f"--wdns={folder or self.folder}"]
        return in_cgroups(self._cgroups, [*enter, "bash", "-eu", "-o", "pipefail", "-c", script])

    def run(
        self, script: str, folder: Path | None = None, *, check: bool = True, timeout: float = COMMAND_SECONDS
    ) -> str:
        """Runs a shell script and returns its standard output. With `check=False`, it returns the errors too."""
        result = subprocess.run(
            self.command(script, folder),
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
        )
        assert not check or result.returncode == 0, f"a command failed in:\n{script}\n{result.stdout}{result.stderr}"
        return (result.stdout if check else result.stdout + result.stderr).strip()

    def nested(self, pid: int) -> Sandbox:
        """Returns the sandbox of a container that runs in this one."""
        return Sandbox(pid, self._cgroups, Path("/root"))

    @contextmanager
    def network(self) -> Generator[None]:
        """Moves the calling thread, and the threads that it starts meanwhile, into the sandbox's network."""
        with open("/proc/thread-self/ns/net") as outside, open(f"/proc/{self.pid}/ns/net") as inside:
            os.setns(inside, os.CLONE_NEWNET)
            try:
                yield
            finally:
                os.setns(outside, os.CLONE_NEWNET)


def in_cgroups(cgroups: list[Path], command: list[str]) -> list[str]:
    join = "".join(f"echo 0 > {shlex.quote(str(cgroup / 'cgroup.procs'))}; " for cgroup in cgroups)
    return ["sh", "-ec", f'{join}exec "$@"', "sh", *command]


def only_child(pid: int) -> int:
    [child] = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    return int(child)


@contextmanager
def sandbox() -> Generator[Sandbox]:
    """Creates a sandbox that has no network interface but loopback, and sees only its own cgroups."""
    assert os.geteuid() == 0, "the deployment tests create namespaces and cgroups; run them as root"
    assert Path("/sys/fs/cgroup/memory").is_mount(), "the deployment tests need the memory controller of cgroup v1"
    install_debian("iproute2")
    with temporary_cgroups() as cgroups:
        unshare = ["unshare", *NAMESPACES, "--fork", "--kill-child", "--mount-proc", "bash", "-euc", INIT]
        streams = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with subprocess.Popen(in_cgroups(cgroups, unshare), env={"PATH": SYSTEM_PATH}, **streams) as init:
            assert init.stdout.readline() == b"ready\n", "cannot create the namespaces; the cause is in the output"
            yield Sandbox(only_child(init.pid), cgroups)
