"""The client scenarios with confluent-kafka, for KIP-848 consumer groups and share groups.

The scenarios that do not depend on the group protocol run in `test_confluent_classic.py`.
"""

from tests.support.tiers import slow

from .builds import python
from .scenarios import FAST_HEARTBEATS, ConsumerGroups, ExactlyOnceCopy, ShareGroups


@FAST_HEARTBEATS
@slow("starts dozens of client processes")
class TestConfluentConsumerProtocol(ConsumerGroups, ExactlyOnceCopy, ShareGroups):
    name, version = "confluent-kafka, KIP-848", "2.16.2"
    pinned_scenarios = (ConsumerGroups, ShareGroups)
    recipe = python("with_confluent.py", GROUP_PROTOCOL="consumer")
