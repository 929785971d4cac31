"""Ports for server processes, which must know them before they start."""

from __future__ import annotations

import socket
from collections.abc import Iterator

BLOCK = 100
BLOCKS = range(20_000, 32_000, BLOCK)
CONNECT_SECONDS = 1.0


def reserved_ports() -> Iterator[int]:
    """The ports of one block after the other. A block is this process's, since it holds the first port of it."""
    claims = []
    for first in BLOCKS:
        try:
            claims.append(socket.create_server(("127.0.0.1", first)))
        except OSError:
            continue
        yield from range(first + 1, first + BLOCK)


RESERVED_PORTS = reserved_ports()


def free_ports(count: int) -> list[int]:
    """Ports that nobody takes before the servers do.

    They lie below the range from which the system gives ports to everybody who asks for any, no other test or run of
    chaos gets them while a server is down, and no port is used twice.
    """
    return [next(port for port in RESERVED_PORTS if is_free(port)) for _ in range(count)]


def is_free(port: int) -> bool:
    """True when nobody listens there."""
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True


def is_listening(port: int) -> bool:
    """True when a connection is accepted there. To wait for a server with `is_free` could take the port from it."""
    try:
        socket.create_connection(("127.0.0.1", port), timeout=CONNECT_SECONDS).close()
    except OSError:
        return False
    return True
