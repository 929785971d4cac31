"""Runs a temporary PostgreSQL server with logical replication, on loopback."""

import os
import secrets
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from chronik.testing import wait_for
from tests.support.listeners import HOST
from tests.support.paths import ROOT
from tests.support.ports import free_ports

from .pipeline import TIMEOUT_SECONDS, CheckError
from .processes import Process, running

# The version that is installed from conda-forge if the machine has no PostgreSQL.
VERSION = "18.6"
PREFIX = ROOT / "target" / "compat" / f"postgresql-{VERSION}"
PROGRAMS = ("initdb", "postgres", "psql", "pg_isready")
USER = DATABASE = "postgres"
# PostgreSQL does not run as root.
UNPRIVILEGED_USER = "nobody"
# A developer's settings could point to a real database.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("PG")} | {"LC_ALL": "C"}


def find_or_install() -> Path:
    """Returns the folder of PostgreSQL's programs."""
    candidates = [PREFIX / "bin", *map(Path, os.get_exec_path())]
    # Debian and Ubuntu keep the server's programs off PATH.
    candidates += sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True)
    for folder in candidates:
        if all((folder / program).is_file() for program in PROGRAMS):
            return folder
    if shutil.which("micromamba") is None:
        raise CheckError(
            "PostgreSQL is not installed; put its `initdb`, `postgres`, `psql` and `pg_isready` on PATH, "
            "or install `micromamba`, which then downloads it"
        )
    channel = ["--override-channels", "--channel=conda-forge"]
    _run(["micromamba", "create", "--yes", "--quiet", f"--prefix={PREFIX}", *channel, f"postgresql={VERSION}"])
    return PREFIX / "bin"


@dataclass(frozen=True)
class Postgres:
    programs: Path
    port: int
    password: str
    process: Process

    def execute(self, statements: str) -> None:
        """Runs the statements in one transaction."""
        command = [*self._client("psql"), "--no-psqlrc", f"--command={statements}"]
        _run(command, env=ENVIRONMENT | {"PGPASSWORD": self.password})

    def is_ready(self) -> bool:
        self.process.check()
        return subprocess.call([*self._client("pg_isready"), "--quiet"], env=ENVIRONMENT) == 0

    def _client(self, program: str) -> list[str]:
        server = [f"--host={HOST}", f"--port={self.port}"]
        return [str(self.programs / program), *server, f"--username={USER}", f"--dbname={DATABASE}"]


@contextmanager
def postgres(log: Path) -> Iterator[Postgres]:
    """Runs a server. Its data is in a temporary directory, because `UNPRIVILEGED_USER` may not reach `target`."""
    programs, (port,), password = find_or_install(), free_ports(1), secrets.token_hex()
    with tempfile.TemporaryDirectory(prefix="chronik-postgres-") as folder:
        options: dict[str, Any] = {"cwd": folder, "env": ENVIRONMENT}
        Path(folder, "password").write_text(password)
        if os.geteuid() == 0:
            import pwd  # Imported here, because Windows has no pwd and the manual's tests import this module.

            account = pwd.getpwnam(UNPRIVILEGED_USER)
            options |= {"user": account.pw_uid, "group": account.pw_gid, "extra_groups": []}
            for path in (folder, Path(folder, "password")):
                os.chown(path, account.pw_uid, account.pw_gid)
        authentication = [f"--username={USER}", "--pwfile=password", "--auth=scram-sha-256"]
        _run([str(programs / "initdb"), "--pgdata=data", "--encoding=UTF8", "--no-sync", *authentication], **options)
        settings = [f"--listen_addresses={HOST}", f"--port={port}", "--unix_socket_directories=", "--wal_level=logical"]
        # SIGQUIT is the immediate shutdown, which does not wait for clients.
        with running([programs / "postgres", "-D", "data", *settings], log, signal.SIGQUIT, **options) as process:
            server = Postgres(programs, port, password, process)
            wait_for(server.is_ready, TIMEOUT_SECONDS, "PostgreSQL to accept connections")
            yield server


def _run(command: list[str], **options: Any) -> None:
    done = subprocess.run(
        command,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_SECONDS,
        check=False,
        **options,
    )
    if done.returncode != 0:
        raise CheckError(f"{command[0]} exited with status {done.returncode}: {done.stderr.strip()}")
