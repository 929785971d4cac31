"""rskafka, a client in Rust without groups, racks and transactions."""

from __future__ import annotations

import pytest

from .builds import rust
from .scenarios import Administers, Certified, LogsIn, Pinned, Writes

pytestmark = [
    pytest.mark.extended(reason="downloads and compiles the client"),
    pytest.mark.timeout(900),  # the first test may make the program
]


class TestRskafka(Writes, Pinned, Administers, LogsIn, Certified):
    name, version = "rskafka", "0.6.0"
    recipe = rust("with_rskafka")
    steps = ("create", "list", "delete")
    token_error = "OAuthBearerErrored"
