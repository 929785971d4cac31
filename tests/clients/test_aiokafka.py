"""aiokafka."""

from __future__ import annotations

from .builds import python
from .scenarios import Administers, Certified, Copies, Groups, LogsIn, Racks, Transactions, Writes


class TestAiokafka(Writes, Racks, Groups, Transactions, Copies, Administers, LogsIn, Certified):
    name, version = "aiokafka", "0.14.0"
    recipe = python("with_aiokafka.py")
    token_error = "Unable to bootstrap"
