"""The client scenarios with confluent-kafka and the classic group protocol."""

from tests.support.tiers import slow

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


@slow("starts dozens of client processes")
class TestConfluentClassic(
    ProduceConsume,
    RackFollowerReads,
    ConsumerGroups,
    Transactions,
    ExactlyOnceCopy,
    TopicAdmin,
    SaslAuth,
    CertificateAuth,
):
    name, version = "confluent-kafka", "2.16.2"
    pinned_scenarios = (Transactions,)
    recipe = python("with_confluent.py")
