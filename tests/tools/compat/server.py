"""Runs `chronik-server` for an upstream suite, as a single node."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.ports import free_ports
from tests.support.servers import PEER_SECRET, single_server


@contextmanager
def server(folder: Path, node_id: int = 0, **settings: object) -> Iterator[int]:
    """Runs a server and yields its Kafka port. The server's log stays in `folder`.

    `node_id` is the ID that the suite expects.
    `settings` are broker settings, with `_` in place of each `.` in their names.
    """
    shutil.rmtree(folder, ignore_errors=True)
    flags = [f"--node-id={node_id}", f"--raft-addr=127.0.0.1:{free_ports(1)[0]}"]
    settings = PEER_SECRET | {name.replace("_", "."): value for name, value in settings.items()}
    with single_server(folder / "data", *flags, settings=settings) as node:
        yield node.port
