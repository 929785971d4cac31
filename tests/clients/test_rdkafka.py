"""The client scenarios with rdkafka, the Rust binding of librdkafka."""

import pytest

from .builds import has_openssl, rust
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
    pytest.mark.extended(reason="downloads and compiles the client"),
    pytest.mark.timeout(900),  # the first test may have to build the program
]


class TestRdkafka(ProduceConsume, RackFollowerReads, ConsumerGroups, Transactions, ExactlyOnceCopy, TopicAdmin):
    name, version = "rdkafka", "0.40.0"
    recipe = rust("with_rdkafka")


@pytest.mark.skipif(not has_openssl(), reason="pkg-config or the headers of OpenSSL are not installed")
class TestRdkafkaWithOpenssl(SaslAuth, CertificateAuth):
    name, version, recipe = TestRdkafka.name, TestRdkafka.version, TestRdkafka.recipe
