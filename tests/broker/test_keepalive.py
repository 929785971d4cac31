"""Client and peer connections use TCP keepalive, so the kernel closes them if the other end disappears."""

from pathlib import Path

import pytest

from chronik.testing import Connection, wait_for

SOCKETS = Path("/proc/net/tcp")
ESTABLISHED, KEEPALIVE_TIMER = "01", "02"

pytestmark = pytest.mark.skipif(not SOCKETS.exists(), reason="only Linux shows the timers of sockets")


def has_keepalive_timer(port: int) -> bool:
    """Whether an established connection with this local port has its keepalive timer running."""
    sockets = (line.split() for line in SOCKETS.read_text().splitlines()[1:])
    return any(
        local.endswith(f":{port:04X}") and state == ESTABLISHED and timer.startswith(KEEPALIVE_TIMER)
        for _, local, _, state, _, timer, *_ in sockets
    )


def test_client_and_peer_connections_use_tcp_keepalive(processes):
    with Connection(processes.addresses[1]) as connection:
        connection.metadata([])
        wait_for(
            lambda: has_keepalive_timer(int(processes.addresses[1].rpartition(":")[2])),
            10,
            "a client's keepalive timer",
        )
    wait_for(lambda: has_keepalive_timer(processes[1].ports["raft"]), 10, "a peer's keepalive timer")
