"""The client scenarios with aiokafka."""

from .builds import python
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


class TestAiokafka(
    ProduceConsume,
    RackFollowerReads,
    ConsumerGroups,
    Transactions,
    ExactlyOnceCopy,
    TopicAdmin,
    SaslAuth,
    CertificateAuth,
):
    name, version = "aiokafka", "0.15.0"
    pinned_scenarios = (ConsumerGroups,)
    recipe = python("with_aiokafka.py")
    token_error = "Unable to bootstrap"
