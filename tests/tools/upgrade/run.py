"""The scenarios. Each starts with three nodes of an earlier release under load, and ends by checking every record."""

from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path

from tests.support.backups import tree
from tests.support.levels import HOLD_FLAG, LATEST_LEVEL, NO_DELAY_FLAG, OLDEST_LEVEL, wait_for_latest_level
from tests.support.servers import NODES, PEER_SECRET, SERVER, Server

from .admin import Admin
from .load import Load
from .servers import SecuredServers


class Upgrade:
    """The scenarios, on a cluster whose nodes all run the binary `old`."""

    def __init__(self, servers: SecuredServers, load: Load, old: Path) -> None:
        self._servers, self._load, self.old = servers, load, old
        self._admin = Admin(servers)

    def roll_forward_and_back(self) -> None:
        """From the previous release: an upgrade with a hold, a rollback, a second upgrade and the automatic rise."""
        servers = self._servers
        for id in NODES:
            self._check_level_cannot_be_raised()
            self.restart(id, SERVER, HOLD_FLAG if id == 1 else NO_DELAY_FLAG)
        for server in servers.values():
            server.wait_for_log(f"all nodes support level {LATEST_LEVEL}")
        self.exercise_and_check()
        for id in reversed(NODES):
            self.restart(id, self.old)
            self._check_level_cannot_be_raised()
        for id in NODES:
            self.restart(id, SERVER, NO_DELAY_FLAG)
        wait_for_latest_level(*servers.addresses.values())
        self.exercise_and_check()
        servers.stop(3)
        self._check_start_fails_without_changes(3, self.old, 1, f"level {LATEST_LEVEL}")
        self._check_old_binary_cannot_join(3)
        servers.spawn(3, SERVER)

    def join_mixed_cluster(self) -> None:
        """A new node of each release joins during a rolling upgrade, and the one of this release is rolled back."""
        self.restart(1, SERVER, NO_DELAY_FLAG)
        for id, binary in {4: self.old, 5: SERVER}.items():
            self._servers.add(id)
            self._servers.spawn(id, binary, self._servers.join_flag)
            self.exercise_and_check()
        self._check_level_cannot_be_raised()
        self.restart(5, self.old, self._servers.join_flag)

    def protect_raft_port(self) -> None:
        """The changelog's steps for a cluster with SASL and ACLs whose Raft port is open."""
        servers = self._servers
        for id in NODES:
            servers.stop(id)
            servers.replace_peer_security(id, {})
        self._check_start_fails_without_changes(1, SERVER, 2, "neither chronik.raft.secret nor")
        for id in NODES:
            servers.spawn(id, self.old)
        self.exercise_and_check()

        for id in NODES:
            servers.replace_peer_security(id, PEER_SECRET | {"chronik.raft.secret.required": "false"})
            self.restart(id, self.old)
        assert "chronik.raft.secret.required=false" in servers.run(SERVER, 1, "--check", status=2)
        for id in NODES:
            servers.replace_peer_security(id, PEER_SECRET)
            self.restart(id, SERVER, NO_DELAY_FLAG)
        wait_for_latest_level(*servers.addresses.values())

        servers.run(SERVER, 1, "cluster", "describe", status=0)
        servers.replace_peer_security(1, {})
        servers.run(self.old, 1, "cluster", "describe", status=1)
        servers[2].wait_for_log("does not have the cluster secret")

    def stop_all_and_upgrade(self) -> None:
        """From a lower level: a rolling upgrade is rejected, and an upgrade of the stopped cluster succeeds."""
        servers = self._servers
        servers.stop(3)
        self._check_start_fails_without_changes(3, SERVER, 2, "stop all nodes, and then start them")
        servers.spawn(3, self.old)
        self.exercise_and_check()
        for id in NODES:
            servers.stop(id)
        for id in NODES:
            servers.spawn(id, SERVER, NO_DELAY_FLAG)
        servers.wait_until_in_sync()
        wait_for_latest_level(*servers.addresses.values())

    def restart(self, id: int, binary: Path, *flags: str) -> None:
        self._servers.stop(id)
        self._load.wait_for_progress()
        self._servers.spawn(id, binary, *flags)
        self.exercise_and_check()

    def exercise_and_check(self) -> None:
        print("nodes run", *("new" if node.command[0] == SERVER else "old" for node in self._servers.values()))
        self._servers.wait_until_in_sync()
        for id in self._servers:
            self._admin.send_all_requests(id)
        self._admin.compare_metadata()
        self._servers.wait_until_in_sync()
        self._load.wait_for_progress()
        self._servers.check_logs()

    def _check_level_cannot_be_raised(self) -> None:
        outdated = [id for id, server in self._servers.items() if server.command[0] != SERVER]
        output = self._servers.run(SERVER, 1, "level", status=0)
        assert f"The cluster is at level {OLDEST_LEVEL}. To reach" in output, output
        assert f"upgrade or start these nodes: {', '.join(map(str, outdated))}." in output, output
        output = self._servers.run(SERVER, 1, "level", "--raise", status=1)
        if len(outdated) < len(self._servers):
            assert all(f"node {id} runs release" in output for id in outdated), output

    def _check_old_binary_cannot_join(self, id: int) -> None:
        """Starts the old binary with an empty data directory, first as an initial node and then with --join."""
        node = self._servers[id]
        for name, flags in {"rejoin": [], "join": [self._servers.join_flag]}.items():
            data = node.data.with_name(name)
            command = self._servers.command(self.old, id, f"--data-dir={data}", *flags)
            with closing(Server(command, node.ports, data, data.with_suffix(".log"))) as old:
                old.spawn()
                old.wait_for_log(f"the cluster requires level {LATEST_LEVEL}")
            assert old.ready_text not in old.log()

    def _check_start_fails_without_changes(self, id: int, binary: Path, status: int, reason: str) -> None:
        before = tree(self._servers[id].data)
        output = self._servers.run(binary, id, status=status)
        print(output.splitlines()[-1])
        assert reason in output, output
        assert tree(self._servers[id].data) == before


type Scenario = Callable[[Upgrade], None]

# The first release creates the cluster. A second one replaces it in a rolling upgrade, which keeps the level.
SCENARIOS: dict[str, tuple[Scenario, *tuple[str, ...]]] = {
    "0.8": (Upgrade.roll_forward_and_back, "0.8"),
    "0.8-joining": (Upgrade.join_mixed_cluster, "0.8"),
    "0.8-open-raft-port": (Upgrade.protect_raft_port, "0.8"),
    "0.8-at-level-7": (Upgrade.stop_all_and_upgrade, "0.7", "0.8"),
    "0.7": (Upgrade.stop_all_and_upgrade, "0.7"),
    "0.1": (Upgrade.stop_all_and_upgrade, "0.1"),
}


def run(folder: Path, scenario: Scenario, binaries: Sequence[Path]) -> None:
    with closing(SecuredServers(folder)) as servers:
        for id in NODES:
            servers.spawn(id, binaries[0])
        servers.wait_until_in_sync()
        with closing(Load(servers)) as load:
            upgrade = Upgrade(servers, load, binaries[-1])
            upgrade.exercise_and_check()
            for binary in binaries[1:]:
                for id in NODES:
                    upgrade.restart(id, binary)
            scenario(upgrade)
            upgrade.exercise_and_check()
            print(load.finish())
        for id in servers:
            servers.stop(id)
        servers.check_logs()
