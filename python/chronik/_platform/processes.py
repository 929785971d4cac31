"""Process groups for the current operating system. It is separate from ``system`` because it is slow to import."""

import sys

if sys.platform == "win32":
    from .windows_processes import ProcessGroup, local_ports, spawn_group
else:
    from .posix_processes import ProcessGroup, local_ports, spawn_group

__all__ = ["ProcessGroup", "local_ports", "spawn_group"]
