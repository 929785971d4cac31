"""Three servers under a memory limit, and their use of resources.

Unlike in a chaos run, no proxy forwards the traffic, because it would read the responses that a load leaves unread.
"""

import os
import re
import signal
import subprocess
import threading
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from tests.support.listeners import HOST
from tests.support.servers import Server, free_node_ports, server_cluster
from tests.support.web import Scrape, WebClient

MIB = 1 << 20
LIMIT_MIB = 256
# Without privileges, Linux enforces only limits on address space. RLIMIT_DATA counts each thread's stack in full (2 or
# 8 MiB), although little of it is ever resident. The peak resident size is compared with the limit without this margin.
STACKS_MIB = 256
SHARDS = 3


class LimitedServers:
    """Running servers, which `stack` stops. Each logs to a pipe, which `cat` copies to the node's log file."""

    def __init__(self, stack: ExitStack, folder: Path, binary: Path, settings: Mapping[str, object]) -> None:
        def config(id: int) -> dict[str, object]:
            return {"rack": f"rack-{id}", "durability": "fsync", "shards": SHARDS, "config": settings}

        ports = free_node_ports("kafka", "raft", "http", "schema-registry")
        self.nodes = server_cluster(folder, config, ports=ports, binary=binary)
        self._log_readers: dict[Path, subprocess.Popen[bytes]] = {}
        self._scrape_lock = threading.Lock()
        self._stopped: int | None = None
        self._stopped_process: subprocess.Popen[bytes] | None = None
        self._stopped_peak_mib = 0.0
        self.final_scrapes: list[Scrape] = []
        """The last metrics of each process that `stop` has ended."""
        self.requested_elections = 0
        """The number of leaderships that the loads have moved on purpose."""
        for node in self.nodes.values():
            os.mkfifo(pipe := node.log_file.with_suffix(".pipe"))
            with node.log_file.open("ab") as log:
                self._log_readers[pipe] = stack.enter_context(subprocess.Popen(["cat", pipe], stdout=log))
            stack.callback(self._log_readers[pipe].kill)
            # Without another writer, `cat` would exit when its node stops.
            stack.callback(os.close, os.open(pipe, os.O_RDWR))
            script = f'ulimit -d {(LIMIT_MIB + STACKS_MIB) * 1024} && exec "$@" >"$0" 2>&1'
            flags = [f"--{name}={node.ports[name]}" for name in ("http", "schema-registry")]
            node.command = ["sh", "-c", script, pipe, *node.command, f"--memory-limit={LIMIT_MIB}MiB", *flags]
        stack.enter_context(self.nodes)

    @contextmanager
    def blocked_logs(self) -> Iterator[None]:
        """Stops reading the pipes and fills them, so that the next write of a log line blocks."""
        with ExitStack() as stack:
            for pipe, reader in self._log_readers.items():
                reader.send_signal(signal.SIGSTOP)
                stack.callback(reader.send_signal, signal.SIGCONT)
                os.waitpid(reader.pid, os.WUNTRACED)
                stack.callback(os.close, descriptor := os.open(pipe, os.O_WRONLY | os.O_NONBLOCK))
                with suppress(BlockingIOError):
                    while True:
                        os.write(descriptor, b"\n".rjust(4096))
            yield

    def stop(self, id: int) -> None:
        """Shuts a node down gracefully, and keeps the measurements that would end with its process."""
        node = self.nodes[id]
        with self._scrape_lock:
            self.final_scrapes.append(web(node).scrape())
            self._stopped, self._stopped_process = id, node.process
        self._stopped_peak_mib = max(self._stopped_peak_mib, take_peak_mib(node))
        status = node.terminate()
        assert status == 0, f"node {id} exited with status {status} at a graceful shutdown"

    def resume(self, id: int) -> None:
        """Starts a stopped node unless the caller has done so, and waits until it is ready."""
        node = self.nodes[id]
        if node.process is self._stopped_process:
            node.spawn()
        node.wait_for_log(node.ready_text)
        self._stopped = None

    def scrape(self) -> list[Scrape]:
        """Returns the metrics of all nodes, except one that was stopped and has not returned."""
        with self._scrape_lock:
            return [web(node).scrape() for id, node in self.nodes.items() if id != self._stopped]

    def take_peak_mib(self) -> float:
        """Returns the highest resident size of any process since the previous call."""
        stopped, self._stopped_peak_mib = self._stopped_peak_mib, 0.0
        return max(stopped, *map(take_peak_mib, self.nodes.values()))

    def crashes(self) -> Iterator[str]:
        for id, node in self.nodes.items():
            causes = node.log_lines("panicked") + node.log_lines("memory allocation of")
            if causes or not node.is_running():
                yield f"node {id} crashed (exit status {node.process.returncode}): {causes[:1] or 'see its log'}"


def web(node: Server, port: str = "http") -> WebClient:
    return WebClient(f"http://{HOST}:{node.ports[port]}")


def memory_mib(node: Server, field: str) -> float:
    """Returns a field of /proc/PID/status, such as `RssAnon`."""
    found = re.search(rf"{field}:\s+(\d+) kB", Path(f"/proc/{node.process.pid}/status").read_text())
    assert found, f"the server at {node.address} has exited"
    return int(found[1]) / 1024


def take_peak_mib(node: Server) -> float:
    """Returns the highest resident size since the previous call. The kernel tracks it, so no short peak is missed."""
    peak = memory_mib(node, "VmHWM")
    Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")
    return peak


def disk_mib(node: Server) -> float:
    """Returns the size of the data directory without the journal and the disk reserve, which are preallocated."""
    total = 0
    for directory, _, names in os.walk(node.data):
        for path in (Path(directory, name) for name in names):
            with suppress(FileNotFoundError):
                total += 0 if path.name in ("journal", "space.reserved") else path.stat().st_size
    return total / MIB
