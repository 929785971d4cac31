"""The links between three nodes and their clients. Each link can be cut, delayed, limited or reset.

Messages from node a to node b travel only on the connections that a opens to b. "From a to b" is therefore the
forward direction of the link "a>b", whose backward direction carries only the handshake. Clients reach a node
through two links: one for its regular address and one for its pinned address, where it serves all reads itself.
"""

import json
import subprocess
import sys
import threading
from collections.abc import Iterable, Mapping
from itertools import permutations
from pathlib import Path
from typing import NamedTuple

from tests.support.listeners import HOST
from tests.support.ports import free_ports

PROXY = Path(__file__).with_name("proxy.py")


class Traffic(NamedTuple):
    messages: int
    bytes: int


class Network:
    """Controls the proxy process that carries all links. Traffic flows normally until a fault is injected."""

    def __init__(self, nodes: Mapping[int, Mapping[str, int]], *, in_process: bool = False) -> None:
        """`nodes` has the `kafka`, `pinned` and `raft` ports on which each node listens, behind the proxies.

        The nodes of an `in_process` cluster have no `raft` port, and cannot advertise the proxies themselves.
        """
        self._nodes = tuple(nodes)
        (self._unreachable_port,) = free_ports(1)
        links = [(f"client>{id}", f"{HOST}:{ports['kafka']}") for id, ports in nodes.items()]
        links += [(f"client>{id}-pinned", f"{HOST}:{ports['pinned']}") for id, ports in nodes.items()]
        self._peer_links = [] if in_process else list(permutations(nodes, 2))
        links += [(f"{a}>{b}", f"{HOST}:{nodes[b]['raft']}") for a, b in self._peer_links]
        self._names = [name for name, _ in links]
        # An ephemeral port could be taken while its link refuses connections.
        self._ports = dict(zip(self._names, free_ports(len(links)), strict=True))
        argument = json.dumps([(name, destination, self._ports[name]) for name, destination in links])
        self._lock = threading.Lock()
        self._process = subprocess.Popen(
            [sys.executable, str(PROXY), argument, *(["advertise"] if in_process else [])],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            bufsize=1,
        )
        self._read_response()
        self._link_states = {
            (name, direction): (False, 0.0) for name in self._names for direction in ("forward", "backward")
        }

    # The proxy ports through which clients and other nodes reach a node.

    def kafka_port(self, node: int) -> int:
        return self._ports[f"client>{node}"]

    def pinned_port(self, node: int) -> int:
        return self._ports[f"client>{node}-pinned"]

    def peers(self, seen_from: int, kafka_addresses: Mapping[int, str]) -> list[dict[str, object]]:
        """Returns the `peers` of a node's configuration file, with which it reaches the others through the proxies."""
        # A node's own Raft address is unreachable on purpose. Its peers learn that address from the node, and would use
        # a real one to bypass a link that is cut.
        ports = {id: self._ports.get(f"{seen_from}>{id}", self._unreachable_port) for id in self._nodes}
        return [{"id": id, "addr": kafka_addresses[id], "raft": f"{HOST}:{port}"} for id, port in ports.items()]

    # Faults.

    def cut(self, a: int, b: int, *, one_way: bool = False) -> None:
        """Holds all traffic from a to b and, unless `one_way` is set, from b to a."""
        self._set_link_state(f"{a}>{b}", "forward", held=True)
        if not one_way:
            self._set_link_state(f"{b}>{a}", "forward", held=True)

    def isolate(self, node: int) -> None:
        """Cuts a node off from all other nodes. Clients can still reach it."""
        for other in self._nodes:
            if other != node:
                self.cut(node, other)

    def cut_clients(self, node: int, directions: Iterable[str]) -> None:
        """Holds the traffic from clients to a node ("forward"), from the node to clients ("backward"), or both."""
        for direction in directions:
            self._set_link_state(f"client>{node}", direction, held=True)
            self._set_link_state(f"client>{node}-pinned", direction, held=True)

    def delay(self, a: int, b: int, ms: float) -> None:
        """Delays the traffic from a to b by `ms`."""
        self._set_link_state(f"{a}>{b}", "forward", delay_ms=ms)

    def delay_clients(self, node: int, ms: float) -> None:
        """Delays the traffic between clients and a node in both directions, as `delay` does."""
        for direction in ("forward", "backward"):
            self._set_link_state(f"client>{node}", direction, delay_ms=ms)
            self._set_link_state(f"client>{node}-pinned", direction, delay_ms=ms)

    def limit(self, a: int, b: int, bytes_per_second: float | None) -> None:
        """Limits the traffic from a to b, over all connections together. None removes the limit."""
        self._send_command({"limit": f"{a}>{b}", "bytes_per_second": bytes_per_second})

    def limit_all(self, bytes_per_second: float | None) -> None:
        """Limits each direction of each link between two nodes, as `limit` does."""
        for a, b in self._peer_links:
            self.limit(a, b, bytes_per_second)

    def corrupt(self, a: int, b: int, text: str) -> None:
        """Flips one bit of the next `text` that a sends to b."""
        self._send_command({"corrupt": f"{a}>{b}", "text": text})

    def reset(self, name: str) -> None:
        """Resets all connections of a link, such as "1>2", "client>1" or "client>1-pinned"."""
        self._send_command({"reset": name})

    def reset_clients(self, node: int) -> None:
        self.reset(f"client>{node}")
        self.reset(f"client>{node}-pinned")

    def refuse_clients(self, node: int, *, is_refused: bool) -> None:
        """Refuses or accepts new connections to a node. Otherwise the proxy accepts them even if the node is down."""
        for name in (f"client>{node}", f"client>{node}-pinned"):
            self._send_command({"refuse": name, "is_refused": is_refused})

    def overtake(self, node: int, api: int | None, seconds: float = 0.0) -> None:
        """Delivers the next request with this API key late, after its client has seen the connection fail."""
        for name in (f"client>{node}", f"client>{node}-pinned"):
            self._send_command({"overtake": name, "api": api, "seconds": seconds})

    def restore(self, a: int, b: int) -> None:
        """Ends the cut or the delay from a to b."""
        self._set_link_state(f"{a}>{b}", "forward")

    def recover(self) -> None:
        """Removes all cuts, delays and limits. The held bytes are then delivered."""
        self.limit_all(None)
        for name, direction in self._link_states:
            if self._link_states[name, direction] != (False, 0.0):
                self._set_link_state(name, direction)

    def names(self) -> list[str]:
        """Returns the names of all links."""
        return list(self._names)

    def peer_traffic(self) -> Traffic:
        """Returns what the nodes have sent to each other. Messages are counted correctly only without TLS."""
        links = [self._send_command({"count": f"{a}>{b}"}) for a, b in self._peer_links]
        return Traffic(sum(link["frames"] for link in links), sum(link["bytes"] for link in links))

    def stop(self) -> None:
        self._process.kill()
        self._process.communicate(timeout=10)

    def _set_link_state(self, name: str, direction: str, *, held: bool = False, delay_ms: float = 0.0) -> None:
        self._link_states[name, direction] = (held, delay_ms)
        self._send_command({"shape": name, "direction": direction, "held": held, "delay_ms": delay_ms})

    def _send_command(self, command: dict[str, object]) -> dict[str, int]:
        with self._lock:
            assert self._process.stdin is not None
            self._process.stdin.write(json.dumps(command) + "\n")
            self._process.stdin.flush()
            return self._read_response()

    def _read_response(self) -> dict[str, int]:
        assert self._process.stdout is not None
        line = self._process.stdout.readline()
        if not line:
            raise RuntimeError("the proxy process has exited")
        response: dict[str, int] = json.loads(line)
        return response
