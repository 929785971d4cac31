"""The client scenarios with kafka-python 3."""

from tests.support.tiers import slow

from .builds import python
from .scenarios import (
    AUTHENTICATION_ERROR,
    CertificateAuth,
    ConsumerGroups,
    ExactlyOnceCopy,
    ProduceConsume,
    RackFollowerReads,
    SaslAuth,
    TopicAdmin,
    Transactions,
)


@slow("starts dozens of client processes")
class TestKafkaPython(
    ProduceConsume,
    RackFollowerReads,
    ConsumerGroups,
    Transactions,
    ExactlyOnceCopy,
    TopicAdmin,
    SaslAuth,
    CertificateAuth,
):
    name, version = "kafka-python", "3.0.13"
    pinned_scenarios = (ExactlyOnceCopy,)
    recipe = python("with_kafka_python.py")
    # This version discards a response if it reads the response and the end of the connection together.
    password_error = token_error = f"{AUTHENTICATION_ERROR}|socket disconnected"
