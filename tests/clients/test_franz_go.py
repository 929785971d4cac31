"""The client scenarios with franz-go, a Go client, using the classic group protocol."""

import pytest

from .builds import go
from .scenarios import (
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
    pytest.mark.extended(reason="needs Go"),
    pytest.mark.timeout(900),  # the first test may have to build the program
]


class TestFranzGo(
    ProduceConsume,
    RackFollowerReads,
    ConsumerGroups,
    Transactions,
    ExactlyOnceCopy,
    TopicAdmin,
    ShareGroups,
    SaslAuth,
    CertificateAuth,
):
    name, version = "franz-go", "1.22.6"
    recipe = go("franz")
