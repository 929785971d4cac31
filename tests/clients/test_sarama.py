"""The client scenarios with sarama, a Go client."""

import pytest

from .builds import go
from .scenarios import (
    CertificateAuth,
    ConsumerGroups,
    ExactlyOnceCopy,
    ProduceConsume,
    RackFollowerReads,
    SaslAuth,
    TopicAdmin,
    Transactions,
)

pytestmark = [
    pytest.mark.extended(reason="needs Go"),
    pytest.mark.timeout(900),  # the first test may have to build the program
]


class TestSarama(
    ProduceConsume,
    RackFollowerReads,
    ConsumerGroups,
    Transactions,
    ExactlyOnceCopy,
    TopicAdmin,
    SaslAuth,
    CertificateAuth,
):
    name, version = "sarama", "1.63.0"
    recipe = go("sarama")
