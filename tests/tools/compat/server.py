"""Runs `chronik-server` for an upstream suite, as a single node with the ID 0, which those suites expect."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.ports import free_ports, is_free
from tests.support.servers import single_server


@contextmanager
def server(folder: Path, port: int | None = None, **settings: object) -> Iterator[int]:
    """Runs a server and yields its Kafka port. The server's log stays in `folder`.

    `settings` are broker settings, with `_` in place of each `.` in their names.
    """
    if port and not is_free(port):
        raise RuntimeError(f"port {port}, which the suite requires, is in use")
    shutil.rmtree(folder, ignore_errors=True)
    flags = ["--node-id=0", f"--raft-addr=127.0.0.1:{free_ports(1)[0]}"]
    settings = {name.replace("_", "."): value for name, value in settings.items()}
    with single_server(folder / "data", *flags, settings=settings, port=port) as node:
        yield node.port
