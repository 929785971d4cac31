"""The procedure: upgrade, roll back, upgrade again, raise the cluster level, and check the old binary is rejected."""

import hashlib
import subprocess
from contextlib import closing
from pathlib import Path

from chronik.testing import wait_for
from tests.support.listeners import HOST
from tests.support.servers import NODES, Server

from .admin import Admin
from .load import Load
from .servers import TIMEOUT_SECONDS, SecuredServers

LATEST_LEVEL = 8


def run(folder: Path, *, old: Path, new: Path) -> None:
    with closing(SecuredServers(folder)) as servers:
        for id in NODES:
            servers.spawn(id, old)
        servers.wait_until_in_sync()
        with closing(Load(servers)) as load:
            Upgrade(servers, load, old, new).run()
            print(load.finish())
        for id in NODES:
            servers.stop(id)
        check_logs(servers)


def check_logs(servers: SecuredServers) -> None:
    lines = [line for id in NODES for line in servers[id].log().splitlines()]
    errors = [line for line in lines if any(word in line for word in ("ERROR", "panicked", "decode"))]
    assert not errors, "\n".join(errors)


def checksums(folder: Path) -> dict[Path, bytes]:
    return {path: hashlib.sha256(path.read_bytes()).digest() if path.is_file() else b"" for path in folder.rglob("*")}


class Upgrade:
    """The steps of the procedure, on a cluster under load whose nodes all start with the old binary."""

    def __init__(self, servers: SecuredServers, load: Load, old: Path, new: Path) -> None:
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
        wait_for(lambda: notice in self._servers[1].log(), TIMEOUT_SECONDS, "the notice in the log")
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
        self._servers.spawn(3, self._new)
        self._exercise_and_check_cluster()

    def _restart_with(self, id: int, binary: Path) -> None:
        self._servers.stop(id)
        self._load.wait_for_progress()
        self._servers.spawn(id, binary)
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
        before = checksums(self._servers[id].data)
        status, output = self._servers.run(self._old, id)
        print("old binary on its directory:", output.splitlines()[-1])
        assert status == 1
        # Release 0.1 does not know levels, so it reports the file that stores them as corrupt.
        assert ("node/identity" if self._old_version == "0.1.0" else f"level {LATEST_LEVEL}") in output, output
        assert checksums(self._servers[id].data) == before

    def _check_old_binary_cannot_join(self, id: int) -> None:
        """Starts the old binary with an empty data directory, first as an initial node and then with --join."""
        servers = self._servers
        requirement = f"the cluster requires level {LATEST_LEVEL}"
        reason = f"{requirement}, but node {id} runs release {self._old_version}"
        for name, arguments in {"rejoin": [], "join": ["--join", f"{HOST}:{servers[1].ports['raft']}"]}.items():
            data, logged = servers[id].data.with_name(name), servers[1].log().count(reason)
            command = servers.command(self._old, id, "--data-dir", str(data), *arguments)
            with closing(Server(command, servers[id].ports, data, data.with_suffix(".log"))) as old:
                old.spawn()
                if arguments and self._old_version != "0.1.0":
                    # A release that knows levels gives up at the handshake, before it sends its join request.
                    old.wait_for_log(requirement)
                else:
                    wait_for(lambda n=logged: servers[1].log().count(reason) >= n + 3, TIMEOUT_SECONDS, reason)
            assert "is ready" not in old.log()
            # Release 0.1 can show the reason only in response to --join.
            expected = reason if self._old_version == "0.1.0" else requirement
            assert not arguments or expected in old.log()
