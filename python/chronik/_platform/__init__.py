"""The code that differs between operating systems. ``system`` is the module for the current one."""

import sys

from . import posix as system

__all__ = ["system"]
