"""The names of the variables from which Kafka's container images read broker settings.

The extension translates them, with the code that ``chronik-server`` uses.
"""

from __future__ import annotations

import re
from typing import Final

from .._chronik import setting_name

__all__ = ["VARIABLE", "setting_name"]

VARIABLE: Final = re.compile(r"[A-Z][A-Z0-9_-]*")
