"""The code that differs between operating systems. ``system`` is the module for the current one."""

import sys

if sys.platform == "win32":
    from . import windows as system
else:
    from . import posix as system

__all__ = ["system"]
