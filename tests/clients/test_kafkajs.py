"""The client scenarios with kafkajs."""

import pytest

from .builds import kafkajs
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
    pytest.mark.extended(reason="needs Node.js"),
    pytest.mark.timeout(900),  # the first test may have to build the program
]


class TestKafkajs(
    ProduceConsume,
    RackFollowerReads,
    ConsumerGroups,
    Transactions,
    ExactlyOnceCopy,
    TopicAdmin,
    SaslAuth,
    CertificateAuth,
):
    name, version = "kafkajs", "2.2.4"
    recipe = kafkajs()
    token_error = "Closed connection"
