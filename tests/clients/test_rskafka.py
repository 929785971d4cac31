"""The client scenarios with rskafka, a Rust client that supports neither groups, racks nor transactions."""

import pytest

from .builds import rust
from .scenarios import CertificateAuth, PinnedFollowerReads, ProduceConsume, SaslAuth, TopicAdmin

pytestmark = [
    pytest.mark.extended(reason="downloads and compiles the client"),
    pytest.mark.timeout(900),  # the first test may have to build the program
]


class TestRskafka(ProduceConsume, PinnedFollowerReads, TopicAdmin, SaslAuth, CertificateAuth):
    name, version = "rskafka", "0.6.0"
    recipe = rust("with_rskafka")
    steps = ("create", "list", "delete")
    token_error = "OAuthBearerErrored"
