"""A small volume that a test can fill, on Linux."""

import os
import shutil
import subprocess
from collections.abc import Generator
from contextlib import contextmanager, suppress
from pathlib import Path
from threading import Event, Thread

import pytest

from tests.support.servers import SERVER, Server, single_server

MIB = 1 << 20
VOLUME_BYTES = 256 * MIB


class Volume:
    """A small tmpfs in a mount namespace, which does not require root. Servers are started inside the namespace."""

    def __init__(self, folder: Path) -> None:
        if not all(map(shutil.which, ("unshare", "nsenter"))):
            pytest.skip("unshare and nsenter are missing; they are part of util-linux")
        folder.mkdir()
        mount = 'mount -t tmpfs -o size="$1" none "$0" && echo mounted && exec sleep infinity'
        command = ["unshare", "--user", "--map-root-user", "--mount", "sh", "-c", mount, folder, str(VOLUME_BYTES)]
        self._holder = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        if self._holder.stdout.readline() != "mounted\n":
            pytest.skip(f"no mount namespace here: {self._holder.communicate(timeout=10)[1].strip()}")
        self._outside_path = Path(f"/proc/{self._holder.pid}/root{folder}")
        self.enter = ["nsenter", "--target", str(self._holder.pid), "--user", "--mount", "--preserve-credentials"]
        """The start of a command that runs inside the namespace."""
        self.data = folder / "data"
        if self.run("true") != 0 or not self._outside_path.is_dir():
            self.close()
            pytest.skip("the mount namespace cannot be entered here")

    def run(self, *command: str | Path) -> int:
        return subprocess.call([*self.enter, *command], timeout=30)

    @contextmanager
    def serve(self) -> Generator[Server]:
        """Runs a node on the volume. Its log is opened outside the namespace, and so is not on the volume."""
        settings = {"group.initial.rebalance.delay.ms": 0}
        with single_server(self.data, settings=settings, program=[*self.enter, SERVER]) as server:
            yield server
            assert server.terminate() == 0

    def move_in(self, server: Server) -> None:
        """Restarts a node of the example cluster with its data on the volume."""
        assert server.terminate() == 0
        assert self.run("cp", "-r", server.data, self.data) == 0
        server.command = [*self.enter, *server.command]
        server.environment["CHRONIK_DATA_DIR"] = str(self.data)
        server.start()

    def free_bytes(self) -> int:
        stat = os.statvfs(self._outside_path)
        return stat.f_bavail * stat.f_frsize

    def fill(self, free_bytes: int) -> None:
        """Allocates a filler file so that only `free_bytes` remain free."""
        with (self._outside_path / "others").open("wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, self.free_bytes() - free_bytes)

    @contextmanager
    def keep_full(self) -> Generator[None]:
        """Keeps the volume full: a background thread consumes any space that becomes free."""
        ended = Event()

        def consume_free_space() -> None:
            with (self._outside_path / "others").open("ab", buffering=0) as filler:
                while not ended.wait(0.001):
                    with suppress(OSError):
                        filler.write(bytes(MIB))

        self.fill(free_bytes=0)
        filler_thread = Thread(target=consume_free_space)
        filler_thread.start()
        try:
            yield
        finally:
            ended.set()
            filler_thread.join()

    def close(self) -> None:
        self._holder.kill()
        self._holder.communicate(timeout=10)
