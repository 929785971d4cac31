"""Notes what a run uses outside its clusters. Two runs that use the same resource cannot be concurrent."""

import contextlib
import os
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any, Final

from ..._cluster.base import runtime_of
from ..._explore import limits
from ...cluster import Cluster

_READ_WRITE: Final = 0o600


class Resources:
    """Follows the audit events of this process (PEP 578) from now on."""

    def __init__(self) -> None:
        """A fork also has the files that were opened before it."""
        self._names: set[str] = set()
        self._addresses: set[tuple[object, object]] = set()
        for link in Path("/proc/self/fd").glob("*"):
            # The link has the permissions with which the file was opened. One that is only written is a log.
            with contextlib.suppress(OSError):
                if link.lstat().st_mode & _READ_WRITE == _READ_WRITE and link.resolve().is_file():
                    self._add_file(link.resolve())
        sys.addaudithook(self._on_event)

    def outside(self, clusters: Iterable[Cluster]) -> set[str]:
        """Describes the resources."""
        own: set[object] = {0}
        for runtime in map(runtime_of, clusters):
            own |= {port for node in runtime.nodes.values() for port in (node.port, node.pinned_port)}
            own.add(runtime.options.schema_registry)
        # Native database drivers raise no events, but PEP 249 marks their modules.
        drivers = [name for name, module in list(sys.modules.items()) if "apilevel" in getattr(module, "__dict__", ())]
        return {
            *self._names,
            *(f"the address {host}:{port}" for host, port in list(self._addresses) if port not in own),
            *(f"the database driver {name}" for name in drivers if "sqlite" not in name),
        }

    def _on_event(self, event: str, arguments: tuple[Any, ...]) -> None:
        if len(self._names) + len(self._addresses) >= limits.RESOURCES_MAX:
            return
        match event, arguments:
            case "open", (path, _, flags) if flags & (os.O_WRONLY | os.O_RDWR) and not isinstance(path, int):
                # A temporary file without a name is opened through its directory.
                if not os.path.isdir(path):
                    self._add_file(path)
            case "sqlite3.connect", (path,) if path and "memory" not in os.fsdecode(path):
                self._add_file(path)
            case "socket.connect" | "socket.bind" | "socket.sendto", (_, (host, port, *_)):
                self._addresses.add((host, port))
            case "socket.connect" | "socket.bind", (_, str(path)):
                self._add_file(path)
            case "subprocess.Popen" | "os.system" | "os.posix_spawn" | "os.spawn", _:
                self._names.add("another process, whose files and connections chronik cannot see")

    def _add_file(self, path: Any) -> None:
        if (name := os.fsdecode(path)) != os.devnull and "__pycache__" not in name:
            self._names.add(f"the file {os.path.abspath(name)}")
