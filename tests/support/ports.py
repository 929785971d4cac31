"""Allocates ports for server processes, which need their ports before they start."""

import socket
from collections.abc import Iterator

BLOCK = 100
BLOCKS = range(20_000, 32_000, BLOCK)
CONNECT_SECONDS = 1.0


def reserved_ports() -> Iterator[int]:
    """Yields ports block by block. This process reserves a block by listening on its first port until it exits."""
    claims = []
    for first in BLOCKS:
        try:
            claims.append(socket.create_server(("127.0.0.1", first)))
        except OSError:
            continue
        yield from range(first + 1, first + BLOCK)


RESERVED_PORTS = reserved_ports()


def free_ports(count: int) -> list[int]:
    """Returns ports that stay free until a server binds them.

    The ports are below the operating system's ephemeral range and belong to a block that this process has reserved, so
    no other test or chaos run takes them while a server is down. No port is returned twice.
    """
    return [next(port for port in RESERVED_PORTS if is_free(port)) for _ in range(count)]


def is_free(port: int) -> bool:
    """Whether the port can be bound. The check binds it briefly."""
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True


def is_listening(port: int) -> bool:
    """Whether the port accepts connections. Use this to wait for a server: `is_free` could make its bind fail."""
    try:
        socket.create_connection(("127.0.0.1", port), timeout=CONNECT_SECONDS).close()
    except OSError:
        return False
    return True
