"""The procedure: upgrade, roll back, upgrade again, raise the cluster level, and check the old binary is rejected."""

from __future__ import annotations

import hashlib
import subprocess
from contextlib import closing
from pathlib import Path

from chronik.testing import wait_for

from .admin import Admin
from .load import Load
from .servers import ENVIRONMENT, NODES, TIMEOUT_SECONDS, Servers

LATEST_LEVEL = 5


def run(folder: Path, *, old: Path, new: Path) -> None:
    with closing(Servers(folder)) as servers:
        for id in NODES:
            servers.start(id, old)
        servers.wait_until_in_sync()
        with closing(Load(servers)) as load:
            Upgrade(servers, load, old, new).run()
            print(load.finish())
        for id in NODES:
            servers.stop(id)
        check_logs(servers)


def check_logs(servers: Servers) -> None:
    lines = [line for id in NODES for line in servers.log(id).splitlines()]
    errors = [line for line in lines if any(word in line for word in ("ERROR", "panicked", "decode"))]
    assert not errors, "\n".join(errors)


def checksums(folder: Path) -> dict[Path, bytes]:
    return {path: hashlib.sha256(path.read_bytes()).digest() if path.is_file() else b"" for path in folder.rglob("*")}


class Upgrade:
    """The steps of the procedure, on a cluster under load whose nodes all start with the old binary."""

    def __init__(self, servers: Servers, load: Load, old: Path, new: Path) -> None:
        self._servers, self._load, self._old, self._new = servers, load, old, new
        self._old_version = subprocess.check_output([old, "-V"], text=True).split()[-1]
        self._admin = Admin(servers)
        self._binaries = dict.fromkeys(NODES, old)

    def run(self) -> None:
        self._exercise_and_check_cluster()
        for id in NODES:
            self._check_level_cannot_be_raised()
            self._restart_with(id, self._new)
        notice = f"all nodes support level {LATEST_LEVEL}"
        wait_for(lambda: notice in self._servers.log(1), TIMEOUT_SECONDS, "the notice in the log")
        for id in reversed(NODES):
            self._restart_with(id, self._old)
            self._check_level_cannot_be_raised()
        for id in NODES:
            self._restart_with(id, self._new)
        status, output = self._servers.run(self._new, 1, "level", "--raise")
        print(output, end="")
        assert status == 0
        assert f"The cluster is at level {LATEST_LEVEL}." in output
        self._exercise_and_check_cluster()
        self._servers.stop(3)
        self._check_old_binary_rejects_data_dir(3)
        self._check_old_binary_cannot_join(3)
        self._servers.start(3, self._new)
        self._exercise_and_check_cluster()

    def _restart_with(self, id: int, binary: Path) -> None:
        self._servers.stop(id)
        self._load.wait_for_progress()
        self._servers.start(id, binary)
        self._binaries[id] = binary
        self._exercise_and_check_cluster()

    def _exercise_and_check_cluster(self) -> None:
        print("nodes run", *("old" if binary == self._old else "new" for binary in self._binaries.values()), flush=True)
        self._servers.wait_until_in_sync()
        for id in NODES:
            self._admin.send_all_requests(id)
        self._admin.compare_metadata()
        self._servers.wait_until_in_sync()
        self._load.wait_for_progress()
        check_logs(self._servers)

    def _check_level_cannot_be_raised(self) -> None:
        outdated = [id for id in NODES if self._binaries[id] == self._old]
        status, output = self._servers.run(self._new, 1, "level")
        assert status == 0, output
        assert f"upgrade or start these nodes: {', '.join(map(str, outdated))}." in output, output
        status, output = self._servers.run(self._new, 1, "level", "--raise")
        assert status == 1, output
        if len(outdated) < len(NODES):
            assert all(f"node {id} runs release {self._old_version}" in output for id in outdated), output

    def _check_old_binary_rejects_data_dir(self, id: int) -> None:
        before = checksums(self._servers.data_dir(id))
        status, output = self._servers.run(self._old, id)
        print("old binary on its directory:", output.splitlines()[-1])
        assert status == 1
        # Release 0.1 does not know levels, so it reports the file that stores them as corrupt.
        assert ("node/identity" if self._old_version == "0.1.0" else f"level {LATEST_LEVEL}") in output, output
        assert checksums(self._servers.data_dir(id)) == before

    def _check_old_binary_cannot_join(self, id: int) -> None:
        """Starts the old binary with an empty data directory, first as an initial node and then with --join."""
        servers = self._servers
        requirement = f"the cluster requires level {LATEST_LEVEL}"
        reason = f"{requirement}, but node {id} runs release {self._old_version}"
        for name, arguments in {"rejoin": [], "join": ["--join", servers.raft_addresses[1]]}.items():
            path, logged = servers.folder / f"{name}.log", servers.log(1).count(reason)
            command = servers.command(self._old, id, "--data-dir", str(servers.folder / name), *arguments)
            with path.open("wb") as log, subprocess.Popen(command, env=ENVIRONMENT, stdout=log, stderr=log) as process:
                try:
                    if arguments and self._old_version != "0.1.0":
                        # A release that knows levels gives up at the handshake, before it sends its join request.
                        wait_for(lambda path=path: requirement in path.read_text(), TIMEOUT_SECONDS, requirement)
                    else:
                        wait_for(lambda n=logged: servers.log(1).count(reason) >= n + 3, TIMEOUT_SECONDS, reason)
                finally:
                    process.kill()
            assert "is ready" not in path.read_text()
            # Release 0.1 can show the reason only in response to --join.
            expected = reason if self._old_version == "0.1.0" else requirement
            assert not arguments or expected in path.read_text()
