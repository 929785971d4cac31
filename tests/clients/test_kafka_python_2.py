"""The client scenarios with kafka-python 2.2.

It is installed in a separate directory, because an environment can hold only one version of a package.
"""

from tests.support.tiers import slow

from .builds import old_kafka_python
from .scenarios import (
    CertificateAuth,
    ConsumerGroups,
    ExactlyOnceCopy,
    PinnedFollowerReads,
    ProduceConsume,
    SaslAuth,
    TopicAdmin,
    Transactions,
)


@slow("starts dozens of client processes")
class TestKafkaPython2(
    ProduceConsume,
    PinnedFollowerReads,
    ConsumerGroups,
    Transactions,
    ExactlyOnceCopy,
    TopicAdmin,
    SaslAuth,
    CertificateAuth,
):
    name, version = "kafka-python", "2.2.21"
    recipe = old_kafka_python(version)
