"""kafkajs."""

from __future__ import annotations

import pytest

from .builds import kafkajs
from .scenarios import Administers, Certified, Copies, Groups, LogsIn, Racks, Transactions, Writes

pytestmark = [
    pytest.mark.extended(reason="needs Node.js"),
    pytest.mark.timeout(900),  # the first test may make the program
]


class TestKafkajs(Writes, Racks, Groups, Transactions, Copies, Administers, LogsIn, Certified):
    name, version = "kafkajs", "2.2.4"
    recipe = kafkajs()
    token_error = "Closed connection"
