"""Boots a minimal Debian with systemd-nspawn."""

import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path

from tests.support.paths import ROOT
from tests.support.polling import poll_slowly
from tests.tools.deploy.packages import INSTALL_SECONDS, WORK, install_debian
from tests.tools.deploy.sandbox import SYSTEM_PATH, Sandbox, only_child, sandbox

BOOT_SECONDS = 120
DEBIAN = WORK / "debian"

# The machine's changes are on disk, because files in a tmpfs would count toward the memory limit of a service.
BOOT = f"""
mkdir changes work root
ln --symbolic {shlex.quote(str(DEBIAN))} debian
ln --symbolic {shlex.quote(str(ROOT))} clone
mount --types overlay --options lowerdir=debian,upperdir=changes,workdir=work overlay root
echo localhost > root/etc/hostname
echo 127.0.0.1 localhost > root/etc/hosts
for folder in examples packaging target/server; do
  binds+=(--bind-ro="$PWD/clone/$folder:/root/$folder")
done
exec systemd-nspawn --private-network --register=no --keep-unit --boot --console=pipe --directory=root "${{binds[@]}}"
"""


def install_root() -> None:
    install_debian("debootstrap", "systemd-container")
    ready = DEBIAN / ".ready"
    if not ready.exists():
        shutil.rmtree(DEBIAN, ignore_errors=True)
        DEBIAN.mkdir(parents=True)
        # debootstrap mounts /proc and /sys in the new root, so it gets a mount namespace.
        bootstrap = ["debootstrap", "--variant=minbase", "--include=systemd,dbus,sudo", "bookworm", str(DEBIAN)]
        subprocess.run(["unshare", "--mount", *bootstrap], timeout=INSTALL_SECONDS, check=True)
        ready.touch()


def find_systemd(pid: int) -> int | None:
    """Returns the process id of the first descendant of `pid` that is systemd."""
    try:
        while Path(f"/proc/{pid}/comm").read_text() != "systemd\n":
            pid = only_child(pid)
    except ValueError, OSError:
        return None
    return pid


@contextmanager
def debian_machine() -> Generator[Sandbox]:
    """Boots a machine on which chronik has never been installed. Its folder has the files that the manual uses."""
    install_root()
    with tempfile.TemporaryDirectory(prefix="machine-", dir=WORK) as folder, sandbox() as host:
        nspawn = subprocess.Popen(host.command(BOOT, Path(folder)), env=host.environment, stdin=subprocess.DEVNULL)
        try:
            poll_slowly(lambda: find_systemd(nspawn.pid) or nspawn.poll() is not None, BOOT_SECONDS, "systemd to start")
            pid = find_systemd(nspawn.pid)
            assert pid, "systemd-nspawn failed; the cause is in the output"
            machine = host.nested(pid)
            machine.environment["PATH"] = f"/usr/local/bin:{SYSTEM_PATH}"
            state = "systemctl is-system-running"
            poll_slowly(lambda: machine.run(state, check=False) in ("running", "degraded"), BOOT_SECONDS, "the boot")
            # systemd-nspawn mounts the controllers of cgroup v1 read-only. This mount has only the sandbox's cgroup.
            machine.run("mount --options remount,bind,rw /sys/fs/cgroup/memory; systemctl daemon-reexec")
            yield machine
        finally:
            nspawn.kill()
            nspawn.wait()
