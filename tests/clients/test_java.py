"""The client scenarios with the Java client, for classic groups, KIP-848 groups and share groups."""

from __future__ import annotations

import pytest

from .builds import java
from .client_settings import write_properties
from .scenarios import (
    FAST_HEARTBEATS,
    CertificateAuth,
    ConsumerGroups,
    ExactlyOnceCopy,
    ProduceConsume,
    RackFollowerReads,
    SaslAuth,
    ShareGroups,
    TopicAdmin,
    Transactions,
)

pytestmark = [
    pytest.mark.extended(reason="needs a JDK and Maven"),
    pytest.mark.timeout(900),  # the first test may have to build the program
]


class TestJava(
    ProduceConsume,
    RackFollowerReads,
    ConsumerGroups,
    Transactions,
    ExactlyOnceCopy,
    TopicAdmin,
    SaslAuth,
    CertificateAuth,
):
    name, version = "Java kafka-clients", "4.4.0"
    recipe = java()
    write_settings = staticmethod(write_properties)


@FAST_HEARTBEATS
class TestJavaConsumerProtocol(ConsumerGroups, ExactlyOnceCopy, ShareGroups):
    name, version = "Java kafka-clients, KIP-848", "4.4.0"
    recipe = java("consumer")
